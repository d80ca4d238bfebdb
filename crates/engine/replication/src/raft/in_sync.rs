//! Decides whether a follower is in sync: whether its Raft group could go on at once if it depended on that follower.
//!
//! An entry can have megabytes, so the number of entries that a follower lacks does not tell that alone.

use std::time::Duration;

use highwater_storage::LogKey;
use highwater_types::LogIndex;
use tokio::time::Instant;

use super::network::PeerNetwork;
use super::replica::Replica;
use super::view::{PeerView, View};

/// The number of entries that a replica in sync may lack. Under load, some are always in flight.
pub const IN_SYNC_ENTRIES: u64 = 1_024;
/// A replica in sync has answered its leader, and has had all committed entries, within this time.
pub const IN_SYNC_TIME: Duration = Duration::from_secs(3);
/// The committed bytes that a replica in sync may lack for any time. An idle follower learns of them a moment late.
const IN_SYNC_BYTES: u64 = 1 << 20;

/// What a leader knows about how closely a replica follows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Following {
    /// The number of entries that it lacks; `None` if it has never answered, or waits for a repair.
    pub lag: Option<u64>,
    /// See [`PeerProgress::is_far_behind`](super::PeerProgress::is_far_behind).
    pub is_far_behind: bool,
    /// The time since its last answer, in milliseconds; `None` before the first one.
    pub heard_ms: Option<u64>,
}

impl Following {
    pub fn is_silent(&self) -> bool {
        self.heard_ms.is_none_or(|heard| Duration::from_millis(heard) > IN_SYNC_TIME)
    }

    pub fn lags(&self) -> bool {
        self.is_far_behind || self.lag.is_none_or(|lag| lag > IN_SYNC_ENTRIES)
    }

    pub fn is_in_sync(&self) -> bool {
        !self.is_silent() && !self.lags()
    }
}

impl Replica {
    /// Returns whether a peer lacks many committed bytes, and has not caught up recently.
    pub(super) fn is_far_behind(&self, peer: &PeerView, view: &View, now: Instant) -> bool {
        let Some(committed) = view.committed else { return false };
        if peer.matched >= view.committed || peer.caught_up_at.is_some_and(|at| now < at + IN_SYNC_TIME) {
            return false;
        }
        let first_lacking = peer.matched.map_or_else(LogIndex::default, |matched| matched.index.next());
        self.log().bytes_of_entries(first_lacking, committed.index.next()) > IN_SYNC_BYTES
    }
}

impl PeerNetwork {
    /// Returns the Raft groups that this node leads, and that do not sleep.
    pub fn awake_leaders(&self) -> Vec<LogKey> {
        let mut keys = Vec::new();
        self.groups().for_each_timed(|key, group| {
            if group.view.read(|view| view.is_leader) {
                keys.push(key);
            }
        });
        keys
    }
}
