//! The disk of the operating system, with all system calls of the data path.
//!
//! Owns: implementing the guarantees of [`Disk`] with Linux system calls. Never: retries a failed call (except after
//! EINTR), or decides what an error means. Its only state is an open folder per filesystem (see `OsDisk::filesystems`),
//! the count of mapped pages that were touched, a buffer, and the kernel's queue for direct writes.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)] // files are touched here and nowhere else

use std::collections::HashMap;
use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, ErrorKind, IoSlice};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt as _, FileExt, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rustix::fs::{FallocateFlags, FlockOperation, OFlags};
use rustix::io::Errno;

use super::residency::Residency;
use super::{BLOCK_BYTES, DirEntry, Disk, DiskFile, DiskLock, DiskSpace, FileView, map, sync_filesystem, write_zeros};
use crate::files::if_exists;
use crate::locks::lock;
use crate::spare::Spare;

/// Maximum number of slices in one vectored write on Linux.
pub(crate) const SLICES_PER_WRITE_MAX: usize = 1024;
/// The unit in which `stat` counts blocks, on every filesystem.
const STAT_BLOCK_BYTES: u64 = 512;
/// The permissions of other accounts, which nothing gets: logs hold records, password hashes and the secrets of webhooks.
/// The umask decides about the group, which backups and some container platforms rely on.
const OTHERS: u32 = 0o007;
const DIR_MODE: u32 = 0o777 & !OTHERS;
const FILE_MODE: u32 = 0o666 & !OTHERS;

/// The disk of the operating system. Cheap to create; one instance per process is enough.
#[derive(Debug, Default)]
pub struct OsDisk {
    /// Folders through which a filesystem was synced. They stay open because the kernel reports a failed write-back
    /// once to each open file: a folder opened only for the call would miss an error that another process has already
    /// seen.
    filesystems: Mutex<HashMap<PathBuf, Arc<File>>>,
    residency: Arc<Residency>,
    /// Created for the first direct write, because a process that has one takes longer to exit.
    #[cfg(target_os = "linux")]
    direct_queue: std::sync::OnceLock<Option<Mutex<super::direct::Queue>>>,
}

impl OsDisk {
    /// Creates the disk of this machine.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the folder through which `dir`'s filesystem is synced, opened at the first call.
    fn filesystem(&self, dir: &Path) -> io::Result<Arc<File>> {
        let mut filesystems = self.filesystems.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(folder) = filesystems.get(dir) {
            return Ok(Arc::clone(folder));
        }
        let folder = Arc::new(File::open(dir)?);
        filesystems.insert(dir.to_owned(), Arc::clone(&folder));
        Ok(folder)
    }

    fn open_file(&self, options: &OpenOptions, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.wrap(options.open(path)?))
    }

    fn wrap(&self, file: File) -> Arc<dyn DiskFile> {
        Arc::new(OsFile::new(file, Arc::clone(&self.residency)))
    }
}

