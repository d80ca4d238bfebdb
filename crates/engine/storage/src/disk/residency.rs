//! Limits how much of the mapped files this process keeps in its page tables.
//!
//! Owns: counting the pages that readers touch through all maps, and releasing them when the count reaches a limit. The
//! kernel keeps the bytes in its page cache; the next access costs a minor fault. Without the limit, the resident size
//! of a process that reads its logs once would grow to the size of the logs.
//!
//! Never: changes the contents of a map. A slice stays valid while its pages are released.
//!
//! Invariant: between two releases a window counts once, however often readers return to it, so concurrent readers of
//! the same log do not use up the limit faster.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use memmap2::Mmap;

use super::system_calls::release_pages;

/// Bytes that the kernel maps around a fault of a cached page (`fault_around_bytes`).
pub(super) const WINDOW_BYTES: usize = 64 * 1024;

/// Bytes that the first window of a map counts for. Readers at the ends of a thousand logs touch a thousand windows, which
/// would otherwise release all maps twice for one batch of each.
const FIRST_WINDOW_BYTES: usize = 8 * 1024;

/// Number of windows per word of the bitmap.
const BITS: usize = 64;

/// Total of touched bytes at which all maps are released. Large enough that the faults are negligible compared with
/// moving the same number of bytes, small compared with the memory budget for requests.
const TOUCHED_BYTES_MAX: u64 = 32 * 1024 * 1024;

/// The maps of one disk, and how many bytes were touched since the last release.
#[derive(Debug, Default)]
pub(super) struct Residency {
    touched_bytes: AtomicU64,
    maps: Mutex<Vec<Weak<Touched>>>,
}

/// A map, and which of its windows were touched since the last release.
#[derive(Debug)]
pub(super) struct Touched {
    map: Arc<Mmap>,
    /// One bit per window.
    windows: Box<[AtomicU64]>,
    has_window: AtomicBool,
}

impl Touched {
    pub(super) fn new(map: Arc<Mmap>) -> Self {
        let windows = map.len().div_ceil(WINDOW_BYTES) + 1;
        let windows = (0..windows.div_ceil(BITS)).map(|_| AtomicU64::new(0)).collect();
        Self { map, windows, has_window: AtomicBool::new(false) }
    }

    /// Marks the windows of a range as touched. Returns the bytes that those count for that were not marked before.
    pub(super) fn touch(&self, range: &Range<usize>) -> usize {
        let windows = range.start / WINDOW_BYTES..=range.end / WINDOW_BYTES;
        let is_new = |window: &usize| {
            let (Some(word), bit) = (self.windows.get(window / BITS), 1 << (window % BITS)) else { return false };
            // The bit is usually set already. Then skip the write, because other threads read the same cache line.
            word.load(Ordering::Relaxed) & bit == 0 && word.fetch_or(bit, Ordering::Relaxed) & bit == 0
        };
        let bytes = windows.filter(is_new).count() * WINDOW_BYTES;
        let has_first = bytes > 0 && !self.has_window.swap(true, Ordering::Relaxed);
        if has_first { bytes - WINDOW_BYTES + FIRST_WINDOW_BYTES } else { bytes }
    }

    fn release(&self) {
        for word in &self.windows {
            word.store(0, Ordering::Relaxed);
        }
        self.has_window.store(false, Ordering::Relaxed);
        release_pages(&self.map);
    }
}

impl Residency {
    pub(super) fn register(&self, map: &Arc<Touched>) {
        let mut maps = self.maps.lock().unwrap_or_else(PoisonError::into_inner);
        // Remove dropped maps only when the list would grow, which keeps the average cost of a registration constant.
        if maps.len() == maps.capacity() {
            maps.retain(|map| map.strong_count() > 0);
        }
        maps.push(Arc::downgrade(map));
    }

    /// Counts bytes that are touched for the first time since the last release, and releases all maps at the limit.
    pub(super) fn touch(&self, bytes: usize) {
        let bytes = bytes as u64;
        let touched_bytes = self.touched_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        if touched_bytes < TOUCHED_BYTES_MAX {
            return;
        }
        // If several threads pass the limit together, only one of them releases the maps.
        let mark = self.touched_bytes.compare_exchange(touched_bytes, 0, Ordering::Relaxed, Ordering::Relaxed);
        if mark.is_ok() {
            let maps = self.maps.lock().unwrap_or_else(PoisonError::into_inner);
            maps.iter().filter_map(Weak::upgrade).for_each(|map| map.release());
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::disallowed_methods)]

    use std::path::Path;

    use super::*;
    use crate::disk::Disk as _;
    use crate::disk::os::OsDisk;

    /// Returns the resident bytes of the map of `path`, as counted by the kernel.
    fn resident_bytes(path: &Path) -> u64 {
        let maps = std::fs::read_to_string("/proc/self/smaps").unwrap();
        let of_file = maps.lines().skip_while(|line| !line.ends_with(path.to_str().unwrap()));
        let rss = of_file.into_iter().find_map(|line| line.strip_prefix("Rss:")).unwrap();
        rss.trim().trim_end_matches(" kB").parse::<u64>().unwrap() * 1024
    }

    #[test]
    fn a_window_counts_once_until_all_are_released() {
        let map =
            Touched::new(Arc::new(memmap2::MmapMut::map_anon(10 * WINDOW_BYTES).unwrap().make_read_only().unwrap()));
        assert_eq!(map.touch(&(0..10)), FIRST_WINDOW_BYTES);
        assert_eq!(map.touch(&(5 * WINDOW_BYTES..7 * WINDOW_BYTES - 1)), 2 * WINDOW_BYTES);
        assert_eq!(map.touch(&(10..20)), 0, "a second read of the same window");
        assert_eq!(map.touch(&(0..10 * WINDOW_BYTES)), 8 * WINDOW_BYTES, "only windows that were not marked");
        map.release();
        assert_eq!(map.touch(&(0..10)), FIRST_WINDOW_BYTES);
    }

    #[test]
    fn reading_a_large_file_through_its_map_keeps_little_of_it_and_every_slice_valid() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("large");
        let bytes = 4 * TOUCHED_BYTES_MAX;
        std::fs::write(&path, vec![7; usize::try_from(bytes).unwrap()]).unwrap();
        let view = OsDisk::new().open(&path).unwrap().map(bytes).unwrap();

        let held = view.slice(0..1_000_000);
        view.will_touch(0..1_000_000);
        for position in (0..bytes).step_by(1 << 20) {
            let slice = view.slice(position..bytes).slice(..1 << 20);
            view.will_touch(position..position + (1 << 20));
            assert!(slice.iter().all(|byte| *byte == 7));
        }
        assert!(held.iter().all(|byte| *byte == 7), "released pages are loaded again");
        let resident = resident_bytes(&path);
        assert!(resident <= 2 * TOUCHED_BYTES_MAX, "{resident} of {bytes} bytes are resident");
    }
}
