//! The service of virtual hosts, and the state that its requests share on a node.

use highwater_api_core::subject::States;
use highwater_api_core::{Service, subject};
use highwater_runtime::clock::Clock;

use crate::owners::Owners;

subject! {
    /// The service of a request, with the operations of virtual hosts.
    pub struct TopologyService(Service), state State
}

#[derive(Debug)]
pub(crate) struct State {
    pub(crate) queue_owners: Owners,
}

impl TopologyService {
    /// Adds what this subject needs to a node whose service opens.
    pub fn install(states: &mut States, clock: &Clock) {
        states.insert(State { queue_owners: Owners::new(clock) });
    }
}
