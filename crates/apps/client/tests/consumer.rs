//! The consumer against a server that the test plays: no record is repeated or skipped, and only done records are
//! committed. The other consumer tests are in `consumer_lifecycle`.

use std::time::Duration;

use crate::scripted::consumer::{FREQUENT, RebalanceEvents, join, name, reading, take};
use crate::scripted::group::names;
use crate::scripted::{error, eventually, offset};
use highwater_client::{Commit, CommitOffset, ConsumeError, ConsumerBuilder, ErrorCode, PartitionId, Position, Record};
use highwater_proto::v1;
use highwater_proto::v1::session_request::Kind as Request;
use highwater_proto::v1::session_response::Kind as Response;

#[tokio::test]
async fn done_records_are_committed_automatically() {
    let settings = |builder: ConsumerBuilder| builder.commit(FREQUENT).client_id("me").instance_id("one");
    let (_server, mut consumer, mut session) = join(1, 30, settings).await;
    let open = &session.open;
    assert_eq!((open.group.as_str(), open.client_id.as_str(), open.instance_id.as_str()), ("g", "me", "one"));
    assert_eq!((open.session_timeout_ms, open.rebalance_timeout_ms, open.member_id.as_str()), (45_000, 60_000, ""));
    assert_eq!((open.assignors.clone(), open.credit_bytes), (vec!["cooperative-sticky".to_owned()], 16 << 20));
    assert_eq!((consumer.member_id().as_deref(), consumer.generation(), consumer.group()), (Some("m-1"), Some(1), "g"));

    session.assigned(&[(0, 0)]).await;
    session.records(0, 0..30).await;
    take(&mut consumer, 0, 0..15).await;
    assert_eq!(consumer.assignment(), [name(0)]);
    assert_eq!(consumer.position("t", PartitionId::new(0)), Some(offset(15)));
    session.commits_until(&[(0, 14)]).await;
    take(&mut consumer, 0, 15..30).await;
    session.commits_until(&[(0, 29)]).await;
    let waiting = tokio::spawn(async move { consumer.next_record().await });
    session.commits_until(&[(0, 30)]).await;
    waiting.abort();
}

#[tokio::test]
async fn a_new_stream_continues_without_gap_or_repetition() {
    let events = RebalanceEvents::default();
    let (mut server, mut consumer, mut session) =
        join(2, 100, |builder| builder.commit(FREQUENT).on_rebalance(events.clone())).await;
    session.assigned(&[(0, 0), (1, 0)]).await;
    session.records(0, 0..50).await;
    take(&mut consumer, 0, 0..5).await;
    // One commit stays unanswered.
    loop {
        let (request, offsets) = session.commit().await;
        if offsets.contains(&(0, 4)) {
            break;
        }
        session.committed(request).await;
    }
    drop(session);

    let mut session = server.next_session().await;
    assert_eq!(session.open.member_id, "m-1");
    let held: Vec<_> = session.open.held.iter().map(|held| (held.partition, held.position)).collect();
    assert!(held[0].0 == 0 && held[0].1 >= 10 && held[0].1 % 10 == 0, "{held:?}");
    assert_eq!(held[1], (1, 0));
    let position = held[0].1.cast_unsigned();
    session.joined("m-1", 2).await;
    session.assigned(&[(0, held[0].1)]).await;
    assert_eq!(session.commit().await.1[0], (0, 4), "again");
    session.records(0, position..100).await;
    take(&mut consumer, 0, 5..100).await;
    assert_eq!(events.all(), ["assigned 0 1", "lost 1"]);
    assert_eq!(consumer.generation(), Some(2));
}

