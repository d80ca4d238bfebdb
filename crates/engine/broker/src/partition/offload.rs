//! The work of a leader for the bucket: uploads, retention, the manifest, and deletions of objects; or the
//! copy of a compacted partition.
//!
//! Invariants:
//! - Readers use an object, and replicas remove segments for it, only when it is verified and listed by a committed entry.
//! - An object is deleted only when a committed entry has made it garbage or passed it, and a manifest without it is in the bucket.
//! - Retention moves the first offset by an entry, as a client's deletion does, so all replicas agree on it.

mod copy;
mod last;
mod listed;
mod manifest;
mod object;
mod retention;
mod stored_state;
mod upload;

use std::sync::Arc;
use std::time::Duration;

use highwater_metadata::TopicSettings;
use highwater_storage::EntryKind;
use highwater_tier::{Catalog, Change, Folder, Name, Step, TierError};
use highwater_types::{LogIndex, Offset, Term, wire};
use tokio::sync::Semaphore;
use tokio::time::Instant;

pub(super) use self::listed::SharedListed;
use self::stored_state::StoredState;
pub(crate) use self::upload::UPLOADS_BYTES_MAX;
use super::{DeleteError, PartitionHandle, ReadError};
use crate::planted::{self, Site};
use crate::restore::UploadedUntil;

/// With so many objects that could not be deleted, the catalog takes no further ones.
const GARBAGE_MAX: usize = 1_024;

/// The reason why a part of a round was not done. The next round tries again.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OffloadError {
    #[error(transparent)]
    Bucket(#[from] TierError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("the batch at offset {0} is damaged on disk, so it is not uploaded")]
    Damaged(Offset),
    #[error("the list of the partition's objects cannot be changed: {0}")]
    NotCommitted(#[from] DeleteError),
}

impl OffloadError {
    const fn is_damage_on_disk(&self) -> bool {
        matches!(self, Self::Damaged(_) | Self::Read(ReadError::Storage(highwater_storage::ReadError::Corrupt(_))))
    }
}

type Result<T> = std::result::Result<T, OffloadError>;

/// What a leader remembers between its rounds.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// The time until the next round. What cannot wait so long is uploaded in this one.
    pub(crate) pause: Duration,
    /// The time at which all records were last known to be uploaded. Without one, they may have waited for an earlier leader.
    uploaded_at: Option<Instant>,
    manifest: Option<manifest::Written>,
    stored: StoredState,
    /// When the bucket was last listed for objects that the catalog does not know, and those that are still to be deleted.
    swept_at: Option<Instant>,
    unlisted: Vec<Name>,
    copy: Option<copy::Copy>,
}

/// What a round is based on.
#[derive(Debug)]
pub(crate) struct Offload<'a> {
    pub(crate) settings: &'a TopicSettings,
    /// The revision of the metadata with these settings.
    pub(crate) metadata: Option<LogIndex>,
    /// False if the settings may be out of date.
    pub(crate) may_delete: bool,
    pub(crate) uploaded_until: UploadedUntil,
    /// The bytes of all uploads of the node.
    pub(crate) memory: &'a Semaphore,
    pub(crate) progress: &'a mut Progress,
}

struct Round<'a> {
    handle: &'a PartitionHandle,
    given: Offload<'a>,
    term: Term,
    /// The catalog after the last change of this round. It never has a change of a later leader.
    catalog: Arc<Catalog>,
    /// Set if the topic is deleted: everything is due, and nothing can be committed.
    is_last: bool,
}

impl PartitionHandle {
    /// Returns whether the bucket may have objects with records of this partition.
    pub(crate) fn has_objects(&self) -> bool {
        let catalog = self.reader.catalog.lock();
        !catalog.spans.is_empty() || !catalog.garbage.is_empty() || catalog.pending.is_some()
    }

    /// Returns the offset below which records can be uploaded now.
    pub(crate) fn end_for_upload(&self) -> Offset {
        self.reader.end_for_upload()
    }

    /// Does one round, with at most one upload of records. Returns whether another one should follow at once.
    pub(crate) async fn offload(&self, given: Offload<'_>) -> Result<bool> {
        planted::pass(Site::Offload, self.replica().group());
        self.as_leader(given, |mut round| async move {
            // With this, an upload in this round counts up to the present time.
            self.note_high_watermark();
            round.advance_stored_state().await?;
            let tiered = round.keep_tiered().await;
            Ok(round.keep_copy().await? | tiered?)
        })
        .await
    }

    /// Does only the first step of a round, which writes nothing to the bucket.
    pub(crate) async fn apply_tiered_retention(&self, given: Offload<'_>) -> Result<bool> {
        self.as_leader(given, |mut round| async move { Ok(round.is_tiered() && round.expire().await?) }).await
    }

    /// Runs some work for as long as this replica leads in the current term.
    async fn as_leader<'a, F>(&'a self, given: Offload<'a>, work: impl FnOnce(Round<'a>) -> F) -> Result<bool>
    where
        F: Future<Output = Result<bool>>,
    {
        let (led, catalog) = (self.leadership(), self.reader.catalog());
        if !led.serves_writes {
            return Ok(false);
        }
        let work = work(Round { handle: self, given, term: led.term, is_last: false, catalog });
        let mut leadership = self.leaderships();
        tokio::select! {
            biased;
            () = self.reader.stop.cancelled() => Ok(false),
            _ = leadership.wait_for(|now| now.term != led.term || !now.is_leader) => Ok(false),
            result = work => result,
        }
    }
}

impl Round<'_> {
    fn is_tiered(&self) -> bool {
        self.given.settings.tiering().is_some() || self.handle.has_objects()
    }

    async fn keep_tiered(&mut self) -> Result<bool> {
        if !self.is_tiered() {
            return Ok(false);
        }
        // A failure of one step must not keep the others from freeing space.
        let expired = self.expire().await;
        let uploaded = self.upload().await;
        let cleaned = self.store_manifest_and_clean().await;
        Ok(uploaded? | expired? | cleaned?)
    }

    /// Returns whether a change that came after this time has to be uploaded now.
    fn is_due(&self, folder: &Folder, since: Option<Instant>) -> bool {
        since.is_none_or(|since| folder.bucket().options().is_due(since.elapsed(), self.given.progress.pause))
    }

    async fn commit(&mut self, step: Step) -> Result<()> {
        let (reader, change) = (&self.handle.reader, Change { revision: self.catalog.revision, step });
        if self.is_last {
            Arc::make_mut(&mut self.catalog).apply(change);
            return Ok(());
        }
        let payload = wire::encode(highwater_tier::FORMAT, &change);
        self.handle.own_entries.commit(reader, self.term, EntryKind::Catalog, payload).await?;
        let mut expected = Catalog::clone(&self.catalog);
        expected.apply(change);
        // Another change came first or has followed, so this round no longer knows the state.
        self.catalog = Some(reader.catalog()).filter(|now| **now == expected).ok_or(DeleteError::OutcomeUnknown)?;
        Ok(())
    }
}
