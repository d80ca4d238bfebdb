//! The timer of a replica: it decides when the replica sends heartbeats and when it campaigns. These are pure rules,
//! without a clock or a network.
//!
//! openraft would wake each Raft group 25 times a second to check its timers. A node has thousands of Raft groups,
//! nearly all idle, so openraft's ticks are off, and one task of the node checks all Raft groups ten times a second
//! instead. In addition:
//!
//! - A leader without uncommitted entries reports that in a [coalesced heartbeat](super::coalesced_heartbeats), which
//!   all such Raft groups of two nodes share. A member agrees if its log ends with the same entry and it knows that entry
//!   to be committed. While a majority agrees, and no member that answers disagrees, the leader is **quiet**: it sends no
//!   heartbeats of its own.
//! - A Raft group that stays quiet [sleeps](sleep), and is not even checked.
//! - Followers campaign one after the other, not at random. Each has a place in the order, a different one in each Raft
//!   group, so that two followers that lost their leader do not split the votes.
//!
//! Owns: the last contact to the leader and the last agreements, with their times.
//! Never: grants or counts a vote; the core does. A campaign is a pre-vote, which disturbs no replica that still has
//! contact to the leader.
//!
//! Invariants:
//! - The state that the safety of Raft rests on is untouched: terms, votes, logs and commits belong to the core.
//! - The core of a quiet leader does not see its lease renewed. The first write after a quiet time renews it before.
//! - A follower that agreed to a coalesced heartbeat supports no other candidate for the length of [`LEASE`], as it
//!   would after a heartbeat of its own Raft group.

mod sleep;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use highwater_types::{LogIndex, NodeId, Term};
use tokio::time::Instant;

use self::sleep::Sleeping;
use super::config::{ELECTION_MS_MAX, LEADER_LEASE};
use crate::runtime::pseudo_random;

/// The time without writes after which a Raft group may become quiet.
const IDLE_MIN: Duration = Duration::from_secs(1);

/// The time for which an agreement to a coalesced heartbeat counts. A follower that gets no more of them campaigns long
/// before.
const AGREEMENT_VALID: Duration = Duration::from_secs(2);

/// The time for which a follower that agreed to a coalesced heartbeat supports no other candidate.
const LEASE: Duration = Duration::from_millis(600);

/// The interval between two heartbeats of a leader. Checks come every 100 ms, sometimes a little early.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(190);

/// The time that a follower waits for the next coalesced heartbeat before it campaigns, if it is the first in the order.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_millis(800);

/// The same for a follower that gets appends: a little more than the lease that the cores of the other replicas
/// observe.
const APPEND_TIMEOUT: Duration = Duration::from_millis(ELECTION_MS_MAX + 100);

/// The same for a replica that knows no leader: another one may be about to win.
const NO_LEADER_TIMEOUT: Duration = Duration::from_millis(500);

/// The additional time that each next follower in the order waits.
const STAGGER: Duration = Duration::from_millis(250);

/// The minimum pause between two campaigns. The actual pause is up to twice as long.
const CAMPAIGN_PAUSE_MS: u64 = 400;

/// The time after which a campaign without a result no longer counts as open. Its requests have timed out by then.
const CAMPAIGN_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The time for which a leader without a lease answers the campaigns of its followers with heartbeats.
const DEFENCE: Duration = Duration::from_secs(1);

/// The time for which a campaign goes first after a client has needed the leader.
const WANTED_FOR: Duration = Duration::from_secs(10);

/// The state of an idle Raft group: every entry up to `last`, the end of the log, is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct IdleState {
    pub(super) term: Term,
    pub(super) last: LogIndex,
}

/// The role of a replica, as its view shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Leader {
        /// The other members.
        others: Vec<NodeId>,
        /// Those that have not acknowledged the last entry of an idle log.
        behind: Vec<NodeId>,
        /// Set if every entry is committed.
        idle: Option<IdleState>,
        /// The time since a majority last answered the core.
        quorum_age: Option<Duration>,
    },
    Follower {
        leader: NodeId,
        term: Term,
        /// Set if every entry is committed.
        idle: Option<IdleState>,
        /// Its place in the order of campaigns, if it has a vote.
        rank: Option<u32>,
    },
    /// The replica has a vote and knows no leader.
    Leaderless {
        /// Its place in the order of campaigns.
        rank: u32,
    },
    /// The replica has no vote, or may not use it now.
    Observer,
}

