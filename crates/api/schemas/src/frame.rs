//! The bytes with which Confluent's serializers name a schema, before the payload or in a header.

use std::fmt;

use bytes::Bytes;
use uuid::Uuid;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SchemaId {
    Number(u32),
    Guid(Uuid),
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Guid(guid) => guid.fmt(f),
        }
    }
}

/// Where Protobuf has the path of its message type.
pub(crate) enum TypePath {
    BeforePayload,
    Apart(Bytes),
    /// The first type of the file.
    Missing,
}

pub(crate) struct Frame {
    pub(crate) id: SchemaId,
    pub(crate) path: TypePath,
    pub(crate) payload: Bytes,
}

impl Frame {
    pub(crate) fn of(bytes: &Bytes, header: Option<&Bytes>) -> Option<Self> {
        match header.and_then(split) {
            Some((id, rest)) => Some(Self { id, path: TypePath::Apart(rest), payload: bytes.clone() }),
            None => split(bytes).map(|(id, payload)| Self { id, path: TypePath::BeforePayload, payload }),
        }
    }

    /// Returns the frame of bytes that name no schema.
    pub(crate) const fn plain(payload: Bytes) -> Self {
        Self { id: SchemaId::Number(0), path: TypePath::Missing, payload }
    }
}

fn split(bytes: &Bytes) -> Option<(SchemaId, Bytes)> {
    let (id, rest) = match bytes.split_first()? {
        // Registries count from 1, and a small integer key begins with zeros.
        (0, rest) => rest
            .split_first_chunk()
            .filter(|(id, _)| **id != [0; 4])
            .map(|(id, rest)| (SchemaId::Number(u32::from_be_bytes(*id)), rest))?,
        (1, rest) => rest.split_first_chunk().map(|(id, rest)| (SchemaId::Guid(Uuid::from_bytes(*id)), rest))?,
        _ => return None,
    };
    Some((id, bytes.slice_ref(rest)))
}

/// Takes a number in the zigzag encoding, which Avro and the path of a message type share.
pub(crate) fn take_long(input: &mut &[u8]) -> crate::Result<i64> {
    let mut bits = 0_u64;
    for shift in (0..64).step_by(7) {
        let byte = *input.split_off_first().ok_or("it ends early")?;
        bits |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Ok((bits >> 1).cast_signed() ^ -(bits & 1).cast_signed());
        }
    }
    Err("a number has more than 64 bits".to_owned())
}
