//! Rolling to the next segment, and reserving disk space.
//!
//! Owns: when a segment is sealed, how the next one begins, reservations, and the background work. Never: waits for the
//! disk during an append if the background work has kept up.
//!
//! Invariant: a full disk leaves the log consistent. A sealed segment stays sealed, space that was reserved stays
//! reserved, and the next call tries again.

use std::ops::Range;
use std::sync::Arc;

use highwater_types::{LogIndex, Offset, Timestamp};

use super::append::framed_bytes;
use super::error::{AppendError, LogError, ReserveError};
use super::file_name::SegmentNumber;
use super::index::Index;
use super::manifest::SegmentEnd;
use super::map_cache::Slot;
use super::options::{APPEND_BYTES_MAX, LogOptions};
use super::segment::{Segment, read, write};
use super::segment_header::{FoundHeader, MEMBERSHIP_BYTES_MAX, SEGMENT_HEADER_BYTES_MIN, SegmentHeader};
use super::space::Space;
use super::writer::{Active, Prepared, Writer};
use super::{Inner, Log};
use crate::background::BackgroundTask;
use crate::disk::write_zeros;
use crate::entry::{EntryKind, NewEntry};
use crate::error::{FileError, FileStep};
use crate::locks::lock;

/// A task of the background work.
enum Job {
    Extend(Arc<Space>),
    Prepare(SegmentNumber),
    Index(Arc<Segment>),
    RaiseMark,
    Discard,
}

impl Log {
    /// Changes the layout of segments while the log is in use. The new size and age apply from the next reservation and
    /// the next call of [`Log::maintain`]. The interval of the index does not change.
    pub fn set_options(&self, options: LogOptions) {
        let mut writer = lock(&self.inner.writer);
        let index_interval_bytes = self.inner.options().index_interval_bytes;
        *write(&self.inner.options) = LogOptions { index_interval_bytes, ..options }.clamped();
        writer.is_limit_new = true;
        self.inner.announce(&mut writer);
    }

    /// Ensures that appends of `bytes` bytes in total need no new disk space; [`super::framed_bytes`] returns the size
    /// of one entry. Reservations do not add up: pass the total of everything that is not appended yet.
    ///
    /// # Errors
    /// When the disk is full, or the log's file cannot be opened; nothing was written then.
    pub fn reserve(&self, bytes: u64) -> Result<(), ReserveError> {
        let inner = &*self.inner;
        let mut writer = lock(&inner.writer);
        inner.flusher.poison().check()?;
        if writer.is_closed {
            return Err(ReserveError::Closed);
        }
        if bytes > APPEND_BYTES_MAX {
            return Err(ReserveError::TooLarge { bytes, bytes_max: APPEND_BYTES_MAX });
        }
        let is_limit_new = std::mem::take(&mut writer.is_limit_new);
        if let Some(active) = &mut writer.active {
            if is_limit_new {
                // Apply the new limit before the reservation is computed from it.
                active.limit = active.limit.min(inner.options().segment_bytes_max).max(active.position);
            }
            let limit = active.limit;
            // The part of the reservation that fits into this segment must not need new space either, even if the rest
            // goes to the next one.
            let wanted = (active.position + bytes).min(limit).max(active.position);
            inner.ensure(&active.space, wanted)?;
            inner.claim(&active.space, active.position..wanted)?;
        }
        if writer.active.as_ref().is_none_or(|active| active.position + bytes > active.limit) {
            inner.prepare(&mut writer, bytes)?;
            if let Some(prepared) = &writer.prepared {
                inner.claim(&prepared.space, 0..bytes + header_bytes(&writer))?;
            }
        }
        // A refused reservation must not keep a segment from being sealed, and so from retention.
        writer.recent.note_reservation(bytes);
        Ok(())
    }

