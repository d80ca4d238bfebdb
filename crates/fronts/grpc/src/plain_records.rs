//! Bounds the memory of plain records before they are decoded.

use highwater_service::{ApiError, Result};
use highwater_types::ErrorCode;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

/// The maximum number of records and headers in one request. A record or header can take as little as two bytes in the
/// message and many times that in memory, and the memory budget covers only the message.
const PARTS_MAX: usize = 65_536;

/// Rejects a message whose plain records would be far larger in memory than on the wire, before they are decoded.
pub(super) fn check(message: &[u8]) -> Result<()> {
    let mut parts = 0;
    let mut count = || {
        parts += 1;
        if parts > PARTS_MAX { Err(Fault::TooMany) } else { Ok(()) }
    };
    let counted = each_field(message, REQUEST_RECORDS_TAG, &mut |plain| {
        each_field(plain, PLAIN_RECORD_TAG, &mut |record| {
            count()?;
            each_field(record, RECORD_HEADER_TAG, &mut |_header| count())
        })
    });
    counted.map_err(|fault| match fault {
        Fault::Malformed => ApiError::invalid("invalid produce request: a field is longer than its message"),
        Fault::TooMany => {
            let message = format!("request exceeds the limit of {PARTS_MAX} records and headers: split it");
            ApiError::new(ErrorCode::BatchTooLarge, message)
        }
    })
}

/// The field numbers of `ProduceRequest.records`, `PlainRecords.records` and `Record.headers`.
const REQUEST_RECORDS_TAG: u32 = 6;
const PLAIN_RECORD_TAG: u32 = 1;
const RECORD_HEADER_TAG: u32 = 5;

#[derive(Debug)]
enum Fault {
    /// The message is not valid protobuf.
    Malformed,
    TooMany,
}

/// Calls `each` with the bytes of each field that has this tag.
fn each_field(mut message: &[u8], tag: u32, each: &mut dyn FnMut(&[u8]) -> Result<(), Fault>) -> Result<(), Fault> {
    while !message.is_empty() {
        let (found, wire_type) = decode_key(&mut message).map_err(|_| Fault::Malformed)?;
        if found != tag || wire_type != WireType::LengthDelimited {
            skip_field(wire_type, found, &mut message, DecodeContext::default()).map_err(|_| Fault::Malformed)?;
            continue;
        }
        let length = decode_varint(&mut message).map_err(|_| Fault::Malformed)?;
        let length = usize::try_from(length).map_err(|_| Fault::Malformed)?;
        let (field, rest) = message.split_at_checked(length).ok_or(Fault::Malformed)?;
        each(field)?;
        message = rest;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use highwater_proto::v1;
    use prost::Message;

    use super::*;

    #[test]
    fn what_grows_too_much_in_memory_is_refused_before_it_is_decoded() {
        let record = v1::Record { key: Some(Bytes::from("k")), value: Some(Bytes::from("v")), ..Default::default() };
        let request = |records: Vec<v1::Record>| {
            let payload = Some(v1::produce_request::Payload::Records(v1::PlainRecords { records }));
            v1::ProduceRequest { topic: "orders".to_owned(), payload, ..Default::default() }.encode_to_vec()
        };
        assert!(check(&request(vec![record; PARTS_MAX])).is_ok());
        let refusal = check(&request(vec![v1::Record::default(); PARTS_MAX + 1])).unwrap_err();
        assert_eq!(refusal.code, ErrorCode::BatchTooLarge, "{refusal}");
        let headers = vec![v1::Header::default(); PARTS_MAX];
        assert!(check(&request(vec![v1::Record { headers, ..Default::default() }])).is_err());
        // Repeated fields are counted together.
        let half = request(vec![v1::Record::default(); PARTS_MAX / 2 + 1]);
        assert!(check(&[half.clone(), half].concat()).is_err());
        assert!(check(b"\x32\x05\x0a").is_err(), "cut off");
        let batch = Some(v1::produce_request::Payload::Batch(vec![0x32; 1_000].into()));
        assert!(check(&v1::ProduceRequest { payload: batch, ..Default::default() }.encode_to_vec()).is_ok());
    }
}
