//! The replicated state of a partition: its producer table, the image of its queues, the offset below which its
//! records were deleted, its idempotency keys, and its transactions.
//!
//! The encoding, all numbers little endian. Without queues it is the producer table alone, which begins with its own
//! version, 1. Otherwise:
//!
//! | bytes | field |
//! |---|---|
//! | 1 | version = 2 |
//! | 4 | length of the producer table |
//! | as above | the producer table |
//! | the rest | the image of the queues |
//!
//! Once records were deleted, a head of its own precedes either of these two forms:
//!
//! | bytes | field |
//! |---|---|
//! | 1 | version = 3 |
//! | 8 | the offset below which records were deleted |
//! | the rest | one of the forms above |
//!
//! With idempotency keys, the version 4 and their table precede any of these three forms. With transactions, the
//! version 5, the length of their table in 4 bytes and the table precede all that. With gaps, the version 6 and their list
//! come before that, and with a catalog the version 7, its length in 4 bytes and the catalog come first.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::{BufMut, Bytes, BytesMut};
use highwater_groups::queue::{Change, QueueRecord, QueuesImage, record};
use highwater_groups::transaction::Transaction;
use highwater_storage::{Entry, EntryKind, file_buffer};
use highwater_tier::Catalog;
use highwater_types::OffsetRange;
use highwater_types::batch::{BatchHeader, Marker, has_counted_holes};
use highwater_types::{Offset, wire};

use super::deletions::{self, DeletedBelow};
use super::gaps::{Gaps, SharedGaps};
use super::idempotency_keys::{IdempotencyKeys, KeyEntry};
use super::open_since::OpenSince;
use super::producers::{ProducerLimits, Producers, codec};
use super::receipts;
use super::remote::SharedCatalog;
use super::seals::Seals;
use super::transactions::{self, SharedTransactions, Transactions};
use crate::decisions::SharedImage;
use crate::planted::{self, Site};
use crate::queues::SharedQueues;
use crate::raft::{ApplyError, FrozenState, GroupState, RestoreError};
use crate::state_memory::{Account, ImageCharges, Part};

/// The producer table, shared by the state machine, which changes it, and the writer, which reads it.
///
/// Locked only briefly, for a look-up or to apply a batch, and never across an await.
#[derive(Clone, Debug)]
pub(super) struct SharedProducers(Arc<Mutex<Producers>>);

