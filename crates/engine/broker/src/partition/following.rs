//! Makes the queues of a standby's partition follow those of its source, and releases them at a failover.
//!
//! The task of the queues decides nothing meanwhile, so these entries do not pass through it.

use bytes::Bytes;
use highwater_groups::deletion::Cause;
use highwater_groups::queue::erased::Erasure;
use highwater_groups::queue::{Change, QueueRecord, QueuesImage, limits, record};
use highwater_storage::EntryKind;
use highwater_types::{Offset, OffsetRange, Term};

use super::{DeleteError, MEMBER_NOTES, PartitionHandle, SAVED_MEMBER_NOTES, keys_beginning_with, restored};
use crate::runtime::blocking;

/// The size from which no further record joins an entry.
const ENTRY_BYTES: usize = 256 << 10;

impl PartitionHandle {
    /// Returns the end of the source's log while the queues follow those of another cluster.
    pub fn source_end(&self) -> Option<Offset> {
        self.queues.with_image(QueuesImage::source_end)
    }

    /// Returns the first offset whose record a queue group still needs.
    pub fn needed_by_queues(&self) -> Option<Offset> {
        let held_from = self.queues.with_image(|image| image.held_from(Cause::Freeing));
        (held_from < Offset::MAX).then_some(held_from)
    }

    /// Returns the committed state of the queues, for a standby.
    pub fn state_for_standby(&self) -> QueuesImage {
        self.queues.image()
    }

    /// Makes the queues like those of a source whose log has this end, and keeps clients from changing them.
    ///
    /// # Errors
    /// When an entry was not committed in this term. The queues are then between both states.
    pub async fn follow_queues(&self, term: Term, source: QueuesImage, source_end: Offset) -> Result<(), DeleteError> {
        let log_end = *self.reader.committed.borrow();
        self.follow(term, source_end, move |ours| ours.changes_toward(&source, log_end)).await
    }

    /// Takes only the new queues of such a source and what it has saved from its log, and finishes no message.
    ///
    /// # Errors
    /// When an entry was not committed in this term.
    pub async fn follow_saved_messages(
        &self,
        term: Term,
        source: QueuesImage,
        source_end: Offset,
    ) -> Result<(), DeleteError> {
        self.follow(term, source_end, move |ours| {
            [ours.saved_messages_of(&source), saved_members(ours, &source)].concat()
        })
        .await
    }

    /// Erases offsets for which a standby has no record, without waiting for the source's state.
    ///
    /// # Errors
    /// When an entry was not committed in this term.
    pub async fn follow_erasure(&self, term: Term, ranges: &[OffsetRange]) -> Result<(), DeleteError> {
        let erase = |ranges: &[OffsetRange]| {
            let erasure = Erasure { ranges: ranges.to_vec(), ..Erasure::default() };
            QueueRecord::of_partition(Change::Erased { erasure })
        };
        self.commit_all(term, payloads(ranges.chunks(limits::REQUEST_ERASED_MAX).map(erase))).await
    }

    async fn follow(
        &self,
        term: Term,
        source_end: Offset,
        changes_of: impl FnOnce(&QueuesImage) -> Vec<QueueRecord> + Send + 'static,
    ) -> Result<(), DeleteError> {
        let ours = self.queues.image();
        let changes = move || {
            let changes = changes_of(&ours);
            let following =
                Change::Following { source_end: ours.source_end().max(Some(source_end)), delivered_below: None };
            let is_needed = !changes.is_empty() || ours.source_end().is_none();
            payloads(is_needed.then(|| QueueRecord::of_partition(following)).into_iter().chain(changes))
        };
        self.commit_all(term, blocking(changes).await.map_err(|_| DeleteError::Stopped)?).await
    }

    /// Lets clients work on the queues, without the messages whose records were not copied. Those before
    /// `delivered_below` are delivered as repetitions.
    ///
    /// # Errors
    /// When an entry was not committed in this term. The queues may then still follow.
    pub async fn release_queues(
        &self,
        term: Term,
        lost: OffsetRange,
        delivered_below: Offset,
    ) -> Result<(), DeleteError> {
        let queues = self.queues.image();
        let mut records: Vec<_> = restored::endings(&queues, lost).collect();
        let released = Change::Following { source_end: None, delivered_below: Some(delivered_below) };
        records.push(QueueRecord::of_partition(released));
        self.commit_all(term, payloads(records.into_iter())).await
    }

    async fn commit_all(&self, term: Term, payloads: Vec<Bytes>) -> Result<(), DeleteError> {
        for payload in payloads {
            self.own_entries.commit(&self.reader, term, EntryKind::GroupDelta, payload).await?;
        }
        Ok(())
    }
}

/// Returns the records that save the new members of the source's sorted set. They go when its state is adopted.
fn saved_members(ours: &QueuesImage, source: &QueuesImage) -> Vec<QueueRecord> {
    let mut records = Vec::new();
    for (key, value) in source.notes().range(keys_beginning_with(MEMBER_NOTES)) {
        let saved: Bytes = [SAVED_MEMBER_NOTES].into_iter().chain(key.iter().skip(1).copied()).collect();
        if ours.notes().get(key).is_none() && ours.notes().get(&saved).is_none() {
            records.push(QueueRecord::of_partition(Change::Noted { notes: vec![(saved, Some(value.clone()))] }));
        }
    }
    records
}

fn payloads(records: impl Iterator<Item = QueueRecord>) -> Vec<Bytes> {
    let (mut payloads, mut entry, mut bytes) = (Vec::new(), Vec::new(), 0);
    for record in records {
        bytes += record::encode(std::slice::from_ref(&record)).len();
        entry.push(record);
        if bytes >= ENTRY_BYTES {
            payloads.push(record::encode(&std::mem::take(&mut entry)));
            bytes = 0;
        }
    }
    payloads.extend((!entry.is_empty()).then(|| record::encode(&entry)));
    payloads
}
