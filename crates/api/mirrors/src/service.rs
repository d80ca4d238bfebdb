//! The service of mirrors, and the state that its requests share on a node.

use std::sync::Arc;

use highwater_api_core::subject;
use highwater_api_core::subject::States;
use highwater_api_groups::GroupService;

use crate::Dialer;
use crate::running::Mirrors;

subject! {
    /// The service of a request, with the operations of mirrors.
    pub struct MirrorService(GroupService), state State
}

#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) mirrors: Mirrors,
}

impl MirrorService {
    /// Adds what this subject needs to a node whose service opens.
    pub fn install(states: &mut States) {
        states.insert(State::default());
    }

    /// Sets what connects this node to the sources of mirrors. Only the first one counts.
    pub fn set_dialer(&self, dialer: Arc<dyn Dialer>) {
        self.state().mirrors.dialer.get_or_init(|| dialer);
    }
}
