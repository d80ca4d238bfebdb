//! The state of a consumer: the partitions that it holds, the records that wait for the program, the offsets that are
//! done, and the next messages to the server. All decisions are made here.
//!
//! Pure, except that it sends answers to waiting callers: it does no I/O and reads no clock. The program's side and the
//! session's task share one state behind a lock, and wake each other when it says so.
//!
//! Invariants:
//! - a record is *done* when the program has requested the next one, and without an explicit commit only done records
//!   are committed;
//! - records of one partition are returned in the order of their offsets, each once while the partition is held;
//! - the size of the waiting records is bounded by the credit.

mod control;
mod delivery;
mod receiving;
mod sending;
#[cfg(test)]
mod tests;
mod transaction;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use highwater_proto::v1;
use highwater_types::Offset;

use super::commit_queue::CommitQueue;
use super::error::ConsumeError;
use super::partition_state::{OffsetAndEpoch, Ownership, PartitionState};
use crate::clock::Instant;
use crate::credit::Credit;
use crate::reader::{ReadBatch, ReadRecords};
use crate::topic_partition::TopicPartitionName;

pub(super) use delivery::NextRecord;
pub(super) use transaction::TransactionOffsets;

/// The phase of a consumer's life.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Phase {
    #[default]
    Running,
    /// The done records are being committed; then the member leaves.
    Closing,
    /// Dropped without being closed: the member leaves and commits nothing.
    Abandoned,
    /// The leave message was sent, or, for a static member, omitted.
    Leaving,
    /// The consumer returns nothing more.
    Ended,
}

/// A batch that waits for the program, or the reason why its partition cannot be read further.
#[derive(Debug)]
struct Buffered {
    partition: TopicPartitionName,
    batch: Result<ReadBatch, ConsumeError>,
}

impl Buffered {
    fn bytes(&self) -> usize {
        self.batch.as_ref().map_or(0, |batch| batch.bytes().len())
    }
}

/// The batch whose records are being returned.
#[derive(Debug)]
struct CurrentBatch {
    partition: TopicPartitionName,
    records: ReadRecords,
}

/// The record or batch that the program is processing, and the partition's position before it.
#[derive(Debug, Default)]
enum Processing {
    #[default]
    Nothing,
    /// A record of the current batch.
    CurrentBatch {
        before: OffsetAndEpoch,
    },
    Partition {
        partition: TopicPartitionName,
        before: OffsetAndEpoch,
    },
}

/// Partitions that are being returned to the group.
#[derive(Debug)]
struct Revocation {
    partitions: Vec<TopicPartitionName>,
    since: Instant,
    step: RevocationStep,
    /// True if the member leaves afterwards, instead of reporting the partitions as released.
    leaves_group: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RevocationStep {
    /// Waits until the program is done with a record, or until earlier revocations are finished.
    Waiting,
    /// Waits for the answer to the last commit, at most until this time.
    Committing { until: Instant },
}

/// The identity of this member in its group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Member {
    pub(super) id: String,
    pub(super) generation: i32,
}

/// The options, which never change.
#[derive(Clone, Debug, Default)]
pub(super) struct StateOptions {
    pub(super) group: String,
    pub(super) commits_automatically: bool,
    /// True if the member keeps its place in the group when it is closed, for the next process with its name.
    pub(super) is_static: bool,
    pub(super) rebalance_timeout: Duration,
    pub(super) prefetch_bytes: usize,
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct State {
    options: StateOptions,
    pub(super) phase: Phase,
    subscription: v1::Subscription,
    is_subscription_sent: bool,
    pub(super) member: Option<Member>,
    pub(super) is_joined: bool,
    /// True if the first list of partitions on this stream is complete, because the stream continues an earlier one.
    expects_full_assignment: bool,
    partitions: BTreeMap<TopicPartitionName, PartitionState>,
    /// In the order in which they arrived.
    buffered: VecDeque<Buffered>,
    current: Option<CurrentBatch>,
    processing: Processing,
    transaction: Option<transaction::TransactionReads>,
    credit: Credit,
    pub(super) commits: CommitQueue,
    revocations: VecDeque<Revocation>,
    seeks: u64,
    serials: u64,
    /// The error that the stream of records returns next, before anything else.
    pub(super) failure: Option<ConsumeError>,
    /// The number of times that the program has requested records.
    polls: u64,
    /// Wakes the task when the program requests records.
    pub(super) wakes_on_poll: bool,
    wakes_task: bool,
    wakes_caller: bool,
}

impl State {
    pub(super) fn new(options: StateOptions, subscription: v1::Subscription) -> Self {
        Self {
            subscription,
            credit: Credit::new(options.prefetch_bytes),
            commits: CommitQueue::new(options.group.clone()),
            options,
            ..Self::default()
        }
    }

