//! The rule for the time of a node: its system clock, except where that is probably wrong (`docs/adr/160`).
//!
//! Why: a clock that jumps makes every record old at once, and no deletion is undone when the clock is corrected.
//!
//! Owns: the decision, based on the system clock, the machine's uptime, the other nodes and the previous run.
//! - A step of the system clock is ignored for a while, in which the time continues with the uptime.
//! - The time stays within [`SPREAD_MS`] of the median of the nodes.
//! - A single node ignores a step ahead only to delete: that is how a virtual machine wakes up after its host has slept.
//!
//! Never: reads a clock. Clocks are kept as offsets from the uptime, which stay the same while a clock runs evenly.

use std::collections::BTreeMap;

use highwater_types::{NodeId, Timestamp};

/// The largest step of the system clock that is followed at once.
pub(super) const STEP_MS_MAX: u64 = 2_000;

/// The largest distance between the time of a node and the median of the nodes.
const SPREAD_MS: i64 = 1_000;

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;

/// The step ahead above which a person gets the time to correct the clock.
const LONG_STEP_MS: i64 = 5 * MINUTE_MS;

/// The system clock and the uptime at one moment, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading {
    pub(super) system: i64,
    pub(super) uptime: i64,
}

impl Reading {
    fn offset(self) -> i64 {
        self.offset_of(Timestamp::from_ms(self.system))
    }

    fn offset_of(self, time: Timestamp) -> i64 {
        time.as_ms().saturating_sub(self.uptime)
    }

    fn time_at(self, offset: i64) -> Timestamp {
        Timestamp::from_ms(self.uptime.saturating_add(offset))
    }
}

/// A step ahead of the system clock that the node does not trust yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Jump {
    /// The time that the system clock showed after the step.
    pub to: Timestamp,
    /// The length of the step, in milliseconds.
    pub by_ms: u64,
}

/// The times of a node at one moment. They differ only on a single node, after a step ahead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Times {
    /// The time for new dates and for delivery.
    pub now: Timestamp,
    /// The time without the step, for deletion.
    pub trusted: Timestamp,
    /// The time after the step that `now` includes and `trusted` does not.
    pub jumped_to: Option<Timestamp>,
}

impl Times {
    pub(super) const fn agreed(now: Timestamp) -> Self {
        Self { now, trusted: now, jumped_to: None }
    }

    /// Returns the time by which something expires. A step has not aged what was created after it.
    pub fn for_expiry(self, created_at: Timestamp) -> Timestamp {
        if self.jumped_to.is_some_and(|to| created_at >= to) { self.now } else { self.trusted }
    }
}

/// The offset of a clock, and the uptime at which it was noted.
#[derive(Clone, Copy, Debug)]
struct Noted {
    offset: i64,
    at: i64,
}

#[derive(Debug)]
pub(super) struct NodeTime {
    /// The offset of the system clock, as far as it is followed.
    own: i64,
    /// The system clock after a step that is ignored.
    ignored: Option<Noted>,
    /// The clock before it went back. A return to it needs no wait: what is old by that time is deleted already.
    former: Option<Noted>,
    /// The offset at which the previous run ended, until something confirms the system clock.
    unconfirmed: Option<i64>,
    /// The `own` of the other nodes. That of a node that is down still counts, because the uptime runs evenly.
    others: BTreeMap<NodeId, i64>,
    /// Whether the node has started as a cluster of one. Not having heard of others does not show that.
    began_alone: bool,
    latest_trusted: Timestamp,
    latest_now: Timestamp,
}

/// Returns the time for which a step is ignored. One back deletes nothing, and is most often a correction.
const fn patience_ms(step_ms: i64) -> i64 {
    if step_ms > LONG_STEP_MS { HOUR_MS } else { MINUTE_MS }
}

const fn agree(one: i64, other: i64) -> bool {
    one.abs_diff(other) <= STEP_MS_MAX
}

/// Returns the time that follows `latest`, which stands still instead of making a small step back.
fn after(latest: Timestamp, time: Timestamp) -> Timestamp {
    if agree(time.as_ms(), latest.as_ms()) { time.max(latest) } else { time }
}

impl NodeTime {
    pub(super) fn new(now: Reading) -> Self {
        let time = Timestamp::from_ms(now.system);
        Self {
            own: now.offset(),
            ignored: None,
            former: None,
            unconfirmed: None,
            others: BTreeMap::new(),
            began_alone: false,
            latest_trusted: time,
            latest_now: time,
        }
    }

