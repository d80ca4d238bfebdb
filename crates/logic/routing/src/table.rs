//! Tables of typed values: the headers of messages, and the arguments of declarations.

pub mod encoding;

use std::fmt;

use bytes::Bytes;

/// The most tables and arrays that can be nested in each other, including the outermost table.
pub const DEPTH_MAX: usize = 32;

/// The maximum length in bytes of a name in a table, and of every other short string of AMQP.
pub const NAME_BYTES_MAX: usize = 255;

/// A value in a [`Table`]. It keeps the type with which a client sent it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Value {
    /// True or false.
    Bool(bool),
    /// A signed integer of 8 bits.
    I8(i8),
    /// An unsigned integer of 8 bits.
    U8(u8),
    /// A signed integer of 16 bits.
    I16(i16),
    /// An unsigned integer of 16 bits.
    U16(u16),
    /// A signed integer of 32 bits.
    I32(i32),
    /// An unsigned integer of 32 bits.
    U32(u32),
    /// A signed integer of 64 bits.
    I64(i64),
    /// The bits of an `f32`.
    F32(u32),
    /// The bits of an `f64`.
    F64(u64),
    /// A decimal fraction.
    Decimal {
        /// The number of digits after the point.
        scale: u8,
        /// All digits.
        value: u32,
    },
    /// A string, which need not be valid UTF-8.
    Text(Bytes),
    /// Binary data.
    Bytes(Bytes),
    /// Seconds since the Unix epoch.
    Timestamp(u64),
    /// A list of values of any types.
    Array(Vec<Value>),
    /// A nested table.
    Table(Table),
    /// No value.
    Void,
}

impl Value {
    /// Returns the value of an integer of any width.
    pub fn as_i64(&self) -> Option<i64> {
        match *self {
            Self::I8(number) => Some(number.into()),
            Self::U8(number) => Some(number.into()),
            Self::I16(number) => Some(number.into()),
            Self::U16(number) => Some(number.into()),
            Self::I32(number) => Some(number.into()),
            Self::U32(number) => Some(number.into()),
            Self::I64(number) => Some(number),
            _ => None,
        }
    }

    /// Returns the value of a string that is valid UTF-8.
    pub fn as_str(&self) -> Option<&str> {
        match self {
            Self::Text(text) => std::str::from_utf8(text).ok(),
            _ => None,
        }
    }

    /// Returns the value of a boolean.
    pub const fn as_bool(&self) -> Option<bool> {
        match self {
            Self::Bool(value) => Some(*value),
            _ => None,
        }
    }

    fn size(&self) -> usize {
        size_of::<Self>()
            + match self {
                Self::Text(bytes) | Self::Bytes(bytes) => bytes.len(),
                Self::Array(values) => values.iter().map(Self::size).sum(),
                Self::Table(table) => table.size(),
                _ => 0,
            }
    }

    fn fits(&self, depth: usize) -> bool {
        match self {
            Self::Array(values) => depth > 0 && values.iter().all(|value| value.fits(depth - 1)),
            Self::Table(table) => table.fits(depth),
            _ => true,
        }
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::Text(Bytes::copy_from_slice(text.as_bytes()))
    }
}

