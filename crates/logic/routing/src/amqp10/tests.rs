//! The codec of AMQP 1.0, and the conversion of messages.

use highwater_types::Timestamp;
use proptest::prelude::*;

use super::*;
use crate::message::{DeathReason, Message, Properties};
use crate::table::{self, Table};

fn put_bare(out: &mut Vec<u8>) {
    put_composite(out, section::PROPERTIES, |fields| {
        fields.add(7_u64).add(Value::Null).add("orders").add("order").add("/queues/a%20b").add("r1");
        fields.add(Value::Null).add(Value::Null).add(Value::Null).add(Value::Timestamp(5_001)).add("g");
    });
    put_descriptor(out, section::APPLICATION_PROPERTIES);
    put_map(out, |map| {
        map.add("n").add(Value::I32(7)).add("s").add("it's_1").add("ok").add(true);
        map.add("at").add(Value::Timestamp(1_234)).add("bytes").add([0_u8, 255].as_slice()).add("x-own").add(1_u8);
    });
}

fn with_body(body: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    put_composite(&mut out, section::HEADER, |fields| _ = fields.add(true));
    put_descriptor(&mut out, section::MESSAGE_ANNOTATIONS);
    put_map(&mut out, |map| {
        map.add(Value::Symbol("x-opt-jms-dest")).add(Value::I8(0));
        map.add(Value::Symbol("x-opt-at")).add(Value::Timestamp(1_234));
    });
    put_bare(&mut out);
    out.extend_from_slice(body);
    out
}

pub(crate) fn jms_message() -> Vec<u8> {
    with_body(b"\x00\x53\x77\xa1\x04text")
}

pub(crate) fn converted(encoded: &[u8]) -> Message {
    Incoming::of(&Sections::of(encoded).unwrap(), "", Timestamp::from_ms(9_000)).unwrap().message
}

fn encoded(message: &Message) -> Vec<u8> {
    let Payload { head, body, footer } = message.to_amqp10(Attempts::default());
    [head, body.to_vec(), footer].concat()
}

fn through_record(message: &Message) -> Message {
    highwater_types::wire::decode(1, &highwater_types::wire::encode(1, message)).unwrap()
}

#[test]
fn an_expiry_time_beyond_the_limit_of_a_time_to_live_never_comes() {
    let expiring_at = |ms| {
        let mut out = Vec::new();
        put_composite(&mut out, section::PROPERTIES, |fields| {
            (0..Property::AbsoluteExpiryTime as usize).for_each(|_| _ = fields.add(Value::Null));
            fields.add(Value::Timestamp(ms));
        });
        crate::extensions::expiration_ms(&converted(&out)).unwrap()
    };
    assert_eq!([10_000, 253_402_300_799_000].map(expiring_at), [Some(1_000), None]);
}

#[test]
fn every_kind_of_body_returns_byte_for_byte() {
    let bodies: [(&[u8], &[u8]); 8] = [
        (b"\x00\x53\x75\xb0\x00\x00\x00\x02ab", b"ab"),
        (b"\x00\x53\x75\xa0\x01a\x00\x53\x75\xa0\x00\x00\x53\x75\xa0\x02bc", b"abc"),
        (b"\x00\xa3\x10amqp:data:binary\xa0\x01a", b"a"),
        (b"\x00\x53\x77\xa1\x04text", b"text"),
        (b"\x00\x53\x77\x40", b"\x00\x53\x77\x40"),
        (b"\x00\x53\x76\x45\x00\x53\x76\x45", b"\x00\x53\x76\x45\x00\x53\x76\x45"),
        (b"\x00\x53\x75\xa0\x01a\x00\x53\x78\xc1\x01\x00", b"a"),
        (b"", b""),
    ];
    for (sections, value) in bodies {
        let message = through_record(&converted(&with_body(sections)));
        assert_eq!(message.body, value);
        let mut bare = Vec::new();
        put_bare(&mut bare);
        bare.extend_from_slice(sections);
        assert!(encoded(&message).ends_with(&bare), "{sections:x?}");
    }
}

