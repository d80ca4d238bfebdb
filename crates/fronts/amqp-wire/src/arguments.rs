//! The encoding of a method's arguments. Consecutive flags share a byte, beginning with its lowest bit.

use std::sync::Arc;

use bytes::Bytes;
use highwater_routing::message::shared_name;
use highwater_routing::table::Table;
use highwater_routing::table::encoding::{Field, Malformed, put_name, take_name};

use crate::MethodId;

pub(crate) struct Reader<'a> {
    rest: &'a [u8],
    /// The unread bits, if the previous argument was a flag. No method has more than eight flags.
    flags: Option<u8>,
}

impl<'a> Reader<'a> {
    pub(crate) const fn new(rest: &'a [u8]) -> Self {
        Self { rest, flags: None }
    }

    pub(crate) const fn bytes(&mut self) -> &mut &'a [u8] {
        self.flags = None;
        &mut self.rest
    }
}

pub(crate) struct Writer<'a> {
    out: &'a mut Vec<u8>,
    /// The number of flags in the last byte.
    flags: u8,
}

impl<'a> Writer<'a> {
    pub(crate) const fn new(out: &'a mut Vec<u8>) -> Self {
        Self { out, flags: 0 }
    }

    const fn bytes(&mut self) -> &mut Vec<u8> {
        self.flags = 0;
        self.out
    }
}

pub(crate) trait Argument: Sized {
    fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed>;

    fn write(&self, writer: &mut Writer<'_>);

    /// Returns roughly how many bytes the value takes on the heap.
    fn size(&self) -> usize {
        0
    }
}

impl Argument for bool {
    fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let flags = reader.flags.map_or_else(|| u8::read(reader), Ok)?;
        reader.flags = Some(flags >> 1);
        Ok(flags & 1 == 1)
    }

    fn write(&self, writer: &mut Writer<'_>) {
        match writer.out.last_mut() {
            Some(last) if writer.flags > 0 => *last |= u8::from(*self) << writer.flags,
            _ => writer.out.push(u8::from(*self)),
        }
        writer.flags += 1;
    }
}

macro_rules! arguments {
    ($take:path, $put:path: $($type:ty $(=> $size:ident)?),*) => {$(
        impl Argument for $type {
            fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
                $take(reader.bytes())
            }

            fn write(&self, writer: &mut Writer<'_>) {
                $put(self, writer.bytes());
            }

            $(fn size(&self) -> usize {
                self.$size()
            })?
        }
    )*};
}

arguments!(Field::take, Field::put: u8, u16, u32, u64, MethodId, Bytes => len, Table => size);
arguments!(take_owned_name, put_name: String => len);
arguments!(take_shared_name, put_name: Arc<str> => len);

fn take_owned_name(rest: &mut &[u8]) -> Result<String, Malformed> {
    take_name(rest).map(str::to_owned)
}

fn take_shared_name(rest: &mut &[u8]) -> Result<Arc<str>, Malformed> {
    take_name(rest).map(shared_name)
}