    /// Seals the active segment if it is too old, gives back space and a mark that are no longer used, and closes files
    /// that were not used since the previous call. Call it regularly.
    ///
    /// # Errors
    /// When the log is closed or poisoned.
    pub fn maintain(&self, now: Timestamp) -> Result<(), LogError> {
        let inner = &*self.inner;
        let mut guard = lock(&inner.writer);
        let writer = &mut *guard;
        inner.check_open(writer)?;
        let age_ms_max = inner.options().segment_age_ms_max;
        let is_old = |active: &Active| now.ms_since(active.segment.header.created) >= age_ms_max;
        if writer.active.as_ref().is_some_and(is_old) && inner.reserve_in_next_segment(writer) {
            inner.seal_early(writer);
            inner.announce(writer);
        }
        inner.review_recycling(writer, now);
        writer.recent.begin_round();
        let shrunk = inner.shrink_if_idle(writer);
        writer.spaces().for_each(|space| space.file.close_if_unused());
        inner.request_background(writer);
        let recycles = writer.recycles;
        drop(guard);
        shrunk.iter().for_each(|(space, file)| space.discard_unallocated(&**file));
        if !recycles {
            inner.remove_spares();
        }
        inner.flusher.reserve.refill();
        inner.remove_unused_mark(now).map_err(|error| inner.refusal(error))
    }

    /// Returns the disk space that is allocated for later appends.
    pub fn preallocated_bytes(&self) -> u64 {
        let writer = lock(&self.inner.writer);
        writer.spaces().map(|space| space.allocated()).sum::<u64>().saturating_sub(writer.active_bytes())
    }

    /// Returns whether [`Log::maintain`] has nothing left to release: no open file, no unused space and no mark. Until
    /// the next append, it can only find the active segment too old.
    pub fn is_at_rest(&self) -> bool {
        let writer = lock(&self.inner.writer);
        let holds_files = writer.spaces().any(|space| space.is_recycled() || space.file.is_open());
        !holds_files
            && writer.spares.is_empty()
            && writer.marked_below.is_none()
            && self.inner.oversized(&writer, 0).is_empty()
    }
}

impl Inner {
    /// Returns the current options.
    pub(super) fn options(&self) -> LogOptions {
        read(&self.options).clone()
    }

    /// Ensures that the active segment has allocated space for `bytes` more. Starts a new segment if necessary.
    pub(super) fn make_room(
        &self,
        writer: &mut Writer,
        bytes: u64,
        first: LogIndex,
        now: Timestamp,
    ) -> Result<(), AppendError> {
        if let Some(active) = &writer.active
            && active.position + bytes <= active.limit
        {
            return self.ensure(&active.space, active.position + bytes);
        }
        self.prepare(writer, bytes)?;
        self.seal_active(writer);
        self.activate(writer, bytes, first, now)
    }

    /// Prepares the next segment for the room that the active one has left after `entries`, which may be reserved. Returns
    /// false if there is no space or no file descriptor for it.
    pub(super) fn prepare_early_roll(&self, writer: &mut Writer, entries: &[NewEntry]) -> Result<bool, AppendError> {
        let Some(active) = &writer.active else { return Ok(false) };
        let bytes = |entry: &NewEntry| framed_bytes(entry.payload.len());
        let room = active.limit.min(active.space.allocated()).saturating_sub(active.position);
        // A membership is repeated in the header of the next segment.
        let used = entries.iter().filter(|entry| entry.kind != EntryKind::Membership).map(bytes).sum();
        match self.prepare(writer, room.saturating_sub(used)) {
            Err(AppendError::NoSpace(_) | AppendError::NotOpened(_)) => Ok(false),
            prepared => prepared.map(|()| true),
        }
    }

    /// Continues in the segment of [`Self::prepare_early_roll`], and gives back the room in the active one.
    pub(super) fn roll_early(&self, writer: &mut Writer, first: LogIndex, now: Timestamp) -> Result<(), AppendError> {
        self.seal_early(writer);
        self.activate(writer, 0, first, now)
    }

    /// Ensures that a file is open, and that at least `bytes` bytes of it are allocated.
    fn ensure(&self, space: &Space, bytes: u64) -> Result<(), AppendError> {
        let file = space.open().map_err(AppendError::NotOpened)?;
        let mut options = self.options();
        if space.allocated() < bytes && !self.may_double(space) {
            options.allocate_bytes_max = options.allocate_bytes_min;
        }
        space.ensure(&*file, bytes, &options).map_err(|error| self.refusal(error))
    }

