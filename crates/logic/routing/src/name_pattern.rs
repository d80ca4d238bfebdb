//! The regular expressions of RabbitMQ's permissions, as far as they stand for a list of names and prefixes.

use std::collections::BTreeSet;

use regex_syntax::ParserBuilder;
use regex_syntax::hir::{Class, Dot, Hir, HirKind, Look};

/// The most names and prefixes of one expression. Each becomes several rules.
const NAMES_MAX: usize = 100;
const PATTERN_BYTES_MAX: usize = 16 << 10;

/// One name, or all that begin with a text. The empty prefix stands for every name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Names {
    pub text: String,
    pub is_prefix: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Token {
    Start,
    End,
    Byte(u8),
    AnyByte,
    AnyText,
}

/// The alternatives of an expression.
type Choices = Vec<Vec<Token>>;

/// Returns the names that an expression matches; `None` if it is invalid, or no list of them is exact.
#[allow(clippy::disallowed_methods, reason = "reads an administrator's text of bounded length, and compiles nothing")]
pub fn names_of(pattern: &str) -> Option<BTreeSet<Names>> {
    if pattern.is_empty() {
        return Some(BTreeSet::new());
    }
    let parser = || ParserBuilder::new().unicode(false).utf8(false).nest_limit(32).build().parse(pattern).ok();
    let choices = choices_of(&(pattern.len() <= PATTERN_BYTES_MAX).then(parser)??)?;
    let all: BTreeSet<Names> = choices.iter().map(|tokens| interpreted(tokens)).collect::<Option<_>>()?;
    // Nothing has an empty name.
    Some(all.into_iter().filter(|names| names.is_prefix || !names.text.is_empty()).collect())
}

/// Returns an expression that matches exactly these names.
pub fn pattern_of(all: &BTreeSet<Names>) -> String {
    let written = |names: &Names| {
        let text = regex_syntax::escape(&names.text).replace(r"\-", "-");
        if names.is_prefix { format!("^{text}.*") } else { format!("^{text}$") }
    };
    match all.iter().any(|names| names.is_prefix && names.text.is_empty()) {
        true => ".*".to_owned(),
        false => all.iter().map(written).collect::<Vec<_>>().join("|"),
    }
}

fn choices_of(hir: &Hir) -> Option<Choices> {
    let is_dot = |hir: &Hir| *hir == Hir::dot(Dot::AnyByteExceptLF);
    let choices: Choices = match hir.kind() {
        _ if is_dot(hir) => vec![vec![Token::AnyByte]],
        HirKind::Empty => vec![Vec::new()],
        HirKind::Literal(text) => vec![text.0.iter().copied().map(Token::Byte).collect()],
        HirKind::Look(Look::Start) => vec![vec![Token::Start]],
        HirKind::Look(Look::End) => vec![vec![Token::End]],
        HirKind::Look(_) => return None,
        HirKind::Class(class) => {
            let bytes = match class {
                Class::Bytes(bytes) => bytes.clone(),
                Class::Unicode(characters) => characters.to_byte_class()?,
            };
            bytes.iter().flat_map(|range| range.start()..=range.end()).map(|byte| vec![Token::Byte(byte)]).collect()
        }
        HirKind::Capture(group) => choices_of(&group.sub)?,
        HirKind::Repetition(repeated) => match (repeated.min, repeated.max) {
            (0, None) if is_dot(&repeated.sub) => vec![vec![Token::AnyText]],
            (1, None) if is_dot(&repeated.sub) => vec![vec![Token::AnyByte, Token::AnyText]],
            (0, Some(1)) => [vec![Vec::new()], choices_of(&repeated.sub)?].concat(),
            _ => return None,
        },
        HirKind::Alternation(parts) => parts.iter().map(choices_of).collect::<Option<Vec<_>>>()?.concat(),
        HirKind::Concat(parts) => parts.iter().try_fold(vec![Vec::new()], |heads: Choices, part| {
            let tails = choices_of(part).filter(|tails| heads.len() * tails.len() <= NAMES_MAX)?;
            Some(heads.iter().flat_map(|head| tails.iter().map(|tail| [&head[..], tail].concat())).collect())
        })?,
    };
    (choices.len() <= NAMES_MAX).then_some(choices)
}

fn interpreted(tokens: &[Token]) -> Option<Names> {
    use Token::{AnyByte, AnyText, Byte, End, Start};
    let (is_anchored, tokens) = tokens.strip_prefix(&[Start]).map_or((false, tokens), |rest| (true, rest));
    let bytes: Vec<u8> = tokens.iter().map_while(|it| if let Byte(byte) = it { Some(*byte) } else { None }).collect();
    let is_prefix = match tokens.get(bytes.len()..)? {
        [End] if is_anchored => false,
        [] | [AnyText] | [AnyText, End] if is_anchored || bytes.is_empty() => true,
        [AnyByte] | [AnyByte, AnyText] | [AnyByte, AnyText, End] if bytes.is_empty() => true,
        _ => return None,
    };
    Some(Names { text: String::from_utf8(bytes).ok()?, is_prefix })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn canonical(pattern: &str) -> Option<String> {
        names_of(pattern).map(|names| pattern_of(&names))
    }

    #[test]
    fn anchored_names_and_prefixes_are_understood() {
        for (pattern, expected) in [
            (".*", ".*"),
            ("^.+$", ".*"),
            ("", ""),
            ("^$", ""),
            ("^orders", "^orders.*"),
            (r"^(amq\.gen.*|orders|orders\.dlq)$", r"^amq\.gen.*|^orders$|^orders\.dlq$"),
            ("^a$|^b$", "^a$|^b$"),
            ("^jobs?-[12]$", "^job-1$|^job-2$|^jobs-1$|^jobs-2$"),
        ] {
            assert_eq!(canonical(pattern).as_deref(), Some(expected), "{pattern}");
            assert_eq!(canonical(expected).as_deref(), Some(expected));
        }
    }

    #[test]
    fn other_expressions_are_refused_and_not_widened() {
        for pattern in
            ["orders", "orders$", "^a.b$", "^a.+", "^.*-dlq$", r"^a\d+$", "^(?!a)", "(?i)^ordersqueue", "(", "^.$"]
        {
            assert_eq!(canonical(pattern), None, "{pattern}");
        }
    }
}