    /// Returns whether the session's task, and the program, must be woken now.
    pub(super) fn take_wakes(&mut self) -> (bool, bool) {
        (std::mem::take(&mut self.wakes_task), std::mem::take(&mut self.wakes_caller))
    }

    /// Returns whether the member sends a leave message, after which the server ends the stream.
    pub(super) fn sends_leave(&self) -> bool {
        !self.options.is_static
    }

    /// Returns the error for calls on a consumer that has ended.
    pub(super) fn ended(&self) -> ConsumeError {
        ConsumeError::Ended { group: self.options.group.clone() }
    }

    /// Returns how often the program has requested records, and whether records are waiting for it.
    pub(super) fn poll_status(&self) -> (u64, bool) {
        let is_rest = |current: &CurrentBatch| current.records.next_offset() < current.records.batch.next_offset();
        (self.polls, !self.buffered.is_empty() || self.current.as_ref().is_some_and(is_rest))
    }

    /// Completes the first message of a new stream with the member's identity, its partitions and the credit.
    pub(super) fn begin(&mut self, mut open: v1::SessionOpen) -> v1::SessionOpen {
        self.is_joined = false;
        self.expects_full_assignment = self.member.is_some();
        self.is_subscription_sent = true;
        open.subscription = Some(self.subscription.clone());
        open.member_id = self.member.as_ref().map_or_else(String::new, |member| member.id.clone());
        open.generation = self.member.as_ref().map_or(0, |member| member.generation);
        let partitions = self.partitions.iter_mut().filter(|(_, state)| state.has_position);
        let partitions = partitions.map(|(name, state)| v1::HeldPartition {
            topic: name.topic.as_str().to_owned(),
            partition: name.partition.get(),
            position: state.begin().to_wire(),
        });
        open.held = partitions.collect();
        open.credit_bytes = self.credit.begin(self.buffered.iter().map(Buffered::bytes).sum());
        open
    }

    /// Processes the loss of the stream. The membership continues.
    pub(super) fn on_break(&mut self) {
        self.is_joined = false;
        self.commits.on_break();
        // The server repeats the revocations on the next stream if they are still needed.
        self.revocations.retain(|revocation| revocation.leaves_group);
    }

    /// Processes the loss of the membership. Returns the partitions whose loss the listener does not know yet.
    pub(super) fn on_lost(&mut self) -> Vec<TopicPartitionName> {
        let error = ConsumeError::MembershipLost { group: self.options.group.clone() };
        self.remove_all_from_transaction();
        self.member = None;
        self.is_joined = false;
        self.fail_waiters(&error);
        self.revocations.retain(|revocation| revocation.leaves_group);
        self.drop_all_records();
        let lost = std::mem::take(&mut self.partitions).into_iter();
        lost.filter(|(_, state)| state.ownership != Ownership::Revoked).map(|(partition, _)| partition).collect()
    }

    /// Fails all waiting callers because the group has been unreachable for a long time. The task keeps retrying.
    pub(super) fn on_unavailable(&mut self, error: ConsumeError) {
        self.fail_waiters(&error);
        for state in self.partitions.values_mut() {
            state.commit_requested = None;
        }
        self.failure = Some(error);
        self.wakes_caller = true;
    }

    /// Returns an error to the program when it requests records. The consumer continues.
    pub(super) fn report(&mut self, error: ConsumeError) {
        self.failure.get_or_insert(error);
        self.wakes_caller = true;
    }

