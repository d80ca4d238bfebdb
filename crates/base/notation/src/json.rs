//! The JSON form of bytes and headers: a string if bytes are valid UTF-8, otherwise `{"base64":"…"}`, so that a reader can
//! tell the two apart. Also what counts as JSON.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use highwater_json::Shape;
use serde::ser::SerializeMap as _;
use serde::{Serialize, Serializer};

/// The deepest nesting of arrays and objects in a value. The value is a part of responses, and common parsers refuse a
/// whole response at 128 levels.
pub const DEPTH_MAX: usize = 100;

/// Bytes of a key, a value or a header.
#[derive(Clone, Copy, Debug)]
pub struct TextOrBase64<'a>(pub &'a [u8]);

impl Serialize for TextOrBase64<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match std::str::from_utf8(self.0) {
            Ok(text) => serializer.serialize_str(text),
            Err(_) => serializer.collect_map([("base64", STANDARD.encode(self.0))]),
        }
    }
}

/// Writes headers as an object. A name that occurs several times has a list of its values.
pub fn serialize_headers<'a, S: Serializer>(
    headers: impl Iterator<Item = (&'a str, Option<&'a [u8]>)> + Clone,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    if are_few_and_distinct(headers.clone().map(|(name, _)| name)) {
        return serializer.collect_map(headers.map(|(name, value)| (name, value.map(TextOrBase64))));
    }
    let mut by_name = BTreeMap::<&str, Vec<_>>::new();
    for (name, value) in headers.clone() {
        by_name.entry(name).or_default().push(value.map(TextOrBase64));
    }
    let mut map = serializer.serialize_map(None)?;
    for (name, _) in headers {
        let Some(values) = by_name.remove(name) else { continue };
        match values.as_slice() {
            [value] => map.serialize_entry(name, value)?,
            values => map.serialize_entry(name, values)?,
        }
    }
    map.end()
}

/// Recognizes the usual headers without allocating. To compare each pair of many names would take too long.
fn are_few_and_distinct<'a>(names: impl Iterator<Item = &'a str> + Clone) -> bool {
    const FEW: usize = 32;
    let is_new = |index, name| names.clone().take(index).all(|earlier| earlier != name);
    names.clone().enumerate().all(|(index, name)| index < FEW && is_new(index, name))
}

/// Returns a media type in lower case, without its parameters.
pub fn essence(content_type: &str) -> String {
    content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase()
}

/// Returns whether a media type is one of JSON.
pub fn is_json(content_type: &str) -> bool {
    let essence = essence(content_type);
    essence == "application/json" || essence.ends_with("+json")
}

/// Checks that valid JSON is nested no deeper than [`DEPTH_MAX`].
pub fn check_depth(json: &[u8]) -> Result<(), String> {
    if json.len() <= 2 * DEPTH_MAX {
        return Ok(());
    }
    let deepest = Shape::of(json).depth;
    match deepest <= DEPTH_MAX {
        true => Ok(()),
        false => {
            Err(format!("JSON with {deepest} levels of nesting exceeds the limit of {DEPTH_MAX}; send it as text"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_keep_their_order_and_a_repeated_name_has_a_list() {
        let written = |names: &[&str]| {
            let mut json = Vec::new();
            let headers = names.iter().map(|name| (*name, None));
            serialize_headers(headers, &mut serde_json::Serializer::new(&mut json)).unwrap();
            String::from_utf8(json).unwrap()
        };
        assert_eq!(written(&[]), "{}");
        assert_eq!(written(&["b", "a"]), r#"{"b":null,"a":null}"#);
        assert_eq!(written(&["b", "a", "b"]), r#"{"b":[null,null],"a":null}"#);
        let many: Vec<_> = (0..=40).map(|number| (number % 40).to_string()).collect();
        let many: Vec<_> = many.iter().map(String::as_str).collect();
        assert!(written(&many).starts_with(r#"{"0":[null,null],"1":null,"2":null,"#));
    }

    #[test]
    fn only_brackets_outside_of_strings_are_levels() {
        let nested = |depth: usize| format!(r#"{}"\"[[\\"{}"#, "[".repeat(depth), "]".repeat(depth));
        assert_eq!(check_depth(nested(DEPTH_MAX).as_bytes()), Ok(()));
        assert!(check_depth(nested(DEPTH_MAX + 1).as_bytes()).unwrap_err().contains("101 levels"));
    }
}
