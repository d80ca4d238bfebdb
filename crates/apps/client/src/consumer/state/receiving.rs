//! Receiving: applies the server's messages.

use highwater_proto::v1;
use highwater_types::Offset;

use super::{Buffered, Member, Ownership, PartitionState, Phase, Revocation, RevocationStep, State};
use crate::clock::Instant;
use crate::consumer::commit_queue::CommitResult;
use crate::consumer::error::ConsumeError;
use crate::consumer::rebalance::AssignedPartition;
use crate::error::ServerError;
use crate::reader::CheckedBatches;
use crate::topic_partition::TopicPartitionName;

/// The changes of an assignment, for the listener.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Change {
    pub(crate) assigned: Vec<AssignedPartition>,
    pub(crate) lost: Vec<TopicPartitionName>,
}

/// The position and serial that the next records of a partition must match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Expected {
    pub(crate) position: Offset,
    serial: u64,
}

impl State {
    /// Notes that the member is in a generation of its group.
    pub(crate) fn on_joined(&mut self, joined: v1::SessionJoined) {
        self.member = Some(Member { id: joined.member_id, generation: joined.generation });
        self.is_joined = true;
        self.wakes_caller = true;
    }

    /// Applies a list of partitions. On a stream that continues an earlier one, the first list contains all partitions
    /// of the member; other lists contain only new ones.
    pub(crate) fn on_assigned(&mut self, listed: Vec<AssignedPartition>) -> Change {
        let mut change = Change::default();
        if std::mem::take(&mut self.expects_full_assignment) {
            let is_listed = |name: &TopicPartitionName| listed.iter().any(|listed| listed.partition == *name);
            let lost = self.partitions.iter().filter(|(name, _)| !is_listed(name));
            let lost: Vec<_> = lost.map(|(name, state)| (name.clone(), state.ownership)).collect();
            for (partition, ownership) in lost {
                self.remove(&partition);
                // The listener knows already that a revoked partition is gone.
                change.lost.extend((ownership != Ownership::Revoked).then_some(partition));
            }
        }
        for assigned in listed {
            if self.assign(&assigned) {
                change.assigned.push(assigned);
            }
        }
        self.wakes_caller = true;
        change
    }

    /// Returns whether the listener must be notified.
    fn assign(&mut self, assigned: &AssignedPartition) -> bool {
        let serial = self.next_serial();
        let Some(state) = self.partitions.get_mut(&assigned.partition) else {
            self.partitions.insert(assigned.partition.clone(), PartitionState::new(assigned.offset, serial));
            return true;
        };
        let was_revoked = state.ownership == Ownership::Revoked;
        if self.phase != Phase::Running {
            return false;
        }
        state.ownership = Ownership::Owned;
        // A pending seek determines the position itself.
        let offset = assigned.offset.filter(|offset| state.received != *offset && state.seek.is_none());
        if let Some(offset) = offset {
            self.remove_from_transaction(&assigned.partition);
            self.drop_buffered(&assigned.partition);
            self.forget_processing(&assigned.partition);
            if let Some(state) = self.partitions.get_mut(&assigned.partition) {
                state.move_to(offset, serial);
            }
        }
        was_revoked
    }

    /// Starts to give up partitions: none of their records is returned to the program from here on.
    pub(crate) fn on_revoke(&mut self, partitions: Vec<TopicPartitionName>, now: Instant) {
        partitions.iter().for_each(|partition| self.stop_delivery(partition));
        if self.phase == Phase::Running {
            let step = RevocationStep::Waiting;
            self.revocations.push_back(Revocation { partitions, since: now, step, leaves_group: false });
        }
    }

    pub(super) fn stop_delivery(&mut self, partition: &TopicPartitionName) {
        self.drop_buffered(partition);
        let error = self.not_assigned(partition);
        let Some(state) = self.partitions.get_mut(partition) else { return };
        if state.ownership == Ownership::Owned {
            state.ownership = Ownership::Revoking;
        }
        state.fail_seek(error);
    }

