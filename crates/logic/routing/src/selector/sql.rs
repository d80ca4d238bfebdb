//! Reads a selector in SQL.
//!
//! Invariant: the depth of an expression is bounded, however long a row of `AND`s or `OR`s is.

use std::cmp::Ordering::{self, Equal, Greater, Less};
use std::iter::Peekable;
use std::vec::IntoIter;

use super::like::Like;
use super::subject::Field;
use super::tokens::{Token, tokens_of, unreadable};
use super::{Dialect, Expression};
use crate::table::Value;

/// The most parentheses, signs and arithmetic operators in each other.
const DEPTH_MAX: usize = 64;
const KEYWORDS: [&str; 9] = ["AND", "OR", "NOT", "BETWEEN", "LIKE", "IN", "IS", "ESCAPE", "NULL"];
const COMPARISONS: [(&str, &[Ordering]); 7] = [
    ("=", &[Equal]),
    ("<>", &[Less, Greater]),
    ("!=", &[Less, Greater]),
    ("<", &[Less]),
    ("<=", &[Less, Equal]),
    (">", &[Greater]),
    (">=", &[Greater, Equal]),
];

type Read = Result<Expression, String>;

pub(super) struct Parsed {
    pub(super) expression: Expression,
    pub(super) operands: usize,
    /// The passes of its `LIKE` patterns.
    pub(super) passes: usize,
}

pub(super) fn parse(text: &str, dialect: Dialect) -> Result<Parsed, String> {
    let tokens = tokens_of(text, dialect)?.into_iter().peekable();
    let mut parser = Parser { tokens, dialect, operands: 0, passes: 0 };
    let expression = parser.disjunction(0)?;
    if parser.tokens.peek().is_some() {
        return Err(parser.unexpected());
    }
    Ok(Parsed { expression: condition(expression)?, operands: parser.operands, passes: parser.passes })
}

/// Refuses an expression that can be neither true nor false.
fn condition(expression: Expression) -> Read {
    match expression {
        Expression::Literal(Value::Bool(_)) => Ok(expression),
        Expression::Literal(_) | Expression::Calculate(..) => Err("a value stands in place of a condition".to_owned()),
        _ => Ok(expression),
    }
}

/// Joins conditions in a balanced tree.
fn joined(mut operands: Vec<Expression>, join: fn(Box<[Expression; 2]>) -> Expression) -> Read {
    if operands.len() <= 1 {
        return operands.pop().ok_or_else(|| "a condition is missing".to_owned());
    }
    let right = operands.split_off(operands.len() / 2);
    Ok(join(Box::new([condition(joined(operands, join)?)?, condition(joined(right, join)?)?])))
}

fn deeper(depth: usize) -> Result<usize, String> {
    if depth < DEPTH_MAX { Ok(depth + 1) } else { Err(format!("it is nested more than {DEPTH_MAX} levels deep")) }
}

struct Parser<'a> {
    tokens: Peekable<IntoIter<(Token, &'a str)>>,
    dialect: Dialect,
    operands: usize,
    passes: usize,
}

