//! The beginning of a restored log. It is an object that never changes, so that a replica which starts late begins like
//! the others.
//!
//! Invariant: the vote is written last. A replica without one has taken no part in its Raft group, and begins anew.

use std::sync::Arc;

use bytes::Bytes;
use highwater_bucket::Bucket;
use highwater_metadata::Origin;
use highwater_storage::{DataDir, EntryKind, Log, LogKey, LogOptions, NewEntry};
use highwater_tier::{Catalog, Tier, TierError, sealed, topic_prefix};
use highwater_types::{EntryId, NodeId, Offset, OffsetRange, PartitionId, Timestamp, TopicPartition, message};
use tokio_util::sync::CancellationToken;

use super::copies::{FORMAT, FORMAT_WITH_RECORDS, get_sealed};
use super::{RestoreError, Result};
use crate::raft::{offline, seed};
use crate::recover::gaps;
use crate::runtime::blocking;

/// The size of each read of a compacted partition's copy.
const READ_BYTES: usize = 1 << 20;

#[derive(Clone, Debug, Default)]
pub(super) struct Seed {
    /// The last entry that the state includes.
    pub(super) index: u64,
    pub(super) state: Bytes,
    /// The offset after the restored records.
    pub(super) end: Offset,
    /// The offset after the gap that follows them.
    pub(super) continues_at: Offset,
    pub(super) made: Timestamp,
    /// The copy of a compacted partition. Its batches are written to the log, where compaction can go on with them.
    pub(super) copied: Catalog,
}

message! { Seed { index = 1, state = 2, end = 3, continues_at = 4, made = 5, copied = 6 } }

fn object_key(origin: &Origin, partition: PartitionId) -> String {
    format!("{}/{partition}/seeds/{:016x}", topic_prefix(origin.home), origin.attempt)
}

impl Seed {
    pub(super) async fn store(&self, bucket: &Bucket, origin: &Origin, partition: PartitionId) -> Result<()> {
        let format = if self.copied.spans.is_empty() { FORMAT } else { FORMAT_WITH_RECORDS };
        Ok(sealed::store(bucket, &object_key(origin, partition), sealed::encode(format, self)).await?)
    }

    /// Writes the log of one of the first voters, for a seed without records. Blocks.
    pub(super) fn write(self, data: &DataDir, key: LogKey, term: u64, node: NodeId, voters: &[NodeId]) -> Result<()> {
        discard(data, key)?;
        self.finish(self.begin(data, key, term, voters)?, data, node)
    }

    fn begin(&self, data: &DataDir, key: LogKey, term: u64, voters: &[NodeId]) -> Result<SeededLog> {
        let ((log, _), last) = (data.open_log(key, LogOptions::default())?, EntryId::new(term, self.index));
        seed::begin_after(&log, last, self.copied.start().unwrap_or(self.end), voters, self.state.clone())?;
        Ok(SeededLog { log, last, time: self.made })
    }

    fn finish(&self, mut seeded: SeededLog, data: &DataDir, node: NodeId) -> Result<()> {
        seeded.append(gaps(OffsetRange::new(self.end, self.continues_at), self.made).map(|(gap, _)| (gap, None)))?;
        seeded.log.close()?;
        let key = seeded.log.key();
        // The next attempt must not take a vote that is only in memory for the end of this one.
        Ok(offline::begin_term(data, key, seeded.last.term, node).inspect_err(|_| data.votes().remove(key))?)
    }
}

/// A log while it is seeded.
struct SeededLog {
    log: Log,
    last: EntryId,
    time: Timestamp,
}

impl SeededLog {
    /// Appends batches, each with the offset that it must get. Blocks.
    fn append(&mut self, batches: impl Iterator<Item = (Bytes, Option<Offset>)>) -> Result<()> {
        let entry = |(payload, expected_base_offset)| {
            self.last.index = self.last.index.next();
            NewEntry { id: self.last, kind: EntryKind::Data, payload, expected_base_offset }
        };
        let entries: Vec<NewEntry> = batches.map(entry).collect();
        Ok(self.log.append(&entries, self.time, None).map(drop)?)
    }
}

