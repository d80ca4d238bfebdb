//! Fails the scope of a replica when its state panics at stored bytes, or does not understand them. Their checksums were
//! right, so the other replicas and the next start would meet the same.
//!
//! Invariant: the scope has failed before the Raft group hears of it, so the owner never mistakes the cause.

use bytes::Bytes;
use highwater_storage::Entry;

use crate::raft::frozen_state::FrozenState;
use crate::raft::state_machine::{ApplyError, GroupState, RestoreError};
use crate::runtime::{PanicScope, step_aside};

const PANICKED: &str = "the code has panicked; this is a bug";
/// Work on a larger state takes milliseconds.
const LARGE_BYTES: usize = 1 << 20;

pub(super) struct ScopedState {
    pub(super) state: Box<dyn GroupState>,
    pub(super) scope: PanicScope,
}

impl ScopedState {
    fn while_sound<T>(&self, read: impl FnOnce() -> T) -> T {
        match self.scope.call(read) {
            Some(copy) if self.scope.failure().is_none() => copy,
            // A state that may be half changed must reach neither the disk nor another replica.
            _ => PanicScope::resume(),
        }
    }
}

impl GroupState for ScopedState {
    fn apply(&mut self, entry: &Entry) -> Result<(), ApplyError> {
        let applied = self.scope.call(|| self.state.apply(entry));
        let applied = applied.unwrap_or_else(|| Err(ApplyError { id: entry.id, reason: PANICKED.to_owned() }));
        applied.inspect_err(|error| self.scope.fail(error))
    }

    fn encode(&self) -> Bytes {
        self.while_sound(|| self.state.encode())
    }

    fn freeze(&self) -> FrozenState {
        let frozen = step_aside(self.bytes() > LARGE_BYTES, || self.while_sound(|| self.state.freeze()));
        frozen.in_scope(self.scope.clone())
    }

    fn bytes(&self) -> usize {
        self.state.bytes()
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), RestoreError> {
        let restored = step_aside(bytes.len() > LARGE_BYTES, || self.scope.call(|| self.state.restore(bytes)));
        let restored = restored.unwrap_or_else(|| Err(RestoreError { reason: PANICKED.to_owned() }));
        restored.inspect_err(|error| self.scope.fail(error))
    }
}
