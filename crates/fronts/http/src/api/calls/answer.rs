//! Writes an answer of `highwater.v1` as JSON, straight from its encoding. The library would first build a tree with a KiB
//! for each message in it, and the records of one answer can have a million headers.
//!
//! Fields keep the names of the `.proto` files, 64-bit integers are numbers, and a field is only left out if it is optional.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use prost::bytes::Buf as _;
use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use serde::ser::{Error as _, SerializeMap as _};
use serde::{Serialize, Serializer};

/// Returns the JSON of a message that this node has encoded.
pub(super) fn to_json(kind: &MessageDescriptor, encoded: &[u8]) -> serde_json::Result<String> {
    serde_json::to_string(&Value { kind: &Kind::Message(kind.clone()), encoded: Encoded::Bytes(encoded) })
}

#[derive(Clone, Copy)]
enum Encoded<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

/// Returns the values of the field with this number.
fn values_in(mut message: &[u8], number: u32) -> impl Iterator<Item = Encoded<'_>> {
    let fields = std::iter::from_fn(move || take_field(&mut message));
    fields.filter(move |(found, _)| *found == number).map(|(_, value)| value)
}

fn take_field<'a>(message: &mut &'a [u8]) -> Option<(u32, Encoded<'a>)> {
    if message.is_empty() {
        return None;
    }
    let (number, wire_type) = decode_key(message).ok()?;
    let value = match wire_type {
        WireType::Varint => Encoded::Number(decode_varint(message).ok()?),
        WireType::SixtyFourBit => Encoded::Number(message.try_get_u64_le().ok()?),
        WireType::LengthDelimited => {
            let length = usize::try_from(decode_varint(message).ok()?).ok()?;
            Encoded::Bytes(message.split_off(..length)?)
        }
        // A test checks that the API has no fields of these types.
        WireType::ThirtyTwoBit | WireType::StartGroup | WireType::EndGroup => return None,
    };
    Some((number, value))
}

/// One value of a field.
struct Value<'a> {
    kind: &'a Kind,
    encoded: Encoded<'a>,
}

impl Serialize for Value<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        use Encoded::{Bytes, Number};
        match (self.kind, self.encoded) {
            (Kind::Message(kind), Bytes(message)) => write_message(kind, message, out),
            (Kind::String, Bytes(text)) => out.serialize_str(str::from_utf8(text).map_err(S::Error::custom)?),
            (Kind::Bytes, Bytes(bytes)) => out.serialize_str(&BASE64_STANDARD.encode(bytes)),
            (Kind::Bool, Number(number)) => out.serialize_bool(number != 0),
            (Kind::Uint32 | Kind::Uint64, Number(number)) => out.serialize_u64(number),
            (Kind::Int32 | Kind::Int64, Number(number)) => out.serialize_i64(number.cast_signed()),
            (Kind::Sint64, Number(number)) => out.serialize_i64(from_zigzag(number)),
            (Kind::Double, Number(bits)) => out.serialize_f64(f64::from_bits(bits)),
            (Kind::Enum(kind), Number(number)) => {
                let number = number.cast_signed();
                match i32::try_from(number).ok().and_then(|number| kind.get_value(number)) {
                    Some(known) => out.serialize_str(known.name()),
                    // A newer node has answered.
                    None => out.serialize_i64(number),
                }
            }
            (kind, _) => Err(S::Error::custom(format!("a field of the type {kind:?} cannot be written as JSON"))),
        }
    }
}

const fn from_zigzag(number: u64) -> i64 {
    (number >> 1).cast_signed() ^ -(number & 1).cast_signed()
}

fn write_message<S: Serializer>(kind: &MessageDescriptor, message: &[u8], out: S) -> Result<S::Ok, S::Error> {
    let mut object = out.serialize_map(None)?;
    for field in kind.fields() {
        if !field.supports_presence() || values_in(message, field.number()).next().is_some() {
            object.serialize_entry(field.name(), &Field { field: field.clone(), message })?;
        }
    }
    object.end()
}

