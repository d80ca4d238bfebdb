//! The names that the service has for keys, groups and consumers. That of a key includes its database.
//!
//! Invariant: these names are stored, so the mapping never changes.

use highwater_service::streams::{escape, split_database, unescape};

use crate::error::{Error, Result};
use crate::limits::{DATABASES, KEY_BYTES_MAX};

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

/// Splits the name of a stream into its database and its escaped key. A name that an operator has chosen may have no database.
fn split(name: &str) -> Option<(i64, &str)> {
    let Some((digits, rest)) = split_database(name, ".") else { return Some((0, name)) };
    let database = digits.parse().ok()?;
    (!digits.starts_with('0') && database < DATABASES).then_some((database, rest))
}

/// Returns the database of a stream.
pub(crate) fn database_of(name: &str) -> Option<i64> {
    split(name).map(|(database, _)| database)
}

/// Returns the key of a stream, if it is in this database.
pub(crate) fn key_of(database: i64, name: &str) -> Option<Vec<u8>> {
    let (its_database, key) = split(name)?;
    (its_database == database).then(|| unescape(key))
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