impl Parser<'_> {
    fn disjunction(&mut self, depth: usize) -> Read {
        let mut operands = vec![self.conjunction(depth)?];
        while self.skip("OR") {
            operands.push(self.conjunction(depth)?);
        }
        joined(operands, Expression::Or)
    }

    fn conjunction(&mut self, depth: usize) -> Read {
        let mut operands = vec![self.negation(depth)?];
        while self.skip("AND") {
            operands.push(self.negation(depth)?);
        }
        joined(operands, Expression::And)
    }

    fn negation(&mut self, depth: usize) -> Read {
        if self.skip("NOT") {
            return Ok(Expression::Not(Box::new(condition(self.negation(deeper(depth)?)?)?)));
        }
        let left = self.sum(depth)?;
        if let Some((_, orders)) = COMPARISONS.into_iter().find(|(operator, _)| self.skip(operator)) {
            return Ok(Expression::Compare(orders, Box::new([left, self.sum(depth)?])));
        }
        let has_is = self.skip("IS");
        let is_negated = self.skip("NOT");
        let test = if has_is {
            self.expect("NULL")?;
            Expression::IsNull(Box::new(left))
        } else if self.skip("BETWEEN") {
            let low = self.sum(depth)?;
            self.expect("AND")?;
            Expression::Between(Box::new([left, low, self.sum(depth)?]))
        } else if self.skip("IN") {
            Expression::In(Box::new(left), self.list(deeper(depth)?)?)
        } else if self.skip("LIKE") {
            Expression::Like(Box::new(left), self.pattern()?)
        } else if is_negated {
            return Err(self.unexpected());
        } else {
            left
        };
        Ok(if is_negated { Expression::Not(Box::new(test)) } else { test })
    }

    fn list(&mut self, depth: usize) -> Result<Vec<Expression>, String> {
        self.expect("(")?;
        let mut items = vec![self.sum(depth)?];
        while self.skip(",") {
            items.push(self.sum(depth)?);
        }
        self.expect(")")?;
        Ok(items)
    }

    fn pattern(&mut self) -> Result<Like, String> {
        let pattern = self.string()?;
        let mut escape = None;
        if self.skip("ESCAPE") {
            escape = Some(self.string()?.parse().map_err(|_| "the ESCAPE of a LIKE is not one character")?);
        }
        let like = Like::new(&pattern, escape)?;
        self.passes += like.passes();
        Ok(like)
    }

    fn sum(&mut self, depth: usize) -> Read {
        self.calculation(depth, &['+', '-'], |parser, depth| parser.calculation(depth, &['*', '/', '%'], Self::signed))
    }

    fn calculation(&mut self, mut depth: usize, operators: &[char], operand: fn(&mut Self, usize) -> Read) -> Read {
        let mut left = operand(self, depth)?;
        while let Some(operator) = operators.iter().find(|it| self.skip(it.encode_utf8(&mut [0; 4]))) {
            depth = deeper(depth)?;
            left = Expression::Calculate(*operator, Box::new([left, operand(self, depth)?]));
        }
        Ok(left)
    }

    fn signed(&mut self, depth: usize) -> Read {
        for sign in ['+', '-'] {
            if self.skip(sign.encode_utf8(&mut [0; 4])) {
                let both = [Expression::Literal(Value::I64(0)), self.signed(deeper(depth)?)?];
                return Ok(Expression::Calculate(sign, Box::new(both)));
            }
        }
        if self.skip("(") {
            let inner = self.disjunction(deeper(depth)?)?;
            self.expect(")")?;
            return Ok(inner);
        }
        self.operand()
    }

    fn operand(&mut self) -> Read {
        self.operands += 1;
        for (word, is_true) in [("TRUE", true), ("FALSE", false)] {
            if self.skip(word) {
                return Ok(Expression::Literal(Value::Bool(is_true)));
            }
        }
        if let Some((Token::Constant(value), _)) = self.tokens.next_if(|(it, _)| matches!(it, Token::Constant(_))) {
            return Ok(Expression::Literal(value));
        }
        let name = self.name()?;
        let field = if self.dialect == Dialect::Streams && self.skip(".") {
            Field::named(Some(&name), &self.name()?, self.dialect)?
        } else if self.dialect == Dialect::Streams && name.eq_ignore_ascii_case("UTC") && self.skip("(") {
            self.expect(")")?;
            Field::Now
        } else {
            Field::named(None, &name, self.dialect)?
        };
        Ok(Expression::Field(field))
    }

    fn name(&mut self) -> Result<String, String> {
        let is_name = |(token, _): &(Token, &str)| match token {
            Token::Word(word) => !KEYWORDS.iter().any(|keyword| word.eq_ignore_ascii_case(keyword)),
            other => matches!(other, Token::Name(_)),
        };
        match self.tokens.next_if(is_name) {
            Some((Token::Word(name) | Token::Name(name), _)) => Ok(name),
            _ => Err(self.unexpected()),
        }
    }

    fn string(&mut self) -> Result<String, String> {
        match self.tokens.next_if(|(token, _)| matches!(token, Token::Constant(Value::Text(_)))) {
            Some((Token::Constant(text), _)) => Ok(text.to_string()),
            _ => Err(self.unexpected()),
        }
    }

    /// Takes a keyword or an operator if it is next.
    fn skip(&mut self, wanted: &str) -> bool {
        let is_wanted = |(token, _): &(Token, &str)| match token {
            Token::Word(word) => word.eq_ignore_ascii_case(wanted),
            Token::Operator(operator) => *operator == wanted,
            Token::Name(_) | Token::Constant(_) => false,
        };
        self.tokens.next_if(is_wanted).is_some()
    }

    fn expect(&mut self, wanted: &str) -> Result<(), String> {
        if self.skip(wanted) { Ok(()) } else { Err(format!("{}, where {wanted} is expected", self.unexpected())) }
    }

    fn unexpected(&mut self) -> String {
        self.tokens.peek().map_or_else(|| "it ends too early".to_owned(), |(_, rest)| unreadable(rest))
    }
}
