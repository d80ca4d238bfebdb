//! The encodings of numbers, texts, ids and collections.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::{
    DecodeError, Field, Fields, Raw, Value, malformed, put, put_bytes, put_key, put_number, put_value, take_number,
};
use crate::{
    BucketId, ClusterId, FeatureLevel, LeaderEpoch, LogIndex, NodeId, NodeUuid, Offset, PartitionId, ProducerEpoch,
    ProducerId, Timestamp, TopicId, TopicName, TopicPartition, message, numbers,
};

numbers! { NodeId, ProducerEpoch, PartitionId, ProducerId, LogIndex, FeatureLevel }

message! { TopicPartition { topic = 1, partition = 2 } }

/// Implements [`Value`] for numbers: `Type: |value| its 64 bits, |bits| the value or an error`.
macro_rules! number_values {
    ($($type:ty: $to_bits:expr, $from_bits:expr;)*) => {$(
        impl Value for $type {
            const IS_NUMBER: bool = true;

            fn encode(&self, out: &mut Vec<u8>) {
                let to_bits: fn(Self) -> u64 = $to_bits;
                put_number(to_bits(*self), out);
            }

            fn decode(raw: Raw<'_>) -> Result<Self, DecodeError> {
                let from_bits: fn(u64) -> Option<Self> = $from_bits;
                let bits = raw.number()?;
                from_bits(bits).ok_or_else(|| malformed(format!("the number {bits} is out of range")))
            }
        }
    )*};
}

number_values! {
    bool: u64::from, |bits| Some(bits != 0);
    u8: u64::from, |bits| bits.try_into().ok();
    u32: u64::from, |bits| bits.try_into().ok();
    u64: |value| value, Some;
    usize: |value| value as u64, |bits| bits.try_into().ok();
    i16: |value| i64::from(value).cast_unsigned(), |bits| bits.cast_signed().try_into().ok();
    i32: |value| i64::from(value).cast_unsigned(), |bits| bits.cast_signed().try_into().ok();
    i64: i64::cast_unsigned, |bits| Some(bits.cast_signed());
    Offset: Offset::get, Offset::new;
    Timestamp: |at| zigzag(at.as_ms()), |bits| Some(Timestamp::from_ms(from_zigzag(bits)));
    LeaderEpoch: |epoch| zigzag(epoch.get().into()), |bits| from_zigzag(bits).try_into().ok().map(LeaderEpoch::new);
}

/// Returns an encoding in which a small negative number is short, too: 0, -1, 1, -2, … become 0, 1, 2, 3, …
const fn zigzag(value: i64) -> u64 {
    (value << 1 ^ value >> 63).cast_unsigned()
}

const fn from_zigzag(bits: u64) -> i64 {
    (bits >> 1).cast_signed() ^ -(bits & 1).cast_signed()
}

