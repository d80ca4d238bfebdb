//! One user takes all that it can get of what lasts, and another one goes on working: replicas, groups and memory.

use futures_util::stream::{self, StreamExt};
use highwater_amqp_wire::Method;
use highwater_client::{CommitOffset, MessageOutcome, NewTopic, Offset, PartitionId, Record};
use highwater_tests::resp::{self, Value};
use highwater_tests::wait::until;
use serde_json::json;

use super::harness::{GREEDY, JOBS, Node, OTHER, sqs};
use crate::amqp::harness::{TIMEOUT, declare};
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

/// Adds ever smaller members to four sets until none fits. Returns their bytes.
async fn fill_sets(client: &mut resp::Client) -> usize {
    let mut stored = 0;
    let mut size = 1 << 18;
    for number in 0..400 {
        let member = format!("{number}{}", "x".repeat(size));
        match client.call(&["ZADD", &format!("team.set{}", number % 4), "1", &member]).await.unwrap() {
            Value::Error(text) => {
                assert!(text.starts_with("OOM user 'greedy' has used up its share"), "{text}");
                if size == 0 {
                    return stored;
                }
                size /= 4;
            }
            _ => stored += size,
        }
    }
    panic!("the sets have {stored} bytes, and no limit");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sets_keys_and_saved_messages_of_one_user_end_at_its_share_of_memory() {
    let node = Node::among(Fixture::three_with(&[("limits.memory_bytes", "64MiB")]).await.into()).await;
    let mut greedy = node.redis(GREEDY).await;
    let mut other = node.redis(OTHER).await;
    greedy.call(&["XADD", "team.log", "*", "value", &"x".repeat(9_000)]).await.unwrap().text();
    assert!((58 << 20..64 << 20).contains(&fill_sets(&mut greedy).await));

    let mut keys = 0;
    until("a new key is refused", async || {
        keys += 1;
        let answer = greedy.call(&["XADD", "team.log", "IDMP", "p", &keys.to_string(), "*", "a", "b"]).await;
        matches!(answer, Some(Value::Error(text)) if text.contains("share of the memory"))
    })
    .await;
    let http = node.http(GREEDY);
    let received = http.post("/v1/queues/team.log/g/receive", json!({"wait": "10s"})).await.is(200);
    let reject = json!({"reject": [{"lease": received["messages"][0]["lease"]}]});
    http.post("/v1/queues/team.log/g/settle", reject).await.is(200);
    greedy.call(&["XTRIM", "team.log", "MAXLEN", "0"]).await.unwrap().number();
    assert_eq!(http.get("/v1/queues/team.log/g/dead").await.is(200)["dead"], json!([]));

    assert_eq!(other.call(&["ZADD", "team.other", "1", "small"]).await, Some(Value::Number(1)));
    assert_eq!(greedy.call(&["SET", "team.lock", "token", "NX"]).await.unwrap().text(), "OK");
    for (freeing, bytes) in [(&["ZPOPMIN", "team.set0", "3"][..], 100_000), (&["DEL", "team.set1"], 1_000_000)] {
        greedy.call(freeing).await.unwrap();
        let member = "y".repeat(bytes);
        let add = ["ZADD", "team.set2", "1", &member];
        until("there is room again", async || greedy.call(&add).await == Some(Value::Number(1))).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_oldest_results_of_the_user_with_the_most_give_way() {
    let node = Node::start(&[("limits.memory_bytes", "64MiB")]).await;
    for (user, topic, count) in [(OTHER, "team.few", 1), (GREEDY, "team.a", 300), (GREEDY, "team.b", 300)] {
        let client = node.grpc(user).await;
        client.admin().create_topic(NewTopic::new(topic)).await.unwrap();
        let producer = client.producer().build();
        for _ in 0..count {
            drop(producer.send(topic, Record::new("job")).await.unwrap());
        }
        let queue = client.queue(topic, "g");
        let mut left = count;
        while left > 0 {
            let messages = queue.receive(3, TIMEOUT).await.unwrap();
            left -= messages.len();
            let ack = || MessageOutcome::AckWithResult { value: vec![b'x'; 64_000].into(), keep_for: TIMEOUT * 100 };
            let results = queue.settle(messages.iter().map(|it| it.settle(ack()))).await.unwrap();
            assert!(results.iter().all(Result::is_ok));
        }
    }
    let has_result =
        async |job: &str| node.http(OTHER).get(&format!("/v1/jobs/{job}")).await.is(200).to_string().len() > 60_000;
    until("the oldest result is evicted", async || !has_result("team.a/g/0/0").await).await;
    for job in ["team.few/g/0/0", "team.a/g/0/299", "team.b/g/0/299"] {
        assert!(has_result(job).await, "{job}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_nodes_grant_small_shares_while_one_is_short_of_memory() {
    let settings = [("limits.memory_bytes", "64MiB"), ("limits.replicas", "3200")];
    let node = Node::among(Fixture::three_with(&settings).await.into()).await;
    let greedy = node.grpc(GREEDY).await.admin();
    greedy.create_topic(NewTopic::new("team.wide").partitions(40).replicas(1)).await.unwrap();
    let shortage = node.fixture.server.node().router().shortage();
    shortage.set_here(true);
    let is_short = |refusal: &highwater_client::RequestError| refusal.to_string().contains("a node is short of memory");

    let offset = |number| CommitOffset::new("team.wide".parse().unwrap(), PartitionId::new(number), Offset::ZERO);
    let offsets: Vec<_> = (0..40).map(|number| offset(number).metadata("x".repeat(4_000))).collect();
    let mut groups = 0;
    let mut refused_in_a_row = 0;
    until("the coordinators of all nodes refuse", async || {
        groups += 1;
        let committed = greedy.commit_group_offsets(&format!("g{groups}"), offsets.clone()).await;
        refused_in_a_row = if committed.as_ref().is_err_and(is_short) { refused_in_a_row + 1 } else { 0 };
        refused_in_a_row == 20
    })
    .await;
    assert!(is_short(&greedy.create_topic(NewTopic::new("team.more").partitions(100)).await.unwrap_err()));
    let other = node.grpc(OTHER).await.admin();
    other.create_topic(NewTopic::new("team.other")).await.unwrap();
    other.commit_group_offsets("small", vec![offset(0)]).await.unwrap();

    shortage.set_here(false);
    until("there is room again", async || greedy.commit_group_offsets("later", offsets.clone()).await.is_ok()).await;
}
