//! Chooses the queues and the first offset for the manifests of a partition. They are the newest that [`UploadedUntil`] covers,
//! because an ack or a deletion may follow a result that was written to another partition.
//!
//! Invariant: the bucket gets and keeps the records from that offset on, although clients no longer see the deleted ones.
//!
//! [`UploadedUntil`]: crate::restore::UploadedUntil

use bytes::Bytes;
use highwater_groups::queue::erased::Erasure;
use highwater_groups::queue::{Change, QueuesImage};
use highwater_tier::{Catalog, Folder, Manifest, TierError};
use highwater_types::{LogIndex, Offset, OffsetRange};
use tokio::time::Instant;

use super::{Result, Round};
use crate::partition::{ReadError, restored};
use crate::restore::Pending;
use crate::runtime::blocking;

/// Tells one state of a partition from another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Version {
    /// `None` without queues, or if they were read from the manifest of an earlier leader.
    queues: Option<LogIndex>,
    log_start: Offset,
}

/// The state of a partition at one moment.
#[derive(Debug)]
struct Snapshot {
    version: Version,
    queues: Bytes,
}

/// The states that a leader stores, or will store.
#[derive(Debug, Default)]
pub(super) struct StoredState {
    current: Option<Snapshot>,
    pending: Pending<(Instant, Snapshot)>,
    /// The version and the time of the last snapshot.
    taken: Option<(Version, Instant)>,
    /// The erased offsets that an object has no record for, each with the time of its upload. An earlier snapshot may lack
    /// these erasures, and a restored stream would then count the offsets as entries.
    absent: Vec<(Instant, OffsetRange)>,
}

impl StoredState {
    /// Returns the revision of the queues for the next manifest, if this leader has taken them.
    pub(super) fn queues_revision(&self) -> Option<LogIndex> {
        self.current.as_ref()?.version.queues
    }
}

impl Round<'_> {
    /// Makes a snapshot current if the uploads of the cluster allow it, and takes the next one if that is due.
    pub(super) async fn advance_stored_state(&mut self) -> Result<()> {
        let Ok(folder) = self.handle.reader.folder() else { return Ok(()) };
        let uploaded_until = self.given.uploaded_until;
        let stored = &mut self.given.progress.stored;
        if let Some((taken, snapshot)) = stored.pending.take_ready(|(taken, _)| uploaded_until.covers(*taken)) {
            stored.current = Some(snapshot);
            stored.absent.retain(|(uploaded, _)| *uploaded >= taken);
        }
        let last = stored.taken;
        // The queues are read after the first offset, so they have the copies of the unfinished messages below it.
        let log_start = self.handle.reader.log_start();
        let image = self.handle.queues.image();
        let version = Version { queues: image.revision(), log_start };
        if let Some((last_version, last_at)) = last
            && (last_version == version || !self.is_due(&folder, Some(last_at)))
        {
            return Ok(());
        }
        let taken = self.handle.clock.instant();
        let snapshot = Snapshot { version, queues: encode(image).await? };
        let stored = &mut self.given.progress.stored;
        stored.pending.push((taken, snapshot));
        stored.taken = Some((version, taken));
        Ok(())
    }

    /// Takes the state from the last manifest in a folder, unless one is current.
    pub(super) async fn load_stored_state(&mut self, folder: &Folder) -> Result<()> {
        if self.is_last || self.given.progress.stored.current.is_some() {
            return Ok(());
        }
        let Manifest { log_start, queues, .. } = last_manifest(folder).await?;
        self.given.progress.stored.current = Some(Snapshot { version: Version { queues: None, log_start }, queues });
        Ok(())
    }

    /// Returns the first offset of a restore from these objects. It may be too low until the state is loaded.
    pub(super) fn stored_start(&self, catalog: &Catalog) -> Offset {
        let reader = &self.handle.reader;
        // The other topics outlive a deleted one, so its state waits for nothing.
        if self.is_last || !self.given.settings.is_uploaded() {
            return reader.log_start();
        }
        let local_start = reader.log.state().log_start;
        let reaches_disk = catalog.end() >= Some(local_start);
        let first = if reaches_disk { catalog.start().unwrap_or_default() } else { local_start };
        let available_from = first.max(catalog.complete_from);
        let stored = self.given.progress.stored.current.as_ref().map(|current| current.version.log_start);
        stored.unwrap_or_default().max(available_from).min(reader.log_start())
    }

    /// Notes the offsets that an uploaded object has no record for. Those that are not erased count as holes.
    pub(super) fn note_absent(&mut self, absent: Vec<OffsetRange>) {
        let now = self.handle.clock.instant();
        let erased = self.handle.erased();
        let trimmed = OffsetRange::new(Offset::ZERO, erased.below());
        for range in absent {
            let parts = erased.ranges().within(range).chain([range.intersection(trimmed)]);
            self.given.progress.stored.absent.extend(parts.filter(|part| !part.is_empty()).map(|part| (now, part)));
        }
    }

    /// Returns the encoded queues for a manifest. The state must be loaded.
    pub(super) async fn stored_queues(&self) -> Result<Bytes> {
        let image = self.handle.queues.image();
        let stored = &self.given.progress.stored;
        let queues = match &stored.current {
            Some(current) if image.revision().is_some() => current.queues.clone(),
            _ => return encode(image).await,
        };
        if stored.absent.is_empty() {
            return Ok(queues);
        }
        let ranges = stored.absent.iter().map(|(_, range)| *range).collect();
        Ok(blocking(move || with_erased(queues, ranges)).await.map_err(|_| ReadError::Stopped)?)
    }
}

/// Queues that a later release has stored may be unreadable here, and stay as they are.
fn with_erased(queues: Bytes, ranges: Vec<OffsetRange>) -> Bytes {
    let Ok(mut image) = restored::decode_queues(&queues) else { return queues };
    restored::amend(&mut image, Change::Erased { erasure: Erasure { ranges, ..Erasure::default() } });
    image.to_bytes()
}

async fn encode(image: QueuesImage) -> Result<Bytes> {
    if image.revision().is_none() {
        return Ok(Bytes::new());
    }
    Ok(blocking(move || image.to_bytes()).await.map_err(|_| ReadError::Stopped)?)
}

/// Returns the manifest from which a new leader continues. It is empty if there is no usable one.
pub(super) async fn last_manifest(folder: &Folder) -> Result<Manifest> {
    // Before that, a directory may be a bare mount point.
    folder.bucket().check_writable().await.map_err(TierError::from)?;
    match folder.newest_manifest().await {
        Err(TierError::Damaged { .. }) => Ok(Manifest::default()),
        newest => Ok(newest?.unwrap_or_default()),
    }
}
