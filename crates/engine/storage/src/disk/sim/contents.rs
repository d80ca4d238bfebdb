//! Bytes of one simulated file: the page cache, the cache of the device, the medium, and the pages that differ.
//!
//! Invariant: a page whose cached bytes differ from its durable bytes is in `dirty` (the next sync writes it) or in
//! `dropped` (a failed sync lost it: reads return it until the crash, but no sync will write it).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use super::random::Random;
use crate::maps::set;

/// Unit of the page cache and of a sync.
pub(super) const PAGE_BYTES: u64 = 4096;
const PAGE: usize = 4096;
/// Unit that the medium writes atomically: after a crash, a page may be partly written but a sector never is.
const SECTOR: usize = 512;

type Page = Arc<[u8; PAGE]>;

/// Pages by number; a missing page reads as zero.
#[derive(Clone, Debug, Default)]
struct Contents {
    pages: BTreeMap<u64, Page>,
    bytes: u64,
}

impl Contents {
    fn page_mut(&mut self, index: u64) -> &mut [u8; PAGE] {
        Arc::make_mut(self.pages.entry(index).or_insert_with(|| Arc::new([0; PAGE])))
    }

    /// Copies `bytes` in, without changing the length.
    fn copy_in(&mut self, mut position: u64, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let within = in_page(position);
            let (now, later) = bytes.split_at(bytes.len().min(PAGE - within));
            let (_, tail) = self.page_mut(position / PAGE_BYTES).split_at_mut(within);
            tail.split_at_mut(now.len()).0.copy_from_slice(now);
            position += now.len() as u64;
            bytes = later;
        }
    }

    /// Copies bytes out, regardless of the length.
    fn copy_out(&self, mut position: u64, mut buffer: &mut [u8]) {
        while !buffer.is_empty() {
            let within = in_page(position);
            let length = buffer.len().min(PAGE - within);
            let (now, later) = buffer.split_at_mut(length);
            match self.pages.get(&(position / PAGE_BYTES)) {
                Some(page) => now.copy_from_slice(page.split_at(within).1.split_at(length).0),
                None => now.fill(0),
            }
            position += length as u64;
            buffer = later;
        }
    }

    /// Sets the length. Bytes that are cut off read as zero if the file grows again.
    fn set_length(&mut self, bytes: u64) {
        if bytes < self.bytes {
            drop(self.pages.split_off(&bytes.div_ceil(PAGE_BYTES)));
            if let Some(last) = self.pages.get_mut(&(bytes / PAGE_BYTES)) {
                Arc::make_mut(last).split_at_mut(in_page(bytes)).1.fill(0);
            }
        }
        self.bytes = bytes;
    }
}

fn in_page(position: u64) -> usize {
    usize::try_from(position % PAGE_BYTES).unwrap_or(0)
}

/// Data for reverting the newest write.
#[derive(Debug)]
struct Undo {
    position: u64,
    written: u64,
    bytes_before: u64,
    pages_before: Vec<(u64, Option<Page>)>,
}

/// A file, independent of its name.
#[derive(Debug, Default)]
pub(super) struct FileData {
    live: Contents,
    durable: Contents,
    dirty: BTreeSet<u64>,
    dropped: BTreeSet<u64>,
    /// Dirty pages as the device has them in its volatile cache.
    in_device: BTreeMap<u64, Option<Page>>,
    /// Contents of each page on the medium before its newest sync.
    previous: BTreeMap<u64, Option<Page>>,
    /// Space is reserved from the start of the file up to this position.
    pub(super) reserved_bytes: u64,
    undo: Option<Undo>,
    /// Shared with the views of this boot.
    pub(super) before_crash: Arc<OnceLock<Self>>,
}

impl FileData {
    pub(super) fn bytes(&self) -> u64 {
        self.live.bytes
    }

    /// Returns how much more space the file needs to reach `end`.
    pub(super) fn more_bytes(&self, end: u64) -> u64 {
        end.next_multiple_of(PAGE_BYTES).saturating_sub(self.reserved_bytes)
    }

    fn reserve(&mut self, end: u64) {
        self.reserved_bytes = self.reserved_bytes.max(end.next_multiple_of(PAGE_BYTES));
    }

    pub(super) fn allocate(&mut self, end: u64) {
        self.reserve(end);
        self.live.bytes = self.live.bytes.max(end);
    }

    pub(super) fn write(&mut self, position: u64, bytes: &[u8]) {
        if bytes.is_empty() {
            return;
        }
        let end = position + bytes.len() as u64;
        let pages = position / PAGE_BYTES..end.div_ceil(PAGE_BYTES);
        self.undo = Some(Undo {
            position,
            written: bytes.len() as u64,
            bytes_before: self.live.bytes,
            pages_before: pages.clone().map(|index| (index, self.live.pages.get(&index).cloned())).collect(),
        });
        self.live.copy_in(position, bytes);
        self.dirty.extend(pages);
        self.allocate(end);
    }

    /// Reads up to the end of the file. Returns the number of bytes read.
    pub(super) fn read(&self, position: u64, buffer: &mut [u8]) -> usize {
        let there = self.live.bytes.saturating_sub(position);
        let length = usize::try_from(there).map_or(buffer.len(), |there| there.min(buffer.len()));
        self.live.copy_out(position, buffer.split_at_mut(length).0);
        length
    }

    /// Performs a successful sync.
    pub(super) fn sync(&mut self) {
        self.write_back();
        self.flush_device();
    }

