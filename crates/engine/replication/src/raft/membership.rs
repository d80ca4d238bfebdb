//! Changes the members of a Raft group while it serves.
//!
//! Owns: the steps. Each may be the last one before a crash, and a repeated call skips those that are done:
//!
//! ```text
//!   finish an interrupted change ─► add newcomers as learners ─► wait until they have the log
//!       ─► joint change to the new voters ─► remove nodes that are neither voter nor learner any more
//! ```
//!
//! Never: makes a replica a voter that lacks the log: the Raft group could not commit until it has it.
//! Never: waits forever. A change that lost its majority in the middle returns an error, and the next call continues
//! it, on whichever replica leads then.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_types::{LogIndex, NodeId};
use openraft::ChangeMembers;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};

use super::read_barrier::ReadBarrierError;
use super::replica::Replica;
use super::status::{Matched, Members};
use super::types::{TypeConfig, raft_node};

/// The time after which a newcomer that makes no progress ends the call.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(10);

/// The interval at which a newcomer's progress is read. Waiting for openraft's metrics would keep its core running.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(20);

/// The time that one call waits for a newcomer, even if it makes progress. The next call continues to wait.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);

/// A newcomer becomes a voter once it has copied all that the log had a moment ago, within this time. A number of entries
/// would not do, because a few of them can have gigabytes.
const LAST_ROUND_MAX: Duration = Duration::from_secs(2);

/// The time in which one entry of a change has to be committed.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// An error of a membership change. Some of its steps may be done.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// This replica does not lead the Raft group.
    #[error("this node does not lead the group")]
    NotLeader {
        /// The current leader, if known.
        leader: Option<NodeId>,
    },
    /// A majority did not confirm the leadership in time.
    #[error("a majority of the replicas did not confirm that this node still leads the group")]
    NoQuorum,
    /// A Raft group needs at least one voter.
    #[error("a group cannot be left without voters")]
    NoVoters,
    /// A newcomer does not have the whole log yet. Replication continues; try again.
    #[error("node {node} has not caught up yet (it has {}, the log ends at {end})", at(*matched))]
    NotCaughtUp {
        /// The newcomer.
        node: NodeId,
        /// The last entry it is known to have.
        matched: Option<LogIndex>,
        /// The last entry of the log.
        end: LogIndex,
    },
    /// A newcomer has not opened its new replica, most likely because its metadata is behind. Try again.
    #[error("node {node} has not confirmed its replica of generation {generation}: {reason}")]
    NotAdmitted {
        /// The newcomer.
        node: NodeId,
        /// The generation that its replica should have.
        generation: u32,
        /// Its last answer, or why there was none.
        reason: String,
    },
    #[error("another membership change is in progress")]
    InProgress,
    /// The change was not committed in time, because a majority of the old or the new voters did not answer. It may
    /// still be committed; try again.
    #[error("the change was not committed within {} s: too few voters answered", COMMIT_TIMEOUT.as_secs())]
    TimedOut,
    #[error("the change was refused: {reason}")]
    Refused {
        /// openraft's message.
        reason: String,
    },
    /// The disk of the leader has no space for the entry of the change.
    #[error("the change cannot be stored: {reason}")]
    NoSpace {
        /// The reason, which names the disk.
        reason: String,
    },
    #[error("the replica has stopped")]
    Stopped,
}

impl From<ReadBarrierError> for MembershipError {
    fn from(error: ReadBarrierError) -> Self {
        match error {
            ReadBarrierError::NotLeader { leader } => Self::NotLeader { leader },
            ReadBarrierError::NoQuorum => Self::NoQuorum,
            ReadBarrierError::Stopped => Self::Stopped,
        }
    }
}

fn at(matched: Option<LogIndex>) -> String {
    matched.map_or_else(|| "nothing".to_owned(), |index| format!("entry {index}"))
}

impl Replica {
    /// Makes exactly `voters` the members of the Raft group. Newcomers receive the whole log first.
    ///
    /// That copy may take long. A failed call keeps the steps that are done, so repeat it, here or on the next leader.
    /// A leader that is not among the new voters gives up the leadership at the end.
    ///
    /// # Errors
    /// [`MembershipError`].
    pub async fn change_members(&self, voters: &BTreeSet<NodeId>) -> Result<(), MembershipError> {
        self.set_members(voters, &BTreeSet::new()).await
    }

