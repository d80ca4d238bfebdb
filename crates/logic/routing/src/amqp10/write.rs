//! Writes the values of AMQP 1.0.

use super::value::{Descriptor, Items, Value};
use crate::table::encoding::{Field, put_sized};

macro_rules! values_from {
    ($($type:ty => $variant:ident),*) => {$(
        impl<'a> From<$type> for Value<'a> {
            fn from(value: $type) -> Self {
                Self::$variant(value)
            }
        }
    )*};
}

values_from!(bool => Bool, u8 => U8, u16 => U16, u32 => U32, u64 => U64, &'a str => String, &'a [u8] => Binary);

impl<T: Into<Self>> From<Option<T>> for Value<'_> {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}

impl Value<'_> {
    /// Appends the value.
    pub fn put(self, out: &mut Vec<u8>) {
        match self {
            Self::Null => out.push(0x40),
            Self::Bool(is_true) => out.push(if is_true { 0x41 } else { 0x42 }),
            Self::U8(number) => put_fixed(0x50, &[number], out),
            Self::U16(number) => put_fixed(0x60, &number.to_be_bytes(), out),
            Self::U32(number) => match u8::try_from(number) {
                Ok(small) => put_fixed(0x52, &[small], out),
                Err(_) => put_fixed(0x70, &number.to_be_bytes(), out),
            },
            Self::U64(number) => match u8::try_from(number) {
                Ok(small) => put_fixed(0x53, &[small], out),
                Err(_) => put_fixed(0x80, &number.to_be_bytes(), out),
            },
            Self::I8(number) => put_fixed(0x51, &number.to_be_bytes(), out),
            Self::I16(number) => put_fixed(0x61, &number.to_be_bytes(), out),
            Self::I32(number) => put_fixed(0x71, &number.to_be_bytes(), out),
            Self::I64(number) => put_fixed(0x81, &number.to_be_bytes(), out),
            Self::F32(bits) => put_fixed(0x72, &bits.to_be_bytes(), out),
            Self::F64(bits) => put_fixed(0x82, &bits.to_be_bytes(), out),
            Self::Char(number) => put_fixed(0x73, &number.to_be_bytes(), out),
            Self::Timestamp(ms) => put_fixed(0x83, &ms.to_be_bytes(), out),
            Self::Uuid(bytes) => put_fixed(0x98, &bytes, out),
            Self::Decimal(bytes @ [_, _, _, _]) => put_fixed(0x74, bytes, out),
            Self::Decimal(bytes) => put_fixed(if bytes.len() == 8 { 0x84 } else { 0x94 }, bytes, out),
            Self::Binary(bytes) => put_variable(0xa0, bytes, out),
            Self::String(text) => put_variable(0xa1, text.as_bytes(), out),
            Self::Symbol(text) => put_variable(0xa3, text.as_bytes(), out),
            Self::List(items) => put_items(0xd0, items, out),
            Self::Map(items) => put_items(0xd1, items, out),
            Self::Array(items) => put_items(0xf0, Items { code: items.code.or(Some(0x40)), ..items }, out),
            Self::Described(descriptor, described) => {
                out.push(0);
                match descriptor {
                    Descriptor::Code(code) => Self::U64(code).put(out),
                    Descriptor::Name(name) => Value::Symbol(name).put(out),
                }
                out.extend_from_slice(described);
            }
        }
    }
}

fn put_fixed(code: u8, bytes: &[u8], out: &mut Vec<u8>) {
    out.push(code);
    out.extend_from_slice(bytes);
}

fn put_variable(code: u8, bytes: &[u8], out: &mut Vec<u8>) {
    put_length(code, bytes.len(), out);
    out.extend_from_slice(bytes);
}

/// Appends the constructor and the size of a binary value, a string or a symbol. `code` is that of the short form.
pub(super) fn put_length(code: u8, length: usize, out: &mut Vec<u8>) {
    match u8::try_from(length) {
        Ok(short) => put_fixed(code, &[short], out),
        Err(_) => put_fixed(code | 0x10, &u32::try_from(length).unwrap_or(u32::MAX).to_be_bytes(), out),
    }
}

