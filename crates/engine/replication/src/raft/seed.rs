//! Begins the log of a new Raft group with its members, or with a given state, as if it had installed a snapshot.
//!
//! Invariant: all replicas that do so begin with the same entry, members and state.

use std::collections::BTreeSet;

use bytes::Bytes;
use highwater_storage::{Boundary, Log, MembershipEntry};
use highwater_types::{EntryId, NodeId, Offset};

use super::types::{Membership, raft_node};
use super::{CheckpointError, codec, offline};

/// Returns the entry that [`Replica::initialize`](super::Replica::initialize) writes.
pub fn first_entry(voters: &[NodeId]) -> MembershipEntry {
    let voters: BTreeSet<u64> = voters.iter().copied().map(raft_node).collect();
    (EntryId::new(0, 0), codec::encode_membership(&Membership::new_with_defaults(vec![voters.clone()], voters)))
}

/// Lets an empty log begin after an entry that has set the members and led to a state. Blocks.
///
/// # Errors
/// When the disk fails. The log must then be deleted.
pub fn begin_after(
    log: &Log,
    id: EntryId,
    next_offset: Offset,
    voters: &[NodeId],
    state: Bytes,
) -> Result<(), CheckpointError> {
    let (_, members) = first_entry(voters);
    let boundary = Boundary { id, next_offset, membership: Some((id, members)) };
    log.reset(&boundary)?;
    Ok(offline::write_checkpoint(log, Some(boundary), state)?)
}