/// The replica of a restored partition on this node.
#[derive(Clone, Debug)]
pub(crate) struct Seeding {
    pub(crate) data: Arc<DataDir>,
    pub(crate) tier: Option<Tier>,
    pub(crate) origin: Arc<Origin>,
    pub(crate) key: LogKey,
    pub(crate) node: NodeId,
    /// The free space that records have to leave.
    pub(crate) floor_bytes: u64,
}

impl Seeding {
    fn partition(&self) -> PartitionId {
        PartitionId::new(self.key.number())
    }

    fn voters(&self) -> &[NodeId] {
        self.origin.voters(self.partition()).unwrap_or_default()
    }

    /// Returns whether this node is one of the first voters, and has not written the log yet.
    pub(crate) fn is_needed(&self) -> bool {
        let Self { data, key, node, .. } = self;
        self.voters().contains(node) && data.generation(*key).number == 0 && data.votes().get(*key).is_none()
    }

    /// Writes the log. `stop` ends a wait for the bucket, and never a step on the disk.
    pub(crate) async fn run(self, stop: CancellationToken) -> Result<()> {
        let written = self.clone().write(stop).await;
        if matches!(written, Err(RestoreError::NoRoom | RestoreError::TooLarge(_))) {
            on_disk(move || discard(&self.data, self.key)).await?;
        }
        written
    }

    /// Checks that the next bytes of a seed's records leave room for the other partitions. Blocks.
    fn check_room(&self, seed: &Seed, bytes: u64) -> Result<()> {
        if bytes > 0 && self.data.space().is_ok_and(|space| space.free_bytes.saturating_sub(self.floor_bytes) < bytes) {
            return Err(RestoreError::TooLarge(seed.copied.bytes()));
        }
        if self.data.has_room_for_new_logs() { Ok(()) } else { Err(RestoreError::NoRoom) }
    }

    /// Blocks.
    fn begin(&self, seed: &Seed) -> Result<SeededLog> {
        discard(&self.data, self.key)?;
        self.check_room(seed, seed.copied.bytes())?;
        seed.begin(&self.data, self.key, self.origin.term, self.voters())
    }

    async fn write(self, stop: CancellationToken) -> Result<()> {
        let (tier, partition) = (self.tier.clone().ok_or(TierError::NoBucket)?, self.partition());
        let key = object_key(&self.origin, partition);
        let seed =
            stop.run_until_cancelled(get_sealed::<Seed>(tier.bucket(), &key)).await.ok_or(TierError::Stopped)??;
        let (seed, this) = (Arc::new(seed), self.clone());
        let begun = Arc::clone(&seed);
        let mut log = on_disk(move || this.begin(&begun)).await?;
        let folder = tier.folder(TopicPartition { topic: self.origin.home, partition }).of_copy();
        let mut left = OffsetRange::new(seed.copied.start().unwrap_or(seed.end), seed.end);
        while !left.is_empty() {
            let read = stop.run_until_cancelled(folder.read(&seed.copied, left, READ_BYTES)).await;
            let batches = read.ok_or(TierError::Stopped)?.map_err(RestoreError::of_copy)?;
            left.start = batches.last().ok_or(TierError::NotListed(left.start))?.header.next_offset();
            let bytes = batches.iter().map(|stored| stored.batch.len() as u64).sum();
            let batches = batches.into_iter().map(|stored| (stored.batch, Some(stored.header.base_offset)));
            let (this, seed) = (self.clone(), Arc::clone(&seed));
            log =
                on_disk(move || this.check_room(&seed, bytes).and_then(|()| log.append(batches)).map(|()| log)).await?;
        }
        on_disk(move || seed.finish(log, &self.data, self.node)).await
    }
}

/// Deletes what an earlier attempt has written. Blocks.
fn discard(data: &DataDir, key: LogKey) -> Result<()> {
    if data.has_log(key)? {
        data.delete_log(key)?;
    }
    Ok(())
}

async fn on_disk<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    blocking(work).await.map_err(|_| TierError::Stopped)?
}
