//! Tracks commits: the offsets to send, the commit in flight, and the callers that wait.
//!
//! Pure, except that it sends answers to waiting callers. Only one commit is in flight; requests that arrive meanwhile
//! are merged, with the newest offset of each partition, and sent next.
//!
//! Invariant: for one partition, an offset that was requested earlier is never sent after one that was requested later,
//! even if connections break.

use std::collections::BTreeMap;

use highwater_proto::v1;
use tokio::sync::oneshot;

use super::commit::CommitOffset;
use super::error::ConsumeError;
use crate::clock::Instant;
use crate::error::ServerError;
use crate::topic_partition::TopicPartitionName;

/// At this number of waiters, those that no longer wait are removed.
const WAITERS_CHECKED_AT: usize = 64;

/// A caller that waits for an answer.
#[derive(Debug)]
pub(super) struct Waiter {
    partitions: Vec<TopicPartitionName>,
    answer: oneshot::Sender<Result<(), ConsumeError>>,
}

/// Offsets that are committed together.
#[derive(Debug, Default)]
struct CommitBatch {
    offsets: BTreeMap<TopicPartitionName, CommitOffset>,
    waiters: Vec<Waiter>,
}

#[derive(Debug)]
struct InFlight {
    request: u64,
    sent_at: Instant,
    batch: CommitBatch,
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub(super) struct CommitQueue {
    group: String,
    requests: u64,
    unsent: CommitBatch,
    in_flight: Option<InFlight>,
}

/// The result of an answer, for the state and the log.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct CommitResult {
    /// The partitions whose offsets were not, or may not have been, committed.
    pub(super) failed: Vec<TopicPartitionName>,
    /// An error to log, because no caller is waiting for it.
    pub(super) unreported: Option<ConsumeError>,
}

impl CommitQueue {
    pub(super) fn new(group: String) -> Self {
        Self { group, ..Self::default() }
    }

    /// Requests a commit. Without offsets it succeeds at once.
    pub(super) fn add(
        &mut self,
        offsets: Vec<CommitOffset>,
        answer: Option<oneshot::Sender<Result<(), ConsumeError>>>,
    ) {
        if let Some(answer) = answer {
            let waiters = &mut self.unsent.waiters;
            if offsets.is_empty() {
                // The caller may have stopped waiting.
                let _ = answer.send(Ok(()));
                return;
            }
            if waiters.len() >= WAITERS_CHECKED_AT {
                waiters.retain(|waiter| !waiter.answer.is_closed());
            }
            let partitions = offsets.iter().map(|commit| commit.partition.clone()).collect();
            waiters.push(Waiter { partitions, answer });
        }
        self.unsent.offsets.extend(offsets.into_iter().map(|commit| (commit.partition.clone(), commit)));
    }

    /// Returns whether a commit of this partition is unanswered.
    pub(super) fn is_pending(&self, partition: &TopicPartitionName) -> bool {
        let in_flight = self.in_flight.as_ref().map(|in_flight| &in_flight.batch);
        in_flight.into_iter().chain([&self.unsent]).any(|batch| batch.offsets.contains_key(partition))
    }

    pub(super) fn is_settled(&self) -> bool {
        self.in_flight.is_none() && self.unsent.offsets.is_empty()
    }

    /// Returns when the unanswered commit was sent.
    pub(super) fn unanswered_since(&self) -> Option<Instant> {
        self.in_flight.as_ref().map(|in_flight| in_flight.sent_at)
    }

    /// Returns the next commit to send.
    pub(super) fn next_request(&mut self, now: Instant) -> Option<v1::SessionCommit> {
        if self.in_flight.is_some() || self.unsent.offsets.is_empty() {
            return None;
        }
        self.requests += 1;
        let batch = std::mem::take(&mut self.unsent);
        let offsets = batch.offsets.values().map(CommitOffset::to_wire).collect();
        self.in_flight = Some(InFlight { request: self.requests, sent_at: now, batch });
        Some(v1::SessionCommit { request: self.requests, offsets })
    }

    /// Processes the answer to a commit. Answers to commits of earlier streams are ignored.
    pub(super) fn on_answer(
        &mut self,
        request: u64,
        refused: Vec<(TopicPartitionName, ServerError)>,
        error: Option<ServerError>,
    ) -> CommitResult {
        let Some(InFlight { batch, .. }) = self.in_flight.take_if(|in_flight| in_flight.request == request) else {
            return CommitResult::default();
        };
        // Returns what a caller gets that waits for these partitions.
        let error_for = |is_included: &dyn Fn(&TopicPartitionName) -> bool| {
            let group = self.group.clone();
            if let Some(source) = error.clone() {
                return Some(ConsumeError::CommitFailed { group, source });
            }
            let refused: Vec<_> = refused.iter().filter(|(partition, _)| is_included(partition)).cloned().collect();
            (!refused.is_empty()).then_some(ConsumeError::CommitRefused { group, refused })
        };
        let unreported = if batch.waiters.is_empty() { error_for(&|_| true) } else { None };
        for waiter in batch.waiters {
            let error = error_for(&|partition| waiter.partitions.contains(partition));
            let _ = waiter.answer.send(error.map_or(Ok(()), Err));
        }
        let failed = match error {
            Some(_) => batch.offsets.into_keys().collect(),
            None => refused.into_iter().map(|(partition, _)| partition).collect(),
        };
        CommitResult { failed, unreported }
    }

