//! The service of consumer groups and share groups, and the state that its requests share on a node.

use std::sync::Arc;

use highwater_api_core::subject;
use highwater_api_core::subject::States;
use highwater_api_queues::QueueService;

use crate::patterns::Patterns;
use crate::session::MemberClaims;
use crate::share::sessions::Registry;

subject! {
    /// The service of a request, with the operations of consumer groups and share groups.
    pub struct GroupService(QueueService), state State
}

#[derive(Debug, Default)]
pub(crate) struct State {
    /// The members of consumer groups that streams of this node serve.
    pub(crate) member_claims: MemberClaims,
    pub(crate) patterns: Patterns,
    pub(crate) share_sessions: Arc<Registry>,
}

impl GroupService {
    /// Adds what this subject needs to a node whose service opens.
    pub fn install(states: &mut States) {
        states.insert(State::default());
    }
}
