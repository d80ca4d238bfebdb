//! Reads the words of a command: keywords, numbers and ids.

use bytes::Bytes;
use highwater_types::RecordId;

use crate::codec::{Command, integer};
use crate::error::{Error, Result};

const INVALID_ID: &str = "ERR Invalid stream ID specified as stream command argument";
/// No keyword is longer.
const KEYWORD_BYTES_MAX: usize = 24;

/// The words of a command that were not read yet.
#[derive(Clone)]
pub(crate) struct Args<'a> {
    command: &'a Command,
    next: usize,
}

impl<'a> Iterator for Args<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        self.command.word(self.next).inspect(|_| self.next += 1)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.command.word_count() - self.next, Some(self.command.word_count() - self.next))
    }
}

impl ExactSizeIterator for Args<'_> {}

impl<'a> Args<'a> {
    /// Returns the words behind the name.
    pub(crate) const fn of(command: &'a Command) -> Self {
        Self { command, next: 1 }
    }

    pub(crate) fn peek(&self) -> Option<&'a [u8]> {
        self.command.word(self.next)
    }

    pub(crate) fn word(&mut self) -> Result<&'a [u8]> {
        self.next().ok_or_else(Error::syntax)
    }

    /// Returns one of the words without copying it.
    pub(crate) fn shared(&self, word: &[u8]) -> Bytes {
        self.command.frame.slice_ref(word)
    }

    /// Takes the next word if it is this keyword.
    pub(crate) fn takes(&mut self, keyword: &str) -> bool {
        self.peek().is_some_and(|word| word.eq_ignore_ascii_case(keyword.as_bytes())) && self.next().is_some()
    }

    pub(crate) fn integer(&mut self) -> Result<i64> {
        self.integer_or("ERR value is not an integer or out of range")
    }

    pub(crate) fn integer_or(&mut self, error: &str) -> Result<i64> {
        integer(self.word()?).ok_or_else(|| error.into())
    }

    /// Takes an integer that is not negative.
    pub(crate) fn natural_or(&mut self, negative: &str) -> Result<u64> {
        u64::try_from(self.integer()?).map_err(|_| negative.into())
    }

    /// Takes the rest as ids.
    pub(crate) fn ids(self) -> Result<Vec<RecordId>> {
        self.map(id).collect()
    }

    pub(crate) fn end(&self) -> Result<()> {
        self.peek().map_or(Ok(()), |_| Err(Error::syntax()))
    }
}

/// A word in lower case, for a `match`.
pub(crate) struct Keyword([u8; KEYWORD_BYTES_MAX], usize);

impl Keyword {
    pub(crate) fn of(word: &[u8]) -> Self {
        let mut lower = [0; KEYWORD_BYTES_MAX];
        lower.iter_mut().zip(word).for_each(|(place, byte)| *place = byte.to_ascii_lowercase());
        Self(lower, word.len())
    }

    pub(crate) fn as_str(&self) -> &str {
        self.0.get(..self.1).and_then(|word| std::str::from_utf8(word).ok()).unwrap_or_default()
    }
}

/// Returns a number of things; a negative one counts as none.
pub(crate) fn amount(number: i64) -> usize {
    usize::try_from(number.max(0)).unwrap_or(usize::MAX)
}

/// Parses a part of an id.
pub(crate) fn id_part(digits: &[u8]) -> Result<u64> {
    let add = |sum: u64, digit: &u8| sum.checked_mul(10)?.checked_add(char::from(*digit).to_digit(10)?.into());
    digits.iter().try_fold(0, add).filter(|_| !digits.is_empty()).ok_or_else(|| INVALID_ID.into())
}

fn id_with(word: &[u8], sequence: u64) -> Result<RecordId> {
    let mut parts = word.splitn(2, |byte| *byte == b'-').map(id_part);
    Ok(RecordId { ms: parts.next().unwrap_or(Ok(0))?, sequence: parts.next().unwrap_or(Ok(sequence))? })
}

/// Parses an id, whose sequence number may be left out.
pub(crate) fn id(word: &[u8]) -> Result<RecordId> {
    id_with(word, 0)
}

/// Does the same where `-` and `+` stand for the lowest id and the highest.
pub(crate) fn id_or_end(word: &[u8], sequence: u64) -> Result<RecordId> {
    match word {
        b"-" => Ok(RecordId::MIN),
        b"+" => Ok(RecordId::MAX),
        _ => id_with(word, sequence),
    }
}

/// Parses the start of a range, which a parenthesis excludes.
pub(crate) fn first_id(word: &[u8]) -> Result<RecordId> {
    match word.strip_prefix(b"(") {
        Some(word) => id(word)?.next().ok_or_else(|| "ERR invalid start ID for the interval".into()),
        None => id_or_end(word, 0),
    }
}

/// Does the same for its end.
pub(crate) fn last_id(word: &[u8]) -> Result<RecordId> {
    match word.strip_prefix(b"(") {
        Some(word) => id_with(word, u64::MAX)?.previous().ok_or_else(|| "ERR invalid end ID for the interval".into()),
        None => id_or_end(word, u64::MAX),
    }
}
