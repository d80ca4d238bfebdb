//! Rebuilds a replica with a damaged log from its peers, and keeps it out of elections meanwhile.
//!
//! The new log lacks entries that the old one had acknowledged. With the vote of this replica, another one that lacks
//! the same entries could become the leader, and they would be lost. So until it has caught up, this replica grants no
//! vote, does not campaign, and cannot be made the leader. It accepts entries all the while, and its acknowledgements
//! count, because it does hold what it acknowledges.
//!
//! ```text
//!   damage ─► mark (durable) ─► log moved aside ─► new log, state from a leader ─► caught up ─► mark removed
//! ```
//!
//! A replica has caught up when the leader that it follows has reported a commit index since the start, and everything
//! up to there is on disk and applied here. That leader was elected without the vote of this replica, so it has every
//! acknowledged entry. But until the leader has committed an entry in its own term, it may report less than its
//! predecessor has acknowledged; so only an entry of its own term counts. While a majority of the replicas is
//! recovering, no leader can be elected: the Raft group stands still until an intact replica is back, but loses nothing
//! by itself.
//!
//! A replica that lost power before its sync, or dropped a torn tail after a power loss, recovers in the same way, on the
//! log that it has. It may vote earlier (`power_loss`).
//!
//! Never: rebuilds the only replica of a Raft group. Its damaged log is the only copy, so the start is refused.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join_all;
use highwater_storage::{DataDir, Log, LogKey, LogOptions, OpenLogError, RecoveryReport};
use highwater_types::{EntryId, NodeId, Term};
use tokio_util::sync::CancellationToken;

use super::checkpoint;
use super::network::GroupNetwork;
use super::power_loss::{LogEnd, Survey};
use super::status::Members;
use super::view::SharedView;
use super::voting::Voting;
use crate::clock::Clock;
use crate::planted::{Bug, is_planted};
use crate::runtime::blocking;
use crate::sync::lock;

/// The parts of a replica that its recovery watches.
pub(super) struct Surroundings {
    pub(super) group: String,
    pub(super) view: SharedView,
    pub(super) network: GroupNetwork,
    pub(super) clock: Clock,
}

/// The interval at which a recovering replica checks whether it has caught up.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The interval at which a replica that lost power asks for the ends of the other logs, while no leader makes contact.
const SURVEY_INTERVAL: Duration = Duration::from_millis(500);

/// Opens the log of a replica. With `has_peers`, a damaged or missing log is set aside and replaced by an empty one,
/// which the peers fill. A damaged one stays if it `is_only_copy` so far, which is asked only then. Blocks.
///
/// # Errors
/// The errors of [`DataDir::open_log`]; damage only if no peer has a copy.
pub fn open_log(
    data: &DataDir,
    key: LogKey,
    options: &LogOptions,
    group: &str,
    has_peers: bool,
    is_only_copy: &dyn Fn() -> bool,
) -> Result<(Log, RecoveryReport), OpenLogError> {
    if !has_peers || (data.is_marked_damaged(key) && is_only_copy()) {
        return data.open_log(key, options.clone());
    }
    if data.is_marked_damaged(key) {
        set_aside(data, key, group, "damage was found while it was open")?;
    } else if data.votes().get(key).is_some() && !data.has_log(key)? {
        tracing::error!(group, log = %key, "the log is missing, but this node has voted; it starts with an empty log");
        data.begin_recovery(key, "the log was missing")?;
    }
    let reason = match data.open_replicated_log(key, options.clone()) {
        Ok((log, report)) => match checkpoint::load(&log) {
            Err(error) if error.is_damage() => {
                let _as_it_is = log.close();
                error.to_string()
            }
            // Any other error is found again, and reported, when the replica is opened.
            _ => return Ok((log, report)),
        },
        Err(error) if error.is_damage() => error.to_string(),
        Err(error) => return Err(error),
    };
    if !is_only_copy() {
        set_aside(data, key, group, &reason)?;
    }
    data.open_log(key, options.clone())
}

fn set_aside(data: &DataDir, key: LogKey, group: &str, reason: &str) -> Result<(), OpenLogError> {
    let moved = data.quarantine_log(key, reason)?;
    let folder = moved.map_or_else(|| "nowhere (missing)".to_owned(), |folder| folder.display().to_string());
    tracing::error!(group, log = %key, reason, folder, "the log is quarantined, and is rebuilt from other replicas");
    Ok(())
}

/// The recovery of a replica. Cheap to clone; clones share state.
///
/// It does not hold the log: the table of Raft groups refers to this, and may outlive a node that was not stopped in
/// order, and an open log keeps the data directory locked.
#[derive(Clone, Debug)]
pub(crate) struct Recovery(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    /// The node's permission to vote.
    voting: Voting,
    is_active: AtomicBool,
    /// The last commit index of an accepted append, if that entry is of the leader's own term.
    leader_committed: Mutex<Option<EntryId>>,
    /// Set by every accepted append, and reset by every survey.
    has_leader: AtomicBool,
    early_vote: Mutex<Option<EarlyVote>>,
}

/// The permission to vote after a power loss without having caught up.
#[derive(Clone, Copy, Debug)]
struct EarlyVote {
    /// The last entry of the best log, which a candidate must have.
    best: EntryId,
    /// The last entry of this replica.
    own: Option<EntryId>,
}

