//! The grammar of conditions.
//!
//! ```text
//! any        = all { "or" all }
//! all        = factor { "and" factor }
//! factor     = "not" factor | "(" any ")" | NAME OPERATOR text
//! text       = a string of JSON | '...' without escapes | a bare text
//! ```
//!
//! A bare text may contain spaces, as in `reason~No such file or directory`. It ends before an `and` or `or` that is
//! followed by a comparison, and before the parenthesis that closes its group.
//!
//! Bounded: the number of comparisons, and the depth.

use super::ConditionError;
use super::expression::Expression;

const COMPARISONS_MAX: usize = 100;
const DEPTH_MAX: usize = 32;

const OPERATOR_STARTS: [char; 5] = ['=', '!', '~', '<', '>'];
/// Those of word processors are included, so that they can be refused.
const QUOTES: [char; 7] = ['"', '\'', '`', '“', '”', '‘', '„'];
/// The names without a dot. They only serve to recognize a missing `and`.
const NAMES: [&str; 9] = ["key", "value", "reason", "pattern", "died-in", "cause", "age", "offset", "partition"];
const EXPECTED_COMPARISON: &str =
    "expected a comparison such as key=anna, with one of =, !=, <, <=, >, >=, ~ (contains) and !~";

type Result<T> = std::result::Result<T, ConditionError>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operator {
    Equal,
    NotEqual,
    Less,
    AtMost,
    Greater,
    AtLeast,
    Contains,
    Lacks,
}

/// The longer ones come first.
const OPERATORS: [(&str, Operator); 9] = [
    ("==", Operator::Equal),
    ("!=", Operator::NotEqual),
    ("<=", Operator::AtMost),
    (">=", Operator::AtLeast),
    ("!~", Operator::Lacks),
    ("=", Operator::Equal),
    ("<", Operator::Less),
    (">", Operator::Greater),
    ("~", Operator::Contains),
];

/// A comparison as it was written.
#[derive(Debug)]
pub(super) struct Comparison<'a> {
    pub(super) name: &'a str,
    pub(super) name_position: usize,
    pub(super) operator: Operator,
    /// Without its quotes.
    pub(super) text: String,
    pub(super) text_position: usize,
    pub(super) quote: Option<char>,
    /// True within a `not`.
    pub(super) is_negated: bool,
}