/// All that a message has of one field.
struct Field<'a> {
    field: FieldDescriptor,
    message: &'a [u8],
}

impl Serialize for Field<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let kind = &self.field.kind();
        let mut values = values_in(self.message, self.field.number());
        if let Some(entry) = kind.as_message().filter(|_| self.field.is_map()) {
            return out.collect_map(values.map(|value| {
                let message = value.bytes();
                (
                    Field { field: entry.map_entry_key_field(), message },
                    Field { field: entry.map_entry_value_field(), message },
                )
            }));
        }
        if self.field.is_packed() {
            let mut packed = values.next().map(Encoded::bytes).unwrap_or_default();
            let numbers = std::iter::from_fn(|| decode_varint(&mut packed).ok());
            return out.collect_seq(numbers.map(|number| Value { kind, encoded: Encoded::Number(number) }));
        }
        if self.field.is_list() {
            return out.collect_seq(values.map(|encoded| Value { kind, encoded }));
        }
        let default = match kind {
            Kind::Message(_) | Kind::String | Kind::Bytes => Encoded::Bytes(&[]),
            _ => Encoded::Number(0),
        };
        Value { kind, encoded: values.next().unwrap_or(default) }.serialize(out)
    }
}

impl<'a> Encoded<'a> {
    const fn bytes(self) -> &'a [u8] {
        match self {
            Self::Bytes(bytes) => bytes,
            Self::Number(_) => &[],
        }
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use prost_reflect::{DynamicMessage, MapKey, SerializeOptions, Value as Dynamic};

    use super::super::DESCRIPTORS;
    use super::*;

    /// Returns a message in which every field has a value, as far as a `oneof` allows it.
    fn filled(kind: &MessageDescriptor) -> DynamicMessage {
        let mut message = DynamicMessage::new(kind.clone());
        for field in kind.fields() {
            let value = match field.kind() {
                Kind::Message(entry) if field.is_map() => {
                    let entry = |key: &str| (MapKey::String(key.into()), sample(&entry.map_entry_value_field().kind()));
                    Dynamic::Map(["", "key"].map(entry).into())
                }
                kind if field.is_list() => Dynamic::List(vec![sample(&kind), Dynamic::default_value(&kind)]),
                kind => sample(&kind),
            };
            message.set_field(&field, value);
        }
        message
    }

    fn sample(kind: &Kind) -> Dynamic {
        match kind {
            Kind::Message(kind) => Dynamic::Message(filled(kind)),
            Kind::String => Dynamic::String("\"Zürich\"\n".into()),
            Kind::Bytes => Dynamic::Bytes(b"\xff\0"[..].into()),
            Kind::Bool => Dynamic::Bool(true),
            Kind::Uint32 => Dynamic::U32(u32::MAX),
            Kind::Uint64 => Dynamic::U64(u64::MAX),
            Kind::Int32 => Dynamic::I32(-300),
            Kind::Int64 | Kind::Sint64 => Dynamic::I64(i64::MIN + 1),
            Kind::Double => Dynamic::F64(0.25),
            Kind::Enum(_) => Dynamic::EnumNumber(1),
            other => panic!("the writer does not know the type {other:?}"),
        }
    }

    #[test]
    fn every_message_of_the_api_is_written_as_the_library_writes_it() {
        let options = SerializeOptions::new()
            .use_proto_field_name(true)
            .stringify_64_bit_integers(false)
            .skip_default_fields(false);
        for kind in DESCRIPTORS.as_ref().unwrap().all_messages() {
            for message in [DynamicMessage::new(kind.clone()), filled(&kind)] {
                let expected = message.serialize_with_options(serde_json::value::Serializer, &options).unwrap();
                let written = to_json(&kind, &message.encode_to_vec()).unwrap();
                assert_eq!(serde_json::from_str::<serde_json::Value>(&written).unwrap(), expected, "{}", kind.name());
            }
        }
    }
}
