//! Sealed files: files with a checksum that are replaced as a whole, such as manifest, identity and checkpoint.
//!
//! Owns: their header, their checksum, and the safe way to replace a file. Never: interprets a payload, or treats an
//! unreadable file as a missing one.
//!
//! ```text
//!   0        8         10      12       16      20
//!   | magic  | version | kind  | length | crc32 | payload ... |      little endian
//!   crc32 covers everything but itself; length is that of the payload, modulo 2^32
//! ```
//!
//! Invariants:
//! - This header is the same in all versions; `version` is the version of the payload's layout.
//! - After a power cut a reader finds either the complete old or the complete new contents: the data is written to a
//!   temporary file and synced, then the file is renamed, then the folder is synced.
//! - Each file has one writer at a time; the caller guarantees that.

use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes};

use crate::codec::{checksum, field, length_on_disk, verified_checksum};
use crate::disk::{Disk, DiskFile};
use crate::error::{Damage, FileError, FileStep};
use crate::files;
use crate::flush::{DirtyFile, sync_beside_appends, write_in_pieces};

#[cfg(test)]
mod tests;

/// Magic bytes at the start of every sealed file.
pub const MAGIC: [u8; 8] = *b"HWSEALED";

/// Number of bytes before the payload.
pub const HEADER_BYTES: usize = 20;
const LENGTH_AT: usize = 12;
const CHECKSUM_AT: usize = 16;

/// Maximum payload length, except for a checkpoint, which is as large as the memory budgets let its state become.
pub const PAYLOAD_BYTES_MAX: usize = 256 << 20;

/// Kinds of sealed files. The numbers are stored on disk and never change their meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u16)]
pub enum FileKind {
    /// `format`: version of the data directory's layout.
    Format = 1,
    /// `identity`: cluster and node of the data directory.
    Identity = 2,
    /// Manifest of a log: its segments, their logical ends and the durable end.
    Manifest = 3,
    /// Checkpoint of a state machine, stored next to its log.
    Checkpoint = 4,
    /// Mark on a log that is damaged, or that was recreated after damage.
    Mark = 5,
    /// Starts of the node. The file holds two copies, which are written in place.
    Starts = 6,
    /// Header of a file of the journal. The file begins with two copies, which are written in place.
    Journal = 7,
    /// `scrub`: the progress of the background check.
    Scrub = 8,
    /// `clock`: a jump of the system clock that the node ignores.
    Clock = 9,
}

impl FileKind {
    const fn payload_bytes_max(self) -> usize {
        if matches!(self, Self::Checkpoint) { usize::MAX - HEADER_BYTES } else { PAYLOAD_BYTES_MAX }
    }

    /// Returns the newest version of the payload that this build reads.
    pub const fn version(self) -> u16 {
        match self {
            Self::Identity | Self::Checkpoint | Self::Mark | Self::Starts | Self::Journal => 1,
            Self::Scrub | Self::Clock => 1,
            Self::Format | Self::Manifest => 2,
        }
    }
}

/// Contents of a sealed file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sealed {
    /// Version of the payload, at most [`FileKind::version`].
    pub version: u16,
    pub payload: Bytes,
}

/// Replaces the contents of `path` by `payload`, durably. The file's folder must exist.
///
/// # Errors
/// When any step fails. If the disk is full before the rename, nothing has changed. After a failure in or after the
/// rename, a restart may find either the old or the new contents, so the caller must stop writing (poison).
///
/// # Panics
/// When `payload` is no checkpoint and longer than [`PAYLOAD_BYTES_MAX`], which is a bug of the caller.
pub fn write(disk: &dyn Disk, path: &Path, kind: FileKind, payload: &[u8]) -> Result<(), FileError> {
    write_version(disk, path, kind, kind.version(), payload)
}

/// Like [`write()`], but with a payload in the layout of an older version, so that older builds can read it.
///
/// # Errors
/// See [`write()`].
pub fn write_version(
    disk: &dyn Disk,
    path: &Path,
    kind: FileKind,
    version: u16,
    payload: &[u8],
) -> Result<(), FileError> {
    let header = encode_header(kind, version, payload);
    replace(disk, path, &mut [IoSlice::new(&header), IoSlice::new(payload)]).map(drop)
}

/// Writes the temporary file of [`write_version`], for a caller that shares the syncs with others. It has to sync the
/// result, rename it to `path`, and sync the folder.
pub(crate) fn stage(
    disk: &dyn Disk,
    path: &Path,
    kind: FileKind,
    version: u16,
    payload: &[u8],
) -> Result<DirtyFile, FileError> {
    write_unsynced(disk, &temporary_path(path), kind, version, payload)
}

/// Writes a file under a name that no start reads. The caller has to sync it before it gives it another name.
pub(crate) fn write_unsynced(
    disk: &dyn Disk,
    path: &Path,
    kind: FileKind,
    version: u16,
    payload: &[u8],
) -> Result<DirtyFile, FileError> {
    let header = encode_header(kind, version, payload);
    let file = write_temporary(disk, path, &mut [IoSlice::new(&header), IoSlice::new(payload)], |_| Ok(()))?;
    Ok(DirtyFile { path: path.into(), file })
}

/// Returns the bytes of a sealed file with this payload, for callers that write them in place.
pub(crate) fn seal(kind: FileKind, payload: &[u8]) -> Vec<u8> {
    [&encode_header(kind, kind.version(), payload), payload].concat()
}

