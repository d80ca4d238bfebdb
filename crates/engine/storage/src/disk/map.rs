//! Read-only memory maps of files, and the two calls of the C library that rustix lacks. Only this file and
//! `direct.rs` have `unsafe` code.
//!
//! Owns: creating a map, and owned slices that keep it alive. Never: writes through a map, makes a file shorter, or
//! reads pages ahead of demand.
//!
//! Invariants, which the log keeps and this module cannot check:
//! - A file that has a view never shrinks: a truncation sets a logical end in the manifest and starts a new segment. So
//!   this process never causes a SIGBUS by itself.
//! - Bytes inside a slice that was handed out are never written again: appends only write above them, and a file is
//!   recycled only when all its maps are gone.
#![allow(unsafe_code)] // the workspace denies it everywhere else

use std::fs::File;
use std::hint::black_box;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Once, Weak};

use bytes::Bytes;
use memmap2::{Mmap, MmapOptions, UncheckedAdvice};

use super::FileView;
use super::bus_error;
use super::residency::{Residency, Touched};

/// Smallest page size of the supported machines. Reading one byte in each of these touches every page.
const PAGE_BYTES: usize = 4096;

/// Installs a handler that names the file when a page of a map cannot be read, since SIGBUS alone would not.
fn explain_bus_errors() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let signal = rustix::process::Signal::BUS.as_raw();
        // SAFETY: a signal handler may only do what is safe in one. `report` makes system calls on memory of its own
        // stack, takes no lock, allocates nothing, does not panic, and never returns; `si_addr` reads the field that is
        // valid for this signal.
        let registered = unsafe {
            signal_hook_registry::register_sigaction(signal, |info| bus_error::report(info.si_addr().addr()))
        };
        if let Err(error) = registered {
            tracing::warn!(%error, "cannot install the handler that explains a SIGBUS");
        }
    });
}

/// Maps the first `bytes` bytes of `file`, whatever its current length. Pages that readers touch count in `residency`.
pub(super) fn map(file: &File, bytes: u64, residency: Arc<Residency>) -> io::Result<Arc<dyn FileView>> {
    let length = usize::try_from(bytes)
        .map_err(|_| io::Error::new(io::ErrorKind::InvalidInput, "the view is larger than the address space"))?;
    explain_bus_errors();
    // The length is explicit because memmap2 would otherwise use the file's current length, and a segment grows later.
    // SAFETY: a map is unsound if the file shrinks under it or if bytes behind a live `&[u8]` change. Segments never
    // shrink while a view exists, and handed-out ranges are never rewritten (see the module's invariants); the lock
    // file keeps a second broker out. Creating the map reads none of its bytes.
    let map = unsafe { MmapOptions::new().len(length).map(file) }?;
    let map = Arc::new(map);
    let touched = Arc::new(Touched::new(Arc::clone(&map)));
    residency.register(&touched);
    let bytes = Bytes::from_owner(SharedMap(Arc::clone(&map)));
    Ok(Arc::new(MapView { map, bytes, residency, touched }))
}

/// Removes the pages of a map from this process's page tables. The next access brings them back from the page cache.
pub(super) fn release_pages(map: &Mmap) {
    // SAFETY: the advice is unsafe because it discards the bytes of private or anonymous memory. This map is shared and
    // read-only, so its bytes are the file's, and a later access, also through an existing slice, reads the same bytes.
    let advised = unsafe { map.unchecked_advise(UncheckedAdvice::DontNeed) };
    if let Err(error) = advised {
        tracing::debug!(%error, "cannot release a map's pages");
    }
}

/// Has the kernel read a range from the disk. Returns whether it can do so.
#[cfg(target_os = "linux")]
fn populate(map: &Mmap, range: &Range<usize>) -> bool {
    let populated = map.advise_range(memmap2::Advice::PopulateRead, range.start, range.len());
    // Kernels before 5.14 do not support the advice. Any other error means that the range has nothing to read or that
    // reading it fails; a later read of the bytes reports that.
    !matches!(populated, Err(error) if error.kind() == io::ErrorKind::InvalidInput)
}

