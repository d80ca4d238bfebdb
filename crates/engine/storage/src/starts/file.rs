//! The file `starts`: two slots of the same size, written in turn, so that one of them is always intact.
//!
//! Each slot begins with the bytes of a sealed file; the rest of it is ignored. The slot with the higher write count is
//! the newer one. A beat costs one write and one sync, because the length of the file does not change.
//!
//! | payload | |
//! |---|---|
//! | 8 | number of writes to the file |
//! | 8 | time of the write, in milliseconds since the epoch |
//! | 4 | number of own starts; each: number (8), beat (8), nonce (16) |
//! | 4 | number of marks of other nodes; each: node (8), number (8), beat (8), nonce (16) |

use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use bytes::{BufMut, Bytes};
use highwater_types::{NodeId, Timestamp};

use super::{StartMark, Starts};
use crate::codec::{length_on_disk, take};
use crate::disk::{Disk, DiskFile};
use crate::error::{Damage, FileError, FileStep};
use crate::files::{self, if_exists};
use crate::flush::{DirtyFile, Flusher};
use crate::locks::lock;
use crate::sealed_file::{self, FileKind};

/// Name of the file in a data directory.
pub(crate) const STARTS: &str = "starts";
/// Free space per slot when the file is created, for marks of more nodes.
const SPARE_BYTES: usize = 1_024;
/// Maximum length of the file.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// The durable starts of a data directory that is in use.
#[derive(Debug)]
pub struct StartFile {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    flusher: Arc<Flusher>,
    /// Marks of this node that may be sent to other nodes, and marks received from them.
    latest: Mutex<Starts>,
    /// Locked during disk writes.
    writer: Mutex<Writer>,
}

#[derive(Debug)]
struct Writer {
    file: Arc<dyn DiskFile>,
    slot_bytes: usize,
    writes: u64,
    saved: Starts,
}

/// Contents of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SavedStarts {
    pub starts: Starts,
    /// Number of writes to the file.
    pub writes: u64,
    /// Time of the last write. In a copy of the directory, this is shortly before the copy was made.
    pub at: Timestamp,
}

impl StartFile {
    /// Begins a start of the node: its mark is durable when this returns. Creates the file if an older version made the
    /// directory.
    ///
    /// # Errors
    /// When the file has a newer format, or the disk fails.
    pub(crate) fn begin(
        disk: &Arc<dyn Disk>,
        path: &Path,
        flusher: &Arc<Flusher>,
        nonce: [u8; 16],
        now: Timestamp,
    ) -> Result<Self, FileError> {
        sealed_file::remove_temporary(&**disk, path)?;
        let (found, file) = open(&**disk, path)?;
        let SavedStarts { starts, writes, .. } = found;
        let writer = match file {
            Some((file, slot_bytes)) => Writer { file, slot_bytes, writes, saved: starts.clone() },
            None => make(&**disk, path, flusher, &SavedStarts { starts: Starts::default(), writes: 0, at: now })?,
        };
        let (disk, path, flusher) = (Arc::clone(disk), path.to_owned(), Arc::clone(flusher));
        let begun = Self { disk, path, flusher, latest: Mutex::new(starts), writer: Mutex::new(writer) };
        begun.write(|starts| starts.with_start(nonce), now)?;
        // The file's name may not be durable yet.
        begun.flusher.sync_dir(files::parent(&begun.path))?;
        Ok(begun)
    }

    /// Calls `look` with the current marks of this node and the other nodes. `look` must be fast.
    pub fn with<T>(&self, look: impl FnOnce(&Starts) -> T) -> T {
        look(&lock(&self.latest))
    }

    /// Lets `note` store marks of other nodes; they become durable with the next beat.
    pub fn note<T>(&self, note: impl FnOnce(&mut Starts) -> T) -> T {
        note(&mut lock(&self.latest))
    }

    /// Returns whether the file has a mark of each start that is remembered of other nodes. Waits for a write that is under
    /// way.
    pub fn has_all_starts(&self) -> bool {
        let writer = lock(&self.writer);
        self.with(|latest| writer.saved.remembers_starts_in(latest))
    }

    /// Returns how many flush rounds the data directory has had.
    pub fn flush_rounds(&self) -> u64 {
        self.flusher.counts().rounds
    }

    /// Increments the beat, and makes it and all noted marks durable. The new mark may be sent to other nodes once this
    /// has returned.
    ///
    /// # Errors
    /// When the disk fails. If the disk is full, nothing has changed.
    pub fn beat(&self, now: Timestamp) -> Result<(), FileError> {
        self.write(Starts::with_beat, now)
    }

    fn write(&self, advance: impl FnOnce(Starts) -> Starts, now: Timestamp) -> Result<(), FileError> {
        let mut writer = lock(&self.writer);
        let starts = advance(lock(&self.latest).clone());
        let contents = SavedStarts { writes: writer.writes + 1, at: now, starts };
        self.write_slot(&mut writer, &contents).inspect_err(|error| self.flusher.poison_unless_full(error))?;
        // Keep marks that were received from other nodes during the write; the next beat stores them.
        lock(&self.latest).own.clone_from(&contents.starts.own);
        writer.saved = contents.starts;
        Ok(())
    }

