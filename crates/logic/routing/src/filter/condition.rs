//! The operators of a filter policy, each of which tests the value of one key.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::RangeInclusive;

use ipnet::IpNet;
use serde_json::Value as Json;

use super::{Parsed, any_item};

pub(super) const OPERATORS: [&str; 8] =
    ["anything-but", "cidr", "equals-ignore-case", "exists", "numeric", "prefix", "suffix", "wildcard"];

/// Numbers are compared to five digits after the point.
const SCALE: i32 = 100_000;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Condition {
    Exists(bool),
    Is(Test),
    AnythingBut(Vec<Test>),
}

/// A test of a value that is neither an array nor an object.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Test {
    /// `true`, `false` or `null`.
    Keyword(Json),
    Texts(BTreeSet<String>),
    Numbers(BTreeSet<i128>),
    Range(RangeInclusive<i128>),
    Lowercase(String),
    /// The texts before, between and after the wildcards.
    Pattern(Vec<String>),
    Network(IpNet),
}

impl Condition {
    pub(super) fn parse(item: &Json) -> Parsed<Self> {
        Ok(match item {
            Json::Array(_) => return Err("Match value must be String, number, true, false, or null".to_owned()),
            Json::Null | Json::Bool(_) => Self::Is(Test::Keyword(item.clone())),
            Json::String(_) | Json::Number(_) => Self::Is(Test::one_of(item)?),
            Json::Object(_) => match operation(item)? {
                ("exists", operand) => {
                    Self::Exists(operand.as_bool().ok_or("exists match pattern must be either true or false.")?)
                }
                ("numeric", operand) => Self::Is(Test::Range(range(operand)?)),
                ("anything-but", operand) if operand.is_object() => {
                    let (operator, texts) = operation(operand)?;
                    Self::AnythingBut(
                        listed(texts)?.iter().map(|text| Test::of_text(operator, text)).collect::<Parsed<_>>()?,
                    )
                }
                ("anything-but", operand) => Self::AnythingBut(vec![Test::one_of(operand)?]),
                (operator, operand) => Self::Is(Test::of_text(operator, operand)?),
            },
        })
    }

    /// Returns the number of tests that it makes of a value.
    pub(super) const fn weight(&self) -> usize {
        if let Self::AnythingBut(tests) = self { tests.len() } else { 1 }
    }

    /// Takes the values that a message has for the key.
    pub(super) fn is_met(&self, values: &[&Json]) -> bool {
        let any = |test: &dyn Fn(&Json) -> bool| {
            values.iter().any(|value| any_item(value, &|item| !item.is_object() && test(item)))
        };
        match self {
            Self::Exists(is_wanted) => any(&|item| !item.is_null() && item != "") == *is_wanted,
            Self::Is(test) => any(&|item| test.accepts(item)),
            Self::AnythingBut(tests) => any(&|item| !tests.iter().any(|test| test.accepts(item))),
        }
    }
}

impl Test {
    fn one_of(operand: &Json) -> Parsed<Self> {
        let items = listed(operand)?;
        let texts = items.iter().map(|item| item.as_str().map(str::to_owned)).collect::<Option<_>>().map(Self::Texts);
        let test = texts.or_else(|| items.iter().map(scaled).collect::<Option<_>>().map(Self::Numbers));
        Ok(test.ok_or("The values of anything-but must be all strings or all numbers")?)
    }

    fn of_text(operator: &str, operand: &Json) -> Parsed<Self> {
        let text = operand.as_str().ok_or_else(|| format!("{operator} match pattern must be a string"));
        Ok(match operator {
            "prefix" => Self::Pattern(vec![text?.to_owned(), String::new()]),
            "suffix" => Self::Pattern(vec![String::new(), text?.to_owned()]),
            "wildcard" => Self::Pattern(pattern(text?)?),
            "equals-ignore-case" => Self::Lowercase(lowercase(text?).collect()),
            "cidr" => Self::Network(text?.parse::<IpNet>().map_err(|_| format!("Malformed CIDR {operand}"))?),
            _ => return Err(format!("Unrecognized match type {operator}")),
        })
    }

