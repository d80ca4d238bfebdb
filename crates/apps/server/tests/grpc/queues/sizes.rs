//! Large messages: no answer is more than a client takes that is not set otherwise, and one that is breaks nothing but itself.

use std::collections::BTreeSet;

use highwater_proto::v1::queue_service_client::QueueServiceClient;
use highwater_proto::v1::{self};
use tonic::transport::Channel;

use super::client::{GROUP, ack, fail, open, peek, receive, value};
use crate::batches::batch;
use crate::grpc::harness::{Fixture, TOPIC};

const LARGE: usize = 600_000;
const GIANT: usize = 5_000_000;

/// The attempts after which a message that no worker can take is dead.
const ATTEMPTS_MAX: u32 = 4;

/// A client as it comes: it takes 4 MiB.
fn plain(fixture: &Fixture) -> QueueServiceClient<Channel> {
    QueueServiceClient::new(fixture.channel.clone())
}

async fn with_large(count: usize) -> Fixture {
    let fixture = Fixture::new().await;
    let settings = v1::QueueSettings {
        attempts_max: Some(1),
        breaker: Some(v1::QueueBreaker { is_off: true, ..Default::default() }),
        ..Default::default()
    };
    fixture.set_queue(settings).await;
    fixture.fill(count, LARGE).await;
    fixture
}

#[tokio::test(flavor = "multi_thread")]
async fn looks_at_large_messages_come_in_parts_that_any_client_takes() {
    let fixture = with_large(20).await;
    let mut client = plain(&fixture);
    let (mut seen, mut from) = (BTreeSet::new(), 0);
    loop {
        let request = v1::PeekQueueRequest { partition: Some(0), from: Some(from), ..peek() };
        let part = client.peek_queue(request).await.unwrap().into_inner();
        assert!(
            part.messages.iter().all(|peeked| peeked.record.as_ref().unwrap().value.as_ref().unwrap().len() == LARGE)
        );
        seen.extend(part.messages.iter().map(|peeked| peeked.offset));
        from = part.messages.last().unwrap().offset + 1;
        if !part.has_more {
            break;
        }
    }
    assert!(seen.into_iter().eq(0..20));
    // As a worker gets them, and as they are listed when they are dead.
    let mut worker = fixture.work_plainly(open("w", 100)).await;
    for message in worker.messages(20).await {
        worker.settle_one(fail(&message, "no")).await;
    }
    drop(worker);
    let request = v1::ListDeadRequest {
        topic: TOPIC.to_owned(),
        group: GROUP.to_owned(),
        with_records: true,
        ..Default::default()
    };
    let dead = client.list_dead(request).await.unwrap().into_inner();
    assert!(dead.has_more && (5..8).contains(&dead.messages.len()), "{}", dead.messages.len());
    for _ in 0..10 {
        fixture.produce(batch(&[&vec![7; LARGE]])).await.unwrap();
        fixture.producer().produce(crate::grpc::harness::produce(1, 1, batch(&[&vec![7; LARGE]]))).await.unwrap();
    }
    let received = client.receive(receive(1_000)).await.unwrap().into_inner();
    assert!((5..8).contains(&received.messages.len()), "over partitions, too: {}", received.messages.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_that_its_worker_cannot_take_fails_with_that_reason_and_harms_no_other() {
    let fixture = Fixture::with_topic(&[("max.message.bytes", "8MiB")]).await;
    let at_once = v1::QueueBackoff { kind: Some(v1::queue_backoff::Kind::None(v1::BackoffNone {})) };
    let settings = v1::QueueSettings { attempts_max: Some(ATTEMPTS_MAX), backoff: Some(at_once), ..Default::default() };
    fixture.set_queue(settings).await;
    for value in [&b"first"[..], &vec![7; GIANT], b"second", b"third"] {
        fixture.produce(batch(&[value])).await.unwrap();
    }
    for attempt in 1..=ATTEMPTS_MAX {
        let mut worker = fixture.work_plainly(open("w", 4)).await;
        let status = worker.ended().await.unwrap_err();
        assert!(status.message().contains("too large"), "{status}");
        drop(worker);
        fixture.until_nothing_is_leased().await;
        let stats = fixture.stats().await;
        assert_eq!(stats.dead, u64::from(attempt == ATTEMPTS_MAX));
    }
    let dead = fixture.dead(v1::DeadFilter::default()).await;
    let status = dead[0].status.as_ref().unwrap();
    assert_eq!((dead[0].offset, status.journal.len()), (1, ATTEMPTS_MAX as usize));
    assert!(status.journal.iter().all(|attempt| attempt.reason.contains("of 5000")), "{:?}", status.journal);
    let mut worker = fixture.work_plainly(open("w", 4)).await;
    let mut values = Vec::new();
    for message in worker.messages(3).await {
        assert_eq!(message.attempt, 1, "its neighbours have not suffered");
        values.push(value(&message));
        worker.settle_one(ack(&message)).await;
    }
    values.sort();
    assert_eq!(values, [&b"first"[..], b"second", b"third"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_that_never_reached_their_worker_are_ready_at_once_however_often_this_happens() {
    // From the second release in a row, a message that a worker gave back rests: after six for more than a second.
    const GIANTS: u64 = 6;
    let fixture = Fixture::with_topic(&[("max.message.bytes", "8MiB")]).await;
    let breaker = Some(v1::QueueBreaker { is_off: true, ..Default::default() });
    fixture.set_queue(v1::QueueSettings { attempts_max: Some(1), breaker, ..Default::default() }).await;
    fixture.produce(batch(&[b"small"])).await.unwrap();
    fixture.fill(GIANTS as usize, GIANT).await;
    // Only scanned messages count as ready, and a description does not wait long for the scan.
    fixture.until_scanned(1 + GIANTS).await;
    for dead in 1..=GIANTS {
        let mut worker = fixture.work_plainly(open("w", 2)).await;
        worker.ended().await.unwrap_err();
        drop(worker);
        fixture.until_nothing_is_leased().await;
        let stats = fixture.stats().await;
        assert_eq!((stats.dead, stats.waiting, stats.ready), (dead, 1 + GIANTS - dead, 1 + GIANTS - dead));
    }
}