    /// Returns what the next records of a partition are checked against; `None` if they would be dropped.
    pub(crate) fn expected(&self, partition: &TopicPartitionName) -> Option<Expected> {
        let state = self.partitions.get(partition).filter(|state| state.accepts() && self.phase == Phase::Running)?;
        Some(Expected { position: state.received, serial: state.serial })
    }

    /// Drops received bytes that are not needed: from before a seek, or after a pause or a revocation.
    pub(crate) fn drop_received(&mut self, partition: &TopicPartitionName, bytes: usize) {
        self.take_credit(bytes);
        // The server continues after the dropped records, so it must be set back.
        if let Some(state) = self.partitions.get_mut(partition).filter(|state| state.seek.is_none()) {
            state.must_rewind = true;
        }
    }

    /// Adds checked records to those that wait for the program.
    pub(crate) fn store(&mut self, partition: &TopicPartitionName, expected: Expected, received: CheckedBatches) {
        let state = self.partitions.get_mut(partition);
        let Some(state) = state.filter(|state| state.serial == expected.serial && state.accepts()) else {
            return self.drop_received(partition, received.bytes);
        };
        let is_idle = state.delivered.offset == state.received
            && self.current.as_ref().is_none_or(|current| current.partition != *partition);
        state.received = received.next;
        if is_idle && received.batches.is_empty() {
            // Offsets of control batches contain no records, so they count as done.
            state.delivered.offset = received.next;
        }
        state.has_failed |= received.error.is_some();
        let bytes: usize = received.batches.iter().map(|batch| batch.bytes().len()).sum();
        self.wakes_task |= received.error.is_some();
        let unreadable = |source| ConsumeError::Unreadable { partition: partition.clone(), source: Box::new(source) };
        let error = received.error.map(|source| Err(unreadable(source)));
        let batches = received.batches.into_iter().map(Ok).chain(error);
        self.buffered.extend(batches.map(|batch| Buffered { partition: partition.clone(), batch }));
        self.take_credit(received.bytes - bytes);
        self.wakes_caller = true;
    }

    /// Queues an error for a partition that the server cannot read further. The server reports it once.
    pub(crate) fn on_failed(&mut self, partition: TopicPartitionName, source: ServerError) {
        let state = self.partitions.get(&partition);
        if state.is_some_and(|state| state.ownership == Ownership::Owned && state.seek.is_none()) {
            let error = ConsumeError::Partition { partition: partition.clone(), source };
            self.buffered.push_back(Buffered { partition, batch: Err(error) });
            self.wakes_caller = true;
        }
    }

    /// Processes the answer to a seek.
    pub(crate) fn on_sought(
        &mut self,
        partition: &TopicPartitionName,
        request: u64,
        result: Result<Offset, ServerError>,
    ) {
        let serial = self.next_serial();
        let Some(state) = self.partitions.get_mut(partition) else { return };
        let Some(seek) = state.seek.take_if(|seek| seek.request == Some(request)) else { return };
        match result {
            Ok(offset) => {
                // An internal seek returns to the program's position, and changes nothing for the program.
                if offset != state.delivered.offset || seek.waiter.is_some() {
                    state.move_to(offset, serial);
                }
                if let Some(waiter) = seek.waiter {
                    self.forget_processing(partition);
                    let _ = waiter.send(Ok(offset));
                }
            }
            Err(source) => {
                // The server continues after the records that were dropped meanwhile, so it must be set back.
                state.must_rewind = seek.waiter.is_some();
                self.wakes_task = true;
                match seek.waiter {
                    Some(waiter) => {
                        let _ = waiter.send(Err(ConsumeError::SeekFailed { partition: partition.clone(), source }));
                    }
                    None => {
                        state.has_failed = true;
                        self.on_failed(partition.clone(), source);
                    }
                }
            }
        }
    }

    /// Processes the answer to a commit.
    pub(crate) fn on_committed(
        &mut self,
        request: u64,
        refused: Vec<(TopicPartitionName, ServerError)>,
        error: Option<ServerError>,
    ) -> CommitResult {
        let result = self.commits.on_answer(request, refused, error);
        for partition in &result.failed {
            // These offsets must be requested again.
            if let Some(state) = self.partitions.get_mut(partition) {
                state.commit_requested = None;
            }
        }
        result
    }
}
