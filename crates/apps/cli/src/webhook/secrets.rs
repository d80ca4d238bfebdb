//! Reads the secret and the headers of a webhook. No error quotes them.

use std::path::Path;

use highwater_types::text_file;

use crate::error::CliError;

/// Returns the secret in a file.
pub(super) fn read_secret(path: &Path) -> Result<String, CliError> {
    Ok(read_text(path)?.trim().to_owned())
}

/// Returns the headers of the options and of the file's lines, each of which is `Name: value`.
pub(super) fn headers(given: &[String], file: Option<&Path>) -> Result<Vec<(String, String)>, CliError> {
    let text = file.map(read_text).transpose()?.unwrap_or_default();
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

/// Reads a text file, also as editors on Windows save it.
#[allow(clippy::disallowed_methods, reason = "the user's file is not part of a data directory")]
fn read_text(path: &Path) -> Result<String, CliError> {
    let unusable = |why: &dyn std::fmt::Display| CliError::Usage(format!("cannot read {}: {why}", path.display()));
    std::fs::read(path).and_then(text_file::decode).map_err(|error| unusable(&error))
}
