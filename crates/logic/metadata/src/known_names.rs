//! The names that users know, in the one form in which rules are compared with them.
//!
//! Three things are escaped in that form: a `%`, a byte that is no UTF-8, and a dot that would otherwise end the name of a
//! virtual host or of a database.
//!
//! Invariants:
//! - Every `%` begins an escape, so no name can pass for another one by spelling out its escapes.
//! - A name keeps its beginning, so a rule about a prefix covers it.

use std::borrow::Cow;

use highwater_routing::topology::{DEFAULT_VHOST, RESERVED_PREFIX};

use crate::queue_names::{self, has_suffix, split_vhost};
use crate::stream_names::{
    DATABASES, EMPTY, ESCAPED_DOT, decode, escape, escape_where, split_database, split_escape, unescape,
};

/// Returns the form of a name of any bytes.
pub(crate) fn of_bytes(name: &[u8]) -> String {
    escape_where(name, |_| false)
}

/// Returns the form of the name of a queue.
pub(crate) fn of_queue(vhost: &str, queue: &str) -> String {
    let queue = of_bytes(queue.as_bytes());
    if vhost == DEFAULT_VHOST {
        return queue;
    }
    let vhost = escape_where(vhost.as_bytes(), |character| character == '.');
    format!("{RESERVED_PREFIX}{vhost}.{queue}")
}

/// Returns the form of the stored name of a stream.
pub fn of_stream(stored: &str) -> Cow<'_, str> {
    if stored == EMPTY { "".into() } else { of_rule(stored) }
}

/// Returns the form of the name of a group, if that is how a stream stores another name.
pub(crate) fn of_group(stored: &str) -> Option<String> {
    let name = unescape(stored);
    (escape(&name) == stored).then(|| of_bytes(&name))
}

/// Returns the form of the name in a rule.
pub(crate) fn of_rule(text: &str) -> Cow<'_, str> {
    if !text.contains('%') {
        return text.into();
    }
    match split_database(text, ESCAPED_DOT) {
        Some((number, rest)) if !is_other_database(number) => format!("db{number}.{}", recode(rest, of_bytes)).into(),
        _ => recode(text, of_bytes).into(),
    }
}

/// Decodes a text and encodes it in another way, apart from its escaped dots.
fn recode(text: &str, encode: fn(&[u8]) -> String) -> String {
    let part = |part: &str| if part.is_empty() { String::new() } else { encode(&decode(part)) };
    text.split(ESCAPED_DOT).map(part).collect::<Vec<_>>().join(ESCAPED_DOT)
}

/// Returns whether these digits are the way in which a name writes a database other than 0.
fn is_other_database(digits: &str) -> bool {
    !digits.starts_with('0') && digits.parse().is_ok_and(|database: u8| database < DATABASES)
}

/// Returns a known name with its own `%`, as it is shown.
pub(crate) fn plain(known: &str) -> Cow<'_, str> {
    if known.contains('%') { known.replace("%25", "%").into() } else { known.into() }
}

/// Returns the part of a known name before the first escape of a byte or a dot, if it has one.
pub(crate) fn before_escaped_byte(known: &str) -> Option<&str> {
    let (index, _) = known.match_indices('%').find(|(index, _)| !known[*index..].starts_with("%25"))?;
    Some(&known[..index])
}

/// Returns whether a rule ends with the first bytes of a character. Names are compared by whole characters.
pub(crate) fn ends_within_character(name: &str) -> bool {
    let bytes = decode(name);
    let Some(last) = bytes.utf8_chunks().last() else { return false };
    std::str::from_utf8(last.invalid()).is_err_and(|error| error.error_len().is_none())
}

/// Returns the topics that the queue and the stream with a known name would have; with `is_prefix`, how they would begin.
pub(crate) fn topics_of(known: &str, is_prefix: bool) -> [String; 2] {
    let topic = |vhost: &str, name: &str| match is_prefix {
        true => queue_names::of_vhost(vhost) + &queue_names::of_prefix(name),
        false => queue_names::of_queue(vhost, name),
    };
    let (vhost, queue) = split_vhost(known).unwrap_or((DEFAULT_VHOST, known));
    let vhost = vhost.replace(ESCAPED_DOT, ".");
    [topic(&plain(&vhost), &plain(queue)), topic(DEFAULT_VHOST, &stored_stream(known))]
}

/// Returns the stored name of the stream that a person means by a key, which is written as in a rule.
pub fn stream_of_key(key: &str) -> String {
    stored_stream(&of_rule(key))
}

/// Reverses [`of_stream`].
fn stored_stream(known: &str) -> String {
    let stored = recode(known, escape);
    match split_database(&stored, ".") {
        Some((number, rest)) if !is_other_database(number) => format!("db{number}{ESCAPED_DOT}{rest}"),
        _ => stored,
    }
}

/// Returns whether a rule escapes a character that the names which it is compared with have as it is.
pub(crate) fn has_needless_escape(name: &str) -> bool {
    let (scope, rest) = split_scope(name);
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    let has_one = |text: &str| text.split('%').skip(1).filter_map(split_escape).any(|(byte, _)| is_plain(byte));
    has_one(&scope.replace(ESCAPED_DOT, "")) || has_one(rest)
}

/// Splits a name in a rule into the part in which a dot is escaped, and the rest.
fn split_scope(name: &str) -> (&str, &str) {
    if let Some(rest) = name.strip_prefix(RESERVED_PREFIX) {
        return rest.split_once('.').unwrap_or((rest, ""));
    }
    // Only keys have a database.
    if has_suffix(name) {
        return ("", name);
    }
    split_database(name, ESCAPED_DOT).unwrap_or(("", name))
}

/// Returns whether a rule writes the virtual host `/` as it would write another one.
pub(crate) fn spells_out_default_vhost(name: &str) -> bool {
    split_vhost(name).is_some_and(|(vhost, _)| of_rule(vhost) == DEFAULT_VHOST)
}
