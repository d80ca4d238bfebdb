//! Recovery of a log's last segment: finds its end, and writes the entries there again.
//!
//! Owns: distinguishing a clean end, a torn tail and damage. Never: changes a file before the whole log was checked;
//! [`adopt_end`] is called after that.

use std::io::IoSlice;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;

use super::{OpenFile, Opened, Place, RecoveryReport, TornTail};
use crate::entry::{EntryKind, MembershipEntry};
use crate::error::{FileError, FileStep};
use crate::flush::DirtyFile;
use crate::frame::FrameHeader;
use crate::log::error::{Corrupt, CorruptCause, OpenLogError};
use crate::log::index::{self, Index, IndexOwner};
use crate::log::manifest::{Manifest, SegmentEnd, Tail};
use crate::log::scan::{Rest, Scan, Window, is_zero_from, scan};
use crate::planted::{Bug, is_planted};

/// Number of bytes that are rewritten per call.
const REWRITE_BYTES: usize = 1 << 20;

/// The last segment after its end was found.
pub(super) struct LastSegment {
    pub(super) end: SegmentEnd,
    pub(super) membership: Option<MembershipEntry>,
    pub(super) index: Option<Index>,
    pub(super) is_active: bool,
    /// Position range of valid entries that may not be durable.
    pub(super) unsure: Range<u64>,
    /// End of the space whose allocation is known to be durable.
    pub(super) synced_space: u64,
}

/// Finds the end of the last segment.
pub(super) fn recover_last(
    place: &Place<'_>,
    manifest: &Manifest,
    last: &Opened,
    file: &OpenFile,
    report: &mut RecoveryReport,
) -> Result<LastSegment, OpenLogError> {
    let mark = last.facts.end;
    let mut window = Window::new(file, &last.path)?;
    let is_closed = manifest.tail == Tail::Sealed || is_zero_from(&window, mark.position)?;
    report.was_clean = manifest.tail != Tail::Open && is_closed;
    let is_active = manifest.tail != Tail::Sealed;
    let saved = if report.was_clean && is_active { saved_index(place, last) } else { None };
    if report.was_clean && (saved.is_some() || !is_active) {
        let membership = membership_at(&mut window, last, &mark)?;
        let unsure = mark.position..mark.position;
        return Ok(LastSegment { end: mark, membership, index: saved, is_active, unsure, synced_space: 0 });
    }
    // A scan is also needed after a clean close, if something was written later (and never acknowledged) or the index
    // is missing.
    let found = scan(&mut window, &last.found, Some(&mark), place.options.index_interval_bytes)?;
    report.scanned_bytes = found.end.map_or(0, |end| end.position);
    finish_scan(last, found, report)
}

/// Reads the index that a clean close has saved for the open segment.
fn saved_index(place: &Place<'_>, last: &Opened) -> Option<Index> {
    let header = &last.found.header;
    let owner = IndexOwner { number: header.number, salt: last.found.salt, base_index: header.base_index };
    let path = header.number.index_path(place.dir);
    index::read_file(&**place.disk, &path, owner, last.facts.end.position).map(Index::into_memory)
}

fn finish_scan(last: &Opened, found: Scan, report: &mut RecoveryReport) -> Result<LastSegment, OpenLogError> {
    let torn_bytes = match found.rest {
        Rest::Zeros => None,
        Rest::Torn { bytes } => Some(bytes),
        Rest::Damaged { position, cause } => return Err(Corrupt::new(&last.path, position, cause).into()),
        Rest::Newer(newer) => return Err(OpenLogError::NewerEntry { file: last.path.to_path_buf(), newer }),
    };
    let listed_end = last.facts.end.position;
    let is_enough = |end: &SegmentEnd| end.position >= listed_end || is_planted(Bug::CutAtAnyBadFrame);
    let Some(end) = found.end.filter(is_enough) else {
        let at = found.end.map_or(last.found.first_position, |end| end.position);
        return Err(Corrupt::new(&last.path, at, CorruptCause::WrongEnd(listed_end)).into());
    };
    report.torn_tail =
        torn_bytes.map(|bytes| TornTail { file: last.path.to_path_buf(), position: end.position, bytes });
    let is_active = torn_bytes.is_none() || is_planted(Bug::AppendBehindTornTail);
    let membership = found.membership.or_else(|| last.found.header.membership.clone());
    let durable = found.index.last_where(|point| point.index.get() <= found.durable_through);
    let durable_position = durable.map_or(0, |point| point.position).max(listed_end);
    Ok(LastSegment {
        end,
        membership,
        index: Some(found.index),
        is_active,
        unsure: durable_position..end.position,
        synced_space: 0,
    })
}

/// Returns the latest membership at the end of a segment whose frames were not scanned.
fn membership_at(
    window: &mut Window,
    segment: &Opened,
    end: &SegmentEnd,
) -> Result<Option<MembershipEntry>, OpenLogError> {
    let Some(position) = end.membership_position else { return Ok(segment.found.header.membership.clone()) };
    let corrupt = |cause| OpenLogError::from(Corrupt::new(&segment.path, position, cause));
    let bytes = window.frame(position)?;
    let header = FrameHeader::verify(bytes, segment.found.salt);
    let header = header.map_err(|error| corrupt(CorruptCause::Frame(error)))?;
    if header.kind != EntryKind::Membership {
        return Err(corrupt(CorruptCause::WrongEnd(position)));
    }
    Ok(Some((header.id, Bytes::copy_from_slice(header.payload(bytes)))))
}

/// Writes the entries in `last.unsure` again, because they may exist only in the page cache and the replica relies on
/// them from now on. Then updates the end of the segment in `manifest`. After a torn tail it seals the segment, so that
/// the tail is never overwritten. Returns the file if it has to be synced before the manifest is replaced.
pub(super) fn adopt_end(
    manifest: &mut Manifest,
    segment: &Opened,
    file: &OpenFile,
    last: &LastSegment,
    report: &RecoveryReport,
) -> Result<Option<DirtyFile>, OpenLogError> {
    write_again(segment, file, last.unsure.clone())?;
    if let Some(torn) = &report.torn_tail {
        tracing::info!(
            file = %torn.file.display(), position = torn.position, bytes = torn.bytes,
            "truncated the data after the last entry: an append that was never synced, or old data in a recycled file"
        );
        manifest.tail = Tail::Sealed;
    }
    if let Some(facts) = manifest.segments.last_mut() {
        facts.end = last.end;
    }
    Ok((!last.unsure.is_empty()).then(|| DirtyFile { path: Arc::clone(&segment.path), file: Arc::clone(file) }))
}

/// Writes bytes of a segment over themselves. A sync alone is not enough: after a failed sync, which may have ended the
/// last process, the kernel treats the pages as written, and the next sync returns `Ok` without writing them.
fn write_again(segment: &Opened, file: &OpenFile, range: Range<u64>) -> Result<(), FileError> {
    let mut buffer = Vec::new();
    let mut position = range.start;
    while position < range.end {
        let left = usize::try_from(range.end - position).unwrap_or(REWRITE_BYTES);
        buffer.resize(left.min(REWRITE_BYTES), 0);
        let part = buffer.as_mut_slice();
        file.read_at(position, part).map_err(FileError::io(FileStep::Read, &segment.path))?;
        let written = file.write_at(position, &mut [IoSlice::new(part)]);
        written.map_err(FileError::io(FileStep::Write, &segment.path))?;
        position += part.len() as u64;
    }
    Ok(())
}
