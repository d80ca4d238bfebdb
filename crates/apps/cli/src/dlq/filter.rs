//! Turns the conditions of `--where` into a filter for dead messages.
//!
//! A single comparison becomes a field of the filter if there is one, because older nodes understand that too.
//!
//! Invariant: each field is set once. Two contradicting conditions would match nothing, and the user would not see why.

use std::collections::BTreeSet;

use highwater_client::{DeadFilter, DeathCause, PartitionId};
use highwater_notation::condition::{Cause, ConditionError, DeadCondition, DeadTest};

/// A valid condition.
#[derive(Clone, Debug)]
pub(crate) struct Condition {
    text: String,
    only_test: Option<DeadTest>,
}

impl From<DeadTest> for Condition {
    fn from(test: DeadTest) -> Self {
        Self { text: String::new(), only_test: Some(test) }
    }
}

pub(super) fn parse_condition(text: &str) -> Result<Condition, ConditionError> {
    let only_test = text.parse::<DeadCondition>()?.only_test().cloned();
    Ok(Condition { text: text.to_owned(), only_test })
}

/// Combines all conditions into a filter.
pub(super) fn combine(conditions: impl Iterator<Item = Condition>) -> Result<DeadFilter, String> {
    let mut seen = BTreeSet::new();
    let mut filter = DeadFilter::new();
    for condition in conditions {
        filter = match condition.only_test.and_then(|test| with_field(filter.clone(), test)) {
            Some((field, _)) if !seen.insert(field) => {
                return Err(format!("there are two conditions for the {field}; join them with 'and' or 'or'"));
            }
            Some((_, combined)) => combined,
            None => filter.condition(condition.text),
        };
    }
    Ok(filter)
}

/// Sets the field that expresses a test, and returns its name.
fn with_field(filter: DeadFilter, test: DeadTest) -> Option<(&'static str, DeadFilter)> {
    Some(match test {
        DeadTest::Reason(text) => ("reason", filter.reason(text)),
        DeadTest::Pattern(text) => ("reason", filter.pattern(text)),
        DeadTest::Record(test) => ("key", filter.key(test.exact_key()?.to_owned())),
        DeadTest::DiedIn(queue) => ("queue", filter.died_in(queue)),
        DeadTest::Cause(Cause::Attempts) => ("cause", filter.cause(DeathCause::Attempts)),
        DeadTest::Cause(Cause::Rejected) => ("cause", filter.cause(DeathCause::Rejected)),
        DeadTest::Cause(Cause::Expired) => ("cause", filter.cause(DeathCause::Expired)),
        DeadTest::OlderThan(age) => ("minimum age", filter.dead_for_at_least(age)),
        DeadTest::YoungerThan(age) => ("maximum age", filter.dead_for_at_most(age)),
        DeadTest::Offsets(offsets) => ("offset", filter.offsets(offsets)),
        DeadTest::Partition(partition) => ("partition", filter.partition(PartitionId::new(partition))),
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use highwater_client::{Offset, OffsetRange};
    use highwater_notation::condition::parse_offsets;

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
        for text in ["reason=x", "age=1h", "worker=x"] {
            assert!(parse_condition(text).unwrap_err().reason.contains("reason~TEXT"), "{text}");
        }
        assert!(parse_condition("reason~").unwrap_err().reason.contains("add a text"));
        for text in ["", "reason"] {
            assert!(parse_condition(text).unwrap_err().reason.contains("expected a comparison"), "{text}");
        }
        assert!(parse_condition("cause=bad luck").unwrap_err().reason.contains("rejected"));
        assert!(parse_condition("age>soon").unwrap_err().reason.contains("\"soon\""));
    }

    #[test]
    fn two_of_a_kind_are_refused() {
        let error = filter(&["reason~a", "reason~b"]).unwrap_err();
        assert!(error.contains("two conditions for the reason"), "{error}");
        assert!(filter(&["age>1h", "age<2h"]).is_ok());
    }
}