    /// Queues the commit in flight again, except for partitions with a newer request.
    pub(super) fn on_break(&mut self) {
        if let Some(InFlight { mut batch, .. }) = self.in_flight.take() {
            batch.offsets.append(&mut self.unsent.offsets);
            batch.waiters.append(&mut self.unsent.waiters);
            self.unsent = batch;
        }
    }

    /// Fails all waiting callers: their commits will not be carried out, or the result will never be known.
    pub(super) fn fail(&mut self, error: &ConsumeError) {
        self.on_break();
        for waiter in std::mem::take(&mut self.unsent).waiters {
            let _ = waiter.answer.send(Err(error.clone()));
        }
    }
}

#[cfg(test)]
mod tests {
    use highwater_types::ErrorCode;

    use super::*;
    use crate::clock;
    use crate::testing::{error, name, offset};

    /// Requests a commit of these partitions and offsets, and returns the future answer.
    fn add(commits: &mut CommitQueue, offsets: &[(u32, u64)]) -> oneshot::Receiver<Result<(), ConsumeError>> {
        let (sender, answer) = oneshot::channel();
        let commit = |(number, at): &(u32, u64)| {
            let TopicPartitionName { topic, partition } = name(*number);
            CommitOffset::new(topic, partition, offset(*at))
        };
        commits.add(offsets.iter().map(commit).collect(), Some(sender));
        answer
    }

    fn sent(commits: &mut CommitQueue) -> (u64, Vec<(u32, i64)>) {
        let commit = commits.next_request(clock::now()).unwrap();
        (commit.request, commit.offsets.iter().map(|offset| (offset.partition, offset.offset)).collect())
    }

    #[test]
    fn one_commit_is_in_flight_and_the_newest_offsets_are_sent_next() {
        let mut commits = CommitQueue::new("g".to_owned());
        add(&mut commits, &[(0, 5)]);
        assert_eq!(sent(&mut commits), (1, vec![(0, 5)]));
        add(&mut commits, &[(0, 6), (1, 1)]);
        add(&mut commits, &[(0, 7)]);
        assert_eq!(commits.next_request(clock::now()), None);
        assert_eq!(commits.on_answer(1, Vec::new(), None), CommitResult::default());
        assert_eq!(sent(&mut commits), (2, vec![(0, 7), (1, 1)]));
        commits.on_answer(2, Vec::new(), None);
        assert!(commits.is_settled());
    }

    #[test]
    fn after_a_break_an_older_offset_is_sent_again_only_without_a_newer_one() {
        let mut commits = CommitQueue::new("g".to_owned());
        let mut first = add(&mut commits, &[(0, 5), (1, 5)]);
        sent(&mut commits);
        add(&mut commits, &[(0, 3)]);
        commits.on_break();
        assert_eq!(sent(&mut commits), (2, vec![(0, 3), (1, 5)]), "the later request counts as newer");
        commits.on_answer(1, Vec::new(), None);
        assert!(first.try_recv().is_err(), "an answer of the previous stream is ignored");
        commits.on_answer(2, Vec::new(), None);
        assert_eq!(first.try_recv().unwrap(), Ok(()));
    }

    #[test]
    fn each_caller_gets_the_result_of_its_own_partitions() {
        let mut commits = CommitQueue::new("g".to_owned());
        let (mut good, mut bad) = (add(&mut commits, &[(0, 5)]), add(&mut commits, &[(1, 5)]));
        sent(&mut commits);
        let result = commits.on_answer(1, vec![(name(1), error(ErrorCode::NotAssigned))], None);
        assert_eq!(result, CommitResult { failed: vec![name(1)], unreported: None });
        assert_eq!(good.try_recv().unwrap(), Ok(()));
        let refused = bad.try_recv().unwrap().unwrap_err();
        assert_eq!((refused.code(), refused.is_retryable()), (Some(ErrorCode::NotAssigned), false));
    }

    #[test]
    fn a_commit_that_failed_as_a_whole_is_returned_or_logged() {
        let mut commits = CommitQueue::new("g".to_owned());
        add(&mut commits, &[(0, 5), (1, 1)]);
        commits.unsent.waiters.clear();
        sent(&mut commits);
        let result = commits.on_answer(1, Vec::new(), Some(error(ErrorCode::OutcomeUnknown)));
        assert_eq!(result.failed, [name(0), name(1)]);
        assert!(result.unreported.unwrap().is_retryable());
        let mut answer = add(&mut commits, &[(0, 5)]);
        commits.fail(&ConsumeError::MembershipLost { group: "g".to_owned() });
        assert!(answer.try_recv().unwrap().is_err() && commits.is_settled());
        assert_eq!(add(&mut commits, &[]).try_recv().unwrap(), Ok(()), "an empty commit succeeds at once");
    }
}
