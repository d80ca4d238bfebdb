//! The encodings of votes, memberships, checkpoints and snapshots. All numbers are little endian, and each encoding
//! begins with its version. The files and messages that carry them add the checksums.
//!
//! | vote | |
//! |---|---|
//! | 1, 1 | version = 1; 1 when committed, else 0 |
//! | 8, 8 | term, node voted for |
//!
//! | membership (the payload of a membership entry) | |
//! |---|---|
//! | 1, 4 | version = 1; number of voter sets (two while it changes), then for each: |
//! | 4, 8 × n | number of nodes, their ids |
//! | 4, 8 × n | number of all members, learners too, and their ids |
//!
//! | checkpoint | |
//! |---|---|
//! | 1, 1 | version = 1; flags: 1 = the log is to be reset to the boundary |
//! | 1 [8, 8] | last applied entry: 0, or 1 and term and index |
//! | 8 | offset after it |
//! | 1 [8, 8] | the newest entry that the state has seen |
//! | 1 [8, 8, 4, n] | membership as of last applied: 0, or 1 and its entry's term, index, payload |
//! | 1 [8, 8, 8, membership] | boundary: 0, or 1 and its entry, the offset after it, membership as of it |
//! | rest | the state's own bytes |
//!
//! | snapshot | |
//! |---|---|
//! | 1, 8 | version = 1; the offset after the boundary |
//! | 1 [8, 8] | the newest entry that the state has seen |
//! | rest | the state's own bytes |

use std::collections::BTreeSet;

use bytes::Bytes;
use highwater_storage::{Boundary, MembershipEntry};
use highwater_types::{EntryId, NodeId, Offset, Term};

use super::fields::{put_id, put_vote, read_id, read_vote};
use super::types::{Membership, Vote};
use crate::peer::{FrameReader, FrameWriter, Malformed};

#[cfg(test)]
mod tests;

const VERSION: u8 = 1;
const RESET: u8 = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The data was written by a newer version of Highwater.
    #[error("{what} of version {version}; this version reads only {VERSION}: upgrade highwater")]
    UnknownVersion {
        /// The kind of data.
        what: &'static str,
        version: u8,
    },
    /// The data ends early, or holds a value that is never written.
    #[error("malformed {what}")]
    Malformed {
        /// The kind of data.
        what: &'static str,
    },
}

impl From<Malformed> for DecodeError {
    fn from(Malformed { what }: Malformed) -> Self {
        Self::Malformed { what }
    }
}

/// The data from which a state machine starts again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Checkpoint {
    /// The last applied entry.
    pub(crate) applied: Option<EntryId>,
    /// The offset of the first record after it.
    pub(crate) next_offset: Offset,
    /// The newest entry that `state` includes: later than `applied` if it came with a snapshot.
    pub(crate) seen: Option<EntryId>,
    /// The membership as of `applied`.
    pub(crate) membership: Option<MembershipEntry>,
    /// The entry after which the log may begin. Replicas that are far behind start from it.
    pub(crate) boundary: Option<Boundary>,
    /// Set if a snapshot was installed and the log still has to be reset to its boundary.
    pub(crate) reset_log: bool,
    /// The encoded state.
    pub(crate) state: Bytes,
}

/// The data of a snapshot. Its boundary and membership are sent next to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SnapshotData {
    /// The offset of the first record after the boundary.
    pub(crate) next_offset: Offset,
    /// The newest entry that `state` includes: the boundary or a later one.
    pub(crate) seen: Option<EntryId>,
    /// The encoded state.
    pub(crate) state: Bytes,
}

/// Begins an encoding.
fn begin() -> FrameWriter {
    let mut out = FrameWriter::default();
    out.put_u8(VERSION);
    out
}

/// Begins to decode. Errors call the data `what`.
fn open(what: &'static str, bytes: Bytes) -> Result<FrameReader, DecodeError> {
    let mut input = FrameReader::new(what, bytes.into());
    match input.u8()? {
        VERSION => Ok(input),
        version => Err(DecodeError::UnknownVersion { what, version }),
    }
}

pub(crate) fn encode_vote(vote: &Vote) -> Bytes {
    let mut out = begin();
    put_vote(&mut out, vote);
    out.finish().into_bytes()
}

pub(crate) fn decode_vote(bytes: Bytes) -> Result<Vote, DecodeError> {
    let mut input = open("vote", bytes)?;
    let vote = read_vote(&mut input)?;
    input.end()?;
    Ok(vote)
}

/// Returns the term of a stored vote.
pub fn term_of_vote(vote: Bytes) -> Result<Term, DecodeError> {
    Ok(Term::new(decode_vote(vote)?.leader_id.term))
}