/// Only Linux has this advice.
#[cfg(not(target_os = "linux"))]
const fn populate(_map: &Mmap, _range: &Range<usize>) -> bool {
    false
}

/// A step of a write-back, with its flag for sync_file_range(2).
#[cfg(target_os = "linux")]
#[derive(Clone, Copy)]
pub(super) enum WriteBack {
    Await = 1,
    Start = 2,
}

/// Starts writing the dirty pages in a range of a file, or waits for those that are being written.
#[cfg(target_os = "linux")]
pub(super) fn write_back(file: &File, range: Range<u64>, step: WriteBack) -> io::Result<()> {
    use std::ffi::{c_int, c_uint};
    use std::os::fd::AsRawFd;

    unsafe extern "C" {
        fn sync_file_range(descriptor: c_int, offset: i64, bytes: i64, flags: c_uint) -> c_int;
    }
    // A length of 0 would stand for the rest of the file.
    if range.is_empty() {
        return Ok(());
    }
    let (offset, bytes) = (range.start.cast_signed(), (range.end - range.start).cast_signed());
    // SAFETY: sync_file_range(2) takes no pointer, and the borrow keeps the descriptor open.
    while unsafe { sync_file_range(file.as_raw_fd(), offset, bytes, step as c_uint) } != 0 {
        let error = io::Error::last_os_error();
        if error.kind() != io::ErrorKind::Interrupted {
            return Err(error);
        }
    }
    Ok(())
}

/// Returns the allocator's free memory to the system. The C library does that by itself only for memory at the end of a
/// heap. After thousands of partitions were closed, it would keep hundreds of megabytes between small blocks that are
/// still used. Takes a few milliseconds per hundred megabytes, during which other threads may wait for memory.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub fn give_back_free_memory() {
    unsafe extern "C" {
        fn malloc_trim(pad: usize) -> std::ffi::c_int;
    }
    // SAFETY: malloc_trim(3) may be called from any thread at any time, takes no pointer, and touches free memory only.
    let _was_any = unsafe { malloc_trim(0) };
}

/// Does nothing: other allocators return free memory by themselves.
#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
pub const fn give_back_free_memory() {}

/// The owner of the `Bytes`, so that the map lives as long as any slice of it.
struct SharedMap(Arc<Mmap>);

impl AsRef<[u8]> for SharedMap {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

#[derive(Debug)]
struct MapView {
    map: Arc<Mmap>,
    bytes: Bytes,
    residency: Arc<Residency>,
    touched: Arc<Touched>,
}

impl MapView {
    /// Cuts `range` to the view and converts it to `usize`.
    fn clamp(&self, range: &Range<u64>) -> Range<usize> {
        let bound = |position: u64| usize::try_from(position).map_or(self.bytes.len(), |at| at.min(self.bytes.len()));
        let start = bound(range.start);
        start..bound(range.end).max(start)
    }
}

impl FileView for MapView {
    fn slice(&self, range: Range<u64>) -> Bytes {
        let clamped = self.clamp(&range);
        assert_eq!(
            (clamped.start as u64, clamped.end as u64),
            (range.start, range.end),
            "a slice must lie inside its view"
        );
        self.bytes.slice(clamped)
    }

    fn users(&self) -> Weak<dyn Send + Sync> {
        Arc::<Mmap>::downgrade(&self.map)
    }

    fn will_touch(&self, range: Range<u64>) {
        let fresh = self.touched.touch(&self.clamp(&range));
        if fresh > 0 {
            self.residency.touch(fresh);
        }
    }

    fn populate(&self, range: Range<u64>) {
        let range = self.clamp(&range);
        if !range.is_empty() && !populate(&self.map, &range) {
            let slice = self.bytes.slice(range);
            for page in slice.chunks(PAGE_BYTES) {
                black_box(page.first());
            }
        }
    }
}