#[tokio::test]
async fn records_from_before_a_seek_are_dropped() {
    let (_server, mut consumer, mut session) = join(1, 100, |builder| builder).await;
    session.assigned(&[(0, 0)]).await;
    session.records(0, 0..20).await;
    take(&mut consumer, 0, 0..5).await;
    let play = async {
        let Request::Seek(seek) = session.request().await else { panic!("a seek comes next") };
        session.records(0, 20..50).await;
        session.sought(seek, Ok(70)).await;
        session.records(0, 70..100).await;
    };
    let (sought, ()) = tokio::join!(consumer.seek("t", PartitionId::new(0), Position::Offset(offset(70))), play);
    assert_eq!(sought.unwrap(), offset(70));
    take(&mut consumer, 0, 70..100).await;
    let play = async {
        let Request::Seek(seek) = session.request().await else { panic!("a seek comes next") };
        session.sought(seek, Err(error(ErrorCode::LeaderUnavailable, "it has no leader"))).await;
    };
    let (sought, ()) = tokio::join!(consumer.seek("t", PartitionId::new(0), Position::Start), play);
    assert!(matches!(sought, Err(ConsumeError::SeekFailed { .. })));
    let unassigned = consumer.seek("t", PartitionId::new(7), Position::Start).await;
    assert!(matches!(unassigned, Err(ConsumeError::NotAssigned { .. })));
}

#[tokio::test]
async fn a_paused_partition_waits_while_the_others_continue() {
    let (_server, mut consumer, mut session) = join(2, 20, |builder| builder).await;
    session.assigned(&[(0, 0), (1, 0)]).await;
    session.records(0, 0..10).await;
    take(&mut consumer, 0, 0..5).await;
    consumer.pause(&[name(0)]).unwrap();
    assert_eq!(session.request().await, Request::Pause(names(&[0])));
    session.records(0, 10..20).await;
    session.records(1, 0..20).await;
    take(&mut consumer, 1, 0..20).await;
    consumer.resume(&[name(0)]).unwrap();
    let Request::Seek(seek) = session.request().await else { panic!("dropped records are requested again") };
    assert_eq!(seek.to.unwrap().at, Some(v1::position::At::Offset(5)));
    assert_eq!(session.request().await, Request::Resume(names(&[0])));
    session.sought(seek, Ok(5)).await;
    session.records(0, 5..20).await;
    take(&mut consumer, 0, 5..20).await;
    assert!(consumer.pause(&[name(7)]).is_err());
}

#[tokio::test]
async fn a_manual_commit_waits_for_its_answer_and_returns_refusals() {
    let (_server, mut consumer, mut session) = reading(|builder| builder.commit(Commit::Manual)).await;
    // The last record is included.
    let (committed, ()) = tokio::join!(consumer.commit(), session.confirm(&[(0, 5)]));
    committed.unwrap();
    let record = consumer.next_record().await.unwrap().unwrap();
    let play = async {
        let Request::Commit(commit) = session.request().await else { panic!("a commit comes next") };
        assert_eq!((commit.offsets[0].offset, commit.offsets[0].metadata.as_str()), (6, "note"));
        let error = Some(error(ErrorCode::NotAssigned, "it belongs to another member"));
        let refused = vec![v1::RefusedOffset { topic: "t".to_owned(), partition: 0, error }];
        let committed = v1::SessionCommitted { request: commit.request, refused, error: None };
        session.send(Response::Committed(committed)).await;
    };
    let (refused, ()) = tokio::join!(consumer.commit_offsets([CommitOffset::after(&record).metadata("note")]), play);
    let Err(ConsumeError::CommitRefused { refused, .. }) = refused else { panic!("{refused:?}") };
    assert_eq!((refused[0].0.clone(), refused[0].1.code), (name(0), ErrorCode::NotAssigned));
}

#[tokio::test]
async fn a_record_of_a_revoked_partition_can_be_committed_manually() {
    let (_server, mut consumer, mut session) = reading(|builder| builder.commit(Commit::Manual)).await;
    session.revoke(&[0]).await;
    eventually("the partition is given up", || consumer.assignment().is_empty()).await;
    let (committed, ()) = tokio::join!(consumer.commit(), session.confirm(&[(0, 5)]));
    committed.unwrap();
    let polling = tokio::spawn(async move { consumer.next_record().await });
    assert!(matches!(session.request().await, Request::Released(_)));
    polling.abort();
}