/// Parses a condition. `interpret` gives a meaning to each comparison, or refuses it.
pub(super) fn parse<T>(text: &str, interpret: fn(Comparison<'_>) -> Result<Expression<T>>) -> Result<Expression<T>> {
    let mut parser =
        Parser { whole: text, rest: text, interpret, comparisons: 0, depth: 0, open_groups: 0, open_negations: 0 };
    let expression = parser.any()?;
    if !parser.rest.is_empty() {
        return Err(parser.error_at(parser.rest, "expected 'and', 'or', or the end of the condition"));
    }
    Ok(expression)
}

/// Writes a comparison such as `reason~timed out`, with quotes if the text needs them.
pub fn comparison_text(name_and_operator: &str, text: &str) -> String {
    let bare = format!("{name_and_operator}{text}");
    if parse(&bare, |comparison| Ok(Expression::Test(comparison.text))) == Ok(Expression::Test(text.to_owned())) {
        return bare;
    }
    format!("{name_and_operator}{}", serde_json::Value::from(text))
}

struct Parser<'a, T> {
    whole: &'a str,
    rest: &'a str,
    interpret: fn(Comparison<'_>) -> Result<Expression<T>>,
    comparisons: usize,
    depth: usize,
    open_groups: usize,
    open_negations: usize,
}

impl<'a, T> Parser<'a, T> {
    /// Returns the number of the character with which a suffix of the text begins.
    fn position_of(&self, suffix: &str) -> usize {
        self.whole.chars().count() - suffix.chars().count() + 1
    }

    fn error_at(&self, suffix: &str, reason: impl Into<String>) -> ConditionError {
        ConditionError::new(self.position_of(suffix), reason)
    }

    fn take_keyword(&mut self, keyword: &str) -> bool {
        self.rest = self.rest.trim_start();
        let Some(rest) = after_keyword(self.rest, keyword) else { return false };
        self.rest = rest;
        true
    }

    fn any(&mut self) -> Result<Expression<T>> {
        self.list("or", Self::all, Expression::Any)
    }

    fn all(&mut self) -> Result<Expression<T>> {
        self.list("and", Self::factor, Expression::All)
    }

    fn list(
        &mut self,
        keyword: &str,
        part: fn(&mut Self) -> Result<Expression<T>>,
        combine: fn(Vec<Expression<T>>) -> Expression<T>,
    ) -> Result<Expression<T>> {
        let mut parts = vec![part(self)?];
        while self.take_keyword(keyword) {
            parts.push(part(self)?);
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { combine(parts) })
    }

    fn factor(&mut self) -> Result<Expression<T>> {
        if self.depth > DEPTH_MAX {
            return Err(self.error_at(self.rest, format!("a condition has at most {DEPTH_MAX} levels")));
        }
        self.depth += 1;
        let factor = if self.take_keyword("not") {
            self.negation()?
        } else if self.rest.starts_with('(') {
            self.group()?
        } else {
            let comparison = self.comparison()?;
            (self.interpret)(comparison)?
        };
        self.depth -= 1;
        Ok(factor)
    }

    fn negation(&mut self) -> Result<Expression<T>> {
        self.open_negations += 1;
        let inner = self.factor()?;
        self.open_negations -= 1;
        Ok(Expression::Not(Box::new(inner)))
    }

    fn group(&mut self) -> Result<Expression<T>> {
        let start = self.rest;
        self.rest = start.split_at(1).1;
        self.open_groups += 1;
        let inner = self.any()?;
        self.open_groups -= 1;
        self.rest =
            self.rest.strip_prefix(')').ok_or_else(|| self.error_at(start, "this parenthesis is not closed"))?;
        Ok(inner)
    }

    fn comparison(&mut self) -> Result<Comparison<'a>> {
        let start = self.rest;
        self.comparisons += 1;
        if self.comparisons > COMPARISONS_MAX {
            return Err(self.error_at(start, format!("a condition has at most {COMPARISONS_MAX} comparisons")));
        }
        let (name, rest) = split_name(start);
        let found = OPERATORS.iter().find_map(|(sign, operator)| Some((*operator, rest.strip_prefix(sign)?)));
        let Some((operator, rest)) = found else { return Err(self.error_at(start, EXPECTED_COMPARISON)) };
        // Spaces around the operator are for the eye only if they are on both sides, or before a quote.
        let is_spaced = name.ends_with(char::is_whitespace) || rest.trim_start().starts_with(QUOTES);
        self.rest = if is_spaced { rest.trim_start() } else { rest };
        let name = name.trim();
        let text_position = self.position_of(self.rest);
        let (text, quote) = match split_quoted(self.rest).filter(|(_, rest)| is_end_of_comparison(rest)) {
            Some((text, after)) => {
                let quote = self.rest.chars().next();
                self.rest = after;
                (text, quote)
            }
            None => (self.bare_text(name, operator)?.to_owned(), None),
        };
        let is_negated = self.open_negations > 0;
        Ok(Comparison {
            name,
            name_position: self.position_of(start),
            operator,
            text,
            text_position,
            quote,
            is_negated,
        })
    }

    /// Takes a text without quotes.
    fn bare_text(&mut self, name: &str, operator: Operator) -> Result<&'a str> {
        let start = self.rest;
        let (text, rest) = start.split_at(bare_length(start, self.open_groups > 0));
        self.rest = rest;
        let is_alone = self.comparisons == 1 && self.depth == 1 && rest.is_empty();
        let text = if is_alone { text } else { text.trim_end() };
        // A slip in a negation selects every message, so only a single positive comparison may contain any sign.
        let is_strict = !is_alone || matches!(operator, Operator::NotEqual | Operator::Lacks);
        let is_prose = !is_strict && (operator == Operator::Contains || name == "pattern");
        let strict_doubt = if is_strict { foreign_syntax(text).or_else(|| clause_of_sql(text)) } else { None };
        // Every text contains the empty one, which is what an unset variable of a shell leaves. `.note~` is allowed,
        // because it was the way to ask for a field before there were quotes.
        let needs_text =
            !is_alone || operator == Operator::Lacks || operator == Operator::Contains && !has_dotted_name(name);
        let missing = (text.is_empty() && needs_text).then_some((0, "there is nothing to compare with; add a text"));
        if let Some((at, reason)) = doubt_about(text, is_prose).or(strict_doubt).or(missing) {
            return Err(self.error_at(start.split_at(at).1, format!("{reason}, or put the whole text in quotes")));
        }
        Ok(text)
    }
}

