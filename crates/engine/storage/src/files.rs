//! File operations that several modules share, with errors that name the file.

use std::io::{self, ErrorKind};
use std::path::Path;

use bytes::Bytes;

use crate::disk::{DirEntry, Disk, DiskFile};
use crate::error::{Damage, FileError, FileStep};

/// A file beyond the first size gets a buffer of the second, whose unused pages cost nothing. glibc always returns such a block
/// to the system (mallopt(3)), while a smaller one may stay in the heap of each thread that has read a file.
const LARGE_BYTES: usize = 4 << 20;
const MAPPED_BYTES: usize = 32 << 20;

/// Returns an empty buffer for the contents of a file, whose memory does not stay with the thread if it is large.
pub fn file_buffer(bytes: usize) -> Vec<u8> {
    Vec::with_capacity(if bytes > LARGE_BYTES { bytes.max(MAPPED_BYTES) } else { bytes })
}

/// Turns the error for a missing file or folder into `None`.
pub(crate) fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

/// Returns the folder that holds `path`'s name.
pub(crate) fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or_else(|| Path::new("."))
}

/// Returns the names in a folder; none if it does not exist.
pub(crate) fn list(disk: &dyn Disk, dir: &Path) -> Result<Vec<DirEntry>, FileError> {
    Ok(if_exists(disk.list(dir)).map_err(FileError::io(FileStep::List, dir))?.unwrap_or_default())
}

/// Removes a file. Returns whether it existed.
pub(crate) fn remove(disk: &dyn Disk, path: &Path) -> Result<bool, FileError> {
    Ok(if_exists(disk.remove(path)).map_err(FileError::io(FileStep::Remove, path))?.is_some())
}

/// Makes the names in a folder durable.
pub(crate) fn sync_dir(disk: &dyn Disk, dir: &Path) -> Result<(), FileError> {
    disk.sync_dir(dir).map_err(FileError::io(FileStep::SyncDir, dir))
}

/// Reads a whole file; returns `None` if it does not exist. Fails if it is longer than `bytes_max`.
pub(crate) fn read(disk: &dyn Disk, path: &Path, bytes_max: u64) -> Result<Option<Bytes>, FileError> {
    let file = if_exists(disk.open_read_only(path)).map_err(FileError::io(FileStep::Open, path))?;
    file.map(|file| read_open(&*file, path, bytes_max)).transpose()
}

/// Like [`read`], but for a file that is already open.
pub(crate) fn read_open(file: &dyn DiskFile, path: &Path, bytes_max: u64) -> Result<Bytes, FileError> {
    let found = file.size().map_err(FileError::io(FileStep::Read, path))?;
    let bytes = usize::try_from(found).ok().filter(|_| found <= bytes_max);
    let bytes = bytes.ok_or_else(|| FileError::damaged(path, Damage::BadLength { expected: bytes_max, found }))?;
    let mut buffer = file_buffer(bytes);
    buffer.resize(bytes, 0);
    let read = file.read_at(0, &mut buffer).map_err(FileError::io(FileStep::Read, path))?;
    buffer.truncate(read);
    Ok(buffer.into())
}