fn put_items(code: u8, items: Items<'_>, out: &mut Vec<u8>) {
    out.push(code);
    put_sized(out, |out| {
        items.count.put(out);
        out.extend(items.code);
        out.extend_from_slice(items.rest);
    });
}

/// A list or a map that is being written.
pub struct Compound<'a> {
    out: &'a mut Vec<u8>,
    count: u32,
    /// The count and the end of the items without the nulls that follow them.
    without_nulls: (u32, usize),
}

impl Compound<'_> {
    pub fn add<'v>(&mut self, value: impl Into<Value<'v>>) -> &mut Self {
        let value = value.into();
        if value != Value::Null {
            return self.add_with(|out| value.put(out));
        }
        value.put(self.out);
        self.count += 1;
        self
    }

    /// Adds the one value that a function appends.
    pub fn add_with(&mut self, write: impl FnOnce(&mut Vec<u8>)) -> &mut Self {
        write(self.out);
        self.count += 1;
        self.without_nulls = (self.count, self.out.len());
        self
    }

    /// Does the same for a field that may be absent.
    pub fn add_some<T>(&mut self, field: Option<T>, write: impl FnOnce(T, &mut Vec<u8>)) -> &mut Self {
        match field {
            Some(field) => self.add_with(|out| write(field, out)),
            None => self.add(Value::Null),
        }
    }
}

pub fn put_list(out: &mut Vec<u8>, write: impl FnOnce(&mut Compound<'_>)) {
    out.push(0xd0);
    put_compound(out, false, write);
}

/// Appends a map, to which a function adds keys and values in turn.
pub fn put_map(out: &mut Vec<u8>, write: impl FnOnce(&mut Compound<'_>)) {
    out.push(0xd1);
    put_compound(out, false, write);
}

/// Appends a descriptor. The described value has to follow.
pub fn put_descriptor(out: &mut Vec<u8>, code: u64) {
    out.push(0);
    Value::U64(code).put(out);
}

/// Appends a described list of fields, without the absent ones at its end.
pub fn put_composite(out: &mut Vec<u8>, code: u64, write: impl FnOnce(&mut Compound<'_>)) {
    put_descriptor(out, code);
    out.push(0xd0);
    put_compound(out, true, write);
}

/// Appends an array of symbols, or else of strings.
pub fn put_texts(out: &mut Vec<u8>, are_symbols: bool, texts: impl IntoIterator<Item = impl AsRef<str>>) {
    put_array(out, if are_symbols { 0xb3 } else { 0xb1 }, texts, |text, out| {
        put_sized(out, |out| out.extend_from_slice(text.as_ref().as_bytes()));
    });
}

/// Appends an array of maps.
pub(super) fn put_maps<T>(out: &mut Vec<u8>, items: impl Iterator<Item = T>, write: impl Fn(T, &mut Compound<'_>)) {
    put_array(out, 0xd1, items, |item, out| put_compound(out, false, |map| write(item, map)));
}

fn put_array<T>(out: &mut Vec<u8>, code: u8, items: impl IntoIterator<Item = T>, write: impl Fn(T, &mut Vec<u8>)) {
    out.push(0xf0);
    put_compound(out, false, |array| {
        array.out.push(code);
        for item in items {
            array.add_with(|out| write(item, out));
        }
    });
}

fn put_compound(out: &mut Vec<u8>, drops_last_nulls: bool, write: impl FnOnce(&mut Compound<'_>)) {
    put_sized(out, |out| {
        let start = out.len();
        0_u32.put(out);
        let mut compound = Compound { without_nulls: (0, out.len()), out, count: 0 };
        write(&mut compound);
        let (count, end) = if drops_last_nulls { compound.without_nulls } else { (compound.count, compound.out.len()) };
        out.truncate(end);
        if let Some(gap) = out.get_mut(start..start + 4) {
            gap.copy_from_slice(&count.to_be_bytes());
        }
    });
}
