//! The encoding of Raft's messages between nodes. All numbers are little endian.
//!
//! | request | |
//! |---|---|
//! | 4, 4 | length of the head; CRC-32 of it |
//! | 1, 1, 20 | head: version = 1; kind of message (see [`Request`]); key of the Raft group |
//! | ... | head: its fields |
//! | rest | payloads, one after the other |
//!
//! The head of a coalesced heartbeat has no key: it continues with the number of Raft groups in 4 bytes, and 20, 8, 8
//! (key, term, last index) for each. A pulse has no key either, and then 64 digests of 4 bytes. A reply has the same form as a request, without the key.

mod append;
mod reply;

use bytes::Bytes;
use highwater_storage::LogKey;
use highwater_types::{EntryId, LogIndex, Term};
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest};

use self::append::{put_append, read_append};
pub(crate) use self::reply::{AppendResponse, Reply, decode_reply, encode_reply};
use super::codec;
use super::election_timer::IdleState;
use super::fields::{put_id, put_vote, read_id, read_vote};
use super::sleepers::{BUCKETS, Digests};
use super::types::{LogId, SnapshotMeta, StoredMembership, TypeConfig, Vote, entry_id, log_id};
use crate::peer::{Frame, FrameReader, FrameWriter, Malformed};

#[cfg(test)]
mod tests;

const VERSION: u8 = 1;

/// The kind of a coalesced heartbeat.
const HEARTBEAT: u8 = 6;
/// The kinds of one that asks to sleep, and of a pulse. From feature level 26 on.
const SLEEP: u8 = 10;
const PULSE: u8 = 11;
/// The encoded length of one Raft group in a coalesced heartbeat.
const IDLE_STATE_BYTES: usize = 36;

/// A request to a replica on another node.
#[derive(Debug)]
pub(crate) enum Request {
    /// 1: entries, or none to report the commit index or to serve as a heartbeat.
    Append(AppendEntriesRequest<TypeConfig>),
    /// 2
    Vote(VoteRequest<TypeConfig>),
    /// 3
    PreVote(VoteRequest<TypeConfig>),
    /// 4
    TransferLeader(TransferLeaderRequest<TypeConfig>),
    /// 5: a part of a snapshot.
    Snapshot(SnapshotPart),
    /// 7: asks for the end of the log, after a power loss.
    LogEnd,
    /// 8: a part of the state of the leader's checkpoint. Its last log ID is the newest entry that the state includes.
    State(SnapshotPart),
    /// 9: admits the replica if it has this generation, from feature level 7 on.
    Admit {
        generation: u32,
        /// The last entry that the leader has committed.
        committed: EntryId,
    },
}

/// A part of a snapshot in transit.
#[derive(Debug)]
pub(crate) struct SnapshotPart {
    pub(crate) vote: Vote,
    pub(crate) meta: SnapshotMeta,
    pub(crate) position: u64,
    /// The length of the whole snapshot.
    pub(crate) total_bytes: u64,
    pub(crate) bytes: Bytes,
}

/// An error of decoding a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum WireError {
    #[error(transparent)]
    Malformed(#[from] Malformed),
    #[error("a Raft message of version {0}; this node reads only version {VERSION}")]
    UnknownVersion(u8),
    #[error("a Raft message was damaged in transit")]
    Checksum,
    #[error("entry {id} is of kind {kind}, which this node does not support; upgrade it")]
    UnknownKind { id: EntryId, kind: u8 },
    #[error("entry {0} was damaged in transit or in the leader's log: its checksum does not match")]
    DamagedBatch(EntryId),
}

/// A decoded message of another node.
#[derive(Debug)]
pub(crate) enum Received {
    /// A request to the replica of this Raft group.
    Request(LogKey, Request),
    Heartbeat(Heartbeat),
}

/// A message about many Raft groups that the sender leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Heartbeat {
    /// These groups are idle.
    Idle(Vec<(LogKey, IdleState)>),
    /// These groups are idle, and are to sleep.
    Sleep(Vec<(LogKey, IdleState)>),
    /// The groups with these digests sleep.
    Pulse(Box<Digests>),
}

