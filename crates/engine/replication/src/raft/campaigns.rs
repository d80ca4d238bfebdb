//! Decides which of the campaigns that are due on a node may begin. These are pure rules.
//!
//! When a node fails, thousands of campaigns are due at once. If all began, each would be answered too late and be
//! repeated, and so would the heartbeats of healthy leaders, whose followers would then campaign too. Therefore:
//!
//! - Only a limited number of campaigns are open at a time. The limit grows while they end quickly, and shrinks while
//!   they are slow and the node is short of CPU time.
//! - An overloaded node waits longer for a leader whose node it still hears.

use std::time::Duration;

use highwater_storage::LogKey;
use highwater_types::NodeId;
use tokio::time::Instant;

use super::election_timer::Candidacy;

/// The limit on open campaigns: its lowest value, its value when a failover begins, and its highest value.
const OPEN_MIN: usize = 8;
const OPEN_AT_FIRST: usize = 64;
const OPEN_MAX: usize = 512;

/// The delay of a check of the timers from which the node counts as short of CPU time.
const LATE_AFTER: Duration = Duration::from_millis(50);
/// The age from which an open campaign counts as slow.
const SLOW_AFTER: Duration = Duration::from_millis(300);
/// The time for which a node counts as overloaded after a late check, or after campaigns had to wait.
const OVERLOAD_LASTS: Duration = Duration::from_secs(2);
/// The additional time that an overloaded node gives a leader whose node it still hears.
const GRACE: Duration = Duration::from_secs(3);
/// The silence after which a node no longer counts as heard. It is less than a follower waits for its leader.
const SILENT_AFTER: Duration = Duration::from_millis(600);
/// The number of attempts after which a replica lets those go first that have had fewer.
const ATTEMPTS_IN_A_TURN: u64 = 3;

/// What one check of all timers has found.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// How much later than planned the check began.
    pub(super) delay: Duration,
    /// The ages of the open campaigns.
    pub(super) open: Vec<Duration>,
    pub(super) due: Vec<(LogKey, Candidacy)>,
}

/// The pace of a node's campaigns.
#[derive(Debug)]
pub(super) struct Campaigns {
    limit: usize,
    /// The number of campaigns that had to wait at the last check.
    waiting: usize,
    overloaded_until: Option<Instant>,
}

impl Campaigns {
    pub(super) const fn new() -> Self {
        Self { limit: OPEN_AT_FIRST, waiting: 0, overloaded_until: None }
    }

    /// Returns the Raft groups that campaign now. `silence` returns for how long nothing has arrived from a node, or
    /// `None` if there is no link to it.
    pub(super) fn admit(
        &mut self,
        mut found: Findings,
        silence: impl Fn(NodeId) -> Option<Duration>,
        now: Instant,
    ) -> Vec<LogKey> {
        self.adapt_limit(&found);
        if found.delay >= LATE_AFTER || self.waiting > 0 {
            self.overloaded_until = Some(now + OVERLOAD_LASTS);
        }
        if self.overloaded_until.is_some_and(|until| now < until) {
            // A node that did not run has not read what arrived meanwhile.
            let is_heard = |node: NodeId| silence(node).is_some_and(|time| time < SILENT_AFTER + found.delay);
            found.due.retain(|(_, due)| due.overdue >= GRACE + found.delay || !due.leader.is_some_and(is_heard));
        }
        let room = self.limit.saturating_sub(found.open.len());
        self.waiting = found.due.len().saturating_sub(room);
        found.due.sort_by_key(|(key, due)| place_in_line(*key, due));
        found.due.into_iter().take(room).map(|(key, _)| key).collect()
    }

    /// Returns the number of campaigns that are due and have to wait.
    pub(super) const fn waiting(&self) -> usize {
        self.waiting
    }

    fn adapt_limit(&mut self, found: &Findings) {
        let slow = found.open.iter().filter(|age| **age >= SLOW_AFTER).count();
        let many_are_slow = slow > self.limit / 4;
        let is_late = found.delay >= LATE_AFTER;
        if self.waiting == 0 && found.open.is_empty() {
            self.limit = OPEN_AT_FIRST;
        } else if many_are_slow && is_late {
            self.limit = (self.limit / 2).max(OPEN_MIN);
        } else if !many_are_slow && found.open.len() <= self.limit / 2 && self.waiting > 0 {
            self.limit = (self.limit + self.limit / 4).min(OPEN_MAX);
        }
    }
}

