//! The state machine while openraft has it. openraft drops its state machine when its core stops, and the steady state
//! has to continue with the same one.

use std::io;
use std::ops::{Deref, DerefMut};

use tokio::sync::oneshot;

use super::{APPLY_ENTRIES_MAX, StateMachine};
use crate::raft::inherited::Inherited;
use crate::raft::log_store::LogStore;
use crate::raft::types::Snapshot;

/// A state machine that returns to its owner when it is dropped.
pub(crate) struct LentMachine {
    loan: Option<(Box<StateMachine>, oneshot::Sender<Box<StateMachine>>)>,
    pub(super) inherited: Inherited,
    /// The source of the entries that the [store of a core](crate::raft::core_store) leaves out.
    store: Option<LogStore>,
}

impl LentMachine {
    pub(crate) fn new(machine: Box<StateMachine>) -> (Self, oneshot::Receiver<Box<StateMachine>>) {
        let (owner, returned) = oneshot::channel();
        (Self { loan: Some((machine, owner)), inherited: Inherited::default(), store: None }, returned)
    }

    pub(crate) fn for_core(mut self, inherited: Inherited, store: LogStore) -> Self {
        self.inherited = inherited;
        self.store = Some(store);
        self
    }

    /// Applies the entries before index `below` that were left out.
    pub(super) async fn apply_left_out(&mut self, below: u64) -> io::Result<()> {
        let next = self.next_index();
        let Some(store) = &self.store else { return Ok(()) };
        if next >= below {
            return Ok(());
        }
        for (count, entry) in (1..).zip(store.to_apply(next, below)) {
            self.apply_entry(entry?)?;
            if count % APPLY_ENTRIES_MAX == 0 {
                self.publish();
                // A long replay must not keep other tasks from this thread.
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    pub(super) fn marked_snapshot(&self) -> io::Result<Snapshot> {
        Ok(self.inherited.mark_snapshot(self.snapshot()?))
    }
}

impl Drop for LentMachine {
    fn drop(&mut self) {
        if let Some((machine, owner)) = self.loan.take() {
            drop(owner.send(machine));
        }
    }
}

impl Deref for LentMachine {
    type Target = StateMachine;

    fn deref(&self) -> &StateMachine {
        let Some((machine, _)) = &self.loan else { unreachable!("only the drop takes the state machine") };
        machine
    }
}

impl DerefMut for LentMachine {
    fn deref_mut(&mut self) -> &mut StateMachine {
        let Some((machine, _)) = &mut self.loan else { unreachable!("only the drop takes the state machine") };
        machine
    }
}