/// Encodes a coalesced heartbeat.
pub(crate) fn encode_heartbeat(heartbeat: &Heartbeat) -> Frame {
    match heartbeat {
        Heartbeat::Idle(groups) => encode_idle(HEARTBEAT, groups),
        Heartbeat::Sleep(groups) => encode_idle(SLEEP, groups),
        Heartbeat::Pulse(digests) => {
            let mut head = begin(PULSE);
            digests.iter().for_each(|digest| head.put_u32(*digest));
            seal(head, Vec::new())
        }
    }
}

fn read_pulse(head: &mut FrameReader) -> Result<Box<Digests>, Malformed> {
    let mut digests = Box::new([0; BUCKETS]);
    for digest in digests.iter_mut() {
        *digest = head.u32()?;
    }
    Ok(digests)
}

fn encode_idle(kind: u8, groups: &[(LogKey, IdleState)]) -> Frame {
    let mut head = begin(kind);
    head.put_count(groups.len());
    for (key, idle) in groups {
        head.put_slice(&key.to_bytes());
        head.put_u64(idle.term.get());
        head.put_u64(idle.last.get());
    }
    seal(head, Vec::new())
}

fn read_heartbeat(head: &mut FrameReader) -> Result<Vec<(LogKey, IdleState)>, Malformed> {
    let count = head.count(IDLE_STATE_BYTES)?;
    let mut next = || {
        let key = LogKey::from_bytes(head.array()?);
        Ok((key, IdleState { term: Term::new(head.u64()?), last: LogIndex::new(head.u64()?) }))
    };
    (0..count).map(|_| next()).collect()
}

/// Encodes a request to the Raft group of `key`.
pub(crate) fn encode_request(key: LogKey, request: &Request) -> Frame {
    let mut payloads = Vec::new();
    let to_group = |kind| {
        let mut head = begin(kind);
        head.put_slice(&key.to_bytes());
        head
    };
    let head = match request {
        Request::Append(append) => {
            let mut head = to_group(1);
            put_append(&mut head, append, &mut payloads);
            head
        }
        Request::Vote(vote) => put_vote_request(to_group(2), vote),
        Request::LogEnd => to_group(7),
        Request::Admit { generation, committed } => {
            let mut head = to_group(9);
            head.put_u32(*generation);
            head.put_u64(committed.term.get());
            head.put_u64(committed.index.get());
            head
        }
        Request::PreVote(vote) => put_vote_request(to_group(3), vote),
        Request::TransferLeader(transfer) => {
            let mut head = to_group(4);
            put_vote(&mut head, transfer.from_leader());
            head.put_u64(*transfer.to_node_id());
            put_id(&mut head, transfer.last_log_id().map(entry_id));
            head
        }
        Request::Snapshot(part) => put_part(to_group(5), part, &mut payloads),
        Request::State(part) => put_part(to_group(8), part, &mut payloads),
    };
    seal(head, payloads)
}

/// Decodes a request or a coalesced heartbeat.
pub(crate) fn decode_request(frame: Frame) -> Result<Received, WireError> {
    let (mut head, mut payloads) = open("request", frame)?;
    let received = match head.u8()? {
        HEARTBEAT => Received::Heartbeat(Heartbeat::Idle(read_heartbeat(&mut head)?)),
        SLEEP => Received::Heartbeat(Heartbeat::Sleep(read_heartbeat(&mut head)?)),
        PULSE => Received::Heartbeat(Heartbeat::Pulse(read_pulse(&mut head)?)),
        kind => {
            let key = LogKey::from_bytes(head.array()?);
            Received::Request(key, read_request(kind, &mut head, &mut payloads)?)
        }
    };
    head.end()?;
    payloads.end()?;
    Ok(received)
}

fn read_request(kind: u8, head: &mut FrameReader, payloads: &mut FrameReader) -> Result<Request, WireError> {
    Ok(match kind {
        1 => Request::Append(read_append(head, payloads)?),
        2 => Request::Vote(read_vote_request(head)?),
        3 => Request::PreVote(read_vote_request(head)?),
        4 => {
            let (from, to) = (read_vote(head)?, head.u64()?);
            Request::TransferLeader(TransferLeaderRequest::new(from, to, read_log_id(head)?))
        }
        5 => Request::Snapshot(read_part(head, payloads)?),
        7 => Request::LogEnd,
        8 => Request::State(read_part(head, payloads)?),
        9 => Request::Admit { generation: head.u32()?, committed: EntryId::new(head.u64()?, head.u64()?) },
        _ => return Err(head.malformed().into()),
    })
}