/// Shows a string as it is, and arrays and tables as JSON.
impl fmt::Display for Value {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bool(value) => value.fmt(out),
            Self::I8(number) => number.fmt(out),
            Self::U8(number) => number.fmt(out),
            Self::I16(number) => number.fmt(out),
            Self::U16(number) => number.fmt(out),
            Self::I32(number) => number.fmt(out),
            Self::U32(number) => number.fmt(out),
            Self::I64(number) => number.fmt(out),
            Self::Timestamp(number) => number.fmt(out),
            Self::F32(bits) => f32::from_bits(*bits).fmt(out),
            Self::F64(bits) => f64::from_bits(*bits).fmt(out),
            Self::Decimal { scale: 0, value } => value.fmt(out),
            Self::Decimal { scale, value } => {
                let scale = usize::from(*scale);
                let digits = format!("{value:0width$}", width = scale + 1);
                let (whole, fraction) = digits.split_at(digits.len() - scale);
                write!(out, "{whole}.{fraction}")
            }
            Self::Text(bytes) | Self::Bytes(bytes) => String::from_utf8_lossy(bytes).fmt(out),
            Self::Array(values) => {
                out.write_str("[")?;
                for (index, value) in values.iter().enumerate() {
                    out.write_str(if index == 0 { "" } else { "," })?;
                    write_nested(value, out)?;
                }
                out.write_str("]")
            }
            Self::Table(table) => table.fmt(out),
            Self::Void => out.write_str("null"),
        }
    }
}

fn write_nested(value: &Value, out: &mut fmt::Formatter<'_>) -> fmt::Result {
    match value {
        Value::Text(bytes) | Value::Bytes(bytes) => write_quoted(&String::from_utf8_lossy(bytes), out),
        other => write!(out, "{other}"),
    }
}

fn write_quoted(text: &str, out: &mut fmt::Formatter<'_>) -> fmt::Result {
    out.write_str("\"")?;
    for character in text.chars() {
        match character {
            '"' | '\\' => write!(out, "\\{character}")?,
            control if control.is_control() => write!(out, "\\u{:04x}", u32::from(control))?,
            _ => fmt::Write::write_char(out, character)?,
        }
    }
    out.write_str("\"")
}

/// Named values, in the order in which they were sent. If a name repeats, its first value counts.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Table(Vec<(String, Value)>);

impl Table {
    pub fn get(&self, name: &str) -> Option<&Value> {
        self.iter().find_map(|(found, value)| (found == name).then_some(value))
    }

    /// Replaces the value with a name, or adds it at the end.
    pub fn insert(&mut self, name: &str, value: Value) {
        match self.0.iter_mut().find(|(found, _)| found == name) {
            Some((_, old)) => *old = value,
            None => self.0.push((name.to_owned(), value)),
        }
    }

    /// Removes all values with a name, and returns the first.
    pub fn remove(&mut self, name: &str) -> Option<Value> {
        let (_, first) = self.0.remove(self.0.iter().position(|(found, _)| found == name)?);
        self.0.retain(|(found, _)| found != name);
        Some(first)
    }

    /// Returns the names and the values.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value))
    }

    /// Returns the number of values.
    pub const fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns whether the table has no values.
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns roughly how many bytes the table takes in memory.
    pub fn size(&self) -> usize {
        self.iter().map(|(name, value)| size_of::<String>() + name.len() + value.size()).sum()
    }

    /// Returns whether the table is within [`DEPTH_MAX`] and [`NAME_BYTES_MAX`]. A table that was built from a user's
    /// input, and not decoded, has to be checked before it is stored.
    pub fn is_encodable(&self) -> bool {
        self.fits(DEPTH_MAX)
    }

    fn fits(&self, depth: usize) -> bool {
        depth > 0 && self.iter().all(|(name, value)| name.len() <= NAME_BYTES_MAX && value.fits(depth - 1))
    }
}

impl FromIterator<(String, Value)> for Table {
    fn from_iter<I: IntoIterator<Item = (String, Value)>>(entries: I) -> Self {
        Self(entries.into_iter().collect())
    }
}

impl<const N: usize> From<[(&str, Value); N]> for Table {
    fn from(entries: [(&str, Value); N]) -> Self {
        entries.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
    }
}

/// Shows the table as JSON.
impl fmt::Display for Table {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("{")?;
        for (index, (name, value)) in self.iter().enumerate() {
            out.write_str(if index == 0 { "" } else { "," })?;
            write_quoted(name, out)?;
            out.write_str(":")?;
            write_nested(value, out)?;
        }
        out.write_str("}")
    }
}
