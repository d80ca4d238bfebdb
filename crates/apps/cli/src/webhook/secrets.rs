//! Reads the secret and the headers of a webhook. No error quotes them.

use std::path::Path;

use highwater_types::text_file;

use crate::error::CliError;
use crate::input::read_file;

/// Returns the secret in a file.
pub(super) fn read_secret(path: &Path) -> Result<String, CliError> {
    Ok(read_file(path, text_file::decode_filled)?.trim().to_owned())
}

/// Returns the headers of the options and of the file's lines, each of which is `Name: value`.
pub(super) fn headers(given: &[String], file: Option<&Path>) -> Result<Vec<(String, String)>, CliError> {
    let text = file.map(|path| read_file(path, text_file::decode_filled)).transpose()?.unwrap_or_default();
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    let mut headers: Vec<(String, String)> = Vec::new();
    for line in given.iter().map(String::as_str).chain(lines) {
        let Some((name, value)) = line.split_once(':') else {
            return Err(CliError::Usage("a header of a webhook must have the form 'Name: value'".to_owned()));
        };
        let name = name.trim().to_ascii_lowercase();
        if headers.iter().any(|(known, _)| *known == name) {
            return Err(CliError::Usage("two headers of the webhook have the same name".to_owned()));
        }
        headers.push((name, value.trim().to_owned()));
    }
    Ok(headers)
}
