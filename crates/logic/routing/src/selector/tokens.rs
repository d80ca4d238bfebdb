//! Splits a selector in SQL into its words, constants and operators.

use super::Dialect;
use crate::table::Value;

/// The longer of two operators with the same beginning comes first.
const OPERATORS: [&str; 16] = ["<>", "<=", ">=", "!=", "=", "<", ">", "+", "-", "*", "/", "%", "(", ")", ",", "."];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Token {
    /// A keyword or a name.
    Word(String),
    /// A name in quotes or brackets.
    Name(String),
    Constant(Value),
    Operator(&'static str),
}

/// Returns the tokens, each with the text from its start on.
pub(super) fn tokens_of(text: &str, dialect: Dialect) -> Result<Vec<(Token, &str)>, String> {
    let mut tokens = Vec::new();
    let mut rest = text.trim_start();
    while let Some(first) = rest.chars().next() {
        let start = rest;
        let is_fraction = first == '.' && rest.chars().nth(1).is_some_and(|second| second.is_ascii_digit());
        let token = match first {
            '"' if dialect == Dialect::Jms => Token::Name(take_quoted(&mut rest, '"')?),
            '[' if dialect == Dialect::Streams => Token::Name(take_quoted(&mut rest, ']')?),
            '\'' | '"' => Token::Constant(take_quoted(&mut rest, first)?.as_str().into()),
            _ if first.is_ascii_digit() || is_fraction => {
                Token::Constant(take_number(&mut rest, dialect).ok_or_else(|| unreadable(start))?)
            }
            _ if is_in_word(first) => Token::Word(take_while(&mut rest, is_in_word).to_owned()),
            _ => {
                let operator = OPERATORS.into_iter().find(|it| rest.starts_with(it)).ok_or_else(|| unreadable(rest))?;
                rest = rest.strip_prefix(operator).unwrap_or_default();
                Token::Operator(operator)
            }
        };
        tokens.push((token, start));
        rest = rest.trim_start();
    }
    Ok(tokens)
}

pub(super) fn unreadable(rest: &str) -> String {
    format!("it cannot be read at {:?}", rest.chars().take(20).collect::<String>())
}

fn is_in_word(character: char) -> bool {
    character.is_alphanumeric() || character == '_' || character == '$'
}

fn take_while<'a>(rest: &mut &'a str, mut belongs: impl FnMut(char) -> bool) -> &'a str {
    let (taken, after) = rest.split_at(rest.find(|character| !belongs(character)).unwrap_or(rest.len()));
    *rest = after;
    taken
}

/// Takes the text from an opening to a closing character. Within it, a doubled closing character stands for one.
fn take_quoted(rest: &mut &str, closing: char) -> Result<String, String> {
    let mut text = String::new();
    let mut characters = rest.chars();
    characters.next();
    while let Some(character) = characters.next() {
        let is_doubled = characters.as_str().starts_with(character);
        if character == closing && !is_doubled {
            *rest = characters.as_str();
            return Ok(text);
        }
        if is_doubled && (character == closing || (character, closing) == ('[', ']')) {
            characters.next();
        }
        text.push(character);
    }
    Err(format!("a closing {closing} is missing"))
}

fn take_number(rest: &mut &str, dialect: Dialect) -> Option<Value> {
    let is_hexadecimal = rest.starts_with("0x") || rest.starts_with("0X");
    let mut previous = ' ';
    let word = take_while(rest, |character| {
        let is_sign = "+-".contains(character) && "eE".contains(previous) && !is_hexadecimal;
        previous = character;
        character.is_ascii_alphanumeric() || character == '.' || is_sign
    });
    let integer = word.strip_suffix(['l', 'L']).unwrap_or(word);
    if is_hexadecimal && dialect == Dialect::Streams {
        let byte = |pair| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok();
        let digits = word.as_bytes().get(2..).filter(|digits| digits.len() % 2 == 0)?;
        return digits.chunks(2).map(byte).collect::<Option<_>>().map(Value::Bytes);
    }
    // JMS has the literals of Java.
    if is_hexadecimal {
        return u64::from_str_radix(integer.get(2..)?, 16).ok().map(|bits| Value::I64(bits.cast_signed()));
    }
    let radix = if dialect == Dialect::Jms && integer.starts_with('0') { 8 } else { 10 };
    if let Ok(number) = i64::from_str_radix(integer, radix) {
        return Some(Value::I64(number));
    }
    let number: f64 = match word.strip_suffix(['f', 'F']) {
        Some(digits) => digits.parse::<f32>().ok()?.into(),
        None => word.strip_suffix(['d', 'D']).unwrap_or(word).parse().ok()?,
    };
    Some(Value::F64(number.to_bits()))
}
