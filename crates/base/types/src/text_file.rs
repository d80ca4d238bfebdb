//! Text as editors and shells on Windows save it: with a byte-order mark, or in UTF-16.
//!
//! Every file of settings, passwords, tokens and certificates passes through here after it was read.

use std::io;

/// The byte-order mark in UTF-8.
pub const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();
/// The number of bytes that tell the encodings apart.
const START_BYTES: usize = 4;

/// The encoding of a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// UTF-8, or anything else without a mark of its own.
    Utf8,
    /// UTF-16 with the low byte first, as Windows PowerShell writes it.
    Utf16Le,
    /// UTF-16 with the high byte first.
    Utf16Be,
    /// UTF-32, which is recognized but not converted.
    Utf32,
}

impl Encoding {
    /// Recognizes the encoding by a byte-order mark, or by the zero bytes beside two ASCII characters.
    #[must_use]
    pub const fn of(text: &[u8]) -> Self {
        match text {
            [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Self::Utf32,
            [0xff, 0xfe, ..] | [b' '..=b'~', 0, b'\n' | b'\r' | b' '..=b'~', 0, ..] => Self::Utf16Le,
            [0xfe, 0xff, ..] | [0, b' '..=b'~', 0, b'\n' | b'\r' | b' '..=b'~', ..] => Self::Utf16Be,
            _ => Self::Utf8,
        }
    }

    /// Returns its name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Utf8 => "UTF-8",
            Self::Utf16Le | Self::Utf16Be => "UTF-16",
            Self::Utf32 => "UTF-32",
        }
    }
}

/// Converts UTF-16 to UTF-8 as it arrives, and passes on all other bytes. A byte-order mark stays, as one of UTF-8.
#[derive(Debug, Default)]
pub struct Decoder {
    encoding: Option<Encoding>,
    /// The start of the text until its encoding is known, and then an incomplete character.
    pending: Vec<u8>,
}

impl Decoder {
    /// Adds bytes, and returns as much of the text as is complete. With `is_last`, returns all the rest.
    ///
    /// # Errors
    /// Fails for UTF-32, and for invalid UTF-16.
    pub fn push(&mut self, bytes: &[u8], is_last: bool) -> io::Result<Vec<u8>> {
        self.pending.extend_from_slice(bytes);
        // A short first line must not wait for the second.
        let is_known = is_last || self.pending.len() >= START_BYTES || self.pending.ends_with(b"\n");
        if self.encoding.is_none() && !is_known {
            return Ok(Vec::new());
        }
        let unit = match *self.encoding.get_or_insert(Encoding::of(&self.pending)) {
            Encoding::Utf8 => return Ok(std::mem::take(&mut self.pending)),
            Encoding::Utf32 => return Err(invalid("it is in UTF-32; save it as UTF-8")),
            Encoding::Utf16Le => u16::from_le_bytes,
            Encoding::Utf16Be => u16::from_be_bytes,
        };
        let mut units: Vec<u16> = self.pending.as_chunks().0.iter().map(|pair| unit(*pair)).collect();
        // The second half of a surrogate pair is still to come.
        units.pop_if(|last| (0xd800..0xdc00).contains(last));
        self.pending.drain(..2 * units.len());
        let text = String::from_utf16(&units).ok().filter(|_| !is_last || self.pending.is_empty());
        text.map(String::into_bytes).ok_or_else(|| invalid("it begins as UTF-16, but is not valid UTF-16"))
    }
}

/// Returns bytes without the byte-order mark of UTF-8 at their start.
#[must_use]
pub fn without_mark(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(bytes)
}

/// Returns the text of a file. If its lines end in `\r` alone, they get `\n`: a parser would take them all for the
/// comment in the first one.
///
/// # Errors
/// Fails if it is neither UTF-8 nor UTF-16. The message names the line, but not its content, which may be secret.
pub fn decode(bytes: impl AsRef<[u8]>) -> io::Result<String> {
    let text = decode_exactly(bytes.as_ref())?;
    Ok(if text.contains('\n') { text } else { text.replace('\r', "\n") })
}

