//! Decides when a replica can do without its core. These are pure rules.

use std::time::Duration;

use highwater_types::LogIndex;
use tokio::time::Instant;

use crate::raft::view::{PeerView, View};

/// The time without an answer after which a peer no longer keeps the core of its leader running.
const ABSENT_AFTER: Duration = Duration::from_secs(2);

/// Returns whether the term and the members are settled, and a leader has nothing left to repair.
///
/// `goal` is the last entry when the core was started or its term began. Every peer that answers has to have it, so the
/// core finishes the work for which it was resumed. A learner is filled by the steady state, which costs producers less,
/// unless that has failed to continue the log of a peer.
pub(super) fn is_settled(view: &View, goal: Option<LogIndex>, has_peer_to_repair: bool, now: Instant) -> bool {
    let is_repaired = |peer: &PeerView| {
        let is_absent = peer.heard_at.is_none_or(|at| now >= at + ABSENT_AFTER);
        let Some(matched) = peer.matched else { return is_absent };
        let has_goal = Some(matched.index) >= goal && matched.term == view.term();
        let can_be_filled = !has_peer_to_repair && !view.is_voter(peer.node);
        is_absent || has_goal || can_be_filled
    };
    let has_role = match view.is_leader {
        true => view.is_voter(view.node) && view.peers.iter().all(is_repaired),
        false => view.leader.is_some_and(|leader| leader != view.node),
    };
    has_role
        && view.vote.committed
        && view.applied.is_some_and(|applied| applied.term == view.term())
        && view.members_are_committed
        && view.members.membership().get_joint_config().len() == 1
}

/// Returns whether the core has applied all that it can.
pub(super) fn is_drained(view: &View) -> bool {
    view.applied == view.committed && (!view.is_leader || view.applied.map(|applied| applied.index) == view.last)
}
