//! The JSON form of bytes and headers: a string if bytes are valid UTF-8, otherwise `{"base64":"…"}`, so that a reader can
//! tell the two apart.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::ser::SerializeMap as _;
use serde::{Serialize, Serializer};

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
    let mut map = serializer.serialize_map(None)?;
    for (index, (name, _)) in headers.clone().enumerate() {
        if headers.clone().take(index).any(|(earlier, _)| earlier == name) {
            continue;
        }
        let same = headers.clone().filter(|(other, _)| *other == name);
        match same.map(|(_, value)| value.map(TextOrBase64)).collect::<Vec<_>>().as_slice() {
            [value] => map.serialize_entry(name, value)?,
            values => map.serialize_entry(name, values)?,
        }
    }
    map.end()
}
