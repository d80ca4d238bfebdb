//! Keeps a node from continuing with the log of a replica that it has lost.
//!
//! A node may never see the images in which it had no replica: it was away, or got a snapshot of the metadata, or
//! several changes at once. Meanwhile the other replicas have compacted without regard to its log. So the image gives
//! each replica a generation, the data directory has that of each log, and a log is opened only if the two agree.
//!
//! Never: deletes a log on which its group may rely. A leader makes a new replica a member only after the node has
//! confirmed its generation (`raft::admission`), so a log of another generation is in no member's majority.

use std::sync::Arc;

use highwater_metadata::Assignment;
use highwater_storage::{DataDir, Generation};
use highwater_types::NodeId;

use super::desired_partitions::DesiredPartition;
use super::error::StartError;
use super::on_disk;
use crate::planted::{Bug, is_planted};

/// What has to happen before the log of a replica is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Preparation {
    /// The replica is new: the log of an earlier one is deleted.
    Begin,
    /// The move that added the replica is finished, which required its admission, but the mark of that is missing: the
    /// directory was restored from a backup, or someone removed the file. The log may be the only copy, so it is kept.
    Adopt,
}

/// Returns whether the data directory has the generation that the image gives to this replica.
pub(super) fn is_prepared(data: &DataDir, desired: &DesiredPartition, node: NodeId) -> bool {
    preparation(&desired.assignment, node, data.generation(desired.key())).is_none()
}

/// Gives the data directory the generation of this replica. The image must be current, and the log closed.
pub(super) async fn prepare(data: &Arc<DataDir>, desired: &DesiredPartition, node: NodeId) -> Result<(), StartError> {
    let (data, key, name) = (Arc::clone(data), desired.key(), desired.name());
    let generation = desired.assignment.replica_generation(node);
    let Some(preparation) = preparation(&desired.assignment, node, data.generation(key)) else { return Ok(()) };
    on_disk(move || {
        if preparation == Preparation::Adopt || is_planted(Bug::EarlierLogContinued) {
            tracing::warn!(partition = %name, generation, "the log lacks the mark of its generation; writing it again");
            return Ok(data.adopt_generation(key, generation)?);
        }
        if data.has_log(key)? {
            tracing::info!(partition = %name, generation, "deleting the log of an earlier replica on this node");
        }
        Ok(data.begin_generation(key, generation)?)
    })
    .await
}

fn preparation(assignment: &Assignment, node: NodeId, stored: Generation) -> Option<Preparation> {
    let is_same = stored.number == assignment.replica_generation(node);
    match assignment.is_joining(node) {
        true => (!is_same).then_some(Preparation::Begin),
        false => (!is_same || stored.awaits_admission()).then_some(Preparation::Adopt),
    }
}

#[cfg(test)]
mod tests {
    use highwater_types::EntryId;

    use super::*;

    const NODE: NodeId = NodeId::new(4);

    /// Returns an assignment of this generation, to which node 4 was added in generation 3.
    fn assignment(replicas: &[u64], target: Option<&[u64]>, generation: u32) -> Assignment {
        let nodes = |numbers: &[u64]| numbers.iter().copied().map(NodeId::new).collect();
        Assignment {
            replicas: nodes(replicas),
            target: target.map(nodes),
            generation,
            has_own_count: false,
            added_in: [(NODE, 3)].into(),
        }
    }

    fn admitted(number: u32) -> Generation {
        Generation { number, admitted_at: Some(EntryId::new(1, 5)) }
    }

    #[test]
    fn a_new_replica_never_has_an_earlier_log_even_if_its_move_is_cancelled() {
        for joining in [assignment(&[1], Some(&[4]), 3), assignment(&[1, 4], Some(&[1]), 4)] {
            for earlier in [Generation::default(), admitted(1), Generation { number: 1, admitted_at: None }] {
                assert_eq!(preparation(&joining, NODE, earlier), Some(Preparation::Begin));
            }
            for own in [Generation { number: 3, admitted_at: None }, admitted(3)] {
                assert_eq!(preparation(&joining, NODE, own), None);
            }
        }
    }

    #[test]
    fn the_log_of_a_member_is_never_deleted_for_its_mark() {
        for member in [assignment(&[4], None, 4), assignment(&[4], Some(&[1]), 5)] {
            assert_eq!(preparation(&member, NODE, admitted(3)), None);
            for wrong in [Generation::default(), Generation { number: 3, admitted_at: None }, admitted(7)] {
                assert_eq!(preparation(&member, NODE, wrong), Some(Preparation::Adopt));
            }
        }
    }

    #[test]
    fn replicas_and_moves_from_before_generations_continue() {
        for old in [assignment(&[4], None, 4), assignment(&[1], Some(&[4]), 3)] {
            assert_eq!(preparation(&Assignment { added_in: [].into(), ..old }, NODE, Generation::default()), None);
        }
    }
}