#[test]
fn other_protocols_get_the_properties_that_rabbitmq_gives() {
    let message = converted(&jms_message());
    let Properties { message_id, reply_to, app_id, timestamp, delivery_mode, headers, .. } = &message.properties;
    assert_eq!([message_id, reply_to, app_id].map(|it| it.clone().unwrap()), ["7", "a b", "g"]);
    assert_eq!((*timestamp, *delivery_mode), (Some(5), Some(2)));
    assert_eq!(headers.as_ref().unwrap().get("n"), Some(&table::Value::I32(7)));
    assert_eq!(converted(b"\x00\x53\x77\x40").properties.delivery_mode, None);
    let older = message.to_amqp091().unwrap();
    assert_eq!(older.properties.kind.as_ref().unwrap(), "amqp-1.0");
    // A program that passes it on does not damage it.
    let passed_on = Message { properties: Properties { original: None, ..older.properties }, ..older };
    assert_eq!(Sections::of(&encoded(&passed_on)).unwrap().value(), Ok(Value::String("text")));
}

#[test]
fn a_dead_letter_keeps_its_annotations_and_gets_its_history() {
    let dead = converted(&jms_message()).dead_lettered("q", DeathReason::Rejected, "", None, Timestamp::from_ms(1));
    let bytes = encoded(&dead);
    let sections = Sections::of(&bytes).unwrap();
    sections.check().unwrap();
    assert_eq!(sections.annotations.get("x-opt-at"), Some(Value::Timestamp(1_234)));
    assert_eq!(sections.annotations.get("x-first-death-queue"), Some(Value::String("q")));
    assert_eq!(sections.annotations.get("x-own"), None);
    let Some(Value::Array(mut deaths)) = sections.annotations.get("x-opt-deaths") else { panic!("no history") };
    let Value::Map(death) = deaths.field() else { panic!("no death") };
    assert_eq!(death.get("reason"), Some(Value::Symbol("rejected")));
}

#[test]
fn sections_with_a_publisher_that_nobody_has_checked_are_not_passed_on() {
    let mut bytes = Vec::new();
    put_composite(&mut bytes, section::PROPERTIES, |fields| _ = fields.add(Value::Null).add(b"admin".as_slice()));
    let mut message = converted(&bytes);
    assert_eq!(Sections::of(&encoded(&message)).unwrap().property(Property::UserId), Value::Binary(b"admin"));
    message.properties.user_id = None;
    assert_eq!(Sections::of(&encoded(&message)).unwrap().property(Property::UserId), Value::Null);
}

#[test]
fn headers_become_application_properties_and_annotations() {
    let headers = Table::from([("n", table::Value::I64(1)), ("n", table::Value::Void), ("x-a", "b".into())]);
    let properties = Properties { headers: Some(headers), reply_to: Some("a b".into()), ..Properties::default() };
    let bytes = encoded(&Message { properties, body: "x".into(), ..Message::default() });
    let sections = Sections::of(&bytes).unwrap();
    assert_eq!(sections.application.collect::<Vec<_>>(), [Value::String("n"), Value::I64(1)]);
    assert_eq!(sections.annotations.get("x-a"), Some(Value::String("b")));
    assert_eq!(sections.property(Property::ReplyTo), Value::String("/queues/a%20b"));
}

#[test]
fn nesting_and_counts_are_bounded() {
    let check = |bytes: &[u8]| Value::take_checked(&mut { bytes }).map(drop);
    let nested = |depth| {
        (0..depth).fold(vec![0x40], |inner, _| {
            let mut out = Vec::new();
            put_list(&mut out, |list| _ = list.add_with(|out| out.extend(inner)));
            out
        })
    };
    assert_eq!(check(&nested(DEPTH_MAX)), Ok(()));
    assert_eq!(check(&nested(DEPTH_MAX + 1)), Err(Invalid::TooDeep));
    assert_eq!(check(&b"\x00\x53\x01".repeat(100_000)), Err(Invalid::TooDeep));
    assert_eq!(check(b"\xf0\x00\x00\x00\x05\xff\xff\xff\xff\x40"), Err(Invalid::WrongCount));
    assert_eq!(check(b"\xd0\xff\xff\xff\xff\x00"), Err(Invalid::Truncated));
}

proptest! {
    #[test]
    fn a_damaged_message_is_refused_or_passed_on_as_a_valid_one(damage in prop::collection::vec(any::<(usize, u8)>(), 1..4)) {
        let mut bytes = jms_message();
        let length = bytes.len();
        for (at, byte) in damage {
            bytes[at % length] = byte;
        }
        if let Ok(incoming) = Sections::of(&bytes).and_then(|it| Incoming::of(&it, "", Timestamp::from_ms(1))) {
            let again = encoded(&through_record(&incoming.message));
            prop_assert_eq!(Sections::of(&again).and_then(|sections| sections.check()), Ok(()));
        }
    }
}
