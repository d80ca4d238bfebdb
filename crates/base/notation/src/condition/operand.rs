//! The right side of a comparison, and how a part of a record is compared with it.
//!
//! Invariant: only things of one kind have an order. A number is neither less nor greater than a word.

use std::cmp::Ordering;

use jiff::SignedDuration;

use super::ConditionError;
use super::syntax::{Comparison, Operator};
use crate::text::parse_time;

/// An operator, and the text after it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Operand {
    operator: Operator,
    text: String,
}

/// The kind of a part of a record.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Text,
    Number,
    /// An object, a boolean or `null`.
    Unordered,
}

impl Operand {
    pub(super) fn of(comparison: &Comparison<'_>) -> Result<Self, ConditionError> {
        let refusal = |reason| Err(ConditionError::new(comparison.text_position, reason));
        let written = comparison.text.as_str();
        let text = match comparison.operator {
            _ if comparison.quote.is_some() => written,
            Operator::Contains | Operator::Lacks => written,
            Operator::Equal | Operator::NotEqual if written.trim() == written => written,
            Operator::Equal | Operator::NotEqual => {
                return refusal("the text begins or ends with a space; remove it, or put the text in quotes");
            }
            _ if is_malformed_number(written.trim()) => {
                return refusal("expected a number such as 1000.5, a time such as 2026-01-31, or a text in quotes");
            }
            _ => written.trim(),
        };
        Ok(Self { operator: comparison.operator, text: text.to_owned() })
    }

    /// Returns the text, if the comparison asks for exactly that.
    pub(super) fn exact_text(&self) -> Option<&str> {
        (self.operator == Operator::Equal).then_some(&self.text)
    }

    pub(super) fn matches(&self, found: &str, kind: Kind) -> bool {
        // The key `007` differs from `7`, but the number `12.50` equals `12.5`.
        let is_equal = || {
            found == self.text || kind == Kind::Number && order_of_numbers(found, &self.text) == Some(Ordering::Equal)
        };
        match self.operator {
            Operator::Contains => found.contains(&self.text),
            Operator::Lacks => !found.contains(&self.text),
            Operator::Equal => is_equal(),
            Operator::NotEqual => !is_equal(),
            Operator::Less => self.order(found, kind).is_some_and(Ordering::is_lt),
            Operator::AtMost => self.order(found, kind).is_some_and(Ordering::is_le),
            Operator::Greater => self.order(found, kind).is_some_and(Ordering::is_gt),
            Operator::AtLeast => self.order(found, kind).is_some_and(Ordering::is_ge),
        }
    }

    fn order(&self, found: &str, kind: Kind) -> Option<Ordering> {
        let wanted = self.text.as_str();
        if kind == Kind::Unordered {
            return None;
        }
        if kind == Kind::Text && begins_with_year(found) && begins_with_year(wanted) {
            let by_time = time_of(found).zip(time_of(wanted)).map(|(found, wanted)| found.cmp(&wanted));
            // Without a time zone, dates and their beginnings are in the order of their texts.
            return Some(by_time.unwrap_or_else(|| found.cmp(wanted)));
        }
        if kind == Kind::Number || number_of(wanted).is_some() {
            return order_of_numbers(found, wanted);
        }
        if is_date(wanted) {
            return None;
        }
        Some(found.cmp(wanted))
    }
}

/// Returns whether a text is a year, or a year and a hyphen with anything after them.
fn begins_with_year(text: &str) -> bool {
    let year = text.split('-').next().unwrap_or_default();
    year.len() == 4 && year.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_date(text: &str) -> bool {
    text.get(..10).is_some_and(|day| begins_with_year(day) && day.parse::<jiff::civil::Date>().is_ok())
}

/// Returns the time since 1970 of a text in RFC 3339.
fn time_of(text: &str) -> Option<SignedDuration> {
    let exact = text.parse::<jiff::Timestamp>().ok().map(jiff::Timestamp::as_duration);
    exact.or_else(|| parse_time(text).map(|time| SignedDuration::from_millis(time.as_ms())))
}

/// Unlike Rust, it does not take words such as `Nan` and `Inf` for numbers.
fn number_of(text: &str) -> Option<f64> {
    text.parse().ok().filter(|number: &f64| number.is_finite())
}

fn order_of_numbers(one: &str, other: &str) -> Option<Ordering> {
    // Ids have more digits than a floating-point number.
    if let (Ok(one), Ok(other)) = (one.parse::<i128>(), other.parse::<i128>()) {
        return Some(one.cmp(&other));
    }
    number_of(one)?.partial_cmp(&number_of(other)?)
}

/// Returns whether a text is empty or only looks like a number, such as `1,000`, `10k` or `$5`.
fn is_malformed_number(text: &str) -> bool {
    let digits = text.trim_start_matches(['-', '+', '$', '€', '£']);
    let is_time = begins_with_year(text) || text.as_bytes().get(2) == Some(&b':');
    text.is_empty() || digits.starts_with(|first: char| first.is_ascii_digit()) && number_of(text).is_none() && !is_time
}
