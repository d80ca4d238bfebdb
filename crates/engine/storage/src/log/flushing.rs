//! The log's part of a flush round, and writing its manifest.
//!
//! Owns: what a round takes from the log, the order of manifests, and advancing the durable end. Never: releases an
//! append before the manifest that lists its segment is durable.

use std::collections::BTreeMap;
use std::io::IoSlice;
use std::sync::Arc;

use super::error::LogError;
use super::file_name::MANIFEST;
use super::manifest::{Manifest, SegmentFacts, Tail};
use super::writer::{Active, Flushed, NumberedManifest, Taken, Writer};
use super::{Inner, Log};
use crate::error::FileError;
use crate::flush::{DirtyFile, Flushable, Hold, OnDurable, PendingCopy, SMALL_WRITE_BYTES_MAX, WriteSize};
use crate::locks::lock;
use crate::log_key::LogKey;
use crate::planted::{Bug, is_planted};
use crate::poison::Poisoned;

impl Log {
    /// Holds the next flush round of all logs back, if that pays off and nobody else does. Call it before an append.
    pub fn hold_round(&self) -> Option<Hold> {
        self.inner.flusher.hold()
    }
}

impl Flushable for Inner {
    fn take_pending(&self, dirty: &mut Vec<DirtyFile>) -> Option<PendingCopy> {
        self.take(&mut lock(&self.writer), dirty)
    }

    fn take_small(&self) -> Option<PendingCopy> {
        let mut writer = lock(&self.writer);
        let may_pass = writer.taken.is_none() && writer.write_size() == WriteSize::Small;
        may_pass.then(|| self.take(&mut writer, &mut Vec::new()))?
    }

    fn write_metadata(&self) -> Result<(), FileError> {
        let manifest = lock(&self.writer).taken.as_mut().and_then(|taken| {
            taken.callbacks = release_too_early(Bug::AckBeforeManifest, std::mem::take(&mut taken.callbacks));
            taken.manifest.take()
        });
        manifest.map_or(Ok(()), |manifest| self.write_manifest(&manifest))
    }

    fn postpone(&self) -> bool {
        let mut writer = lock(&self.writer);
        let Some(taken) = writer.taken.take() else { return false };
        // The close writes the last manifest, and the folder may be deleted next. Nobody waits for the callbacks.
        if writer.is_closed {
            drop(writer);
            return false;
        }
        writer.pending.splice(..0, taken.callbacks);
        writer.is_manifest_due = true;
        !std::mem::replace(&mut writer.is_announced, true)
    }

    fn release(&self, outcome: Result<(), Poisoned>) {
        let mut writer = lock(&self.writer);
        let Some(&Taken { generation, mark, .. }) = writer.taken.as_ref() else { return };
        // After a truncation the entry at `mark` may no longer exist. The truncation has already set the durable end.
        if outcome.is_ok() && generation == writer.generation {
            writer.advance_flushed(mark);
            self.publish(&writer);
        }
        if let Some(active) = writer.active.as_ref().filter(|active| outcome.is_ok() && !active.is_dirty) {
            active.space.file.note_synced();
        }
        // Appends with a deferred sync join the callbacks until the last one was called, so that none overtakes.
        while let Some(taken) = writer.taken.as_mut().filter(|taken| !taken.callbacks.is_empty()) {
            let callbacks = std::mem::take(&mut taken.callbacks);
            drop(writer);
            callbacks.into_iter().for_each(|callback| callback(outcome.clone()));
            writer = lock(&self.writer);
        }
        writer.taken = None;
    }

    fn use_idle_time(&self) -> Result<(), FileError> {
        self.zero_ahead()
    }
}

/// Returns `callbacks`, or calls them now if the bug is injected.
fn release_too_early(bug: Bug, callbacks: Vec<OnDurable>) -> Vec<OnDurable> {
    if !is_planted(bug) {
        return callbacks;
    }
    callbacks.into_iter().for_each(|callback| callback(Ok(())));
    Vec::new()
}

impl Active {
    /// Adds the frames of an append, which take `bytes` with their padding, to the copy for the journal, or gives it up.
    pub(super) fn extend_copy(&mut self, frames: &[IoSlice<'_>], bytes: u64, bytes_max: u64) {
        let (is_whole, total) = (!self.is_dirty || !self.copy.is_empty(), self.copy.len() as u64 + bytes);
        // The first round of a segment always syncs it, for its header. Another sync may have covered later space.
        if total <= bytes_max && self.synced_space > 0 && self.position + bytes > self.synced_space {
            self.synced_space = self.synced_space.max(self.space.file.durable_space());
        }
        // A start has to be able to write the copy even if the disk is full by then.
        let fits = total <= bytes_max && self.position + bytes <= self.synced_space;
        let Some(total) = usize::try_from(total).ok().filter(|_| is_whole && fits) else {
            self.copy = Vec::new();
            return;
        };
        self.copy.reserve(total - self.copy.len());
        frames.iter().for_each(|part| self.copy.extend_from_slice(part));
        self.copy.resize(total, 0);
    }

    /// Returns whether these pending bytes make the log's next round slow.
    pub(super) const fn is_large(&self, pending_bytes: u64) -> bool {
        pending_bytes > SMALL_WRITE_BYTES_MAX && self.copy.is_empty()
    }

    fn take_copy(&mut self, key: LogKey) -> Option<PendingCopy> {
        let bytes = Some(std::mem::take(&mut self.copy)).filter(|bytes| !bytes.is_empty())?;
        let (segment, position) = (self.segment.header.number, self.position - bytes.len() as u64);
        Some(PendingCopy { key, segment, position, bytes, file: Arc::clone(&self.space.file) })
    }
}

impl Writer {
    /// Returns [`WriteSize::Small`] only if a copy covers everything that is pending.
    pub(super) fn write_size(&self) -> WriteSize {
        let has_copy = self.active.as_ref().is_some_and(|active| active.is_dirty && !active.copy.is_empty());
        let is_small = self.backlog.bytes <= SMALL_WRITE_BYTES_MAX;
        if has_copy && is_small && self.unsynced.is_empty() && !self.is_manifest_due && self.rate.may_pass() {
            WriteSize::Small
        } else if self.active.as_ref().is_some_and(|active| active.is_large(self.backlog.bytes)) {
            WriteSize::Large
        } else {
            WriteSize::Ordinary
        }
    }

