//! The service of AMQP, and the state that its requests share on a node.

use highwater_api_core::subject;
use highwater_api_core::subject::States;
use highwater_api_queues::QueueService;
use highwater_api_relay::Handlers;
use highwater_api_topology::TopologyService;

use crate::messaging::{Messaging, register_calls};

subject! {
    /// The service of a request, with the operations of AMQP.
    pub struct AmqpService(QueueService), state State
}

#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) messaging: Messaging,
}

impl AmqpService {
    /// Adds what this subject needs to a node whose service opens.
    pub fn install(states: &mut States, handlers: &mut Handlers) {
        states.insert(State::default());
        register_calls(handlers);
    }

    pub(crate) fn topology(&self) -> TopologyService {
        TopologyService::of(self)
    }
}
