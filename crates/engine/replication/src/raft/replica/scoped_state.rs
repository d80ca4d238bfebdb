//! Fails the scope of a replica when its state panics at stored bytes, or does not understand them. Their checksums were
//! right, so the other replicas and the next start would meet the same.
//!
//! Invariant: the scope has failed before the Raft group hears of it, so the owner never mistakes the cause.

use bytes::Bytes;
use highwater_storage::Entry;

use crate::raft::state_machine::{ApplyError, GroupState, RestoreError};
use crate::runtime::PanicScope;

const PANICKED: &str = "the code has panicked; this is a bug";

pub(super) struct ScopedState {
    pub(super) state: Box<dyn GroupState>,
    pub(super) scope: PanicScope,
}

impl GroupState for ScopedState {
    fn apply(&mut self, entry: &Entry) -> Result<(), ApplyError> {
        let applied = self.scope.call(|| self.state.apply(entry));
        let applied = applied.unwrap_or_else(|| Err(ApplyError { id: entry.id, reason: PANICKED.to_owned() }));
        applied.inspect_err(|error| self.scope.fail(error))
    }

    fn encode(&self) -> Bytes {
        match self.scope.call(|| self.state.encode()) {
            Some(bytes) if self.scope.failure().is_none() => bytes,
            // A state that may be half changed must reach neither the disk nor another replica.
            _ => PanicScope::resume(),
        }
    }

    fn bytes(&self) -> usize {
        self.state.bytes()
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), RestoreError> {
        let restored = self.scope.call(|| self.state.restore(bytes));
        let restored = restored.unwrap_or_else(|| Err(RestoreError { reason: PANICKED.to_owned() }));
        restored.inspect_err(|error| self.scope.fail(error))
    }
}
