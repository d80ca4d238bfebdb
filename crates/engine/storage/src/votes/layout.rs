//! Format of the vote file, as pure functions without disk access.
//!
//! Numbers are little endian. The file has a fixed length, so that a truncation is detected; unused space is zero.
//!
//! | at | bytes | field |
//! |---|---|---|
//! | 0 | 8 | magic `HWVOTES1` |
//! | 8 | 2 | version |
//! | 10 | 6 | zero |
//! | 16 | 8 | length of the whole file |
//! | 24 | 4 | crc32 of the 24 bytes before |
//! | 4096 and 8192 | 8 | mark: the records are durable up to this position; the higher valid mark counts |
//! | + 8 | 4 | crc32 of the mark's position (8 bytes) and the mark |
//! | 12288 | | records, each on a multiple of 8 |
//!
//! | record | bytes | field |
//! |---|---|---|
//! | 0 | 4 | crc32 of the record's position (8 bytes) and everything after this field, up to the payload's end |
//! | 4 | 2 | length of the payload |
//! | 6 | 1 | kind: 1 = vote, 2 = the log's vote is removed |
//! | 7 | 1 | zero |
//! | 8 | 20 | log key |
//! | 28 | n | payload: the vote |
//!
//! Each mark has a page of its own, so that one bad sector cannot destroy both a record and the mark that covers it,
//! and a torn write of one mark leaves the other intact.

use std::collections::BTreeMap;
use std::path::Path;

use bytes::Bytes;

use crate::codec::{checksum, field, take, verified_checksum};
use crate::error::{Damage, FileError};
use crate::log_key::{LOG_KEY_BYTES, LogKey};
use crate::maps::set;

const MAGIC: [u8; 8] = *b"HWVOTES1";
/// Format version that this build reads and writes.
pub(super) const VERSION: u16 = 1;
const HEADER_BYTES: usize = 28;
const HEADER_CHECKSUM_AT: usize = 24;
const RECORD_HEADER_BYTES: usize = 8 + LOG_KEY_BYTES;
const KIND_VOTE: u8 = 1;
const KIND_REMOVED: u8 = 2;

/// Positions of the two marks.
pub(super) const MARK_POSITIONS: [u64; 2] = [4096, 8192];
/// Position of the first record.
pub(super) const RECORDS_START: u64 = 12_288;
/// Maximum length of a vote.
pub const VOTE_BYTES_MAX: usize = 1024;

/// Votes by log.
pub(super) type Votes = BTreeMap<LogKey, Bytes>;

/// Encodes the header of a file of `file_bytes`.
pub(super) fn header(file_bytes: u64) -> Vec<u8> {
    let fields = [&MAGIC[..], &VERSION.to_le_bytes(), &[0; 6], &file_bytes.to_le_bytes()].concat();
    [&fields[..], &checksum(0, &[&fields]).to_le_bytes()].concat()
}

/// Encodes a mark for `position`, which says that records are durable up to `durable_through`.
pub(super) fn mark(position: u64, durable_through: u64) -> Vec<u8> {
    let durable_through = durable_through.to_le_bytes();
    [&durable_through[..], &checksum(0, &[&position.to_le_bytes(), &durable_through]).to_le_bytes()].concat()
}

/// Appends a record to `records`, whose first byte lies at `start` in the file. The record sets the vote of `key`, or
/// removes it.
pub(super) fn push_record(records: &mut Vec<u8>, start: u64, key: LogKey, vote: Option<&[u8]>) {
    let payload = vote.unwrap_or_default();
    let length = u16::try_from(payload.len()).unwrap_or(u16::MAX).to_le_bytes();
    let kind = if vote.is_some() { KIND_VOTE } else { KIND_REMOVED };
    let record = [&length[..], &[kind, 0], &key.to_bytes(), payload].concat();
    let position = start + records.len() as u64;
    records.extend_from_slice(&checksum(0, &[&position.to_le_bytes(), &record]).to_le_bytes());
    records.extend_from_slice(&record);
    records.resize(records.len().next_multiple_of(8), 0);
}

