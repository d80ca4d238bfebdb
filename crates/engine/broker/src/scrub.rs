//! The background check of sealed segments, and the repair of damaged ones while the node runs (`docs/adr/052`).
//!
//! ```text
//!   check, reader ─► damage is noted in the log ─► repair: intact frames + copies from other replicas ─► new segment
//! ```
//!
//! Invariant: a repair gives up no entry, so the replica keeps its vote, and any number of replicas can be repaired at once.

mod check;
mod copies;
mod repair;
mod watch;

use std::sync::Arc;
use std::time::Duration;

use highwater_storage::log::{Corrupt, RepairState};
use highwater_storage::{DataDir, LogKey, ReadError, ScrubProgress};
use highwater_types::{FeatureLevel, LogIndex, NodeId, Timestamp};
use tokio::sync::watch::Sender;

use crate::clock::Clock;
use crate::cluster_description::ClusterDescription;
use crate::controller::METADATA_LOG;
use crate::partition::partition_of;
use crate::peer::Peers;
use crate::raft::Replica;
use crate::router::{Open, Router};
use crate::runtime::blocking;

/// How long a reader waits for a repair, and how often it looks.
const READER_PATIENCE: Duration = Duration::from_secs(30);
const READER_PAUSE: Duration = Duration::from_millis(100);
/// The size of one read when a whole log is verified.
const VERIFIED_BYTES: usize = 4 << 20;

/// The pace of the background check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ScrubOptions {
    /// The rate at which it reads; 0 turns it off.
    pub bytes_per_second: u64,
    /// The time between the beginnings of two passes over all logs.
    pub interval: Duration,
}

impl Default for ScrubOptions {
    fn default() -> Self {
        Self { bytes_per_second: 8 << 20, interval: Duration::from_hours(7 * 24) }
    }
}

/// What the check and the repairs have done.
#[derive(Clone, Copy, Debug, Default)]
pub struct ScrubCounts {
    /// The bytes that were checked since the node started.
    pub checked_bytes: u64,
    /// The segments that were repaired since the node started.
    pub repaired: u64,
    /// The segments that are known to be damaged.
    pub damaged: usize,
    /// The end of the latest complete pass.
    pub completed: Option<Timestamp>,
}

/// Finds the replicas of this node by the keys of their logs.
pub(crate) struct Logs {
    pub(crate) metadata: Replica,
    pub(crate) router: Router,
}

impl Logs {
    fn opened(&self, key: LogKey) -> Option<Open> {
        self.router.opened(partition_of(key))
    }

    fn replica(&self, key: LogKey) -> Option<Replica> {
        if key == METADATA_LOG { Some(self.metadata.clone()) } else { Some(self.opened(key)?.replica().clone()) }
    }
}

/// The check and the repairs of one node.
pub(crate) struct Scrub {
    pub(crate) options: ScrubOptions,
    pub(crate) logs: Logs,
    pub(crate) data: Arc<DataDir>,
    pub(crate) peers: Peers,
    pub(crate) description: ClusterDescription,
    pub(crate) clock: Clock,
    pub(crate) counts: Sender<ScrubCounts>,
    pub(crate) progress: Sender<ScrubProgress>,
}

impl Scrub {
    /// Runs until it is dropped.
    pub(crate) async fn run(self) {
        let data = Arc::clone(&self.data);
        let stored =
            blocking(move || ScrubProgress::read(&**data.disk(), data.path())).await.ok().flatten().unwrap_or_default();
        self.counts.send_modify(|counts| counts.completed = stored.completed);
        for (key, place) in &stored.damaged {
            self.check_piece(*key, *place).await;
        }
        self.progress.send_replace(stored);
        futures_util::future::join3(self.keep_progress(), self.check(), self.watch()).await;
    }
}

fn others(replica: &Replica) -> Vec<NodeId> {
    replica.members().all().into_iter().filter(|node| *node != replica.node()).collect()
}

/// Returns whether another node may have an intact copy of the damaged segments.
fn may_have_copy(replica: &Replica) -> bool {
    let status = replica.status();
    !replica.is_only_voter() || status.peers.iter().any(|learner| status.lag_of(learner).is_some())
}

/// Notes damage also if it is in the active segment, by sealing that. Returns `None` if it cannot be sealed yet.
async fn seal_and_note(replica: &Replica, damage: &Corrupt) -> Option<RepairState> {
    let log = replica.log().clone();
    if log.note_damage(damage).is_none() {
        let _shown_by_the_result = blocking(move || log.seal()).await;
    }
    replica.log().note_damage(damage)
}

/// Reports damage that a read has found, and returns how far its repair has come. Where the segment cannot be repaired in
/// place, [`Replica::report_damage`] decides about the whole log.
pub(crate) async fn report(replica: &Replica, damage: &Corrupt) -> RepairState {
    // The only replica goes on, whatever is damaged.
    let noted =
        if replica.is_only_voter() { seal_and_note(replica, damage).await } else { replica.log().note_damage(damage) };
    match noted.filter(|_| replica.feature_level() >= FeatureLevel::TWELVE) {
        None | Some(RepairState::PurgedElsewhere) => {
            replica.report_damage(&damage.to_string()).await;
            RepairState::Stuck
        }
        Some(state) => state,
    }
}

/// Reports damage, and waits for its repair. Returns whether the read can be repeated.
pub(crate) async fn await_repair(replica: &Replica, damage: &Corrupt) -> bool {
    let repaired = async {
        loop {
            match report(replica, damage).await {
                RepairState::Due if may_have_copy(replica) => tokio::time::sleep(READER_PAUSE).await,
                state => return state == RepairState::Gone,
            }
        }
    };
    tokio::time::timeout(READER_PATIENCE, repaired).await.unwrap_or(false)
}

/// Returns whether all present entries of a log can be read, and reports any damage.
pub(crate) async fn is_readable(replica: &Replica) -> bool {
    let (mut next, Some(last)) = (LogIndex::new(0), replica.log().state().last) else { return true };
    while replica.log().damaged_segments().is_empty() {
        let log = replica.log().clone();
        match blocking(move || log.read_entries(next, last.index.next(), VERIFIED_BYTES)).await {
            Ok(Ok(entries)) => match entries.last().filter(|entry| entry.next_index() <= last.index) {
                Some(entry) => next = entry.next_index(),
                None => return true,
            },
            Ok(Err(ReadError::IndexPurged { purged, .. })) => next = purged.index.next(),
            Ok(Err(ReadError::Corrupt(damage))) => {
                report(replica, &damage).await;
                break;
            }
            Ok(Err(error)) => {
                tracing::warn!(group = replica.group(), %error, "the log could not be verified");
                break;
            }
            Err(_) => break,
        }
    }
    false
}