/// Returns an uncommitted vote of `node` for itself, in `term` or in the term after `vote`, whichever is later. It
/// supports no other candidate.
pub fn vote_in(vote: Bytes, term: Term, node: NodeId) -> Result<Bytes, DecodeError> {
    let old = decode_vote(vote)?;
    Ok(encode_vote(&Vote::new(term.get().max(old.leader_id.term + 1), node.get())))
}

pub(crate) fn encode_membership(membership: &Membership) -> Bytes {
    let mut out = begin();
    let sets = membership.get_joint_config();
    out.put_count(sets.len());
    for set in sets {
        put_nodes(&mut out, set);
    }
    put_nodes(&mut out, &membership.nodes().map(|(id, ())| *id).collect());
    out.finish().into_bytes()
}

fn put_nodes(out: &mut FrameWriter, nodes: &BTreeSet<u64>) {
    out.put_count(nodes.len());
    nodes.iter().for_each(|node| out.put_u64(*node));
}

pub(crate) fn decode_membership(bytes: Bytes) -> Result<Membership, DecodeError> {
    let mut input = open("membership", bytes)?;
    // An empty set takes the 4 bytes of its length.
    let sets = (0..input.count(4)?).map(|_| read_nodes(&mut input)).collect::<Result<Vec<_>, _>>()?;
    let nodes = read_nodes(&mut input)?;
    input.end()?;
    Ok(Membership::new_with_defaults(sets, nodes))
}

fn read_nodes(input: &mut FrameReader) -> Result<BTreeSet<u64>, Malformed> {
    (0..input.count(8)?).map(|_| input.u64()).collect()
}

pub(crate) fn encode_checkpoint(checkpoint: &Checkpoint) -> Bytes {
    let mut out = begin();
    out.put_u8(if checkpoint.reset_log { RESET } else { 0 });
    put_id(&mut out, checkpoint.applied);
    out.put_u64(checkpoint.next_offset.get());
    put_id(&mut out, checkpoint.seen);
    put_membership(&mut out, checkpoint.membership.as_ref());
    put_id(&mut out, checkpoint.boundary.as_ref().map(|boundary| boundary.id));
    if let Some(boundary) = &checkpoint.boundary {
        out.put_u64(boundary.next_offset.get());
        put_membership(&mut out, boundary.membership.as_ref());
    }
    out.put_bytes(checkpoint.state.clone());
    out.finish().into_bytes()
}

pub(crate) fn decode_checkpoint(bytes: Bytes) -> Result<Checkpoint, DecodeError> {
    let mut input = open("checkpoint", bytes)?;
    let flags = input.u8()?;
    if flags & !RESET != 0 {
        return Err(input.malformed().into());
    }
    let applied = read_id(&mut input)?;
    let next_offset = read_offset(&mut input)?;
    let seen = read_id(&mut input)?;
    let membership = read_membership(&mut input)?;
    let boundary = match read_id(&mut input)? {
        None => None,
        Some(id) => {
            Some(Boundary { id, next_offset: read_offset(&mut input)?, membership: read_membership(&mut input)? })
        }
    };
    let reset_log = flags & RESET != 0;
    Ok(Checkpoint { applied, next_offset, seen, membership, boundary, reset_log, state: input.rest()? })
}

fn put_membership(out: &mut FrameWriter, membership: Option<&MembershipEntry>) {
    put_id(out, membership.map(|(id, _)| *id));
    if let Some((_, payload)) = membership {
        out.put_count(payload.len());
        out.put_slice(payload);
    }
}

fn read_membership(input: &mut FrameReader) -> Result<Option<MembershipEntry>, Malformed> {
    let Some(id) = read_id(input)? else { return Ok(None) };
    let bytes = input.u32()? as usize;
    // A slice would keep the whole checkpoint in memory for as long as the replica runs.
    Ok(Some((id, Bytes::copy_from_slice(&input.bytes(bytes)?))))
}

fn read_offset(input: &mut FrameReader) -> Result<Offset, Malformed> {
    Offset::new(input.u64()?).ok_or(input.malformed())
}

pub(crate) fn encode_snapshot(data: &SnapshotData) -> Bytes {
    let mut out = begin();
    out.put_u64(data.next_offset.get());
    put_id(&mut out, data.seen);
    out.put_bytes(data.state.clone());
    out.finish().into_bytes()
}

pub(crate) fn decode_snapshot(bytes: Bytes) -> Result<SnapshotData, DecodeError> {
    let mut input = open("snapshot", bytes)?;
    Ok(SnapshotData { next_offset: read_offset(&mut input)?, seen: read_id(&mut input)?, state: input.rest()? })
}
