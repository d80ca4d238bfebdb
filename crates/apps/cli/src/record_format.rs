//! The format of a printed record: the letters of `-f`, which are the same as kcat's.
//!
//! | letters | what |
//! |---|---|
//! | `%s` `%S` | the value; its length in bytes, -1 when there is none |
//! | `%k` `%K` | the key; its length in bytes, -1 when there is none |
//! | `%h` | the headers, as `name=value,name=value` |
//! | `%t` `%p` `%o` | topic, partition, offset |
//! | `%T` | the timestamp, in milliseconds since 1970-01-01 UTC |
//! | `%%` | a percent sign |
//! | `\n` `\r` `\t` `\0` `\\` `\xFF` | newline, carriage return, tab, zero byte, backslash, any byte |
//!
//! Nothing is added at the end: a format without `\n` prints the records without a gap.

use std::io::Write as _;
use std::str::FromStr;

use highwater_client::RecordHeader;
use highwater_notation::shown::printable_lines;

use crate::escapes::{EscapeError, escaped};
use crate::record_json::{JsonBytes, Printable};

/// The letters that may follow a `%`, besides the percent sign itself.
const LETTERS: &str = "sSkKhtpoT";

/// A parsed format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RecordFormat(Vec<Piece>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Piece {
    Text(Vec<u8>),
    /// A part of the record, by its letter.
    Part(char),
}

/// An error: the text is not a valid format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RecordFormatError {
    #[error("'%{0}' is not a valid placeholder; use %s %S %k %K %h %t %p %o %T and %%")]
    UnknownLetter(char),
    #[error("the format ends after '%'; write '%%' for a percent sign")]
    Unfinished,
    /// An invalid escape sequence.
    #[error(transparent)]
    Escape(#[from] EscapeError),
}

impl Default for RecordFormat {
    /// The value and a newline.
    fn default() -> Self {
        Self(vec![Piece::Part('s'), Piece::Text(b"\n".to_vec())])
    }
}

impl FromStr for RecordFormat {
    type Err = RecordFormatError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut format = Self(Vec::new());
        let mut chars = text.chars();
        while let Some(c) = chars.next() {
            match c {
                '%' => match chars.next().ok_or(RecordFormatError::Unfinished)? {
                    '%' => format.push_text(b"%"),
                    letter if LETTERS.contains(letter) => format.0.push(Piece::Part(letter)),
                    letter => return Err(RecordFormatError::UnknownLetter(letter)),
                },
                '\\' => format.push_text(&[escaped(&mut chars)?]),
                other => format.push_text(other.encode_utf8(&mut [0; 4]).as_bytes()),
            }
        }
        Ok(format)
    }
}

impl RecordFormat {
    fn push_text(&mut self, bytes: &[u8]) {
        match self.0.last_mut() {
            Some(Piece::Text(text)) => text.extend_from_slice(bytes),
            _ => self.0.push(Piece::Text(bytes.to_vec())),
        }
    }

    /// Appends `record` to `out`. A terminal gets the control characters of the format, but not those of the record.
    pub(crate) fn print(&self, out: &mut Vec<u8>, record: &Printable<'_>, is_for_terminal: bool) {
        for piece in &self.0 {
            let start = out.len();
            match piece {
                Piece::Text(text) => out.extend_from_slice(text),
                Piece::Part('s') => out.extend_from_slice(record.value.map(|value| value.0).unwrap_or_default()),
                Piece::Part('k') => out.extend_from_slice(record.key.map(|key| key.0).unwrap_or_default()),
                Piece::Part('S') => print_length(out, record.value),
                Piece::Part('K') => print_length(out, record.key),
                Piece::Part('h') => print_headers(out, record.headers.0),
                Piece::Part('t') => out.extend_from_slice(record.topic.as_bytes()),
                Piece::Part('p') => print_number(out, record.partition),
                Piece::Part('o') => print_number(out, record.offset),
                // Only `T` is left of the letters.
                Piece::Part(_) => print_number(out, record.time.as_ms()),
            }
            if is_for_terminal && matches!(piece, Piece::Part(_)) {
                escape_from(out, start);
            }
        }
    }
}

