//! The encoding of entries on their way to another replica.
//!
//! | fields of an append | |
//! |---|---|
//! | vote, entry ID?, entry ID? | leader's vote; entry before the first; committed |
//! | 8, 4 | index of the first entry; number of entries, then for each: |
//! | 1, 8, 8, 4, 4 | kind; term; base offset (all ones: none); records; length of its payload |
//!
//! The payload of a data entry is a record batch with a checksum of its own. It is verified here, so that damage in
//! transit is never stored. Other payloads are part of the head.
//!
//! A run of joined entries is sent as one entry, up to its end. In place of the records it has the number of
//! its entries.

use bytes::Bytes;
use highwater_storage::{Entry, EntryKind, JOINED_ENTRIES_MAX, Joined};
use highwater_types::batch::verify_crc;
use highwater_types::{EntryId, Offset};
use openraft::EntryPayload;
use openraft::entry::RaftEntry as _;
use openraft::raft::AppendEntriesRequest;

use super::{WireError, read_log_id};
use crate::peer::{FrameReader, FrameWriter};
use crate::raft::fields::{put_id, put_vote, read_vote};
use crate::raft::types::{Command, RaftEntry, TypeConfig, entry_id, log_id};
use crate::raft::{codec, joined};

const NO_OFFSET: u64 = u64::MAX;

/// The description of one entry in the head.
struct EntryHeader {
    id: EntryId,
    kind: EntryKind,
    base_offset: u64,
    record_count: u32,
    payload_bytes: usize,
}

impl EntryHeader {
    /// Returns the number of entries, if the header describes a run.
    fn joined_entries(&self) -> Option<u64> {
        (self.kind == EntryKind::Joined).then_some(self.record_count.into())
    }
}

/// The encoded length of an [`EntryHeader`].
pub(super) const ENTRY_HEADER_BYTES: usize = 25;

pub(super) fn put_append(head: &mut FrameWriter, append: &AppendEntriesRequest<TypeConfig>, payloads: &mut Vec<Bytes>) {
    put_vote(head, &append.vote);
    put_id(head, append.prev_log_id.as_ref().map(entry_id));
    put_id(head, append.leader_commit.as_ref().map(entry_id));
    head.put_u64(append.entries.first().map_or(0, |entry| entry.log_id().index));
    let sent = || {
        let mut is_sent = joined::once_per_run();
        append.entries.iter().filter(move |entry| is_sent(entry))
    };
    head.put_count(sent().count());
    let mut small = FrameWriter::default();
    for entry in sent() {
        let (kind, base_offset, records, payload) = match &entry.payload {
            EntryPayload::Blank => (EntryKind::Blank, NO_OFFSET, 0, Bytes::new()),
            EntryPayload::Membership(m) => (EntryKind::Membership, NO_OFFSET, 0, codec::encode_membership(m)),
            EntryPayload::Normal(Command::Stored(stored)) => {
                (stored.kind, stored.base_offset.get(), stored.record_count, stored.payload.clone())
            }
            EntryPayload::Normal(Command::Joined(run)) => {
                let entries = u32::try_from(run.last.next().get() - entry.log_id().index).unwrap_or(u32::MAX);
                (EntryKind::Joined, NO_OFFSET, entries, run.encode())
            }
            EntryPayload::Normal(Command::Proposed(new)) => (new.kind, NO_OFFSET, 0, new.payload.clone()),
        };
        head.put_u8(kind.number());
        head.put_u64(entry.log_id().leader_id.term);
        head.put_u64(base_offset);
        head.put_u32(records);
        head.put_count(payload.len());
        if kind == EntryKind::Data {
            payloads.push(payload);
        } else {
            small.put_slice(&payload);
        }
    }
    head.put_frame(small.finish());
}

pub(super) fn read_append(
    head: &mut FrameReader,
    payloads: &mut FrameReader,
) -> Result<AppendEntriesRequest<TypeConfig>, WireError> {
    let vote = read_vote(head)?;
    let (prev_log_id, leader_commit) = (read_log_id(head)?, read_log_id(head)?);
    let (mut index, count) = (head.u64()?, head.count(ENTRY_HEADER_BYTES)?);
    let mut headers = Vec::with_capacity(count);
    for _ in 0..count {
        let header = read_header(index, head)?;
        // An entry cannot have the largest number as its index, because there is no next one.
        index = index.checked_add(header.joined_entries().unwrap_or(1)).ok_or(head.malformed())?;
        headers.push(header);
    }
    // A few bytes must not make this node allocate much memory.
    if headers.iter().filter_map(EntryHeader::joined_entries).sum::<u64>() > JOINED_ENTRIES_MAX {
        return Err(head.malformed().into());
    }
    let mut entries = Vec::with_capacity(headers.len());
    for header in headers {
        let from = if header.kind == EntryKind::Data { &mut *payloads } else { &mut *head };
        let payload = from.bytes(header.payload_bytes)?;
        match header.joined_entries() {
            Some(count) => {
                let below = header.id.index.get() + count;
                let run = Joined::decode(header.id.index, &payload).filter(|run| run.last.next().get() == below);
                entries.extend(joined::expand(header.id, run.ok_or(head.malformed())?, below));
            }
            None => entries.push(entry(header, payload, head)?),
        }
    }
    Ok(AppendEntriesRequest { vote, prev_log_id, entries, leader_commit })
}

fn read_header(index: u64, head: &mut FrameReader) -> Result<EntryHeader, WireError> {
    let (kind, id) = (head.u8()?, EntryId::new(head.u64()?, index));
    Ok(EntryHeader {
        kind: EntryKind::from_number(kind).ok_or(WireError::UnknownKind { id, kind })?,
        id,
        base_offset: head.u64()?,
        record_count: head.u32()?,
        payload_bytes: head.u32()? as usize,
    })
}

/// Puts an entry together, and checks its payload.
fn entry(header: EntryHeader, payload: Bytes, input: &FrameReader) -> Result<RaftEntry, WireError> {
    let EntryHeader { id, kind, base_offset, record_count, .. } = header;
    let payload = match kind {
        EntryKind::Blank => EntryPayload::Blank,
        EntryKind::Membership => {
            EntryPayload::Membership(codec::decode_membership(payload).map_err(|_| input.malformed())?)
        }
        EntryKind::Data if !verify_crc(&payload) => return Err(WireError::DamagedBatch(id)),
        _ => {
            let base_offset = Offset::new(base_offset).ok_or(input.malformed())?;
            EntryPayload::Normal(Command::Stored(Entry { id, kind, base_offset, record_count, payload }))
        }
    };
    Ok(RaftEntry::new(log_id(id), payload))
}
