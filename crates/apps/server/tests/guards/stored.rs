//! One user takes all that it can get of what lasts, and another one goes on working: replicas and groups.

use futures_util::stream::{self, StreamExt};
use highwater_amqp_wire::Method;
use highwater_client::{CommitOffset, NewTopic, Offset, PartitionId};
use serde_json::json;

use super::harness::{GREEDY, JOBS, Node, OTHER, sqs};
use crate::amqp::harness::declare;
use crate::kafka::harness::Fixture;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_front_gives_one_user_all_replicas() {
    let node = Node::among(Fixture::three_with(&[("limits.replicas", "24")]).await.into()).await;
    let greedy = node.grpc(GREEDY).await.admin();
    greedy.create_topic(NewTopic::new("team.wide").partitions(20)).await.unwrap();
    let refusals = [
        greedy.create_topic(NewTopic::new("team.more")).await.unwrap_err().to_string(),
        node.http(GREEDY).post("/v1/topics", json!({"name": "team.more"})).await.is(400).to_string(),
        sqs(&node.http(GREEDY), "CreateQueue", &json!({"QueueName": "team-more"})).await.is(400).to_string(),
        format!("{:?}", node.amqp(GREEDY).await.call(declare("team.more", Default::default())).await),
    ];
    assert!(refusals.iter().all(|text| text.contains("user 'greedy' would exceed its share")), "{refusals:#?}");
    let declared = node.amqp(OTHER).await.call(declare("team.other", Default::default())).await;
    assert!(matches!(declared, Method::QueueDeclareOk { .. }), "{declared:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_user_leaves_queue_groups_of_a_topic_to_the_others_even_with_concurrent_requests() {
    let node = Node::of_three().await;
    let receive = async |user, group: usize| {
        node.http(user).post(&format!("/v1/queues/{JOBS}/{user}{group}/receive"), "").await.status
    };
    let statuses: Vec<_> = stream::iter(0..330).map(|group| receive(GREEDY, group)).buffered(50).collect().await;
    assert_eq!(statuses.iter().filter(|status| **status == 200).count(), 256);
    assert_eq!(receive(OTHER, 0).await, 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_groups_of_one_user_leave_room_in_a_coordinator_on_another_node() {
    let settings = [("limits.memory_bytes", "64MiB"), ("topic.default_replicas", "1")];
    let node = Node::among(Fixture::three_with(&settings).await.into()).await;
    node.admin.create_topic(NewTopic::new("team.wide").partitions(30)).await.unwrap();
    let offset = |number| CommitOffset::new("team.wide".parse().unwrap(), PartitionId::new(number), Offset::ZERO);
    let offsets: Vec<_> = (0..30).map(|number| offset(number).metadata("x".repeat(4_000))).collect();
    let (greedy, other) = (node.grpc(GREEDY).await.admin(), node.grpc(OTHER).await.admin());
    other.commit_group_offsets("first", vec![offset(0)]).await.unwrap();
    let router = node.fixture.server.node().router();
    let coordinator = |group: &String| highwater_broker::coordinator::of_name(&router.image(), group).unwrap();
    let names = || (0..1_000).map(|number| format!("g{number}"));
    let is_elsewhere = |at: &_| router.image().assignment(*at).unwrap().replicas != [router.node()];
    let elsewhere = names().map(|name| coordinator(&name)).find(is_elsewhere).unwrap();
    for group in names().filter(|name| coordinator(name) == elsewhere) {
        if let Err(refusal) = greedy.commit_group_offsets(&group, offsets.clone()).await {
            assert!(refusal.to_string().contains("the groups of user 'greedy' have their share"), "{refusal}");
            return assert_eq!(other.commit_group_offsets(&group, offsets).await.unwrap(), []);
        }
    }
    panic!("the groups of one user have more memory than their coordinator");
}
