//! The filter policies of Amazon SNS, which select messages by their attributes or by a body in JSON.
//!
//! Invariant: a policy that was accepted once stays valid, because stored policies are parsed again at each start.

mod condition;
mod faults;
#[cfg(test)]
mod tests;

use std::cell::OnceCell;

use highwater_json::read_large;
use serde_json::{Map, Value as Json};

use self::condition::{Condition, OPERATORS};
pub use self::faults::unparsed;
use crate::table::{Table, Value};

/// The argument of a binding that has its policy, as JSON text.
pub const POLICY: &str = "FilterPolicy";
/// The argument that says which part of a message the policy reads.
pub const SCOPE: &str = "FilterPolicyScope";
/// The scope of a binding without that argument.
pub const DEFAULT_SCOPE: &str = "MessageAttributes";

const POLICY_BYTES_MAX: usize = 256 << 10;
const KEYS_MAX: usize = 5;
const COMBINATIONS_MAX: usize = 150;
const NOT_NESTED: &str = "Filter policy scope MessageAttributes does not support nested filter policy";

/// The error is the reason for which a policy is invalid.
type Parsed<T> = Result<T, String>;

/// The parts of a message that policies read.
#[derive(Debug)]
pub struct Content<'a> {
    attributes: Json,
    text: &'a str,
    /// Parsed for the first policy that reads it.
    body: OnceCell<Json>,
}

impl<'a> Content<'a> {
    /// Creates the content of a message. The attributes are an object.
    pub const fn new(attributes: Json, body: &'a str) -> Self {
        Self { attributes, text: body, body: OnceCell::new() }
    }

    /// Returns the content of a message of which only the headers are known.
    pub(crate) fn of_headers(headers: Option<&Table>) -> Self {
        Self::new(headers.and_then(|headers| highwater_json::read(&headers.to_string()).ok()).unwrap_or_default(), "")
    }
}

/// A valid policy. An empty one selects every message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Filter {
    reads_body: bool,
    rule: Rule,
}

impl Filter {
    /// Reads the policy in the arguments of a binding.
    pub(crate) fn of(arguments: &Table) -> Parsed<Self> {
        let text = |name, default: &str| arguments.get(name).map_or_else(|| default.to_owned(), Value::to_string);
        let reads_body = match text(SCOPE, DEFAULT_SCOPE).as_str() {
            DEFAULT_SCOPE => false,
            "MessageBody" => true,
            other => {
                return Err(format!(
                    "{SCOPE}: Invalid value [{other}]. Please use either MessageBody or {DEFAULT_SCOPE}"
                ));
            }
        };
        let named = |reason: String| if reason == NOT_NESTED { reason } else { format!("{POLICY}: {reason}") };
        let rule = Rule::of_policy(&text(POLICY, "{}"), reads_body).map_err(named)?;
        Ok(Self { reads_body, rule })
    }

    pub(crate) fn matches(&self, content: &Content<'_>) -> bool {
        if self.rule.0.is_empty() {
            return true;
        }
        let read = match self.reads_body {
            true => content.body.get_or_init(|| parse_body(content.text)),
            false => &content.attributes,
        };
        // At Amazon, not even `"exists": false` selects a message without any key.
        read.as_object().is_some_and(|keys| !keys.is_empty()) && self.rule.matches(read, "")
    }
}

/// JSON allows half a surrogate pair, which JavaScript writes for a text that was cut inside an emoji. The parser does not.
fn parse_body(text: &str) -> Json {
    read_large(text).or_else(|_| read_large(&without_lone_surrogates(text))).unwrap_or_default()
}

fn without_lone_surrogates(mut text: &str) -> String {
    let unit = |escape: &str| u16::from_str_radix(escape.strip_prefix("\\u")?.get(..4)?, 16).ok();
    let mut mended = String::new();
    while let Some((before, escape)) = text.find('\\').map(|at| text.split_at(at)) {
        let (length, replacement) = match (unit(escape), escape.get(6..).and_then(unit)) {
            (Some(0xd800..0xdc00), Some(0xdc00..0xe000)) => (12, None),
            (Some(0xd800..0xe000), _) => (6, Some("\u{fffd}")),
            _ => (2, None),
        };
        let Some((escape, rest)) = escape.split_at_checked(length) else { break };
        mended.extend([before, replacement.unwrap_or(escape)]);
        text = rest;
    }
    mended + text
}

/// An object of a policy. All of its terms have to match.
#[derive(Debug, PartialEq, Eq)]
struct Rule(Vec<Term>);

#[derive(Debug, PartialEq, Eq)]
enum Term {
    /// A key whose value has to meet one of the conditions.
    Leaf(String, Vec<Condition>),
    Nested(String, Rule),
    Or(Vec<Rule>),
}

