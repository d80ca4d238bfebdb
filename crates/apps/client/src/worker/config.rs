//! The settings of a worker.

use std::sync::Arc;
use std::time::Duration;

use super::Worker;
use super::error::WorkError;
use super::handle::{SettledMessage, WorkerStats};
use crate::client::Client;
use crate::clock::finite;
use crate::event::Callback;
use crate::queue::{IntoOutcome, QueueMessage};

/// The settings of a [`Worker`]; created by [`Client::worker`].
///
/// ```no_run
/// # async fn example(client: highwater_client::Client) -> Result<(), highwater_client::WorkError> {
/// use std::time::Duration;
/// use highwater_client::MessageOutcome;
///
/// client
///     .worker("orders", "billing")
///     .name("billing-1")
///     .concurrency(4)
///     .drain_timeout(Duration::from_secs(10))
///     .run(|message| async move {
///         match message.header("currency") {
///             Some(b"EUR") => MessageOutcome::Ack,
///             Some(_) => MessageOutcome::fail_for("no rate yet", Duration::from_secs(60)),
///             None => MessageOutcome::reject("an order without a currency"),
///         }
///     })
///     .await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use = "a builder does nothing until `build` or `run` is called"]
pub struct WorkerBuilder {
    pub(super) client: Client,
    pub(super) topic: String,
    pub(super) group: String,
    pub(super) name: String,
    pub(super) concurrency: usize,
    pub(super) extends_leases: bool,
    pub(super) drain_timeout: Duration,
    pub(super) retry_timeout: Option<Duration>,
    pub(super) exits_when_empty: bool,
    pub(super) stops_on_signal: bool,
    /// Receives the result of each message.
    pub(super) observer: Option<Callback<SettledMessage>>,
}

impl WorkerBuilder {
    pub(crate) fn new(client: Client, topic: String, group: String) -> Self {
        Self {
            client,
            topic,
            group,
            name: String::new(),
            concurrency: 16,
            extends_leases: true,
            drain_timeout: Duration::from_secs(30),
            retry_timeout: None,
            exits_when_empty: false,
            stops_on_signal: false,
            observer: None,
        }
    }

    /// Sets the worker's name. It appears in journals, and limits on messages in flight apply to each name. Default: a
    /// name that the server chooses.
    pub fn name(self, name: impl Into<String>) -> Self {
        Self { name: name.into(), ..self }
    }

    /// Sets how many handlers run in parallel. The server sends no messages beyond that number. Default: 16.
    pub fn concurrency(self, handlers: usize) -> Self {
        Self { concurrency: handlers, ..self }
    }

    /// Sets whether the worker extends a lease each time half of it has passed, for as long as the handler runs.
    /// Otherwise a handler that takes longer than the lease is cancelled, and another worker gets its message.
    /// Default: true.
    pub fn extend_leases(self, extend: bool) -> Self {
        Self { extends_leases: extend, ..self }
    }

    /// Sets how long running handlers may take to finish after the worker is stopped. Then they are aborted, and their
    /// messages go back to the queue without counting an attempt. Default: 30 seconds.
    pub fn drain_timeout(self, timeout: Duration) -> Self {
        Self { drain_timeout: finite(timeout), ..self }
    }

    /// Stops the worker gracefully at SIGTERM or Ctrl-C: it takes no more messages, lets running handlers finish within
    /// the [drain timeout](Self::drain_timeout), and returns from `run`.
    ///
    /// Once the worker has started, these signals no longer end the process by themselves; see
    /// [`shutdown_signal`](crate::shutdown_signal).
    pub fn stop_on_signal(self) -> Self {
        Self { stops_on_signal: true, ..self }
    }

    /// Sets how long the worker retries if it cannot reach a server, before it ends with an error. `None`, the default,
    /// retries forever.
    pub fn retry_timeout(self, timeout: Option<Duration>) -> Self {
        Self { retry_timeout: timeout.map(finite), ..self }
    }

    /// Sets whether the worker ends by itself when the queue is empty: no message is deliverable, in back-off, blocked
    /// by its key or leased to another worker. Messages that are not due yet do not keep the worker running, but
    /// messages of a paused queue group do. Default: false.
    pub fn exit_when_empty(self, exit: bool) -> Self {
        Self { exits_when_empty: exit, ..self }
    }

    /// Sets a function that receives the server's result for each message, or the error with which its
    /// handler was cancelled, for metrics and logs. It runs on the worker's own task and should return quickly.
    pub fn on_settled(self, observer: impl Fn(&SettledMessage) + Send + Sync + 'static) -> Self {
        Self { observer: Some(Callback(Arc::new(observer))), ..self }
    }

    /// Creates the worker.
    #[must_use = "a worker does nothing until `run` is called"]
    pub fn build(self) -> Worker {
        Worker::new(self)
    }

    /// Creates the worker and runs it; see [`Worker::run`].
    ///
    /// # Errors
    /// The same as for [`Worker::run`].
    pub async fn run<H, F>(self, handler: H) -> Result<WorkerStats, WorkError>
    where
        H: Fn(QueueMessage) -> F + Send + Sync + 'static,
        F: Future<Output: IntoOutcome> + Send + 'static,
    {
        self.build().run(handler).await
    }
}