    /// Ends the consumer.
    pub(super) fn end(&mut self, error: Option<ConsumeError>) {
        let ended = self.ended();
        self.fail_waiters(error.as_ref().unwrap_or(&ended));
        self.phase = Phase::Ended;
        self.failure = error.or(self.failure.take());
        self.remove_all_from_transaction();
        self.partitions.clear();
        self.drop_all_records();
        self.wakes_caller = true;
    }

    fn drop_all_records(&mut self) {
        self.buffered.clear();
        self.current = None;
        self.processing = Processing::Nothing;
    }

    fn fail_waiters(&mut self, error: &ConsumeError) {
        self.commits.fail(error);
        self.partitions.values_mut().for_each(|state| state.fail_seek(error.clone()));
    }

    fn next_serial(&mut self) -> u64 {
        self.serials += 1;
        self.serials
    }

    /// Returns the offset of a partition's next record from the program's point of view.
    pub(super) fn position(&self, partition: &TopicPartitionName) -> Option<Offset> {
        self.delivered(partition).map(|position| position.offset)
    }

    fn delivered(&self, partition: &TopicPartitionName) -> Option<OffsetAndEpoch> {
        match &self.current {
            Some(current) if current.partition == *partition => Some(current.delivered()),
            _ => self.partitions.get(partition).filter(|state| state.has_position).map(|state| state.delivered),
        }
    }

    /// Returns the position up to which the program is done, excluding the record that it is processing.
    fn done(&self, partition: &TopicPartitionName) -> Option<OffsetAndEpoch> {
        match (&self.processing, &self.current) {
            (Processing::CurrentBatch { before }, Some(current)) if current.partition == *partition => Some(*before),
            (Processing::Partition { partition: busy, before }, _) if busy == partition => Some(*before),
            _ => self.delivered(partition),
        }
    }

    /// Closes the current batch, and stores how far its partition was read.
    fn close_current(&mut self) {
        let Some(current) = self.current.take() else { return };
        if let Processing::CurrentBatch { before } = self.processing {
            self.processing = Processing::Partition { partition: current.partition.clone(), before };
        }
        if let Some(state) = self.partitions.get_mut(&current.partition) {
            state.delivered = current.delivered();
        }
    }

    /// Drops the waiting records of a partition. Records that were already returned stay returned.
    fn drop_buffered(&mut self, partition: &TopicPartitionName) {
        if self.current.as_ref().is_some_and(|current| current.partition == *partition) {
            self.close_current();
        }
        let is_dropped = |buffered: &&Buffered| buffered.partition == *partition;
        let bytes = self.buffered.iter().filter(is_dropped).map(Buffered::bytes).sum();
        self.buffered.retain(|buffered| buffered.partition != *partition);
        self.take_credit(bytes);
        let serial = self.next_serial();
        if let Some(state) = self.partitions.get_mut(partition) {
            state.rewind(serial);
        }
    }

    fn take_credit(&mut self, bytes: usize) {
        self.credit.take(bytes);
        self.wakes_task |= self.credit.is_due();
    }

    /// Removes a partition that no longer belongs to this member.
    fn remove(&mut self, partition: &TopicPartitionName) {
        self.remove_from_transaction(partition);
        self.drop_buffered(partition);
        self.forget_processing(partition);
        if let Some(mut state) = self.partitions.remove(partition) {
            state.fail_seek(self.not_assigned(partition));
        }
    }

    /// Notes that the record or batch that the program is processing no longer limits what is done.
    fn forget_processing(&mut self, partition: &TopicPartitionName) {
        if matches!(&self.processing, Processing::Partition { partition: busy, .. } if busy == partition) {
            self.processing = Processing::Nothing;
        }
    }

    fn not_assigned(&self, partition: &TopicPartitionName) -> ConsumeError {
        ConsumeError::NotAssigned { group: self.options.group.clone(), partition: partition.clone() }
    }
}

impl CurrentBatch {
    fn delivered(&self) -> OffsetAndEpoch {
        let leader_epoch = Some(self.records.batch.header().leader_epoch);
        OffsetAndEpoch { offset: self.records.next_offset(), leader_epoch }
    }
}
