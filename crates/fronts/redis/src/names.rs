//! Keys, groups and consumers may be any bytes, and the service takes text without spaces. Other bytes are written as in a URL.
//!
//! Invariant: these names are stored, so the mapping never changes.

use std::fmt::Write as _;

use highwater_service::streams::split_database;

use crate::error::{Error, Result};
use crate::limits::KEY_BYTES_MAX;

/// Stands for the empty name.
const EMPTY: &str = "%";

/// Returns the text for a name.
pub(crate) fn escape(name: &[u8]) -> String {
    let mut text = String::with_capacity(name.len());
    let encode = |bytes: &[u8], text: &mut String| bytes.iter().for_each(|byte| _ = write!(text, "%{byte:02X}"));
    for chunk in name.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character == '%' || character.is_control() || character.is_whitespace() {
                true => encode(character.encode_utf8(&mut [0; 4]).as_bytes(), &mut text),
                false => text.push(character),
            }
        }
        encode(chunk.invalid(), &mut text);
    }
    if text.is_empty() { EMPTY.to_owned() } else { text }
}

/// Reverses [`escape`]. Other texts, such as the names that clients of other protocols give to groups, stay as they are.
pub(crate) fn unescape(text: &str) -> Vec<u8> {
    let (mut name, mut rest) = (Vec::new(), if text == EMPTY { &[] } else { text.as_bytes() });
    while let Some(&byte) = rest.split_off_first() {
        let code = rest
            .get(..2)
            .filter(|_| byte == b'%')
            .and_then(|hex| u8::from_str_radix(std::str::from_utf8(hex).ok()?, 16).ok());
        name.push(code.and_then(|code| rest.split_off(..2).map(|_| code)).unwrap_or(byte));
    }
    name
}

/// Returns the text for the name of a key, a group or a consumer, which is up to three times as long.
pub(crate) fn checked(what: &str, name: &[u8]) -> Result<String> {
    if name.len() > KEY_BYTES_MAX {
        return Err(Error::new(format!(
            "ERR the {what} has {} bytes, and no name may exceed {KEY_BYTES_MAX}",
            name.len()
        )));
    }
    Ok(escape(name))
}

/// Returns the name of the stream for a key.
pub(crate) fn of_key(database: i64, key: &[u8]) -> Result<String> {
    let name = checked("key", key)?;
    Ok(match (database, split_database(&name, ".")) {
        (0, None) => name,
        (0, Some((number, rest))) => format!("db{number}%2E{rest}"),
        _ => format!("db{database}.{name}"),
    })
}

/// Returns the key of a stream, if it is in this database.
pub(crate) fn key_of(database: i64, name: &str) -> Option<Vec<u8>> {
    match split_database(name, ".") {
        Some((number, rest)) => (database > 0 && number == database.to_string()).then(|| unescape(rest)),
        None => (database == 0).then(|| unescape(name)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_has_a_name_of_its_own() {
        let cases: [(i64, &[u8], &str); 6] = [
            (0, "orders:{eu}/é".as_bytes(), "orders:{eu}/é"),
            (0, b"a b%\n\xff", "a%20b%25%0A%FF"),
            (0, b"", "%"),
            (0, b"db1.x", "db1%2Ex"),
            (1, b"x", "db1.x"),
            (2, b"db1.x", "db2.db1.x"),
        ];
        for (database, key, name) in cases {
            assert_eq!(of_key(database, key).unwrap(), name);
            assert_eq!(
                Vec::from_iter((0..3).filter_map(|it| Some((it, key_of(it, name)?)))),
                [(database, key.to_vec())]
            );
        }
    }
}
