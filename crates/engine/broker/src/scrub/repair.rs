//! One attempt to repair a segment.

use highwater_replication::raft::ReplicaError;
use highwater_storage::LogError;
use highwater_storage::log::{DamagedSegment, RepairStep};
use highwater_types::{FeatureLevel, LogIndex, NodeId};

use super::Scrub;
use super::copies::settled;
use crate::controller::health::node_list;
use crate::raft::Replica;
use crate::router::Open;
use crate::runtime::blocking;

/// The reason why a segment is not repaired.
#[derive(Debug, thiserror::Error)]
pub(super) enum Obstacle {
    #[error("there is no other replica")]
    OnlyCopy(LogIndex),
    #[error("none of the nodes [{}] has sent an intact copy of entry {}", node_list(.1), .0)]
    NoCopy(LogIndex, Vec<NodeId>),
    #[error("retention has removed entry {0} from the other replicas, and will remove it here too")]
    Purged(LogIndex),
    #[error("the repair waits until this replica has caught up")]
    Behind,
    #[error("the repair waits until all nodes are upgraded")]
    OldNodes,
    #[error("the copies of the other replicas do not fit into this segment")]
    Mismatch,
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Replica(#[from] ReplicaError),
}

impl Obstacle {
    /// Returns the entry of which no copy was found.
    pub(super) const fn missing(&self) -> Option<LogIndex> {
        match self {
            Self::OnlyCopy(index) | Self::NoCopy(index, _) | Self::Purged(index) => Some(*index),
            _ => None,
        }
    }
}

impl Scrub {
    /// Returns true if the segment was repaired, and false if it was removed or cut meanwhile. Nothing is written before
    /// there is a copy of the entry that was `missing` in the last attempt.
    pub(super) async fn repair(
        &self,
        replica: &Replica,
        segment: &DamagedSegment,
        missing: Option<LogIndex>,
    ) -> Result<bool, Obstacle> {
        if replica.feature_level() < FeatureLevel::TWELVE {
            return Err(Obstacle::OldNodes);
        }
        if settled(replica) < Some(segment.last_index) {
            return Err(Obstacle::Behind);
        }
        if let Some(index) = missing {
            self.fetch(replica, index).await?;
        }
        replica.checkpoint_through(segment.last_index).await?;
        if let Some(Open::Partition(partition)) = self.logs.opened(replica.log().key()) {
            partition.forget_compaction();
        }
        let (log, number, now) = (replica.log().clone(), segment.number, self.clock.now());
        let Some(mut repair) = on_disk(move || log.repair(number, now)).await? else { return Ok(false) };
        let mut supplied = None;
        let result = loop {
            let step;
            (step, repair) = on_disk(move || Ok((repair.advance()?, repair))).await?;
            match step {
                RepairStep::More => {}
                RepairStep::Needs(index) if supplied.replace(index) != Some(index) => {
                    match self.fetch(replica, index).await {
                        Ok(copy) => repair.supply(copy),
                        Err(obstacle) => break Err(obstacle),
                    }
                }
                RepairStep::Needs(_) | RepairStep::Mismatch => break Err(Obstacle::Mismatch),
                RepairStep::Done | RepairStep::Obsolete => break Ok(step == RepairStep::Done),
            }
        };
        // Frees the space of the old file or of the new one, which may take a while.
        let _stopped = blocking(move || drop(repair)).await;
        result
    }
}

async fn on_disk<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, LogError> + Send + 'static,
) -> Result<T, LogError> {
    blocking(work).await.map_err(|_| LogError::Closed)?
}
