//! A token bucket, which limits a rate.
//!
//! Invariant: in any period, at most the burst and the tokens of that period are taken.

use highwater_types::queue::QueueRate;

use crate::queue::{Moment, Share};

const MS_NS: u128 = 1_000_000;

/// How a bucket fills.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pace {
    /// The time in which it gains one token.
    interval_ns: u128,
    burst: u32,
}

impl Pace {
    /// Returns the pace of a partition's share of a rate; `None` if there is no limit.
    pub(super) fn of(rate: QueueRate, share: Share) -> Option<Self> {
        if rate.is_off() {
            return None;
        }
        let period_ns = rate.period().as_nanos() * u128::from(share.partitions.max(1));
        Some(Self { interval_ns: period_ns.div_ceil(rate.count().into()), burst: share.of(rate.burst()) })
    }

    fn time_to_fill_ns(self) -> u128 {
        self.interval_ns * u128::from(self.burst)
    }
}

/// It holds only the time at which it is full again, so it needs no timer. The default is a full one.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Bucket {
    full_at_ns: u128,
}

impl Bucket {
    /// Returns a bucket that was empty at a time.
    pub(super) fn emptied(at: Moment, pace: Pace) -> Self {
        Self { full_at_ns: ns(at) + pace.time_to_fill_ns() }
    }

    pub(super) fn tokens(self, pace: Pace, now: Moment) -> usize {
        let missing = self.full_at_ns.saturating_sub(ns(now)).div_ceil(pace.interval_ns);
        usize::try_from(u128::from(pace.burst).saturating_sub(missing)).unwrap_or(usize::MAX)
    }

    pub(super) fn take(&mut self, pace: Pace, now: Moment) {
        self.full_at_ns = self.full_at_ns.max(ns(now)) + pace.interval_ns;
    }

    pub(super) const fn give_back(&mut self, pace: Pace) {
        self.full_at_ns = self.full_at_ns.saturating_sub(pace.interval_ns);
    }

    /// Returns when an empty bucket has a token again; `None` if it has one now.
    pub(super) fn next_token_at(self, pace: Pace, now: Moment) -> Option<Moment> {
        later(self.full_at_ns.saturating_sub(pace.time_to_fill_ns() - pace.interval_ns), now)
    }

    /// Returns when the bucket is full; `None` if it is full now.
    pub(super) fn full_at(self, now: Moment) -> Option<Moment> {
        later(self.full_at_ns, now)
    }

    /// Changes the pace. The bucket keeps its tokens, as far as they fit, and a full one stays full.
    pub(super) fn change_pace(&mut self, old: Option<Pace>, new: Option<Pace>, now: Moment) {
        let missing_ns = self.full_at_ns.saturating_sub(ns(now));
        let Some((old, new)) = old.zip(new).filter(|_| missing_ns > 0) else {
            *self = Self::default();
            return;
        };
        let filled_ns = old.time_to_fill_ns().saturating_sub(missing_ns);
        let whole_ns = filled_ns / old.interval_ns * new.interval_ns;
        let part_ns = (filled_ns % old.interval_ns).saturating_mul(new.interval_ns) / old.interval_ns;
        self.full_at_ns = ns(now) + new.time_to_fill_ns().saturating_sub(whole_ns + part_ns);
    }
}

fn ns(moment: Moment) -> u128 {
    u128::from(moment.get()) * MS_NS
}

/// Returns the first moment that is not before a time, if it is after `now`.
fn later(at_ns: u128, now: Moment) -> Option<Moment> {
    (at_ns > ns(now)).then(|| Moment::new(u64::try_from(at_ns.div_ceil(MS_NS)).unwrap_or(u64::MAX)))
}
