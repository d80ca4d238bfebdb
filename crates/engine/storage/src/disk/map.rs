//! Read-only memory maps of files.
//!
//! Owns: creating a map, and owned slices that keep it alive. Never: writes through a map, makes a file shorter, or
//! reads pages ahead of demand.
//!
//! Invariants, which the log keeps and this module cannot check:
//! - A file that has a view never shrinks: a truncation sets a logical end in the manifest and starts a new segment. So
//!   this process never causes a SIGBUS by itself.
//! - Bytes inside a slice that was handed out are never written again: appends only write above them, and a file is
//!   recycled only when all its maps are gone.

use std::fs::File;
use std::hint::black_box;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use memmap2::Mmap;

use super::residency::{Residency, Touched};
use super::{FileView, system_calls};

/// Smallest page size of the supported machines. Reading one byte in each of these touches every page.
const PAGE_BYTES: usize = 4096;

/// Maps the first `bytes` bytes of `file`, whatever its current length. Pages that readers touch count in `residency`.
pub(super) fn map(file: &File, bytes: u64, residency: Arc<Residency>) -> io::Result<Arc<dyn FileView>> {
    let length = usize::try_from(bytes)
        .map_err(|_| io::Error::new(io::ErrorKind::InvalidInput, "the view is larger than the address space"))?;
    let map = Arc::new(system_calls::map(file, length)?);
    let touched = Arc::new(Touched::new(Arc::clone(&map)));
    residency.register(&touched);
    let bytes = Bytes::from_owner(SharedMap(Arc::clone(&map)));
    Ok(Arc::new(MapView { map, bytes, residency, touched }))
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