    fn write_slot(&self, writer: &mut Writer, contents: &SavedStarts) -> Result<(), FileError> {
        let sealed = seal(contents);
        if sealed.len() > writer.slot_bytes {
            *writer = make(&*self.disk, &self.path, &self.flusher, contents)?;
            return Ok(());
        }
        let position = contents.writes % 2 * writer.slot_bytes as u64;
        let file = &writer.file;
        file.write_at(position, &mut [IoSlice::new(&sealed)]).map_err(FileError::io(FileStep::Write, &self.path))?;
        let dirty = DirtyFile { path: self.path.as_path().into(), file: Arc::clone(file) };
        self.flusher.sync_files(&[dirty]).map_err(|poisoned| {
            FileError::io(FileStep::Sync, &self.path)(std::io::Error::other(poisoned.to_string()))
        })?;
        writer.writes = contents.writes;
        Ok(())
    }
}

/// Reads the starts of a data directory for tools, without changing anything. Returns `None` if the file does not
/// exist.
///
/// # Errors
/// When the file cannot be read, is damaged, or has a newer format.
pub fn read(disk: &dyn Disk, data_dir: &Path) -> Result<Option<SavedStarts>, FileError> {
    let path = data_dir.join(STARTS);
    files::read(disk, &path, FILE_BYTES_MAX)?.map(|bytes| parse(&path, &bytes)).transpose()
}

type Opened = (SavedStarts, Option<(Arc<dyn DiskFile>, usize)>);

/// Opens the file and reads its contents. A damaged file does not make the rest of the directory suspect: the node
/// begins a new history, and nodes that remember the old one refuse it.
fn open(disk: &dyn Disk, path: &Path) -> Result<Opened, FileError> {
    let Some(file) = if_exists(disk.open(path)).map_err(FileError::io(FileStep::Open, path))? else {
        return Ok(Opened::default());
    };
    let bytes = files::read_open(&*file, path, FILE_BYTES_MAX)?;
    match parse(path, &bytes) {
        Ok(contents) => Ok((contents, Some((file, bytes.len() / 2)))),
        Err(error) if error.is_damage() => {
            tracing::error!(%error, "the history of this node's starts is lost; starting a new one");
            Ok(Opened::default())
        }
        Err(error) => Err(error),
    }
}

/// Replaces the file by a new one with `contents` in both slots.
fn make(disk: &dyn Disk, path: &Path, flusher: &Flusher, contents: &SavedStarts) -> Result<Writer, FileError> {
    let mut slot = seal(contents);
    let slot_bytes = (slot.len() + SPARE_BYTES).next_multiple_of(4096);
    slot.resize(slot_bytes, 0);
    let replace = || sealed_file::replace(disk, path, &mut [IoSlice::new(&slot), IoSlice::new(&slot)]);
    let file = flusher.reserve.retry_when_full(replace)?;
    Ok(Writer { file, slot_bytes, writes: contents.writes, saved: contents.starts.clone() })
}

/// Returns the contents of the newer valid slot.
fn parse(path: &Path, bytes: &Bytes) -> Result<SavedStarts, FileError> {
    let half = bytes.len() / 2;
    let slot = |range: std::ops::Range<usize>| {
        let sealed = sealed_file::decode_first(path, FileKind::Starts, &bytes.slice(range))?;
        decode(&sealed.payload)
            .ok_or_else(|| FileError::damaged(path, Damage::BadContents("the list of starts has the wrong length")))
    };
    match (slot(0..half), slot(half..half * 2)) {
        (Ok(one), Ok(other)) => Ok(if one.writes > other.writes { one } else { other }),
        (Err(newer @ FileError::NewerFormat { .. }), _) | (_, Err(newer @ FileError::NewerFormat { .. })) => Err(newer),
        // The invalid slot may have been the newer one: either an interrupted write, or a mark that other nodes already
        // received. Adding a beat covers the second case.
        (Ok(only), Err(_)) | (Err(_), Ok(only)) => Ok(SavedStarts { starts: only.starts.with_beat(), ..only }),
        (Err(error), Err(_)) => Err(error),
    }
}

fn seal(contents: &SavedStarts) -> Vec<u8> {
    let SavedStarts { starts, writes, at } = contents;
    let mut payload = Vec::new();
    payload.put_u64_le(*writes);
    payload.put_i64_le(at.as_ms());
    payload.put_u32_le(length_on_disk(starts.own.len()));
    starts.own.iter().for_each(|mark| put(&mut payload, mark));
    payload.put_u32_le(length_on_disk(starts.others().count()));
    for (node, mark) in starts.others() {
        payload.put_u64_le(node.get());
        put(&mut payload, &mark);
    }
    sealed_file::seal(FileKind::Starts, &payload)
}

fn put(payload: &mut Vec<u8>, mark: &StartMark) {
    payload.put_u64_le(mark.number);
    payload.put_u64_le(mark.beat);
    payload.put_slice(&mark.nonce);
}

fn decode(mut payload: &[u8]) -> Option<SavedStarts> {
    let input = &mut payload;
    let writes = u64::from_le_bytes(take(input)?);
    let at = Timestamp::from_ms(i64::from_le_bytes(take(input)?));
    let mut starts = Starts::default();
    for _ in 0..u32::from_le_bytes(take(input)?) {
        starts.own.push(mark(input)?);
    }
    for _ in 0..u32::from_le_bytes(take(input)?) {
        let node = NodeId::new(u64::from_le_bytes(take(input)?));
        starts.others.entry(node).or_default().push(mark(input)?);
    }
    input.is_empty().then_some(SavedStarts { starts, writes, at })
}

fn mark(input: &mut &[u8]) -> Option<StartMark> {
    let (number, beat) = (u64::from_le_bytes(take(input)?), u64::from_le_bytes(take(input)?));
    Some(StartMark { number, beat, nonce: take(input)? })
}
