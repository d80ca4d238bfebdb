//! Reads and writes the checkpoint, the members and the vote of a replica whose node is stopped.
//!
//! Never: keeps the promises of Raft. The caller gives up what other replicas have committed, and has to say so.

use std::collections::BTreeSet;

use bytes::Bytes;
use highwater_storage::log::FileName;
use highwater_storage::sealed_file::{self, FileKind};
use highwater_storage::{Boundary, DataDir, FileError, Log, LogKey};
use highwater_types::{EntryId, NodeId, Offset, Term};

use super::checkpoint::{self, CheckpointError};
use super::codec::{self, Checkpoint, DecodeError};
use super::types::{Membership, Vote, raft_node};

/// The content of a checkpoint.
#[derive(Clone, Debug, Default)]
pub struct SavedState {
    /// The encoded state.
    pub state: Bytes,
    /// The newest entry that it includes.
    pub seen: Option<EntryId>,
    /// An offset that the log had reached.
    pub next_offset: Offset,
    /// The position after which the log may begin.
    pub boundary: Option<Boundary>,
}

/// Reads the checkpoint of a log that is not open; `None` if it is missing or damaged.
///
/// # Errors
/// When the disk fails, or the format is newer.
pub fn read_checkpoint(data: &DataDir, key: LogKey) -> Result<Option<SavedState>, CheckpointError> {
    let file = data.log_path(key).join(FileName::Checkpoint.to_string());
    let read = sealed_file::read(&**data.disk(), &file, FileKind::Checkpoint).map_err(CheckpointError::from);
    let decode = |bytes| codec::decode_checkpoint(bytes).map_err(|reason| CheckpointError::Unreadable { file, reason });
    match read.and_then(|sealed| sealed.map(|sealed| decode(sealed.payload)).transpose()) {
        Err(error) if error.is_damage() => Ok(None),
        read => Ok(read?.map(|Checkpoint { state, seen, next_offset, boundary, .. }| SavedState {
            state,
            seen,
            next_offset,
            boundary,
        })),
    }
}

/// Checks that a replica could start from the checkpoint of a log, and returns the newest entry that it includes.
///
/// # Errors
/// When the two do not fit together.
pub fn check_checkpoint(log: &Log) -> Result<Option<EntryId>, CheckpointError> {
    Ok(checkpoint::load(log)?.seen)
}

/// Writes a checkpoint with a state that includes the whole log.
///
/// # Errors
/// When the disk fails.
pub fn write_checkpoint(log: &Log, boundary: Option<Boundary>, state: Bytes) -> Result<(), FileError> {
    let (last, next_offset, membership) = (log.state().last, log.state().log_end, log.membership());
    let checkpoint =
        Checkpoint { applied: last, seen: last, next_offset, membership, boundary, reset_log: false, state };
    log.write_checkpoint(&codec::encode_checkpoint(&checkpoint))
}

/// Returns the payload of a membership entry with one voter.
pub fn sole_membership(voter: NodeId, learners: &[NodeId]) -> Bytes {
    let voters = vec![BTreeSet::from([raft_node(voter)])];
    let learners: BTreeSet<u64> = learners.iter().copied().map(raft_node).collect();
    codec::encode_membership(&Membership::new_with_defaults(voters, learners))
}

/// Returns the voters of a membership entry: one set, or two while the members change.
///
/// # Errors
/// When the payload is no membership.
pub fn voters(membership: Bytes) -> Result<Vec<Vec<NodeId>>, DecodeError> {
    let nodes = |set: &BTreeSet<u64>| set.iter().copied().map(NodeId::new).collect();
    Ok(codec::decode_membership(membership)?.get_joint_config().iter().map(nodes).collect())
}

/// Returns the term of a replica's vote; 0 if it has none.
///
/// # Errors
/// When the vote cannot be read.
pub fn term(data: &DataDir, key: LogKey) -> Result<Term, DecodeError> {
    let vote = data.votes().get(key).map(codec::decode_vote).transpose()?;
    Ok(Term::new(vote.map_or(0, |vote| vote.leader_id.term)))
}

/// Lets a replica vote for itself in a term, durably.
///
/// # Errors
/// When the disk fails or is full. The vote may still become durable.
pub fn begin_term(data: &DataDir, key: LogKey, term: Term, node: NodeId) -> Result<(), FileError> {
    data.votes().save(key, codec::encode_vote(&Vote::new(term.get(), raft_node(node))), Box::new(drop));
    data.flusher().flush()
}
