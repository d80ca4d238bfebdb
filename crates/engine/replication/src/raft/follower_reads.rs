//! Clients that read at a follower: whether the follower is in sync, and how it learns of commits without delay.
//!
//! A follower with readers says so in its answers to appends, and the leader then sends it each commit at once. Other
//! followers learn of a commit with the next append or heartbeat. Neither kind costs a message while nothing is written.
//!
//! A follower has caught up whenever it accepts a request that leaves it with all that the leader had committed. The
//! leader forgets that sooner than the follower, so it sends no reader to a follower that would send it back.

use std::sync::Mutex;
use std::time::Duration;

use highwater_types::{FeatureLevel, NodeId};
use tokio::time::Instant;

use super::Replica;
use crate::sync::lock;

/// A leader sends readers to a follower that has caught up within this time.
const OFFERED_FOR: Duration = Duration::from_secs(1);
/// A follower serves readers if it has caught up within this time.
const SERVED_FOR: Duration = Duration::from_secs(3);
/// A follower asks for prompt commits for this long after a reader was last seen.
const READER_LINGER: Duration = Duration::from_secs(10);

/// What a follower remembers for its readers.
#[derive(Default)]
pub(super) struct Readers(Mutex<Times>);

#[derive(Default)]
struct Times {
    read_at: Option<Instant>,
    caught_up_at: Option<Instant>,
}

impl Readers {
    pub(super) fn caught_up(&self, now: Instant) {
        lock(&self.0).caught_up_at = Some(now);
    }

    pub(super) fn are_present(&self, now: Instant) -> bool {
        is_within(lock(&self.0).read_at, READER_LINGER, now)
    }
}

impl Replica {
    /// Notes that a client reads at this follower, and returns whether the follower is in sync. A reader that waits has
    /// to repeat this every few seconds.
    pub fn admit_reader(&self) -> bool {
        // An older leader does not understand the answers of a follower with readers.
        if self.feature_level() < FeatureLevel::TEN || self.is_recovering() {
            return false;
        }
        let now = self.raft_group().timer.now();
        let pulsed_at = self.raft_group().timer.lock().pulsed_at();
        let mut times = lock(&self.raft_group().readers.0);
        times.read_at = Some(now);
        times.caught_up_at = times.caught_up_at.max(pulsed_at);
        is_within(times.caught_up_at, SERVED_FOR, now)
    }

    /// Returns the leader of this follower, if it has made contact recently.
    pub fn heard_leader(&self) -> Option<NodeId> {
        let (timer, led) = (&self.raft_group().timer, self.current_leadership());
        led.other_leader().filter(|_| timer.lock().hears_leader(led.term, timer.now()))
    }

    /// Returns whether this replica leads, and may send readers to the follower on a node.
    pub fn may_send_readers_to(&self, node: NodeId) -> bool {
        let group = self.raft_group();
        let (now, agreed_at) = (group.timer.now(), group.timer.lock().agreed_at(node));
        let caught_up_at = group.view.read(|view| {
            let peer = view.peer(node).filter(|_| view.is_voter(node))?;
            let with_all = peer.heard_at.max(agreed_at).filter(|_| peer.matched >= view.committed);
            peer.caught_up_at.max(with_all)
        });
        self.feature_level() >= FeatureLevel::TEN && is_within(caught_up_at, OFFERED_FOR, now)
    }
}

fn is_within(at: Option<Instant>, period: Duration, now: Instant) -> bool {
    at.is_some_and(|at| now < at + period)
}