/// Implements [`Value`] for bytes: `Type: |value| its bytes, |raw value| the value or an error`.
macro_rules! byte_values {
    ($($type:ty: $bytes:expr, $decode:expr;)*) => {$(
        impl Value for $type {
            fn encode(&self, out: &mut Vec<u8>) {
                let bytes = $bytes;
                out.extend_from_slice(bytes(self).as_ref());
            }

            fn decode(raw: Raw<'_>) -> Result<Self, DecodeError> {
                let decode: fn(Raw<'_>) -> Result<Self, DecodeError> = $decode;
                decode(raw)
            }
        }
    )*};
}

byte_values! {
    String: String::as_bytes, |raw| raw.text().map(ToOwned::to_owned);
    Arc<str>: str::as_bytes, |raw| raw.text().map(Arc::from);
    Bytes: Bytes::as_ref, |raw| raw.bytes().map(Bytes::copy_from_slice);
    TopicName: TopicName::as_str, |raw| TopicName::new(raw.text()?).map_err(malformed);
    TopicId: |id: &TopicId| id.to_bytes(), |raw| id_bytes(raw).map(TopicId::from_bytes);
    BucketId: |id: &BucketId| id.to_bytes(), |raw| id_bytes(raw).map(BucketId::from_bytes);
    ClusterId: |id: &ClusterId| id.to_bytes(), |raw| id_bytes(raw).map(ClusterId::from_bytes);
    NodeUuid: |id: &NodeUuid| id.to_bytes(), |raw| id_bytes(raw).map(NodeUuid::from_bytes);
}

fn id_bytes(raw: Raw<'_>) -> Result<[u8; 16], DecodeError> {
    let bytes = raw.bytes()?;
    bytes.try_into().map_err(|_| malformed(format!("an id has {} bytes instead of 16", bytes.len())))
}

impl<T: Value> Value for Arc<T> {
    const IS_NUMBER: bool = T::IS_NUMBER;

    fn encode(&self, out: &mut Vec<u8>) {
        T::encode(self, out);
    }

    fn decode(raw: Raw<'_>) -> Result<Self, DecodeError> {
        T::decode(raw).map(Self::new)
    }
}

impl<T: Value> Value for Box<T> {
    const IS_NUMBER: bool = T::IS_NUMBER;

    fn encode(&self, out: &mut Vec<u8>) {
        T::encode(self, out);
    }

    fn decode(raw: Raw<'_>) -> Result<Self, DecodeError> {
        T::decode(raw).map(Self::new)
    }
}

/// A message without fields. It skips those that a later version adds.
impl Value for () {
    fn encode(&self, _: &mut Vec<u8>) {}

    fn decode(raw: Raw<'_>) -> Result<Self, DecodeError> {
        Fields::of(raw).map(drop)
    }
}

/// A pair is a message with the fields 1 and 2.
impl<A: Field, B: Field> Value for (A, B) {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.write(1, out);
        self.1.write(2, out);
    }

    fn decode(raw: Raw<'_>) -> Result<Self, DecodeError> {
        let fields = Fields::of(raw)?;
        Ok((A::read(&fields, 1)?, B::read(&fields, 2)?))
    }
}

impl<T: Value> Field for T {
    fn write(&self, number: u32, out: &mut Vec<u8>) {
        let start = out.len();
        put_key::<T>(number, out);
        let key_end = out.len();
        put_value(self, out);
        // Zero and the length of an empty value are a single byte 0.
        if out.get(key_end..) == Some(&[0]) {
            out.truncate(start);
        }
    }

    fn read(fields: &Fields<'_>, number: u32) -> Result<Self, DecodeError> {
        T::decode(fields.last(number))
    }
}

impl<T: Value> Field for Option<T> {
    fn write(&self, number: u32, out: &mut Vec<u8>) {
        if let Some(value) = self {
            put(number, value, out);
        }
    }

    fn read(fields: &Fields<'_>, number: u32) -> Result<Self, DecodeError> {
        match fields.last(number) {
            Raw::Missing => Ok(None),
            raw => T::decode(raw).map(Some),
        }
    }
}

impl<T: Value> Field for Vec<T> {
    fn write(&self, number: u32, out: &mut Vec<u8>) {
        if !T::IS_NUMBER {
            self.iter().for_each(|value| put(number, value, out));
        } else if !self.is_empty() {
            put_bytes(number, out, |out| self.iter().for_each(|value| value.encode(out)));
        }
    }

    fn read(fields: &Fields<'_>, number: u32) -> Result<Self, DecodeError> {
        let mut values = Self::new();
        for raw in fields.all(number) {
            match raw {
                Raw::Bytes(mut packed) if T::IS_NUMBER => {
                    while !packed.is_empty() {
                        values.push(T::decode(Raw::Number(take_number(&mut packed)?))?);
                    }
                }
                single => values.push(T::decode(single)?),
            }
        }
        Ok(values)
    }
}

/// An optional list that is never empty: no list and an empty one have the same encoding.
impl<T: Value> Field for Option<Vec<T>> {
    fn write(&self, number: u32, out: &mut Vec<u8>) {
        if let Some(values) = self {
            values.write(number, out);
        }
    }

    fn read(fields: &Fields<'_>, number: u32) -> Result<Self, DecodeError> {
        let values = Vec::read(fields, number)?;
        Ok(Some(values).filter(|values| !values.is_empty()))
    }
}

/// A map is a list of pairs.
impl<K: Field + Ord, V: Field> Field for BTreeMap<K, V> {
    fn write(&self, number: u32, out: &mut Vec<u8>) {
        for (key, value) in self {
            put_bytes(number, out, |out| {
                key.write(1, out);
                value.write(2, out);
            });
        }
    }

    fn read(fields: &Fields<'_>, number: u32) -> Result<Self, DecodeError> {
        Ok(Vec::read(fields, number)?.into_iter().collect())
    }
}
