//! Recycling: a busy log keeps the files of purged segments as spares, and writes its next segments over them. A sync
//! takes half as long on space that was written before (`docs/adr/010`).
//!
//! Owns: which files are kept, and for how long. Never: gives a file to another log, or reuses one that a reader or a
//! hard link can still see.
//!
//! A spare keeps its name, which the manifest no longer lists, so the next open removes it. Its old frames are invalid
//! under the header of the new segment (`docs/adr/011`).

use std::sync::Arc;

use highwater_types::Timestamp;

use super::segment::Segment;
use super::space::Space;
use super::writer::Writer;
use super::{Inner, SegmentNumber};
use crate::FileError;
use crate::disk::DiskFile as _;
use crate::locks::lock;

/// The limits on the spares of a log. One spare may be larger.
const SPARES_MAX: usize = 64;
const SPARE_BYTES_MAX: u64 = 512 << 20;

/// A log that takes longer to fill a segment does not recycle, because deleted records must leave the disk soon.
const FILL_MS_MAX: u64 = 60_000;

/// Nor does a log that had no append for this long.
const IDLE_MS: u64 = 1_000;

impl Inner {
    /// Keeps the file of a purged segment as a spare, or removes it.
    pub(super) fn keep_or_remove(&self, writer: &mut Writer, segment: &Arc<Segment>) {
        let has_room = writer.spares.len() < SPARES_MAX && writer.spare_bytes() + segment.readable() <= SPARE_BYTES_MAX;
        let bytes_max = self.options().segment_bytes_max;
        let fits = (bytes_max / 2..=bytes_max).contains(&segment.readable());
        if writer.recycles && fits && (has_room || writer.spares.is_empty()) {
            writer.spares.push(Arc::clone(segment));
        } else {
            self.remove_files(segment);
        }
    }

    /// Makes a spare the file of a new segment, if there is one that may be reused. Blocks.
    pub(super) fn recycle(&self, number: SegmentNumber) -> Result<Option<Space>, FileError> {
        let spare = {
            let mut writer = lock(&self.writer);
            // A discard that is still due would hit the new segment.
            if !writer.stale_tails.is_empty() {
                return Ok(None);
            }
            let is_free = |spare: &Arc<Segment>| Arc::strong_count(spare) == 1 && spare.unmap();
            let Some(place) = writer.spares.iter().position(is_free) else { return Ok(None) };
            writer.spares.remove(place)
        };
        let path = number.segment_path(&self.dir).into();
        let space = Space::recycle(&*self.disk, &self.flusher.open_files, &spare.path, path, &self.options());
        if matches!(space, Ok(Some(_))) {
            self.remove_file(&spare.header.number.index_path(&self.dir));
        } else {
            self.remove_files(&spare);
        }
        space
    }

    /// Decides whether the log recycles, and gives up recycled space that it is too slow to fill.
    pub(super) fn review_recycling(&self, writer: &mut Writer, now: Timestamp) {
        let quick = writer.active.as_ref().filter(|active| now.ms_since(active.segment.header.created) < FILL_MS_MAX);
        writer.recycles = quick.is_some_and(|active| active.space.overwrites_in_place) && self.idle_ms(now) < IDLE_MS;
        if quick.is_some() {
            return;
        }
        self.replace_prepared_if_recycled(writer);
        if writer.spaces().any(|space| space.is_recycled()) && self.reserve_in_next_segment(writer) {
            self.seal_recycled(writer);
        }
        self.announce(writer);
    }

    /// The file stays while the recent reservations have no other place: another program may take the space that it frees.
    fn replace_prepared_if_recycled(&self, writer: &mut Writer) {
        if !writer.prepared.as_ref().is_some_and(|prepared| prepared.space.is_recycled()) {
            return;
        }
        let replaced = match writer.recent.reserved() {
            0 => writer.prepared.take(),
            reserved => self.prepare_new(writer, reserved).ok().flatten(),
        };
        let _removed_by_the_next_open = replaced.map(|replaced| self.disk.remove(&replaced.space.path));
    }

    /// Seals the active segment if old frames follow its end.
    pub(super) fn seal_recycled(&self, writer: &mut Writer) {
        if writer.active.as_ref().is_some_and(|active| active.space.is_recycled()) {
            self.seal_active(writer);
        }
    }

    /// Frees the old frames behind the ends of sealed segments. Blocks.
    pub(super) fn discard_stale_tails(&self) {
        let tails: Vec<_> = {
            let mut writer = lock(&self.writer);
            // A file that was removed meanwhile has nothing left to free.
            writer.stale_tails.drain(..).filter_map(|(space, end)| Some((space.open().ok()?, space, end))).collect()
        };
        // A queued write may reach beyond the end, where it would need new space afterwards.
        if tails.iter().any(|(_, space, _)| space.file.has_queued_writes()) && self.flusher.write_queued().is_err() {
            return;
        }
        tails.iter().for_each(|(file, space, end)| space.discard_from(&**file, *end));
    }

    /// Removes all spares. Blocks.
    pub(super) fn remove_spares(&self) {
        let spares = {
            let mut writer = lock(&self.writer);
            let spares = std::mem::take(&mut writer.spares);
            self.publish(&writer);
            spares
        };
        spares.iter().for_each(|spare| self.remove_files(spare));
    }
}

impl Writer {
    pub(super) fn spare_bytes(&self) -> u64 {
        self.spares.iter().map(|spare| spare.readable()).sum()
    }
}
