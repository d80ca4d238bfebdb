//! The state that the program's side of a consumer and its task share, and the notifications between them.
//!
//! The lock is never held across an await, nor while a batch is checked or decoded.

use std::sync::{Mutex, PoisonError};
use std::task::{Context, Poll, ready};

use futures_util::task::AtomicWaker;
use tokio::sync::Notify;

use super::error::ConsumeError;
use super::state::{NextRecord, Phase, State};
use crate::reader::ReadRecord;
use crate::telemetry;

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Shared {
    /// The name of the consumer group.
    pub(super) group: String,
    state: Mutex<State>,
    task: Notify,
    caller: AtomicWaker,
}

impl Shared {
    pub(super) fn new(group: String, state: State) -> Self {
        Self { group, state: Mutex::new(state), task: Notify::new(), caller: AtomicWaker::new() }
    }

    /// Calls `act` with the state, and then wakes the sides that have something to do.
    pub(super) fn with<T>(&self, act: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let result = act(&mut state);
        let (wakes_task, wakes_caller) = state.take_wakes();
        drop(state);
        if wakes_task {
            self.task.notify_one();
        }
        if wakes_caller {
            self.caller.wake();
        }
        result
    }

    /// Waits until the task has something to do.
    pub(super) async fn task_woken(&self) {
        self.task.notified().await;
    }

    /// Returns when the group has accepted this member, or the reason why it has not.
    pub(super) fn poll_joined(&self, context: &mut Context<'_>) -> Poll<Result<(), ConsumeError>> {
        self.poll(context, |state| {
            if state.is_joined {
                return Poll::Ready(Ok(()));
            }
            match state.failure.take() {
                Some(error) => Poll::Ready(Err(error)),
                None if state.phase == Phase::Ended => Poll::Ready(Err(state.ended())),
                None => Poll::Pending,
            }
        })
    }

    pub(super) fn poll_record(&self, context: &mut Context<'_>) -> Poll<Option<Result<ReadRecord, ConsumeError>>> {
        let mut received = None;
        loop {
            let encoded = match ready!(self.poll(context, State::next_record)) {
                Some(Ok(NextRecord::Encoded(encoded))) => encoded,
                Some(Ok(NextRecord::Record(record))) => {
                    if let Some(received) = received {
                        telemetry::on_received(received, Some(&self.group));
                    }
                    return Poll::Ready(Some(Ok(record)));
                }
                Some(Err(error)) => return Poll::Ready(Some(Err(error))),
                None => return Poll::Ready(None),
            };
            // Decompresses the batch, so this happens outside of the lock.
            let records = encoded.batch.records();
            received = records.as_ref().ok().map(telemetry::Received::from);
            if let Some(error) = self.with(|state| state.start_batch(encoded, records)) {
                return Poll::Ready(Some(Err(error)));
            }
        }
    }

    /// Checks the state, and checks it again after the waker is registered, so that no change in between is missed.
    pub(super) fn poll<T>(&self, context: &mut Context<'_>, mut check: impl FnMut(&mut State) -> Poll<T>) -> Poll<T> {
        let found = self.with(&mut check);
        if found.is_ready() {
            return found;
        }
        self.caller.register(context.waker());
        self.with(check)
    }
}