    /// Where allocated space is no guarantee, writes zeros to an unused range. The filesystem then either gives the file
    /// blocks of its own, or refuses now instead of at the append. The zeros replace zeros, so they need no sync.
    fn claim(&self, space: &Space, unused: Range<u64>) -> Result<(), AppendError> {
        if space.overwrites_in_place {
            return Ok(());
        }
        let file = space.open().map_err(AppendError::NotOpened)?;
        if !file.may_refuse_overwrite() {
            return Ok(());
        }
        write_zeros(&*file, unused).map_err(|error| self.refusal(FileError::io(FileStep::Write, &space.path)(error)))
    }

    /// Takes a file's next step from the allowance of the data directory, if that has so much.
    fn may_double(&self, space: &Space) -> bool {
        self.flusher.allowance.take(space.allocated().min(self.options().allocate_bytes_max))
    }

    /// Ensures that the file of the next segment exists, with space for its header and `bytes` more.
    pub(super) fn prepare(&self, writer: &mut Writer, bytes: u64) -> Result<(), AppendError> {
        match &writer.prepared {
            Some(prepared) => self.ensure(&prepared.space, bytes + header_bytes(writer)),
            None => self.prepare_new(writer, bytes).map(drop),
        }
    }

    /// Creates the file of the next segment, and returns the prepared file that it replaces.
    pub(super) fn prepare_new(&self, writer: &mut Writer, bytes: u64) -> Result<Option<Prepared>, AppendError> {
        let bytes = bytes + header_bytes(writer);
        // If the background work is creating a file right now, that file keeps its number and will be removed.
        let number = writer.unused_number();
        let space = self.create_space(number, bytes).map_err(|error| self.refusal::<AppendError>(error))?;
        Ok(writer.prepared.replace(Prepared { number, space: Arc::new(space) }))
    }

    fn create_space(&self, number: SegmentNumber, bytes: u64) -> Result<Space, FileError> {
        Space::create(
            &*self.disk,
            &self.flusher.open_files,
            number.segment_path(&self.dir).into(),
            bytes,
            &self.options(),
        )
    }

    /// Seals the active segment. Its index is written to a file later, the manifest in the next round.
    pub(super) fn seal_active(&self, writer: &mut Writer) {
        let Some(active) = writer.take_active() else { return };
        active.segment.seal();
        writer.sealed_bytes += active.position;
        if active.is_dirty {
            writer.unsynced.push(active.space.dirty());
        }

        writer.unindexed.push(active.segment);
        writer.is_manifest_due = true;
    }

    /// Makes the prepared file the active segment. Its header is written together with the first frames.
    fn activate(&self, writer: &mut Writer, bytes: u64, first: LogIndex, now: Timestamp) -> Result<(), AppendError> {
        let Some(Prepared { number, space }) = writer.prepared.take() else {
            return Err(self.flusher.poison().set("a log has no file for its next segment").into());
        };
        let header = SegmentHeader {
            key: self.key,
            number,
            base_index: first,
            base_offset: writer.next_offset,
            previous: writer.last,
            membership: writer.membership.clone(),
            created: now,
        };
        let encoded = header.encode();
        let position = encoded.bytes.len() as u64;
        let end = SegmentEnd {
            position,
            last: writer.last.unwrap_or_default(),
            next_offset: header.base_offset,
            max_timestamp: None,
            membership_position: None,
        };
        let options = self.options();
        // A reservation may exceed the segment size. The appends that it covers stay here if a new segment finds no disk
        // space.
        let limit = options.segment_bytes_max.max(space.allocated()).max(position + bytes);
        let found = FoundHeader { header, first_position: position, salt: encoded.salt };
        let mut segment = Segment::sealed(&self.disk, &space.path, found, end, options.index_interval_bytes);
        segment.map_bytes = limit;
        segment.written_from_offset = Offset::ZERO;
        segment.is_sealed = false.into();
        segment.index = Slot::new(Some(Index::default()));
        // A rewrite may have taken a higher number since the file was prepared.
        writer.next_segment = writer.next_segment.max(number.next());
        writer.is_manifest_due = true;
        writer.active = Some(Active {
            segment: Arc::new(segment),
            space,
            limit,
            position,
            last_point: 0,
            end: None,
            header: Some(encoded.bytes),
            is_dirty: false,
            zeroed_below: 0,
            copy: Vec::new(),
            synced_space: 0,
        });
        Ok(())
    }

    /// Queues the log for background work if there is any.
    pub(super) fn request_background(&self, writer: &mut Writer) {
        if !writer.is_background_due && self.next_job(writer).is_some() {
            writer.is_background_due = true;
            self.background.submit(self.me.clone());
        }
    }

