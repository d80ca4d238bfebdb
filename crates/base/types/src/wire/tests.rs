//! The bytes of each kind of field, and the data that is refused.

use std::collections::BTreeMap;

use super::*;
use crate::{LeaderEpoch, NodeId, Offset, Timestamp, message, oneof};

#[derive(Debug, Default, PartialEq)]
struct Everything {
    number: u32,
    text: String,
    option: Option<u64>,
    numbers: Vec<NodeId>,
    texts: Vec<String>,
    map: BTreeMap<u8, String>,
    time: Timestamp,
    optional_list: Option<Vec<u32>>,
}

message! {
    Everything { number = 1, text = 2, option = 3, numbers = 4, texts = 5, map = 6, time = 7, optional_list = 16 }
}

#[derive(Debug, PartialEq)]
struct Outer {
    inner: Everything,
    choice: Choice,
}

message! { Outer { inner = 1, choice }.check() }

impl Outer {
    fn check(&self) -> Result<(), &'static str> {
        if self.inner.number == 7 { Err("seven is refused") } else { Ok(()) }
    }
}

#[derive(Debug, PartialEq)]
enum Choice {
    Nothing,
    Number(u32),
    Both { first: u32, second: bool },
}

oneof! { Choice { Nothing {} = 2, Number(number) = 3, Both { first = 1, second = 2 } = 4 } }

fn bytes(value: &impl Value) -> Vec<u8> {
    encode(1, value).split_off(1).into()
}

fn read<T: Value>(bytes: &[u8]) -> Result<T, DecodeError> {
    T::decode(Raw::Bytes(bytes))
}

#[test]
fn each_kind_of_field_has_the_bytes_of_protocol_buffers() {
    let full = Everything {
        number: 300,
        text: "ab".to_owned(),
        option: Some(0),
        numbers: vec![NodeId::new(1), NodeId::new(0)],
        texts: vec![String::new(), "c".to_owned()],
        map: BTreeMap::from([(0, "d".to_owned()), (5, String::new())]),
        time: Timestamp::from_ms(-1),
        optional_list: Some(vec![0]),
    };
    let expected = [
        &[0x08, 0xAC, 0x02][..],
        &[0x12, 2, b'a', b'b'],
        &[0x18, 0],
        &[0x22, 2, 1, 0],
        &[0x2A, 0, 0x2A, 1, b'c'],
        &[0x32, 3, 0x12, 1, b'd', 0x32, 2, 0x08, 5],
        &[0x38, 1],
        &[0x82, 0x01, 1, 0],
    ]
    .concat();
    assert_eq!(bytes(&full), expected);
    assert_eq!(read(&expected), Ok(full));
    assert_eq!(bytes(&Everything::default()), []);
    assert_eq!(read(&[]), Ok(Everything::default()));
}

#[test]
fn variants_are_fields_of_their_message() {
    for (choice, expected) in [
        (Choice::Nothing, &[0x12, 0][..]),
        (Choice::Number(0), &[0x18, 0]),
        (Choice::Both { first: 0, second: true }, &[0x22, 2, 0x10, 1]),
    ] {
        let outer = Outer { inner: Everything::default(), choice };
        assert_eq!(bytes(&outer), expected);
        assert_eq!(read(expected), Ok(outer));
    }
    assert_eq!(read::<Outer>(&[0x0A, 2, 0x08, 7, 0x12, 0]), Err(malformed("seven is refused")));
    assert_eq!(read::<Choice>(&[0x2A, 0]), Err(DecodeError::UnknownRecord));
}

#[test]
fn the_longest_numbers_are_read_as_they_were_written() {
    for epoch in [i32::MIN, -1, 0, i32::MAX].map(LeaderEpoch::new) {
        assert_eq!(read(&bytes(&(epoch, 0_u8))), Ok((epoch, 0_u8)));
    }
    let largest = [0x18, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0x01];
    assert_eq!(read(&largest), Ok(Everything { option: Some(u64::MAX), ..Everything::default() }));
}

#[test]
fn other_writers_are_understood() {
    // A list that is not packed, unknown fields of each type, and a field that is written twice.
    let data =
        [0x20, 1, 0x20, 2, 0x78, 9, 0x79, 1, 2, 3, 4, 5, 6, 7, 8, 0x7D, 1, 2, 3, 4, 0x7A, 1, 0, 0x08, 1, 0x08, 2];
    let expected = Everything { number: 2, numbers: vec![NodeId::new(1), NodeId::new(2)], ..Everything::default() };
    assert_eq!(read(&data), Ok(expected));
}

#[test]
fn damaged_data_is_refused() {
    for damaged in [
        &[0x00, 0][..],                                                      // the number 0
        &[0x08],                                                             // no value
        &[0x08, 0x80],                                                       // a value that is cut off
        &[0x12, 3, b'a'],                                                    // a text that is cut off
        &[0x12, 1, 0xFF],                                                    // no UTF-8
        &[0x10, 1],                                                          // a number instead of a text
        &[0x0A, 0],                                                          // a text instead of a number
        &[0x0B],                                                             // a group, which no version writes
        &[0x08, 0xFF, 0xFF, 0xFF, 0xFF, 0x1F],                               // more than 32 bits
        &[0x18, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0x02], // more than 64 bits
    ] {
        let refused = read::<Everything>(damaged);
        assert!(matches!(refused, Err(DecodeError::Malformed { .. })), "{damaged:?}: {refused:?}");
    }
    assert!(Offset::decode(Raw::Number(u64::MAX)).is_err());
}

#[test]
fn the_format_is_checked_first() {
    assert_eq!(decode::<Everything>(2, &[]), Err(DecodeError::Empty));
    assert!(matches!(decode::<Everything>(2, &[0]), Err(DecodeError::Malformed { .. })));
    assert_eq!(decode::<Everything>(2, &[3]), Err(DecodeError::NewerFormat { found: 3, known: 2 }));
    assert_eq!(decode(2, &[1]), Ok(Everything::default()));
    let entry = encode_entry(1, &[Choice::Nothing, Choice::Number(1)]);
    assert_eq!(entry[..], [1, 0x0A, 2, 0x12, 0, 0x0A, 2, 0x18, 1]);
    assert_eq!(decode_entry(1, &entry), Ok(vec![Choice::Nothing, Choice::Number(1)]));
}
