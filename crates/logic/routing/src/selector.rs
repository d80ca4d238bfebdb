//! Selectors: those of JMS, and the filters of RabbitMQ's streams. They come as SQL, or from RabbitMQ's JMS client as a term
//! of Erlang.
//!
//! A missing header is unknown, as is every result that depends on it. Values of different types are never equal, nor
//! unequal. Only a selector that is true selects a message.
//!
//! Invariant: the time of an evaluation grows at most with the size of the selector times that of the headers.

mod like;
mod sql;
mod subject;
mod term;
#[cfg(test)]
mod tests;
mod tokens;

use std::cmp::Ordering;

use self::like::Like;
use self::subject::Field;
pub use self::subject::Subject;
use self::term::Term;
use crate::amqp10;
use crate::table::{Table, Value};

/// The argument of a binding that has its selector.
const ARGUMENT: &str = "rjms_erlang_selector";
/// The argument of a binding to a topic exchange that has a selector of JMS. Needs feature level 29, as does the next.
pub const JMS_SELECTOR: &str = "x-jms-selector";
/// The argument of such a binding that names a container whose messages are left out.
pub const NO_LOCAL: &str = "x-jms-no-local";
/// The most bytes of a selector in SQL.
pub const SQL_BYTES_MAX: usize = 8 << 10;
/// The most passes of one selector over the texts that its `LIKE` patterns are compared with.
const PASSES_MAX: usize = 128;
/// The length of the shortest term that names a header.
const TERM_BYTES: usize = 15;
/// A pass looks at each character, and a search only at the names.
const SEARCHES_PER_PASS: usize = 32;

/// The two forms of SQL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// Double quotes enclose a name, and some names stand for the header fields of JMS.
    Jms,
    /// Double quotes enclose a string, and a name may begin with that of a section.
    Streams,
}

#[derive(Debug, PartialEq, Eq)]
pub struct Selector {
    expression: Expression,
    /// About how many searches for a header take as long as one evaluation.
    pub(crate) searches: usize,
}

