//! Conditions on a record: on its key, its value, its headers, and the fields of its JSON.

use std::cell::OnceCell;
use std::str::FromStr;

use highwater_json::View;
use serde_json::Value;

use super::ConditionError;
use super::expression::Expression;
use super::operand::{Kind, Operand};
use super::syntax::{Comparison, after_connective, after_keyword, parse, split_quoted};

/// A condition on a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    expression: Expression<RecordTest>,
    is_simple: bool,
}

/// A comparison of one part of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordTest {
    part: Part,
    operand: Operand,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Key,
    Value,
    Header(String),
    /// A path into a value that is JSON. It holds for a list if it does for one of its items.
    Field(Vec<String>),
}

/// A record, as conditions see it. Its value is checked at most once.
#[derive(Debug)]
pub struct RecordParts<'a> {
    key: Option<&'a [u8]>,
    value: Option<&'a [u8]>,
    headers: Vec<(&'a str, Option<&'a [u8]>)>,
    json: OnceCell<Option<View<'a>>>,
}

impl<'a> RecordParts<'a> {
    pub fn new(
        key: Option<&'a [u8]>,
        value: Option<&'a [u8]>,
        headers: impl IntoIterator<Item = (&'a str, Option<&'a [u8]>)>,
    ) -> Self {
        Self { key, value, headers: headers.into_iter().collect(), json: OnceCell::new() }
    }

    pub fn of(record: &'a highwater_types::batch::Record) -> Self {
        let headers = record.headers.iter().map(|header| (header.name.as_str(), header.value.as_deref()));
        Self::new(record.key.as_deref(), record.value.as_deref(), headers)
    }

    fn json(&self) -> Option<View<'a>> {
        *self.json.get_or_init(|| View::of(self.value?))
    }
}

impl FromStr for Condition {
    type Err = ConditionError;

    fn from_str(text: &str) -> Result<Self, ConditionError> {
        let expression = parse(text, |comparison| {
            let unknown =
                || ConditionError::new(comparison.name_position, "expected key, value, header.NAME or .FIELD");
            RecordTest::of(&comparison)?.map(Expression::Test).ok_or_else(unknown)
        })?;
        let is_bare = |comparison: Comparison<'_>| {
            Ok(Expression::Test(comparison.quote.is_none() && !comparison.name.contains(['"', '\''])))
        };
        let is_simple = parse(text, is_bare) == Ok(Expression::Test(true));
        Ok(Self { expression, is_simple })
    }
}

impl Condition {
    /// Returns whether it is a single comparison without quotes. A node below feature level 20 would misread any other.
    pub const fn is_simple(&self) -> bool {
        self.is_simple
    }

    /// Returns whether it compares a field of the value.
    pub fn is_of_field(&self) -> bool {
        self.expression.mentions(&|test| matches!(test.part, Part::Field(_)))
    }

    /// Returns whether a record meets the condition.
    pub fn holds(&self, record: &RecordParts<'_>) -> bool {
        self.expression.evaluate(&|test| test.holds(record)) == Some(true)
    }
}

impl RecordTest {
    /// Returns `None` if the comparison does not name a part of a record.
    pub(super) fn of(comparison: &Comparison<'_>) -> Result<Option<Self>, ConditionError> {
        let invalid_name = || {
            let reason =
                "expected a name such as .items.0.sku and an operator; put an unusual name in quotes: .\"a[1]\"";
            ConditionError::new(comparison.name_position, reason)
        };
        let part = match comparison.name.split_once('.') {
            None if comparison.name == "key" => Part::Key,
            None if comparison.name == "value" => Part::Value,
            Some(("header", name)) => Part::Header(header_name(name).ok_or_else(invalid_name)?),
            Some(("", path)) => Part::Field(path_of(path).ok_or_else(invalid_name)?),
            _ => return Ok(None),
        };
        if part == Part::Value && comparison.quote == Some('"') {
            let reason =
                "a value in JSON has double quotes of its own; write 'TEXT' without them, or '\"TEXT\"' with them";
            return Err(ConditionError::new(comparison.text_position, reason));
        }
        // A list has no such field, so the negation would select every record.
        if comparison.is_negated
            && let Some(list) = comparison.name.strip_suffix(".length")
            && list.starts_with('.')
        {
            let reason = format!(
                "conditions cannot measure a list or a text; write {list}.0~'' for a list with an item, or \
                 {list}.\"length\" for a field of this name"
            );
            return Err(ConditionError::new(comparison.name_position + list.chars().count(), reason));
        }
        Ok(Some(Self { part, operand: Operand::of(comparison)? }))
    }

