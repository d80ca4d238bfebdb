//! Disk abstraction: the operations that the log needs, and what each one guarantees.
//!
//! It has two implementations. `os::OsDisk` makes all system calls of the data path. `sim::SimDisk` keeps pending and
//! durable bytes apart in memory, so that tests can cut the power between any two calls and inject faults from a seed.
//!
//! Both guarantee:
//! - Written bytes are readable at once, also through views created earlier. They are durable only after
//!   [`DiskFile::sync_data`] has returned `Ok`: for their file, or for any file after [`Disk::sync_filesystem`].
//! - A name (after create, rename or remove) is durable only after [`Disk::sync_dir`] of its folder.
//! - An error of a sync is final: pending data may be lost even if a later sync returns `Ok`. The caller must not retry
//!   (see `poison`).
//! - The implementation does not retry a failed call, except for an interrupted system call.

mod bus_error;
pub mod conformance;
#[cfg(target_os = "linux")]
mod direct;
#[cfg(target_os = "linux")]
mod linux;
mod map;
pub mod os;
mod residency;
pub mod sim;
mod sync_filesystem;
mod system_calls;
#[cfg(test)]
mod tests;

use std::fmt::Debug;
use std::io::{self, IoSlice};
use std::mem::MaybeUninit;
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::sync::{Arc, Weak};

use bytes::Bytes;

pub use self::system_calls::give_back_free_memory;

/// The unit in which a device reads, and fails to read.
pub(crate) const BLOCK_BYTES: usize = 4096;

/// A filesystem. Relative paths are relative to the current directory of the process.
pub trait Disk: Debug + Send + Sync + 'static {
    /// Creates a folder and its parents, durably. An existing folder is not an error.
    ///
    /// # Errors
    /// Errors of the operating system.
    fn create_dir_all(&self, dir: &Path) -> io::Result<()>;

    /// Creates a new folder in an existing one. The name is not durable yet.
    ///
    /// # Errors
    /// [`io::ErrorKind::AlreadyExists`] when the name is taken.
    fn create_dir(&self, dir: &Path) -> io::Result<()>;

    /// Returns the names in a folder, sorted, without `.` and `..`.
    ///
    /// # Errors
    /// [`io::ErrorKind::NotFound`] when the folder does not exist.
    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>>;

    /// Creates a new, empty file for reading and writing. The name is not durable yet.
    ///
    /// # Errors
    /// [`io::ErrorKind::AlreadyExists`] when the name is taken; never truncates a file.
    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>>;

    /// Opens a file for reading and writing.
    ///
    /// # Errors
    /// [`io::ErrorKind::NotFound`] when the file does not exist.
    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>>;

    /// Opens a file for reading only, for tools that inspect a directory that a server may be using.
    ///
    /// # Errors
    /// [`io::ErrorKind::NotFound`] when the file does not exist.
    fn open_read_only(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>>;

    /// Opens a file for reads that go to the device and leave the page cache as it is, if the filesystem allows that.
    ///
    /// # Errors
    /// [`io::ErrorKind::NotFound`] when the file does not exist.
    fn open_uncached(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.open_read_only(path)
    }

    /// Renames a file atomically and replaces a file that has the new name. Durable after [`Disk::sync_dir`].
    ///
    /// # Errors
    /// Errors of the operating system.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Removes a file's name. Views and open handles stay usable.
    ///
    /// # Errors
    /// [`io::ErrorKind::NotFound`] when the file does not exist.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Removes a folder with all its contents. A missing folder is not an error.
    ///
    /// # Errors
    /// Errors of the operating system.
    fn remove_dir_all(&self, dir: &Path) -> io::Result<()>;

    /// Makes the names in a folder durable.
    ///
    /// # Errors
    /// Final, as for every sync.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    /// Sends all pending data on the filesystem of `dir` to its device, also data of other processes (`syncfs`).
    ///
    /// It may still be in the volatile cache of the device: XFS flushes that only if it has metadata to write. The data is
    /// durable after the next [`DiskFile::sync_data`] of any file on the filesystem, even of an unchanged one.
    ///
    /// # Errors
    /// Final, as for every sync.
    fn sync_filesystem(&self, dir: &Path) -> io::Result<()>;

    /// Returns why direct writes would be slower than those through the page cache, or `None` if they are faster.
    fn obstacle_to_direct_writes(&self, _dir: &Path) -> Option<String> {
        None
    }

    /// Prepares new memory for direct writes.
    fn prepare_for_direct_writes(&self, _memory: &mut [MaybeUninit<u8>]) {}

    /// Sends the writes to the device together, past the page cache where possible, and waits for them. Keeps at most
    /// `queued_bytes_max` in the queue of the device, or else a single write. Like any write, they need a sync.
    ///
    /// The writes must not overlap, and nobody else may write to their files meanwhile.
    ///
    /// # Errors
    /// After an error, any part of any write may have been written.
    fn write_direct(&self, writes: &[DirectWrite], _queued_bytes_max: u64) -> Result<(), FailedWrite> {
        write_through_page_cache(writes)
    }

    /// Returns whether two existing folders are known to be on one filesystem.
    fn is_one_filesystem(&self, _dirs: [&Path; 2]) -> bool {
        true
    }

    /// Takes the lock on the file `path`, which is created if missing, until the result is dropped.
    ///
    /// # Errors
    /// [`io::ErrorKind::WouldBlock`] when this or another process already holds the lock.
    fn lock(&self, path: &Path) -> io::Result<Box<dyn DiskLock>>;

    /// Returns the space on the filesystem of `dir`.
    ///
    /// # Errors
    /// Errors of the operating system.
    fn space(&self, dir: &Path) -> io::Result<DiskSpace>;

    /// Returns the size of the blocks that a folder and the files in it take. `None` if that cannot be told.
    fn used_bytes(&self, _dir: &Path) -> Option<u64> {
        None
    }

    /// Names the memory that holds the pending data of `dir`. A process that finds the same name as an earlier one sees
    /// everything that this one wrote. `None` if that cannot be told.
    fn page_cache_id(&self, _dir: &Path) -> Option<String> {
        None
    }

    /// Takes all permissions on a folder from accounts other than its owner and its group. Returns whether they had any.
    ///
    /// # Errors
    /// Errors of the operating system.
    fn make_private(&self, _dir: &Path) -> io::Result<bool> {
        Ok(false)
    }
}