    fn next_job(&self, writer: &Writer) -> Option<Job> {
        if writer.is_mark_due {
            return Some(Job::RaiseMark);
        }
        if !writer.stale_tails.is_empty() {
            return Some(Job::Discard);
        }
        if let Some(segment) = writer.unindexed.last() {
            return Some(Job::Index(Arc::clone(segment)));
        }
        let active = writer.active.as_ref().filter(|_| !writer.is_closed && !writer.recent.is_idle())?;
        let limit = self.options().segment_bytes_max.min(active.limit);
        let allocated = active.space.allocated();
        // Extend the file when less than a quarter of its space is free. A busy log then does not wait, and an idle one
        // takes no more space.
        if allocated < limit && allocated - active.position < allocated / 4 {
            return Some(Job::Extend(Arc::clone(&active.space)));
        }
        let is_next_due = writer.prepared.is_none() && writer.preparing.is_none() && active.position > limit / 2;
        is_next_due.then_some(Job::Prepare(writer.next_segment))
    }

    /// Runs one job without holding the writer's lock. Returns whether there was a job and it succeeded.
    fn do_next_job(&self) -> bool {
        let mut opened = None;
        let job = {
            let mut writer = lock(&self.writer);
            let job = self.next_job(&writer).filter(|_| self.flusher.poison().check().is_ok());
            writer.is_background_due = job.is_some();
            match &job {
                Some(Job::Prepare(number)) => writer.preparing = Some(*number),
                // If this fails, the next reservation reports it.
                Some(Job::Extend(space)) => opened = self.may_double(space).then(|| space.open().ok()).flatten(),
                _ => {}
            }
            job
        };
        let went_well = match job {
            None => return false,
            Some(Job::Index(segment)) => {
                segment.save_index();
                lock(&self.writer).unindexed.retain(|waiting| !Arc::ptr_eq(waiting, &segment));
                true
            }
            Some(Job::RaiseMark) => self.is_fine_ahead(self.raise_due_marks()),
            Some(Job::Discard) => {
                self.discard_stale_tails();
                true
            }
            Some(Job::Extend(space)) => {
                opened.is_some_and(|file| self.is_fine_ahead(space.extend(&*file, &self.options())))
            }
            Some(Job::Prepare(number)) => self.prepare_ahead(number),
        };
        if !went_well {
            // The next append queues the log again.
            lock(&self.writer).is_background_due = false;
        }
        went_well
    }

    fn prepare_ahead(&self, number: SegmentNumber) -> bool {
        let options = self.options();
        let step = options.allocate_bytes_max.min(options.segment_bytes_max);
        let create = || {
            self.create_space(number, if self.flusher.allowance.take(step) { step } else { options.allocate_bytes_min })
        };
        let created = self.recycle(number).transpose().unwrap_or_else(create);
        let mut writer = lock(&self.writer);
        writer.preparing = None;
        let space = match created {
            Ok(space) => Arc::new(space),
            // The folder of a closed log may be gone.
            Err(_) if writer.is_closed => return false,
            Err(error) => return self.is_fine_ahead(Err(error)),
        };
        if writer.prepared.is_none() && writer.next_segment == number && !writer.is_closed {
            writer.prepared = Some(Prepared { number, space });
        } else {
            // An append could not wait and created its own file, with a higher number.
            let _removed_by_the_next_open = self.disk.remove(&space.path);
        }
        true
    }

    /// Checks the result of work done in advance. A full disk is not an error yet; any other failure poisons the data
    /// directory.
    fn is_fine_ahead(&self, result: Result<(), FileError>) -> bool {
        result.inspect_err(|error| self.flusher.poison_unless_full(error)).is_ok()
    }
}

impl BackgroundTask for Inner {
    fn work(&self) {
        while self.do_next_job() {}
    }
}

/// Returns the maximum length of the next segment's header.
pub(super) fn header_bytes(writer: &Writer) -> u64 {
    let membership = writer.membership.as_ref().map_or(0, |(_, payload)| payload.len().min(MEMBERSHIP_BYTES_MAX));
    crate::frame::align((SEGMENT_HEADER_BYTES_MIN + membership) as u64)
}
