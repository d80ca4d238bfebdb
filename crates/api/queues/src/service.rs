//! The service of queues, and the state that its requests share on a node.

use std::sync::{Arc, OnceLock};

use highwater_api_core::subject;
use highwater_api_core::subject::States;
use highwater_api_log::LogService;
use highwater_api_relay::{Handlers, RelayService};

use crate::calls::{Repeats, register_calls};
use crate::conditions::Oldest;
use crate::mover::Movers;
use crate::watch::Watches;
use crate::webhooks::WebhookCaller;

subject! {
    /// The service of a request, with the operations of queues.
    pub struct QueueService(LogService), state State
}

#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) watches: Watches,
    pub(crate) movers: Movers,
    pub(crate) repeats: Repeats,
    pub(crate) oldest: Oldest,
    /// Set when the fronts start.
    pub(crate) webhook_caller: OnceLock<Arc<dyn WebhookCaller>>,
}

impl QueueService {
    /// Adds what this subject needs to a node whose service opens.
    pub fn install(states: &mut States, handlers: &mut Handlers) {
        states.insert(State::default());
        register_calls(handlers);
    }

    pub fn relay(&self) -> RelayService {
        RelayService::of(self)
    }
}
