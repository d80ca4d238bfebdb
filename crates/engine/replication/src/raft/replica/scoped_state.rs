//! Fails the scope of a replica when its state panics at stored bytes, or does not understand them. Their checksums were
//! right, so the other replicas and the next start would meet the same.
//!
//! Invariant: the scope has failed before the Raft group hears of it, so the owner never mistakes the cause.

use bytes::Bytes;
use highwater_storage::Entry;
use tokio::runtime::{Handle, RuntimeFlavor};

use crate::raft::frozen_state::FrozenState;
use crate::raft::state_machine::{ApplyError, GroupState, RestoreError};
use crate::runtime::PanicScope;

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

/// Does work that has to happen between two entries. If the state is large, another thread first takes over the other tasks
/// of this one. A simulation has only one thread.
fn step_aside<T>(bytes: usize, work: impl FnOnce() -> T) -> T {
    if bytes > LARGE_BYTES && Handle::try_current().is_ok_and(|it| it.runtime_flavor() == RuntimeFlavor::MultiThread) {
        return tokio::task::block_in_place(work);
    }
    work()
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
        let frozen = step_aside(self.bytes(), || self.while_sound(|| self.state.freeze()));
        frozen.in_scope(self.scope.clone())
    }

    fn bytes(&self) -> usize {
        self.state.bytes()
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), RestoreError> {
        let restored = step_aside(bytes.len(), || self.scope.call(|| self.state.restore(bytes)));
        let restored = restored.unwrap_or_else(|| Err(RestoreError { reason: PANICKED.to_owned() }));
        restored.inspect_err(|error| self.scope.fail(error))
    }
}
