//! The selectors of JMS, as RabbitMQ's JMS client sends them: parsed from SQL, and written as a term of Erlang.
//!
//! A missing header is unknown, as is every result that depends on it. Values of different types are never equal, nor
//! unequal. Only a selector that is true selects a message.
//!
//! Invariant: the time of an evaluation grows at most with the size of the selector times that of the headers.

mod like;
mod term;
#[cfg(test)]
mod tests;

use std::cmp::Ordering;

use self::like::Like;
use self::term::Term;
use crate::table::{Table, Value};

/// The argument of a binding that has its selector.
const ARGUMENT: &str = "rjms_erlang_selector";
/// The most passes of one selector over the texts that its `LIKE` patterns are compared with.
const PASSES_MAX: usize = 128;
/// The length of the shortest term that names a header.
const TERM_BYTES: usize = 15;
/// A pass looks at each character, and a search only at the names.
const SEARCHES_PER_PASS: usize = 32;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Selector {
    expression: Expression,
    /// About how many searches for a header take as long as one evaluation.
    pub(crate) searches: usize,
}

#[derive(Debug, PartialEq, Eq)]
enum Expression {
    Literal(Value),
    Header(String),
    Not(Box<Self>),
    IsNull(Box<Self>),
    And(Box<[Self; 2]>),
    Or(Box<[Self; 2]>),
    /// True if the two values are in one of these orders.
    Compare(&'static [Ordering], Box<[Self; 2]>),
    Calculate(char, Box<[Self; 2]>),
    Between(Box<[Self; 3]>),
    In(Box<Self>, Vec<String>),
    Like(Box<Self>, Like),
}

/// The result of an expression.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Datum<'a> {
    Unknown,
    Bool(bool),
    Integer(i64),
    Float(f64),
    Text(&'a [u8]),
    /// A value of a type that JMS does not have.
    Other,
}

impl Selector {
    /// Reads the selector in the arguments of a binding. The error is the text of the refusal.
    pub(crate) fn of(arguments: &Table) -> Result<Self, String> {
        let read = || {
            let text = arguments.get(ARGUMENT).and_then(Value::as_str).ok_or(format!("{ARGUMENT} is missing"))?;
            let mut passes = 0;
            let expression = Expression::of(&Term::parse(text)?, &mut passes)?;
            match passes <= PASSES_MAX {
                true => Ok(Self { expression, searches: 1 + text.len() / TERM_BYTES + passes * SEARCHES_PER_PASS }),
                false => {
                    Err(format!("its LIKE patterns need {passes} passes over a text, and the limit is {PASSES_MAX}"))
                }
            }
        };
        read().map_err(|why: String| format!("invalid JMS selector: {why}"))
    }

    pub(crate) fn matches(&self, headers: Option<&Table>) -> bool {
        self.expression.evaluate(headers) == Datum::Bool(true)
    }
}

impl Expression {
    fn of(term: &Term, passes: &mut usize) -> Result<Self, String> {
        Ok(Self::Literal(match term {
            Term::Atom(word) if word == "true" || word == "false" => Value::Bool(word == "true"),
            Term::Integer(number) => Value::I64(*number),
            Term::Float(number) => Value::F64(number.to_bits()),
            Term::Text(text) => text.as_str().into(),
            Term::Tuple(items) => match items.split_first() {
                Some((Term::Atom(operator), operands)) => return Self::of_operator(operator, operands, passes),
                _ => return Err("a tuple does not begin with an operator".to_owned()),
            },
            Term::Atom(_) | Term::List(_) => return Err("an operand is neither a value nor an expression".to_owned()),
        }))
    }

    fn of_operator(operator: &str, operands: &[Term], passes: &mut usize) -> Result<Self, String> {
        use Ordering::{Equal, Greater, Less};
        if let Some(positive) =
            operator.strip_prefix("not_").filter(|it| ["null", "in", "like", "between"].contains(it))
        {
            let positive = if positive == "null" { "is_null" } else { positive };
            return Ok(Self::Not(Box::new(Self::of_operator(positive, operands, passes)?)));
        }
        let (zero, unknown) = (Term::Integer(0), || format!("'{operator}' is unknown, or has other operands"));
        let mut of = |term| Self::of(term, passes);
        Ok(match (operator, operands) {
            ("ident", [Term::Text(name)]) => Self::Header(name.clone()),
            ("not", [operand]) => Self::Not(Box::new(of(operand)?)),
            ("is_null", [operand]) => Self::IsNull(Box::new(of(operand)?)),
            ("+", [operand]) => Self::Calculate('+', Box::new([of(&zero)?, of(operand)?])),
            ("-", [operand]) => Self::Calculate('-', Box::new([of(&zero)?, of(operand)?])),
            ("between", [value, low, high]) => Self::Between(Box::new([of(value)?, of(low)?, of(high)?])),
            ("in", [value, Term::List(items)]) => {
                let text = |item: &Term| if let Term::Text(text) = item { Some(text.clone()) } else { None };
                Self::In(Box::new(of(value)?), items.iter().map(text).collect::<Option<_>>().ok_or_else(unknown)?)
            }
            ("like", [value, Term::Text(pattern), escape]) => {
                let (value, like) = (of(value)?, Like::new(pattern, escape_of(escape)?)?);
                *passes += like.passes();
                Self::Like(Box::new(value), like)
            }
            (_, [left, right]) => {
                let both = Box::new([of(left)?, of(right)?]);
                match operator {
                    "and" => Self::And(both),
                    "or" => Self::Or(both),
                    "=" => Self::Compare(&[Equal], both),
                    "<>" => Self::Compare(&[Less, Greater], both),
                    "<" => Self::Compare(&[Less], both),
                    "<=" => Self::Compare(&[Less, Equal], both),
                    ">" => Self::Compare(&[Greater], both),
                    ">=" => Self::Compare(&[Greater, Equal], both),
                    "+" | "-" | "*" | "/" => Self::Calculate(operator.parse().map_err(|_| unknown())?, both),
                    _ => return Err(unknown()),
                }
            }
            _ => return Err(unknown()),
        })
    }

