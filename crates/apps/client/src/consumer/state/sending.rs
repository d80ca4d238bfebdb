//! Sending: selects the next message to the server, and carries out revocations step by step.

use std::time::Duration;

use highwater_proto::v1;
use highwater_proto::v1::session_request::Kind;

use super::{Ownership, Phase, Processing, Revocation, RevocationStep, State};
use crate::clock::Instant;
use crate::consumer::partition_state::{PartitionState, Seek};
use crate::position::Position;
use crate::topic_partition::TopicPartitionName;

impl State {
    /// Returns the next message to send now, if any.
    pub(crate) fn next_request(&mut self, now: Instant) -> Option<Kind> {
        match self.phase {
            Phase::Leaving | Phase::Ended => return None,
            Phase::Abandoned => return self.leave(),
            Phase::Running | Phase::Closing => {}
        }
        if let Some(bytes) = self.credit.take_due() {
            return Some(Kind::Credit(v1::Credit { bytes }));
        }
        if !self.is_joined {
            return None;
        }
        if !self.is_subscription_sent {
            self.is_subscription_sent = true;
            return Some(Kind::Subscribe(self.subscription.clone()));
        }
        // A pause comes before everything, and a seek before the resumption that depends on it.
        self.pause_request()
            .or_else(|| self.seek_request())
            .or_else(|| self.resume_request())
            .or_else(|| self.commits.next_request(now).map(Kind::Commit))
            .or_else(|| self.release_request(now))
    }

    fn pause_request(&mut self) -> Option<Kind> {
        self.pause_changes(true, PartitionState::should_pause).map(Kind::Pause)
    }

    fn resume_request(&mut self) -> Option<Kind> {
        self.pause_changes(false, |state| !state.should_pause() && !state.must_rewind).map(Kind::Resume)
    }

    /// Returns the partitions that the server must pause or resume, if any.
    fn pause_changes(&mut self, pause: bool, is_due: fn(&PartitionState) -> bool) -> Option<v1::PartitionNames> {
        let mut partitions = Vec::new();
        for (partition, state) in &mut self.partitions {
            if state.is_pause_sent != pause && state.ownership == Ownership::Owned && is_due(state) {
                state.is_pause_sent = pause;
                partitions.push(partition.to_wire());
            }
        }
        (!partitions.is_empty()).then_some(v1::PartitionNames { partitions })
    }

    fn seek_request(&mut self) -> Option<Kind> {
        for (partition, state) in self.partitions.iter_mut().filter(|(_, state)| state.ownership == Ownership::Owned) {
            if state.must_rewind && state.seek.is_none() && !state.should_pause() {
                state.seek = Some(Seek { to: Position::Offset(state.delivered.offset), request: None, waiter: None });
            }
            if let Some(seek) = state.seek.as_mut().filter(|seek| seek.request.is_none()) {
                self.seeks += 1;
                seek.request = Some(self.seeks);
                state.must_rewind = false;
                return Some(Kind::Seek(v1::SessionSeek {
                    request: self.seeks,
                    topic: partition.topic.as_str().to_owned(),
                    partition: partition.partition.get(),
                    to: Some(seek.to.to_wire()),
                }));
            }
        }
        None
    }

    fn release_request(&mut self, now: Instant) -> Option<Kind> {
        let revocation = self.revocations.front()?;
        let RevocationStep::Committing { until } = revocation.step else { return None };
        let is_pending = |partition| self.commits.is_pending(partition);
        let is_unanswered = if revocation.leaves_group {
            !self.commits.is_settled()
        } else {
            revocation.partitions.iter().any(is_pending)
        };
        if is_unanswered && now < until {
            return None;
        }
        let Revocation { partitions, leaves_group, .. } = self.revocations.pop_front()?;
        // The next revocation can start, and no other event may wake the task soon.
        self.wakes_task |= !self.revocations.is_empty();
        if leaves_group {
            return self.leave();
        }
        let names = partitions.iter().map(TopicPartitionName::to_wire).collect();
        partitions.iter().for_each(|partition| self.remove(partition));
        Some(Kind::Released(v1::SessionReleased { partitions: names }))
    }

    /// Leaves the group. A static member sends no message, so that its place stays reserved for the next process with
    /// its name.
    fn leave(&mut self) -> Option<Kind> {
        self.phase = Phase::Leaving;
        self.sends_leave().then_some(Kind::Leave(v1::SessionLeave {}))
    }

    /// Returns the partitions whose revocation can proceed, for the listener; call [`State::on_revocation_reported`]
    /// afterwards.
    pub(crate) fn ready_revocation(&self, now: Instant) -> Option<Vec<TopicPartitionName>> {
        let revocation = self.revocations.front().filter(|revocation| revocation.step == RevocationStep::Waiting)?;
        if self.is_busy_with(revocation) && now < revocation.since + self.processing_wait() {
            return None;
        }
        let is_new = |partition: &&TopicPartitionName| {
            self.partitions.get(*partition).is_some_and(|state| state.ownership == Ownership::Revoking)
        };
        Some(revocation.partitions.iter().filter(is_new).cloned().collect())
    }

    /// Proceeds after the listener was notified: commits the done records, after which the partitions are released.
    pub(crate) fn on_revocation_reported(&mut self, now: Instant) {
        let until = now + self.options.rebalance_timeout / 4;
        let Some(revocation) = self.revocations.front_mut() else { return };
        revocation.step = RevocationStep::Committing { until };
        let partitions = revocation.partitions.clone();
        for partition in &partitions {
            if let Some(state) = self.partitions.get_mut(partition) {
                state.ownership = Ownership::Revoked;
            }
        }
        if self.options.commits_automatically {
            self.commit_done(|partition| partitions.contains(partition));
        }
    }

    /// Returns when the revocation proceeds even if the event that it waits for has not occurred.
    pub(crate) fn revocation_deadline(&self) -> Option<Instant> {
        let revocation = self.revocations.front()?;
        Some(match revocation.step {
            RevocationStep::Waiting => revocation.since + self.processing_wait(),
            RevocationStep::Committing { until } => until,
        })
    }

    /// Requests a commit of the offsets that are done and were not requested yet.
    pub(crate) fn commit_done(&mut self, is_wanted: impl Fn(&TopicPartitionName) -> bool) {
        let mut offsets = Vec::new();
        let wanted: Vec<_> = self.partitions.keys().filter(|partition| is_wanted(partition)).cloned().collect();
        for partition in wanted {
            let Some(position) = self.done(&partition) else { continue };
            let state = self.partitions.get_mut(&partition).filter(|state| state.seek.is_none());
            if let Some(state) = state.filter(|state| state.commit_requested != Some(position.offset)) {
                state.commit_requested = Some(position.offset);
                offsets.push(position.commit(&partition));
            }
        }
        self.commits.add(offsets, None);
    }

    fn is_busy_with(&self, revocation: &Revocation) -> bool {
        if revocation.partitions.iter().any(|partition| self.is_in_transaction(partition)) {
            return true;
        }
        matches!(&self.processing, Processing::Partition { partition, .. } if revocation.partitions.contains(partition))
    }

    fn processing_wait(&self) -> Duration {
        self.options.rebalance_timeout / 2
    }
}