    /// Performs this file's part of a successful `syncfs`. The length and the pages that it adds become durable. Overwritten
    /// pages only reach the cache of the device. Returns whether there are any.
    pub(super) fn write_back(&mut self) -> bool {
        self.undo = None;
        self.in_device = self.dirty.iter().map(|index| (*index, self.live.pages.get(index).cloned())).collect();
        let added = self.in_device.split_off(&self.durable.bytes.div_ceil(PAGE_BYTES));
        self.store(added);
        self.durable.set_length(self.live.bytes);
        !self.in_device.is_empty()
    }

    /// Makes the pages in the cache of the device durable.
    pub(super) fn flush_device(&mut self) {
        let pages = std::mem::take(&mut self.in_device);
        self.store(pages);
    }

    fn store(&mut self, pages: BTreeMap<u64, Option<Page>>) {
        for (index, page) in pages {
            // A later write has copied the page.
            if page.as_ref().map(Arc::as_ptr) == self.live.pages.get(&index).map(Arc::as_ptr) {
                self.dirty.remove(&index);
                self.dropped.remove(&index);
            }
            self.previous.insert(index, self.durable.pages.get(&index).cloned());
            set(&mut self.durable.pages, index, page);
        }
    }

    /// Performs a failed sync as Linux does: the pages then count as clean but are not on the medium.
    pub(super) fn sync_failed(&mut self) {
        self.undo = None;
        self.dropped.append(&mut self.dirty);
    }

    /// Lets the views keep the present bytes through a crash. A simulated process runs on for a moment, and a real one
    /// never sees its memory lose data.
    pub(super) fn detach_views(&mut self) {
        if Arc::strong_count(&self.before_crash) > 1 {
            std::mem::take(&mut self.before_crash).get_or_init(|| Self { live: self.live.clone(), ..Self::default() });
        }
    }

    /// Reverts the newest write from a random byte on.
    pub(super) fn tear(&mut self, random: &mut Random) {
        let Some(undo) = self.undo.take() else { return };
        let kept_end = undo.position + random.below(undo.written + 1);
        for (index, before) in undo.pages_before {
            let first = index * PAGE_BYTES;
            let keep = usize::try_from(kept_end.clamp(first, first + PAGE_BYTES) - first).unwrap_or(PAGE);
            let before = before.unwrap_or_else(|| Arc::new([0; PAGE]));
            let (_, torn) = self.live.page_mut(index).split_at_mut(keep);
            torn.copy_from_slice(before.split_at(keep).1);
        }
        self.live.bytes = undo.bytes_before.max(kept_end);
    }

    /// Ends the process. Pending data stays pending, and the kernel evicts the pages that a failed sync has dropped.
    pub(super) fn kill(&mut self) {
        self.undo = None;
        for index in self.dropped.extract_if(.., |index| !self.dirty.contains(index)) {
            set(&mut self.live.pages, index, self.durable.pages.get(&index).cloned());
        }
    }

    /// Cuts the power after all pending data was written.
    pub(super) fn crash_keeping_all(&mut self) {
        self.sync();
        self.lose_rest();
    }

    /// Cuts the power before any pending data was written.
    pub(super) fn crash_losing_all(&mut self) {
        self.dropped.append(&mut self.dirty);
        self.lose_rest();
    }

    /// Cuts the power after a random part of the pending data was written, in any order. Each sector is written with a
    /// probability of `per_million` in a million.
    pub(super) fn crash_keeping_some(&mut self, random: &mut Random, per_million: u32) {
        for index in std::mem::take(&mut self.dirty) {
            let mut live = self.live.pages.get(&index).map_or([0; PAGE], |page| **page);
            let durable = self.durable.pages.get(&index).map_or([0; PAGE], |page| **page);
            for (sector, old) in live.chunks_mut(SECTOR).zip(durable.chunks(SECTOR)) {
                if !random.chance(per_million) {
                    sector.copy_from_slice(old);
                }
            }
            set(&mut self.durable.pages, index, Some(Arc::new(live)));
            self.dropped.insert(index);
        }
        let grown = self.live.bytes.saturating_sub(self.durable.bytes);
        let length = match random.below(3) {
            0 => self.durable.bytes,
            1 => self.live.bytes,
            _ => self.durable.bytes + random.below(grown + 1),
        };
        // The medium may hold pages above a length that was not written. They are not visible.
        self.durable.bytes = self.durable.bytes.max(self.live.bytes);
        self.durable.set_length(length);
        self.lose_rest();
    }

    /// Resets the cached contents to those of the medium after a crash.
    fn lose_rest(&mut self) {
        self.undo = None;
        self.in_device.clear();
        for index in std::mem::take(&mut self.dropped) {
            set(&mut self.live.pages, index, self.durable.pages.get(&index).cloned());
        }
        self.live.set_length(self.durable.bytes);
        self.reserved_bytes = self.live.bytes.next_multiple_of(PAGE_BYTES);
    }

    /// Damages the medium: flips one bit of the byte at `position`.
    pub(super) fn flip_bit(&mut self, position: u64, bit: u8) {
        for contents in [&mut self.live, &mut self.durable] {
            let mut byte = [0];
            contents.copy_out(position, &mut byte);
            contents.copy_in(position, &byte.map(|byte| byte ^ (1 << (bit % 8))));
        }
    }

    /// Damages the medium: reverts the page at `position` to its contents before the newest sync, as if that write had
    /// been lost. Returns `false` if there are no such contents.
    pub(super) fn make_stale(&mut self, position: u64) -> bool {
        let index = position / PAGE_BYTES;
        let Some(previous) = self.previous.remove(&index) else { return false };
        set(&mut self.live.pages, index, previous.clone());
        set(&mut self.durable.pages, index, previous);
        true
    }

    /// Simulates damage by another program: truncates the file.
    pub(super) fn cut(&mut self, bytes: u64) {
        for contents in [&mut self.live, &mut self.durable] {
            let length = contents.bytes.min(bytes);
            contents.set_length(length);
        }
    }
}