    fn evaluate<'a>(&'a self, headers: Option<&'a Table>) -> Datum<'a> {
        let of = |expression: &'a Self| expression.evaluate(headers);
        let of_text = |expression, test: &dyn Fn(&[u8]) -> bool| match of(expression) {
            Datum::Unknown => Datum::Unknown,
            datum => Datum::Bool(matches!(datum, Datum::Text(text) if test(text))),
        };
        match self {
            Self::Literal(value) => Datum::of(value),
            Self::Header(name) => headers.and_then(|headers| headers.get(name)).map_or(Datum::Unknown, Datum::of),
            Self::Not(operand) => match of(operand) {
                Datum::Bool(is_true) => Datum::Bool(!is_true),
                _ => Datum::Unknown,
            },
            Self::IsNull(operand) => Datum::Bool(of(operand) == Datum::Unknown),
            Self::And(both) => joined(both.each_ref().map(of), false),
            Self::Or(both) => joined(both.each_ref().map(of), true),
            Self::Compare(orders, both) => compared(orders, both.each_ref().map(of)),
            Self::Calculate(operator, both) => calculated(*operator, both.each_ref().map(of)),
            Self::Between(all) => {
                let [value, low, high] = all.each_ref().map(of);
                joined([[low, value], [value, high]].map(|it| compared(&[Ordering::Less, Ordering::Equal], it)), false)
            }
            Self::In(operand, texts) => of_text(operand, &|text| texts.iter().any(|it| it.as_bytes() == text)),
            Self::Like(operand, like) => of_text(operand, &|text| like.matches(&String::from_utf8_lossy(text))),
        }
    }
}

fn escape_of(term: &Term) -> Result<Option<char>, String> {
    match term {
        Term::Atom(word) if word == "no_escape" => Ok(None),
        Term::Text(text) if text.chars().count() == 1 => Ok(text.chars().next()),
        _ => Err("the ESCAPE of a LIKE is not one character".to_owned()),
    }
}

impl<'a> Datum<'a> {
    fn of(value: &'a Value) -> Self {
        match value {
            Value::Void => Self::Unknown,
            Value::Bool(is_true) => Self::Bool(*is_true),
            Value::F32(bits) => Self::Float(f32::from_bits(*bits).into()),
            Value::F64(bits) => Self::Float(f64::from_bits(*bits)),
            Value::Text(text) => Self::Text(text),
            other => other.as_i64().map_or(Self::Other, Self::Integer),
        }
    }

    const fn as_float(self) -> Option<f64> {
        match self {
            Self::Integer(number) => Some(number as f64),
            Self::Float(number) => Some(number),
            _ => None,
        }
    }
}

/// Returns `AND` or `OR` of two values. One operand that is `decisive` is enough for that result.
fn joined<'a>(both: [Datum<'_>; 2], decisive: bool) -> Datum<'a> {
    match both {
        _ if both.contains(&Datum::Bool(decisive)) => Datum::Bool(decisive),
        [Datum::Bool(_), Datum::Bool(_)] => Datum::Bool(!decisive),
        _ => Datum::Unknown,
    }
}

fn compared<'a>(orders: &[Ordering], both: [Datum<'_>; 2]) -> Datum<'a> {
    let order = match both {
        [Datum::Unknown, _] | [_, Datum::Unknown] => return Datum::Unknown,
        [Datum::Bool(left), Datum::Bool(right)] => Some(left.cmp(&right)),
        [Datum::Text(left), Datum::Text(right)] => Some(left.cmp(right)),
        [Datum::Integer(left), Datum::Integer(right)] => Some(left.cmp(&right)),
        [left, right] => left.as_float().zip(right.as_float()).and_then(|(left, right)| left.partial_cmp(&right)),
    };
    Datum::Bool(order.is_some_and(|order| orders.contains(&order)))
}

/// As in RabbitMQ, a division has a fraction also between integers, and no result wraps around.
fn calculated<'a>(operator: char, both: [Datum<'_>; 2]) -> Datum<'a> {
    let exact = match (operator, both) {
        ('+', [Datum::Integer(left), Datum::Integer(right)]) => left.checked_add(right),
        ('-', [Datum::Integer(left), Datum::Integer(right)]) => left.checked_sub(right),
        ('*', [Datum::Integer(left), Datum::Integer(right)]) => left.checked_mul(right),
        _ => None,
    };
    let [Some(left), Some(right)] = both.map(Datum::as_float) else { return Datum::Unknown };
    let rounded = match operator {
        '+' => left + right,
        '-' => left - right,
        '*' => left * right,
        _ => left / right,
    };
    exact.map_or(Datum::Float(rounded), Datum::Integer)
}
