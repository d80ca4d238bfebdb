//! Retention: decides how much of the start of a log may be deleted.
//!
//! Owns: the decision, based only on its arguments. Never: deletes anything, considers the active segment, or reads a
//! clock.
//!
//! The age of a record follows from its timestamp, within two limits that protect against wrong producer clocks. A
//! record is at least as old as the time since its arrival, so a timestamp in the future cannot keep it and all later
//! records forever. And a record stays for at least [`STAY_MS_MIN`], or for the whole retention time if that is
//! shorter, so a record with an old timestamp is not deleted immediately.

use highwater_types::{Offset, Timestamp};

/// Limits of what a log keeps. If both are set, exceeding either one allows deletion.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RetentionPolicy {
    /// Maximum age of records in milliseconds; `None` sets no limit.
    pub age_ms_max: Option<u64>,
    /// Maximum size of the log in bytes; the oldest records may be deleted while it is larger. `None` sets no limit.
    pub bytes_max: Option<u64>,
}

/// Facts about a sealed segment that retention needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SealedSegment {
    /// Length in bytes.
    pub bytes: u64,
    /// First offset after the segment.
    pub next_offset: Offset,
    /// Timestamp of its newest record, or its creation time if it has no records.
    pub newest: Timestamp,
    /// Latest possible arrival time of its last entry. In the future if the clock was wrong at that time.
    pub arrived_by: Timestamp,
}

/// Minimum time in milliseconds that records stay regardless of their timestamps, unless the retention time is shorter.
pub const STAY_MS_MIN: u64 = 60 * 60 * 1_000;

impl SealedSegment {
    /// Returns the time of its newest record. Records without a timestamp have -1, and count from their arrival.
    pub fn time(&self) -> Timestamp {
        if self.newest.as_ms() < 0 { self.arrived_by } else { self.newest }
    }

    /// Returns whether its records are older than `age_ms_max`, counted from their timestamps or their arrival,
    /// whichever is earlier. Ignores an arrival time in the future.
    fn is_older_than(&self, age_ms_max: u64, now: Timestamp) -> bool {
        match self.arrived_by <= now {
            true => now.ms_since(self.time().min(self.arrived_by)) > age_ms_max,
            false => now.ms_since(self.time()) > age_ms_max,
        }
    }

    /// Returns whether its records arrived so recently that they stay regardless of their timestamps.
    fn only_just_came(&self, age_ms_max: u64, now: Timestamp) -> bool {
        self.arrived_by <= now && now.ms_since(self.arrived_by) <= age_ms_max.min(STAY_MS_MIN)
    }
}

/// Returns how many of the `sealed` segments, oldest first, the policy allows to be deleted. Keeps all records from
/// `below` on. `log_bytes` is the size of the log including its active segment.
pub fn segments_to_drop(
    policy: &RetentionPolicy,
    sealed: &[SealedSegment],
    log_bytes: u64,
    now: Timestamp,
    below: Offset,
) -> usize {
    let mut bytes = log_bytes;
    let mut dropped = 0;
    for segment in sealed {
        let is_old = policy.age_ms_max.is_some_and(|age_ms_max| {
            segment.is_older_than(age_ms_max, now) && !segment.only_just_came(age_ms_max, now)
        });
        // Delete only while the remaining segments still have the size that the policy guarantees.
        let is_over = policy.bytes_max.is_some_and(|bytes_max| bytes - segment.bytes.min(bytes) >= bytes_max);
        if segment.next_offset > below || !(is_old || is_over) {
            break;
        }
        bytes -= segment.bytes.min(bytes);
        dropped += 1;
    }
    dropped
}

