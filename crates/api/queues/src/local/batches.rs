//! Finds the stored batches that hold leased messages. No record is decoded or copied.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bytes::Bytes;
use highwater_api_core::Result;
use highwater_groups::queue::Lease;
use highwater_types::batch::BatchHeader;
use highwater_types::{Offset, OffsetRange};

use super::take::{Added, Contents};
use super::{LocalQueue, Taking};

/// The size of a read for consecutive messages.
const READ_BYTES: usize = 128 << 10;

/// The batches of one partition in one answer.
#[derive(Default)]
pub struct Batches {
    pub bytes: usize,
    /// The bytes that may still be added.
    pub room: usize,
    /// True if the next batch may exceed that.
    pub needs_one: bool,
    /// By their first and their next offset.
    batches: BTreeMap<(Offset, Reverse<Offset>), Bytes>,
    /// The batches of the last read that no message has needed yet.
    ahead: std::vec::IntoIter<Bytes>,
}

impl Batches {
    /// Takes the batches, in the order of their offsets.
    pub fn take(&mut self) -> Vec<Bytes> {
        // After a deletion within a batch, both that batch and the saved copy of one of its records may be here.
        let mut covered = Offset::ZERO;
        let mut is_new = |end: Offset| {
            let is_new = end > covered;
            covered = covered.max(end);
            is_new
        };
        std::mem::take(&mut self.batches)
            .into_iter()
            .filter(|((_, end), _)| is_new(end.0))
            .map(|(_, batch)| batch)
            .collect()
    }

    fn batch_of(&self, offset: Offset) -> Option<OffsetRange> {
        let ((start, end), _) = self.batches.range(..=(offset, Reverse(Offset::ZERO))).next_back()?;
        Some(OffsetRange::new(*start, end.0)).filter(|range| range.contains(offset))
    }

    /// Returns the number of offsets that follow in the last batch, if the messages are new and consecutive.
    pub fn rest_of_batch(&self, taking: &Taking) -> Option<usize> {
        let first = taking.leases.first()?.offset;
        let last = taking.leases.last()?.offset;
        let mut expected = taking.leases.iter().zip(first.get()..);
        let is_plain = expected.all(|(lease, offset)| lease.attempt == 1 && lease.offset.get() == offset);
        usize::try_from(self.batch_of(last)?.end.records_since(last) - 1).ok().filter(|rest| is_plain && *rest > 0)
    }

    /// Returns the batch that holds an offset, or else the saved copy of its record.
    async fn batch_with(
        &mut self,
        queue: &LocalQueue,
        offset: Offset,
        bytes: usize,
    ) -> Result<Option<(OffsetRange, Bytes)>> {
        let holding = |batch: Bytes| {
            let header = BatchHeader::read(&batch).ok().filter(|header| header.record_count > 0)?;
            let range = OffsetRange::new(header.base_offset, header.next_offset());
            range.contains(offset).then_some((range, batch))
        };
        if let Some(found) = self.ahead.find_map(holding) {
            return Ok(Some(found));
        }
        let Some(partition) = queue.partition() else { return Ok(None) };
        self.ahead = partition.leased_batches(offset, bytes).await?.into_iter();
        Ok(self
            .ahead
            .find_map(holding)
            .or_else(|| partition.queues().image().retained(offset).cloned().and_then(holding)))
    }
}

impl Contents for Batches {
    async fn add(&mut self, queue: &LocalQueue, first: Offset, leases: &[Lease]) -> Result<Added> {
        let inside = |range: OffsetRange| {
            Added::Messages(leases.iter().take_while(|lease| range.contains(lease.offset)).count())
        };
        if let Some(range) = self.batch_of(first) {
            return Ok(inside(range));
        }
        let is_followed = leases.get(1).is_some_and(|next| next.offset == first.saturating_add(1));
        Ok(match self.batch_with(queue, first, if is_followed { READ_BYTES } else { 1 }).await? {
            None => Added::Missing,
            Some((_, batch)) if batch.len() > self.room && !self.needs_one => Added::Messages(0),
            Some((range, batch)) => {
                (self.bytes, self.room, self.needs_one) =
                    (self.bytes + batch.len(), self.room.saturating_sub(batch.len()), false);
                self.batches.insert((range.start, Reverse(range.end)), batch);
                inside(range)
            }
        })
    }
}
