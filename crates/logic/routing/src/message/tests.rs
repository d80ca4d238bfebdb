//! Tests of the stored form of messages and their tables, and of the history of dead letters.

use highwater_types::Timestamp;
use highwater_types::batch::{self, BatchBuilder, Record};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use super::DeathReason::{Expired, Rejected};
use super::*;
use crate::table::encoding::{Field, Malformed};
use crate::table::{DEPTH_MAX, Table, Value};

fn record(key: Option<&[u8]>, value: &[u8], headers: &[(&str, Option<&[u8]>)]) -> Record {
    let mut builder = BatchBuilder::default();
    builder.append(Timestamp::from_ms(0), key, Some(value), headers).unwrap();
    batch::records(builder.finish().unwrap()).unwrap().next().unwrap().unwrap()
}

fn stored(message: &Message) -> Record {
    let mut headers = Vec::new();
    message.record_headers(&mut headers);
    record(None, &message.body, &headers.iter().map(|(name, value)| (&**name, Some(&**value))).collect::<Vec<_>>())
}

fn with_headers(headers: impl Into<Table>) -> Message {
    let properties = Properties { headers: Some(headers.into()), ..Properties::default() };
    Message { exchange: "e".into(), routing_key: "k".into(), properties, body: "b".into() }
}

fn encoded(field: &impl Field) -> Vec<u8> {
    let mut out = Vec::new();
    field.put(&mut out);
    out
}

fn header(message: &Message, name: &str) -> String {
    message.properties.headers.as_ref().unwrap().get(name).unwrap().to_string()
}

fn died(message: &Message, queue: &str, reason: DeathReason) -> Message {
    message.dead_lettered(queue, reason, "dlx", None, Timestamp::from_ms(5_000))
}