/// An open file. Several threads may use it, but only one thread at a time may write to a given range.
pub trait DiskFile: Debug + Send + Sync + 'static {
    /// Writes all of `slices`, one after another, starting at `position`. Makes one system call where the system allows
    /// it.
    ///
    /// # Errors
    /// After an error, any part may have been written.
    fn write_at(&self, position: u64, slices: &mut [IoSlice<'_>]) -> io::Result<()>;

    /// Reads into `buffer` from `position` on. Returns the number of bytes read, which is smaller than the buffer only
    /// at the end of the file.
    ///
    /// # Errors
    /// Errors of the operating system.
    fn read_at(&self, position: u64, buffer: &mut [u8]) -> io::Result<usize>;

    /// Reserves disk space for `range` and extends the file to its end; the new bytes read as zero. Afterwards a write
    /// inside `range` cannot fail for lack of space. Never makes a file shorter.
    ///
    /// # Errors
    /// [`io::ErrorKind::StorageFull`] when the disk is full; existing data is unchanged.
    fn allocate(&self, range: Range<u64>) -> io::Result<()>;

    /// Makes the written bytes and the length durable (`fdatasync`).
    ///
    /// # Errors
    /// Final, as for every sync.
    fn sync_data(&self) -> io::Result<()>;

    /// Returns the range of the written bytes whose write-back has not begun, if the file keeps track of it.
    fn unwritten(&self) -> Range<u64> {
        0..0
    }

    /// Has the disk begin with the written bytes in `range`, so that the next sync takes less time. Makes nothing durable.
    ///
    /// # Errors
    /// Final, as for every sync.
    fn start_write_back(&self, _range: Range<u64>) -> io::Result<()> {
        Ok(())
    }

    /// Waits for the write-back that has begun in `range`. Makes nothing durable.
    ///
    /// # Errors
    /// Final, as for every sync. It may concern any part of the file, and no sync reports it again.
    fn await_write_back(&self, _range: Range<u64>) -> io::Result<()> {
        Ok(())
    }

    /// Returns the length in bytes.
    ///
    /// # Errors
    /// Errors of the operating system.
    fn size(&self) -> io::Result<u64>;

    /// Returns a read-only view of the first `bytes` bytes. The view may extend beyond the current end of the file, but
    /// only bytes below that end may be read. The caller guarantees that the file never shrinks while a view exists.
    ///
    /// # Errors
    /// Errors of the operating system.
    fn map(&self, bytes: u64) -> io::Result<Arc<dyn FileView>>;

    /// Returns whether a write over written bytes takes no new space, and changes the file under one name only.
    fn overwrites_in_place(&self) -> bool {
        false
    }

    /// Returns whether a write to allocated space may find the disk full now. That happens on a filesystem with
    /// copy-on-write, for example if a snapshot shares the blocks of the file.
    fn may_refuse_overwrite(&self) -> bool {
        false
    }

    /// Returns the descriptor, set to direct I/O until the next read or write through this handle. `None` if the file
    /// has no direct I/O.
    fn direct_descriptor(&self) -> Option<BorrowedFd<'_>> {
        None
    }

    /// Returns whether the file has bytes in memory that the flusher has to write before a sync.
    fn has_queued_writes(&self) -> bool {
        false
    }

    /// Gives back the space of bytes that are no longer needed. The length stays. Best effort.
    fn discard(&self, _range: Range<u64>) {}
}

