//! Decodes arbitrary bytes as frames of AMQP 1.0, as a performative, as a message and as a selector.
//!
//! Finds panics, and performatives or messages that cannot be read back.
#![no_main]

use highwater_amqp_wire::Output;
use highwater_amqp_wire::amqp10::{Control, Frame, Performative};
use highwater_routing::amqp10::{Attempts, Incoming, Payload, Sections, Value};
use highwater_routing::message::Message;
use highwater_routing::selector::{Dialect, Selector};
use highwater_types::{Timestamp, wire};
use libfuzzer_sys::fuzz_target;

const FRAME_MAX: u32 = 128 << 10;

fuzz_target!(|data: &[u8]| {
    check(Frame { channel: 0, body: data });
    check_message(data);
    let mut rest = data;
    while let Ok(Some(frame)) = Frame::take(&mut rest, FRAME_MAX) {
        check(frame);
    }
    for dialect in [Dialect::Jms, Dialect::Streams] {
        let _any_result = Selector::parse(&String::from_utf8_lossy(data), dialect);
    }
});

fn check(frame: Frame<'_>) {
    let Ok(Some((performative, message))) = frame.performative() else { return };
    check_message(message);
    let mut out = Output::default();
    out.performative(0, &performative);
    let bytes = out.pieces().collect::<Vec<_>>().concat();
    let mut body = Frame::take(&mut bytes.as_slice(), u32::MAX).unwrap().unwrap().body;
    Performative::take(&mut body).unwrap();
    assert!(body.is_empty());
}

fn check_message(bytes: &[u8]) {
    if let Ok(value) = Value::take_checked(&mut &*bytes) {
        let mut written = Vec::new();
        value.put(&mut written);
        Value::take_checked(&mut written.as_slice()).unwrap();
    }
    let Ok(sections) = Sections::of(bytes) else { return };
    let _any_result = sections.value().and_then(Control::read);
    let Ok(Incoming { message, .. }) = Incoming::of(&sections, "", Timestamp::from_ms(0)) else { return };
    let stored: Message = wire::decode(1, &wire::encode(1, &message)).unwrap();
    let _any_result = stored.to_amqp091();
    stored.record_headers(&mut Vec::new());
    let Payload { head, body, footer } = stored.to_amqp10(Attempts::default());
    Sections::of(&[head, body.to_vec(), footer].concat()).unwrap();
}
