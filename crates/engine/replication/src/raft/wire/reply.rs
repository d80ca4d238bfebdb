//! The encoding of replies.

use std::collections::BTreeSet;

use highwater_types::Offset;
use openraft::raft::{
    AppendError, AppendResult, SnapshotResponse, TransferLeaderError, TransferLeaderResponse, VoteResponse,
};

use super::{HEARTBEAT, WireError, begin, open, read_log_id, seal};
use crate::peer::{Frame, FrameReader, FrameWriter, Malformed};
use crate::raft::fields::{put_id, put_vote, read_id, read_vote};
use crate::raft::power_loss::LogEnd;
use crate::raft::types::{TypeConfig, Vote, entry_id};

/// The answer to a [`Request`](super::Request).
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    /// 1
    Append(AppendResponse),
    /// 2: the answer to a vote or a pre-vote.
    Vote(VoteResponse<TypeConfig>),
    /// 3
    TransferLeader(TransferLeaderResponse<TypeConfig>),
    /// 4: the part was accepted; more are missing.
    SnapshotPart,
    /// 5: the snapshot is complete.
    Snapshot(SnapshotResponse<TypeConfig>),
    /// 6: the answer to a coalesced heartbeat. The node agrees, except for the Raft groups at these indexes.
    Heartbeat {
        /// Indexes into the heartbeat, from 0.
        refused: BTreeSet<u32>,
    },
    /// 7
    LogEnd(LogEnd),
    /// 8: a vote of a replica that may have lost records below this offset.
    VoteAfterLoss(VoteResponse<TypeConfig>, Offset),
    /// 9: the replica has the expected generation, and its admission is durable.
    Admitted,
    /// 10: the append was refused, because it has joined entries that the replica's checkpoint does not include.
    NeedsState,
    /// 11: an append has succeeded at a follower that has readers, from feature level 10 on.
    AppendedForReaders,
}

/// The outcome of an append. It names no entry, because the leader knows what it has sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AppendResponse {
    /// 0: the replica has all entries of the request. No release sends 1.
    Success,
    /// 2: the replica lacks the entry before them.
    Conflict,
    /// 3
    HigherVote(Vote),
}

impl From<AppendResult<TypeConfig>> for AppendResponse {
    fn from(result: AppendResult<TypeConfig>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

pub(crate) fn encode_reply(reply: &Reply) -> Frame {
    let head = match reply {
        Reply::Append(response) => put_append_response(begin(1), response),
        Reply::Vote(response) => put_vote_response(begin(2), response),
        Reply::VoteAfterLoss(response, lost_below) => {
            let mut head = put_vote_response(begin(8), response);
            head.put_u64(lost_below.get());
            head
        }
        Reply::LogEnd(end) => {
            let mut head = begin(7);
            put_id(&mut head, end.last);
            head.put_u8(u8::from(end.is_intact));
            head
        }
        Reply::TransferLeader(response) => put_transfer_response(begin(3), response),
        Reply::SnapshotPart => begin(4),
        Reply::Admitted => begin(9),
        Reply::NeedsState => begin(10),
        Reply::AppendedForReaders => begin(11),
        Reply::Snapshot(response) => {
            let mut head = begin(5);
            put_vote(&mut head, &response.vote);
            head
        }
        Reply::Heartbeat { refused } => {
            let mut head = begin(HEARTBEAT);
            head.put_count(refused.len());
            refused.iter().for_each(|index| head.put_u32(*index));
            head
        }
    };
    seal(head, Vec::new())
}

pub(crate) fn decode_reply(frame: Frame) -> Result<Reply, WireError> {
    let (mut head, rest) = open("reply", frame)?;
    let reply = match head.u8()? {
        1 => Reply::Append(read_append_response(&mut head)?),
        2 => Reply::Vote(read_vote_response(&mut head)?),
        3 => Reply::TransferLeader(read_transfer_response(&mut head)?),
        4 => Reply::SnapshotPart,
        5 => Reply::Snapshot(SnapshotResponse::new(read_vote(&mut head)?)),
        HEARTBEAT => {
            let count = head.count(size_of::<u32>())?;
            Reply::Heartbeat { refused: (0..count).map(|_| head.u32()).collect::<Result<_, _>>()? }
        }
        7 => Reply::LogEnd(LogEnd { last: read_id(&mut head)?, is_intact: head.flag()? }),
        8 => Reply::VoteAfterLoss(read_vote_response(&mut head)?, Offset::new(head.u64()?).ok_or(head.malformed())?),
        9 => Reply::Admitted,
        10 => Reply::NeedsState,
        11 => Reply::AppendedForReaders,
        _ => return Err(head.malformed().into()),
    };
    head.end()?;
    rest.end()?;
    Ok(reply)
}

fn put_vote_response(mut head: FrameWriter, response: &VoteResponse<TypeConfig>) -> FrameWriter {
    put_vote(&mut head, &response.vote);
    head.put_u8(u8::from(response.vote_granted));
    put_id(&mut head, response.last_log_id.as_ref().map(entry_id));
    head
}

fn read_vote_response(head: &mut FrameReader) -> Result<VoteResponse<TypeConfig>, Malformed> {
    Ok(VoteResponse { vote: read_vote(head)?, vote_granted: head.flag()?, last_log_id: read_log_id(head)? })
}

fn put_append_response(mut head: FrameWriter, response: &AppendResponse) -> FrameWriter {
    match response {
        AppendResponse::Success => head.put_u8(0),
        AppendResponse::Conflict => head.put_u8(2),
        AppendResponse::HigherVote(higher) => {
            head.put_u8(3);
            put_vote(&mut head, higher);
        }
    }
    head
}

fn read_append_response(head: &mut FrameReader) -> Result<AppendResponse, Malformed> {
    Ok(match head.u8()? {
        0 => AppendResponse::Success,
        2 => AppendResponse::Conflict,
        3 => AppendResponse::HigherVote(read_vote(head)?),
        _ => return Err(head.malformed()),
    })
}

fn put_transfer_response(mut head: FrameWriter, response: &TransferLeaderResponse<TypeConfig>) -> FrameWriter {
    match response {
        Ok(()) => head.put_u8(0),
        Err(TransferLeaderError::VoteChanged { expected, actual }) => {
            head.put_u8(1);
            put_vote(&mut head, expected);
            put_vote(&mut head, actual);
        }
        Err(TransferLeaderError::LogNotFlushed { expected, actual }) => {
            head.put_u8(2);
            put_id(&mut head, expected.as_ref().map(entry_id));
            put_id(&mut head, actual.as_ref().map(entry_id));
        }
    }
    head
}

fn read_transfer_response(head: &mut FrameReader) -> Result<TransferLeaderResponse<TypeConfig>, Malformed> {
    Ok(match head.u8()? {
        0 => Ok(()),
        1 => Err(TransferLeaderError::VoteChanged { expected: read_vote(head)?, actual: read_vote(head)? }),
        2 => Err(TransferLeaderError::LogNotFlushed { expected: read_log_id(head)?, actual: read_log_id(head)? }),
        _ => return Err(head.malformed()),
    })
}
