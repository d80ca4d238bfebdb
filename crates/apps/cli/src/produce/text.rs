//! Input from Windows: byte-order marks, carriage returns, UTF-16 and code pages.
//!
//! Invariant: bytes are changed only if the user asks for it. Otherwise each peculiarity is reported once.

use std::io;

use bytes::Bytes;
use highwater_types::text_file::{BYTE_ORDER_MARK, Decoder, Encoding, without_mark};
use memchr::memmem;

/// Cleans the input, or finds what cleaning would change.
#[derive(Debug)]
pub(super) struct Text {
    /// Present if the input is cleaned.
    decoder: Option<Decoder>,
    /// True if the values are lines, which have lost the `\n` of their `\r\n`.
    has_lines: bool,
    reported: Vec<&'static str>,
}

const UTF_16: &str = "seems to be in UTF-16, and is stored as it is; --clean-text converts it to UTF-8";
const UTF_32: &str = "seems to be in UTF-32, and is stored as it is; 'iconv -f UTF-32' converts it to UTF-8";
const MARK: &str = "begins with a byte-order mark, which is stored with it; --clean-text removes it";
const RETURN: &str = "has Windows line ends, and their \\r is stored with it; --clean-text removes it";
const CODE_PAGE: &str =
    "is not UTF-8, and is stored as it is; if it is text from Windows, 'iconv -f WINDOWS-1252' converts it";

impl Text {
    pub(super) fn new(cleans: bool, has_lines: bool) -> Self {
        Self { decoder: cleans.then(Decoder::default), has_lines, reported: Vec::new() }
    }

    /// Returns a piece of a file or of standard input as it is to be split. `is_last` ends that file.
    pub(super) fn decode(&mut self, piece: Bytes, is_last: bool) -> io::Result<Bytes> {
        let Some(decoder) = &mut self.decoder else { return Ok(piece) };
        let text = decoder.push(&piece, is_last)?;
        if is_last {
            *decoder = Decoder::default();
        }
        Ok(text.into())
    }

    /// Returns a value as it is to be stored; `None` if it is to be cleaned, but is not text.
    pub(super) fn clean(&self, value: Bytes) -> Option<Bytes> {
        if self.decoder.is_none() {
            return Some(value);
        }
        let text = std::str::from_utf8(without_mark(&value)).ok()?;
        Some(match self.has_lines {
            true => value.slice_ref(text.strip_suffix('\r').unwrap_or(text).as_bytes()),
            false => text.replace("\r\n", "\n").into(),
        })
    }

    /// Returns the peculiarities of a value that no earlier one had, each as the rest of a sentence about it.
    pub(super) fn warnings(&mut self, value: &[u8]) -> Vec<&'static str> {
        if self.decoder.is_some() || self.reported.iter().any(|warning| [UTF_16, UTF_32].contains(warning)) {
            return Vec::new();
        }
        let has_return =
            || if self.has_lines { value.ends_with(b"\r") } else { memmem::find(value, b"\r\n").is_some() };
        // Binary values contain these bytes by chance.
        let is_text = || !value.iter().any(|byte| *byte < b' ' && !byte.is_ascii_whitespace());
        let found = match Encoding::of(value) {
            Encoding::Utf8 => [
                value.starts_with(BYTE_ORDER_MARK).then_some(MARK),
                (!self.reported.contains(&RETURN) && has_return() && is_text()).then_some(RETURN),
                (!self.reported.contains(&CODE_PAGE) && std::str::from_utf8(value).is_err() && is_text())
                    .then_some(CODE_PAGE),
            ],
            Encoding::Utf32 => [Some(UTF_32), None, None],
            Encoding::Utf16Le | Encoding::Utf16Be => [Some(UTF_16), None, None],
        };
        let new: Vec<_> = found.into_iter().flatten().filter(|warning| !self.reported.contains(warning)).collect();
        self.reported.extend(&new);
        new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_peculiarity_is_reported_once_and_none_of_binary_values() {
        let mut text = Text::new(false, true);
        assert!(text.warnings("tea for zwölf".as_bytes()).is_empty());
        assert!(text.warnings(b"\x08\x96\x01\r").is_empty());
        assert_eq!(text.warnings(b"\xef\xbb\xbftea\r"), [MARK, RETURN]);
        assert_eq!(text.warnings(b"zw\xf6lf\r"), [CODE_PAGE]);
        assert_eq!(text.warnings(b"\xff\xfet\0"), [UTF_16]);
        assert!(Text::new(false, false).warnings(b"\x89PNG\r\n\x1a\n").is_empty());
    }
}