#[tokio::test]
async fn an_unreadable_partition_is_reported_and_the_others_continue() {
    let (_server, mut consumer, session) = join(2, 20, |builder| builder).await;
    session.assigned(&[(0, 0), (1, 0)]).await;
    let error = Some(error(ErrorCode::OffsetOutOfRange, "not kept"));
    session.send(Response::Failed(v1::PartitionFailed { topic: "t".to_owned(), partition: 0, error })).await;
    session.records(1, 0..20).await;
    let failed = consumer.next_record().await.unwrap().unwrap_err();
    assert_eq!(failed.to_string(), "t-0: not kept (OFFSET_OUT_OF_RANGE); seek to continue with this partition");
    take(&mut consumer, 1, 0..20).await;
}

#[tokio::test]
async fn credit_is_returned_when_batches_are_taken() {
    let (server, mut consumer, mut session) = join(1, 10, |builder| builder.prefetch_bytes(1)).await;
    let producer = server.connect().await.producer().build();
    for _ in 0..4 {
        producer.send_and_wait("t", Record::new(vec![0; 20_000])).await.unwrap();
    }
    assert_eq!(session.open.credit_bytes, 64 * 1024);
    session.assigned(&[(0, 10)]).await;
    session.records(0, 10..14).await;
    take(&mut consumer, 0, 10..12).await;
    let Some(Request::Credit(credit)) = session.next().await else { panic!("credit comes next") };
    assert!((40_000..50_000).contains(&credit.bytes), "{}", credit.bytes);
}

#[tokio::test]
async fn heartbeats_stop_while_the_program_hangs_and_it_joins_again_afterwards() {
    let settings = |builder: ConsumerBuilder| {
        let timeouts = (Duration::from_millis(90), Duration::from_millis(200));
        builder.commit(Commit::Manual).session_timeout(timeouts.0).processing_timeout(timeouts.1)
    };
    let (mut server, mut consumer, mut session) = join(1, 20, settings).await;
    session.assigned(&[(0, 0)]).await;
    assert!(matches!(session.next().await, Some(Request::Heartbeat(_))));
    session.records(0, 0..20).await;
    take(&mut consumer, 0, 0..1).await;
    let silence = Duration::from_secs(1);
    while tokio::time::timeout(silence, session.next()).await.is_ok() {}
    session.refuse(ErrorCode::UnknownMember).await;
    eventually("the consumer knows", || consumer.member_id().is_none()).await;
    let early = tokio::time::timeout(Duration::from_millis(300), server.next_session()).await;
    assert!(early.is_err(), "a hanging program does not join again");
    let ((), session) = tokio::join!(take(&mut consumer, 0, 0..1), async {
        let session = server.next_session().await;
        session.joined("m-2", 2).await;
        session.assigned(&[(0, 0)]).await;
        session.records(0, 0..10).await;
        session
    });
    assert_eq!(session.open.member_id, "");
}

#[tokio::test]
async fn an_unreachable_group_is_reported_and_retried() {
    let settings = |builder: ConsumerBuilder| builder.retry_timeout(Some(Duration::from_millis(100)));
    let (mut server, mut consumer, session) = join(1, 20, settings).await;
    drop(session);
    server.stop();
    let error = consumer.next_record().await.unwrap().unwrap_err();
    assert!(matches!(error, ConsumeError::Unavailable { .. }) && error.is_retryable(), "{error}");
    server.resume().await;
    let session = server.next_session().await;
    session.joined("m-1", 1).await;
    session.assigned(&[(0, 0)]).await;
    session.records(0, 0..20).await;
    loop {
        match consumer.next_record().await.unwrap() {
            Ok(record) => return assert_eq!(record.offset, offset(0)),
            Err(error) => assert!(error.is_retryable(), "{error}"),
        }
    }
}

#[tokio::test]
async fn a_new_subscription_is_sent_and_repeated_on_the_next_stream() {
    let (mut server, mut consumer, mut session) = join(1, 10, |builder| builder).await;
    consumer.subscribe(["u"], ["v.*"]).unwrap();
    let expected = v1::Subscription { topics: vec!["u".to_owned()], patterns: vec!["v.*".to_owned()] };
    assert_eq!(session.request().await, Request::Subscribe(expected.clone()));
    drop(session);
    assert_eq!(server.next_session().await.open.subscription, Some(expected));
    assert!(consumer.subscribe([""; 0], [""; 0]).is_err());
}
