//! Commits of a member in flight, sent and answered in the order in which they arrived.
//!
//! Invariant: a commit that a rebalance interrupted is made in the next generation, before any commit that arrived
//! later.

use std::collections::VecDeque;

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesOrdered, StreamExt};
use highwater_api_core::error::{ApiError, Result};
use highwater_broker::coordinator::{CoordinatorError, CoordinatorHandle, received};
use highwater_groups::consumer::command::{CommitError, CommitOffsets, Committed, Identity, MemberError, NewOffset};
use highwater_groups::consumer::{Answer, Command, GroupId};
use highwater_proto::v1;
use highwater_runtime::admission::BytePermit;
use highwater_types::TopicPartition;

use crate::mismatched;

/// A commit of the client, with the offsets that were rejected before it was sent.
#[derive(Debug)]
pub(super) struct Commit {
    pub(super) request: u64,
    pub(super) offsets: Vec<(TopicPartition, NewOffset)>,
    pub(super) refused: Vec<v1::RefusedOffset>,
    pub(super) memory: Option<BytePermit>,
}

/// A commit, the identity that it was sent with, and the coordinator's answer.
pub(super) struct FinishedCommit {
    commit: Commit,
    by: Identity,
    result: Result<Answer, CoordinatorError>,
}

pub(super) enum Outcome {
    /// The client gets the answer, to which the offsets that the coordinator rejected have yet to be added.
    Answered(v1::SessionCommitted, Committed, Option<BytePermit>),
    /// The commit waits for the next generation, which the member has to join.
    Deferred,
    /// The session has to end.
    Over(ApiError),
}

#[derive(Default)]
pub(super) struct Commits {
    in_flight: FuturesOrdered<BoxFuture<'static, FinishedCommit>>,
    /// Commits that wait for the next generation.
    deferred: VecDeque<Commit>,
}

impl Commits {
    pub(super) fn len(&self) -> usize {
        self.in_flight.len() + self.deferred.len()
    }

    /// Sends a commit, or queues it if older commits wait for the next generation.
    pub(super) async fn send(
        &mut self,
        coordinator: &CoordinatorHandle,
        group: &GroupId,
        by: &Identity,
        commit: Commit,
    ) -> Result<()> {
        if !self.deferred.is_empty() {
            self.deferred.push_back(commit);
            return Ok(());
        }
        let command = CommitOffsets {
            group: group.clone(),
            by: Some(by.clone()),
            retention_ms: None,
            offsets: commit.offsets.clone(),
            is_beginning: false,
        };
        let reply = coordinator.send(Command::CommitOffsets(command)).await?;
        let by = by.clone();
        self.in_flight.push_back(Box::pin(async move { FinishedCommit { commit, by, result: received(reply).await } }));
        Ok(())
    }

    /// Removes the partitions that are not assigned to the member from the commits that wait for the next generation.
    pub(super) fn retain_deferred(
        &mut self,
        is_assigned: impl Fn(&TopicPartition) -> bool,
        refused: impl Fn(TopicPartition) -> v1::RefusedOffset,
    ) {
        for commit in &mut self.deferred {
            let (kept, lost): (Vec<_>, Vec<_>) =
                std::mem::take(&mut commit.offsets).into_iter().partition(|(at, _)| is_assigned(at));
            commit.offsets = kept;
            commit.refused.extend(lost.into_iter().map(|(at, _)| refused(at)));
        }
    }

    /// Sends the commits that waited, once the member is in the next generation.
    pub(super) async fn send_deferred(
        &mut self,
        coordinator: &CoordinatorHandle,
        group: &GroupId,
        by: &Identity,
    ) -> Result<()> {
        for commit in std::mem::take(&mut self.deferred) {
            self.send(coordinator, group, by, commit).await?;
        }
        Ok(())
    }

    /// Returns the oldest commit once it is decided; waits for ever when none is in flight.
    pub(super) async fn next(&mut self) -> FinishedCommit {
        match self.in_flight.next().await {
            Some(done) => done,
            None => std::future::pending().await,
        }
    }

    /// Determines the outcome of a commit. `now` is the member's current identity, `is_joining` whether it is joining
    /// another generation.
    pub(super) fn outcome(&mut self, finished: FinishedCommit, now: &Identity, is_joining: bool) -> Outcome {
        let FinishedCommit { commit, by, result } = finished;
        let answered = |refused, error: Option<&ApiError>| v1::SessionCommitted {
            request: commit.request,
            refused,
            error: error.map(ApiError::to_message),
        };
        match result {
            Ok(Answer::Commit(Ok(committed))) => {
                let answer = answered(commit.refused.clone(), None);
                Outcome::Answered(answer, committed, commit.memory)
            }
            Ok(Answer::Commit(Err(CommitError::RebalanceInProgress { .. }))) => self.defer(commit),
            Ok(Answer::Commit(Err(CommitError::Member(MemberError::IllegalGeneration { .. }))))
                if is_joining || by.generation != now.generation =>
            {
                self.defer(commit)
            }
            Ok(Answer::Commit(Err(CommitError::Member(refused)))) => Outcome::Over(refused.into()),
            Ok(Answer::Commit(Err(refused))) => {
                let answer = answered(Vec::new(), Some(&refused.into()));
                Outcome::Answered(answer, Committed::default(), None)
            }
            Ok(other) => Outcome::Over(mismatched(&other)),
            Err(refused @ (CoordinatorError::DiskFull { .. } | CoordinatorError::NotOpened { .. })) => {
                let answer = answered(Vec::new(), Some(&refused.into()));
                Outcome::Answered(answer, Committed::default(), None)
            }
            Err(error) => Outcome::Over(error.into()),
        }
    }

    fn defer(&mut self, commit: Commit) -> Outcome {
        self.deferred.push_back(commit);
        Outcome::Deferred
    }
}
