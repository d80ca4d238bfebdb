//! The names that the service has for keys, groups and consumers. That of a key includes its database.
//!
//! Invariant: these names are stored, so the mapping never changes.

use highwater_service::streams::{escape, split_database, unescape};

use crate::error::{Error, Result};
use crate::limits::KEY_BYTES_MAX;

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
