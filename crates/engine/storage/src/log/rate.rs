//! Tells a quiet log from a busy one. A single append does not show that, because a stream also arrives in small batches.
//! Neither does a single log, because keys spread a stream over all partitions of its topic.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};

use highwater_types::Timestamp;

use crate::locks::lock;
use crate::log_key::LogKey;

/// The most bytes per second of a quiet log, and of all logs of a quiet group. They bound what the lane writes twice.
const QUIET_BYTES_MAX: u64 = 512 << 10;
const QUIET_GROUP_BYTES_MAX: u64 = 2 << 20;

/// The bytes that were appended in the current second, and in the one before it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Meter {
    second: i64,
    bytes: u64,
    bytes_before: u64,
}

impl Meter {
    /// Returns the bytes of the busier second.
    fn add(&mut self, bytes: u64, now: Timestamp) -> u64 {
        let second = now.as_ms() / 1_000;
        // Another thread may have read the clock a moment later.
        if second != self.second && second + 1 != self.second {
            *self = Self { second, bytes: 0, bytes_before: if second - 1 == self.second { self.bytes } else { 0 } };
        }
        self.bytes += bytes;
        self.bytes.max(self.bytes_before)
    }
}

/// The meters that the logs of each group share.
#[derive(Default)]
pub(crate) struct GroupMeters(Mutex<HashMap<[u8; 16], Weak<Mutex<Meter>>>>);

impl GroupMeters {
    pub(super) fn of(&self, key: LogKey) -> Arc<Mutex<Meter>> {
        let mut meters = lock(&self.0);
        if meters.len() == meters.capacity() {
            meters.retain(|_, meter| meter.strong_count() > 0);
        }
        let shared = meters.entry(key.group()).or_default();
        let meter = shared.upgrade().unwrap_or_default();
        *shared = Arc::downgrade(&meter);
        meter
    }
}

/// How busy a log and its group were at its last append.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Rate {
    meter: Meter,
    is_busy: bool,
    is_group_busy: bool,
}

impl Rate {
    pub(super) fn note(&mut self, bytes: u64, now: Timestamp, group: &Mutex<Meter>) {
        self.is_busy = self.meter.add(bytes, now) > QUIET_BYTES_MAX;
        self.is_group_busy = lock(group).add(bytes, now) > QUIET_GROUP_BYTES_MAX;
    }

    pub(super) const fn is_quiet(self) -> bool {
        !self.is_busy
    }

    /// Returns whether the log may take the lane.
    pub(super) const fn may_pass(self) -> bool {
        !self.is_busy && !self.is_group_busy
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_is_quiet_again_after_a_whole_second_with_few_bytes() {
        let (mut rate, group) = (Rate::default(), Mutex::default());
        let appends = [(0, 300), (900, 300), (1_900, 1), (2_000, 1), (2_100, 600), (1_999, 1), (9_000, 1)];
        let are_quiet = appends.map(|(ms, kib)| {
            rate.note(kib << 10, Timestamp::from_ms(ms), &group);
            rate.is_quiet()
        });
        assert_eq!(are_quiet, [true, false, false, true, false, false, true]);
    }

    #[test]
    fn the_quiet_logs_of_a_busy_group_do_not_pass() {
        let meters = GroupMeters::default();
        let logs = [(1, 0), (1, 1), (2, 0)].map(|(group, number)| meters.of(LogKey::new([group; 16], number)));
        let may_pass = |log: usize, kib: u64| {
            let mut rate = Rate::default();
            rate.note(kib << 10, Timestamp::from_ms(5_000), &logs[log]);
            rate.may_pass()
        };
        assert_eq!([may_pass(0, 3_000), may_pass(1, 1), may_pass(2, 1)], [false, false, true]);
    }
}
