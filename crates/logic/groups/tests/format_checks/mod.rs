//! Checks that the formats of consumer groups and queues share.

use std::fmt::Debug;

use highwater_golden::hex;
use highwater_groups::consumer::DecodeError;

/// Checks that a value has the bytes of the fixture `tests/fixtures/v1/{name}.hex`, whose text is `fixture`, and that
/// these bytes give the value.
pub(crate) fn check_bytes<T: Debug + PartialEq>(
    (name, fixture): (&str, &str),
    value: T,
    encoded: &[u8],
    decode: impl Fn(&[u8]) -> Result<T, DecodeError>,
) {
    hex::update(env!("CARGO_MANIFEST_DIR"), &format!("v1/{name}.hex"), &hex::encode(encoded));
    assert_eq!(hex::encode(encoded), fixture, "{name}");
    assert_eq!(decode(&hex::decode(fixture)), Ok(value));
}

/// Checks the records that are refused: those of a newer format, of an unknown kind (`unknown`), and damaged ones.
/// `fixture` holds `records`.
pub(crate) fn check_refused_records<T: Debug + PartialEq>(
    fixture: &str,
    records: &[T],
    unknown: &[u8],
    decode: impl Fn(&[u8]) -> Result<Vec<T>, DecodeError>,
) {
    check_refused_formats(fixture, &decode);
    assert_eq!(decode(unknown), Err(DecodeError::UnknownRecord));
    let bytes = hex::decode(fixture);
    for length in 1..bytes.len() {
        // An entry that is cut after a whole record looks like a shorter entry; the checksum of the log detects that.
        if let Ok(decoded) = decode(&bytes[..length]) {
            assert!(records.starts_with(&decoded));
        }
    }
}

pub(crate) fn check_refused_formats<T: Debug + PartialEq>(
    fixture: &str,
    decode: impl Fn(&[u8]) -> Result<T, DecodeError>,
) {
    let with_format = |format| {
        let mut bytes = hex::decode(fixture);
        bytes[0] = format;
        decode(&bytes)
    };
    assert_eq!(with_format(2), Err(DecodeError::NewerFormat { found: 2, known: 1 }));
    assert!(matches!(with_format(0), Err(DecodeError::Malformed { .. })));
    assert_eq!(decode(&[]), Err(DecodeError::Empty));
}

/// Returns the data with each of its bytes damaged in turn. Decoding it must never cause a panic.
pub(crate) fn damaged(fixture: &str) -> impl Iterator<Item = Vec<u8>> {
    let bytes = hex::decode(fixture);
    (0..bytes.len()).map(move |place| {
        let mut damaged = bytes.clone();
        damaged[place] ^= 0x55;
        damaged
    })
}
