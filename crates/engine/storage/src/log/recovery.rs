//! Recovery: opens a log's files and creates a writer that continues at their end.
//!
//! Owns: deciding which files and entries are valid. Never: changes a file before all checks have passed, mistakes a
//! disk error for damage, or drops entries that may have been acknowledged.
//!
//! For sealed segments, recovery checks only the headers against the manifest; their frames are verified when they are
//! read. The open segment is read to its end (see `scan`), unless the log was closed cleanly.

mod draft;
mod last;
mod rewrite;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub(crate) use self::draft::Draft;
use self::last::{LastSegment, adopt_end, recover_last};
use super::error::{Corrupt, CorruptCause, OpenLogError};
use super::file_name::{CHECKPOINT, FileName, MANIFEST, SegmentNumber};
use super::manifest::{Manifest, SegmentFacts, Tail};
use super::map_cache::Slot;
use super::options::LogOptions;
use super::scan::{Rest, Window, read_header, scan};
use super::segment::Segment;
use super::segment_header::{FoundHeader, SegmentHeaderError};
use super::space::Space;
use super::writer::{Active, Writer};
use crate::disk::{Disk, DiskFile};
use crate::error::{FileError, FileStep};
use crate::files::{self, if_exists};
use crate::flush::Flusher;
use crate::log_key::LogKey;
use crate::sealed_file;

/// Findings and actions of opening a log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveryReport {
    /// True if this open created the log.
    pub is_new: bool,
    /// True if the log had been closed cleanly.
    pub was_clean: bool,
    /// Number of bytes of frames that were read.
    pub scanned_bytes: u64,
    /// An incomplete append that was never acknowledged, and was dropped.
    pub torn_tail: Option<TornTail>,
    /// Removed files that were dropped from the log or never used.
    pub removed: Vec<PathBuf>,
    /// Files that Highwater did not create. They are left alone.
    pub foreign: Vec<PathBuf>,
}

/// Bytes after the last valid frame. They stay in the file but no longer belong to the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TornTail {
    /// The segment.
    pub file: PathBuf,
    /// End of the valid frames.
    pub position: u64,
    /// Number of bytes that follow, up to the last one that is not zero.
    pub bytes: u64,
}

/// State of a log after recovery.
pub(crate) struct Recovered {
    pub(super) writer: Writer,
    pub(super) segments: Vec<Arc<Segment>>,
    pub(super) report: RecoveryReport,
}

/// Location and options of a log.
pub(crate) struct Place<'log> {
    pub(crate) disk: &'log Arc<dyn Disk>,
    pub(crate) dir: &'log Path,
    pub(crate) key: LogKey,
    pub(crate) options: &'log LogOptions,
    pub(crate) flusher: &'log Arc<Flusher>,
    /// Runs before a torn tail is dropped, after which no later start could see it.
    pub(crate) on_torn_tail: &'log dyn Fn() -> Result<(), FileError>,
}

type OpenFile = Arc<dyn DiskFile>;

/// A segment whose header was read and checked.
struct Opened {
    facts: SegmentFacts,
    path: Arc<Path>,
    found: FoundHeader,
    file_bytes: u64,
}

pub(super) fn recover(place: &Place<'_>) -> Result<Recovered, OpenLogError> {
    let (dir, disk) = (place.dir, place.disk);
    let names = list(place)?;
    let mut report = RecoveryReport { foreign: names.foreign.clone(), ..RecoveryReport::default() };
    let mut manifest = match read_manifest(place)? {
        Some(manifest) => manifest,
        None if names.is_used() => return Err(OpenLogError::NoManifest(dir.join(MANIFEST))),
        None => {
            report.is_new = true;
            disk.create_dir_all(dir).map_err(FileError::io(FileStep::CreateDir, dir))?;
            let manifest = Manifest::empty(place.key);
            manifest.write(&**disk, &dir.join(MANIFEST))?;
            manifest
        }
    };
    let (mut sealed, file) = open_segments(place, &manifest)?;
    let unlisted = unlisted(place, &manifest, &names)?;
    let last = sealed.pop().zip(file);
    let end = match &last {
        Some((segment, file)) => Some(recover_last(place, &manifest, segment, file, &mut report)?),
        None => None,
    };
    // All checks have passed. Files are changed only from here on.
    if report.torn_tail.is_some() {
        (place.on_torn_tail)()?;
    }
    let written = match (&last, &end) {
        (Some((segment, file)), Some(end)) => adopt_end(&mut manifest, segment, file, end, &report)?,
        _ => None,
    };
    if !report.is_new {
        rewrite::make_durable(place, written, &manifest, names.has_checkpoint)?;
    }
    for path in &unlisted {
        files::remove(&**disk, path)?;
    }
    report.removed = unlisted;
    Ok(assemble(place, manifest, sealed, last.zip(end), report))
}