/// The last contact of a follower to its leader.
#[derive(Clone, Copy, Debug)]
struct LeaderContact {
    leader: NodeId,
    term: Term,
    at: Instant,
    /// Set for a coalesced heartbeat, not set for an append.
    is_heartbeat: bool,
}

impl LeaderContact {
    /// Returns the time after which the follower campaigns, unless there is another contact.
    const fn timeout(&self) -> Duration {
        if self.is_heartbeat { HEARTBEAT_TIMEOUT } else { APPEND_TIMEOUT }
    }
}

/// The action that is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Nothing,
    /// Send heartbeats.
    Heartbeat,
    /// Make the core campaign. This stays due until [`ElectionTimer::begin_campaign`].
    Campaign(Candidacy),
}

/// A campaign that is due, with the facts by which the node [decides when it begins](super::campaigns).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Candidacy {
    /// The leader that it would replace.
    pub(super) leader: Option<NodeId>,
    /// The time since the timeout for that leader passed.
    pub(super) overdue: Duration,
    /// The number of campaigns since then.
    pub(super) attempts: u64,
    /// Set unless the last contact to a leader was an append, or a client waits for a leader.
    pub(super) was_idle: bool,
    /// The place of this replica in the order of its Raft group.
    pub(super) rank: u32,
    /// A number that differs between replicas.
    pub(super) tie_break: u64,
}

/// A campaign whose result is not known yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct OpenCampaign {
    pub(super) began: Instant,
    /// The term of the replica at that time.
    pub(super) term: Term,
    /// The number of voters that have refused the pre-vote, or were not reached.
    pub(super) refusals: usize,
}

/// The timer of one replica.
#[derive(Debug, Default)]
pub(super) struct ElectionTimer {
    /// The time of the last write.
    written_at: Option<Instant>,
    heartbeat_at: Option<Instant>,
    /// The idle state of a leader, and when it began.
    idle: Option<(IdleState, Instant)>,
    /// The members that agreed to it, and when the heartbeat was sent to each.
    agreed: BTreeMap<NodeId, Instant>,
    /// The members that disagreed.
    disagreed: BTreeSet<NodeId>,
    contact: Option<LeaderContact>,
    /// The time since which there is no contact to a leader.
    leaderless_since: Option<Instant>,
    /// The earliest time of the next campaign, and the number of campaigns so far.
    campaign_after: Option<Instant>,
    campaigns: u64,
    open_campaign: Option<OpenCampaign>,
    /// When a follower first campaigned against this leader since a majority last answered it.
    challenged_at: Option<Instant>,
    /// Set while the Raft group has been idle for long enough to become quiet.
    is_idle: bool,
    is_quiet: bool,
    needs_renewal: bool,
    sleeping: Sleeping,
    /// When a client last needed the leader.
    wanted_at: Option<Instant>,
}

impl ElectionTimer {
    /// Returns the action that is due in the current role. `seed` is any number that differs between replicas.
    pub(super) fn check(&mut self, role: &Role, now: Instant, seed: u64) -> Action {
        (self.is_idle, self.is_quiet) = (false, false);
        if let Role::Leader { others, behind, idle, quorum_age } = role {
            return self.check_leader(others, behind, *idle, *quorum_age, now);
        }
        self.note_idle(None, now);
        self.challenged_at = None;
        match role {
            Role::Follower { leader, term, rank: Some(rank), .. } => {
                let contact = self.contact().filter(|contact| (contact.leader, contact.term) == (*leader, *term));
                let since = match contact {
                    Some(contact) => {
                        self.leaderless_since = None;
                        contact.at + contact.timeout()
                    }
                    // The leader became known just now, perhaps only from the vote on disk, so the timeout begins now.
                    None => *self.leaderless_since.get_or_insert(now) + APPEND_TIMEOUT,
                };
                self.candidacy(Some(*leader), *rank, since, now, seed)
            }
            Role::Leaderless { rank } => {
                let since = *self.leaderless_since.get_or_insert(now) + NO_LEADER_TIMEOUT;
                self.candidacy(None, *rank, since, now, seed)
            }
            Role::Leader { .. } | Role::Follower { rank: None, .. } | Role::Observer => Action::Nothing,
        }
    }

