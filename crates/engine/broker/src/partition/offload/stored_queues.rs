//! Chooses the state of the queues for the manifests of a partition. It is the newest one that [`UploadedUntil`] covers.
//!
//! Invariant: the retention of a tiered partition deletes no record for an ack that this state lacks, even on a full disk.
//!
//! [`UploadedUntil`]: crate::restore::UploadedUntil

use std::collections::BTreeMap;

use bytes::Bytes;
use highwater_groups::deletion::{Cause, waits_for};
use highwater_groups::queue::{GroupId, QueuesImage};
use highwater_tier::{Folder, TierError};
use highwater_types::{LogIndex, Offset};
use tokio::time::Instant;

use super::{Result, Round};
use crate::partition::ReadError;
use crate::restore::Pending;
use crate::runtime::blocking;

/// The queues of a partition at one moment.
#[derive(Debug, Default)]
struct Snapshot {
    /// `None` if it was read from the manifest of an earlier leader.
    revision: Option<LogIndex>,
    bytes: Bytes,
    /// The first offset that each queue needs in the log.
    needed_from: BTreeMap<GroupId, Offset>,
}

impl Snapshot {
    async fn of(image: QueuesImage) -> Result<Self> {
        let encode = move || Self {
            revision: image.revision(),
            bytes: image.revision().map_or_else(Bytes::new, |_| image.to_bytes()),
            needed_from: image.queues().map(|(group, queue)| (group.clone(), queue.first_in_log())).collect(),
        };
        Ok(blocking(encode).await.map_err(|_| ReadError::Stopped)?)
    }
}

/// The states of the queues that a leader stores, or will store.
#[derive(Debug, Default)]
pub(in crate::partition) struct StoredQueues {
    current: Option<Snapshot>,
    pending: Pending<(Instant, Snapshot)>,
    /// The revision and the time of the last snapshot.
    taken: Option<(LogIndex, Instant)>,
}

impl StoredQueues {
    /// Returns the revision of the state for the next manifest, if this leader has taken it.
    pub(super) fn revision(&self) -> Option<LogIndex> {
        self.current.as_ref()?.revision
    }

    /// Returns the first offset that a cause has to leave, because a restore would deliver it to one of these queues.
    pub(in crate::partition) fn held_from(&self, image: &QueuesImage, cause: Cause) -> Offset {
        let needed_from = |group| self.current.as_ref()?.needed_from.get(group).copied();
        let holding = image.queues().filter(|(_, queue)| waits_for(cause, queue.config().reader()));
        // A restore begins a group that the state lacks at the first record.
        holding.map(|(group, _)| needed_from(group).unwrap_or(Offset::ZERO)).min().unwrap_or(Offset::MAX)
    }
}

impl Round<'_> {
    /// Makes a snapshot current if the uploads of the cluster allow it, and takes the next one if that is due.
    pub(super) async fn advance_stored_queues(&mut self) -> Result<()> {
        let uploaded_until = self.given.uploaded_until;
        let stored = &mut self.given.progress.queues;
        if let Some((_, snapshot)) = stored.pending.take_ready(|(taken, _)| uploaded_until.covers(*taken)) {
            stored.current = Some(snapshot);
        }
        let last = stored.taken;
        let image = self.handle.queues.image();
        let Some(revision) = image.revision() else { return Ok(()) };
        if let Some((last_revision, last_at)) = last
            && (last_revision == revision || !self.is_due(&self.handle.reader.folder()?, Some(last_at)))
        {
            return Ok(());
        }
        let taken = self.handle.clock.instant();
        let snapshot = Snapshot::of(image).await?;
        let stored = &mut self.given.progress.queues;
        stored.pending.push((taken, snapshot));
        stored.taken = Some((revision, taken));
        Ok(())
    }

    /// Returns the encoded queues for a manifest in this folder.
    pub(super) async fn queues_to_store(&mut self, folder: &Folder) -> Result<Bytes> {
        let image = self.handle.queues.image();
        // The other topics outlive a deleted one, so its state waits for nothing.
        if self.is_last || image.revision().is_none() {
            return Ok(Snapshot::of(image).await?.bytes);
        }
        if let Some(current) = &self.given.progress.queues.current {
            return Ok(current.bytes.clone());
        }
        // Before that, a directory may be a bare mount point.
        folder.bucket().check_writable().await.map_err(TierError::from)?;
        let bytes = match folder.newest_manifest().await {
            Err(TierError::Damaged { .. }) => Bytes::new(),
            newest => newest?.unwrap_or_default().queues,
        };
        self.given.progress.queues.current = Some(Snapshot { bytes: bytes.clone(), ..Snapshot::default() });
        Ok(bytes)
    }
}