/// Names in a log's folder.
#[derive(Default)]
struct Names {
    segments: BTreeSet<SegmentNumber>,
    indexes: BTreeSet<SegmentNumber>,
    has_checkpoint: bool,
    foreign: Vec<PathBuf>,
}

impl Names {
    /// Returns whether the folder belongs to a log that has been used.
    fn is_used(&self) -> bool {
        self.has_checkpoint || !self.segments.is_empty() || !self.indexes.is_empty()
    }
}

fn list(place: &Place<'_>) -> Result<Names, FileError> {
    let dir = place.dir;
    for name in [MANIFEST, CHECKPOINT] {
        sealed_file::remove_temporary(&**place.disk, &dir.join(name))?;
    }
    let mut names = Names::default();
    for entry in files::list(&**place.disk, dir)? {
        match FileName::parse(&entry.name).filter(|_| !entry.is_dir) {
            Some(FileName::Manifest) => {}
            Some(FileName::Checkpoint) => names.has_checkpoint = true,
            Some(FileName::Segment(number)) => drop(names.segments.insert(number)),
            Some(FileName::Index(number)) => drop(names.indexes.insert(number)),
            None => names.foreign.push(dir.join(entry.name)),
        }
    }
    Ok(names)
}

fn read_manifest(place: &Place<'_>) -> Result<Option<Manifest>, OpenLogError> {
    let path = place.dir.join(MANIFEST);
    match Manifest::read(&**place.disk, &path)? {
        Some(manifest) if manifest.key != place.key => Err(OpenLogError::WrongLog(path)),
        manifest => Ok(manifest),
    }
}

/// Opens the listed segments and checks their headers. Keeps only the last file open, because a log can have more
/// segments than a process may have open files.
fn open_segments(place: &Place<'_>, manifest: &Manifest) -> Result<(Vec<Opened>, Option<OpenFile>), OpenLogError> {
    let mut last_file = None;
    let mut opened: Vec<Opened> = Vec::with_capacity(manifest.segments.len());
    for facts in &manifest.segments {
        let path: Arc<Path> = facts.number.segment_path(place.dir).into();
        let file = if_exists(place.disk.open(&path)).map_err(FileError::io(FileStep::Open, &path))?;
        let file = file.ok_or_else(|| Corrupt::new(&path, 0, CorruptCause::Missing))?;
        let mut window = Window::of_header(&file, &path)?;
        let found = read_header(&mut window)?.map_err(|error| OpenLogError::header(&path, error))?;
        if window.size() < facts.end.position {
            let cause = CorruptCause::TooShort { expected: facts.end.position, found: window.size() };
            return Err(Corrupt::new(&path, window.size(), cause).into());
        }
        let before = opened.last().map(|before| before.facts.end.last);
        let header = &found.header;
        let is_meant = before.is_none_or(|before| header.previous == Some(before))
            && header.key == place.key
            && header.number == facts.number
            && header.base_index == facts.base_index
            && header.base_offset == facts.base_offset
            && found.first_position < facts.end.position;
        if !is_meant {
            return Err(Corrupt::new(&path, 0, CorruptCause::WrongHeader).into());
        }
        opened.push(Opened { facts: *facts, path, found, file_bytes: window.size() });
        last_file = Some(file);
    }
    Ok((opened, last_file))
}

/// Returns the files of segments that the manifest does not list: dropped but not yet removed, prepared, or written but
/// never acknowledged.
fn unlisted(place: &Place<'_>, manifest: &Manifest, names: &Names) -> Result<Vec<PathBuf>, OpenLogError> {
    let listed: BTreeSet<_> = manifest.segments.iter().map(|facts| facts.number).collect();
    let mut unlisted = Vec::new();
    for number in names.segments.difference(&listed) {
        let path = number.segment_path(place.dir);
        if *number >= manifest.next_segment {
            check_never_durable(place, &path)?;
        }
        unlisted.push(path);
    }
    unlisted.extend(names.indexes.difference(&listed).map(|number| number.index_path(place.dir)));
    Ok(unlisted)
}

