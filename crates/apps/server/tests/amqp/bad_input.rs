//! Malformed and misplaced frames. The codes are those of RabbitMQ 4.2, except where it drops the socket, waits, or reports an
//! internal error.

use highwater_amqp_wire::{Method, PROTOCOL_HEADER};
use highwater_net::Tls;
use highwater_routing::table::{DEPTH_MAX, Table, Value};

use super::harness::{Client, Fixture, declare, encoded, frame, header, publish};

async fn expect_errors(cases: &[(Vec<u8>, u16, &str)]) {
    let fixture = Fixture::new().await;
    let mut bystander = Client::open(&fixture).await;
    for (bytes, code, text) in cases {
        let mut client = Client::open(&fixture).await;
        client.write(bytes).await;
        client.expect_error(*code, text).await;
    }
    assert_eq!(bystander.declare("q").await, 0);
}

#[tokio::test]
async fn a_malformed_frame_closes_only_its_connection() {
    let deep = (0..DEPTH_MAX).fold(Table::default(), |inner, _| Table::from([("a", Value::Table(inner))]));
    expect_errors(&[
        (b"\x08\0\0\0\0\0\0x".to_vec(), 501, "FRAME_ERROR - type 8, invalid_frame_end_marker"),
        (frame(9, 1, b"ab"), 501, "unknown_frame"),
        (b"\x03\0\x01\0\x02\0\x01".to_vec(), 501, "frame_too_large"),
        (frame(1, 1, b"a"), 501, "truncated"),
        (frame(1, 1, &[0, 50, 0, 10, 0]), 501, "truncated"),
        (frame(1, 1, &[0, 90, 0, 10, 0]), 501, "after the last field"),
        (frame(1, 1, &[0, 60, 0, 70, 0, 0, 1, 255, 0]), 501, "Malformed UTF-8 in shortstr"),
        (frame(1, 1, &[0, 50, 0, 10, 0, 0, 0, 0, 0, 0, 0, 2, 0, b'?']), 501, "unknown type 0x3f"),
        (frame(1, 1, &[0, 50, 0, 10, 0, 0, 0, 0, 255, 255, 255, 255]), 501, "truncated"),
        (encoded(1, &declare("q", deep)), 501, "more than 32 levels"),
        (frame(1, 1, &[0, 99, 0, 1]), 503, "unknown method 1 of class 99"),
    ])
    .await;
}

#[tokio::test]
async fn the_frames_of_a_message_have_to_be_in_order_and_add_up() {
    let method = encoded(1, &publish("q"));
    let after = |frames: &[Vec<u8>]| [method.clone(), frames.concat()].concat();
    expect_errors(&[
        (frame(8, 1, b""), 505, "UNEXPECTED_FRAME - type 8"),
        (frame(3, 0, b"x"), 505, "type 3"),
        (frame(3, 1, b"x"), 505, "expected method frame"),
        (header(2, 1), 505, "expected method frame"),
        (method.repeat(2), 505, "expected content header for class 60, got non content header frame"),
        (after(&[frame(2, 1, &[0, 50])]), 505, "got one for class 50"),
        (after(&[frame(2, 1, &[0, 60, 0])]), 501, "cannot decode the content header"),
        (after(&[header(1, 1), method.clone()]), 505, "expected content body"),
        (after(&[header(1, 1), frame(3, 1, b"xx")]), 501, "longer than"),
    ])
    .await;
}

#[tokio::test]
async fn misplaced_and_unsupported_methods_are_refused() {
    let immediate =
        Method::BasicPublish { exchange: "".into(), key: "q".into(), is_mandatory: false, is_immediate: true };
    expect_errors(&[
        (encoded(2, &Method::TxSelect), 504, "CHANNEL_ERROR - expected 'channel.open'"),
        (encoded(1, &Method::ChannelOpen), 504, "second 'channel.open' seen"),
        (encoded(0, &Method::TxSelect), 504, "unexpected method in connection state running"),
        (encoded(1, &Method::TxSelectOk), 503, "COMMAND_INVALID - unimplemented method"),
        (encoded(1, &Method::ChannelCloseOk), 503, "unimplemented method"),
        (encoded(1, &immediate), 540, "NOT_IMPLEMENTED - immediate=true"),
        (encoded(1, &Method::BasicQos { size: 1, count: 1, is_global: false }), 540, "prefetch_size!=0 (1)"),
        (encoded(1, &Method::BasicRecover { requeue: false }), 540, "requeue=false"),
        (encoded(1, &Method::ChannelFlow { is_active: false }), 540, "active=false"),
    ])
    .await;
}

#[tokio::test]
async fn a_wrong_handshake_is_explained() {
    let fixture = Fixture::new().await;
    for greeting in [&b"GET / HTTP/1.1\r\n\r\n"[..], b"AMQP\x01\x01\x08\0"] {
        let mut client = Client::connect(&fixture, &Tls::default()).await;
        client.write(greeting).await;
        assert_eq!(client.rest().await, PROTOCOL_HEADER);
    }
    let open = Method::ConnectionOpen { vhost: "other".into() };
    for (bytes, code, text) in [
        (encoded(0, &open), 503, "expected 'connection.start_ok'"),
        (encoded(1, &Method::ChannelOpen), 505, "not open yet"),
        (b"\x01\0\0\0\x01\0\x01".to_vec(), 501, "frame_too_large"),
    ] {
        let mut client = Client::connect(&fixture, &Tls::default()).await;
        client.write(&[&PROTOCOL_HEADER[..], &bytes].concat()).await;
        client.next().await;
        client.expect_error(code, text).await;
    }
    for (channel_max, frame_max, text) in [
        (2_048, 0, "channel_max = 2048 is higher"),
        (0, 4_095, "frame_max = 4095 is lower"),
        (0, 131_073, "frame_max = 131073 is higher"),
        (0, 0, "NOT_ALLOWED - vhost other not found"),
    ] {
        let mut client = Client::guest(&fixture).await;
        client.tune(channel_max, frame_max, 0).await;
        client.send(open.clone()).await;
        client.expect_error(530, text).await;
    }
}
