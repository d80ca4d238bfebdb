//! The regular expressions of users: in policies, permissions, subscriptions and the filters of lists.
//!
//! Invariants:
//! - A match visits each step of the program at most once for each character, also with look-ahead and look-behind.
//! - A pattern has no cache, so [`Pattern::bytes`] is all the memory that it ever keeps.

mod class;
mod compile;
mod search;
#[cfg(test)]
mod tests;

use fancy_regex::{Assertion, Expr};
pub use regex_syntax::escape;

use self::class::Class;

/// The longest expression, in bytes.
const TEXT_BYTES_MAX: usize = 16 << 10;
/// The most memory of a compiled expression. The time of a match grows with it.
pub const BYTES_MAX: usize = 256 << 10;
/// The steps that one request may spend on matching, which take about a fifth of a second.
const STEPS_OF_REQUEST: usize = 50_000_000;

/// How an expression is compared with a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Matching {
    AnyPart,
    AnyPartInAnyCase,
    Whole,
}

/// Why an expression cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PatternError {
    #[error("{0}")]
    Invalid(String),
    #[error("it is too large; shorten it, or use smaller counts of repetitions")]
    TooLarge,
    #[error("it needs backtracking; remove back references, atomic groups, possessive repetitions and conditions")]
    NotLinear,
    #[error("comparing it with all names takes too long; simplify it, or begin it with '^'")]
    TooSlow,
}

/// The steps that a request has left for comparing many names.
#[derive(Debug)]
pub struct Effort(usize);

impl Default for Effort {
    fn default() -> Self {
        Self(STEPS_OF_REQUEST)
    }
}

/// The number of a step in its program.
type StepId = u16;

/// One step of a program, with the steps that follow it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Match,
    Character(char, StepId),
    /// Takes a character of the class with this number.
    Class(u16, StepId),
    Either(StepId, StepId),
    Assert(Assertion, StepId),
    /// Goes on where the look-around with this number matches, or where it does not.
    Around {
        number: u8,
        is_wanted: bool,
        next: StepId,
    },
}

/// The beginning of the whole program or of a look-around. A look-ahead runs backward, so that one pass finds every position
/// from which it matches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Entry {
    step: StepId,
    is_backward: bool,
}

/// A compiled expression. The default one matches nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pattern {
    steps: Vec<Step>,
    classes: Vec<Class>,
    /// Each comes after those that it contains.
    arounds: Vec<Entry>,
    entry: Entry,
    bytes: usize,
}

impl Pattern {
    /// Compiles the expression of a user. Whoever keeps the result has to count its [`Pattern::bytes`].
    #[allow(clippy::disallowed_methods, reason = "the one place that compiles the regular expressions of users")]
    pub fn compile(text: &str, matching: Matching) -> Result<Self, PatternError> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(PatternError::TooLarge);
        }
        let flags = if matching == Matching::AnyPartInAnyCase { "(?i)" } else { "" };
        let parsed = Expr::parse_tree(&format!("{flags}{}", for_parser(text)));
        let mut tree = parsed.map_err(|error| PatternError::Invalid(error.to_string()))?.expr;
        if matching == Matching::Whole {
            tree = Expr::Concat(vec![Expr::Assertion(Assertion::StartText), tree, Expr::Assertion(Assertion::EndText)]);
        }
        compile::program(&tree)
    }

    /// Returns the memory that it takes.
    pub const fn bytes(&self) -> usize {
        size_of::<Self>() + self.bytes
    }

    pub const fn has_look_around(&self) -> bool {
        !self.arounds.is_empty()
    }

    /// Returns the steps that a comparison with a name takes.
    pub(crate) fn steps_for(&self, name: &str) -> usize {
        search::run(self, name).steps
    }

    pub fn is_match(&self, name: &str) -> bool {
        search::run(self, name).is_match
    }

    /// Does the same for one of many names, and fails when they have used up the effort of their request.
    pub fn is_match_within(&self, name: &str, effort: &mut Effort) -> Result<bool, PatternError> {
        let outcome = search::run(self, name);
        effort.0 = effort.0.checked_sub(outcome.steps).ok_or(PatternError::TooSlow)?;
        Ok(outcome.is_match)
    }
}

/// Rewrites what Perl and Java know and the parser does not: text between `\Q` and `\E`, and the hyphen in `[\w-.]`.
fn for_parser(mut rest: &str) -> String {
    let mut plain = String::new();
    while let Some((before, escaped)) = rest.split_once('\\') {
        plain += before;
        let mut after = escaped.chars();
        let first = after.next();
        rest = after.as_str();
        if first == Some('Q') {
            let quoted;
            (quoted, rest) = rest.split_once(r"\E").unwrap_or((rest, ""));
            plain += &escape(quoted);
            continue;
        }
        plain.push('\\');
        plain.extend(first);
        // Two hyphens subtract one class from another.
        if first.is_some_and(|it| "dswDSW".contains(it)) && rest.starts_with('-') && !rest.starts_with("--") {
            plain.push('\\');
        }
    }
    plain + rest
}
