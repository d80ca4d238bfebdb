//! Reads queries and forms. Unlike those of axum, these refusals are problems that name the field.

use percent_encoding::percent_decode;
use serde::de::DeserializeOwned;

use crate::problem::{Problem, Result};

/// Reads a query, or the body of a form.
pub fn parse_form<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    // The parser would put the replacement character in the place of such bytes.
    if let Some(field) = bytes.split(|byte| *byte == b'&').find(|field| percent_decode(field).decode_utf8().is_err()) {
        let name = field.split(|byte| *byte == b'=').next().unwrap_or_default().escape_ascii();
        return Err(Problem::invalid(format!(
            "{name} is not percent-encoded UTF-8; a batch takes other bytes in keys and headers as {{\"base64\":\"…\"}}"
        )));
    }
    let fields = serde_html_form::Deserializer::from_bytes(bytes);
    serde_path_to_error::deserialize(fields).map_err(|error| Problem::invalid(error.to_string()))
}