impl Disk for OsDisk {
    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        let create = || self.create_dir(dir);
        match create() {
            Ok(()) => {}
            // A process may have created the folder and been killed before the sync, so its name is synced again.
            Err(error) if error.kind() == ErrorKind::AlreadyExists && dir.is_dir() => {}
            Err(error) if error.kind() == ErrorKind::NotFound => {
                let parent = parent_of(dir).ok_or(error)?;
                self.create_dir_all(parent)?;
                create()?;
            }
            Err(error) => return Err(error),
        }
        match parent_of(dir).map_or(Ok(()), |parent| self.sync_dir(parent)) {
            // The parent belongs to another user and is not readable, so this process did not create the folder in it.
            Err(error) if error.kind() == ErrorKind::PermissionDenied => Ok(()),
            synced => synced,
        }
    }

    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        DirBuilder::new().mode(DIR_MODE).create(dir)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        let mut entries = Vec::new();
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            entries.push(DirEntry { name, is_dir: entry.file_type()?.is_dir() });
        }
        entries.sort();
        Ok(entries)
    }

    fn used_bytes(&self, dir: &Path) -> Option<u64> {
        let mut blocks = fs::metadata(dir).ok()?.blocks();
        for entry in fs::read_dir(dir).ok()? {
            blocks += if_exists(entry.ok()?.metadata()).ok()?.map_or(0, |file| file.blocks());
        }
        Some(blocks * STAT_BLOCK_BYTES)
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let file = OpenOptions::new().read(true).write(true).create_new(true).mode(FILE_MODE).open(path)?;
        #[cfg(target_os = "linux")]
        if let Err(error) = super::linux::turn_off_copy_on_write(&file) {
            // Some sandboxes refuse the call, and the file works as long as the disk has space.
            tracing::debug!(file = %path.display(), %error, "cannot turn off copy-on-write");
        }
        Ok(self.wrap(file))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.open_file(OpenOptions::new().read(true).write(true), path)
    }

    fn open_read_only(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.open_file(OpenOptions::new().read(true), path)
    }

    #[cfg(target_os = "linux")]
    fn open_uncached(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let (file, residency) = (File::open(path)?, Arc::clone(&self.residency));
        let is_direct = rustix::fs::fcntl_setfl(&file, OFlags::DIRECT).is_ok();
        let file = OsFile { is_direct, ..OsFile::new(file, residency) };
        // Some filesystems accept the flag and refuse the reads, or need larger blocks.
        match file.read_at(0, &mut [0]) {
            Err(error) if error.kind() == ErrorKind::InvalidInput => self.open_read_only(path),
            _ => Ok(Arc::new(file)),
        }
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        if_exists(fs::remove_dir_all(dir)).map(drop)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        File::open(dir)?.sync_all()
    }

    fn sync_filesystem(&self, dir: &Path) -> io::Result<()> {
        let folder = self.filesystem(dir)?;
        sync_filesystem::of(&folder)
    }

    #[cfg(target_os = "linux")]
    fn obstacle_to_direct_writes(&self, dir: &Path) -> Option<String> {
        super::linux::check_direct_writes(dir).err().map(|error| error.to_string())
    }

    #[cfg(not(target_os = "linux"))]
    fn obstacle_to_direct_writes(&self, _dir: &Path) -> Option<String> {
        Some("they need Linux".to_owned())
    }

    #[cfg(target_os = "linux")]
    fn prepare_for_direct_writes(&self, memory: &mut [std::mem::MaybeUninit<u8>]) {
        super::system_calls::advise_huge_pages(memory);
    }

    #[cfg(target_os = "linux")]
    fn write_direct(&self, writes: &[super::DirectWrite], queued_bytes_max: u64) -> Result<(), super::FailedWrite> {
        match self.direct_queue.get_or_init(|| super::direct::Queue::open().map(Mutex::new)) {
            Some(queue) => lock(queue).write(writes, queued_bytes_max),
            None => super::write_through_page_cache(writes),
        }
    }

    fn is_one_filesystem(&self, dirs: [&Path; 2]) -> bool {
        matches!(dirs.map(fs::metadata), [Ok(one), Ok(other)] if one.dev() == other.dev())
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn DiskLock>> {
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(false).mode(FILE_MODE).open(path)?;
        rustix::io::retry_on_intr(|| rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive))?;
        if let Some(dir) = parent_of(path) {
            // From now on no failed write-back of this filesystem is missed, see `filesystems`.
            self.filesystem(dir)?;
        }
        Ok(Box::new(OsLock { file }))
    }

    #[cfg(target_os = "linux")]
    fn page_cache_id(&self, dir: &Path) -> Option<String> {
        super::linux::page_cache_id(dir).ok()
    }

    fn make_private(&self, dir: &Path) -> io::Result<bool> {
        let mode = fs::metadata(dir)?.permissions().mode();
        let is_open = mode & OTHERS != 0;
        if is_open {
            fs::set_permissions(dir, Permissions::from_mode(mode & !OTHERS))?;
        }
        Ok(is_open)
    }

    fn space(&self, dir: &Path) -> io::Result<DiskSpace> {
        let status = rustix::fs::statvfs(dir)?;
        Ok(DiskSpace {
            free_bytes: status.f_bavail.saturating_mul(status.f_frsize),
            total_bytes: status.f_blocks.saturating_mul(status.f_frsize),
        })
    }
}

/// Returns the folder that holds `path`'s name: the current folder for a bare name, `None` for the root.
fn parent_of(path: &Path) -> Option<&Path> {
    match path.parent() {
        Some(parent) if parent.as_os_str().is_empty() => Some(Path::new(".")),
        parent => parent,
    }
}

#[derive(Debug)]
struct OsFile {
    /// Set if the file was opened with `O_DIRECT`.
    is_direct: bool,
    /// Set while `O_DIRECT` is on for direct writes. A second descriptor would halve the number of logs that can be open.
    writes_direct: Mutex<bool>,
    file: File,
    residency: Arc<Residency>,
}

impl OsFile {
    const fn new(file: File, residency: Arc<Residency>) -> Self {
        Self { is_direct: false, writes_direct: Mutex::new(false), file, residency }
    }

