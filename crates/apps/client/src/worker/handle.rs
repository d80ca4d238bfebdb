//! The handle that stops a worker, and the worker's statistics.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use highwater_types::{Offset, PartitionId};
use tokio_util::sync::CancellationToken;

use crate::error::ServerError;
use crate::queue::Settled;

/// The state that a worker and its handles share.
#[derive(Debug, Default)]
pub(super) struct Shared {
    pub(super) stop: CancellationToken,
    stats: Mutex<WorkerStats>,
}

/// The statistics of a worker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct WorkerStats {
    /// Messages that were passed to the handler.
    pub received: u64,
    /// Acks that the server has confirmed.
    pub acked: u64,
    /// Messages that went back to the queue without counting an attempt.
    pub released: u64,
    /// Failed attempts after which the message is retried.
    pub failed: u64,
    /// Messages that died with an outcome of this worker.
    pub dead: u64,
    /// Messages whose lease ended first, so that their handler was cancelled or its outcome had no effect.
    pub lost: u64,
    /// Handlers that panicked; also counted as failed.
    pub panicked: u64,
    /// Streams that broke.
    pub reconnects: u64,
}

/// The server's result for a message of this worker.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SettledMessage {
    /// The partition.
    pub partition: PartitionId,
    /// The offset.
    pub offset: Offset,
    /// The time from the arrival of the message to this result.
    pub took: Duration,
    /// The result; with an error, the handler's outcome has no effect.
    pub result: Result<Settled, ServerError>,
}

impl Shared {
    /// Changes the statistics.
    pub(super) fn count(&self, count: impl FnOnce(&mut WorkerStats)) {
        count(&mut self.stats.lock().unwrap_or_else(PoisonError::into_inner));
    }

    pub(super) fn count_settled(&self, settled: Settled) {
        self.count(|stats| match settled {
            Settled::Acked | Settled::AlreadyDone => stats.acked += 1,
            Settled::Released => stats.released += 1,
            Settled::WillRetry { .. } => stats.failed += 1,
            Settled::Dead => stats.dead += 1,
            Settled::Extended { .. } => {}
        });
    }

    pub(super) fn stats(&self) -> WorkerStats {
        *self.stats.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Stops a [`Worker`](crate::Worker), and returns its statistics. Created by [`Worker::handle`](crate::Worker::handle);
/// cheap to clone, and it does not keep the worker alive.
#[derive(Clone, Debug)]
pub struct WorkerHandle {
    pub(super) shared: Arc<Shared>,
}

impl WorkerHandle {
    /// Stops the worker: it accepts no more messages. Running handlers may finish within the drain timeout; unfinished
    /// messages go back to the queue. `run` returns when the server has confirmed all outcomes.
    pub fn stop(&self) {
        self.shared.stop.cancel();
    }

    /// Returns whether the worker was stopped.
    #[must_use]
    pub fn is_stopped(&self) -> bool {
        self.shared.stop.is_cancelled()
    }

    /// Returns the statistics so far.
    #[must_use]
    pub fn stats(&self) -> WorkerStats {
        self.shared.stats()
    }
}
