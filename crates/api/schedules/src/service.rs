//! The service of schedules, and the state that its requests share on a node.

use std::collections::BTreeMap;
use std::sync::Mutex;

use highwater_api_core::subject;
use highwater_api_core::subject::States;
use highwater_api_log::LogService;
use highwater_types::TopicPartition;

use crate::progress::Outcome;

subject! {
    /// The service of a request, with the operations of schedules.
    pub struct ScheduleService(LogService), state State
}

#[derive(Debug, Default)]
pub(crate) struct State {
    /// The partitions that this node leads, and whose due messages it has failed to store; each with the reason.
    pub(crate) problems: Mutex<BTreeMap<TopicPartition, String>>,
    /// The occurrences about which this node has decided.
    pub(crate) occurrences: Mutex<BTreeMap<Outcome, u64>>,
}

impl ScheduleService {
    /// Adds what this subject needs to a node whose service opens.
    pub fn install(states: &mut States) {
        states.insert(State::default());
    }
}
