//! The encoding of domain types as Protocol Buffers, without a second struct for each type.
//!
//! A type lists the numbers of its fields once, next to its definition:
//!
//! ```
//! # use highwater_types::{NodeId, Timestamp, codes, message, oneof, wire};
//! # #[derive(Debug, PartialEq)]
//! struct Lock { owner: NodeId, since: Timestamp, kind: Kind }
//! message! { Lock { owner = 1, since = 2, kind = 3 } }
//!
//! # #[derive(Debug, PartialEq)]
//! enum Kind { Shared, Exclusive }
//! codes! { Kind { Shared = 0, Exclusive = 1 } }
//!
//! # #[derive(Debug, PartialEq)]
//! enum Event { Locked(Lock), Moved { from: NodeId, to: NodeId }, Unlocked }
//! oneof! { Event { Locked(lock) = 1, Moved { from = 1, to = 2 } = 2, Unlocked {} = 3 } }
//! # let moved = Event::Moved { from: NodeId::new(7), to: NodeId::new(8) };
//! # assert_eq!(wire::encode(1, &moved)[..], [1, 0x12, 4, 0x08, 7, 0x10, 8]);
//! # assert_eq!(wire::decode(1, &[1, 0x12, 4, 0x08, 7, 0x10, 8]), Ok(moved));
//! ```
//!
//! Owns: the three macros; [`Value`], the encoding of one value; [`Field`], which also covers optional values, lists and
//! maps; and the byte of format in front of all data ([`encode`], [`decode`]).
//!
//! Invariants:
//! - The number of a field is never reused, and its type never changes.
//! - A zero, an empty text and an empty list are omitted, and a missing field reads as one of them.
//! - A field with an unknown number is skipped. An unknown variant of an enum is refused.

mod error;
mod macros;
#[cfg(test)]
mod tests;
mod values;

use bytes::Bytes;

pub use error::{DecodeError, malformed};

/// One value: a number, a text, bytes, or a message.
pub trait Value: Sized {
    /// Whether the value is encoded as a number. The numbers of a list share one field.
    const IS_NUMBER: bool = false;

    /// Appends the value: a number with [`put_number`], anything else as bytes without their length.
    fn encode(&self, out: &mut Vec<u8>);

    /// Decodes the value.
    ///
    /// # Errors
    /// When it is not a value of this type.
    fn decode(raw: Raw<'_>) -> Result<Self, DecodeError>;
}

/// The content of a message under one number: a value, an optional value, a list, or a map.
pub trait Field: Sized {
    /// Appends the field.
    fn write(&self, number: u32, out: &mut Vec<u8>);

    /// Reads the field.
    ///
    /// # Errors
    /// When its content does not have this type.
    fn read(fields: &Fields<'_>, number: u32) -> Result<Self, DecodeError>;
}

/// An encoded value.
#[derive(Clone, Copy, Debug)]
pub enum Raw<'a> {
    /// The field is missing: its value is zero, or has no bytes.
    Missing,
    /// A number.
    Number(u64),
    /// A text, a message, or a list of numbers.
    Bytes(&'a [u8]),
    /// A number of fixed size. No type has such a field.
    Fixed,
}

impl<'a> Raw<'a> {
    /// Returns the value of a number.
    ///
    /// # Errors
    /// When the value is not a number.
    pub fn number(self) -> Result<u64, DecodeError> {
        match self {
            Self::Missing => Ok(0),
            Self::Number(number) => Ok(number),
            Self::Bytes(_) | Self::Fixed => Err(malformed("a field does not have a number")),
        }
    }

    /// Returns the bytes of a text, a message, or a list of numbers.
    ///
    /// # Errors
    /// When the value has another type.
    pub fn bytes(self) -> Result<&'a [u8], DecodeError> {
        match self {
            Self::Missing => Ok(&[]),
            Self::Bytes(bytes) => Ok(bytes),
            Self::Number(_) | Self::Fixed => Err(malformed("a field has a number instead of bytes")),
        }
    }

    /// Returns a text.
    ///
    /// # Errors
    /// When the value is not a text in UTF-8.
    pub fn text(self) -> Result<&'a str, DecodeError> {
        std::str::from_utf8(self.bytes()?).map_err(malformed)
    }
}

/// The fields of one message.
#[derive(Debug)]
pub struct Fields<'a> {
    message: &'a [u8],
    fields: Vec<(u32, Raw<'a>)>,
}

impl<'a> Fields<'a> {
    /// Splits a message into its fields.
    ///
    /// # Errors
    /// When the bytes are not a message.
    pub fn of(message: Raw<'a>) -> Result<Self, DecodeError> {
        let message = message.bytes()?;
        let (mut rest, mut fields) = (message, Vec::new());
        while !rest.is_empty() {
            let key = take_number(&mut rest)?;
            let number = u32::try_from(key).map_err(malformed)? >> 3;
            let raw = match key & 7 {
                _ if number == 0 => return Err(malformed("a field has the number 0")),
                0 => Raw::Number(take_number(&mut rest)?),
                1 => take_bytes(&mut rest, 8).map(|_| Raw::Fixed)?,
                2 => {
                    let length = take_number(&mut rest)?;
                    Raw::Bytes(take_bytes(&mut rest, length)?)
                }
                5 => take_bytes(&mut rest, 4).map(|_| Raw::Fixed)?,
                unknown => return Err(malformed(format!("a field has the unknown type {unknown}"))),
            };
            fields.push((number, raw));
        }
        Ok(Self { message, fields })
    }