/// Contents of a vote file.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Contents {
    pub(super) votes: Votes,
    /// Position after the last valid record.
    pub(super) end: u64,
    /// Durable end according to the marks.
    pub(super) durable_through: u64,
    /// Index of the mark that holds `durable_through`.
    pub(super) mark_index: usize,
    /// True if there are bytes after `end`: an incomplete write that was never acknowledged.
    pub(super) is_torn: bool,
}

/// Parses a whole file; `path` is used in error messages.
pub(super) fn parse(path: &Path, bytes: &Bytes) -> Result<Contents, FileError> {
    let damaged = |damage| FileError::damaged(path, damage);
    check_header(path, bytes)?;
    let (durable_through, mark_index) =
        newest_mark(bytes).ok_or_else(|| damaged(Damage::BadContents("neither of its two marks is valid")))?;
    if durable_through < RECORDS_START || durable_through > bytes.len() as u64 {
        return Err(damaged(Damage::BadContents("its mark points outside the file")));
    }
    let mut votes = Votes::new();
    let mut end = RECORDS_START;
    while let Some((key, vote, next)) = read_record(bytes, end) {
        set(&mut votes, key, vote);
        end = next;
    }
    if end < durable_through {
        return Err(damaged(Damage::BadChecksum(end)));
    }
    let is_torn = tail(bytes, end).is_some_and(|rest| rest.iter().any(|byte| *byte != 0));
    Ok(Contents { votes, end, durable_through, mark_index, is_torn })
}

fn check_header(path: &Path, bytes: &[u8]) -> Result<(), FileError> {
    let damaged = |damage| Err(FileError::damaged(path, damage));
    let found = bytes.len() as u64;
    let Some(header) = bytes.get(..HEADER_BYTES) else {
        return damaged(Damage::BadLength { expected: RECORDS_START, found });
    };
    if !header.starts_with(&MAGIC) {
        return damaged(Damage::BadMagic);
    }
    if verified_checksum(header, HEADER_CHECKSUM_AT).is_none() {
        return damaged(Damage::BadChecksum(0));
    }
    let version = field(header, 8).map_or(0, u16::from_le_bytes);
    if version > VERSION {
        return Err(FileError::NewerFormat { file: path.to_owned(), found: version, supported: VERSION });
    }
    let expected = field(header, 16).map_or(0, u64::from_le_bytes);
    if expected != found || found < RECORDS_START {
        return damaged(Damage::BadLength { expected, found });
    }
    Ok(())
}

/// Returns the higher valid mark and its index.
fn newest_mark(bytes: &[u8]) -> Option<(u64, usize)> {
    let read = |(index, position): (usize, u64)| {
        let found = tail(bytes, position)?;
        let durable_through = field(found, 0).map(u64::from_le_bytes)?;
        found.starts_with(&mark(position, durable_through)).then_some((durable_through, index))
    };
    MARK_POSITIONS.into_iter().enumerate().filter_map(read).max()
}

/// Returns the log and the vote of the record at `position`, and the position of the next one. Returns `None` if the
/// record is invalid.
fn read_record(bytes: &Bytes, position: u64) -> Option<(LogKey, Option<Bytes>, u64)> {
    let mut rest = tail(bytes, position)?;
    let crc = u32::from_le_bytes(take(&mut rest)?);
    let length = usize::from(field(rest, 0).map(u16::from_le_bytes)?);
    let checked = rest.get(..RECORD_HEADER_BYTES - 4 + length)?;
    let [kind, zero] = field(rest, 2)?;
    if length > VOTE_BYTES_MAX || zero != 0 || crc != checksum(0, &[&position.to_le_bytes(), checked]) {
        return None;
    }
    let payload = checked.get(RECORD_HEADER_BYTES - 4..)?;
    let vote = match kind {
        KIND_VOTE => Some(bytes.slice_ref(payload)),
        KIND_REMOVED if length == 0 => None,
        _ => return None,
    };
    let end = position + (RECORD_HEADER_BYTES + length).next_multiple_of(8) as u64;
    Some((LogKey::from_bytes(field(rest, 4)?), vote, end))
}

fn tail(bytes: &[u8], position: u64) -> Option<&[u8]> {
    bytes.get(usize::try_from(position).ok()?..)
}
