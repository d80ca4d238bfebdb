//! The names of streams, their groups and their consumers. Clients may use any bytes, and a stored name is text without
//! spaces. Other bytes are written as in a URL.
//!
//! Invariant: these names are stored, so the mapping never changes.

use std::fmt::Write as _;

/// The number of databases in which streams can have their keys.
pub const DATABASES: u8 = 16;
/// Stands for the empty name.
pub(crate) const EMPTY: &str = "%";
/// A dot that does not end the name of a virtual host or of a database.
pub(crate) const ESCAPED_DOT: &str = "%2E";

/// Returns the text for a name.
pub fn escape(name: &[u8]) -> String {
    if name.is_empty() {
        return EMPTY.to_owned();
    }
    escape_where(name, |character| character.is_control() || character.is_whitespace())
}

/// Escapes each `%`, the bytes that are no UTF-8, and the selected characters.
pub(crate) fn escape_where(name: &[u8], is_selected: impl Fn(char) -> bool) -> String {
    let mut text = String::with_capacity(name.len());
    let encode = |bytes: &[u8], text: &mut String| bytes.iter().for_each(|byte| _ = write!(text, "%{byte:02X}"));
    for chunk in name.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character == '%' || is_selected(character) {
                true => encode(character.encode_utf8(&mut [0; 4]).as_bytes(), &mut text),
                false => text.push(character),
            }
        }
        encode(chunk.invalid(), &mut text);
    }
    text
}

/// Reverses [`escape`]. Other texts, such as the names that clients of other protocols give to groups, stay as they are.
pub fn unescape(text: &str) -> Vec<u8> {
    if text == EMPTY { Vec::new() } else { decode(text) }
}

/// Replaces each escape by its byte. Any other `%` stands for itself.
pub(crate) fn decode(text: &str) -> Vec<u8> {
    let mut parts = text.split('%');
    let mut name = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let (byte, rest) = split_escape(part).unwrap_or((b'%', part));
        name.push(byte);
        name.extend(rest.bytes());
    }
    name
}

/// Splits the text behind a `%` into the byte that its digits stand for, and the rest.
pub(crate) fn split_escape(text: &str) -> Option<(u8, &str)> {
    let (digits, rest) = text.split_at_checked(2)?;
    // Rust would read "+1" as a number too.
    if digits.starts_with('+') {
        return None;
    }
    let byte = u8::from_str_radix(digits, 16).ok()?;
    Some((byte, rest))
}

/// Splits a name that begins with `db`, digits and `dot` into the digits and the rest. The dot is plain in the name of a
/// key outside database 0. It is escaped where a key of database 0 merely begins like such a name.
pub fn split_database<'a>(name: &'a str, dot: &str) -> Option<(&'a str, &'a str)> {
    let (number, rest) = name.strip_prefix("db")?.split_once(dot)?;
    let is_number = !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then_some((number, rest))
}
