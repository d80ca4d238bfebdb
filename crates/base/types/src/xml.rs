//! The characters that XML, and therefore a message of SQS, can hold.

/// Returns the first character that XML does not allow.
#[must_use]
pub fn forbidden_in(text: &str) -> Option<char> {
    // Without an early end, this loop is vectorized, which needs the optimization level of this crate.
    // U+FFFE and U+FFFF begin with 0xEF.
    if !text.bytes().fold(false, |is_found, byte| is_found | ((byte < b' ') & (byte != b'\n')) | (byte == 0xEF)) {
        return None;
    }
    text.chars().find(|it| !matches!(it, '\t' | '\n' | '\r' | ' '..='\u{FFFD}' | '\u{10000}'..))
}
