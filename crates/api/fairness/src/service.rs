//! The service that shares workers, and its state on a node.

use std::collections::BTreeMap;
use std::sync::Mutex;

use highwater_api_core::subject;
use highwater_api_core::subject::States;
use highwater_api_relay::{Handlers, RelayService};
use highwater_groups::queue::GroupId;
use highwater_types::{NodeId, TopicId};
use tokio::time::Instant;

use crate::calls::register_calls;

/// A queue group in all partitions of its topic.
pub(crate) type QueueKey = (TopicId, GroupId);

subject! {
    /// The service of a request, with the operations that share workers across partitions.
    pub struct FairnessService(RelayService), state State
}

#[derive(Debug, Default)]
pub(crate) struct State {
    /// The queues about which other nodes have asked lately, each with such a node and the time of its last call.
    pub(crate) asked: Mutex<BTreeMap<(QueueKey, NodeId), Instant>>,
}

impl FairnessService {
    /// Adds what this subject needs to a node whose service opens.
    pub fn install(states: &mut States, handlers: &mut Handlers) {
        states.insert(State::default());
        register_calls(handlers);
    }
}