/// Checks that a segment that the manifest never listed has no durable entries. Entries are acknowledged only after the
/// manifest lists their segment, so otherwise the manifest is not the latest one.
fn check_never_durable(place: &Place<'_>, path: &Path) -> Result<(), OpenLogError> {
    let file = place.disk.open(path).map_err(FileError::io(FileStep::Open, path))?;
    let mut window = Window::new(&file, &path.into())?;
    let header = match read_header(&mut window)? {
        Ok(found) if found.header.key == place.key => found,
        Err(error @ SegmentHeaderError::Newer(_)) => return Err(OpenLogError::header(path, error)),
        _ => return Ok(()),
    };
    let found = scan(&mut window, &header, None, place.options.index_interval_bytes)?;
    if let Rest::Newer(newer) = found.rest {
        return Err(OpenLogError::NewerEntry { file: path.to_owned(), newer });
    }
    let proves = matches!(found.rest, Rest::Damaged { cause: CorruptCause::Witnessed { .. }, .. });
    if proves || found.durable_through > header.header.base_index.get() {
        return Err(Corrupt::new(path, 0, CorruptCause::Unlisted).into());
    }
    Ok(())
}

fn assemble(
    place: &Place<'_>,
    manifest: Manifest,
    sealed: Vec<Opened>,
    last: Option<((Opened, OpenFile), LastSegment)>,
    report: RecoveryReport,
) -> Recovered {
    let mut writer = Writer {
        next_segment: manifest.next_segment,
        purged: manifest.purged,
        last: manifest.purged,
        log_start: manifest.log_start,
        next_offset: manifest.log_start,
        membership: manifest.membership,
        ..Writer::default()
    };
    let mut segments: Vec<_> = sealed.into_iter().map(|segment| Arc::new(share(place, segment, None))).collect();
    if let Some(((segment, file), last)) = last {
        (writer.last, writer.next_offset) = (Some(last.end.last), last.end.next_offset);
        writer.membership.clone_from(&last.membership);
        let (is_active, file_bytes, synced_space) = (last.is_active, segment.file_bytes, last.synced_space);
        let segment = Arc::new(share(place, segment, Some(last)));
        writer.active = is_active.then(|| reopened(place, &segment, &file, file_bytes, synced_space));
        // If the manifest says that no entries follow its end, it must be replaced before the next entry is
        // acknowledged.
        writer.is_manifest_due = is_active && manifest.tail != Tail::Open;
        segments.push(segment);
    }
    writer.sealed_bytes = segments.iter().filter(|segment| segment.is_sealed()).map(|segment| segment.readable()).sum();
    writer.flushed = writer.mark();
    Recovered { writer, segments, report }
}

/// Creates the segment that readers use; `last` holds the result of recovering the last segment.
fn share(place: &Place<'_>, opened: Opened, last: Option<LastSegment>) -> Segment {
    let options = place.options;
    let end = last.as_ref().map_or(opened.facts.end, |last| last.end);
    let mut segment = Segment::sealed(place.disk, &opened.path, opened.found, end, options.index_interval_bytes);
    if let Some(last) = last {
        segment.index = Slot::new(last.index);
        if last.is_active {
            segment.map_bytes = options.segment_bytes_max.max(end.position);
            segment.written_from_offset = end.next_offset;
            segment.is_sealed = false.into();
        }
    }
    segment
}

/// Creates the active segment, so that appends continue in it.
fn reopened(place: &Place<'_>, segment: &Arc<Segment>, file: &OpenFile, file_bytes: u64, synced_space: u64) -> Active {
    let end = segment.end();
    // Of a file that was found, only written bytes count as allocated: in a copy, the rest may have become a hole.
    let allocated = end.position.max(synced_space);
    Active {
        space: Arc::new(
            Space::existing(&place.flusher.open_files, Arc::clone(&segment.path), file, allocated)
                .with_length(file_bytes),
        ),
        segment: Arc::clone(segment),
        limit: place.options.segment_bytes_max,
        position: end.position,
        last_point: segment.last_point_position(),
        end: Some(end),
        header: None,
        is_dirty: false,
        zeroed_below: 0,
        copy: Vec::new(),
        synced_space,
    }
}