    /// Returns the whole message, for a value whose fields are among those of another one.
    #[must_use]
    pub const fn message(&self) -> Raw<'a> {
        Raw::Bytes(self.message)
    }

    /// Returns every value with a number.
    pub fn all(&self, number: u32) -> impl Iterator<Item = Raw<'a>> {
        self.fields.iter().filter(move |(found, _)| *found == number).map(|(_, raw)| *raw)
    }

    /// Returns the last value with a number: it overrides the earlier ones.
    #[must_use]
    pub fn last(&self, number: u32) -> Raw<'a> {
        self.last_of(&[number]).map_or(Raw::Missing, |(_, raw)| raw)
    }

    /// Returns the last value that has one of the numbers.
    #[must_use]
    pub fn last_of(&self, numbers: &[u32]) -> Option<(u32, Raw<'a>)> {
        self.fields.iter().rev().find(|(found, _)| numbers.contains(found)).copied()
    }
}

/// Encodes a value after the byte of its format.
#[must_use]
pub fn encode(format: u8, value: &impl Value) -> Bytes {
    let mut out = vec![format];
    value.encode(&mut out);
    out.into()
}

/// Decodes a value that [`encode`] encoded. `known` is the newest format that this version knows.
///
/// # Errors
/// [`DecodeError`] when this version does not understand every part.
pub fn decode<T: Value>(known: u8, data: &[u8]) -> Result<T, DecodeError> {
    T::decode(unframe(known, data)?)
}

/// Encodes the records of one log entry after the byte of their format.
#[must_use]
pub fn encode_entry(format: u8, records: &[impl Value]) -> Bytes {
    let mut out = vec![format];
    records.iter().for_each(|record| put(1, record, &mut out));
    out.into()
}

/// Decodes the records of one log entry. `known` is the newest format that this version knows.
///
/// # Errors
/// [`DecodeError`] when this version does not understand every part.
pub fn decode_entry<T: Value>(known: u8, data: &[u8]) -> Result<Vec<T>, DecodeError> {
    Vec::read(&Fields::of(unframe(known, data)?)?, 1)
}

fn unframe(known: u8, data: &[u8]) -> Result<Raw<'_>, DecodeError> {
    match data.split_first() {
        None => Err(DecodeError::Empty),
        Some((0, _)) => Err(malformed("format 0 is invalid")),
        Some((found, _)) if *found > known => Err(DecodeError::NewerFormat { found: *found, known }),
        Some((_, message)) => Ok(Raw::Bytes(message)),
    }
}

/// Appends a field with a value, also when the value is zero or empty.
pub fn put<T: Value>(number: u32, value: &T, out: &mut Vec<u8>) {
    put_key::<T>(number, out);
    put_value(value, out);
}

/// Appends a field with the bytes that `write` appends.
pub fn put_bytes(number: u32, out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    put_key::<Bytes>(number, out);
    put_length_and(write, out);
}

fn put_key<T: Value>(number: u32, out: &mut Vec<u8>) {
    put_number(u64::from(number) << 3 | if T::IS_NUMBER { 0 } else { 2 }, out);
}

fn put_value<T: Value>(value: &T, out: &mut Vec<u8>) {
    if T::IS_NUMBER {
        value.encode(out);
    } else {
        put_length_and(|out| value.encode(out), out);
    }
}

fn put_length_and(write: impl FnOnce(&mut Vec<u8>), out: &mut Vec<u8>) {
    let start = out.len();
    write(out);
    let end = out.len();
    put_number((end - start) as u64, out);
    // The length is known only after the bytes, but precedes them.
    let length_bytes = out.len() - end;
    if let Some(written) = out.get_mut(start..) {
        written.rotate_right(length_bytes);
    }
}

/// Appends a number: seven bits in each byte, the lowest first. The top bit is set if another byte follows.
#[inline]
pub fn put_number(mut number: u64, out: &mut Vec<u8>) {
    loop {
        let [low, ..] = number.to_le_bytes();
        number >>= 7;
        if number == 0 {
            return out.push(low & 0x7F);
        }
        out.push(low | 0x80);
    }
}

/// Splits off a number that [`put_number`] appended.
///
/// # Errors
/// When the number is truncated, or too large.
#[inline]
pub fn take_number(rest: &mut &[u8]) -> Result<u64, DecodeError> {
    let mut number = 0_u64;
    for shift in (0..64).step_by(7) {
        let (byte, after) = rest.split_first().ok_or_else(|| malformed("a number is truncated"))?;
        *rest = after;
        let bits = u64::from(byte & 0x7F);
        // The tenth byte has only the last of the 64 bits.
        if shift == 63 && bits > 1 {
            break;
        }
        number |= bits << shift;
        if *byte < 0x80 {
            return Ok(number);
        }
    }
    Err(malformed("a number has more than 64 bits"))
}

fn take_bytes<'a>(rest: &mut &'a [u8], length: u64) -> Result<&'a [u8], DecodeError> {
    let parts = usize::try_from(length).ok().and_then(|length| rest.split_at_checked(length));
    let (taken, after) = parts.ok_or_else(|| malformed("a field is truncated"))?;
    *rest = after;
    Ok(taken)
}
