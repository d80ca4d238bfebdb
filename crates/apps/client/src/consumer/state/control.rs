//! Control: the program's requests other than reading records.

use highwater_proto::v1;
use highwater_types::Offset;
use tokio::sync::oneshot;

use super::{Ownership, Phase, Revocation, RevocationStep, State};
use crate::clock::Instant;
use crate::consumer::commit::CommitOffset;
use crate::consumer::error::ConsumeError;
use crate::consumer::partition_state::Seek;
use crate::position::Position;
use crate::topic_partition::TopicPartitionName;

type Answer<T> = oneshot::Receiver<Result<T, ConsumeError>>;

impl State {
    /// Returns the partitions whose records are returned to the program.
    pub(crate) fn assignment(&self) -> Vec<TopicPartitionName> {
        let owned = self.partitions.iter().filter(|(_, state)| state.ownership == Ownership::Owned);
        owned.map(|(partition, _)| partition.clone()).collect()
    }

    /// Replaces the subscription.
    pub(crate) fn subscribe(&mut self, subscription: v1::Subscription) {
        self.subscription = subscription;
        self.is_subscription_sent = false;
        self.wakes_task = true;
    }

    /// Pauses or resumes partitions; all of them or, on an error, none.
    pub(crate) fn set_paused(
        &mut self,
        partitions: &[TopicPartitionName],
        is_paused: bool,
    ) -> Result<(), ConsumeError> {
        partitions.iter().try_for_each(|partition| self.check_assigned(partition))?;
        for partition in partitions {
            if is_paused {
                // Waiting records would hold credit that the other partitions need.
                self.drop_buffered(partition);
            }
            if let Some(state) = self.partitions.get_mut(partition) {
                state.is_paused = is_paused;
            }
        }
        self.wakes_task = true;
        Ok(())
    }

    /// Starts a seek. Reading continues at the new position after the server's answer.
    pub(crate) fn seek(
        &mut self,
        partition: &TopicPartitionName,
        to: Position,
    ) -> Result<Answer<Offset>, ConsumeError> {
        self.check_assigned(partition)?;
        self.drop_buffered(partition);
        let (waiter, answer) = oneshot::channel();
        if let Some(state) = self.partitions.get_mut(partition) {
            state.has_failed = false;
            state.seek = Some(Seek { to, request: None, waiter: Some(waiter) });
        }
        self.wakes_task = true;
        Ok(answer)
    }

    /// Commits everything that was returned to the program.
    pub(crate) fn commit_delivered(&mut self) -> Answer<()> {
        let mut offsets = Vec::new();
        // Includes partitions that are being revoked, because the program may have been processing them.
        for (partition, state) in self.partitions.iter().filter(|(_, state)| state.seek.is_none()) {
            let Some(position) = self.delivered(partition) else { continue };
            // A pending commit of the same offset is repeated, so that the caller waits for its answer.
            if state.commit_requested != Some(position.offset) || self.commits.is_pending(partition) {
                offsets.push(position.commit(partition));
            }
        }
        self.commit(offsets)
    }

    /// Commits the given offsets, with the leader epochs that are known.
    pub(crate) fn commit(&mut self, mut offsets: Vec<CommitOffset>) -> Answer<()> {
        for commit in &mut offsets {
            let delivered = self.delivered(&commit.partition).filter(|delivered| delivered.offset == commit.offset);
            commit.leader_epoch = commit.leader_epoch.or(delivered.and_then(|delivered| delivered.leader_epoch));
            if let Some(state) = self.partitions.get_mut(&commit.partition) {
                state.commit_requested = Some(commit.offset);
            }
        }
        let (waiter, answer) = oneshot::channel();
        if self.phase == Phase::Running {
            self.commits.add(offsets, Some(waiter));
            self.wakes_task = true;
        }
        answer
    }

    /// Closes the consumer: gives up all partitions as if they were revoked, and then leaves the group.
    pub(crate) fn close(&mut self, now: Instant) {
        self.on_poll();
        if self.phase != Phase::Running {
            return;
        }
        self.phase = Phase::Closing;
        self.wakes_task = true;
        let partitions: Vec<_> = self.partitions.keys().cloned().collect();
        partitions.iter().for_each(|partition| self.stop_delivery(partition));
        // Partitions that are already being revoked are included.
        self.revocations.clear();
        let step = RevocationStep::Waiting;
        self.revocations.push_back(Revocation { partitions, since: now, step, leaves_group: true });
    }

    /// Notes that the program dropped the consumer.
    pub(crate) fn abandon(&mut self) {
        if self.phase == Phase::Running || self.phase == Phase::Closing {
            self.phase = Phase::Abandoned;
        }
        self.wakes_task = true;
    }

    fn check_assigned(&self, partition: &TopicPartitionName) -> Result<(), ConsumeError> {
        match self.partitions.get(partition) {
            // No task would answer the request any more.
            _ if self.phase != Phase::Running => Err(self.ended()),
            Some(state) if state.ownership == Ownership::Owned => Ok(()),
            _ => Err(self.not_assigned(partition)),
        }
    }
}