impl Recovery {
    /// Reads from the log's mark whether the replica is recovering.
    pub(super) fn of(log: &Log, voting: Voting) -> Self {
        let lost_power = log.lost_below().is_some() && !is_planted(Bug::VoteAfterPowerLoss);
        let is_active = AtomicBool::new(log.is_recovering() || lost_power);
        Self(Arc::new(Inner {
            voting,
            is_active,
            leader_committed: Mutex::default(),
            has_leader: false.into(),
            early_vote: Mutex::default(),
        }))
    }

    /// Returns whether the replica may campaign.
    pub(super) fn may_campaign(&self) -> bool {
        let own = lock(&self.0.early_vote).and_then(|early| early.own);
        self.election_ban(own).is_none()
    }

    /// Returns the answer to the survey of a replica that lost power.
    pub(super) fn log_end(&self, log: &Log) -> LogEnd {
        LogEnd { last: log.state().last.filter(|_| !log.is_recovering()), is_intact: !self.is_active() }
    }

    /// Lets a replica that lost power, and is not damaged, vote for logs that end with `best` or later; with `None`, for
    /// no log.
    pub(super) fn allow_early_vote(&self, log: &Log, best: Option<EntryId>) {
        let best = best.filter(|_| !log.is_recovering());
        *lock(&self.0.early_vote) = best.map(|best| EarlyVote { best, own: log.state().last });
    }

    /// Returns the reason why the replica does not vote for a log with this last entry, if there is one.
    pub(super) fn election_ban(&self, candidate: Option<EntryId>) -> Option<&'static str> {
        if self.is_active() && lock(&self.0.early_vote).is_none_or(|early| candidate < Some(early.best)) {
            return Some("its replica is being rebuilt after damage or a power loss and takes no part in elections");
        }
        let may_vote = self.0.voting.is_allowed();
        (!may_vote).then_some("it does not vote until its data directory is confirmed to be current")
    }

    /// Returns whether the replica is being rebuilt.
    pub(crate) fn is_active(&self) -> bool {
        self.0.is_active.load(Ordering::Acquire)
    }

    /// Notes that an append of the leader of `term` was accepted, with `committed` as its commit index.
    pub(crate) fn append_accepted(&self, committed: Option<EntryId>, term: Term) {
        self.0.has_leader.store(true, Ordering::Relaxed);
        if self.is_active() && committed.is_some_and(|committed| committed.term == term) {
            *lock(&self.0.leader_committed) = committed;
        }
    }

    /// Asks for the ends of the other logs while no leader makes contact, and decides about an early vote. Never ends.
    async fn survey(&self, log: &Log, Surroundings { view, network, clock, .. }: &Surroundings) {
        let new_survey = || Survey::new(log.has_dropped_tail());
        let mut survey = new_survey();
        loop {
            tokio::time::sleep(SURVEY_INTERVAL).await;
            if self.0.has_leader.swap(false, Ordering::Relaxed) {
                survey = new_survey();
                self.allow_early_vote(log, None);
                continue;
            }
            let (me, members) = view.read(|view| (view.node, Members::of(&view.members)));
            let ask = |node: NodeId| async move {
                Some((node, if node == me { self.log_end(log) } else { network.log_end(node).await? }))
            };
            let ends = join_all(members.all_voters().into_iter().map(ask)).await.into_iter().flatten().collect();
            self.allow_early_vote(log, survey.decide(&members, &ends, clock.instant()));
        }
    }

    /// Waits until the replica has caught up, then lets it take part in elections.
    pub(super) async fn finish(self, log: Log, around: Surroundings, stop: CancellationToken) {
        tokio::select! {
            biased;
            () = stop.cancelled() => {}
            () = self.catch_up(&log, &around) => {}
            () = self.survey(&log, &around), if log.lost_below().is_some() => {}
        }
    }

    async fn catch_up(&self, log: &Log, Surroundings { group, view, .. }: &Surroundings) {
        while self.is_active() {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let (is_leader, term, applied) = view.read(|view| (view.is_leader, view.term(), view.applied));
            if is_leader {
                self.append_accepted(applied, term);
            }
            if !self.has_caught_up(log, applied) {
                continue;
            }
            let log = log.clone();
            match blocking(move || log.end_recovery()).await {
                Ok(Ok(())) => {
                    self.0.is_active.store(false, Ordering::Release);
                    tracing::info!(group, "the replica has caught up, and votes again");
                }
                Ok(Err(error)) => tracing::error!(group, %error, "the mark of a damaged log was not removed"),
                Err(error) => tracing::error!(group, %error, "the mark of a damaged log was not removed"),
            }
        }
    }

    fn has_caught_up(&self, log: &Log, applied: Option<EntryId>) -> bool {
        let committed = *lock(&self.0.leader_committed);
        if committed.is_none() || applied < committed {
            return false;
        }
        let state = log.state();
        committed <= state.purged || committed <= state.flushed.map(|flushed| flushed.id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_a_leader_committed_itself_tells_how_far_the_others_are() {
        let recovery = Recovery(Arc::new(Inner {
            voting: Voting::default(),
            is_active: AtomicBool::new(true),
            has_leader: false.into(),
            early_vote: Mutex::default(),
            leader_committed: Mutex::default(),
        }));
        let committed = || *recovery.0.leader_committed.lock().unwrap();
        recovery.append_accepted(None, Term::new(4));
        // The leader has committed nothing in its new term yet: its predecessor may have acknowledged more.
        recovery.append_accepted(Some(EntryId::new(3, 70)), Term::new(4));
        assert_eq!(committed(), None);
        recovery.append_accepted(Some(EntryId::new(4, 91)), Term::new(4));
        assert_eq!(committed(), Some(EntryId::new(4, 91)));
    }
}