    fn advance_flushed(&mut self, mark: Option<Flushed>) {
        let index = |flushed: Option<Flushed>| flushed.map(|flushed| flushed.id.index);
        if index(mark) > index(self.flushed) {
            self.flushed = mark;
        }
    }
}

impl Inner {
    fn take(&self, writer: &mut Writer, dirty: &mut Vec<DirtyFile>) -> Option<PendingCopy> {
        writer.is_announced = false;
        let mut files = std::mem::take(&mut writer.unsynced);
        dirty.extend_from_slice(&files);
        let mut copy = None;
        if let Some(active) = writer.active.as_mut().filter(|active| active.is_dirty) {
            active.is_dirty = false;
            files.push(active.space.dirty());
            copy = active.take_copy(self.key);
            if copy.is_none() {
                active.synced_space = active.space.allocated();
                dirty.push(active.space.dirty());
            }
        }
        let manifest = std::mem::take(&mut writer.is_manifest_due).then(|| self.number_manifest(writer));
        if self.options().deferred_sync.is_none() {
            self.flusher.copy_limit.note_write(writer.backlog.bytes);
        }
        writer.small_rounds.note(std::mem::take(&mut writer.backlog).bytes, !writer.pending.is_empty());
        writer.taken = Some(Taken {
            is_awaited: !writer.pending.is_empty() || manifest.is_some(),
            files,
            callbacks: release_too_early(Bug::AckBeforeSync, std::mem::take(&mut writer.pending)),
            generation: writer.generation,
            mark: writer.mark(),
            manifest,
        });
        copy
    }

    /// Creates the manifest of the current log. It must be written only after everything written so far is durable.
    pub(super) fn number_manifest(&self, writer: &mut Writer) -> NumberedManifest {
        let tail = if writer.active.is_some() { Tail::Open } else { Tail::Sealed };
        let segments = self.segments().iter().map(|segment| segment.facts()).collect();
        self.number_manifest_of(writer, segments, tail)
    }

    /// Creates the manifest of the log with these segments.
    pub(super) fn number_manifest_of(
        &self,
        writer: &mut Writer,
        segments: Vec<SegmentFacts>,
        tail: Tail,
    ) -> NumberedManifest {
        writer.manifests += 1;
        let manifest = Manifest {
            key: self.key,
            next_segment: writer.next_segment,
            purged: writer.purged,
            log_start: writer.log_start,
            // With segments, their headers and entries contain the membership.
            membership: writer.membership.clone().filter(|_| segments.is_empty()),
            segments,
            tail,
        };
        NumberedManifest { sequence: writer.manifests, manifest }
    }

    /// Writes a manifest, unless a later one was already written.
    pub(super) fn write_manifest(&self, numbered: &NumberedManifest) -> Result<(), FileError> {
        let mut written = lock(&self.manifest_written);
        if numbered.sequence > *written {
            let path = self.dir.join(MANIFEST);
            self.flusher.reserve.retry_when_full(|| numbered.manifest.write(&*self.disk, &path))?;
            *written = numbered.sequence;
        }
        Ok(())
    }

    /// Makes everything that was appended durable now. The next round calls the callbacks.
    pub(super) fn sync_now(&self, writer: &mut Writer) -> Result<(), Poisoned> {
        // Files that a running round has taken may not be durable yet.
        let taken = writer.taken.iter().flat_map(|taken| taken.files.iter().cloned());
        let mut files: BTreeMap<_, _> =
            writer.unsynced.iter().cloned().chain(taken).map(|dirty| (dirty.path, dirty.file)).collect();
        if let Some(active) = writer.active.as_ref().filter(|active| active.is_dirty) {
            let dirty = active.space.dirty();
            files.insert(dirty.path, dirty.file);
        }
        let files: Vec<_> = files.into_iter().map(|(path, file)| DirtyFile { path, file }).collect();
        self.flusher.sync_files(&files)?;
        // A round advances the durable end.
        self.announce(writer);
        writer.unsynced.clear();
        if let Some(active) = &mut writer.active {
            (active.is_dirty, active.copy) = (false, Vec::new());
        }
        Ok(())
    }

    /// Writes a manifest. A full disk changes nothing; any other failure poisons the directory.
    pub(super) fn write_manifest_now(&self, numbered: &NumberedManifest) -> Result<(), LogError> {
        self.write_manifest(numbered).map_err(|error| self.refusal(error))
    }
}
