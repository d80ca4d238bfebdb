//! Elections after a power loss, for replicas that acknowledged records before their sync (`docs/adr/120`).
//!
//! Such a replica may have forgotten what it acknowledged, so it stays out of elections until a leader has filled it
//! again (`recovery`). But the others may be too few to elect one. So while it has no leader, it asks them for the ends
//! of their logs. If all have answered, or a majority has for a minute, and the intact ones are no majority, it votes,
//! but only for the best of these logs. Its vote names the offset below which it may have lost records, and the winner
//! skips the offsets up to there with its first entry.
//!
//! A replica that dropped a torn tail after a power loss may have acknowledged it too, if the disk has damaged it
//! (`docs/adr/052`). It follows the same rules, but its vote skips no offsets. So it also votes beside an intact majority,
//! which may have no log to campaign with.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use highwater_types::{EntryId, NodeId, Offset, Term};
use tokio::time::Instant;

use super::status::Members;
use crate::sync::lock;

/// The time that a majority waits for the other replicas, which may have more.
const WAIT_FOR_ALL: Duration = Duration::from_secs(60);

/// The answer of a replica about its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogEnd {
    /// Its last entry; `None` also for a log that is rebuilt after damage, and cannot lead.
    pub(crate) last: Option<EntryId>,
    /// True if it has everything that the replica acknowledged.
    pub(crate) is_intact: bool,
}

/// Decides from the answers of the replicas whether one that lost power may vote.
#[derive(Debug)]
pub(super) struct Survey {
    /// Set if the vote of the replica makes the winner skip no offsets.
    is_vote_free: bool,
    majority_since: Option<Instant>,
}

impl Survey {
    pub(super) const fn new(is_vote_free: bool) -> Self {
        Self { is_vote_free, majority_since: None }
    }

    /// Returns the last entry that a candidate must have; `None` while the replica must not vote.
    pub(super) fn decide(
        &mut self,
        members: &Members,
        ends: &BTreeMap<NodeId, LogEnd>,
        now: Instant,
    ) -> Option<EntryId> {
        let is_majority = |counts: fn(&LogEnd) -> bool| {
            let count =
                |voters: &BTreeSet<NodeId>| voters.iter().filter(|node| ends.get(node).is_some_and(counts)).count();
            [&members.voters].into_iter().chain(&members.incoming).all(|voters| 2 * count(voters) > voters.len())
        };
        if !is_majority(|_| true) || (!self.is_vote_free && is_majority(|end| end.is_intact)) {
            self.majority_since = None;
            return None;
        }
        let (voters, waited) = (members.all_voters(), now.duration_since(*self.majority_since.get_or_insert(now)));
        let best = voters.iter().filter_map(|node| ends.get(node)?.last).max();
        best.filter(|_| waited >= WAIT_FOR_ALL || voters.iter().all(|node| ends.contains_key(node)))
    }
}

/// The offset below which the voters of this replica's latest campaign may have lost records. Cheap to clone; clones
/// share state.
#[derive(Clone, Debug, Default)]
pub(crate) struct VotersLoss(Arc<Mutex<Option<(Term, Offset)>>>);

impl VotersLoss {
    /// Notes a vote for this replica, before the core counts it.
    pub(super) fn note(&self, term: Term, lost_below: Offset) {
        let mut latest = lock(&self.0);
        *latest = (*latest).max(Some((term, lost_below)));
    }

    pub(super) fn in_term(&self, term: Term) -> Option<Offset> {
        lock(&self.0).filter(|(of, _)| *of == term).map(|(_, lost_below)| lost_below)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::Clock;

    /// Returns the decisions for three voters at once and after a minute. An answer is a term, an index, and whether
    /// the log is intact.
    fn decisions(answers: &[(u64, u64, bool)]) -> [Option<EntryId>; 2] {
        decisions_of(Survey::new(false), answers)
    }

    fn decisions_of(mut survey: Survey, answers: &[(u64, u64, bool)]) -> [Option<EntryId>; 2] {
        let members = Members { voters: (1..=3).map(NodeId::new).collect(), ..Members::default() };
        let end = |&(term, index, is_intact)| LogEnd { last: Some(EntryId::new(term, index)), is_intact };
        let ends = (1..).map(NodeId::new).zip(answers.iter().map(end)).collect();
        let now = Clock::system().instant();
        [now, now + WAIT_FOR_ALL].map(|now| survey.decide(&members, &ends, now))
    }

    #[test]
    fn a_replica_that_lost_power_votes_only_where_it_is_needed_and_for_the_best_log() {
        let best = Some(EntryId::new(2, 5));
        assert_eq!(decisions(&[(1, 9, false), (2, 5, true), (2, 4, true)]), [None, None]);
        assert_eq!(decisions(&[(1, 9, false), (2, 5, false), (2, 4, true)]), [best, best]);
        assert_eq!(decisions(&[(1, 9, false), (2, 5, true)]), [None, best]);
        assert_eq!(decisions(&[(2, 5, false)]), [None, None]);
    }

    #[test]
    fn a_replica_that_dropped_a_tail_votes_for_the_best_log_when_all_have_answered_or_after_a_minute() {
        let (best, decisions) = (Some(EntryId::new(2, 5)), |answers| decisions_of(Survey::new(true), answers));
        assert_eq!(decisions(&[(2, 4, false), (2, 5, true), (2, 4, true)][..]), [best, best]);
        assert_eq!(decisions(&[(2, 4, false), (2, 5, true)]), [None, best]);
    }
}
