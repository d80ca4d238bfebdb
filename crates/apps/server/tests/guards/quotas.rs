//! A new channel, connection or stream does not escape a quota.

use std::time::{Duration, Instant};

use highwater_amqp_wire::Method;
use highwater_client::{NewSchedule, QuotaEntity, QuotaKind};
use highwater_proto::v1;
use highwater_tests::wait::until;
use prost::Message as _;
use serde_json::json;
use tokio::time::timeout;

use super::harness::{GREEDY, Node, OTHER, TOPIC};
use crate::amqp::harness::get;
use crate::batches::batch;
use crate::grpc::harness::{at, endpoint};
use crate::grpc::raw::{call_as, ended, framed};

const PUBLISH: &str = "/v1/topics/team.orders/messages";

async fn set_quota(node: &Node, kind: QuotaKind, limit: Option<u64>) {
    let entity = QuotaEntity { user: Some(GREEDY.to_owned()), ..Default::default() };
    node.admin.alter_quota(entity, [(kind, limit)]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deliveries_on_new_channels_wait_for_what_earlier_ones_got() {
    let node = Node::start(&[]).await;
    let mut client = node.amqp(GREEDY).await;
    client.declare("team.q").await;
    for _ in 0..8 {
        client.publish("team.q", &[0; 50_000]).await;
    }
    client.until_ready("team.q", 8).await;
    set_quota(&node, QuotaKind::ConsumerByteRate, Some(100_000)).await;
    // The first two are the burst, and the last one is paid for afterwards.
    let began = Instant::now();
    for (channel, due_ms) in (2..).zip([0, 0, 0, 500, 1_000, 1_500]) {
        client.open_channel(channel).await;
        if channel % 2 == 0 {
            client.send(get("team.q")).await;
        } else {
            client.call(Method::BasicQos { size: 0, count: 1, is_global: false }).await;
            client.consume("team.q").await;
        }
        client.message().await;
        assert!(began.elapsed() >= Duration::from_millis(due_ms), "channel {channel} after {:?}", began.elapsed());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_producer_far_ahead_of_its_quota_stores_nothing_on_new_connections() {
    let node = Node::start(&[]).await;
    set_quota(&node, QuotaKind::ProducerByteRate, Some(100)).await;
    let produce = || node.kafka(GREEDY, |mut client| client.produce(TOPIC, 0, batch(&[&[0; 100_000]])));
    assert_eq!(produce().await, (0, 0));
    let mut again = Box::pin(produce());
    assert!(timeout(Duration::from_millis(500), &mut again).await.is_err(), "it is stored at once");
    assert_eq!(node.http(OTHER).post(PUBLISH, json!("first")).await.is(201)["offset"], 1);
    set_quota(&node, QuotaKind::ProducerByteRate, None).await;
    assert_eq!(again.await, (0, 2), "the wait ends with the quota");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_consumer_far_ahead_of_its_quota_gets_no_new_stream() {
    let node = Node::start(&[]).await;
    node.http(OTHER).post(PUBLISH, json!("x".repeat(100_000))).await.is(201);
    set_quota(&node, QuotaKind::ConsumerByteRate, Some(100)).await;
    let request = crate::kafka::requests::fetch_request(TOPIC, 0, 1 << 20, &[(0, 0)]);
    node.kafka(GREEDY, move |mut client| client.call(12, &request)).await;

    let channel = endpoint(&node.fixture.server).connect().await.unwrap();
    let (sender, answer) = call_as(&channel, "/highwater.v1.ReadService/ReadStream", Some(GREEDY));
    let open = v1::ReadOpen { topic: TOPIC.to_owned(), from: Some(at(0)), ..Default::default() };
    let request = v1::ReadStreamRequest { kind: Some(v1::read_stream_request::Kind::Open(open)) };
    sender.send(framed(&request.encode_to_vec())).await.unwrap();
    let status = timeout(Duration::from_secs(20), ended(answer.await)).await.expect("the stream is refused");
    assert!(status.message().contains("ahead of its quota"), "{status:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_schedule_waits_for_the_quota_of_its_owner_and_holds_up_no_other() {
    let node = Node::start(&[]).await;
    set_quota(&node, QuotaKind::ProducerByteRate, Some(100)).await;
    for user in [GREEDY, OTHER] {
        let schedule = NewSchedule::every(TOPIC, user, Duration::from_secs(1)).value(vec![0; 16_000]);
        node.grpc(user).await.admin().set_schedule(schedule).await.unwrap();
    }
    let stored = async |name| node.admin.describe_schedule(TOPIC, name).await.unwrap().stored;
    until("the other schedule has run three times", async || stored(OTHER).await >= 3).await;
    assert_eq!(stored(GREEDY).await, 1, "the first message is paid for afterwards");
    let shown = node.admin.describe_schedule(TOPIC, GREEDY).await.unwrap().schedule;
    assert!(format!("{:?}", shown.problem).contains("half of its quota producer_byte_rate"), "{shown:?}");
    set_quota(&node, QuotaKind::ProducerByteRate, Some(10 << 20)).await;
    until("a higher quota ends the wait", async || stored(GREEDY).await > 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn schedules_above_the_quota_of_their_owner_leave_room_for_its_clients() {
    let node = Node::start(&[]).await;
    set_quota(&node, QuotaKind::ProducerByteRate, Some(8_000)).await;
    let admin = node.grpc(GREEDY).await.admin();
    for number in 0..20 {
        let schedule = NewSchedule::every(TOPIC, format!("s{number}"), Duration::from_secs(1)).value(vec![0; 8_000]);
        admin.set_schedule(schedule).await.unwrap();
    }
    let waits = async || node.admin.describe_schedule(TOPIC, "s0").await.unwrap().schedule.problem.is_some();
    until("the schedules wait for the quota", waits).await;
    node.http(GREEDY).post(PUBLISH, json!("by a client")).await.is(201);
}