/// Escapes whatever would act on a terminal in the bytes from `start` on.
pub(crate) fn escape_from(out: &mut Vec<u8>, start: usize) {
    let bytes = out.split_off(start);
    out.extend_from_slice(printable_lines(&String::from_utf8_lossy(&bytes)).as_bytes());
}

fn print_number(out: &mut Vec<u8>, number: impl std::fmt::Display) {
    // Writing to a vector cannot fail.
    let _ = write!(out, "{number}");
}

fn print_length(out: &mut Vec<u8>, bytes: Option<JsonBytes<&[u8]>>) {
    match bytes {
        Some(JsonBytes(bytes)) => print_number(out, bytes.len()),
        None => out.extend_from_slice(b"-1"),
    }
}

fn print_headers(out: &mut Vec<u8>, headers: &[RecordHeader]) {
    for (index, header) in headers.iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        out.extend_from_slice(header.name.as_str().as_bytes());
        if let Some(value) = &header.value {
            out.push(b'=');
            out.extend_from_slice(value);
        }
    }
}

#[cfg(test)]
mod tests {
    use highwater_client::{Bytes, Timestamp};

    use super::*;
    use crate::record_json::JsonHeaders;

    fn printed(format: &str, key: Option<&[u8]>, value: Option<&[u8]>) -> Vec<u8> {
        let headers = [
            RecordHeader { name: "a".to_owned().into(), value: Some(Bytes::from_static(b"1")) },
            RecordHeader { name: "b".to_owned().into(), value: None },
        ];
        let record = Printable {
            topic: "orders",
            partition: 3,
            offset: 41,
            time: Timestamp::from_ms(1_700_000_000_123),
            key: key.map(JsonBytes),
            value: value.map(JsonBytes),
            headers: JsonHeaders(&headers),
            decoded: Default::default(),
        };
        let mut out = Vec::new();
        format.parse::<RecordFormat>().unwrap().print(&mut out, &record, false);
        out
    }

    #[test]
    fn every_letter_has_its_meaning() {
        let all = printed("%t/%p/%o %T %k(%K)=%s(%S) %h %%", Some(b"key"), Some(b"value"));
        assert_eq!(all, b"orders/3/41 1700000000123 key(3)=value(5) a=1,b %");
        assert_eq!(printed("[%k|%K|%s|%S]", None, None), b"[|-1||-1]", "null has no bytes and no length");
        assert_eq!(printed("%K %S", Some(b""), Some(b"")), b"0 0", "empty is not null");
        assert_eq!(printed(r"%s\n\r\t\0\\\xff\xA0\x0a", None, Some(b"\xfe")), b"\xfe\n\r\t\0\\\xff\xa0\n");
        assert_eq!(printed("ä%s", None, Some(b"x")), "äx".as_bytes());
    }

    #[test]
    fn the_default_is_the_value_and_a_newline() {
        assert_eq!(r"%s\n".parse(), Ok(RecordFormat::default()));
    }

    #[test]
    fn what_is_not_known_is_refused_by_name() {
        let refused = |text: &str| text.parse::<RecordFormat>().unwrap_err();
        for (text, error) in [
            ("%q", RecordFormatError::UnknownLetter('q')),
            ("100%", RecordFormatError::Unfinished),
            (r"\q", EscapeError::Unknown('q').into()),
            ("\\", EscapeError::Unfinished.into()),
            (r"\x4", EscapeError::Hex.into()),
            (r"\xg0", EscapeError::Hex.into()),
        ] {
            assert_eq!(refused(text), error);
        }
        assert!(refused("%q").to_string().contains("%s %S"));
    }
}
