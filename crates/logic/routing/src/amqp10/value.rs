//! Reads the values of AMQP 1.0 where they are, so that decoding takes no memory.
//!
//! Invariant: the time of a check grows at most with the number of bytes times [`DEPTH_MAX`].

/// The most compound and described values in each other.
pub const DEPTH_MAX: usize = 16;

/// The reason why bytes are no valid AMQP 1.0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Invalid {
    #[error("a value is truncated")]
    Truncated,
    #[error("a value has the unknown format code {0:#04x}")]
    UnknownType(u8),
    #[error("a string or symbol is not valid UTF-8")]
    NotUtf8,
    #[error("values are nested more than {DEPTH_MAX} levels deep")]
    TooDeep,
    #[error("the count of a list, map or array does not match its size")]
    WrongCount,
    #[error("the field '{0}' is missing, or has the wrong type")]
    Field(&'static str),
    #[error("{0}")]
    Other(&'static str),
}

/// A value that borrows from its encoding.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Value<'a> {
    #[default]
    Null,
    Bool(bool),
    U8(u8),
    U16(u16),
    U32(u32),
    U64(u64),
    I8(i8),
    I16(i16),
    I32(i32),
    I64(i64),
    /// The bits of an `f32`.
    F32(u32),
    /// The bits of an `f64`.
    F64(u64),
    Char(u32),
    /// Milliseconds since the Unix epoch.
    Timestamp(i64),
    Uuid([u8; 16]),
    /// The 4, 8 or 16 bytes of a decimal number.
    Decimal(&'a [u8]),
    Binary(&'a [u8]),
    String(&'a str),
    Symbol(&'a str),
    List(Items<'a>),
    /// Keys and values in turn.
    Map(Items<'a>),
    Array(Items<'a>),
    /// A descriptor, and the encoding of the value that it describes.
    Described(Descriptor<'a>, &'a [u8]),
}

/// The name of a described type, which has a number and a symbol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Descriptor<'a> {
    Code(u64),
    Name(&'a str),
}

impl Descriptor<'_> {
    /// Returns the number of the type; `None` for a symbol that is not among these.
    pub fn code(self, names: &[(u64, &str)]) -> Option<u64> {
        match self {
            Self::Code(code) => Some(code),
            Self::Name(name) => names.iter().find(|(_, known)| *known == name).map(|(code, _)| *code),
        }
    }
}

/// The items of a list, a map or an array. Iteration ends at the first invalid one, which a checked value does not have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Items<'a> {
    pub(super) count: u32,
    /// The format code that the items of an array share.
    pub(super) code: Option<u8>,
    pub(super) rest: &'a [u8],
}

impl<'a> Items<'a> {
    /// Returns the next field of a composite type, whose last fields may be left out.
    pub fn field(&mut self) -> Value<'a> {
        self.next().unwrap_or_default()
    }

    /// Returns the keys and the values of a map.
    pub fn entries(mut self) -> impl Iterator<Item = (Value<'a>, Value<'a>)> {
        std::iter::from_fn(move || self.next().zip(self.next()))
    }

    /// Returns the value that a map has for a string or a symbol.
    pub fn get(self, name: &str) -> Option<Value<'a>> {
        self.entries().find(|(key, _)| key.as_text() == Some(name)).map(|(_, value)| value)
    }

    fn take_item(&mut self) -> Result<Value<'a>, Invalid> {
        self.count = self.count.checked_sub(1).ok_or(Invalid::WrongCount)?;
        match self.code {
            Some(code) => Value::take_as(code, &mut self.rest),
            None => Value::take(&mut self.rest),
        }
    }

    fn check(mut self, depth: usize) -> Result<(), Invalid> {
        // The items of an array may take no bytes at all.
        if self.count as usize > self.rest.len().max(2) {
            return Err(Invalid::WrongCount);
        }
        while self.count > 0 {
            self.take_item()?.check(depth)?;
        }
        if self.rest.is_empty() { Ok(()) } else { Err(Invalid::WrongCount) }
    }
}

impl<'a> Iterator for Items<'a> {
    type Item = Value<'a>;

    fn next(&mut self) -> Option<Value<'a>> {
        self.take_item().inspect_err(|_| self.count = 0).ok()
    }
}

impl<'a> Value<'a> {
    /// Takes the value at the start of `rest`, and checks all that it contains.
    ///
    /// # Errors
    /// When any part of it is malformed.
    pub fn take_checked(rest: &mut &'a [u8]) -> Result<Self, Invalid> {
        let value = Self::take(rest)?;
        value.check(DEPTH_MAX)?;
        Ok(value)
    }

    /// Takes the value at the start of `rest`, without looking into it.
    ///
    /// # Errors
    /// When its constructor or its size is malformed.
    pub fn take(rest: &mut &'a [u8]) -> Result<Self, Invalid> {
        let code = take_byte(rest)?;
        if code != 0 {
            return Self::take_as(code, rest);
        }
        let descriptor = take_descriptor(rest)?;
        let described = *rest;
        let code = take_constructor(rest)?;
        take_data(code, rest)?;
        Ok(Self::Described(descriptor, taken(described, rest)))
    }

    /// Returns the value itself, or the one that it describes.
    #[must_use]
    pub fn plain(self) -> Self {
        match self {
            Self::Described(_, mut described) => Self::take(&mut described).unwrap_or_default().plain(),
            plain => plain,
        }
    }

    /// Returns a string or a symbol.
    pub const fn as_text(self) -> Option<&'a str> {
        if let Self::String(text) | Self::Symbol(text) = self { Some(text) } else { None }
    }

    /// Returns an integer of any width, or a timestamp.
    pub fn as_i64(self) -> Option<i64> {
        match self {
            Self::U8(number) => Some(number.into()),
            Self::U16(number) => Some(number.into()),
            Self::U32(number) => Some(number.into()),
            Self::U64(number) => number.try_into().ok(),
            Self::I8(number) => Some(number.into()),
            Self::I16(number) => Some(number.into()),
            Self::I32(number) => Some(number.into()),
            Self::I64(number) | Self::Timestamp(number) => Some(number),
            _ => None,
        }
    }

    /// Returns the texts of a field that may have one or several.
    pub fn texts(self) -> impl Iterator<Item = &'a str> {
        let items = if let Self::Array(items) | Self::List(items) = self { items } else { Items::default() };
        items.chain([self]).filter_map(Self::as_text)
    }

    fn check(self, depth: usize) -> Result<(), Invalid> {
        let inner = || depth.checked_sub(1).ok_or(Invalid::TooDeep);
        match self {
            Self::Map(items) if items.count % 2 == 1 => Err(Invalid::WrongCount),
            Self::List(items) | Self::Map(items) | Self::Array(items) => items.check(inner()?),
            Self::Described(_, mut described) => Self::take(&mut described)?.check(inner()?),
            _ => Ok(()),
        }
    }

    fn take_as(code: u8, rest: &mut &'a [u8]) -> Result<Self, Invalid> {
        let data = take_data(code, rest)?;
        let text = || std::str::from_utf8(data).map_err(|_| Invalid::NotUtf8);
        Ok(match code {
            0x40 => Self::Null,
            0x41 | 0x42 => Self::Bool(code == 0x41),
            0x56 => Self::Bool(data != [0]),
            0x43 => Self::U32(0),
            0x44 => Self::U64(0),
            0x45 => Self::List(Items::default()),
            0x50 => Self::U8(u8::from_be_bytes(fixed(data)?)),
            0x51 => Self::I8(i8::from_be_bytes(fixed(data)?)),
            0x52 => Self::U32(u8::from_be_bytes(fixed(data)?).into()),
            0x53 => Self::U64(u8::from_be_bytes(fixed(data)?).into()),
            0x54 => Self::I32(i8::from_be_bytes(fixed(data)?).into()),
            0x55 => Self::I64(i8::from_be_bytes(fixed(data)?).into()),
            0x60 => Self::U16(u16::from_be_bytes(fixed(data)?)),
            0x61 => Self::I16(i16::from_be_bytes(fixed(data)?)),
            0x70 => Self::U32(u32::from_be_bytes(fixed(data)?)),
            0x71 => Self::I32(i32::from_be_bytes(fixed(data)?)),
            0x72 => Self::F32(u32::from_be_bytes(fixed(data)?)),
            0x73 => Self::Char(u32::from_be_bytes(fixed(data)?)),
            0x80 => Self::U64(u64::from_be_bytes(fixed(data)?)),
            0x81 => Self::I64(i64::from_be_bytes(fixed(data)?)),
            0x82 => Self::F64(u64::from_be_bytes(fixed(data)?)),
            0x83 => Self::Timestamp(i64::from_be_bytes(fixed(data)?)),
            0x74 | 0x84 | 0x94 => Self::Decimal(data),
            0x98 => Self::Uuid(fixed(data)?),
            0xa0 | 0xb0 => Self::Binary(data),
            0xa1 | 0xb1 => Self::String(text()?),
            0xa3 | 0xb3 => Self::Symbol(text()?),
            0xc0 | 0xd0 => Self::List(items_of(code, data)?),
            0xc1 | 0xd1 => Self::Map(items_of(code, data)?),
            0xe0 | 0xf0 => Self::Array(items_of(code, data)?),
            unknown => return Err(Invalid::UnknownType(unknown)),
        })
    }
}