/// The size of the file supplies the higher bits, and the checksum confirms them.
fn length_field(payload_bytes: usize) -> u32 {
    length_on_disk(payload_bytes & 0xFFFF_FFFF)
}

fn encode_header(kind: FileKind, version: u16, payload: &[u8]) -> Vec<u8> {
    assert!(payload.len() <= kind.payload_bytes_max(), "a sealed file of {} bytes", payload.len());
    let mut header = Vec::with_capacity(HEADER_BYTES);
    header.put_slice(&MAGIC);
    header.put_u16_le(version);
    header.put_u16_le(kind as u16);
    header.put_u32_le(length_field(payload.len()));
    let checksum = checksum(0, &[&header, payload]);
    header.put_u32_le(checksum);
    header
}

/// Replaces the contents of `path` by the bytes of `slices`, durably, and returns the new file. Safe for any small
/// file.
///
/// # Errors
/// See [`write()`].
pub(crate) fn replace(
    disk: &dyn Disk,
    path: &Path,
    slices: &mut [IoSlice<'_>],
) -> Result<Arc<dyn DiskFile>, FileError> {
    let temporary = temporary_path(path);
    let bytes = slices.iter().map(|slice| slice.len() as u64).sum();
    let sync = |file: &dyn DiskFile| sync_beside_appends(&temporary, file, 0..bytes);
    let file = write_temporary(disk, &temporary, slices, sync)?;
    disk.rename(&temporary, path).map_err(FileError::io(FileStep::Rename, path))?;
    files::sync_dir(disk, files::parent(path))?;
    Ok(file)
}

/// Creates a temporary file, and calls `finish` with it.
fn write_temporary(
    disk: &dyn Disk,
    temporary: &Path,
    slices: &mut [IoSlice<'_>],
    finish: impl FnOnce(&dyn DiskFile) -> Result<(), FileError>,
) -> Result<Arc<dyn DiskFile>, FileError> {
    files::remove(disk, temporary)?;
    let written = disk.create(temporary).map_err(FileError::io(FileStep::Create, temporary)).and_then(|file| {
        write_in_pieces(&*file, 0, slices).map_err(FileError::io(FileStep::Write, temporary))?;
        finish(&*file).map(|()| file)
    });
    written.inspect_err(|_| {
        // Free the space, since a full disk may be the reason. The next write would remove the file as well.
        let _best_effort = disk.remove(temporary);
    })
}

/// Reads the file at `path`; returns `None` if it does not exist. Ignores a temporary file left by a crash.
///
/// # Errors
/// [`FileError::Damaged`], [`FileError::NewerFormat`], or an error of the disk.
pub fn read(disk: &dyn Disk, path: &Path, kind: FileKind) -> Result<Option<Sealed>, FileError> {
    let bytes = files::read(disk, path, (HEADER_BYTES + kind.payload_bytes_max()) as u64)?;
    bytes.map(|bytes| decode(path, kind, bytes)).transpose()
}

/// Removes the temporary file that a crash during [`write()`] may have left next to `path`.
///
/// # Errors
/// When the file cannot be removed.
pub fn remove_temporary(disk: &dyn Disk, path: &Path) -> Result<(), FileError> {
    files::remove(disk, &temporary_path(path)).map(drop)
}

/// Returns the name of the temporary file that is written before it replaces `path`.
pub fn temporary_path(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".tmp");
    name.into()
}

/// Like [`decode`], but ignores bytes after the end of the sealed file.
///
/// # Errors
/// See [`decode`].
pub(crate) fn decode_first(path: &Path, kind: FileKind, bytes: &Bytes) -> Result<Sealed, FileError> {
    let length = field(bytes, LENGTH_AT).map_or(0, u32::from_le_bytes);
    let end = HEADER_BYTES.saturating_add(length as usize).min(bytes.len());
    decode(path, kind, bytes.slice(..end))
}

/// Decodes a sealed file that is already in memory; `path` is used in error messages.
///
/// # Errors
/// [`FileError::Damaged`] or [`FileError::NewerFormat`]. The checksum is checked before the version, so a flipped bit
/// is never mistaken for a newer format.
pub fn decode(path: &Path, kind: FileKind, bytes: Bytes) -> Result<Sealed, FileError> {
    let damaged = |damage| Err(FileError::damaged(path, damage));
    let found = bytes.len() as u64;
    let Some(mut header) = bytes.get(..HEADER_BYTES) else {
        return damaged(Damage::BadLength { expected: HEADER_BYTES as u64, found });
    };
    if !header.starts_with(&MAGIC) {
        return damaged(Damage::BadMagic);
    }
    header.advance(MAGIC.len());
    let (version, found_kind, length) = (header.get_u16_le(), header.get_u16_le(), header.get_u32_le());
    let expected = HEADER_BYTES as u64 + u64::from(length);
    if length_field(bytes.len() - HEADER_BYTES) != length {
        return damaged(Damage::BadLength { expected, found });
    }
    if verified_checksum(&bytes, CHECKSUM_AT).is_none() {
        return damaged(Damage::BadChecksum(0));
    }
    if found_kind != kind as u16 {
        return damaged(Damage::WrongKind { expected: kind as u16, found: found_kind });
    }
    if version > kind.version() {
        return Err(FileError::NewerFormat { file: path.to_owned(), found: version, supported: kind.version() });
    }
    Ok(Sealed { version, payload: bytes.slice(HEADER_BYTES..) })
}