    /// Turns direct writes off, and keeps them off until the result is dropped.
    fn end_direct_writes(&self) -> io::Result<MutexGuard<'_, bool>> {
        let mut writes_direct = lock(&self.writes_direct);
        if *writes_direct {
            rustix::fs::fcntl_setfl(&self.file, OFlags::empty())?;
            *writes_direct = false;
        }
        Ok(writes_direct)
    }

    /// Reads whole blocks into aligned memory, as `O_DIRECT` demands, and copies the part that was asked for.
    fn read_direct(&self, position: u64, buffer: &mut [u8]) -> io::Result<usize> {
        static MEMORY: Spare = Spare::new();
        let skipped = usize::try_from(position % BLOCK_BYTES as u64).unwrap_or(0);
        let (start, length) = (position - skipped as u64, (skipped + buffer.len()).next_multiple_of(BLOCK_BYTES));
        let mut memory = MEMORY.take();
        memory.reserve_exact(length + BLOCK_BYTES);
        memory.resize(length + BLOCK_BYTES, 0);
        let shift = memory.as_ptr().addr().wrapping_neg() % BLOCK_BYTES;
        let blocks = memory.get_mut(shift..shift + length).unwrap_or_default();
        let filled = self.fill(start, blocks, BLOCK_BYTES)?;
        let copied = io::Read::read(&mut blocks.get(skipped..filled).unwrap_or_default(), buffer);
        MEMORY.put_back(memory);
        copied
    }

    /// Reads until the buffer is full or the file ends, which a part of a `unit` shows too.
    fn fill(&self, position: u64, buffer: &mut [u8], unit: usize) -> io::Result<usize> {
        let mut filled = 0_usize;
        while let Some(rest) = buffer.get_mut(filled..).filter(|rest| !rest.is_empty() && filled.is_multiple_of(unit)) {
            match self.file.read_at(rest, position + filled as u64) {
                Ok(0) => break,
                Ok(read) => filled += read,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(filled)
    }

    #[cfg(target_os = "linux")]
    fn write_back(&self, range: Range<u64>, step: super::system_calls::WriteBack) -> io::Result<()> {
        // Some sandboxes and filesystems lack the call.
        let lacks_it = [ErrorKind::Unsupported, ErrorKind::PermissionDenied, ErrorKind::InvalidInput];
        super::system_calls::write_back(&self.file, range, step)
            .or_else(|error| if lacks_it.contains(&error.kind()) { Ok(()) } else { Err(error) })
    }

    /// Reserves space on a filesystem that has no `fallocate`, by writing zeros. Only writes beyond the end of the
    /// file, where no other thread writes yet. The sync is needed because such a filesystem may notice a full disk only
    /// then.
    fn allocate_by_writing(&self, end: u64) -> io::Result<()> {
        write_zeros(self, self.size()?..end)?;
        self.sync_data()
    }
}

impl DiskFile for OsFile {
    fn write_at(&self, mut position: u64, mut slices: &mut [IoSlice<'_>]) -> io::Result<()> {
        let _stay_off = self.end_direct_writes()?;
        // Skip leading empty slices: writing nothing returns 0, which would look like a full disk.
        IoSlice::advance_slices(&mut slices, 0);
        while !slices.is_empty() {
            let batch = slices.get(..SLICES_PER_WRITE_MAX).unwrap_or(slices);
            match rustix::io::pwritev(&self.file, batch, position) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(written) => {
                    position += written as u64;
                    IoSlice::advance_slices(&mut slices, written);
                }
                Err(Errno::INTR) => {}
                Err(errno) => return Err(errno.into()),
            }
        }
        Ok(())
    }

    fn read_at(&self, position: u64, buffer: &mut [u8]) -> io::Result<usize> {
        let _stay_off = self.end_direct_writes()?;
        if self.is_direct { self.read_direct(position, buffer) } else { self.fill(position, buffer, 1) }
    }

    fn allocate(&self, range: Range<u64>) -> io::Result<()> {
        if range.is_empty() {
            return Ok(());
        }
        let length = range.end - range.start;
        // Mode 0 allocates real blocks, fills them with zeros, and extends the file to the end of the range. A sparse
        // file could run out of space at a later write, which must not happen.
        let allocate = || rustix::fs::fallocate(&self.file, FallocateFlags::empty(), range.start, length);
        match rustix::io::retry_on_intr(allocate) {
            // For example NFS before 4.2.
            Err(Errno::OPNOTSUPP) => self.allocate_by_writing(range.end),
            allocated => Ok(allocated?),
        }
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    #[cfg(target_os = "linux")]
    fn start_write_back(&self, range: Range<u64>) -> io::Result<()> {
        self.write_back(range, super::system_calls::WriteBack::Start)
    }

    #[cfg(target_os = "linux")]
    fn await_write_back(&self, range: Range<u64>) -> io::Result<()> {
        self.write_back(range, super::system_calls::WriteBack::Await)
    }

    fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    #[cfg(target_os = "linux")]
    fn overwrites_in_place(&self) -> bool {
        super::linux::overwrites_in_place(&self.file).unwrap_or(false)
    }

    #[cfg(target_os = "linux")]
    fn may_refuse_overwrite(&self) -> bool {
        super::linux::is_on_full_btrfs(&self.file).unwrap_or(false)
    }

    #[cfg(target_os = "linux")]
    fn direct_descriptor(&self) -> Option<std::os::fd::BorrowedFd<'_>> {
        let mut writes_direct = lock(&self.writes_direct);
        if !*writes_direct {
            rustix::fs::fcntl_setfl(&self.file, OFlags::DIRECT).ok()?;
            *writes_direct = true;
        }
        Some(std::os::fd::AsFd::as_fd(&self.file))
    }

    #[cfg(target_os = "linux")]
    fn discard(&self, range: Range<u64>) {
        let _best_effort = super::linux::discard(&self.file, range);
    }

    fn map(&self, bytes: u64) -> io::Result<Arc<dyn FileView>> {
        map::map(&self.file, bytes, Arc::clone(&self.residency))
    }
}

/// The lock lives as long as the open file; the kernel releases it when the process dies for any reason.
#[derive(Debug)]
struct OsLock {
    file: File,
}

impl DiskLock for OsLock {}

impl Drop for OsLock {
    fn drop(&mut self) {
        // A child process that another thread is starting shares the open file until its `exec`, and would keep the lock.
        let _closed_anyway = rustix::fs::flock(&self.file, FlockOperation::Unlock);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_accounts_get_no_access_to_new_data_and_lose_it_to_old_data() {
        let (disk, temporary) = (Arc::new(OsDisk::new()), tempfile::tempdir().unwrap());
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        let data = temporary.path().join("data");
        let open = || crate::data_dir::DataDir::open(disk.clone(), &data, Default::default()).unwrap();
        drop(open());
        for path in fs::read_dir(&data).unwrap().map(|entry| entry.unwrap().path()).chain([data.clone()]) {
            assert_eq!(mode(&path) & OTHERS, 0, "{}", path.display());
        }
        fs::set_permissions(data.join("logs"), Permissions::from_mode(0o755)).unwrap();
        drop(open());
        assert_eq!(mode(&data.join("logs")), 0o750);
    }

    #[test]
    fn a_lock_ends_although_its_file_is_shared() {
        let temporary = tempfile::tempdir().unwrap();
        let path = temporary.path().join("lock");
        let file = File::create(&path).unwrap();
        rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive).unwrap();
        let _of_a_child = file.try_clone().unwrap();
        drop(OsLock { file });
        OsDisk::new().lock(&path).unwrap();
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn logs_on_another_filesystem_are_synced_file_by_file() {
        let (data, logs) = (tempfile::tempdir().unwrap(), tempfile::tempdir_in("/dev/shm").unwrap());
        std::os::unix::fs::symlink(logs.path(), data.path().join("logs")).unwrap();
        let data = crate::data_dir::DataDir::open(Arc::new(OsDisk::new()), data.path(), Default::default()).unwrap();
        assert_eq!(data.flusher().counts().filesystem_syncs, 0);
        assert!(data.flusher().sync_whole_filesystem().is_err());
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_write_back_starts_for_a_file_and_reports_errors() {
        let file = |file| OsFile::new(file, Arc::default());
        file(tempfile::tempfile().unwrap()).start_write_back(0..1).unwrap();
        let error = file(File::open("/dev/null").unwrap()).await_write_back(0..1).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::NotSeekable);
    }

    #[test]
    fn space_is_reserved_where_the_filesystem_cannot_do_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let file = OpenOptions::new().read(true).write(true).create_new(true).open(&path).unwrap();
        let file = OsFile::new(file, Arc::default());
        file.write_at(0, &mut [IoSlice::new(b"kept")]).unwrap();
        for end in [600_000, 10] {
            file.allocate_by_writing(end).unwrap();
            let read = fs::read(&path).unwrap();
            assert_eq!((read.len(), &read[..4]), (600_000, &b"kept"[..]));
            assert!(read[4..].iter().all(|byte| *byte == 0));
        }
        assert!(file.file.metadata().unwrap().blocks() * 512 >= 600_000, "the space is taken");
    }
}