impl SharedProducers {
    pub(super) fn new(limits: ProducerLimits) -> Self {
        Self(Arc::new(Mutex::new(Producers::new(limits))))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Producers> {
        // A panic while the lock was held left the table intact: every call changes it in its last step.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The idempotency keys, shared like the producer table.
pub(super) type SharedKeys = SharedImage<IdempotencyKeys>;

/// The version of a state that includes queues.
const VERSION_WITH_QUEUES: u8 = 2;
/// The version of a state that includes a deletion offset.
const VERSION_WITH_DELETIONS: u8 = 3;
/// The version of a state that includes idempotency keys.
const VERSION_WITH_KEYS: u8 = 4;
/// The version of a state that includes transactions.
const VERSION_WITH_TRANSACTIONS: u8 = 5;

/// The version of a state that includes gaps.
const VERSION_WITH_GAPS: u8 = 6;
/// The version of a state that includes a catalog.
const VERSION_WITH_CATALOG: u8 = 7;

/// Up to this size, encoding costs less than the copy that the next entry would have to make of a frozen queue.
const ENCODED_AT_ONCE_BYTES: usize = 64 << 10;

/// A partition as a [`GroupState`].
#[derive(Debug)]
pub(super) struct PartitionState {
    producers: SharedProducers,
    queues: SharedQueues,
    deleted_below: DeletedBelow,
    keys: SharedKeys,
    transactions: SharedTransactions,
    gaps: SharedGaps,
    catalog: SharedCatalog,
    /// `None` where the state is only decoded.
    open_since: Option<OpenSince>,
    seals: Option<Seals>,
    /// Follows from the notes, so that a batch need not lock them.
    has_waiting_receipts: bool,
    /// The partition's name in log messages.
    name: String,
    memory: Account,
    queue_memory: ImageCharges,
    limits: ProducerLimits,
}

impl PartitionState {
    pub(super) fn new(
        producers: SharedProducers,
        queues: SharedQueues,
        deleted_below: DeletedBelow,
        limits: ProducerLimits,
    ) -> Self {
        Self {
            producers,
            queues,
            deleted_below,
            keys: SharedKeys::default(),
            transactions: SharedTransactions::default(),
            gaps: SharedGaps::default(),
            catalog: SharedCatalog::default(),
            open_since: None,
            seals: None,
            has_waiting_receipts: false,
            name: String::new(),
            memory: Account::default(),
            queue_memory: ImageCharges::default(),
            limits,
        }
    }

    pub(super) fn keys(&self) -> SharedKeys {
        self.keys.clone()
    }

    pub(super) fn transactions(&self) -> SharedTransactions {
        self.transactions.clone()
    }

    pub(super) fn gaps(&self) -> SharedGaps {
        self.gaps.clone()
    }

    pub(super) fn catalog(&self) -> SharedCatalog {
        self.catalog.clone()
    }

    pub(super) fn named(self, name: &str) -> Self {
        Self { name: name.to_owned(), ..self }
    }

    pub(super) fn timed(self, open_since: OpenSince) -> Self {
        Self { open_since: Some(open_since), ..self }
    }

    pub(super) fn sealed_by(self, seals: Seals) -> Self {
        Self { seals: Some(seals), ..self }
    }

    pub(super) fn counted(self, memory: Account) -> Self {
        let queue_memory = ImageCharges::new(&memory, &self.queues.lock());
        Self { memory, queue_memory, ..self }
    }

    fn count(&self, queues: &QueuesImage) {
        self.memory.set(Part::Kept, queues.kept_bytes());
        self.memory.set(Part::Results, queues.result_bytes());
    }

    fn change_producers(&self, change: impl FnOnce(&mut Producers)) {
        let mut producers = self.producers.lock();
        change(&mut producers);
        self.memory.set(Part::Producers, producers.bytes());
    }

    fn apply_to_queues(&mut self, entry: &Entry, records: &[QueueRecord]) {
        let mut queues = self.queues.lock();
        if queues.replay_entry(entry.id.index, records) {
            queues.count_saved_in_log(entry.base_offset, records);
            self.count(&queues);
            self.queue_memory.update(&queues, records.iter().map(|record| &record.group));
        }
        if records.iter().any(|record| matches!(record.change, Change::Erased { .. })) {
            self.deleted_below.follow(queues.erased());
        }
        if records.iter().any(|record| matches!(record.change, Change::Noted { .. } | Change::Following { .. })) {
            self.seals.iter().for_each(|seals| seals.follow(&queues));
            self.has_waiting_receipts = receipts::are_waiting(&queues);
        }
    }

    /// Splits off the gaps.
    fn split_gaps(bytes: &[u8]) -> Option<(Gaps, &[u8])> {
        match bytes.strip_prefix(&[VERSION_WITH_GAPS]) {
            Some(mut rest) => Some((Gaps::decode(&mut rest)?, rest)),
            None => Some((Gaps::default(), bytes)),
        }
    }

    /// Splits off a table that follows its version and its length.
    fn split_table<T: wire::Value + Default>(bytes: &[u8], version: u8, format: u8) -> Option<(T, &[u8])> {
        let Some(rest) = bytes.strip_prefix(&[version]) else { return Some((T::default(), bytes)) };
        let (table, rest) = split_counted(rest)?;
        Some((wire::decode(format, table).ok()?, rest))
    }

    /// Splits off the idempotency keys.
    fn split_keys(bytes: &[u8]) -> Option<(IdempotencyKeys, &[u8])> {
        match bytes.strip_prefix(&[VERSION_WITH_KEYS]) {
            Some(mut rest) => Some((IdempotencyKeys::decode(&mut rest)?, rest)),
            None => Some((IdempotencyKeys::default(), bytes)),
        }
    }

    /// Splits off the offset below which records were deleted.
    fn split_deletions(bytes: &[u8]) -> Option<(Offset, &[u8])> {
        match bytes {
            [VERSION_WITH_DELETIONS, rest @ ..] => {
                let (offset, rest) = rest.split_first_chunk::<8>()?;
                Some((Offset::new(u64::from_le_bytes(*offset))?, rest))
            }
            nothing_deleted => Some((Offset::ZERO, nothing_deleted)),
        }
    }

    fn parts(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
        match bytes {
            [VERSION_WITH_QUEUES, rest @ ..] => split_counted(rest),
            before_queues => Some((before_queues, &[])),
        }
    }

    /// Encodes everything that precedes the queues, and returns their image if there is one.
    fn encode_head(&self) -> (BytesMut, Option<QueuesImage>) {
        let mut out = BytesMut::new();
        if let Some(catalog) = Some(self.catalog.lock()).filter(|catalog| catalog.revision > 0) {
            put_counted(&mut out, VERSION_WITH_CATALOG, &wire::encode(highwater_tier::FORMAT, &*catalog));
        }
        if let Some(gaps) = Some(self.gaps.lock()).filter(|gaps| !gaps.all().is_empty()) {
            out.put_u8(VERSION_WITH_GAPS);
            gaps.encode(&mut out);
        }
        if let Some(table) = self.transactions.lock().to_bytes() {
            put_counted(&mut out, VERSION_WITH_TRANSACTIONS, &table);
        }
        planted::pass(Site::SaveState, &self.name);
        let keys = self.keys.lock();
        if !keys.is_empty() {
            out.put_u8(VERSION_WITH_KEYS);
            keys.encode(&mut out);
        }
        drop(keys);
        let deleted_below = self.deleted_below.get();
        if deleted_below != Offset::ZERO {
            out.put_u8(VERSION_WITH_DELETIONS);
            out.put_u64_le(deleted_below.get());
        }
        let producers = codec::encode(&self.producers.lock());
        // The clone shares its data, so the lock is not held while the queues are encoded.
        let queues = self.queues.lock().clone();
        if queues.revision().is_none() {
            out.put_slice(&producers);
            return (out, None);
        }
        put_counted(&mut out, VERSION_WITH_QUEUES, &producers);
        (out, Some(queues))
    }
}

/// Appends a part after its version and its length.
fn put_counted(out: &mut BytesMut, version: u8, part: &[u8]) {
    out.put_u8(version);
    out.put_u32_le(u32::try_from(part.len()).unwrap_or(u32::MAX));
    out.put_slice(part);
}

/// Splits off a part that follows its length.
fn split_counted(rest: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = rest.split_first_chunk::<4>()?;
    rest.split_at_checked(usize::try_from(u32::from_le_bytes(*length)).ok()?)
}

impl GroupState for PartitionState {
    fn apply(&mut self, entry: &Entry) -> Result<(), ApplyError> {
        let fails = |reason: String| ApplyError { id: entry.id, reason };
        match entry.kind {
            EntryKind::Data => {
                let header = BatchHeader::read(&entry.payload).map_err(|error| fails(error.to_string()))?;
                self.change_producers(|producers| producers.apply(entry.base_offset, &header));
                planted::pass(Site::Apply, &self.name);
                let crc = (!header.is_compacted()).then_some(header.crc);
                self.keys.lock().apply_batch(entry.id.term, crc, entry.base_offset);
                if std::mem::take(&mut self.has_waiting_receipts) {
                    let mut queues = self.queues.lock();
                    receipts::apply_batch(&mut queues, entry, crc).map_err(|error| fails(error.to_string()))?;
                    self.count(&queues);
                }
                let offsets = OffsetRange::new(entry.base_offset, entry.next_offset());
                match has_counted_holes(&header, &entry.payload) {
                    true => self.transactions.lock().add_sparse(offsets, header.record_count),
                    false => self.transactions.lock().add_batch(offsets, &header),
                }
                if header.is_gap() {
                    tracing::warn!(partition = self.name, missing_from = %offsets.start, continues_at = %offsets.end,
                        "acknowledged records may be missing after a power loss, a recovery, a restore or a failover");
                    self.gaps.lock().add(offsets);
                } else if header.is_control {
                    let unknown = || fails("unknown format of a marker; upgrade highwater".to_owned());
                    let marker = Marker::read(&entry.payload).ok_or_else(unknown)?;
                    self.transactions.lock().end(marker, entry.base_offset);
                    self.open_since.iter().for_each(|since| since.end(marker.producer));
                }
            }
            EntryKind::TransactionBegun => {
                let begun: Transaction =
                    wire::decode(transactions::FORMAT, &entry.payload).map_err(|error| fails(error.to_string()))?;
                self.open_since.iter().for_each(|since| since.begin(begun.producer.id));
                self.transactions.lock().begin(begun, entry.base_offset);
            }
            EntryKind::IdempotencyKey => {
                let unknown = || fails("unknown format of an idempotency key; upgrade highwater".to_owned());
                let key = KeyEntry::decode(&mut entry.payload.as_ref()).ok_or_else(unknown)?;
                let mut keys = self.keys.lock();
                keys.apply_key(entry.id.term, key);
                self.memory.set(Part::Keys, keys.bytes());
            }
            EntryKind::GroupDelta => {
                let records = record::decode(&entry.payload).map_err(|error| fails(error.to_string()))?;
                self.apply_to_queues(entry, &records);
            }
            EntryKind::RecordsDeleted => {
                let unknown = || fails("unknown format of a deletion entry; upgrade highwater".to_owned());
                self.deleted_below.advance(deletions::decode(&entry.payload).ok_or_else(unknown)?);
            }
            EntryKind::Catalog => {
                let change =
                    wire::decode(highwater_tier::FORMAT, &entry.payload).map_err(|error| fails(error.to_string()))?;
                Arc::make_mut(&mut self.catalog.lock()).apply(change);
            }
            other => return Err(fails(format!("a partition has no {other:?} entries"))),
        }
        Ok(())
    }

    fn encode(&self) -> Bytes {
        let (mut out, queues) = self.encode_head();
        if let Some(queues) = queues {
            out.put_slice(&queues.to_bytes());
        }
        out.freeze()
    }

    fn freeze(&self) -> FrozenState {
        let bytes = self.bytes();
        if bytes <= ENCODED_AT_ONCE_BYTES {
            return self.encode().into();
        }
        let (head, queues) = self.encode_head();
        let encode = move || queues.as_ref().map_or_else(Bytes::new, |it| it.to_bytes_in(file_buffer(bytes)));
        FrozenState::deferred(encode).with_prefix(head.freeze())
    }

    fn bytes(&self) -> usize {
        self.memory.bytes() + self.queue_memory.bytes()
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), RestoreError> {
        let fails = |reason: String| RestoreError { reason };
        let ends_early = || fails("the state of the partition is truncated".to_owned());
        let (catalog, bytes) =
            Self::split_table::<Catalog>(bytes, VERSION_WITH_CATALOG, highwater_tier::FORMAT).ok_or_else(ends_early)?;
        let (gaps, bytes) = Self::split_gaps(bytes).ok_or_else(ends_early)?;
        let (transactions, bytes) =
            Self::split_table::<Transactions>(bytes, VERSION_WITH_TRANSACTIONS, transactions::FORMAT)
                .ok_or_else(ends_early)?;
        let (keys, bytes) = Self::split_keys(bytes).ok_or_else(ends_early)?;
        let (deleted_below, bytes) = Self::split_deletions(bytes).ok_or_else(ends_early)?;
        let (producers, queues) = Self::parts(bytes).ok_or_else(ends_early)?;
        let table = codec::decode(producers, self.limits).map_err(|error| fails(error.to_string()))?;
        let queues = match queues {
            [] => QueuesImage::default(),
            bytes => QueuesImage::from_bytes(bytes).map_err(|error| fails(error.to_string()))?,
        };
        self.change_producers(|producers| *producers = table);
        planted::pass(Site::LoadState, &self.name);
        self.deleted_below.follow(queues.erased());
        self.seals.iter().for_each(|seals| seals.follow(&queues));
        self.has_waiting_receipts = receipts::are_waiting(&queues);
        self.count(&queues);
        self.queue_memory = ImageCharges::new(&self.memory, &queues);
        self.memory.set(Part::Keys, keys.bytes());
        *self.queues.lock() = queues;
        *self.keys.lock() = keys;
        *self.gaps.lock() = gaps;
        *self.catalog.lock() = Arc::new(catalog);
        self.open_since.iter().for_each(|since| since.restore(transactions.open().keys().copied()));
        *self.transactions.lock() = transactions;
        // The restored offset is never behind the one applied so far.
        self.deleted_below.advance(deleted_below);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use highwater_groups::queue::GroupId;
    use highwater_types::{EntryId, LogIndex, Term};

    use super::*;

    fn state() -> PartitionState {
        let limits = ProducerLimits::default();
        PartitionState::new(SharedProducers::new(limits), SharedQueues::default(), DeletedBelow::default(), limits)
    }

    fn delta(index: u64, payload: Bytes) -> Entry {
        let id = EntryId { term: Term::new(1), index: LogIndex::new(index) };
        Entry { id, kind: EntryKind::GroupDelta, base_offset: Offset::ZERO, record_count: 0, payload }
    }

    #[test]
    fn queues_come_back_with_the_producers_and_a_state_without_any_is_what_it_always_was() {
        let mut with_queues = state();
        let group = GroupId::new("mail").unwrap();
        let start = Offset::new(3).unwrap();
        let change = Change::Configured { config: Box::default(), start };
        let payload = record::encode(&[QueueRecord { group: group.clone(), change }]);
        with_queues.apply(&delta(7, payload)).unwrap();
        let bytes = with_queues.encode();
        assert_eq!(bytes.first(), Some(&VERSION_WITH_QUEUES));
        let mut restored = state();
        restored.restore(&bytes).unwrap();
        assert_eq!(*restored.queues.lock(), *with_queues.queues.lock());
        assert_eq!(restored.queues.lock().queue(&group).unwrap().start(), start);

        assert_eq!(state().encode(), codec::encode(&state().producers.lock()));
        restored.restore(&state().encode()).unwrap();
        assert_eq!(*restored.queues.lock(), QueuesImage::default(), "a state without queues removes the existing ones");
    }

    #[test]
    fn where_records_begin_comes_back_and_never_goes_back() {
        let mut deleted = state();
        let entry = |offset: u64| {
            let mut payload = vec![1];
            payload.extend(offset.to_le_bytes());
            Entry { kind: EntryKind::RecordsDeleted, ..delta(8, payload.into()) }
        };
        deleted.apply(&entry(12)).unwrap();
        deleted.apply(&entry(5)).unwrap();
        assert_eq!(deleted.deleted_below.get(), Offset::new(12).unwrap());
        let bytes = deleted.encode();
        assert_eq!(bytes[..9], [3, 12, 0, 0, 0, 0, 0, 0, 0]);
        assert_eq!(bytes[9..], state().encode(), "the rest does not depend on it");
        let mut restored = state();
        restored.restore(&bytes).unwrap();
        assert_eq!(restored.deleted_below.get(), Offset::new(12).unwrap());
        restored.restore(&state().encode()).unwrap();
        assert_eq!(restored.deleted_below.get(), Offset::new(12).unwrap());
        let newer = Entry { kind: EntryKind::RecordsDeleted, ..delta(9, Bytes::from_static(&[2, 0])) };
        assert!(deleted.apply(&newer).is_err(), "a newer format stops the replica");
        assert!(state().restore(&[3, 1, 2]).is_err());
    }

    #[test]
    fn bytes_that_are_no_state_are_refused() {
        assert!(state().restore(&[VERSION_WITH_QUEUES, 9, 0]).is_err());
        assert!(state().restore(&[VERSION_WITH_QUEUES, 200, 0, 0, 0, 1]).is_err());
        assert!(state().restore(&[3]).is_err());
        assert!(state().apply(&delta(1, Bytes::from_static(&[0xFF; 8]))).is_err());
    }
}
