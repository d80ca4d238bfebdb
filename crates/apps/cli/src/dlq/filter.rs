//! The conditions that select dead messages, as users write them: `--where reason~TEXT`, `age>1h` and so on.
//!
//! Invariant: each kind of condition occurs once. Two contradicting conditions would match nothing, and the user would
//! not see why.

use std::collections::BTreeSet;
use std::time::Duration;

use highwater_client::{DeadFilter, DeathCause, Offset, OffsetRange, PartitionId};

use crate::queue::status::CAUSES;
use crate::text::parse_duration;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Condition {
    Reason(String),
    Pattern(String),
    Key(String),
    DiedIn(String),
    Cause(DeathCause),
    OlderThan(Duration),
    YoungerThan(Duration),
    Offsets(OffsetRange),
    Partition(u32),
}

pub(super) fn parse_condition(text: &str) -> Result<Condition, String> {
    const FORMS: &str = "expected reason~TEXT, pattern=REASON, key=KEY, died-in=QUEUE, cause=attempts|rejected|expired, age>SPAN, \
                         age<SPAN, offset=A..B or partition=P";
    let (name, condition) = text.split_at(text.find(['~', '=', '<', '>']).ok_or(FORMS)?);
    // Each of these signs is one byte.
    let (sign, value) = condition.split_at(1);
    match (name.trim(), sign) {
        ("reason", "~") if !value.is_empty() => Ok(Condition::Reason(value.to_owned())),
        ("pattern", "=") if !value.is_empty() => Ok(Condition::Pattern(value.to_owned())),
        ("key", "=") => Ok(Condition::Key(value.to_owned())),
        ("died-in", "=") if !value.is_empty() => Ok(Condition::DiedIn(value.to_owned())),
        ("cause", "=") => {
            let cause =
                CAUSES.value(value.trim()).ok_or_else(|| "cause must be attempts, rejected or expired".to_owned());
            cause.map(Condition::Cause)
        }
        // `age>=1h` means the same as `age>1h`.
        ("age", ">") => parse_duration(value.strip_prefix('=').unwrap_or(value).trim()).map(Condition::OlderThan),
        ("age", "<") => parse_duration(value.strip_prefix('=').unwrap_or(value).trim()).map(Condition::YoungerThan),
        ("offset", "=") => parse_offsets(value.trim()).map(Condition::Offsets),
        ("partition", "=") => {
            let number = value.trim().parse().map_err(|_| "partition must be a number, starting at 0".to_owned());
            number.map(Condition::Partition)
        }
        _ => Err(FORMS.to_owned()),
    }
}

/// Parses `A..B`, `A..`, `..B` or `A`.
pub(super) fn parse_offsets(text: &str) -> Result<OffsetRange, String> {
    let offset = |text: &str| {
        text.parse()
            .ok()
            .and_then(Offset::new)
            .ok_or_else(|| format!("{text:?} is not an offset; use a number or a range, as in 100, 100.. or 100..200"))
    };
    let Some((start, end)) = text.split_once("..") else {
        let start = offset(text)?;
        return Ok(OffsetRange::new(start, start.saturating_add(1)));
    };
    let start = if start.is_empty() { Offset::ZERO } else { offset(start)? };
    let end = if end.is_empty() { Offset::MAX } else { offset(end)? };
    if start >= end {
        return Err(format!("the range {text} is empty; its end is exclusive"));
    }
    Ok(OffsetRange::new(start, end))
}

/// Combines all conditions into a filter.
pub(super) fn combine(conditions: impl Iterator<Item = Condition>) -> Result<DeadFilter, String> {
    let mut seen = BTreeSet::new();
    let mut filter = DeadFilter::new();
    for condition in conditions {
        let (what, combined) = match condition {
            Condition::Reason(text) => ("reason", filter.reason(text)),
            Condition::Pattern(text) => ("reason", filter.pattern(text)),
            Condition::Key(key) => ("key", filter.key(key)),
            Condition::DiedIn(queue) => ("queue", filter.died_in(queue)),
            Condition::Cause(cause) => ("cause", filter.cause(cause)),
            Condition::OlderThan(age) => ("minimum age", filter.dead_for_at_least(age)),
            Condition::YoungerThan(age) => ("maximum age", filter.dead_for_at_most(age)),
            Condition::Offsets(offsets) => ("offset", filter.offsets(offsets)),
            Condition::Partition(partition) => ("partition", filter.partition(PartitionId::new(partition))),
        };
        if !seen.insert(what) {
            return Err(format!("there are two conditions for the {what}; all conditions must hold, so give only one"));
        }
        filter = combined;
    }
    Ok(filter)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filter(conditions: &[&str]) -> Result<DeadFilter, String> {
        combine(conditions.iter().map(|text| parse_condition(text).unwrap()))
    }

    fn offsets(start: u64, end: u64) -> OffsetRange {
        OffsetRange::new(Offset::new(start).unwrap(), Offset::new(end).unwrap())
    }

    #[test]
    fn every_condition_reaches_the_filter() {
        let hour = Duration::from_secs(3_600);
        let expected = DeadFilter::new()
            .reason("status = 500")
            .key("a=b")
            .cause(DeathCause::Expired)
            .dead_for_at_least(hour)
            .dead_for_at_most(hour * 48)
            .offsets(offsets(5, 10))
            .partition(PartitionId::new(2));
        let conditions =
            ["reason~status = 500", "key=a=b", "cause=expired", "age>1h", "age<2d", "offset=5..10", "partition=2"];
        assert_eq!(filter(&conditions), Ok(expected));
        assert_eq!(filter(&["age>=1h"]), Ok(DeadFilter::new().dead_for_at_least(hour)));
        assert_eq!(filter(&[]), Ok(DeadFilter::new()));
    }

    #[test]
    fn offsets_are_a_range_or_one() {
        let from_seven = OffsetRange::new(Offset::new(7).unwrap(), Offset::MAX);
        for (text, range) in
            [("7", offsets(7, 8)), ("7..9", offsets(7, 9)), ("..9", offsets(0, 9)), ("7..", from_seven)]
        {
            assert_eq!(parse_offsets(text), Ok(range));
        }
        for text in ["", "9..7", "7..7", "a..b", "-1", "7...9"] {
            assert!(parse_offsets(text).is_err(), "{text}");
        }
    }

    #[test]
    fn what_is_no_condition_is_refused_with_what_would_do() {
        for text in ["", "reason", "reason=x", "reason~", "age=1h", "value=x", "key>1"] {
            assert!(parse_condition(text).unwrap_err().contains("reason~TEXT"), "{text}");
        }
        assert!(parse_condition("cause=bad luck").unwrap_err().contains("rejected"));
        assert!(parse_condition("age>soon").unwrap_err().contains("\"soon\""));
    }

    #[test]
    fn two_of_a_kind_are_refused() {
        let error = filter(&["reason~a", "reason~b"]).unwrap_err();
        assert!(error.contains("two conditions for the reason"), "{error}");
        assert!(filter(&["age>1h", "age<2h"]).is_ok());
    }
}
