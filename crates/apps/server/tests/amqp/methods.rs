//! The rules of the protocol that the front implements by itself.

use highwater_amqp_wire::{Method, MethodId};
use highwater_routing::table::Table;

use super::harness::{CLOSE_CHANNEL, Client, Fixture, encoded, frame, get, header, publish};

#[tokio::test]
async fn an_empty_name_is_the_last_queue_and_no_wait_has_no_answer() {
    let fixture = Fixture::new().await;
    let mut client = Client::open(&fixture).await;
    client.send(get("")).await;
    client.expect_channel_error(404, "NOT_FOUND - no previously declared queue").await;
    client.open_channel(1).await;
    client.declare("q").await;
    let (queue, key, arguments) = (String::new(), String::new(), Table::default());
    client.send(Method::QueueBind { queue, source: "amq.direct".into(), key, no_wait: true, arguments }).await;
    client.send(Method::QueuePurge { queue: String::new(), no_wait: true }).await;
    client.send(Method::ConfirmSelect { no_wait: true }).await;
    client
        .send(Method::BasicPublish {
            exchange: "amq.direct".into(),
            key: "q".into(),
            is_mandatory: true,
            is_immediate: false,
        })
        .await;
    client.write(&header(1, 0)).await;
    assert!(matches!(client.next().await, Method::BasicAck { tag: 1, .. }));
    client.consume("").await;
    assert_eq!(client.message().await, b"");
    client.send(Method::QueueDelete { queue: String::new(), if_unused: false, if_empty: false, no_wait: true }).await;
    assert_eq!(client.next().await, Method::BasicCancel { consumer: "c".into(), no_wait: true });
}

#[tokio::test]
async fn a_return_precedes_the_confirm_or_the_end_of_the_commit() {
    let fixture = Fixture::new().await;
    let returned = Method::BasicReturn { code: 312, text: "NO_ROUTE".into(), exchange: "".into(), key: "none".into() };
    for (select, last) in
        [(Method::ConfirmSelect { no_wait: false }, MethodId(60, 80)), (Method::TxSelect, MethodId(90, 21))]
    {
        let mut client = Client::open(&fixture).await;
        let is_transactional = client.call(select).await == Method::TxSelectOk;
        client.publish("none", b"lost").await;
        if is_transactional {
            client.send(Method::TxCommit).await;
        }
        assert_eq!(client.next().await, returned);
        assert_eq!(client.body().await, b"lost");
        assert_eq!(client.next().await.id(), last);
    }
}

#[tokio::test]
async fn a_failed_channel_discards_commands_and_both_sides_may_close_it_at_once() {
    let fixture = Fixture::new().await;
    let mut client = Client::open(&fixture).await;
    client.declare("q").await;
    client.send(get(&format!("x{}", "é".repeat(127)))).await;
    client.publish("q", b"discarded").await;
    let Method::ChannelClose { code, text, cause } = client.call(CLOSE_CHANNEL).await else { panic!("no error") };
    assert_eq!((code, cause), (404, MethodId(60, 70)));
    assert!(text.len() >= 254 && text.ends_with('é'), "{text}");
    assert_eq!(client.call(Method::ChannelCloseOk).await, Method::ChannelCloseOk);
    client.open_channel(1).await;
    assert_eq!(client.declare("q").await, 0);
}

#[tokio::test]
async fn channels_may_interleave_their_frames_and_frames_may_arrive_in_pieces() {
    let fixture = Fixture::new().await;
    let mut client = Client::guest(&fixture).await.opened(0, 4_096, 0).await;
    client.open_channel(2).await;
    client.declare("q").await;
    client.consume("q").await;
    let begun = [encoded(1, &publish("q")), encoded(2, &publish("q")), header(2, 1), header(1, 2), frame(3, 1, b"a")];
    for byte in [begun.concat(), frame(8, 0, b""), frame(3, 2, b"x")].concat() {
        client.write(&[byte]).await;
        tokio::task::yield_now().await;
    }
    assert_eq!(client.message().await, b"x");
    client.write(&frame(3, 1, b"b")).await;
    assert_eq!(client.message().await, b"ab");
    for bytes in [4_088, 4_089, 100_000] {
        let body: Vec<u8> = (0..=250).cycle().take(bytes).collect();
        client.publish("q", &body).await;
        assert!(client.message().await == body, "{bytes} bytes");
    }
}