    /// Returns a campaign if one is due. `timeout` is the time at which the first replica in the order campaigns.
    fn candidacy(&mut self, leader: Option<NodeId>, rank: u32, timeout: Instant, now: Instant, seed: u64) -> Action {
        let due = timeout + STAGGER * rank;
        if now < due {
            (self.campaign_after, self.campaigns) = (None, 0);
            return Action::Nothing;
        }
        if self.campaign_after.is_some_and(|after| now < after) {
            return Action::Nothing;
        }
        Action::Campaign(Candidacy {
            leader,
            overdue: now.duration_since(due),
            attempts: self.campaigns,
            was_idle: self.contact().is_none_or(|contact| contact.is_heartbeat)
                && self.wanted_at.is_none_or(|at| now >= at + WANTED_FOR),
            rank,
            tie_break: pseudo_random(seed, 0),
        })
    }

    /// Notes that the campaign begins that was due. `term` is the current one.
    pub(super) fn begin_campaign(&mut self, term: Term, now: Instant, seed: u64) {
        self.campaigns += 1;
        let jitter = pseudo_random(seed, self.campaigns) % CAMPAIGN_PAUSE_MS;
        self.campaign_after = Some(now + Duration::from_millis(CAMPAIGN_PAUSE_MS + jitter));
        self.open_campaign = Some(OpenCampaign { began: now, term, refusals: 0 });
    }

    pub(super) const fn note_wanted(&mut self, now: Instant) {
        self.wanted_at = Some(now);
    }

    /// Notes that a voter has refused the pre-vote, or was not reached.
    pub(super) const fn campaign_refused(&mut self) {
        if let Some(campaign) = &mut self.open_campaign {
            campaign.refusals += 1;
        }
    }

    /// Ends the open campaign. The next one is due after the usual pause.
    pub(super) const fn withdraw_campaign(&mut self) {
        self.open_campaign = None;
    }

    /// Returns the last campaign, unless it has timed out or a leader has made contact since it began.
    pub(super) fn open_campaign(&self, now: Instant) -> Option<OpenCampaign> {
        let campaign = self.open_campaign?;
        let has_leader = self.contact().is_some_and(|contact| contact.at > campaign.began);
        (!has_leader && now < campaign.began + CAMPAIGN_TIMEOUT).then_some(campaign)
    }

    /// Gives a candidate whose pre-vote was granted the time to win. A campaign of this replica would split the votes.
    pub(super) fn candidate_supported(&mut self, now: Instant) {
        self.campaign_after = self.campaign_after.max(Some(now + STAGGER));
    }

    /// Returns whether this leader, which has no lease, still refuses a follower that campaigns. Its heartbeats may only
    /// have been late. If a majority does not answer the next ones either, it makes way.
    pub(super) fn defends_leadership(&mut self, now: Instant) -> bool {
        now < *self.challenged_at.get_or_insert(now) + DEFENCE
    }

    fn check_leader(
        &mut self,
        others: &[NodeId],
        behind: &[NodeId],
        idle: Option<IdleState>,
        quorum_age: Option<Duration>,
        now: Instant,
    ) -> Action {
        (self.contact, self.leaderless_since, self.campaign_after, self.campaigns) = (None, None, None, 0);
        self.is_idle = self.note_idle(idle, now).is_some_and(|lasted| lasted >= IDLE_MIN)
            && self.written_at.is_none_or(|written| now.duration_since(written) >= IDLE_MIN)
            && !others.is_empty();
        let agrees = |node: &&NodeId| self.agrees(**node, now);
        let agreeing = 1 + others.iter().filter(agrees).count();
        // The acknowledgement of such a member was lost. Without another one, it would never count as in sync.
        let owes_answer = behind.iter().any(|node| agrees(&node));
        self.is_quiet = self.is_idle && self.disagreed.is_empty() && !owes_answer && 2 * agreeing > 1 + others.len();
        if self.is_quiet {
            self.needs_renewal = true;
            self.challenged_at = None;
        } else if quorum_age.is_some_and(|age| age < LEASE) {
            self.needs_renewal = false;
            self.challenged_at = None;
        }
        let is_due = self.heartbeat_at.is_none_or(|at| now.duration_since(at) >= HEARTBEAT_INTERVAL);
        if self.is_quiet || others.is_empty() || !is_due {
            return Action::Nothing;
        }
        self.heartbeat_at = Some(now);
        Action::Heartbeat
    }

    /// Returns the state that a leader reports to the other members in the next coalesced heartbeat.
    pub(super) fn idle_state(&self) -> Option<IdleState> {
        self.idle.map(|(idle, _)| idle).filter(|_| self.is_idle)
    }

