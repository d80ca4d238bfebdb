//! The queue worker: runs a handler for each message, and manages leases, acks and reconnects.
//!
//! ```text
//!   stream from the server ── messages ──► one task each ── outcomes ──► batched ──► stream to the server
//!                                             └─ extends its lease
//! ```
//! Owns one stream and the tasks of the handlers. `in_flight` tracks the messages and decides what to send and when;
//! `session` carries it out.
//!
//! Invariants: the number of running handlers never exceeds the concurrency; a message is acked only after its handler
//! succeeded; every outcome is resent until it is answered. A handler is cancelled when its lease is lost. Delivery is
//! *at least once*: another worker then gets the message.

mod adapters;
mod config;
mod error;
mod handle;
mod idle_check;
mod in_flight;
mod session;
mod test_message;

use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio_util::task::AbortOnDropHandle;

use crate::queue::{IntoOutcome, MessageOutcome, NamedOutcome, QueueMessage};
use crate::shutdown::shutdown_signal;

use self::handle::Shared;
use self::session::WorkerSession;

#[cfg(feature = "tower")]
pub use adapters::service_handler;
pub use adapters::typed;
pub use config::WorkerBuilder;
pub use error::WorkError;
pub use handle::{SettledMessage, WorkerHandle, WorkerStats};
pub use test_message::TestMessage;

/// The program's handler, as the session calls it.
type Handler = Arc<dyn Fn(QueueMessage) -> BoxFuture<'static, MessageOutcome> + Send + Sync>;

/// Processes the messages of a queue group. Created by [`Client::worker`](crate::Client::worker).
///
/// Each message is leased to one worker. The handler's result decides what happens to it: `Ok(())` acks it, an error
/// fails it with the error's text as the reason, and a [`MessageOutcome`] gives full control. If a handler panics, its
/// message fails and the worker continues.
///
/// ```no_run
/// # async fn charge(order: &[u8]) -> Result<(), std::io::Error> { Ok(()) }
/// # async fn example(client: highwater_client::Client) -> Result<(), highwater_client::WorkError> {
/// let worker = client.worker("orders", "billing").concurrency(8).stop_on_signal().build();
/// let stats = worker.run(|message| async move { charge(message.value()).await }).await?;
/// println!("{} messages are done", stats.acked);
/// # Ok(())
/// # }
/// ```
///
/// While a handler runs, the worker extends the lease. If the connection breaks, the worker reconnects, possibly to
/// another server, and its handlers continue.
///
/// **A handler is cancelled when its lease is lost**, because another worker may then have the message: when the server
/// says so, or when the lease runs out before it could be extended. The handler's future is dropped at its next `await`;
/// tasks and threads that it has started are not affected. The message counts in [`WorkerStats::lost`]. Make sure that
/// processing a message twice is harmless, for example by remembering its topic, partition and offset.
///
/// Dropping the future of [`Worker::run`] aborts the handlers; the server gives their messages to other workers at once
/// and counts failed attempts. Use [`WorkerBuilder::stop_on_signal`] or [`WorkerHandle::stop`] for a graceful stop.
#[derive(Debug)]
pub struct Worker {
    settings: WorkerBuilder,
    shared: Arc<Shared>,
}

impl Worker {
    fn new(settings: WorkerBuilder) -> Self {
        Self { settings, shared: Arc::default() }
    }

    /// Returns a handle that stops this worker and reads its statistics.
    #[must_use]
    pub fn handle(&self) -> WorkerHandle {
        WorkerHandle { shared: Arc::clone(&self.shared) }
    }

    /// Processes messages until the worker is stopped or cannot continue; with [`WorkerBuilder::exit_when_empty`], also
    /// until the queue is empty.
    ///
    /// Each message has its own task, so handlers run in parallel on the threads of the runtime.
    ///
    /// # Errors
    /// Fails if a setting is invalid, if the topic or queue group does not exist, if access is denied, or if no server
    /// was reached within the retry timeout.
    pub async fn run<H, F>(self, handler: H) -> Result<WorkerStats, WorkError>
    where
        H: Fn(QueueMessage) -> F + Send + Sync + 'static,
        F: Future<Output: IntoOutcome> + Send + 'static,
    {
        let handler: Handler = Arc::new(move |message| call_handler(&handler, message));
        let _listener = if self.settings.stops_on_signal { Some(self.listen_for_signals()?) } else { None };
        WorkerSession::new(self.settings, self.shared, handler)?.run().await
    }

    /// Starts a task that stops the worker at a signal.
    fn listen_for_signals(&self) -> Result<AbortOnDropHandle<()>, WorkError> {
        let signal = shutdown_signal().map_err(|error| WorkError::Signals { reason: error.to_string() })?;
        let handle = self.handle();
        Ok(AbortOnDropHandle::new(tokio::spawn(async move {
            signal.await;
            handle.stop();
        })))
    }
}

/// Calls a handler, and combines what it returns with an outcome that it has named through a method of the message.
fn call_handler<'a, F>(handler: impl FnOnce(QueueMessage) -> F, message: QueueMessage) -> BoxFuture<'a, MessageOutcome>
where
    F: Future<Output: IntoOutcome> + Send + 'a,
{
    let named = NamedOutcome::default();
    let handling = handler(QueueMessage { named: Some(named.clone()), ..message });
    Box::pin(async move { named.or(handling.await.into_outcome()).within_limits() })
}
