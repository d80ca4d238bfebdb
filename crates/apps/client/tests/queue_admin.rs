//! The operator's calls for queues, and queues without a stream: requests reach the server complete, answers are
//! returned, and changes are not repeated.

use std::time::Duration;

use crate::scripted::{Server, error, offset, status};
use highwater_client::{
    Client, DeadFilter, DeathCause, ErrorCode, LocateBy, MessageState, OffsetRange, Outcome, PartitionId, PausedBy,
    PeekQueue, QueueOrder, QueueSettings, QueueStart, RequestError, Settled, Timestamp,
};
use highwater_proto::v1;

/// Starts a server with a queue group that is paused in both of its partitions.
async fn start() -> (Server, Client) {
    let server = Server::start(1).await;
    server.set_queue((0..2).map(|partition| v1::QueuePartition {
        partition,
        oldest_offset: Some(4),
        oldest_age_ms: Some(1_500),
        pause: Some(v1::QueuePause { by: v1::PausedBy::Breaker.into(), at_ms: 5, reason: "9 of 9".to_owned() }),
        ..Default::default()
    }));
    let client = server.connect().await;
    (server, client)
}

const P2: PartitionId = PartitionId::new(2);

#[tokio::test]
async fn messages_are_received_and_settled_with_single_requests() {
    let (server, client) = start().await;
    let queue = client.queue("t", "g").name("me");
    let messages = queue.receive(5, Duration::from_secs(90)).await.unwrap();
    assert_eq!((messages.len(), messages[0].value(), messages[0].key()), (2, &b"0"[..], None));
    assert_eq!(
        (messages[1].record.offset, messages[1].attempt, messages[1].lease),
        (offset(1), 1, Duration::from_secs(9))
    );
    assert!(server.calls()[0].contains("messages_max: 5, wait_ms_max: 30000"));
    let settles = [messages[0].ack(), messages[1].fail("no paper")];
    let results = queue.settle(settles.clone()).await.unwrap();
    assert_eq!(results[0], Ok(Settled::Acked));
    assert_eq!(results[1], Ok(Settled::WillRetry { attempts: 0, after: Duration::ZERO }));
    let results = queue.settle([messages[0].extend(Duration::from_secs(7)), messages[1].release()]).await.unwrap();
    assert_eq!(results[0], Ok(Settled::Extended { lease: Duration::from_secs(30) }));
    assert_eq!(results[1].clone().unwrap_err().code, ErrorCode::LeaseLost, "another worker has the message");
    assert_eq!(queue.settle([]).await, Ok(Vec::new()));
    assert_eq!(server.calls().len(), 2, "an empty list is not sent");

    server.cut_call();
    queue.settle([messages[0].ack()]).await.unwrap();
    assert_eq!(server.calls().len(), 2, "an ack may be repeated");
    server.cut_call();
    assert_eq!(queue.settle(settles).await.unwrap_err().outcome(), Outcome::Unknown, "a failure may not be repeated");
}

#[tokio::test]
async fn a_refusal_does_not_hide_an_earlier_attempt_that_may_have_been_done() {
    let (server, client) = start().await;
    let admin = client.admin();
    let cut_and_refuse = || {
        server.cut_call();
        server.fail_call(status(&error(ErrorCode::UnknownGroup, "there is no such group")));
    };
    cut_and_refuse();
    assert_eq!(admin.resume_queue("t", "g").await.unwrap_err().outcome(), Outcome::Unknown);
    cut_and_refuse();
    assert_eq!(admin.describe_queue("t", "g").await.unwrap_err().code(), Some(ErrorCode::UnknownGroup));
}

#[tokio::test]
async fn queue_groups_are_created_listed_described_paused_and_deleted() {
    let (server, client) = start().await;
    let admin = client.admin();
    let settings = QueueSettings::new().attempts_max(3).order(QueueOrder::Key);
    let (settings, is_new) = admin.set_queue("t", "g", settings, QueueStart::End).await.unwrap();
    assert_eq!((settings.attempts_max, settings.order, is_new), (Some(3), Some(QueueOrder::Key), true));
    assert!(server.calls()[0].contains("from_end: true"));
    let listed = admin.list_queues(None).await.unwrap();
    assert_eq!((listed[0].topic.as_str(), listed[0].group.as_str()), ("t", "g"));
    let described = admin.describe_queue("t", "g").await.unwrap();
    let partition = &described.partitions[0];
    let pause = partition.pause.as_ref().unwrap();
    assert_eq!((pause.by, pause.at, pause.reason.as_str()), (Some(PausedBy::Breaker), Timestamp::from_ms(5), "9 of 9"));
    assert_eq!((partition.oldest, partition.oldest_age), (Some(offset(4)), Some(Duration::from_millis(1_500))));
    admin.pause_queue("t", "g", "lunch").await.unwrap();
    admin.resume_queue("t", "g").await.unwrap();
    server.calls();

    server.fail_call(status(&error(ErrorCode::UnknownGroup, "topic 't' has no queue group 'x'")));
    let failed = admin.delete_queue("t", "x").await.unwrap_err();
    assert_eq!((failed.code(), failed.outcome()), (Some(ErrorCode::UnknownGroup), Outcome::NotDone));
    server.cut_call();
    assert_eq!(admin.delete_queue("t", "g").await.unwrap_err().outcome(), Outcome::Unknown);
    assert_eq!(server.calls().len(), 2, "the change is not repeated");
    assert!(matches!(admin.list_queues(Some("a/b")).await, Err(RequestError::InvalidTopicName { .. })));
}