    /// Returns the key, if the test asks for exactly that.
    pub fn exact_key(&self) -> Option<&str> {
        if self.part == Part::Key { self.operand.exact_text() } else { None }
    }

    /// A record that lacks the part fails the test. For a field of a value that is not JSON, the result is unknown:
    /// otherwise `not .status=paid` would select every record in Avro.
    pub(super) fn holds(&self, record: &RecordParts<'_>) -> Option<bool> {
        let matches = |bytes: Option<&[u8]>| {
            bytes.is_some_and(|bytes| self.operand.matches(&String::from_utf8_lossy(bytes), Kind::Text))
        };
        Some(match &self.part {
            Part::Key => matches(record.key),
            Part::Value => matches(record.value),
            Part::Header(wanted) => record.headers.iter().any(|(name, value)| name == wanted && matches(*value)),
            Part::Field(path) => self.holds_at(record.json()?, path)?,
        })
    }

    fn holds_at(&self, json: View<'_>, path: &[String]) -> Option<bool> {
        match path.split_first() {
            Some((name, rest)) if !json.is_list() => {
                json.field(name).map_or(Some(false), |field| self.holds_at(field, rest))
            }
            None if !json.is_list() => self.holds_for(json.text()),
            Some((name, rest)) if let Ok(wanted) = name.parse::<usize>() => self.holds_in(json, Some(wanted), rest),
            _ => self.holds_in(json, None, path),
        }
    }

    /// Tests one item of a list, or all. As with `or`, an item that passes counts more than an unknown one.
    fn holds_in(&self, list: View<'_>, wanted: Option<usize>, path: &[String]) -> Option<bool> {
        let mut is_known = true;
        let is_found = list.has_item(&mut |index, item| {
            if wanted.is_some_and(|wanted| wanted != index) {
                return false;
            }
            let result = self.holds_at(item, path);
            is_known &= result.is_some();
            result == Some(true)
        });
        (is_found || is_known).then_some(is_found)
    }

    /// Compares a value that is no list. The result is unknown for one that cannot be read, such as `1e999`.
    fn holds_for(&self, json: &str) -> Option<bool> {
        Some(match highwater_json::read(json).ok()? {
            Value::String(text) => self.operand.matches(&text, Kind::Text),
            Value::Number(number) => self.operand.matches(&number.to_string(), Kind::Number),
            Value::Bool(_) | Value::Null => self.operand.matches(json, Kind::Constant),
            object => self.operand.matches(&object.to_string(), Kind::Object),
        })
    }
}

/// Returns false for a name that is probably the syntax of another language, or lacks an operator, as in `.a and .b`.
fn is_plain_name(name: &str) -> bool {
    let is_keyword = |word| after_connective(word).or_else(|| after_keyword(word, "not")).is_some();
    !name.is_empty()
        && name.trim() == name
        && !name.contains(['[', ']', '|', '"', '*', '+', '?'])
        && !name.contains("()")
        && !name.split_whitespace().skip(1).any(is_keyword)
}

fn header_name(text: &str) -> Option<String> {
    match split_quoted(text) {
        Some((name, "")) => Some(name),
        _ => is_plain_name(text).then(|| text.to_owned()),
    }
}

/// Splits names at the dots between them.
fn path_of(mut text: &str) -> Option<Vec<String>> {
    let mut path = Vec::new();
    loop {
        let (name, rest) = split_quoted(text).or_else(|| {
            let (name, rest) = text.split_at(text.find('.').unwrap_or(text.len()));
            is_plain_name(name).then(|| (name.to_owned(), rest))
        })?;
        path.push(name);
        if rest.is_empty() {
            return Some(path);
        }
        text = rest.strip_prefix('.')?;
    }
}