/// The metadata goes first, and partitions that are in use go before idle ones. Each node begins with the Raft groups in
/// which it has the first rank, and in an order of its own, so that two nodes rarely campaign for the same one.
fn place_in_line(key: LogKey, due: &Candidacy) -> impl Ord + use<> {
    (key != LogKey::METADATA, due.attempts / ATTEMPTS_IN_A_TURN, due.was_idle, due.rank, due.tie_break)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::disallowed_methods, reason = "any start time will do")]

    use super::*;

    const DEAD: NodeId = NodeId::new(3);
    const ALIVE: NodeId = NodeId::new(2);
    const FROZEN: NodeId = NodeId::new(4);
    const IDLE: Candidacy =
        Candidacy { leader: Some(DEAD), overdue: Duration::ZERO, attempts: 0, was_idle: true, rank: 0, tie_break: 0 };

    fn key(number: u32) -> LogKey {
        LogKey::new([1; 16], number)
    }

    fn silence(node: NodeId) -> Option<Duration> {
        match node {
            ALIVE => Some(Duration::from_millis(100)),
            FROZEN => Some(Duration::from_millis(900)),
            _ => None,
        }
    }

    /// Returns how many of 2,000 campaigns begin.
    fn admitted(campaigns: &mut Campaigns, delay: Duration, open: &[Duration]) -> usize {
        let due = (0..2_000).map(|number| (key(number), IDLE)).collect();
        campaigns.admit(Findings { delay, open: open.to_vec(), due }, silence, Instant::now()).len()
    }

    #[test]
    fn a_campaign_waits_until_an_open_one_has_ended() {
        let campaigns = &mut Campaigns::new();
        assert_eq!(admitted(campaigns, Duration::ZERO, &[]), OPEN_AT_FIRST);
        assert_eq!(admitted(campaigns, Duration::ZERO, &[SLOW_AFTER; OPEN_AT_FIRST]), 0);
        assert_eq!(admitted(campaigns, Duration::ZERO, &[SLOW_AFTER; OPEN_AT_FIRST - 5]), 5);
        assert_eq!(campaigns.waiting(), 1_995);
    }

    #[test]
    fn slow_campaigns_on_a_late_node_lower_the_limit_and_quick_ones_raise_it_again() {
        let campaigns = &mut Campaigns::new();
        for _ in 0..10 {
            assert_eq!(admitted(campaigns, LATE_AFTER, &[SLOW_AFTER; OPEN_AT_FIRST]), 0);
        }
        let begun: Vec<usize> = (0..30).map(|_| admitted(campaigns, Duration::ZERO, &[])).collect();
        assert!(begun.starts_with(&[10, 12, 15]) && begun.ends_with(&[OPEN_MAX; 2]), "{begun:?}");
        campaigns.admit(Findings::default(), silence, Instant::now());
        assert_eq!(admitted(campaigns, Duration::ZERO, &[]), OPEN_AT_FIRST, "the next failover begins anew");
    }

    #[test]
    fn a_pause_that_campaigns_have_not_caused_does_not_lower_the_limit() {
        assert_eq!(admitted(&mut Campaigns::new(), Duration::from_secs(5), &[SLOW_AFTER; 3]), OPEN_AT_FIRST - 3);
    }

    #[test]
    fn the_metadata_and_busy_partitions_go_first_and_those_that_keep_failing_last() {
        let due = vec![
            (key(4), Candidacy { attempts: ATTEMPTS_IN_A_TURN, was_idle: false, ..IDLE }),
            (key(3), Candidacy { rank: 1, ..IDLE }),
            (key(2), IDLE),
            (key(1), Candidacy { attempts: 1, was_idle: false, rank: 1, ..IDLE }),
            (LogKey::METADATA, Candidacy { attempts: 100, ..IDLE }),
        ];
        let admitted = Campaigns::new().admit(Findings { due, ..Findings::default() }, silence, Instant::now());
        assert_eq!(admitted, [LogKey::METADATA, key(1), key(2), key(3), key(4)]);
    }

    #[test]
    fn an_overloaded_node_waits_longer_only_for_leaders_whose_node_it_hears() {
        let due = [
            (key(1), IDLE),
            (key(2), Candidacy { leader: Some(FROZEN), ..IDLE }),
            (key(3), Candidacy { leader: Some(ALIVE), overdue: 2 * GRACE, ..IDLE }),
            (key(4), Candidacy { leader: Some(ALIVE), ..IDLE }),
        ];
        let found = |delay| Findings { delay, open: Vec::new(), due: due.to_vec() };
        let mut campaigns = Campaigns::new();
        let start = Instant::now();
        assert_eq!(campaigns.admit(found(LATE_AFTER), silence, start), [key(1), key(2), key(3)]);
        assert_eq!(campaigns.admit(found(Duration::ZERO), silence, start + OVERLOAD_LASTS / 2).len(), 3);
        assert_eq!(campaigns.admit(found(Duration::ZERO), silence, start + OVERLOAD_LASTS).len(), 4);
    }
}