/// Begins the head of a message.
fn begin(kind: u8) -> FrameWriter {
    let mut head = FrameWriter::default();
    head.put_u8(VERSION);
    head.put_u8(kind);
    head
}

/// Puts the length and the checksum of the head before it, and the payloads behind it.
fn seal(head: FrameWriter, payloads: Vec<Bytes>) -> Frame {
    let head = head.finish().into_bytes();
    let mut out = FrameWriter::default();
    out.put_count(head.len());
    out.put_u32(crc32fast::hash(&head));
    out.put_bytes(head);
    payloads.into_iter().for_each(|payload| out.put_bytes(payload));
    out.finish()
}

/// Verifies a frame, and returns its head behind the version, and its payloads.
fn open(what: &'static str, frame: Frame) -> Result<(FrameReader, FrameReader), WireError> {
    let mut input = FrameReader::new(what, frame);
    let (length, checksum) = (input.u32()? as usize, input.u32()?);
    let head = input.bytes(length)?;
    if crc32fast::hash(&head) != checksum {
        return Err(WireError::Checksum);
    }
    let mut head = FrameReader::new(what, head.into());
    match head.u8()? {
        VERSION => Ok((head, input)),
        version => Err(WireError::UnknownVersion(version)),
    }
}

fn put_vote_request(mut head: FrameWriter, request: &VoteRequest<TypeConfig>) -> FrameWriter {
    put_vote(&mut head, &request.vote);
    put_id(&mut head, request.last_log_id.as_ref().map(entry_id));
    head.put_u8(u8::from(request.leadership_transfer_from.is_some()));
    head
}

fn read_vote_request(head: &mut FrameReader) -> Result<VoteRequest<TypeConfig>, Malformed> {
    let mut request = VoteRequest::new(read_vote(head)?, read_log_id(head)?);
    // Only a flag is sent. The replica replaces this value by the vote of its leader.
    request.leadership_transfer_from = head.flag()?.then_some(request.vote);
    Ok(request)
}

fn put_part(mut head: FrameWriter, part: &SnapshotPart, payloads: &mut Vec<Bytes>) -> FrameWriter {
    put_vote(&mut head, &part.vote);
    put_snapshot_meta(&mut head, &part.meta);
    head.put_u64(part.position);
    head.put_u64(part.total_bytes);
    payloads.push(part.bytes.clone());
    head
}

fn read_part(head: &mut FrameReader, payloads: &mut FrameReader) -> Result<SnapshotPart, Malformed> {
    let (vote, meta) = (read_vote(head)?, read_snapshot_meta(head)?);
    let (position, total_bytes) = (head.u64()?, head.u64()?);
    Ok(SnapshotPart { vote, meta, position, total_bytes, bytes: payloads.rest()? })
}

fn put_snapshot_meta(head: &mut FrameWriter, meta: &SnapshotMeta) {
    put_id(head, meta.last_log_id.as_ref().map(entry_id));
    put_id(head, meta.last_membership.log_id().as_ref().map(entry_id));
    let membership = codec::encode_membership(meta.last_membership.membership());
    head.put_count(membership.len());
    head.put_slice(&membership);
}

fn read_snapshot_meta(head: &mut FrameReader) -> Result<SnapshotMeta, Malformed> {
    let (last_log_id, membership_id) = (read_log_id(head)?, read_log_id(head)?);
    let length = head.u32()? as usize;
    let membership = codec::decode_membership(head.bytes(length)?).map_err(|_| head.malformed())?;
    Ok(SnapshotMeta { last_log_id, last_membership: StoredMembership::new(membership_id, membership) })
}

fn read_log_id(head: &mut FrameReader) -> Result<Option<LogId>, Malformed> {
    Ok(read_id(head)?.map(log_id))
}