/// A write of whole blocks to allocated space.
#[derive(Clone, Debug)]
pub struct DirectWrite {
    pub file: Arc<dyn DiskFile>,
    /// A multiple of the block size, as are the address and the length of each part.
    pub position: u64,
    pub parts: Vec<Bytes>,
}

/// The first write of a list that has failed.
#[derive(Debug)]
pub struct FailedWrite {
    /// Its place in the list.
    pub nth: usize,
    pub error: io::Error,
}

impl DirectWrite {
    pub(crate) fn bytes(&self) -> u64 {
        self.parts.iter().map(|part| part.len() as u64).sum()
    }

    fn slices(&self) -> Vec<IoSlice<'_>> {
        self.parts.iter().map(|part| IoSlice::new(part)).collect()
    }

    pub(crate) fn through_page_cache(&self) -> io::Result<()> {
        self.file.write_at(self.position, &mut self.slices())
    }
}

fn write_through_page_cache(writes: &[DirectWrite]) -> Result<(), FailedWrite> {
    for (nth, write) in writes.iter().enumerate() {
        write.through_page_cache().map_err(|error| FailedWrite { nth, error })?;
    }
    Ok(())
}

pub(crate) static ZEROS: [u8; 256 * 1024] = [0; 256 * 1024];

/// Overwrites `range` of a file with zeros.
pub(crate) fn write_zeros(file: &dyn DiskFile, range: Range<u64>) -> io::Result<()> {
    let mut position = range.start;
    while position < range.end {
        let left = usize::try_from(range.end - position).unwrap_or(usize::MAX);
        let zeros = ZEROS.get(..left).unwrap_or(&ZEROS);
        file.write_at(position, &mut [IoSlice::new(zeros)])?;
        position += zeros.len() as u64;
    }
    Ok(())
}

/// A read-only view of a file.
pub trait FileView: Debug + Send + Sync + 'static {
    /// Returns the bytes of `range` as an owned slice that keeps the view alive. Does not copy if the view is a memory
    /// map.
    ///
    /// The caller guarantees that `range` lies below the end of the file and that its bytes no longer change.
    fn slice(&self, range: Range<u64>) -> Bytes;

    /// Announces that these bytes are about to be read through a slice. A slice may be much longer than the part that
    /// is read, so the memory accounting relies on this call.
    fn will_touch(&self, _range: Range<u64>) {}

    /// Reads `range` into memory, so that a later access does not wait for the disk. Best effort.
    fn populate(&self, range: Range<u64>);

    /// Returns a reference that is alive as long as this view or a slice of it can see a change of the file.
    fn users(&self) -> Weak<dyn Send + Sync>;
}

/// A lock that is held until it is dropped.
pub trait DiskLock: Debug + Send + Sync + 'static {}

/// A name in a folder.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DirEntry {
    /// The name without its folder. Bytes that are not UTF-8 appear as replacement characters.
    pub name: String,
    /// True for a folder.
    pub is_dir: bool,
}

/// Space of a filesystem, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// Bytes that this process can still use.
    pub free_bytes: u64,
    /// Size of the filesystem.
    pub total_bytes: u64,
}
