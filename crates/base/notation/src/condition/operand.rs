//! The right side of a comparison, and how a part of a record is compared with it.
//!
//! Invariant: only things of one kind have an order. A number is neither less nor greater than a word.

use std::cmp::Ordering;

use jiff::SignedDuration;

use super::ConditionError;
use super::syntax::{Comparison, Operator};

const DAY_BYTES: usize = "2026-01-31".len();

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
    /// A boolean, or `null`.
    Constant,
    Object,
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
            _ if is_malformed_number(written.trim()) || is_relative_time(written.trim()) => {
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
        match self.operator {
            Operator::Contains => found.contains(&self.text),
            Operator::Lacks => !found.contains(&self.text),
            Operator::Equal => self.equals(found, kind),
            Operator::NotEqual => !self.equals(found, kind),
            Operator::Less => self.order(found, kind).is_some_and(Ordering::is_lt),
            Operator::AtMost => self.order(found, kind).is_some_and(Ordering::is_le),
            Operator::Greater => self.order(found, kind).is_some_and(Ordering::is_gt),
            Operator::AtLeast => self.order(found, kind).is_some_and(Ordering::is_ge),
        }
    }

    fn equals(&self, found: &str, kind: Kind) -> bool {
        let wanted = self.text.as_str();
        match kind {
            _ if found == wanted => true,
            // The number `12.50` equals `12.5`, but the key `007` differs from `7`.
            Kind::Number => order_of_numbers(found, wanted) == Some(Ordering::Equal),
            Kind::Text => time_of(wanted).is_some_and(|wanted| time_of(found) == Some(wanted)),
            // As SQL and Python write them.
            Kind::Constant => found.eq_ignore_ascii_case(wanted) || found == "null" && wanted == "None",
            Kind::Object => false,
        }
    }

    fn order(&self, found: &str, kind: Kind) -> Option<Ordering> {
        let wanted = self.text.as_str();
        if matches!(kind, Kind::Constant | Kind::Object) {
            return None;
        }
        if kind == Kind::Text && begins_with_year(found) && begins_with_year(wanted) {
            let by_time = time_of(found).zip(time_of(wanted)).map(|(found, wanted)| found.cmp(&wanted));
            // Days, months and years are in the order of their texts.
            return Some(by_time.unwrap_or_else(|| found.cmp(wanted)));
        }
        if kind == Kind::Number || number_of(wanted).is_some() {
            return order_of_numbers(found, wanted);
        }
        if is_date(wanted) || is_date(found) {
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
    text.get(..DAY_BYTES).is_some_and(|day| begins_with_year(day) && day.parse::<jiff::civil::Date>().is_ok())
}

/// Returns the time since 1970 of a day with a time, as RFC 3339 and SQL write it. Without a time zone, it is in UTC.
fn time_of(text: &str) -> Option<SignedDuration> {
    if text.len() <= DAY_BYTES || !is_date(text) {
        return None;
    }
    if let Ok(time) = text.parse::<jiff::Timestamp>() {
        return Some(time.as_duration());
    }
    // This also reads the last day of 9999, which is beyond the range of timestamps.
    let in_utc: jiff::civil::DateTime = text.trim_end_matches('Z').parse().ok()?;
    Some(in_utc.duration_since(jiff::civil::date(1970, 1, 1).into()))
}

fn is_relative_time(text: &str) -> bool {
    let word = text.split(|letter: char| !letter.is_alphabetic()).next().unwrap_or_default().to_lowercase();
    text.starts_with('@') || matches!(word.as_str(), "now" | "today" | "yesterday")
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
