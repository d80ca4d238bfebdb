//! Decodes a message unless it has too many others in it. Each takes four bytes in a record, and a KiB in memory.

use protox::prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use protox::prost_reflect::{DynamicMessage, MessageDescriptor};

use crate::Result;

const MESSAGES_MAX: usize = 100_000;
/// The decoder stops at this depth too.
const DEPTH_MAX: usize = 100;

pub(super) fn decode(kind: MessageDescriptor, input: &[u8]) -> Result<DynamicMessage> {
    let mut count = 0;
    if input.len() > 2 * MESSAGES_MAX {
        // The decoder reports a malformed message, at the place where the count has ended.
        let _is_well_formed = count_messages(&kind, &mut &*input, DEPTH_MAX, &mut count);
    }
    if count > MESSAGES_MAX {
        return Err(format!("it contains more than {MESSAGES_MAX} messages"));
    }
    DynamicMessage::decode(kind, input).map_err(|error| error.to_string())
}

fn count_messages(kind: &MessageDescriptor, input: &mut &[u8], depth: usize, count: &mut usize) -> Option<()> {
    *count += 1;
    while !input.is_empty() && *count <= MESSAGES_MAX {
        let (number, wire_type) = decode_key(input).ok()?;
        let of_extension = || Some(kind.get_extension(number)?.kind());
        let field = kind.get_field(number).map(|field| field.kind()).or_else(of_extension);
        match (wire_type, field.as_ref().and_then(|field| field.as_message())) {
            (WireType::EndGroup, _) => break,
            (WireType::StartGroup, Some(inner)) => count_messages(inner, input, depth.checked_sub(1)?, count)?,
            (WireType::LengthDelimited, Some(inner)) => {
                let length = usize::try_from(decode_varint(input).ok()?).ok()?;
                count_messages(inner, &mut input.split_off(..length)?, depth.checked_sub(1)?, count)?;
            }
            _ => skip_field(wire_type, number, input, DecodeContext::default()).ok()?,
        }
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protobuf::Schema;

    #[test]
    fn only_messages_count_and_not_bytes_that_look_like_them() {
        let text = r#"syntax = "proto3"; message M { repeated M inner = 1; repeated bytes plain = 2; }"#;
        let schema = Schema::compile("m.proto", [("m.proto".to_owned(), text.to_owned())].into()).unwrap();
        let repeated = |field: [u8; 4]| decode(schema.0.messages().next().unwrap(), &field.repeat(60_000)).map(drop);
        assert!(repeated([0x0a, 2, 0x0a, 0]).unwrap_err().contains("100000 messages"));
        assert_eq!(repeated([0x12, 2, 0x0a, 0]), Ok(()));
    }
}
