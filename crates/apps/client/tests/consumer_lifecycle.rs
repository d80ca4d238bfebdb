//! How a consumer joins a group, gives up partitions, loses its membership and leaves, against a server that the test
//! plays.

use std::time::Duration;

use crate::scripted::consumer::{RebalanceEvents, join, name, open, reading, take};
use crate::scripted::group::names;
use crate::scripted::records::fill;
use crate::scripted::{Server, eventually, offset};
use highwater_client::{CommitOffset, ConsumeError, ConsumerBuilder, ErrorCode, PartitionId};
use highwater_proto::v1::session_request::Kind as Request;

#[tokio::test]
async fn done_records_are_committed_before_their_partition_is_released() {
    let events = RebalanceEvents::default();
    let (_server, mut consumer, mut session) = join(2, 20, |builder| builder.on_rebalance(events.clone())).await;
    session.assigned(&[(0, 0), (1, 5)]).await;
    session.records(0, 0..20).await;
    session.records(1, 5..20).await;
    take(&mut consumer, 0, 0..7).await;
    session.revoke(&[0]).await;
    eventually("the partition is given up", || consumer.assignment() == [name(1)]).await;
    assert_eq!(events.all(), ["assigned 0 1"], "the program is processing one of its records");
    take(&mut consumer, 1, 5..6).await;
    let (request, offsets) = session.commit().await;
    assert_eq!((offsets, events.all()), (vec![(0, 7)], vec!["assigned 0 1".to_owned(), "revoked 0".to_owned()]));
    session.committed(request).await;
    let Request::Released(released) = session.request().await else { panic!("released comes next") };
    assert_eq!(released.partitions, names(&[0]).partitions);
    take(&mut consumer, 1, 6..20).await;
}

#[tokio::test]
async fn a_busy_program_delays_the_group_only_for_a_while() {
    let settings = |builder: ConsumerBuilder| builder.rebalance_timeout(Duration::from_millis(100));
    let (_server, consumer, mut session) = reading(settings).await;
    session.revoke(&[0]).await;
    let (_, offsets) = session.commit().await;
    assert_eq!(offsets, [(0, 4)], "without the record in progress");
    assert!(matches!(session.request().await, Request::Released(_)), "and without an answer");
    drop(consumer);
}

#[tokio::test]
async fn a_revocation_continues_when_the_one_before_it_is_done() {
    // No heartbeats, which would wake the member eventually.
    let settings = |builder: ConsumerBuilder| builder.session_timeout(Duration::from_secs(1_800));
    let (_server, consumer, mut session) = join(2, 10, settings).await;
    session.assigned(&[(0, 0), (1, 0)]).await;
    session.revoke(&[0]).await;
    let (first, _) = session.commit().await;
    session.revoke(&[1]).await;
    // The message has arrived, because the answer follows it.
    session.committed(first).await;
    let released = |request| match request {
        Request::Released(released) => released.partitions,
        other => panic!("{other:?}"),
    };
    assert_eq!(released(session.request().await), names(&[0]).partitions);
    session.confirm(&[(1, 0)]).await;
    assert_eq!(released(session.request().await), names(&[1]).partitions);
    drop(consumer);
}

#[tokio::test]
async fn the_coordinator_is_found_by_redirects_also_after_it_moved() {
    let mut first = Server::start(1).await;
    fill(&first.connect().await, 1, 20).await;
    let second = first.another().await;
    second.lead();
    let (mut consumer, session) = open(&mut first, |builder| builder).await;
    session.assigned(&[(0, 0)]).await;
    session.records(0, 0..10).await;
    first.lead();
    session.refuse(ErrorCode::NotLeader).await;
    let session = first.next_session().await;
    session.joined("m-1", 1).await;
    let position = session.open.held[0].position;
    session.assigned(&[(0, position)]).await;
    session.records(0, position.cast_unsigned()..20).await;
    take(&mut consumer, 0, 0..20).await;
}