/// Returns what follows a keyword at the start of a text.
pub(super) fn after_keyword<'a>(text: &'a str, keyword: &str) -> Option<&'a str> {
    let (word, rest) = text.split_at_checked(keyword.len())?;
    let is_whole = rest.chars().next().is_none_or(|next| next.is_whitespace() || next == '(');
    (is_whole && word.eq_ignore_ascii_case(keyword)).then_some(rest)
}

pub(super) fn after_connective(text: &str) -> Option<&str> {
    after_keyword(text, "and").or_else(|| after_keyword(text, "or"))
}

fn is_end_of_comparison(rest: &str) -> bool {
    let rest = rest.trim_start();
    rest.is_empty() || rest.starts_with(')') || after_connective(rest).is_some()
}

/// Returns the content of the quoted text at the start of a text, and what follows it.
pub(super) fn split_quoted(text: &str) -> Option<(String, &str)> {
    if let Some(inner) = text.strip_prefix('\'') {
        return inner.split_once('\'').map(|(content, rest)| (content.to_owned(), rest));
    }
    if !text.starts_with('"') {
        return None;
    }
    let mut strings = serde_json::Deserializer::from_str(text).into_iter::<String>();
    let content = strings.next()?.ok()?;
    Some((content, text.get(strings.byte_offset()..)?))
}

/// Splits a text before its first operator that is not in the quoted name of a field.
fn split_name(text: &str) -> (&str, &str) {
    let mut letters = text.chars();
    while !letters.as_str().starts_with(OPERATOR_STARTS) {
        let Some(letter) = letters.next() else { break };
        if letter == '.'
            && let Some((_, rest)) = split_quoted(letters.as_str())
        {
            letters = rest.chars();
        }
    }
    text.split_at(text.len() - letters.as_str().len())
}

const fn is_separator(letter: char) -> bool {
    letter.is_whitespace() || matches!(letter, ',' | ';' | '&' | '|')
}

/// Returns the first word of a text, if an operator follows it.
fn compared_word(text: &str) -> Option<&str> {
    let end = text.find(|letter| is_separator(letter) || OPERATOR_STARTS.contains(&letter))?;
    let (word, rest) = text.split_at(end);
    let is_compared = OPERATORS.iter().any(|(sign, _)| rest.trim_start().starts_with(sign));
    (is_compared && !word.is_empty()).then_some(word)
}

fn has_dotted_name(text: &str) -> bool {
    text.starts_with('.') || text.starts_with("header.")
}

/// Returns whether the text of a search is meant as a condition on a record, even if it is not a valid one.
pub fn is_meant_as_condition(text: &str) -> bool {
    let start = first_comparison(text);
    if has_dotted_name(start) {
        return start.contains(['=', '<', '>', '~']);
    }
    let Some(name @ ("key" | "value")) = compared_word(start) else { return false };
    // Logs and markup are full of texts such as `value="5"`.
    let is_assignment = text.trim_start().strip_prefix(name).is_some_and(|rest| rest.trim_start().starts_with('='));
    let is_connective = |word: &str| after_connective(word).is_some() || word.contains("&&") || word.contains("||");
    !is_assignment || text.split_whitespace().any(is_connective)
}

