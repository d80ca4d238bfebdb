//! Delivery: returns records and batches to the program.

use std::task::Poll;

use super::{Buffered, CurrentBatch, OffsetAndEpoch, Ownership, Phase, Processing, RevocationStep, State};
use crate::consumer::error::ConsumeError;
use crate::reader::{ReadBatch, ReadError, ReadRecord, ReadRecords};
use crate::topic_partition::TopicPartitionName;

/// The next item of a stream for the program: pending while nothing is there, and `None` at the end.
type Polled<T> = Poll<Option<Result<T, ConsumeError>>>;

/// The next record, or the batch that contains it.
#[derive(Debug)]
pub(crate) enum NextRecord {
    Record(ReadRecord),
    Encoded(EncodedBatch),
}

/// A batch whose records must be decoded, which may take a while, and then passed to [`State::start_batch`].
#[derive(Debug)]
pub(crate) struct EncodedBatch {
    pub(crate) batch: ReadBatch,
    partition: TopicPartitionName,
    serial: u64,
}

impl State {
    /// Notes that the program is done with the records that it has.
    pub(crate) fn on_poll(&mut self) {
        self.polls = self.polls.wrapping_add(1);
        self.wakes_task |= std::mem::take(&mut self.wakes_on_poll);
        if let Processing::Partition { partition, .. } = std::mem::take(&mut self.processing) {
            // A revocation may be waiting for this.
            let waits = self.revocations.front().filter(|revocation| revocation.step == RevocationStep::Waiting);
            self.wakes_task |= waits.is_some_and(|revocation| revocation.partitions.contains(&partition));
        }
    }

    /// Returns the next record, or the batch that must be decoded first.
    pub(crate) fn next_record(&mut self) -> Polled<NextRecord> {
        self.on_poll();
        if self.failure.is_some() || self.phase != Phase::Running {
            return Poll::Ready(self.failure.take().map(Err));
        }
        if let Some(current) = &mut self.current {
            let before = current.delivered();
            match current.records.next() {
                Some(Ok(record)) => {
                    self.processing = Processing::CurrentBatch { before };
                    return Poll::Ready(Some(Ok(NextRecord::Record(record))));
                }
                // Reading continues after the unreadable record.
                Some(Err(source)) => {
                    let (partition, source) = (current.partition.clone(), Box::new(source));
                    return Poll::Ready(Some(Err(ConsumeError::PassedOver { partition, source })));
                }
                None => self.close_current(),
            }
        }
        self.next_buffered().map_ok(|(partition, batch)| {
            let serial = self.partitions.get(&partition).map_or(0, |state| state.serial);
            NextRecord::Encoded(EncodedBatch { batch, partition, serial })
        })
    }

    fn next_buffered(&mut self) -> Polled<(TopicPartitionName, ReadBatch)> {
        let Some(Buffered { partition, batch }) = self.buffered.pop_front() else { return Poll::Pending };
        Poll::Ready(Some(batch.map(|batch| {
            self.take_credit(batch.bytes().len());
            (partition, batch)
        })))
    }

    /// Accepts the decoded records of a batch. Drops them if the partition was moved or revoked meanwhile.
    pub(crate) fn start_batch(
        &mut self,
        encoded: EncodedBatch,
        records: Result<ReadRecords, ReadError>,
    ) -> Option<ConsumeError> {
        let EncodedBatch { partition, serial, .. } = encoded;
        let state = self.partitions.get_mut(&partition)?;
        if state.serial != serial || state.ownership != Ownership::Owned {
            return None;
        }
        match records {
            Ok(records) => {
                self.note_transaction_start(&partition);
                self.current = Some(CurrentBatch { partition, records });
                None
            }
            // The partition stops at the unreadable batch.
            Err(source) => {
                state.has_failed = true;
                self.wakes_task = true;
                self.drop_buffered(&partition);
                Some(ConsumeError::Unreadable { partition, source: Box::new(source) })
            }
        }
    }

    /// Returns the next batch, or the rest of the batch whose records are being returned.
    pub(crate) fn next_batch(&mut self) -> Polled<ReadBatch> {
        self.on_poll();
        if self.failure.is_some() || self.phase != Phase::Running {
            return Poll::Ready(self.failure.take().map(Err));
        }
        if let Some(current) = &self.current {
            let before = current.delivered();
            let rest = current.records.batch.clone().starting_at(before.offset);
            let partition = current.partition.clone();
            self.close_current();
            if before.offset < rest.next_offset() {
                return Poll::Ready(Some(Ok(self.deliver_batch(partition, rest, before))));
            }
        }
        self.next_buffered().map_ok(|(partition, batch)| {
            let before = self.delivered(&partition).unwrap_or(OffsetAndEpoch::at(batch.next_offset()));
            self.deliver_batch(partition, batch, before)
        })
    }

    fn deliver_batch(&mut self, partition: TopicPartitionName, batch: ReadBatch, before: OffsetAndEpoch) -> ReadBatch {
        self.note_transaction_start(&partition);
        if let Some(state) = self.partitions.get_mut(&partition) {
            let leader_epoch = Some(batch.header().leader_epoch);
            state.delivered = OffsetAndEpoch { offset: batch.next_offset(), leader_epoch };
        }
        self.processing = Processing::Partition { partition, before };
        batch
    }
}