#[tokio::test]
async fn a_member_that_lost_its_membership_joins_as_a_new_one() {
    let events = RebalanceEvents::default();
    let (mut server, mut consumer, mut session) = reading(|builder| builder.on_rebalance(events.clone())).await;
    let commit = consumer.commit_async();
    session.commit().await;
    session.refuse(ErrorCode::UnknownMember).await;
    let lost = commit.await.unwrap_err();
    assert!(matches!(lost, ConsumeError::MembershipLost { .. }) && lost.is_retryable(), "{lost}");

    let session = server.next_session().await;
    assert_eq!((session.open.member_id.as_str(), session.open.held.len()), ("", 0));
    assert_eq!((events.all(), consumer.member_id()), (vec!["assigned 0".to_owned(), "lost 0".to_owned()], None));
    session.joined("m-2", 3).await;
    session.assigned(&[(0, 3)]).await;
    session.records(0, 3..20).await;
    take(&mut consumer, 0, 3..20).await;
    assert_eq!(consumer.member_id().as_deref(), Some("m-2"));
}

#[tokio::test]
async fn a_fenced_member_ends_with_an_error() {
    let (_server, mut consumer, session) = join(1, 20, |builder| builder.instance_id("one")).await;
    session.refuse(ErrorCode::FencedInstance).await;
    let error = consumer.next_record().await.unwrap().unwrap_err();
    assert_eq!((error.code(), error.is_retryable()), (Some(ErrorCode::FencedInstance), false));
    assert!(consumer.next_record().await.is_none());
    let commit = CommitOffset::new(name(0).topic, PartitionId::new(0), offset(1));
    assert!(matches!(consumer.commit_offsets([commit]).await, Err(ConsumeError::Ended { .. })));
    assert_eq!(consumer.close().await.unwrap_err().code(), Some(ErrorCode::FencedInstance));
}

#[tokio::test]
async fn closing_commits_and_then_leaves() {
    let events = RebalanceEvents::default();
    let (_server, consumer, mut session) = reading(|builder| builder.on_rebalance(events.clone())).await;
    let play = async {
        session.confirm(&[(0, 5)]).await;
        assert!(matches!(session.request().await, Request::Leave(_)));
        drop(session);
    };
    let (closed, ()) = tokio::join!(consumer.close(), play);
    closed.unwrap();
    assert_eq!(events.all(), ["assigned 0", "revoked 0"]);
}

#[tokio::test]
async fn a_static_member_keeps_its_place_when_it_is_closed() {
    let (_server, consumer, mut session) = reading(|builder| builder.instance_id("one")).await;
    let play = async {
        session.confirm(&[(0, 5)]).await;
        while let Some(request) = session.next().await {
            assert!(matches!(request, Request::Heartbeat(_) | Request::Credit(_)), "{request:?}");
        }
    };
    let (closed, ()) = tokio::join!(consumer.close(), play);
    closed.unwrap();
}

#[tokio::test]
async fn a_dropped_consumer_leaves_and_commits_nothing() {
    let (_server, consumer, mut session) = reading(|builder| builder).await;
    drop(consumer);
    assert!(matches!(session.request().await, Request::Leave(_)));
}

#[tokio::test]
async fn invalid_settings_and_refusals_are_returned_when_the_consumer_is_opened() {
    let mut server = Server::start(1).await;
    let client = server.connect().await;
    let nothing = client.consumer("g").build().await.unwrap_err();
    let text = "group \"g\" cannot be joined: nothing to read; name at least one topic or pattern";
    assert_eq!(nothing.to_string(), text);
    assert!(client.consumer("").topics(["t"]).build().await.unwrap_err().to_string().contains("name is empty"));
    assert!(matches!(client.consumer("g").topics(["a/b"]).build().await, Err(ConsumeError::InvalidTopicName { .. })));
    let (refused, ()) = tokio::join!(client.consumer("g").patterns(["t*"]).build(), async {
        let session = server.next_session().await;
        assert_eq!(session.open.subscription.clone().unwrap().patterns, ["t*"]);
        session.refuse(ErrorCode::InconsistentProtocol).await;
    });
    assert_eq!(refused.unwrap_err().code(), Some(ErrorCode::InconsistentProtocol));
}