#[derive(Debug, PartialEq, Eq)]
enum Expression {
    Literal(Value),
    Field(Field),
    Not(Box<Self>),
    IsNull(Box<Self>),
    And(Box<[Self; 2]>),
    Or(Box<[Self; 2]>),
    /// True if the two values are in one of these orders.
    Compare(&'static [Ordering], Box<[Self; 2]>),
    Calculate(char, Box<[Self; 2]>),
    Between(Box<[Self; 3]>),
    In(Box<Self>, Vec<Self>),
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
    Binary(&'a [u8]),
    Uuid([u8; 16]),
    /// A value of a type that JMS does not have.
    Other,
}

impl Selector {
    /// Reads a selector in SQL.
    ///
    /// # Errors
    /// The text of the refusal.
    pub fn parse(text: &str, dialect: Dialect) -> Result<Self, String> {
        let read = || {
            if text.len() > SQL_BYTES_MAX {
                return Err(format!("it has {} bytes, and the limit is {SQL_BYTES_MAX}", text.len()));
            }
            let parsed = sql::parse(text, dialect)?;
            Self::new(parsed.expression, parsed.operands, parsed.passes)
        };
        read().map_err(|why: String| format!("invalid selector: {why}"))
    }

    /// Reads the selector in the arguments of a binding to an `x-jms-topic` exchange. The error is the text of the refusal.
    pub(crate) fn of(arguments: &Table) -> Result<Self, String> {
        let read = || {
            let text = arguments.get(ARGUMENT).and_then(Value::as_str).ok_or(format!("{ARGUMENT} is missing"))?;
            let mut passes = 0;
            let expression = Expression::of(&Term::parse(text)?, &mut passes)?;
            Self::new(expression, text.len() / TERM_BYTES, passes)
        };
        read().map_err(|why: String| format!("invalid JMS selector: {why}"))
    }

    /// Does the same for a binding to a topic exchange, which need not have one.
    pub(crate) fn of_subscription(arguments: &Table) -> Result<Option<Self>, String> {
        let text = |name| arguments.get(name).map(|value| value.as_str().ok_or(format!("{name} must be a string")));
        let selector = text(JMS_SELECTOR).transpose()?.map(|text| Self::parse(text, Dialect::Jms)).transpose()?;
        let Some(container) = text(NO_LOCAL).transpose()? else { return Ok(selector) };
        let both = [Expression::Field(Field::Origin), Expression::Literal(container.into())];
        let is_foreign = Expression::Compare(&[Ordering::Less, Ordering::Greater], Box::new(both));
        Ok(Some(match selector {
            Some(Self { expression, searches }) => {
                Self { expression: Expression::And(Box::new([is_foreign, expression])), searches: searches + 1 }
            }
            None => Self { expression: is_foreign, searches: 1 },
        }))
    }

    fn new(expression: Expression, operands: usize, passes: usize) -> Result<Self, String> {
        if passes > PASSES_MAX {
            return Err(format!("its LIKE patterns need {passes} passes over a text, and the limit is {PASSES_MAX}"));
        }
        Ok(Self { expression, searches: 1 + operands + passes * SEARCHES_PER_PASS })
    }

    pub fn matches(&self, subject: &Subject<'_>) -> bool {
        self.expression.evaluate(subject) == Datum::Bool(true)
    }

    /// Returns the effort of an evaluation for headers of this size, in the steps that routing counts.
    pub const fn steps(&self, header_bytes: usize) -> usize {
        steps_of(self.searches, header_bytes)
    }
}

/// Returns the effort of searching headers so many times.
pub(crate) const fn steps_of(searches: usize, header_bytes: usize) -> usize {
    searches.saturating_mul(20 + header_bytes / 16)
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
            ("ident", [Term::Text(name)]) => Self::Field(Field::Header(name.clone())),
            ("not", [operand]) => Self::Not(Box::new(of(operand)?)),
            ("is_null", [operand]) => Self::IsNull(Box::new(of(operand)?)),
            ("+", [operand]) => Self::Calculate('+', Box::new([of(&zero)?, of(operand)?])),
            ("-", [operand]) => Self::Calculate('-', Box::new([of(&zero)?, of(operand)?])),
            ("between", [value, low, high]) => Self::Between(Box::new([of(value)?, of(low)?, of(high)?])),
            ("in", [value, Term::List(items)]) => {
                let text = |item: &Term| match item {
                    Term::Text(text) => Some(Self::Literal(text.as_str().into())),
                    _ => None,
                };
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

    fn evaluate<'a>(&'a self, subject: &'a Subject<'_>) -> Datum<'a> {
        let of = |expression: &'a Self| expression.evaluate(subject);
        match self {
            Self::Literal(value) => Datum::of(value),
            Self::Field(field) => subject.get(field),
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
            Self::In(operand, items) => match of(operand) {
                Datum::Unknown => Datum::Unknown,
                value => {
                    let is_equal = |item| compared(&[Ordering::Equal], [value, of(item)]) == Datum::Bool(true);
                    Datum::Bool(items.iter().any(is_equal))
                }
            },
            Self::Like(operand, like) => match of(operand) {
                Datum::Unknown => Datum::Unknown,
                Datum::Text(text) => Datum::Bool(like.matches(&String::from_utf8_lossy(text))),
                _ => Datum::Bool(false),
            },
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
            Value::Bytes(bytes) => Self::Binary(bytes),
            other => other.as_i64().map_or(Self::Other, Self::Integer),
        }
    }

    fn of_amqp10(value: amqp10::Value<'a>) -> Self {
        match value {
            amqp10::Value::Null => Self::Unknown,
            amqp10::Value::Bool(is_true) => Self::Bool(is_true),
            amqp10::Value::F32(bits) => Self::Float(f32::from_bits(bits).into()),
            amqp10::Value::F64(bits) => Self::Float(f64::from_bits(bits)),
            amqp10::Value::String(text) | amqp10::Value::Symbol(text) => Self::Text(text.as_bytes()),
            amqp10::Value::Binary(bytes) => Self::Binary(bytes),
            amqp10::Value::Uuid(bytes) => Self::Uuid(bytes),
            amqp10::Value::U64(number) => number.try_into().map_or(Self::Float(number as f64), Self::Integer),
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
        [Datum::Text(left), Datum::Text(right)] | [Datum::Binary(left), Datum::Binary(right)] => Some(left.cmp(right)),
        [Datum::Uuid(left), Datum::Uuid(right)] => Some(left.cmp(&right)),
        [Datum::Uuid(left), Datum::Binary(right)] => Some(left.as_slice().cmp(right)),
        [Datum::Binary(left), Datum::Uuid(right)] => Some(left.cmp(right.as_slice())),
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
        ('%', [Datum::Integer(left), Datum::Integer(right)]) => {
            return left.checked_rem(right).map_or(Datum::Unknown, Datum::Integer);
        }
        _ => None,
    };
    let [Some(left), Some(right)] = both.map(Datum::as_float) else { return Datum::Unknown };
    let rounded = match operator {
        '+' => left + right,
        '-' => left - right,
        '*' => left * right,
        '%' => left % right,
        _ => left / right,
    };
    exact.map_or(Datum::Float(rounded), Datum::Integer)
}
