//! AMQP's encoding of numbers, strings and tables, which is also the form in which tables are stored.
//!
//! The letters for the types are those of RabbitMQ and its clients, which differ from the specification's. Decoded
//! values are copies, so that a small value never keeps a large buffer alive.

use bytes::Bytes;
use highwater_types::wire;

use super::{DEPTH_MAX, NAME_BYTES_MAX, Table, Value};

/// The unused entries that the outermost table may keep.
const SPARE_ENTRIES_MAX: usize = 8;

/// The reason why bytes cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// The bytes end within a field.
    #[error("a field is truncated")]
    Truncated,
    #[error("there are bytes after the last field")]
    TrailingBytes,
    #[error("a name is not valid UTF-8")]
    NotUtf8,
    #[error("a table has a value of the unknown type {0:#04x}")]
    UnknownType(u8),
    #[error("tables and arrays are nested more than {DEPTH_MAX} levels deep")]
    TooDeep,
}

/// A value with an encoding in AMQP.
pub trait Field: Sized {
    /// Appends the value.
    fn put(&self, out: &mut Vec<u8>);

    /// Decodes the value at the start of `rest`, and advances past it.
    ///
    /// # Errors
    /// When `rest` does not begin with a value of this type.
    fn take(rest: &mut &[u8]) -> Result<Self, Malformed>;

    /// Decodes a value that fills `bytes`.
    ///
    /// # Errors
    /// When the bytes are not exactly one value of this type.
    fn from_all(mut bytes: &[u8]) -> Result<Self, Malformed> {
        let value = Self::take(&mut bytes)?;
        if bytes.is_empty() { Ok(value) } else { Err(Malformed::TrailingBytes) }
    }
}

macro_rules! integer_fields {
    ($($type:ty),*) => {$(
        impl Field for $type {
            #[inline]
            fn put(&self, out: &mut Vec<u8>) {
                out.extend_from_slice(&self.to_be_bytes());
            }

            #[inline]
            fn take(rest: &mut &[u8]) -> Result<Self, Malformed> {
                let (bytes, after) = rest.split_first_chunk().ok_or(Malformed::Truncated)?;
                *rest = after;
                Ok(Self::from_be_bytes(*bytes))
            }
        }
    )*};
}

integer_fields!(i8, u8, i16, u16, i32, u32, i64, u64);

/// Appends a short string. It is cut off after [`NAME_BYTES_MAX`] bytes.
#[inline]
pub fn put_short(bytes: &[u8], out: &mut Vec<u8>) {
    out.push(u8::try_from(bytes.len()).unwrap_or(u8::MAX));
    out.extend_from_slice(bytes.get(..NAME_BYTES_MAX).unwrap_or(bytes));
}

/// Like [`put_short`], but never cuts within a character.
#[inline]
pub fn put_name(name: &str, out: &mut Vec<u8>) {
    put_short(name.split_at(name.floor_char_boundary(NAME_BYTES_MAX)).0.as_bytes(), out);
}

/// Appends what `write` appends, after its length in four bytes.
#[inline]
pub fn put_sized(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    0_u32.put(out);
    let start = out.len();
    write(out);
    let length = u32::try_from(out.len() - start).unwrap_or(u32::MAX);
    if let Some(gap) = out.get_mut(start - 4..start) {
        gap.copy_from_slice(&length.to_be_bytes());
    }
}

/// Takes a short string.
///
/// # Errors
/// When it is truncated.
#[inline]
pub fn take_short<'a>(rest: &mut &'a [u8]) -> Result<&'a [u8], Malformed> {
    let length = usize::from(u8::take(rest)?);
    rest.split_off(..length).ok_or(Malformed::Truncated)
}

/// Takes a short string that has to be text.
///
/// # Errors
/// When it is truncated, or is not valid UTF-8.
#[inline]
pub fn take_name<'a>(rest: &mut &'a [u8]) -> Result<&'a str, Malformed> {
    std::str::from_utf8(take_short(rest)?).map_err(|_| Malformed::NotUtf8)
}

pub(crate) fn take_sized<'a>(rest: &mut &'a [u8]) -> Result<&'a [u8], Malformed> {
    let length = u32::take(rest)? as usize;
    rest.split_off(..length).ok_or(Malformed::Truncated)
}

/// A long string.
impl Field for Bytes {
    fn put(&self, out: &mut Vec<u8>) {
        put_sized(out, |out| out.extend_from_slice(self));
    }

    fn take(rest: &mut &[u8]) -> Result<Self, Malformed> {
        take_sized(rest).map(Self::copy_from_slice)
    }
}

