//! Converts bytes to lines of hexadecimal digits and back, and writes fixtures in this form.

use std::path::Path;

use crate::is_update;

/// Decodes a text, ignoring all characters that are not hexadecimal digits.
///
/// # Panics
/// When the number of digits is odd.
pub fn decode(text: &str) -> Vec<u8> {
    let digits: Vec<u8> = text.chars().filter_map(|c| u8::try_from(c.to_digit(16)?).ok()).collect();
    let pairs = digits.chunks(2).map(|pair| match pair {
        [high, low] => high << 4 | low,
        _ => panic!("the number of digits is odd: {text}"),
    });
    pairs.collect()
}

/// Encodes bytes as lines of 32 bytes each.
pub fn encode(bytes: &[u8]) -> String {
    let lines = bytes.chunks(32).map(|line| line.iter().map(|byte| format!("{byte:02x}")).collect::<String>());
    lines.collect::<Vec<_>>().join("\n") + "\n"
}

/// Writes a fixture of an unreleased format if `HIGHWATER_UPDATE_SCRIPTS` is set. `folder` is the folder of the crate.
///
/// # Panics
/// When the file cannot be written.
pub fn update(folder: &str, name: &str, text: &str) {
    if is_update() {
        std::fs::write(Path::new(folder).join("tests/fixtures").join(name), text).unwrap();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_is_read() {
        let bytes: Vec<u8> = (0..=255).collect();
        assert_eq!(decode(&encode(&bytes)), bytes);
        assert_eq!(decode("0a fF\n"), [10, 255]);
    }
}
