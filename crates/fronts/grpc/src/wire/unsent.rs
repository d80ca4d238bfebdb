//! The answers of a call that its connection has not taken yet.
//!
//! The connection takes more only while the client reads, and a client that stops reading keeps its call open until the
//! connection ends. So the waiting answers are stored here, where they can be dropped when other readers need the
//! memory.

use std::fmt::Debug;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use std::vec;

use bytes::Bytes;
use highwater_service::{Answer, ReaderMemory};
use tokio::sync::{mpsc, oneshot};

use super::Encoded;

/// A client that reads nothing for this long while others wait for memory loses its waiting answers.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// The waiting answers, as described in the module's documentation.
#[derive(Debug)]
pub(super) struct Unsent {
    /// `None` once the answers were dropped.
    waiting: Mutex<Option<Waiting>>,
    /// The number of pieces that the connection has taken.
    taken: AtomicU64,
    holds_memory: AtomicBool,
    /// Dropped together with this value, which the watch notices.
    _is_there: oneshot::Sender<()>,
}

#[derive(Debug)]
struct Waiting {
    /// The answers that follow, unless the call has only one.
    answers: Option<Box<dyn Answers>>,
    /// The pieces of the answer that is being sent.
    pieces: vec::IntoIter<Bytes>,
}

/// The typed answers of a stream, each encoded when the connection takes it.
pub(crate) trait Answers: Debug + Send {
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<Encoded>>;

    /// Returns whether an answer waits.
    fn has_any(&self) -> bool;
}

#[derive(Debug)]
struct Encoding<M> {
    answers: mpsc::Receiver<Answer<M>>,
    encode: fn(Answer<M>) -> Encoded,
}

impl<M: Debug + Send> Answers for Encoding<M> {
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<Encoded>> {
        self.answers.poll_recv(context).map(|answer| answer.map(self.encode))
    }

    fn has_any(&self) -> bool {
        !self.answers.is_empty()
    }
}

/// Returns the answers of a channel, encoded by a function.
pub(crate) fn encoding<M: Debug + Send + 'static>(
    answers: mpsc::Receiver<Answer<M>>,
    encode: fn(Answer<M>) -> Encoded,
) -> Box<dyn Answers> {
    Box::new(Encoding { answers, encode })
}

/// The next item for the connection.
pub(super) enum Next {
    Piece(Bytes),
    End,
    /// The client did not read for too long, and its answers were dropped.
    TakenAway,
}

/// Drops the waiting answers of a client that does not read.
#[derive(Debug)]
pub(super) struct Watch {
    unsent: Weak<Unsent>,
    gone: oneshot::Receiver<()>,
}

impl Watch {
    /// Runs until all answers are sent, the client disconnects, or the answers are dropped because others need the
    /// memory and the client reads nothing.
    pub(super) async fn run(&mut self, memory: &ReaderMemory) {
        // `gone` must not be polled again after it has resolved.
        while self.unsent.strong_count() > 0 {
            tokio::select! {
                _ = &mut self.gone => return,
                () = memory.wanted() => {}
            }
            let Some(taken) = self.taken() else { return };
            tokio::time::sleep(READ_TIMEOUT).await;
            let is_still = self.taken() == Some(taken);
            if is_still && self.unsent.upgrade().is_none_or(|unsent| unsent.take_away()) {
                return;
            }
        }
    }

    fn taken(&self) -> Option<u64> {
        Some(self.unsent.upgrade()?.taken.load(Ordering::Relaxed))
    }
}

impl Unsent {
    /// Creates the state for a first answer and those that follow.
    pub(super) fn new(first: Encoded, answers: Option<Box<dyn Answers>>) -> (Arc<Self>, Watch) {
        let (is_there, gone) = oneshot::channel();
        let holds_memory = AtomicBool::new(first.holds_memory);
        let waiting = Waiting { answers, pieces: first.pieces.into_iter() };
        let unsent =
            Self { waiting: Mutex::new(Some(waiting)), taken: AtomicU64::new(0), holds_memory, _is_there: is_there };
        let unsent = Arc::new(unsent);
        let watch = Watch { unsent: Arc::downgrade(&unsent), gone };
        (unsent, watch)
    }

    pub(super) fn poll_next(&self, context: &mut Context<'_>) -> Poll<Next> {
        let mut waiting = self.lock();
        let Some(Waiting { answers, pieces }) = &mut *waiting else { return Poll::Ready(Next::TakenAway) };
        loop {
            if let Some(piece) = pieces.next() {
                self.taken.fetch_add(1, Ordering::Relaxed);
                return Poll::Ready(Next::Piece(piece));
            }
            let Some(answers) = answers else { return Poll::Ready(Next::End) };
            let Some(answer) = ready!(answers.poll_next(context)) else { return Poll::Ready(Next::End) };
            self.holds_memory.fetch_or(answer.holds_memory, Ordering::Relaxed);
            *pieces = answer.pieces.into_iter();
        }
    }

    /// Drops the waiting answers if there are any and they hold memory; returns whether it did.
    fn take_away(&self) -> bool {
        let mut waiting = self.lock();
        let is_any = |waiting: &Waiting| {
            waiting.pieces.len() > 0 || waiting.answers.as_ref().is_some_and(|answers| answers.has_any())
        };
        let is_due = self.holds_memory.load(Ordering::Relaxed) && waiting.as_ref().is_some_and(is_any);
        if is_due {
            *waiting = None;
        }
        is_due
    }

    fn lock(&self) -> MutexGuard<'_, Option<Waiting>> {
        // Each change is a single step, so the state is consistent even after a panic.
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
