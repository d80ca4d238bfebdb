//! Encodes answers in the version of RESP that the connection speaks.

use highwater_runtime::admission::BytePermit;
use highwater_types::RecordId;

use crate::error::Error;

/// A small entry fits into this, so that its buffer need not grow several times.
const USUAL_ENTRY_BYTES: usize = 256;

/// Answers that the connection has not been given yet.
#[derive(Debug, Default)]
pub(crate) struct Reply {
    pub(crate) bytes: Vec<u8>,
    /// They cover the entries among the answers.
    pub(crate) permits: Vec<BytePermit>,
    pub(crate) is_resp3: bool,
}

/// Returns the digits of a number, which end the buffer.
fn digits(mut number: u64, buffer: &mut [u8; 20]) -> &[u8] {
    let mut count = 0;
    for place in buffer.iter_mut().rev() {
        (*place, number, count) = (b'0' + u8::try_from(number % 10).unwrap_or(0), number / 10, count + 1);
        if number == 0 {
            break;
        }
    }
    buffer.split_at(buffer.len() - count).1
}

impl Reply {
    /// Returns an empty reply for entries, whose number has to be written before them.
    pub(crate) fn new_part(&self) -> Self {
        Self { bytes: Vec::with_capacity(USUAL_ENTRY_BYTES), permits: Vec::new(), is_resp3: self.is_resp3 }
    }

    fn line(&mut self, marker: u8, parts: &[&[u8]]) -> &mut Self {
        self.bytes.push(marker);
        parts.iter().for_each(|part| self.bytes.extend_from_slice(part));
        self.bytes.extend_from_slice(b"\r\n");
        self
    }

    fn head(&mut self, marker: u8, count: usize) -> &mut Self {
        self.line(marker, &[digits(count as u64, &mut [0; 20])])
    }

    fn string(&mut self, marker: u8, parts: &[&[u8]]) -> &mut Self {
        self.head(marker, parts.iter().map(|part| part.len()).sum());
        parts.iter().for_each(|part| self.bytes.extend_from_slice(part));
        self.bytes.extend_from_slice(b"\r\n");
        self
    }

    pub(crate) fn status(&mut self, text: &str) -> &mut Self {
        self.line(b'+', &[text.as_bytes()])
    }

    pub(crate) fn ok(&mut self) -> &mut Self {
        self.status("OK")
    }

    /// The text may repeat a client's words, whose line breaks would end it early.
    pub(crate) fn error(&mut self, error: &Error) -> &mut Self {
        self.line(b'-', &[error.text.replace(['\r', '\n'], " ").as_bytes()])
    }

    pub(crate) fn integer(&mut self, number: impl TryInto<i64>) -> &mut Self {
        let number = number.try_into().unwrap_or(i64::MAX);
        self.line(b':', &[if number < 0 { b"-" } else { b"" }, digits(number.unsigned_abs(), &mut [0; 20])])
    }

    pub(crate) fn bulk(&mut self, bytes: impl AsRef<[u8]>) -> &mut Self {
        self.string(b'$', &[bytes.as_ref()])
    }

    /// Writes a text of several lines, which a terminal shows as it is.
    pub(crate) fn text(&mut self, text: &str) -> &mut Self {
        if self.is_resp3 { self.string(b'=', &[b"txt:", text.as_bytes()]) } else { self.bulk(text) }
    }

    pub(crate) fn double(&mut self, number: f64) -> &mut Self {
        let text = double_text(number);
        if self.is_resp3 { self.line(b',', &[text.as_bytes()]) } else { self.bulk(text) }
    }

    pub(crate) fn id(&mut self, id: RecordId) -> &mut Self {
        self.string(b'$', &[digits(id.ms, &mut [0; 20]), b"-", digits(id.sequence, &mut [0; 20])])
    }

    pub(crate) fn null(&mut self) -> &mut Self {
        if self.is_resp3 { self.line(b'_', &[]) } else { self.line(b'$', &[b"-1"]) }
    }

    pub(crate) fn null_array(&mut self) -> &mut Self {
        if self.is_resp3 { self.null() } else { self.line(b'*', &[b"-1"]) }
    }

    pub(crate) fn optional<T>(&mut self, value: Option<T>, write: impl FnOnce(&mut Self, T) -> &mut Self) -> &mut Self {
        match value {
            Some(value) => write(self, value),
            None => self.null(),
        }
    }

    /// Begins an array of so many elements.
    pub(crate) fn array(&mut self, count: usize) -> &mut Self {
        self.head(b'*', count)
    }

    /// Writes a whole array.
    pub(crate) fn list<T>(
        &mut self,
        items: &[T],
        mut write: impl for<'a> FnMut(&'a mut Self, &T) -> &'a mut Self,
    ) -> &mut Self {
        items.iter().fold(self.array(items.len()), |reply, item| write(reply, item))
    }

    /// Begins a map of so many pairs.
    pub(crate) fn map(&mut self, count: usize) -> &mut Self {
        if self.is_resp3 { self.head(b'%', count) } else { self.array(2 * count) }
    }

    /// Begins a message that no command has asked for.
    pub(crate) fn push(&mut self, count: usize) -> &mut Self {
        self.head(if self.is_resp3 { b'>' } else { b'*' }, count)
    }
}

/// Writes a number as Redis does, which decides by the place of its last digit whether it gets an exponent.
fn double_text(number: f64) -> String {
    const EXACT_INTEGER_MAX: f64 = (1_u64 << 62) as f64;
    if number.fract() == 0.0 && number.abs() <= EXACT_INTEGER_MAX {
        return format!("{number:.0}");
    }
    let scientific = format!("{number:e}");
    // Infinity has no exponent.
    let Some((mantissa, exponent)) = scientific.split_once('e') else { return scientific };
    let exponent: i64 = exponent.parse().unwrap_or_default();
    let decimals = mantissa.split_once('.').map_or(0, |(_, decimals)| decimals.len());
    let last_place = exponent.saturating_sub_unsigned(decimals as u64);
    if (-6..=7).contains(&last_place) || exponent.abs() <= 3 {
        return number.to_string();
    }
    format!("{mantissa}e{exponent:+}")
}
