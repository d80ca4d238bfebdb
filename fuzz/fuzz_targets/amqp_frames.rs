//! Decodes arbitrary bytes as AMQP frames, and as the payload of a method or of a content header.
//!
//! Finds panics, and values that change when they are sent on, stored or dead-lettered.
#![no_main]

use highwater_amqp_wire::{ContentHeader, Frame, Method, Output};
use highwater_routing::message::{DeathReason, Message};
use highwater_types::{Timestamp, wire};
use libfuzzer_sys::fuzz_target;

const FRAME_MAX: u32 = 128 << 10;

fuzz_target!(|data: &[u8]| {
    check(data);
    let mut rest = data;
    while let Ok(Some(frame)) = Frame::take(&mut rest, FRAME_MAX) {
        check(frame.payload);
    }
});

fn check(payload: &[u8]) {
    if let Ok(method) = Method::decode(payload) {
        assert_eq!(Method::decode(&sent(|out| out.method(1, &method))), Ok(method));
    }
    let Ok(ContentHeader { properties, .. }) = ContentHeader::decode(payload) else { return };
    let mut message = Message { properties, ..Message::default() };
    let header = ContentHeader::decode(&sent(|out| out.content(1, &message, FRAME_MAX)));
    assert_eq!(header.unwrap().properties, message.properties);
    // A record of another protocol can claim any history.
    message.properties.is_dead_lettered = true;
    let dead = message.dead_lettered("q", DeathReason::Expired, "", None, Timestamp::from_ms(0));
    assert!(dead.would_cycle("q"));
    dead.record_headers(&mut Vec::new());
    assert_eq!(wire::decode(1, &wire::encode(1, &dead)), Ok(dead));
}

/// Returns the payload of the first frame that `write` appends.
fn sent(write: impl FnOnce(&mut Output)) -> Vec<u8> {
    let mut out = Output::default();
    write(&mut out);
    let bytes = out.pieces().collect::<Vec<_>>().concat();
    Frame::take(&mut bytes.as_slice(), u32::MAX).unwrap().unwrap().payload.to_vec()
}
