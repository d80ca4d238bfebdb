//! Typed handlers and tower services, called with messages that the test builds.

use std::collections::HashMap;
use std::future::{Ready, pending};
use std::task::{Context, Poll};

use futures_util::FutureExt;
use highwater_client::{
    CodecError, Json, MessageOutcome, PartitionId, QueueMessage, Record, TestMessage, service_handler, typed,
};
use tower::{Service, ServiceBuilder};

fn message(value: &'static str) -> TestMessage {
    TestMessage::new(Record::new(value))
}

#[test]
fn a_test_message_has_the_parts_of_its_record() {
    let record = Record::json(&7).unwrap().key("anna").partition(PartitionId::new(2));
    let message = TestMessage::new(record).topic("orders").offset(9).attempt(3).build();
    assert_eq!(message.json(), Ok(7));
    assert_eq!(message.key().unwrap(), b"anna");
    assert_eq!(message.header("content-type").unwrap(), b"application/json");
    assert_eq!(message.attempt, 3);
    let record = message.record;
    assert_eq!(format!("{}-{} {}", record.topic, record.partition, record.offset), "orders-2 9");
}

#[tokio::test]
async fn the_test_sees_an_outcome_that_the_handler_only_named() {
    let handler = |message: QueueMessage| async move { drop(message.reject("too late")) };
    assert_eq!(message("").handle_with(handler).await, MessageOutcome::reject("too late"));
}

#[tokio::test]
async fn a_result_that_is_too_large_fails_the_attempt() {
    let reply = |bytes| message("").handle_with(move |_| async move { MessageOutcome::reply(vec![0; bytes]) });
    assert!(matches!(reply(65_536).await, MessageOutcome::AckWithResult { .. }));
    let MessageOutcome::Fail { reason, .. } = reply(65_537).await else { panic!("the attempt has not failed") };
    assert!(reason.contains("65537 bytes exceeds the limit"), "{reason}");
}

#[tokio::test]
async fn a_result_that_is_to_be_kept_too_long_fails_the_attempt() {
    let keep = |seconds| {
        let keep_for = std::time::Duration::from_secs(seconds);
        message("").handle_with(move |_| async move { MessageOutcome::AckWithResult { value: "1".into(), keep_for } })
    };
    let week = 7 * 24 * 3_600;
    assert!(matches!(keep(week).await, MessageOutcome::AckWithResult { .. }));
    assert_eq!(keep(week + 1).await, MessageOutcome::fail("a result can be kept for at most 7 days"));
}

#[tokio::test]
async fn a_typed_handler_gets_only_what_can_be_decoded() {
    let double = typed(Json, |number: u32, _| async move { MessageOutcome::reply_json(&(2 * number)) });
    assert_eq!(message("21").handle_with(&double).await, MessageOutcome::reply("42"));
    for record in [Record::new("-1"), Record::new("21 x"), Record::new(vec![0xff]), Record::tombstone("key")] {
        let outcome = TestMessage::new(record).handle_with(&double).await;
        let MessageOutcome::Reject { reason } = outcome else { panic!("{outcome:?}") };
        assert!(reason.starts_with("the value cannot be decoded: ") && reason.contains("column"), "{reason}");
    }
}

#[test]
fn a_value_that_cannot_be_encoded_is_neither_sent_nor_acked() {
    let by_tuple = HashMap::from([((1, 2), 3)]);
    let error = Record::json(&by_tuple).unwrap_err();
    assert!(matches!(error, CodecError::Encode(_)), "{error}");
    assert_eq!(MessageOutcome::reply_json(&by_tuple), MessageOutcome::fail(error));
}

#[tokio::test]
async fn a_message_waits_until_the_service_is_ready() {
    let service = ServiceBuilder::new().concurrency_limit(1).service_fn(|hangs: bool| async move {
        if hangs {
            pending::<()>().await;
        }
        Err::<(), _>("no paper")
    });
    let call = service_handler(service);
    let handler = typed(Json, move |hangs, _| call(hangs));
    let mut first = handler(message("true").build());
    let mut second = handler(message("false").build());
    assert_eq!((&mut first).now_or_never(), None);
    assert_eq!((&mut second).now_or_never(), None);
    drop(first);
    assert_eq!(second.await, MessageOutcome::fail("no paper"));
}

#[derive(Clone)]
struct Broken;

impl Service<QueueMessage> for Broken {
    type Response = ();
    type Error = &'static str;
    type Future = Ready<Result<(), Self::Error>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Err("the pool is closed"))
    }

    fn call(&mut self, _: QueueMessage) -> Self::Future {
        panic!("the service was called although it is not ready")
    }
}

#[tokio::test]
async fn a_service_that_cannot_become_ready_fails_the_attempt() {
    assert_eq!(message("").handle_with(service_handler(Broken)).await, MessageOutcome::fail("the pool is closed"));
}
