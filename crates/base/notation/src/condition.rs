//! Conditions that select messages, such as `.order.total >= 100 and not (key = anna or header.type = "test")`.
//!
//! `syntax` has the one grammar. `record` and `dead` give a meaning to its comparisons, for records and for dead letters.
//!
//! Invariant: a text that could mean two things is refused, with the position of the doubt.

mod dead;
mod expression;
mod operand;
mod record;
mod syntax;

pub use dead::{Cause, DeadCondition, DeadTest, Death, parse_offsets};
pub use record::{Condition, RecordParts, RecordTest};
pub use syntax::{comparison_text, is_meant_as_condition};

/// An error: a text is not a condition, or is ambiguous.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("at character {position}: {reason}")]
pub struct ConditionError {
    /// The number of the character, counted from 1.
    pub position: usize,
    /// What is wrong there, and what to write instead.
    pub reason: String,
}

impl ConditionError {
    fn new(position: usize, reason: impl Into<String>) -> Self {
        Self { position, reason: reason.into() }
    }
}

#[cfg(test)]
mod tests;