    /// Notes the idle state, and returns for how long it has lasted.
    fn note_idle(&mut self, idle: Option<IdleState>, now: Instant) -> Option<Duration> {
        if self.idle.map(|(idle, _)| idle) != idle {
            self.idle = idle.map(|idle| (idle, now));
            self.agreed.clear();
            self.disagreed.clear();
            self.sleeping.leave_members();
        }
        self.idle.map(|(_, since)| now.duration_since(since))
    }

    /// Notes that an entry is about to be written. Returns whether the lease has to be renewed before.
    pub(super) fn begin_write(&mut self, now: Instant) -> bool {
        self.written_at = Some(now);
        (self.is_idle, self.is_quiet) = (false, false);
        self.agreed.clear();
        self.needs_renewal
    }

    /// Notes that the lease was renewed, or could not be.
    pub(super) fn lease_renewed(&mut self) {
        self.needs_renewal = false;
    }

    /// Notes the answer of a member to the heartbeat that was sent at `sent_at` and reported `idle`.
    pub(super) fn heartbeat_answered(&mut self, node: NodeId, idle: IdleState, sent_at: Instant, agrees: bool) {
        let is_current = self.idle.is_some_and(|(now, _)| now == idle);
        if agrees && is_current && self.written_at.is_none_or(|written| written < sent_at) {
            self.agreed.insert(node, sent_at);
            self.disagreed.remove(&node);
        } else if !agrees && is_current {
            self.agreed.remove(&node);
            self.disagreed.insert(node);
        }
    }

    /// Notes that an append of the leader was accepted.
    pub(super) fn append_accepted(&mut self, leader: NodeId, term: Term, now: Instant) {
        self.contact = Some(LeaderContact { leader, term, at: now, is_heartbeat: false });
    }

    /// Handles a coalesced heartbeat. Returns whether this replica agrees that the Raft group is idle.
    pub(super) fn heartbeat_received(&mut self, role: &Role, from: NodeId, reported: IdleState, now: Instant) -> bool {
        let Role::Follower { leader, term, idle, .. } = role else { return false };
        let agrees = *leader == from && *term == reported.term && *idle == Some(reported);
        if agrees {
            self.contact = Some(LeaderContact { leader: from, term: reported.term, at: now, is_heartbeat: true });
        }
        agrees
    }

    /// Returns whether this replica refuses to support a candidate, because its leader is alive. Only coalesced heartbeats
    /// count here; see [`Self::is_leased`] for appends.
    pub(super) fn refuses_candidate(&self, candidate: NodeId, now: Instant) -> bool {
        let heartbeat = self.contact().filter(|contact| contact.is_heartbeat && contact.leader != candidate);
        heartbeat.is_some_and(|contact| now.duration_since(contact.at) < LEASE)
    }

    /// Returns whether the leader of this term has made contact recently.
    pub(super) fn hears_leader(&self, term: Term, now: Instant) -> bool {
        let lease = |contact: &LeaderContact| if contact.is_heartbeat { LEASE } else { LEADER_LEASE };
        self.contact().is_some_and(|contact| contact.term == term && now < contact.at + lease(&contact))
    }

    /// Returns whether the lease from the last append of this term lasts.
    pub(super) fn is_leased(&self, term: Term, now: Instant) -> bool {
        self.hears_leader(term, now) && self.contact.is_some_and(|contact| !contact.is_heartbeat)
    }

    /// Forgets the leader, which gives up its place: an election may begin at any time.
    pub(super) fn forget_leader(&mut self) {
        (self.contact, self.leaderless_since) = (None, None);
    }

    /// Returns whether this leader needs no heartbeats, because a majority agrees that the Raft group is idle.
    pub(super) fn is_quiet(&self, now: Instant) -> bool {
        let Some(others) = self.sleeping.resting_with() else { return self.is_quiet };
        let agreeing = 1 + self.agreed.keys().filter(|node| self.agrees(**node, now)).count();
        2 * agreeing > 1 + others
    }

    fn agrees(&self, node: NodeId, now: Instant) -> bool {
        self.agreed_at(node).is_some_and(|at| now.duration_since(at) < AGREEMENT_VALID)
    }

    /// Returns when the last coalesced heartbeat was sent that a member agreed to.
    pub(super) fn agreed_at(&self, node: NodeId) -> Option<Instant> {
        Some(*self.agreed.get(&node)?).max(self.sleeping.pulsed_at(node))
    }
}

#[cfg(test)]
mod tests;
