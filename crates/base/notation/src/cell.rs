//! The cells of an export as CSV, which are safe to open in a spreadsheet and can be read back exactly.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// The columns of every export. Those of dead letters follow them.
pub const HEADINGS: [&str; 6] = ["partition", "offset", "time", "key", "value", "headers"];

const BASE64: &str = "base64:";
/// Spreadsheets that split at semicolons or tabs do not see the quotes of the file, so a cell may also begin after these.
const BREAKS: [char; 4] = [';', '\t', '\r', '\n'];

/// Returns the cell for a key or a value. An empty cell means that there is none.
pub fn of_bytes(bytes: Option<&[u8]>) -> String {
    let Some(bytes) = bytes else { return String::new() };
    let is_control = |letter: char| letter.is_control() && !matches!(letter, '\t' | '\n' | '\r');
    match std::str::from_utf8(bytes) {
        Ok(text) if !text.is_empty() && !text.starts_with(BASE64) && !text.contains(is_control) => of_text(text),
        _ => format!("{BASE64}{}", STANDARD.encode(bytes)),
    }
}

/// Puts an apostrophe wherever a spreadsheet could take what follows for a formula.
pub fn of_text(text: &str) -> String {
    text.split_inclusive(BREAKS).flat_map(|part| [if is_formula(part) { "'" } else { "" }, part]).collect()
}

/// Reverses [`of_bytes`].
pub fn to_bytes(cell: &str) -> Result<Option<Vec<u8>>, String> {
    match cell.strip_prefix(BASE64) {
        Some(base64) => STANDARD.decode(base64).map(Some).map_err(|error| format!("invalid base64: {error}")),
        None => Ok((!cell.is_empty()).then(|| to_text(cell).into_bytes())),
    }
}

/// Reverses [`of_text`].
pub fn to_text(cell: &str) -> String {
    cell.split_inclusive(BREAKS)
        .map(|part| part.strip_prefix('\'').filter(|rest| is_formula(rest)).unwrap_or(part))
        .collect()
}

/// A formula behind apostrophes counts too, so that the added one can be told from those of the text.
fn is_formula(part: &str) -> bool {
    let is_passed = |letter: char| letter.is_whitespace() || letter.is_control() || matches!(letter, '"' | '\'');
    part.trim_start_matches(is_passed).starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_cell_is_a_formula() {
        for (text, written) in [
            ("=1+1", "'=1+1"),
            (" @A1", "' @A1"),
            ("\t-2", "\t'-2"),
            ("a;\"=1\n+2", "a;'\"=1\n'+2"),
            ("a=b, -c", "a=b, -c"),
        ] {
            assert_eq!(of_text(text), written);
        }
    }

    #[test]
    fn a_cell_gives_its_bytes_back() {
        let cases: [&[u8]; 8] = [b"", b"'=1", b"''-2;'a;=3", b"base64:AA==", b"\xff\0", b"a\r\n-b", b" {} ", b"'"];
        for bytes in cases.map(Some).into_iter().chain([None]) {
            assert_eq!(to_bytes(&of_bytes(bytes)).unwrap().as_deref(), bytes);
        }
    }
}