    /// Makes exactly these nodes the voters and the learners of the Raft group. A node in both sets is a voter.
    ///
    /// # Errors
    /// [`MembershipError`].
    pub fn set_members<'a>(
        &'a self,
        voters: &'a BTreeSet<NodeId>,
        learners: &'a BTreeSet<NodeId>,
    ) -> BoxFuture<'a, Result<(), MembershipError>> {
        Box::pin(async move {
            if voters.is_empty() {
                return Err(MembershipError::NoVoters);
            }
            let wanted: BTreeSet<NodeId> = voters.union(learners).copied().collect();
            let _change = self.begin_membership_change().ok_or(MembershipError::InProgress)?;
            if self.members_as_leader()?.incoming.is_some() {
                // An empty addition ends a joint configuration.
                self.commit(ChangeMembers::AddVoterIds(BTreeSet::new()), true).await?;
            }
            let present = self.members_as_leader()?.all();
            for newcomer in wanted.difference(&present) {
                self.commit(ChangeMembers::AddNodes([(raft_node(*newcomer), ())].into()), true).await?;
            }
            let members = self.members_as_leader()?;
            if members.voters != *voters {
                for newcomer in voters.difference(&members.voters) {
                    self.wait_until_caught_up(*newcomer).await?;
                }
                self.wait_for_majority_of(voters).await?;
                // Removed voters stay learners for now, so that they still receive the entry of the change.
                let ids = voters.iter().copied().map(raft_node).collect();
                self.commit(ChangeMembers::ReplaceAllVoters(ids), true).await?;
            }
            let superfluous: BTreeSet<u64> =
                self.members_as_leader()?.learners.difference(learners).copied().map(raft_node).collect();
            if !superfluous.is_empty() {
                self.commit(ChangeMembers::RemoveNodes(superfluous), false).await?;
            }
            Ok(())
        })
    }

    /// Returns the current members, if this replica leads.
    fn members_as_leader(&self) -> Result<Members, MembershipError> {
        let led = *self.leadership().borrow();
        if !led.is_leader {
            return Err(MembershipError::NotLeader { leader: led.leader });
        }
        Ok(self.raft_group().view.read(|view| Members::of(&view.members)))
    }

    /// Commits one step of a change.
    async fn commit(&self, change: ChangeMembers<u64, ()>, retain: bool) -> Result<(), MembershipError> {
        self.make_room_for_own().map_err(|no_space| MembershipError::NoSpace { reason: no_space.to_string() })?;
        let core = self.leading_core().await.map_err(|_| MembershipError::Stopped)?;
        let done = tokio::time::timeout(COMMIT_TIMEOUT, core.change_membership(change, retain)).await;
        match done {
            Err(_) => Err(MembershipError::TimedOut),
            Ok(Ok(_)) => Ok(()),
            Ok(Err(RaftError::Fatal(_))) => Err(MembershipError::Stopped),
            Ok(Err(RaftError::APIError(error))) => Err(refusal(&error)),
        }
    }

    /// Waits for the voters that lack sealed entries, if the others are no majority. Nothing would be committed from the
    /// change on until they have caught up, which damage can prevent.
    async fn wait_for_majority_of(&self, voters: &BTreeSet<NodeId>) -> Result<(), MembershipError> {
        let sealed = self.log().last_sealed();
        let lags = |node: &NodeId| *node != self.node() && self.progress_of(*node).and_then(|it| it.matched) < sealed;
        let behind: Vec<NodeId> = voters.iter().copied().filter(lags).collect();
        if 2 * behind.len() >= voters.len() {
            for node in behind {
                self.wait_until_caught_up(node).await?;
            }
        }
        Ok(())
    }

    /// Waits until a member has nearly the whole log, as long as it makes progress.
    async fn wait_until_caught_up(&self, node: NodeId) -> Result<(), MembershipError> {
        let rounds = async {
            loop {
                let began = self.raft_group().timer.now();
                self.wait_for_present_end(node).await?;
                if self.raft_group().timer.now() <= began + LAST_ROUND_MAX {
                    return Ok(());
                }
            }
        };
        tokio::time::timeout(CATCH_UP_TIMEOUT, rounds).await.unwrap_or_else(|_| Err(self.not_caught_up(node)))
    }

    /// Waits until a member has the entries that the log has now, as long as it makes progress.
    async fn wait_for_present_end(&self, node: NodeId) -> Result<(), MembershipError> {
        let progress = || self.progress_of(node).ok_or(MembershipError::NotLeader { leader: None });
        let Matched { mut matched, end } = progress()?;
        while matched < Some(end) {
            let before = matched;
            let advancing = async {
                while matched <= before {
                    tokio::time::sleep(PROGRESS_INTERVAL).await;
                    matched = progress()?.matched;
                }
                Ok::<(), MembershipError>(())
            };
            tokio::time::timeout(PROGRESS_TIMEOUT, advancing).await.map_err(|_| self.not_caught_up(node))??;
        }
        Ok(())
    }

    fn not_caught_up(&self, node: NodeId) -> MembershipError {
        match self.progress_of(node) {
            Some(Matched { matched, end }) => MembershipError::NotCaughtUp { node, matched, end },
            None => MembershipError::NotLeader { leader: None },
        }
    }
}

fn refusal(error: &ClientWriteError<TypeConfig>) -> MembershipError {
    match error {
        ClientWriteError::ForwardToLeader(forward) | ClientWriteError::LogEntryDiscarded(forward) => {
            MembershipError::NotLeader { leader: forward.leader_id.map(NodeId::new) }
        }
        ClientWriteError::ChangeMembershipError(ChangeMembershipError::InProgress(_)) => MembershipError::InProgress,
        // The read barrier before the change has waited for the leader's first commit in vain.
        ClientWriteError::ChangeMembershipError(ChangeMembershipError::UncommittedLeaderLog(_)) => {
            MembershipError::NoQuorum
        }
        other => MembershipError::Refused { reason: other.to_string() },
    }
}
