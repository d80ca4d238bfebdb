//! Escape sequences for bytes that are hard to type: `\n` `\r` `\t` `\0` `\\` `\xFF`.
//!
//! Owns: the set of escape sequences, for formats and separators alike.

use std::str::Chars;

use bytes::Bytes;

/// An invalid escape sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum EscapeError {
    /// An unknown letter after the `\`.
    #[error("'\\{0}' is not a valid escape; the escapes are \\n \\r \\t \\0 \\\\ and \\xFF")]
    Unknown(char),
    #[error("'\\x' must be followed by two hexadecimal digits")]
    Hex,
    #[error("the format ends after '\\'; write '\\\\' for a literal backslash")]
    Unfinished,
}

/// Returns the byte that an escape sequence stands for; `chars` starts after the `\`.
pub(crate) fn escaped(chars: &mut Chars<'_>) -> Result<u8, EscapeError> {
    Ok(match chars.next().ok_or(EscapeError::Unfinished)? {
        'n' => b'\n',
        'r' => b'\r',
        't' => b'\t',
        '0' => 0,
        '\\' => b'\\',
        'x' => {
            let mut digit = || chars.next().and_then(|c| c.to_digit(16)).ok_or(EscapeError::Hex);
            let byte = digit()? * 16 + digit()?;
            u8::try_from(byte).map_err(|_| EscapeError::Hex)?
        }
        letter => return Err(EscapeError::Unknown(letter)),
    })
}

/// Parses a separator of at least one byte. A `\` that does not start an escape sequence stands for itself, so
/// `-K '\'` is valid.
pub(crate) fn parse_separator(text: &str) -> Result<Bytes, &'static str> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        let mut ahead = chars.clone();
        match (c, escaped(&mut ahead)) {
            ('\\', Ok(byte)) => {
                bytes.push(byte);
                chars = ahead;
            }
            _ => bytes.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    if bytes.is_empty() { Err("a separator must have at least one character") } else { Ok(bytes.into()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_separator_may_be_hard_to_type() {
        for (text, bytes) in [
            (r"\t", b"\t".as_slice()),
            (r"\n", b"\n"),
            (r"\0", b"\0"),
            (r"\x1f", b"\x1f"),
            (r"a\tb\\", b"a\tb\\"),
            ("\t", b"\t"),
            ("→", "→".as_bytes()),
            // A backslash that begins nothing stands for itself.
            (r"\", b"\\"),
            (r"\|", b"\\|"),
            (r"\xg", b"\\xg"),
        ] {
            assert_eq!(parse_separator(text).unwrap(), bytes);
        }
        assert_eq!(parse_separator(""), Err("a separator must have at least one character"));
    }
}
