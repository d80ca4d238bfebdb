//! The state machine while openraft has it. openraft drops its state machine when its core stops, and the steady state
//! has to continue with the same one.

use std::ops::{Deref, DerefMut};

use tokio::sync::oneshot;

use super::StateMachine;

/// A state machine that returns to its owner when it is dropped.
pub(crate) struct LentMachine(Option<(Box<StateMachine>, oneshot::Sender<Box<StateMachine>>)>);

impl LentMachine {
    pub(crate) fn new(machine: Box<StateMachine>) -> (Self, oneshot::Receiver<Box<StateMachine>>) {
        let (owner, returned) = oneshot::channel();
        (Self(Some((machine, owner))), returned)
    }
}

impl Drop for LentMachine {
    fn drop(&mut self) {
        if let Some((machine, owner)) = self.0.take() {
            drop(owner.send(machine));
        }
    }
}

impl Deref for LentMachine {
    type Target = StateMachine;

    fn deref(&self) -> &StateMachine {
        let Some((machine, _)) = &self.0 else { unreachable!("only the drop takes the state machine") };
        machine
    }
}

impl DerefMut for LentMachine {
    fn deref_mut(&mut self) -> &mut StateMachine {
        let Some((machine, _)) = &mut self.0 else { unreachable!("only the drop takes the state machine") };
        machine
    }
}