/// Returns whether a text seems to begin with a condition. A misspelled name counts, so that it is refused.
fn begins_with_condition(text: &str) -> bool {
    let start = first_comparison(text);
    has_dotted_name(start) || compared_word(start).is_some()
}

/// Skips the parentheses and each `not` at the start of a text.
fn first_comparison(mut text: &str) -> &str {
    loop {
        text = text.trim_start_matches(|letter: char| letter.is_whitespace() || letter == '(');
        match after_keyword(text, "not") {
            Some(rest) => text = rest,
            None => return text,
        }
    }
}

/// Returns the number of bytes that belong to the bare text at the start of a text.
fn bare_length(text: &str, is_in_group: bool) -> usize {
    let mut open_parentheses = 0_usize;
    for (at, letter) in text.char_indices() {
        let next = text.split_at(at + letter.len_utf8()).1;
        match letter {
            '(' => open_parentheses += 1,
            ')' if open_parentheses > 0 => open_parentheses -= 1,
            ')' if is_in_group => return at,
            _ if letter.is_whitespace() && after_connective(next).is_some_and(begins_with_condition) => return at,
            _ => {}
        }
    }
    text.len()
}

/// Returns the byte at which a bare text seems to have a list, a pattern or a string of another language.
fn foreign_syntax(text: &str) -> Option<(usize, &'static str)> {
    let is_enclosed = text.len() > 1 && text.starts_with('/') && text.ends_with('/') || text.starts_with("b'");
    let at = if is_enclosed { 0 } else { text.find([',', ';', '(', ')', '[', '|', '\\', '^', '%', '*'])? };
    Some((at, "conditions have no lists, patterns or functions; remove this sign"))
}

/// Returns the byte at which a bare text goes on with `limit 1` or `order by .total`.
fn clause_of_sql(text: &str) -> Option<(usize, &'static str)> {
    for (at, space) in text.match_indices(char::is_whitespace) {
        let start = at + space.len();
        let rest = text.split_at(start).1;
        let is_limit = after_keyword(rest, "limit").is_some_and(|count| count.trim().parse::<u64>().is_ok());
        let is_order = after_keyword(rest, "order by").is_some_and(|name| has_dotted_name(name.trim_start()));
        if is_limit || is_order {
            return Some((start, "conditions have no 'limit' or 'order by'; remove it"));
        }
    }
    None
}

/// Returns the byte at which a bare text is probably a mistake, and how to correct that. Prose is a part of a message, in
/// which any words and signs are to be expected.
fn doubt_about(text: &str, is_prose: bool) -> Option<(usize, &'static str)> {
    if !is_prose && text.starts_with(QUOTES) {
        return Some((0, "these quotes do not enclose the text; use '...', or \"...\" with the escapes of JSON"));
    }
    if !is_prose && text.strip_prefix('.').is_some_and(|name| name.starts_with(char::is_alphabetic)) {
        return Some((0, "a field cannot be compared with another one; write its value"));
    }
    let is_markup = text.starts_with('<') && text.contains('>');
    if !is_prose && text.starts_with(OPERATOR_STARTS) && !is_markup {
        return Some((0, "there is no such operator; use one of =, !=, <, <=, >, >=, ~ and !~"));
    }
    let word_starts = text.match_indices(is_separator).map(|(at, separator)| at + separator.len());
    for at in word_starts {
        let (before, rest) = text.split_at(at);
        if rest.starts_with(is_separator) {
            continue;
        }
        if !is_prose && after_connective(rest).is_some() {
            return Some((at, "'and' and 'or' join whole comparisons; write one on each side"));
        }
        let Some(name) = compared_word(rest.trim_start_matches('(')) else { continue };
        let is_joined = before.trim_end().ends_with("&&") || before.trim_end().ends_with("||");
        if is_joined || has_dotted_name(name) || !is_prose && NAMES.contains(&name) {
            return Some((at, "another comparison seems to begin here; write 'and' or 'or' before it"));
        }
    }
    None
}
