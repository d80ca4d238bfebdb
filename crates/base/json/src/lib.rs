//! Reads JSON that a client has written, in a request or in a stored record.
//!
//! A tree can take a hundred times the memory of its text. So [`read`] measures a text before it builds anything, and a
//! [`View`] looks into a text of any size without a tree. The reasons are in `docs/adr/176`.

mod shape;
mod view;

use serde::Deserialize;
use serde::de::{DeserializeSeed, Error as _, IgnoredAny};
use serde_json::value::RawValue;
use serde_json::{Error, Result};

pub use shape::Shape;
pub use view::View;

/// The most memory of a tree, apart from its texts. It is enough for 40,000 small objects.
pub const TREE_BYTES_MAX: usize = 32 << 20;
/// Enough for any text of 1 MiB, and for a usual one of 8 MiB.
const LARGE_TREE_BYTES_MAX: usize = 160 << 20;

/// Reads a text. A request that keeps the result while it waits first takes [`Shape::tree_bytes`] from its user's budget.
///
/// # Errors
/// When the text is not JSON of this type, or its tree would exceed [`TREE_BYTES_MAX`].
pub fn read<'a, T: Deserialize<'a>>(json: &'a (impl AsRef<[u8]> + ?Sized)) -> Result<T> {
    read_within(json.as_ref(), TREE_BYTES_MAX)
}

/// Does the same with five times the limit, for work of which a user can do only a little at a time.
///
/// # Errors
/// As for [`read`].
pub fn read_large<'a, T: Deserialize<'a>>(json: &'a (impl AsRef<[u8]> + ?Sized)) -> Result<T> {
    read_within(json.as_ref(), LARGE_TREE_BYTES_MAX)
}

/// Reads a text whose type is only known at run time, within the limit of [`read`].
///
/// # Errors
/// As for [`read`].
pub fn read_as<'a, S: DeserializeSeed<'a>>(kind: S, json: &'a [u8]) -> Result<S::Value> {
    check_tree(json, TREE_BYTES_MAX)?;
    let mut reader = serde_json::Deserializer::from_slice(json);
    let value = kind.deserialize(&mut reader)?;
    reader.end().map(|()| value)
}

fn read_within<'a, T: Deserialize<'a>>(json: &'a [u8], bytes_max: usize) -> Result<T> {
    check_tree(json, bytes_max)?;
    serde_json::from_slice(json)
}

fn check_tree(json: &[u8], bytes_max: usize) -> Result<()> {
    if json.len() > bytes_max / shape::GROWTH_MAX && Shape::of(json).tree_bytes > bytes_max {
        let mib = bytes_max >> 20;
        return Err(Error::custom(format!(
            "it has so many values that they would take more than {mib} MiB; send fewer"
        )));
    }
    Ok(())
}

/// Checks the syntax of a text of any size.
///
/// # Errors
/// When it is not JSON.
pub fn check(json: &[u8]) -> Result<()> {
    serde_json::from_slice::<IgnoredAny>(json).map(drop)
}

/// Does the same, and returns the text as a value that an answer can include.
///
/// # Errors
/// When it is not JSON.
pub fn raw(json: &str) -> Result<&RawValue> {
    serde_json::from_str(json)
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn the_limit_is_on_the_tree_and_not_on_the_text() {
        let list = |item: &str, count| format!("[{}0]", format!("{item},").repeat(count));
        assert!(read::<Value>(&list(r#"{"a":0}"#, 40_000)).is_ok());
        for dense in [list(r#"{"a":0}"#, 60_000), list("0", 600_000), list("[0]", 200_000)] {
            assert!(read::<Value>(&dense).unwrap_err().to_string().contains("32 MiB"));
            assert!(check(dense.as_bytes()).is_ok());
            assert!(read::<Value>(&Value::from(dense).to_string()).is_ok());
        }
    }

    #[test]
    fn the_densest_mebibyte_is_within_the_large_limit() {
        let nested = format!("{}0{}", r#"{"":"#.repeat(120), "}".repeat(120));
        assert!(Shape::of(nested.as_bytes()).tree_bytes <= nested.len() * shape::GROWTH_MAX);
        const { assert!(shape::GROWTH_MAX << 20 <= LARGE_TREE_BYTES_MAX) }
    }
}
