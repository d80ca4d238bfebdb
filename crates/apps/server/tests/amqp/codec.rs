//! The codec against the bytes of another implementation.

use highwater_amqp_wire::{Frame, Method};
use highwater_routing::table::Table;

use super::harness::{FRAME_MAX, encoded};

/// One frame for each method that pika knows, as pika encodes it.
const METHODS: &[u8] = include_bytes!("../../../../../fuzz/seeds/amqp_frames/methods");

#[test]
fn every_method_is_encoded_as_pika_encodes_it() {
    let (mut rest, mut methods) = (METHODS, Vec::new());
    while let Some(frame) = Frame::take(&mut rest, FRAME_MAX).unwrap() {
        assert!((0..frame.payload.len()).all(|length| Method::decode(&frame.payload[..length]).is_err()));
        methods.push(Method::decode(frame.payload).unwrap());
    }
    assert_eq!(methods.iter().flat_map(|method| encoded(1, method)).collect::<Vec<_>>(), METHODS);
    // Each string is the name of its argument, and every second flag is set.
    assert!(methods.contains(&Method::ExchangeDeclare {
        name: "exchange".into(),
        kind: "type".into(),
        is_passive: true,
        is_durable: false,
        is_auto_delete: true,
        is_internal: false,
        no_wait: true,
        arguments: Table::from([("a", "b".into())]),
    }));
}