/// Returns the start of `before` that `rest` no longer has.
pub(super) fn taken<'a>(before: &'a [u8], rest: &[u8]) -> &'a [u8] {
    before.get(..before.len().saturating_sub(rest.len())).unwrap_or_default()
}

pub(super) fn take_byte(rest: &mut &[u8]) -> Result<u8, Invalid> {
    rest.split_off_first().copied().ok_or(Invalid::Truncated)
}

pub(super) fn take_descriptor<'a>(rest: &mut &'a [u8]) -> Result<Descriptor<'a>, Invalid> {
    match Value::take_as(take_byte(rest)?, rest)? {
        Value::U64(code) => Ok(Descriptor::Code(code)),
        Value::Symbol(name) | Value::String(name) => Ok(Descriptor::Name(name)),
        _ => Err(Invalid::Other("a descriptor is neither a ulong nor a symbol")),
    }
}

/// Takes any descriptors and the format code behind them.
fn take_constructor(rest: &mut &[u8]) -> Result<u8, Invalid> {
    for _ in 0..DEPTH_MAX {
        let code = take_byte(rest)?;
        if code != 0 {
            return Ok(code);
        }
        take_descriptor(rest)?;
    }
    Err(Invalid::TooDeep)
}

/// Takes a size or a count, whose width the format code tells.
pub(super) fn take_number(code: u8, rest: &mut &[u8]) -> Result<u32, Invalid> {
    if code & 0x10 == 0 {
        return take_byte(rest).map(u32::from);
    }
    let bytes = rest.split_off(..4).ok_or(Invalid::Truncated)?;
    fixed(bytes).map(u32::from_be_bytes)
}

fn take_data<'a>(code: u8, rest: &mut &'a [u8]) -> Result<&'a [u8], Invalid> {
    let length = match code >> 4 {
        0x4 => 0,
        width @ 0x5..=0x9 => 1 << (width - 0x5),
        0xa..=0xf => take_number(code, rest)? as usize,
        _ => return Err(Invalid::UnknownType(code)),
    };
    rest.split_off(..length).ok_or(Invalid::Truncated)
}

fn items_of(code: u8, mut rest: &[u8]) -> Result<Items<'_>, Invalid> {
    let count = take_number(code, &mut rest)?;
    // Some clients give an empty array no constructor.
    let has_constructor = code >= 0xe0 && (count > 0 || !rest.is_empty());
    let code = if has_constructor { Some(take_constructor(&mut rest)?) } else { None };
    Ok(Items { count, code, rest })
}

fn fixed<const N: usize>(data: &[u8]) -> Result<[u8; N], Invalid> {
    data.try_into().map_err(|_| Invalid::Truncated)
}