    fn accepts(&self, value: &Json) -> bool {
        match (self, value.as_str()) {
            (Self::Keyword(keyword), _) => keyword == value,
            (Self::Numbers(numbers), _) => scaled(value).is_some_and(|number| numbers.contains(&number)),
            (Self::Range(range), _) => scaled(value).is_some_and(|number| range.contains(&number)),
            (_, None) => false,
            (Self::Texts(texts), Some(text)) => texts.contains(text),
            (Self::Lowercase(wanted), Some(text)) => lowercase(text).eq(wanted.chars()),
            (Self::Pattern(parts), Some(text)) => fits(parts, text),
            (Self::Network(network), Some(text)) => {
                text.parse::<IpAddr>().is_ok_and(|address| network.contains(&address))
            }
        }
    }
}

/// Returns the operator and the operand of an object.
fn operation(object: &Json) -> Parsed<(&str, &Json)> {
    let only = object.as_object().filter(|keys| keys.len() == 1).and_then(|keys| keys.iter().next());
    Ok(only
        .map(|(operator, operand)| (operator.as_str(), operand))
        .ok_or("Only one key allowed in match expression")?)
}

/// Returns the items of an operand that is one value or a list.
fn listed(operand: &Json) -> Parsed<&[Json]> {
    match operand.as_array().map_or(std::slice::from_ref(operand), Vec::as_slice) {
        [] => Err("Empty arrays are not allowed".to_owned()),
        items => Ok(items),
    }
}

#[expect(clippy::cast_possible_truncation, reason = "a number beyond the range compares as its end")]
fn scaled(value: &Json) -> Option<i128> {
    let whole = value.as_number()?.as_i128().map(|number| number * i128::from(SCALE));
    whole.or_else(|| Some((value.as_f64()? * f64::from(SCALE)).round() as i128))
}

fn range(operand: &Json) -> Parsed<RangeInclusive<i128>> {
    match operand.as_array().map(Vec::as_slice) {
        Some([operator, number]) => comparison(operator, number),
        Some([above, bottom, below, top]) if (above == ">" || above == ">=") && (below == "<" || below == "<=") => {
            let range = *comparison(above, bottom)?.start()..=*comparison(below, top)?.end();
            if scaled(bottom) < scaled(top) { Ok(range) } else { Err("Bottom must be less than top".to_owned()) }
        }
        _ => Err("Value of numeric must be an array with one comparison, or with a bottom and a top".to_owned()),
    }
}

fn comparison(operator: &Json, number: &Json) -> Parsed<RangeInclusive<i128>> {
    let name = operator.as_str().unwrap_or_default();
    let number = scaled(number).ok_or_else(|| format!("Value of {name} must be numeric"))?;
    Ok(match name {
        "=" => number..=number,
        "<" => i128::MIN..=number.saturating_sub(1),
        "<=" => i128::MIN..=number,
        ">" => number.saturating_add(1)..=i128::MAX,
        ">=" => number..=i128::MAX,
        _ => return Err(format!("Unrecognized numeric range operator: {operator}")),
    })
}

fn lowercase(text: &str) -> impl Iterator<Item = char> {
    text.chars().flat_map(char::to_lowercase)
}

/// Splits a pattern at each `*` that no backslash precedes.
fn pattern(text: &str) -> Parsed<Vec<String>> {
    let (mut parts, mut part, mut rest) = (Vec::new(), String::new(), text.chars());
    while let Some(character) = rest.next() {
        match character {
            '*' if part.is_empty() && !parts.is_empty() => {
                return Err("Consecutive wildcard characters are not allowed".to_owned());
            }
            '*' => parts.push(std::mem::take(&mut part)),
            '\\' => part.push(
                rest.next()
                    .filter(|next| matches!(next, '*' | '\\'))
                    .ok_or("Invalid escape character in a wildcard pattern")?,
            ),
            _ => part.push(character),
        }
    }
    parts.push(part);
    Ok(parts)
}

/// The first occurrence of each part leaves the most room for the others, so nothing is tried twice.
fn fits(parts: &[String], text: &str) -> bool {
    let [first, middle @ .., last] = parts else { return parts == [text] };
    let inner = text.strip_prefix(first.as_str()).and_then(|rest| rest.strip_suffix(last.as_str()));
    inner
        .and_then(|inner| middle.iter().try_fold(inner, |rest, part| Some(rest.split_once(part.as_str())?.1)))
        .is_some()
}