#[tokio::test]
async fn single_messages_are_peeked_at_rescheduled_and_located() {
    let (server, client) = start().await;
    let admin = client.admin();
    let peek = PeekQueue::new().partition(P2).from(offset(7)).max(5).records(true);
    let peeked = admin.peek_queue("t", "g", peek).await.unwrap();
    assert_eq!((peeked[0].partition, peeked[0].offset, peeked[0].priority), (P2, offset(7), 4));
    assert!(matches!(&peeked[0].status.state, MessageState::Leased { worker, .. } if worker == "w"));
    assert_eq!(peeked[0].record.as_ref().unwrap().timestamp, Timestamp::from_ms(5));
    admin.reschedule("t", "g", P2, offset(7), Timestamp::from_ms(99)).await.unwrap();
    assert!(server.calls()[1].contains("partition: 2, offset: 7, deliver_at_ms: 99"));
    server.fail_call(status(&error(ErrorCode::MessageLeased, "worker 'w' has it")));
    server.fail_call(status(&error(ErrorCode::MessageSettled, "it is done")));
    let failed = admin.cancel("t", "g", P2, offset(7)).await.unwrap_err();
    assert_eq!(failed.code(), Some(ErrorCode::MessageSettled), "a leased message is retried, a settled one is not");
    for by in [LocateBy::Offset(P2, offset(7)), LocateBy::Key("k".into()), LocateBy::MessageId("m".to_owned())] {
        let found = admin.locate("t", by, 3, 0).await.unwrap();
        assert_eq!((found[0].record.partition, found[0].record.offset), (P2, offset(7)));
        assert_eq!(found[0].groups["g"].state, MessageState::Ready);
    }
    let requests = server.calls();
    assert!(requests[2].contains("partition: Some(2), offset: Some(7)"), "{}", requests[2]);
    assert!(requests[3].contains(r#"key: Some(b"k")"#) && requests[4].contains(r#"message_id: "m""#));
}

#[tokio::test]
async fn dead_messages_are_listed_one_partition_after_the_other() {
    let (_server, client) = start().await;
    let admin = client.admin();
    let filter = DeadFilter::new().reason("timed out").offsets(OffsetRange::new(offset(2), offset(90)));
    let mut pages = admin.dead_messages("t", "g", filter, 2, true).await.unwrap();
    let mut found = Vec::new();
    while let Some(page) = pages.next_page().await.unwrap() {
        found.push(page.iter().map(|dead| (dead.partition.get(), dead.offset.get())).collect::<Vec<_>>());
    }
    assert_eq!(found, [vec![(0, 2), (0, 3)], vec![(0, 4)], vec![(1, 2), (1, 3)], vec![(1, 4)]]);
    let listed = admin.list_dead("t", "g", &DeadFilter::new(), 0, false).await.unwrap();
    let status = &listed.messages[0].status;
    assert!(matches!(&status.state, MessageState::Dead(death) if death.cause == Some(DeathCause::Attempts)));
    assert_eq!((status.journal[0].number, status.journal[0].reason.as_str()), (1, "no"));
}

#[tokio::test]
async fn dead_messages_are_redriven_or_dropped_once() {
    let (server, client) = start().await;
    let admin = client.admin();
    let filter = DeadFilter::new().key("k").dead_for_at_least(Duration::from_secs(1)).cause(DeathCause::Rejected);
    server.cut_call();
    let moved = admin.redrive("t", "g", &filter, Some(10), true).await.unwrap();
    assert_eq!((moved.messages, moved.has_more), (10, true));
    let requests = server.calls();
    assert_eq!(requests.len(), 2, "a request that only counts is retried");
    assert!(
        requests[0].contains("dead_for_ms_min: Some(1000)") && requests[0].contains("cause: Rejected"),
        "{}",
        requests[0]
    );
    for _ in 0..2 {
        server.cut_call();
    }
    assert_eq!(admin.redrive("t", "g", &filter, None, false).await.unwrap_err().outcome(), Outcome::Unknown);
    assert_eq!(admin.drop_dead("t", "g", &filter, None, false).await.unwrap_err().outcome(), Outcome::Unknown);
    assert_eq!(server.calls().len(), 2, "a request that changes messages is not retried");
    assert_eq!(admin.drop_dead("t", "g", &filter, Some(3), false).await.unwrap().messages, 3);
}
