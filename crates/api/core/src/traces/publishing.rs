//! A batch that a client sends, from its arrival to its outcome.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use highwater_broker::partition::AppendAck;
use highwater_runtime::clock::Clock;
use tokio::time::Instant;

use super::note::Note;
use super::{Entry, Notes};
use crate::error::ApiError;

/// Ends the span of a batch with its outcome, or when it is dropped because nobody waits for the outcome. Empty while
/// traces are off.
#[derive(Debug, Default)]
pub struct Publishing(Option<Box<Running>>);

#[derive(Debug)]
struct Running {
    note: Option<Box<Note>>,
    notes: Arc<Notes>,
    clock: Clock,
    since: Instant,
}

impl Publishing {
    pub(super) fn begin(note: Box<Note>, notes: Arc<Notes>, clock: Clock) -> Self {
        let since = clock.instant();
        Self(Some(Box::new(Running { note: Some(note), notes, clock, since })))
    }

    /// Ends the span with the outcome of the batch.
    pub fn end(&mut self, outcome: &Result<AppendAck, ApiError>) {
        match outcome {
            Ok(ack) => self.finish(|note| note.first_offset = ack.base_offset),
            Err(error) => self.refused(error),
        }
    }

    /// Ends the span of a batch that is not stored.
    pub fn refused(&mut self, error: &ApiError) {
        self.finish(|note| note.failure = Some((error.code, error.message.clone())));
    }

    fn finish(&mut self, change: impl FnOnce(&mut Note)) {
        // Sent when it is dropped.
        if let Some(mut running) = self.0.take()
            && let Some(note) = &mut running.note
        {
            change(note);
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(mut note) = self.note.take() {
            note.ended_at = self.clock.now();
            note.took = self.clock.instant().saturating_duration_since(self.since);
            self.notes.send(Entry::Note(note));
        }
    }
}

/// A future whose result ends the span of a batch.
#[derive(Debug)]
pub struct Traced<F> {
    pub outcome: F,
    pub span: Publishing,
}

impl<F: Future<Output = Result<AppendAck, ApiError>> + Unpin> Future for Traced<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let outcome = ready!(Pin::new(&mut self.outcome).poll(context));
        self.span.end(&outcome);
        Poll::Ready(outcome)
    }
}
