//! The configuration of openraft, the same for every Raft group.
//!
//! Owns: the timeouts by which a Raft group notices that its leader is gone (`docs/adr/051`), and the deviations from
//! openraft's defaults.
//! Never: reads a user setting: a cluster whose nodes disagree about these values has no leader.

use std::time::Duration;

use highwater_storage::JOINED_ENTRIES_MAX;
use openraft::{Config, SnapshotPolicy};

/// The timeout of a heartbeat, in milliseconds. The [timer](super::election_timer) decides when heartbeats are sent.
pub(super) const HEARTBEAT_MS: u64 = 400;
/// The lower end of openraft's range of election timeouts. It has no effect, because the core campaigns only on
/// request.
const ELECTION_MS_MIN: u64 = ELECTION_MS_MAX - 100;
/// The lease of a leader, in milliseconds: for this long after its last message, the cores vote for no other candidate.
pub(super) const ELECTION_MS_MAX: u64 = 800;
pub(super) const LEADER_LEASE: Duration = Duration::from_millis(ELECTION_MS_MAX);
/// The maximum number, and the maximum size, of unanswered appends of one Raft group to one peer.
pub(super) const IN_FLIGHT_MAX: usize = 64;
pub(super) const IN_FLIGHT_BYTES_MAX: usize = 8 * 1024 * 1024;
/// The time that a request with only a new commit index waits for entries to travel with. A steady leader does not
/// wait if the follower has readers.
pub(super) const COMMIT_LINGER: Duration = Duration::from_millis(5);

/// Returns the configuration of the Raft group that messages call `group`.
pub(super) fn config(group: &str) -> Config {
    Config {
        cluster_name: group.to_owned(),
        heartbeat_interval: HEARTBEAT_MS,
        election_timeout_min: ELECTION_MS_MIN,
        election_timeout_max: ELECTION_MS_MAX,
        // Retention decides what may be purged, through `trim`. Then all of it is purged at once.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: 0,
        // A request has room for a whole run of joined entries. The log store limits the number of other entries.
        max_payload_entries: JOINED_ENTRIES_MAX,
        enable_pre_vote: Some(true),
        // One task of the node drives the timers of all Raft groups.
        enable_tick: false,
        enable_elect: false,
        // The leader repairs a replica that lost an unacknowledged tail.
        allow_log_reversion: Some(true),
        // The timer decides when a former leader campaigns, because it may not be allowed to yet.
        enable_leader_restore: Some(false),
        ..Config::default()
    }
}
