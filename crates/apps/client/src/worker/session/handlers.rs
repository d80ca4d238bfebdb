//! The tasks of the handlers, and the message that each of them processes.
//!
//! Invariant: every handler that is not cancelled ends with an outcome, because a panic counts as a failure.

use std::any::Any;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use tokio::task::{AbortHandle, Id, JoinError, JoinSet};

use super::super::Handler;
use super::super::in_flight::Serial;
use crate::queue::{MessageOutcome, QueueMessage};
use crate::telemetry;

/// See the module's documentation.
pub(super) struct Handlers {
    handler: Handler,
    /// The name of the queue group.
    group: Arc<str>,
    running: JoinSet<MessageOutcome>,
    serials: HashMap<Id, (Serial, AbortHandle)>,
    /// Handlers that have finished and were not taken yet.
    finished: Vec<Finished>,
}

/// A handler that has finished.
pub(super) struct Finished {
    pub(super) serial: Serial,
    pub(super) outcome: MessageOutcome,
    pub(super) has_panicked: bool,
}

impl Handlers {
    pub(super) fn new(handler: Handler, group: &str) -> Self {
        Self { handler, group: group.into(), running: JoinSet::new(), serials: HashMap::new(), finished: Vec::new() }
    }

    /// Returns whether no handler is running or waiting to be taken.
    pub(super) fn are_empty(&self) -> bool {
        self.running.is_empty() && self.finished.is_empty()
    }

    pub(super) fn start(&mut self, serial: Serial, message: QueueMessage) {
        let (handler, group) = (Arc::clone(&self.handler), Arc::clone(&self.group));
        // Called inside the task, because the call itself may panic too.
        let task = self.running.spawn(async move { telemetry::process(message, &group, &*handler).await });
        self.serials.insert(task.id(), (serial, task));
    }

    /// Waits until a handler has finished; never returns if none is running. Dropping the future loses nothing.
    pub(super) async fn finished(&mut self) {
        match self.running.join_next_with_id().await {
            Some(ended) => self.on_finished(ended),
            None => std::future::pending().await,
        }
    }

    /// Takes all finished handlers.
    pub(super) fn take_finished(&mut self) -> Vec<Finished> {
        while let Some(ended) = self.running.try_join_next_with_id() {
            self.on_finished(ended);
        }
        std::mem::take(&mut self.finished)
    }

    /// Aborts the handlers of these messages; they have no outcome.
    pub(super) fn cancel(&mut self, serials: &HashSet<Serial>) {
        self.serials.extract_if(|_, (serial, _)| serials.contains(serial)).for_each(|(_, (_, task))| task.abort());
    }

    /// Aborts all handlers; they have no outcome.
    pub(super) fn abort(&mut self) {
        self.running.abort_all();
        self.serials.clear();
        self.finished.clear();
    }

    fn on_finished(&mut self, ended: Result<(Id, MessageOutcome), JoinError>) {
        let id = match &ended {
            Ok((id, _)) => *id,
            Err(error) => error.id(),
        };
        let Some((serial, _)) = self.serials.remove(&id) else { return };
        let (outcome, has_panicked) = match ended {
            Ok((_, outcome)) => (outcome, false),
            Err(error) if error.is_panic() => (MessageOutcome::fail(panic_text(&*error.into_panic())), true),
            // The task was cancelled because the runtime is shutting down.
            Err(_) => (MessageOutcome::Release, false),
        };
        self.finished.push(Finished { serial, outcome, has_panicked });
    }
}

/// Returns the text of a panic.
fn panic_text(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().copied().or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    format!("the handler panicked: {}", text.unwrap_or("no panic message"))
}