/// Returns a value of each type, with its stored form and its text.
fn samples() -> Vec<(Value, &'static [u8], &'static str)> {
    vec![
        (Value::Bool(true), b"t\x01", "true"),
        (Value::I8(-1), b"b\xFF", "-1"),
        (Value::U8(255), b"B\xFF", "255"),
        (Value::I16(-2), b"s\xFF\xFE", "-2"),
        (Value::U16(2), b"u\0\x02", "2"),
        (Value::I32(3), b"I\0\0\0\x03", "3"),
        (Value::U32(4), b"i\0\0\0\x04", "4"),
        (Value::I64(5), b"l\0\0\0\0\0\0\0\x05", "5"),
        (Value::F32(1.5_f32.to_bits()), b"f\x3F\xC0\0\0", "1.5"),
        (Value::F64(1.5_f64.to_bits()), b"d\x3F\xF8\0\0\0\0\0\0", "1.5"),
        (Value::Decimal { scale: 3, value: 25 }, b"D\x03\0\0\0\x19", "0.025"),
        ("a".into(), b"S\0\0\0\x01a", "a"),
        (Value::Bytes("a".into()), b"x\0\0\0\x01a", "a"),
        (Value::Timestamp(6), b"T\0\0\0\0\0\0\0\x06", "6"),
        (Value::Array(vec![Value::Void, "\"\n".into()]), b"A\0\0\0\x08VS\0\0\0\x02\"\n", r#"[null,"\"\u000a"]"#),
        (Value::Table([("a", Value::Void)].into()), b"F\0\0\0\x03\x01aV", r#"{"a":null}"#),
    ]
}

#[test]
fn a_correction_may_be_as_large_as_what_it_replaces_and_a_decimal_stays_one() {
    let message = |letter: &str, scale, value| {
        with_headers([("large", letter.repeat(70_000).as_str().into()), ("price", Value::Decimal { scale, value })])
    };
    let (mut edited, corrected) = (stored(&message("a", 2, 150)), message("b", 1, 25));
    edited.headers.splice(3.., stored(&corrected).headers.split_off(3));
    assert!(Message::from_record(&edited, "q") == corrected);
}

#[test]
fn headers_that_another_client_has_changed_or_added_arrive_with_their_types() {
    let message = |region: &str, retries, delay| {
        with_headers([
            ("region", region.into()),
            ("retries", Value::I32(retries)),
            ("delay", Value::I64(delay)),
            ("same", Value::U8(1)),
        ])
    };
    let mut edited = stored(&message("wrong", 3, 5));
    edited.headers.reverse();
    assert_eq!(Message::from_record(&edited, "q"), message("wrong", 3, 5));
    let large = "x".repeat(130_000);
    let changes = [
        ("region", "right"),
        ("retries", "0"),
        ("amqp.header.delay", "6"),
        ("reply-to", "r"),
        ("new", "n"),
        ("large", &large),
    ];
    edited.headers.retain(|header| changes.iter().all(|(name, _)| *name != header.name.as_str()));
    edited.headers.extend(record(None, b"", &changes.map(|(name, text)| (name, Some(text.as_bytes())))).headers);
    let mut expected = message("right", 0, 6);
    expected.properties.reply_to = Some("r".into());
    expected.properties.headers.as_mut().unwrap().insert("new", "n".into());
    expected.properties.headers.as_mut().unwrap().insert("x-omitted-headers", Value::I32(1));
    assert_eq!(Message::from_record(&edited, "q"), expected);
}

#[test]
fn the_stored_form_of_values_never_changes() {
    for (value, bytes, text) in samples() {
        assert_eq!(value.to_string(), text);
        let (table, bytes) = (Table::from([("n", value)]), [b"\x01\x01n", bytes].concat());
        assert_eq!(wire::encode(1, &table), bytes);
        assert_eq!(wire::decode(1, &bytes), Ok(table));
    }
}

#[test]
fn the_stored_form_of_messages_never_changes() {
    const PROPERTIES: &[u8] =
        b"\xFF\xFE\x01a\x01b\0\0\0\x06\x03ttlB\x07\x02\x09\x01c\x01d\x011\x01f\0\0\0\0\0\0\0\x08\x01g\x01h\x01i\x01j";
    let text = |text: &'static str| Some(Bytes::from(text));
    let properties = Properties {
        content_type: text("a"),
        content_encoding: text("b"),
        headers: Some([("ttl", Value::U8(7))].into()),
        delivery_mode: Some(2),
        priority: Some(9),
        correlation_id: text("c"),
        reply_to: text("d"),
        expiration: text("1"),
        message_id: text("f"),
        timestamp: Some(8),
        kind: text("g"),
        user_id: text("h"),
        app_id: text("i"),
        cluster_id: text("j"),
        is_dead_lettered: true,
        is_from_failover: false,
        original: None,
    };
    let message = Message { properties, ..with_headers([]) };
    let headers: [(&str, &[u8]); 8] = [
        ("amqp.exchange", b"e"),
        ("amqp.routing-key", b"k"),
        ("amqp.properties", PROPERTIES),
        ("content-type", b"a"),
        ("message-id", b"f"),
        ("correlation-id", b"c"),
        ("reply-to", b"d"),
        ("amqp.header.ttl", b"7"),
    ];
    let golden = record(None, b"b", &headers.map(|(name, value)| (name, Some(value))));
    assert_eq!(Message::from_record(&golden, "q"), message, "as release 0.3 stored it, with fewer copies");
    let copies: [(&str, &[u8]); 3] = [("amqp.type", b"g"), ("amqp.app-id", b"i"), ("amqp.content-encoding", b"b")];
    let headers = [&headers[..7], &copies, &headers[7..]].concat();
    let golden = record(None, b"b", &headers.into_iter().map(|(name, value)| (name, Some(value))).collect::<Vec<_>>());
    assert_eq!(stored(&message), golden);
    assert_eq!(Message::from_record(&golden, "q"), message);
    assert_eq!(wire::encode(1, &message), [b"\x01\x0A\x01e\x12\x01k\x1A\x2A", PROPERTIES, b"\x22\x01b"].concat());
    assert!(!Properties::from_all(PROPERTIES).unwrap().is_dead_lettered, "a client cannot set the bit");
    assert_eq!(encoded(&message.properties)[..2], [0xFF, 0xFC], "a client does not see the bit");
}

#[test]
fn a_table_is_encodable_exactly_if_it_can_be_decoded_again() {
    let nested = |depth| Table::from([("a", (1..depth).fold(Value::Void, |inner, _| Value::Array(vec![inner])))]);
    assert_eq!(Table::from_all(&encoded(&nested(DEPTH_MAX))), Ok(nested(DEPTH_MAX)));
    assert_eq!(Table::from_all(&encoded(&nested(DEPTH_MAX + 1))), Err(Malformed::TooDeep));
    assert!(nested(DEPTH_MAX).is_encodable() && !nested(DEPTH_MAX + 1).is_encodable());
    assert!(!Table::from([(&*"n".repeat(256), Value::Void)]).is_encodable());
}

#[test]
fn a_message_may_have_more_headers_than_a_record() {
    let message = with_headers((0..2_000).map(|number| (number.to_string(), Value::Void)).collect::<Table>());
    assert_eq!(stored(&message).headers.len(), 1_016);
    assert_eq!(Message::from_record(&stored(&message), "q"), message);
}

#[test]
fn a_record_of_another_protocol_becomes_a_message_that_fits_a_frame() {
    let (long, large) = ("n".repeat(256), vec![0; 128 << 10]);
    let headers: [(&str, Option<&[u8]>); 5] = [
        ("Content-Type", Some(b"text/csv")),
        (&long, None),
        ("message-id", Some(&large)),
        ("amqp.properties", Some(b"\xFF")),
        ("null", None),
    ];
    let mut expected = with_headers([
        ("x-record-key", "key".into()),
        ("Content-Type", "text/csv".into()),
        ("amqp.properties", Value::Bytes(vec![0xFF].into())),
        ("null", Value::Void),
        ("x-omitted-headers", Value::I32(2)),
    ]);
    expected.exchange = "".into();
    expected.properties.content_type = Some("text/csv".into());
    expected.properties.delivery_mode = Some(2);
    assert_eq!(Message::from_record(&record(Some(b"key"), b"b", &headers), "k"), expected);
}

#[test]
fn deaths_are_counted_by_queue_and_reason_with_the_latest_first() {
    let mut message = with_headers([("CC", Value::Array(vec!["cc".into()]))]);
    message.properties.expiration = Some("50".into());
    let once = message.dead_lettered("a", Rejected, "dlx", Some("new"), Timestamp::from_ms(1_999));
    assert_eq!((&*once.exchange, &*once.routing_key, &once.properties.expiration), ("dlx", "new", &None));
    let twice = died(&once, "b", Expired);
    let summary =
        |which| ["exchange", "queue", "reason"].map(|name| header(&twice, &format!("x-{which}-death-{name}")));
    assert_eq!([summary("first"), summary("last")], [["e", "a", "rejected"], ["dlx", "b", "expired"]]);
    let history = concat!(
        r#"[{"count":2,"reason":"rejected","queue":"a","time":1,"exchange":"e","routing-keys":["k","cc"],"#,
        r#""original-expiration":"50"},"#,
        r#"{"count":1,"reason":"expired","queue":"b","time":5,"exchange":"dlx","routing-keys":["new"]}]"#,
    );
    assert_eq!(header(&died(&twice, "a", Rejected), "x-death"), history);
}

#[test]
fn a_rejection_or_a_new_publication_breaks_a_cycle() {
    let expired = died(&with_headers([]), "a", Expired);
    assert!(expired.would_cycle("a") && !expired.would_cycle("b"));
    assert!(died(&expired, "b", Expired).would_cycle("a"));
    assert!(!died(&expired, "b", Rejected).would_cycle("a"));
    let copy = with_headers(expired.properties.headers.unwrap());
    assert!(!died(&copy, "b", Expired).would_cycle("a"));
}

fn bytes() -> impl Strategy<Value = Bytes> {
    vec(any::<u8>(), 0..=255).prop_map(Bytes::from)
}

fn tables() -> impl Strategy<Value = Table> {
    let values: Vec<Value> = samples().into_iter().map(|(value, ..)| value).collect();
    let values =
        prop_oneof![prop::sample::select(values), bytes().prop_map(Value::Text)]
            .prop_recursive(3, 8, 3, |inner| vec(inner, 0..3).prop_map(Value::Array));
    vec(("ttl|Delay|highwater-queue|amqp\\.properties|.{0,8}", values), 0..6).prop_map(Table::from_iter)
}

proptest! {
    #[test]
    fn every_message_is_read_back_exactly_and_none_of_its_headers_steers_the_queue(
        (exchange, key) in (".{0,20}", ".{0,20}"),
        (headers, reply_to, priority) in (option::of(tables()), option::of(bytes()), any::<Option<u8>>()),
        body in bytes(),
    ) {
        let properties = Properties { headers, reply_to, priority, ..Properties::default() };
        let message = Message { exchange: exchange.into(), routing_key: key.into(), properties, body };
        let record = stored(&message);
        let steering = ["ttl", "Delay", "highwater-queue"];
        prop_assert!(record.headers.iter().all(|header| !steering.contains(&header.name.as_str())));
        prop_assert_eq!(&Message::from_record(&record, "q"), &message);
        prop_assert_eq!(wire::decode(1, &wire::encode(1, &message)), Ok(message));
    }
}
