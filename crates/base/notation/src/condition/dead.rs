//! Conditions on a dead letter: on how it died, where it is, and on its record.

use std::str::FromStr;
use std::time::Duration;

use highwater_types::{Offset, OffsetRange};

use super::ConditionError;
use super::expression::Expression;
use super::record::{RecordParts, RecordTest};
use super::syntax::{Comparison, Operator, parse};
use crate::text::parse_duration;

const FORMS: &str = "expected reason~TEXT, pattern=REASON, died-in=QUEUE, cause=attempts|rejected|expired, age>SPAN, \
                     age<SPAN, offset=A..B, partition=P, or a comparison of key, value, header.NAME or .FIELD";

/// A condition on a dead letter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadCondition(Expression<DeadTest>);

/// One comparison in such a condition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeadTest {
    /// The last reason contains this text.
    Reason(String),
    /// The last reason equals this one, apart from numbers and ids.
    Pattern(String),
    DiedIn(String),
    Cause(Cause),
    OlderThan(Duration),
    YoungerThan(Duration),
    Offsets(OffsetRange),
    Partition(u32),
    Record(RecordTest),
}

/// The cause of a death.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    Attempts,
    Rejected,
    Expired,
}

/// A dead letter, as conditions see it.
pub struct Death<'a> {
    pub reason: &'a str,
    /// Returns whether the reason has a pattern.
    pub has_pattern: &'a dyn Fn(&str) -> bool,
    pub died_in: &'a str,
    pub cause: Option<Cause>,
    pub age: Duration,
    pub partition: u32,
    pub offset: Offset,
    /// `None` if it is deleted. It is then unknown how its parts compare.
    pub record: Option<RecordParts<'a>>,
}

impl FromStr for DeadCondition {
    type Err = ConditionError;

    fn from_str(text: &str) -> Result<Self, ConditionError> {
        parse(text, interpret).map(Self)
    }
}

impl DeadCondition {
    /// Returns the test, if the condition consists of nothing else.
    pub const fn only_test(&self) -> Option<&DeadTest> {
        if let Expression::Test(test) = &self.0 { Some(test) } else { None }
    }

    /// Returns whether it contains a test of some kind.
    pub fn mentions(&self, is_wanted: impl Fn(&DeadTest) -> bool) -> bool {
        self.0.mentions(&is_wanted)
    }

    /// Returns whether it can only hold if a test of some kind does.
    pub fn requires(&self, is_wanted: impl Fn(&DeadTest) -> bool) -> bool {
        self.0.requires(&is_wanted)
    }

    pub fn holds(&self, death: &Death<'_>) -> bool {
        self.0.evaluate(&|test| test.holds(death)) == Some(true)
    }
}

impl DeadTest {
    fn holds(&self, death: &Death<'_>) -> Option<bool> {
        Some(match self {
            Self::Reason(text) => death.reason.contains(text),
            Self::Pattern(pattern) => (death.has_pattern)(pattern),
            Self::DiedIn(queue) => death.died_in == queue,
            Self::Cause(cause) => death.cause? == *cause,
            Self::OlderThan(age) => death.age >= *age,
            Self::YoungerThan(age) => death.age <= *age,
            Self::Offsets(offsets) => offsets.contains(death.offset),
            Self::Partition(partition) => death.partition == *partition,
            Self::Record(test) => test.holds(death.record.as_ref()?)?,
        })
    }
}

fn interpret(comparison: Comparison<'_>) -> Result<Expression<DeadTest>, ConditionError> {
    use Operator::{AtLeast, AtMost, Contains, Equal, Greater, Lacks, Less, NotEqual};
    if comparison.operator == Contains && comparison.text.is_empty() && comparison.quote.is_none() {
        return Err(ConditionError::new(comparison.text_position, "there is nothing to compare with; add a text"));
    }
    if let Some(test) = RecordTest::of(&comparison)? {
        return Ok(Expression::Test(DeadTest::Record(test)));
    }
    let word = comparison.text.trim();
    let from = |start: Offset| DeadTest::Offsets(OffsetRange::new(start, Offset::MAX));
    let before = |end: Offset| DeadTest::Offsets(OffsetRange::new(Offset::ZERO, end));
    let test = match (comparison.name, comparison.operator) {
        _ if comparison.text.is_empty() => Err(FORMS.to_owned()),
        ("reason", Contains | Lacks) => Ok(DeadTest::Reason(comparison.text.clone())),
        ("pattern", Equal | NotEqual) => Ok(DeadTest::Pattern(comparison.text.clone())),
        ("died-in", Equal | NotEqual) => Ok(DeadTest::DiedIn(comparison.text.clone())),
        ("cause", Equal | NotEqual) => parse_cause(word).map(DeadTest::Cause),
        ("age", Greater | AtLeast) => parse_duration(word).map(DeadTest::OlderThan),
        ("age", Less | AtMost) => parse_duration(word).map(DeadTest::YoungerThan),
        ("offset", Equal | NotEqual) => parse_offsets(word).map(DeadTest::Offsets),
        ("offset", AtLeast) => parse_offset(word).map(from),
        ("offset", Greater) => parse_offset(word).map(|offset| from(offset.saturating_add(1))),
        ("offset", Less) => parse_offset(word).map(before),
        ("offset", AtMost) => parse_offset(word).map(|offset| before(offset.saturating_add(1))),
        ("partition", Equal | NotEqual) => {
            word.parse().map(DeadTest::Partition).map_err(|_| "partition must be a number, starting at 0".to_owned())
        }
        _ => return Err(ConditionError::new(comparison.name_position, FORMS)),
    };
    let test = Expression::Test(test.map_err(|reason| ConditionError::new(comparison.text_position, reason))?);
    Ok(if matches!(comparison.operator, NotEqual | Lacks) { Expression::Not(Box::new(test)) } else { test })
}

fn parse_cause(text: &str) -> Result<Cause, String> {
    match text {
        "attempts" => Ok(Cause::Attempts),
        "rejected" => Ok(Cause::Rejected),
        "expired" => Ok(Cause::Expired),
        _ => Err("cause must be attempts, rejected or expired".to_owned()),
    }
}

fn parse_offset(text: &str) -> Result<Offset, String> {
    let offset = text.parse().ok().and_then(Offset::new);
    offset.ok_or_else(|| format!("{text:?} is not an offset; use a number or a range, as in 100, 100.. or 100..200"))
}

/// Parses `A..B`, `A..`, `..B` or `A`.
pub fn parse_offsets(text: &str) -> Result<OffsetRange, String> {
    let Some((start, end)) = text.split_once("..") else {
        let start = parse_offset(text)?;
        return Ok(OffsetRange::new(start, start.saturating_add(1)));
    };
    let start = if start.is_empty() { Offset::ZERO } else { parse_offset(start)? };
    let end = if end.is_empty() { Offset::MAX } else { parse_offset(end)? };
    if start >= end {
        return Err(format!("the range {text} is empty; its end is exclusive"));
    }
    Ok(OffsetRange::new(start, end))
}
