//! Tells a stalled queue group from a busy one, by how long it has faced one obstacle without a delivery.
//!
//! Never: sets a timer. Times are noted when the queue changes, and compared when health asks.

use std::time::Duration;

use highwater_groups::queue::lease_table::{Flow, Obstacle};
use highwater_groups::queue::record::PausedBy;
use highwater_proto::internal::v1::queue_finding::Cause;
use highwater_types::Offset;
use tokio::time::Instant;

/// The least duration of a stall, unless it is a pause.
const STALL_MIN: Duration = Duration::from_secs(10);
/// The time that workers get to make room in a queue that is at one of its limits, in leases.
const LEASES_AT_LIMIT: u32 = 2;
/// The same for a queue that only waits for its workers, which is the normal state of one with long jobs.
const LEASES_OF_WORK: u32 = 10;
/// A shorter lease counts as this one, so that the pause between two polls of a worker is no stall.
const LEASE_MIN: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct StallWatch {
    deliveries: u64,
    /// True while a limit on rate or concurrency holds messages back. That is intended, and so never a stall.
    pub(super) is_limited: bool,
    lease: Duration,
    obstacle: Option<(Obstacle, Instant)>,
    /// A scan is timed apart, because each new message needs one, and that does not end a stall.
    scan: Option<(Offset, Instant)>,
    /// The time since which the records of leased messages could not be read.
    unreadable_since: Option<Instant>,
}

impl StallWatch {
    pub(super) fn observe(&mut self, flow: Flow, now: Instant) {
        self.lease = Duration::from_millis(flow.lease_ms);
        if std::mem::replace(&mut self.deliveries, flow.deliveries) != flow.deliveries {
            (self.obstacle, self.scan) = (None, None);
        }
        self.is_limited = matches!(flow.obstacle, Some(Obstacle::Limit(_)));
        match flow.obstacle {
            None | Some(Obstacle::Limit(_)) => (self.obstacle, self.scan) = (None, None),
            Some(Obstacle::Unread(offset)) => self.scan = Some(lasting(self.scan, offset, now)),
            Some(obstacle) => (self.obstacle, self.scan) = (Some(lasting(self.obstacle, obstacle, now)), None),
        }
    }

    pub(super) fn set_unreadable(&mut self, at: Option<Instant>) {
        self.unreadable_since = at.map(|now| self.unreadable_since.unwrap_or(now));
    }

    /// Notes the first worker, which is not to blame for the time that messages have waited without one.
    pub(super) fn attended(&mut self, now: Instant) {
        if let Some((Obstacle::Workers, since)) = &mut self.obstacle {
            *since = now;
        }
    }

    /// Returns the cause and the duration of the stall, if there is one.
    pub(super) fn stall(&self, now: Instant) -> Option<(Cause, Duration)> {
        let of_obstacle = self.obstacle.map(|(obstacle, since)| (self.judge(obstacle), since));
        let failing = self.unreadable_since.filter(|_| matches!(self.obstacle, Some((Obstacle::Workers, _))));
        let of_log = failing.or(self.scan.map(|(_, since)| since)).map(|since| ((Cause::Unreadable, STALL_MIN), since));
        of_log.into_iter().chain(of_obstacle).find_map(|((cause, patience), since)| {
            let lasted = now.duration_since(since);
            (lasted >= patience).then_some((cause, lasted))
        })
    }

    /// Returns the cause as which an obstacle is reported, and the time after which it is.
    fn judge(&self, obstacle: Obstacle) -> (Cause, Duration) {
        let leases = |count| self.lease.max(LEASE_MIN).saturating_mul(count);
        match obstacle {
            Obstacle::Paused(PausedBy::Operator) => (Cause::Paused, Duration::ZERO),
            Obstacle::Paused(PausedBy::Breaker) => (Cause::Breaker, Duration::ZERO),
            Obstacle::DeadFull => (Cause::DeadFull, STALL_MIN),
            Obstacle::Unread(_) => (Cause::Unreadable, STALL_MIN),
            Obstacle::WindowFull => (Cause::WindowFull, leases(LEASES_AT_LIMIT)),
            Obstacle::InFlight => (Cause::InFlight, leases(LEASES_AT_LIMIT)),
            Obstacle::Limit(_) => (Cause::InFlight, Duration::MAX),
            Obstacle::Workers => (Cause::Workers, leases(LEASES_OF_WORK)),
            Obstacle::Order => (Cause::Order, leases(LEASES_OF_WORK)),
        }
    }
}

/// Returns a state with the time at which it began.
fn lasting<T: PartialEq>(before: Option<(T, Instant)>, state: T, now: Instant) -> (T, Instant) {
    before.filter(|(was, _)| *was == state).unwrap_or((state, now))
}

#[cfg(test)]
mod tests {
    use highwater_groups::queue::lease_table::Limit;

    use super::*;
    use crate::clock::Clock;

    /// Returns the stall after ten minutes, given the obstacle and the number of deliveries in each second.
    fn after(flow: impl Fn(u64) -> (Obstacle, u64), then: impl Fn(&mut StallWatch, Instant)) -> Option<Cause> {
        let (mut watch, mut now) = (StallWatch::default(), Clock::system().instant());
        for (obstacle, deliveries) in (0..600).map(flow) {
            watch.observe(Flow { obstacle: Some(obstacle), deliveries, lease_ms: 30_000 }, now);
            then(&mut watch, now);
            now += Duration::from_secs(1);
        }
        watch.stall(now).map(|(cause, _)| cause)
    }

    fn unread(offset: u64) -> Obstacle {
        Obstacle::Unread(Offset::ZERO.saturating_add(offset))
    }

    #[test]
    fn deliveries_and_advancing_scans_are_no_stall() {
        assert_eq!(after(|second| (Obstacle::InFlight, second / 50), |_, _| ()), None);
        assert_eq!(after(|second| (unread(second), 0), |_, _| ()), None);
        assert_eq!(after(|_| (unread(7), 0), |_, _| ()), Some(Cause::Unreadable));
    }

    #[test]
    fn a_queue_at_its_limit_is_no_stall() {
        assert_eq!(after(|_| (Obstacle::Limit(Limit::Rate), 0), |watch, _| assert!(watch.is_limited)), None);
    }

    #[test]
    fn new_messages_and_failed_deliveries_do_not_hide_a_stall() {
        let growing = |second| (if second % 2 == 0 { Obstacle::Order } else { unread(second) }, 0);
        assert_eq!(after(growing, |_, _| ()), Some(Cause::Order));
        let failing = after(|second| (Obstacle::Workers, second), |watch, now| watch.set_unreadable(Some(now)));
        assert_eq!(failing, Some(Cause::Unreadable));
    }

    #[test]
    fn the_wait_for_a_worker_counts_from_its_arrival() {
        assert_eq!(after(|_| (Obstacle::Workers, 0), |_, _| ()), Some(Cause::Workers));
        assert_eq!(after(|_| (Obstacle::Workers, 0), StallWatch::attended), None);
    }
}