/// Returns the end of the records that were already older than the policy allows when they arrived. They are deleted
/// once their minimum stay is over.
pub fn came_too_old(policy: &RetentionPolicy, sealed: &[SealedSegment], now: Timestamp) -> Option<Offset> {
    let age_ms_max = policy.age_ms_max?;
    // The time of arrival is only an upper bound, so punctual records can seem older than a short retention.
    let late_ms = age_ms_max.max(STAY_MS_MIN);
    let is_late = |segment: &&SealedSegment| {
        segment.only_just_came(age_ms_max, now) && segment.arrived_by.ms_since(segment.time()) > late_ms
    };
    sealed.iter().rev().find(is_late).map(|segment| segment.next_offset)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a segment whose records arrived at the time of their timestamps.
    fn segment(next_offset: u64, newest_ms: i64) -> SealedSegment {
        let newest = Timestamp::from_ms(newest_ms);
        SealedSegment { bytes: 100, next_offset: Offset::new(next_offset).unwrap(), newest, arrived_by: newest }
    }

    const DAY_MS: i64 = 86_400_000;

    /// Returns whether a retention of seven days deletes a segment. `made` and `came` are the days on which its records
    /// were created and arrived.
    fn goes(made: i64, came: i64, now: i64) -> bool {
        let segment = SealedSegment { arrived_by: Timestamp::from_ms(came * DAY_MS), ..segment(10, made * DAY_MS) };
        let policy = RetentionPolicy { age_ms_max: Some(604_800_000), bytes_max: None };
        segments_to_drop(&policy, &[segment], 200, Timestamp::from_ms(now * DAY_MS + 1), Offset::MAX) == 1
    }

    #[test]
    fn a_clock_that_was_ahead_keeps_records_no_longer_than_their_stay() {
        // The clock of the producer was ahead, none was, or that of the node was when the records arrived.
        for (made, came) in [(20_000, 100), (100, 100), (100, 9_000)] {
            assert_eq!((goes(made, came, 106), goes(made, came, 107)), (false, true), "{made} {came}");
        }
    }

    #[test]
    fn records_without_a_timestamp_age_from_their_arrival() {
        assert_eq!((goes(-1, 100, 106), goes(-1, 100, 107)), (false, true));
    }

    #[test]
    fn records_of_long_ago_are_not_gone_at_once() {
        let policy = RetentionPolicy { age_ms_max: Some(604_800_000), bytes_max: None };
        let came = Timestamp::from_ms(100 * DAY_MS);
        let old = SealedSegment { arrived_by: came, ..segment(10, DAY_MS) };
        let dropped = |after_ms| segments_to_drop(&policy, &[old], 200, came.plus_ms(after_ms), Offset::MAX);
        assert_eq!((dropped(1), dropped(STAY_MS_MIN), dropped(STAY_MS_MIN + 1)), (0, 0, 1));
        let told = |after_ms| came_too_old(&policy, &[old, segment(20, 100 * DAY_MS)], came.plus_ms(after_ms));
        assert_eq!((told(1), told(STAY_MS_MIN + 1)), (Offset::new(10), None), "reported before the deletion");
    }

    #[test]
    fn a_segment_that_was_sealed_late_is_not_reported_under_a_short_retention() {
        let policy = RetentionPolicy { age_ms_max: Some(1_000), bytes_max: None };
        let sealed_at = Timestamp::from_ms(DAY_MS + 5_000);
        let reported = |newest_ms| {
            came_too_old(&policy, &[SealedSegment { arrived_by: sealed_at, ..segment(10, newest_ms) }], sealed_at)
        };
        assert_eq!(reported(DAY_MS), None);
        assert_eq!(reported(0), Offset::new(10));
    }

    fn dropped(policy: RetentionPolicy, below: u64) -> usize {
        let sealed = [segment(10, 1_000), segment(20, 5_000), segment(30, 2_000)];
        segments_to_drop(&policy, &sealed, 350, Timestamp::from_ms(6_500), Offset::new(below).unwrap())
    }

    #[test]
    fn nothing_goes_without_a_policy() {
        assert_eq!(dropped(RetentionPolicy::default(), 99), 0);
    }

    #[test]
    fn age_counts_the_newest_record_and_stops_at_the_first_young_segment() {
        let older = |age_ms_max| dropped(RetentionPolicy { age_ms_max: Some(age_ms_max), bytes_max: None }, 99);
        assert_eq!((older(5_501), older(5_499), older(1_499), older(0)), (0, 1, 3, 3));
        assert_eq!(older(5_500), 0);
    }

    #[test]
    fn size_keeps_at_least_what_is_promised() {
        let larger = |bytes_max| dropped(RetentionPolicy { age_ms_max: None, bytes_max: Some(bytes_max) }, 99);
        assert_eq!((larger(351), larger(251), larger(250), larger(150), larger(0)), (0, 0, 1, 2, 3));
    }

    #[test]
    fn nothing_above_the_limit_goes() {
        let all = RetentionPolicy { age_ms_max: Some(0), bytes_max: None };
        assert_eq!((dropped(all, 9), dropped(all, 10), dropped(all, 29), dropped(all, 30)), (0, 1, 2, 3));
    }
}