/// Returns the text of a file that is of no use without content.
///
/// # Errors
/// As [`decode`], and if it is blank.
pub fn decode_filled(bytes: impl AsRef<[u8]>) -> io::Result<String> {
    let text = decode(bytes)?;
    if text.trim().is_empty() {
        return Err(invalid("it is empty; check its name, and the command that wrote it"));
    }
    Ok(text)
}

fn decode_exactly(bytes: &[u8]) -> io::Result<String> {
    let bytes = Decoder::default().push(bytes, true)?;
    let bytes = without_mark(&bytes);
    std::str::from_utf8(bytes).map(str::to_owned).map_err(|error| {
        let line = 1 + bytes.iter().take(error.valid_up_to()).filter(|byte| **byte == b'\n').count();
        invalid(&format!("line {line} is not UTF-8, but perhaps in a Windows code page; save the file as UTF-8"))
    })
}

/// Returns the password in a file: its text without line breaks at the end.
///
/// # Errors
/// The same as for [`decode`].
pub fn decode_password(bytes: impl AsRef<[u8]>) -> io::Result<String> {
    Ok(decode_exactly(bytes.as_ref())?.trim_end_matches(['\r', '\n']).to_owned())
}

/// Returns a PEM file as parsers expect it. The comments between its sections may be in any encoding, and a chain that
/// was joined from several files may have a byte-order mark on any line.
#[must_use]
pub fn decode_pem(bytes: Vec<u8>) -> Vec<u8> {
    let text = Decoder::default().push(&bytes, true).unwrap_or(bytes);
    text.split_inclusive(|byte| *byte == b'\n').flat_map(without_mark).copied().collect()
}

fn invalid(message: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "Grüße 🌊\r\n";

    fn saved_forms() -> Vec<Vec<u8>> {
        let forms = |text: String| {
            let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect::<Vec<_>>();
            [utf16(u16::to_le_bytes), utf16(u16::to_be_bytes), text.clone().into_bytes()]
        };
        [forms(TEXT.to_owned()), forms(format!("\u{feff}{TEXT}"))].concat()
    }

    #[test]
    fn every_form_gives_the_same_text_in_pieces_of_any_size() {
        for saved in saved_forms() {
            assert_eq!(decode(&saved).unwrap(), TEXT);
            assert_eq!(decode_password(&saved).unwrap(), "Grüße 🌊");
            assert_eq!(decode_pem(saved.clone()), TEXT.as_bytes());
            for size in 1..saved.len() {
                let mut decoder = Decoder::default();
                let mut text: Vec<u8> =
                    saved.chunks(size).flat_map(|piece| decoder.push(piece, false).unwrap()).collect();
                text.extend(decoder.push(&[], true).unwrap());
                assert_eq!(without_mark(&text), TEXT.as_bytes(), "{saved:?} in pieces of {size}");
            }
        }
    }

    #[test]
    fn other_bytes_are_refused_with_their_cause() {
        let refused: [(&[u8], &str); 4] = [
            (b"a\nGr\xfc\xdfe", "line 2 is not UTF-8"),
            (b"\xff\xfe\0\0a\0\0\0", "UTF-32"),
            (b"\xff\xfea\0b", "not valid UTF-16"),
            (b"\xff\xfea\0\x3c\xd8", "not valid UTF-16"),
        ];
        for (bytes, words) in refused {
            assert!(decode(bytes).unwrap_err().to_string().contains(words), "{bytes:?}");
        }
    }

    #[test]
    fn a_pem_file_keeps_its_comments_and_loses_every_mark() {
        assert_eq!(decode_pem(b"\xef\xbb\xbfM\xfcller\n\xef\xbb\xbf-----\n".to_vec()), b"M\xfcller\n-----\n");
    }

    #[test]
    fn a_carriage_return_alone_ends_a_line_except_in_a_password() {
        assert_eq!(decode("# a\rb\r").unwrap(), "# a\nb\n");
        assert_eq!(decode_password("a\rb\r").unwrap(), "a\rb");
    }
}