    /// Continues after a run that ended at `last`, and was ignoring `jump`. The time continues at `last` until
    /// [`Self::confirm`].
    pub(super) fn resume(&mut self, now: Reading, last: Timestamp, jump: Option<Jump>) {
        if let Some(Jump { to, by_ms }) = jump {
            let (step_ms, age_ms) = (i64::try_from(by_ms).unwrap_or(i64::MAX), now.system.saturating_sub(to.as_ms()));
            if (0..patience_ms(step_ms)).contains(&age_ms) {
                self.own = now.offset().saturating_sub(step_ms);
                self.ignored = Some(Noted { offset: now.offset(), at: now.uptime - age_ms });
            }
        }
        let last = now.offset_of(last);
        self.former = (last > self.own).then_some(Noted { offset: last, at: now.uptime });
        self.unconfirmed = Some(last);
    }

    /// Notes a time that another node had at some earlier moment.
    pub(super) fn hear_late(&mut self, now: Reading, time: Timestamp) {
        self.unconfirmed = self.unconfirmed.map(|last| last.max(now.offset_of(time)));
    }

    pub(super) const fn confirm(&mut self) {
        self.unconfirmed = None;
    }

    pub(super) const fn begin_alone(&mut self) {
        self.confirm();
        self.began_alone = true;
    }

    pub(super) const fn is_confirmed(&self) -> bool {
        self.unconfirmed.is_none()
    }

    /// Notes the own time of another node, which it read between the uptime `asked_at` and now. Of that span, the
    /// moment counts that fits this node best, so a late answer is no evidence against it.
    pub(super) fn hear(&mut self, now: Reading, node: NodeId, time: Timestamp, asked_at: i64) {
        self.follow(now);
        let (earliest, latest) = (now.offset_of(time), time.as_ms().saturating_sub(asked_at));
        let known = self.others.get(&node).copied().unwrap_or(self.own);
        self.others.insert(node, known.min(latest).max(earliest));
    }

    pub(super) fn retain_nodes(&mut self, keeps: impl Fn(NodeId) -> bool) {
        self.others.retain(|node, _| keeps(*node));
    }

    pub(super) fn times(&mut self, now: Reading) -> Times {
        let trusted = self.trusted(now);
        let is_alone = self.began_alone && self.others.is_empty();
        let jump = if is_alone { self.jump(now) } else { None };
        let time = if jump.is_some() { Timestamp::from_ms(now.system) } else { trusted };
        self.latest_now = after(self.latest_now, time);
        match jump {
            Some(Jump { to, .. }) => Times { now: self.latest_now, trusted, jumped_to: Some(to) },
            None => Times::agreed(self.latest_now),
        }
    }

    pub(super) fn trusted(&mut self, now: Reading) -> Timestamp {
        self.follow(now);
        let mut offsets: Vec<i64> = self.others.values().copied().chain([self.own]).collect();
        // Of two in the middle the earlier one, because that deletes nothing.
        let median = *offsets.select_nth_unstable(self.others.len() / 2).1;
        let offset = self.own.clamp(median.saturating_sub(SPREAD_MS), median.saturating_add(SPREAD_MS));
        let time = now.time_at(self.unconfirmed.map_or(offset, |last| last.min(offset)));
        self.latest_trusted = after(self.latest_trusted, time);
        self.latest_trusted
    }

    /// Returns the time without regard to the other nodes, which is what they are told.
    pub(super) fn own_time(&mut self, now: Reading) -> Timestamp {
        self.follow(now);
        now.time_at(self.own)
    }

    pub(super) fn jump(&mut self, now: Reading) -> Option<Jump> {
        self.follow(now);
        let Noted { offset, at } = self.ignored?;
        let by_ms = u64::try_from(offset.saturating_sub(self.own)).ok()?;
        Some(Jump { to: Timestamp::from_ms(at.saturating_add(offset)), by_ms })
    }

    /// Follows the system clock, unless it has made a step that is to be ignored.
    fn follow(&mut self, now: Reading) {
        let offset = now.offset();
        if !agree(offset, self.own) {
            let same_step = self.ignored.filter(|ignored| agree(ignored.offset, offset));
            let step = same_step.unwrap_or(Noted { offset, at: now.uptime });
            let has_lasted = now.uptime - step.at >= patience_ms(offset.saturating_sub(self.own));
            if !has_lasted && !self.is_correction(now) {
                self.ignored = Some(step);
                return;
            }
            self.former = (offset < self.own).then_some(Noted { offset: self.own, at: now.uptime });
        }
        (self.own, self.ignored) = (offset, None);
    }

    /// Returns whether the system clock has stepped to the time of most other nodes, or to the one that it had before.
    fn is_correction(&self, now: Reading) -> bool {
        let agreeing = self.others.values().filter(|other| agree(**other, now.offset())).count();
        // The time of the previous run lacks the time for which the node was down.
        let returns = |former: Noted| {
            let beyond_ms = now.offset().saturating_sub(former.offset);
            now.uptime - former.at < HOUR_MS && (agree(beyond_ms, 0) || (0..HOUR_MS).contains(&beyond_ms))
        };
        2 * agreeing > self.others.len() || self.former.is_some_and(returns)
    }
}

#[cfg(test)]
mod tests;
