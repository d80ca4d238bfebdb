//! Keeps proposals in order that were validated together.
//!
//! A leader that has too little contact to its peers refuses a proposal, and may accept the next one a moment later, in
//! the same term. The second proposal was validated as if the first were stored, so alone it would be out of order. The
//! validating task therefore gives all of them the same [`ProposalGuard`]. It closes with the first proposal that is
//! refused or discarded, and no later one gets into the log. A later one that openraft has already given an index is
//! written there as a blank entry, without records, on every replica.
//!
//! Never: opens again. Once all proposals are decided, the next ones are validated with a new guard.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use openraft::OptionalSend;
use openraft::raft::responder::Responder;
use tokio::sync::oneshot;

use super::types::{LogId, TypeConfig};

/// A guard that proposals share, and that closes when one of them is refused. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub struct ProposalGuard(Arc<AtomicBool>);

impl ProposalGuard {
    /// Returns whether a proposal with this guard was refused. Then no later one is stored.
    pub fn is_closed(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }

    /// Prevents that any further proposal with this guard is stored.
    pub fn close(&self) {
        self.0.store(true, Ordering::Release);
    }
}

/// Passes openraft's result on to the proposer. The core's task calls it, so the results follow the order of its
/// decisions.
#[derive(Debug)]
pub(crate) struct GuardedResponder<T> {
    answer: oneshot::Sender<T>,
    guard: Option<ProposalGuard>,
    is_committed: bool,
    /// Held until the proposal is answered.
    _count: Option<Arc<()>>,
}

impl<T> GuardedResponder<T> {
    pub(super) fn new_pair(guard: Option<ProposalGuard>) -> (Self, oneshot::Receiver<T>) {
        let (answer, is_answered) = oneshot::channel();
        (Self { answer, guard, is_committed: false, _count: None }, is_answered)
    }

    /// Makes the proposal count among the owners of `count` until it is answered.
    pub(super) fn counted(self, count: &Arc<()>) -> Self {
        Self { _count: Some(Arc::clone(count)), ..self }
    }
}

impl<T: OptionalSend + 'static> Responder<TypeConfig, T> for GuardedResponder<T> {
    fn on_commit(&mut self, _: LogId) {
        self.is_committed = true;
    }

    fn on_complete(self, result: T) {
        if let (false, Some(guard)) = (self.is_committed, &self.guard) {
            guard.close();
        }
        // The proposer may have stopped waiting.
        let _ = self.answer.send(result);
    }
}