impl Rule {
    fn of_policy(text: &str, may_nest: bool) -> Parsed<Self> {
        if text.len() > POLICY_BYTES_MAX {
            return Err(format!("Filter policy can not be larger than {POLICY_BYTES_MAX} bytes"));
        }
        let rule = match read_large(text).map_err(|error| unparsed(text, &error))? {
            Json::Object(object) if object.is_empty() => Self(Vec::new()),
            Json::Object(object) => Self::parse(&object, may_nest)
                .map_err(|fault| faults::located(&Json::Object(object.clone()).to_string(), fault))?,
            _ => return Err("Filter is not an object".to_owned()),
        };
        if rule.keys() > KEYS_MAX {
            return Err(format!("Filter policy can not have more than {KEYS_MAX} keys"));
        }
        if rule.combinations(1) > COMBINATIONS_MAX {
            return Err("Filter policy is too complex".to_owned());
        }
        Ok(rule)
    }

    fn parse(object: &Map<String, Json>, may_nest: bool) -> Parsed<Self> {
        if object.is_empty() {
            return Err("Empty objects are not allowed".to_owned());
        }
        object.iter().map(|(key, value)| Term::parse(key, value, may_nest)).collect::<Parsed<_>>().map(Self)
    }

    /// Returns the number of keys with conditions in the longest alternative.
    fn keys(&self) -> usize {
        let of_term = |term: &Term| match term {
            Term::Leaf(..) => 1,
            Term::Nested(_, rule) => rule.keys(),
            Term::Or(rules) => rules.iter().map(Self::keys).max().unwrap_or(0),
        };
        self.0.iter().map(of_term).sum()
    }

    /// Returns Amazon's measure of complexity, in which each list counts with its length times its depth.
    fn combinations(&self, depth: usize) -> usize {
        let of_term = |term: &Term| match term {
            Term::Leaf(_, conditions) => conditions.iter().map(Condition::weight).sum::<usize>() * depth,
            Term::Nested(_, rule) => rule.combinations(depth + 1),
            Term::Or(rules) => rules.iter().map(|rule| rule.combinations(depth)).fold(0, usize::saturating_add),
        };
        self.0.iter().map(of_term).fold(1, usize::saturating_mul)
    }

    /// `prefix` is the path to this rule within the object, with a dot at its end; or empty.
    fn matches(&self, object: &Json, prefix: &str) -> bool {
        let values_of = |key: &str| match prefix {
            "" => values_at(object, key),
            _ => values_at(object, &format!("{prefix}{key}")),
        };
        self.0.iter().all(|term| match term {
            Term::Leaf(key, conditions) => {
                let values = values_of(key);
                conditions.iter().any(|condition| condition.is_met(&values))
            }
            Term::Nested(key, rule) => {
                let mut nested = values_of(key);
                nested.retain(|value| !value.as_array().is_some_and(Vec::is_empty));
                match nested.is_empty() {
                    true => rule.matches(object, &format!("{prefix}{key}.")),
                    false => nested.iter().any(|value| any_item(value, &|item| rule.matches(item, ""))),
                }
            }
            Term::Or(rules) => rules.iter().any(|rule| rule.matches(object, prefix)),
        })
    }
}

impl Term {
    fn parse(key: &str, value: &Json, may_nest: bool) -> Parsed<Self> {
        let is_rule =
            |item: &Json| item.as_object().is_some_and(|rule| !OPERATORS.iter().any(|it| rule.contains_key(*it)));
        match value {
            Json::Array(items) if items.is_empty() => Err("Empty arrays are not allowed".to_owned()),
            // With any other value, `$or` is an ordinary key.
            Json::Array(items) if key == "$or" && items.len() > 1 && items.iter().all(is_rule) => {
                let rules = items.iter().filter_map(Json::as_object).map(|rule| Rule::parse(rule, may_nest));
                rules.collect::<Parsed<_>>().map(Self::Or)
            }
            Json::Array(items) => {
                Ok(Self::Leaf(key.to_owned(), items.iter().map(Condition::parse).collect::<Parsed<_>>()?))
            }
            Json::Object(object) if may_nest => Ok(Self::Nested(key.to_owned(), Rule::parse(object, may_nest)?)),
            Json::Object(_) => Err(NOT_NESTED.to_owned()),
            _ => Err(format!("\"{key}\"{}", faults::NO_LIST)),
        }
    }
}

/// Returns the values at a path. Each of its dots may be part of a key, or lead into an object or the items of an array.
fn values_at<'a>(value: &'a Json, path: &str) -> Vec<&'a Json> {
    match value {
        Json::Object(object) if !path.contains('.') => object.get(path).into_iter().collect(),
        Json::Object(object) => {
            let within = |(key, value): (&String, &'a Json)| match path.strip_prefix(key.as_str()) {
                Some("") => vec![value],
                rest => {
                    rest.and_then(|rest| rest.strip_prefix('.')).map_or_else(Vec::new, |rest| values_at(value, rest))
                }
            };
            object.iter().flat_map(within).collect()
        }
        Json::Array(items) => items.iter().flat_map(|item| values_at(item, path)).collect(),
        _ => Vec::new(),
    }
}

/// Returns whether a value passes a test. An array does if one of its items does.
fn any_item(value: &Json, test: &dyn Fn(&Json) -> bool) -> bool {
    match value {
        Json::Array(items) => items.iter().any(|item| any_item(item, test)),
        _ => test(value),
    }
}