impl Field for Table {
    fn put(&self, out: &mut Vec<u8>) {
        put_sized(out, |out| wire::Value::encode(self, out));
    }

    fn take(rest: &mut &[u8]) -> Result<Self, Malformed> {
        decode_table(take_sized(rest)?, DEPTH_MAX)
    }
}

impl wire::Value for Table {
    fn encode(&self, out: &mut Vec<u8>) {
        for (name, value) in self.iter() {
            put_name(name, out);
            put_value(value, out);
        }
    }

    fn decode(raw: wire::Raw<'_>) -> Result<Self, wire::DecodeError> {
        decode_table(raw.bytes()?, DEPTH_MAX).map_err(wire::malformed)
    }
}

fn put_value(value: &Value, out: &mut Vec<u8>) {
    fn tagged(letter: u8, field: &impl Field, out: &mut Vec<u8>) {
        out.push(letter);
        field.put(out);
    }
    match value {
        Value::Bool(value) => tagged(b't', &u8::from(*value), out),
        Value::I8(number) => tagged(b'b', number, out),
        Value::U8(number) => tagged(b'B', number, out),
        Value::I16(number) => tagged(b's', number, out),
        Value::U16(number) => tagged(b'u', number, out),
        Value::I32(number) => tagged(b'I', number, out),
        Value::U32(number) => tagged(b'i', number, out),
        Value::I64(number) => tagged(b'l', number, out),
        Value::F32(number) => tagged(b'f', number, out),
        Value::F64(number) => tagged(b'd', number, out),
        Value::Timestamp(number) => tagged(b'T', number, out),
        Value::Decimal { scale, value } => {
            tagged(b'D', scale, out);
            value.put(out);
        }
        Value::Text(text) => tagged(b'S', text, out),
        Value::Bytes(bytes) => tagged(b'x', bytes, out),
        Value::Array(values) => {
            out.push(b'A');
            put_sized(out, |out| values.iter().for_each(|value| put_value(value, out)));
        }
        Value::Table(table) => tagged(b'F', table, out),
        Value::Void => out.push(b'V'),
    }
}

fn decode_table(mut rest: &[u8], depth: usize) -> Result<Table, Malformed> {
    let depth = depth.checked_sub(1).ok_or(Malformed::TooDeep)?;
    let mut entries = Vec::new();
    while !rest.is_empty() {
        entries.push((take_name(&mut rest)?.to_owned(), take_value(&mut rest, depth)?));
    }
    Ok(Table(fitted(entries, depth + 1 == DEPTH_MAX)))
}

fn decode_array(mut rest: &[u8], depth: usize) -> Result<Vec<Value>, Malformed> {
    let depth = depth.checked_sub(1).ok_or(Malformed::TooDeep)?;
    let values = std::iter::from_fn(|| (!rest.is_empty()).then(|| take_value(&mut rest, depth)));
    Ok(fitted(values.collect::<Result<_, _>>()?, false))
}

/// Frees the spare capacity of a list, which [`Table::size`] does not count. The usual headers of a message keep theirs,
/// because it is little.
fn fitted<T>(mut list: Vec<T>, is_outermost: bool) -> Vec<T> {
    if !is_outermost || list.capacity() - list.len() > SPARE_ENTRIES_MAX {
        list.shrink_to_fit();
    }
    list
}

fn take_value(rest: &mut &[u8], depth: usize) -> Result<Value, Malformed> {
    Ok(match u8::take(rest)? {
        b't' => Value::Bool(u8::take(rest)? != 0),
        b'b' => Value::I8(Field::take(rest)?),
        b'B' => Value::U8(Field::take(rest)?),
        b's' => Value::I16(Field::take(rest)?),
        b'u' => Value::U16(Field::take(rest)?),
        b'I' => Value::I32(Field::take(rest)?),
        b'i' => Value::U32(Field::take(rest)?),
        b'l' | b'L' => Value::I64(Field::take(rest)?),
        b'f' => Value::F32(Field::take(rest)?),
        b'd' => Value::F64(Field::take(rest)?),
        b'T' => Value::Timestamp(Field::take(rest)?),
        b'D' => Value::Decimal { scale: u8::take(rest)?, value: u32::take(rest)? },
        b'S' => Value::Text(Field::take(rest)?),
        b'x' => Value::Bytes(Field::take(rest)?),
        b'A' => Value::Array(decode_array(take_sized(rest)?, depth)?),
        b'F' => Value::Table(decode_table(take_sized(rest)?, depth)?),
        b'V' => Value::Void,
        unknown => return Err(Malformed::UnknownType(unknown)),
    })
}
