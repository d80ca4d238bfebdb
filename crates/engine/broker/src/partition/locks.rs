//! Locks messages for a share consumer, and finds the stored batches that hold them. No record is decoded or copied.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use highwater_groups::queue::{Command, GroupId, Lease, Outcome, Stall, WorkerId};
use highwater_types::batch::BatchHeader;
use highwater_types::{Offset, OffsetRange};

use super::error::ReadError;
use super::handle::PartitionHandle;
use crate::queues::QueueError;

/// The size of a read for consecutive messages.
const READ_BYTES: usize = 128 << 10;

/// How much may be added to a [`Locked`].
#[derive(Clone, Copy, Debug)]
pub struct LockLimits {
    /// The most messages.
    pub messages: usize,
    /// True if the rest of the last batch may exceed `messages`, so that it is not sent twice.
    pub completes_batch: bool,
    /// The most bytes of batches.
    pub bytes: usize,
    /// True if the first batch may exceed `bytes`.
    pub needs_one: bool,
}

/// The messages that one request has locked in a partition.
#[derive(Debug, Default)]
pub struct Locked {
    pub leases: Vec<Lease>,
    /// The total size of their batches.
    pub bytes: usize,
    /// True if the request gains nothing by asking this partition again.
    pub is_complete: bool,
    /// The next message, if it has to come from the bucket first; see [`PartitionHandle::download`].
    pub awaited: Option<Offset>,
    /// By their first and their next offset.
    batches: BTreeMap<(Offset, Reverse<Offset>), Bytes>,
}

/// The reason why no messages were locked.
#[derive(Debug, thiserror::Error)]
pub enum LockError {
    /// The queue did not answer.
    #[error(transparent)]
    Queue(#[from] QueueError),
    /// The log could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
}

impl Locked {
    /// Takes the batches, in the order of their offsets.
    pub fn take_batches(&mut self) -> Vec<Bytes> {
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
    fn rest_of_batch(&self) -> Option<usize> {
        let (first, last) = (self.leases.first()?.offset, self.leases.last()?.offset);
        let mut expected = self.leases.iter().zip(first.get()..);
        let is_plain = expected.all(|(lease, offset)| lease.attempt == 1 && lease.offset.get() == offset);
        usize::try_from(self.batch_of(last)?.end.records_since(last) - 1).ok().filter(|rest| is_plain && *rest > 0)
    }
}

/// One call of [`PartitionHandle::lock`].
struct Locking<'a> {
    handle: &'a PartitionHandle,
    group: &'a GroupId,
    worker: &'a WorkerId,
    locked: &'a mut Locked,
    limits: LockLimits,
    /// The batches of the last read that no message has needed yet.
    ahead: std::vec::IntoIter<Bytes>,
}

impl PartitionHandle {
    /// Locks more messages for a request, without waiting for new ones. They may be delivered only after
    /// [`QueueHandle::confirm_leader`](crate::queues::QueueHandle::confirm_leader).
    ///
    /// # Errors
    /// [`LockError`]; the caller then has to return the messages in `locked` to the queue.
    pub async fn lock(
        &self,
        group: &GroupId,
        worker: &WorkerId,
        limits: LockLimits,
        locked: &mut Locked,
    ) -> Result<(), LockError> {
        let before = locked.leases.len();
        let mut locking = Locking { handle: self, group, worker, locked, limits, ahead: Vec::new().into_iter() };
        locking.add(limits.messages).await?;
        if limits.completes_batch
            && locking.locked.leases.len() - before == limits.messages
            && let Some(rest) = locking.locked.rest_of_batch()
        {
            locking.add(rest).await?;
        }
        Ok(())
    }
}

impl Locking<'_> {
    async fn add(&mut self, max: usize) -> Result<(), LockError> {
        let queues = self.handle.queues();
        let acquired = queues.lease_unconfirmed(self.group, Command::Lock { worker: self.worker.clone(), max }).await?;
        let (mut left, mut missing) = (acquired.leases.as_slice(), Vec::new());
        let mut result = self.take(&mut left, &mut missing).await;
        if result.as_ref().is_err_and(ReadError::is_of_bucket) {
            (self.locked.awaited, result) = (left.first().map(|lease| lease.offset), Ok(()));
        }
        // What retention has removed is counted as lost, not as done.
        let log_start = self.handle.reader.log_start();
        let (compacted, mut unsent): (Vec<_>, Vec<_>) =
            missing.into_iter().partition(|lease| lease.offset >= log_start);
        unsent.extend(left);
        self.locked.is_complete |= !unsent.is_empty() || matches!(acquired.stall, None | Some(Stall::WorkerCap));
        self.locked.is_complete &= self.locked.awaited.is_none() || !self.locked.leases.is_empty();
        queues.settle_unsent(self.group, self.worker.clone(), &compacted, &Outcome::Vanished).await;
        queues.settle_unsent(self.group, self.worker.clone(), &unsent, &Outcome::Unsent).await;
        Ok(result?)
    }

    /// Takes leases in their order, which is that of their priorities, as long as their batches fit.
    async fn take(&mut self, left: &mut &[Lease], missing: &mut Vec<Lease>) -> Result<(), ReadError> {
        self.locked.leases.reserve(left.len());
        while let Some((first, rest)) = left.split_first() {
            if let Some(range) = self.locked.batch_of(first.offset) {
                let (inside, rest) =
                    left.split_at(left.iter().take_while(|lease| range.contains(lease.offset)).count());
                self.locked.leases.extend_from_slice(inside);
                *left = rest;
                continue;
            }
            let is_followed = rest.first().is_some_and(|next| next.offset == first.offset.saturating_add(1));
            match self.batch_with(first.offset, if is_followed { READ_BYTES } else { 1 }).await? {
                None => missing.push(*first),
                Some((_, batch)) if batch.len() > self.limits.bytes && !self.limits.needs_one => break,
                Some((range, batch)) => {
                    (self.limits.bytes, self.limits.needs_one) = (self.limits.bytes.saturating_sub(batch.len()), false);
                    self.locked.bytes += batch.len();
                    self.locked.batches.insert((range.start, Reverse(range.end)), batch);
                    self.locked.leases.push(*first);
                }
            }
            *left = rest;
        }
        Ok(())
    }

    /// Returns the batch that holds an offset, or else the saved copy of its record.
    async fn batch_with(&mut self, offset: Offset, bytes: usize) -> Result<Option<(OffsetRange, Bytes)>, ReadError> {
        let holding = |batch: Bytes| {
            let header = BatchHeader::read(&batch).ok().filter(|header| header.record_count > 0)?;
            let range = OffsetRange::new(header.base_offset, header.next_offset());
            range.contains(offset).then_some((range, batch))
        };
        if let Some(found) = self.ahead.find_map(holding) {
            return Ok(Some(found));
        }
        // The queue has decided that this is a message, whatever its transaction is.
        match self.handle.reader.read_messages(offset, bytes, true, Duration::ZERO).await {
            Ok(read) => self.ahead = read.batches.into_iter(),
            Err(ReadError::OffsetOutOfRange { valid, .. }) if valid.start > offset => {}
            Err(error) => return Err(error),
        }
        Ok(self
            .ahead
            .find_map(holding)
            .or_else(|| self.handle.queues().image().retained(offset).cloned().and_then(holding)))
    }
}
