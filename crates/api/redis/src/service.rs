//! The service of Redis, and the state that its requests share on a node.

use highwater_api_core::subject;
use highwater_api_core::subject::States;
use highwater_api_queues::QueueService;
use highwater_api_relay::Handlers;

use crate::broadcast::{self, Subscriptions};
use crate::streams::{self, Writers};

subject! {
    /// The service of a request, with the operations of Redis.
    pub struct RedisService(QueueService), state State
}

#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) stream_writers: Writers,
    pub(crate) subscriptions: Subscriptions,
}

impl RedisService {
    /// Adds what this subject needs to a node whose service opens.
    pub fn install(states: &mut States, handlers: &mut Handlers) {
        states.insert(State::default());
        streams::register_calls(handlers);
        broadcast::register_calls(handlers);
    }
}
