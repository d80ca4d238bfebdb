//! What the other fronts show while Kafka's producers have transactions: where readers start, what is counted, and what
//! holds readers back.

use std::time::{Duration, Instant};

use highwater_client::{
    AccessRule, Client, Offset, OffsetReset, Operation, OutOfRange, PartitionId, Position, ResourceKind, SeekGroup,
    SeekTo,
};
use highwater_tests::http::Http;
use highwater_types::batch::ValidBatch;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{
    DeleteRecordsRequest, EndTxnRequest, InitProducerIdRequest, ListOffsetsRequest, ProducerId, TransactionalId,
};
use serde_json::json;

use super::harness::{self, Fixture, TIMEOUT, text, until_some};
use super::requests::{name, produce_request};
use crate::batches::sequenced;
use crate::users::{self, TOPIC};

const FIRST: PartitionId = PartitionId::new(0);

/// An open transaction in partition 0.
pub(super) struct Open {
    nodes: Vec<harness::Client>,
    name: TransactionalId,
    producer: (ProducerId, i16),
    sequence: i32,
}

impl Open {
    pub(super) fn begin(nodes: &[Fixture], name: &str) -> Self {
        let nodes = nodes.iter().map(|node| harness::Client::connect(node.address())).collect();
        let mut open = Self { nodes, name: text(name).into(), producer: Default::default(), sequence: 0 };
        let request = InitProducerIdRequest::default().with_transactional_id(Some(open.name.clone()));
        let request = request.with_transaction_timeout_ms(600_000);
        let started = open.at_any(|node| Some(node.call(5, &request)).filter(|answer| answer.error_code == 0));
        open.producer = (started.producer_id, started.producer_epoch);
        open
    }

    /// Tries each node until the leader or the coordinator has answered.
    fn at_any<T>(&mut self, call: impl Fn(&mut harness::Client) -> Option<T>) -> T {
        tokio::task::block_in_place(|| until_some("a node takes the request", || self.nodes.iter_mut().find_map(&call)))
    }

    pub(super) fn write(&mut self, records: usize) {
        for _ in 0..records {
            let batch =
                ValidBatch::check(sequenced(self.producer.0.0, self.producer.1, self.sequence), usize::MAX).unwrap();
            let batch = batch.clone().in_transaction(batch.header().producer.unwrap()).into_bytes();
            let request = produce_request(TOPIC, -1, &[(0, batch)]).with_transactional_id(Some(self.name.clone()));
            self.at_any(|node| {
                (node.call(12, &request).responses[0].partition_responses[0].error_code == 0).then_some(())
            });
            self.sequence += 1;
        }
    }

    /// Ends the transaction, and waits until its marker has moved the high watermark.
    pub(super) async fn end(mut self, is_commit: bool, client: &Client) {
        let high_watermark =
            async || client.admin().lookup_offsets(TOPIC, &[(FIRST, Position::End)]).await.unwrap()[0].until;
        let before = high_watermark().await;
        let request = EndTxnRequest::default().with_transactional_id(self.name.clone()).with_committed(is_commit);
        let request = request.with_producer_id(self.producer.0).with_producer_epoch(self.producer.1);
        self.at_any(|node| (node.call(5, &request).error_code == 0).then_some(()));
        until("the marker is written", async || high_watermark().await > before).await;
    }
}

async fn until(what: &str, mut is_so: impl AsyncFnMut() -> bool) {
    let began = Instant::now();
    while !is_so().await {
        assert!(began.elapsed() < TIMEOUT, "not within {TIMEOUT:?}: {what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

async fn client(node: &Fixture) -> Client {
    Client::connect(&node.server.address().to_string()).await.unwrap()
}

fn http(node: &Fixture) -> Http {
    Http::new(node.server.address_of("http").unwrap())
}

/// Creates the topic with one replica, so that the other nodes know nothing of its partitions.
async fn create(nodes: &[Fixture]) -> Client {
    let first = client(&nodes[0]).await;
    first.admin().create_topic(highwater_client::NewTopic::new(TOPIC).partitions(1).replicas(1)).await.unwrap();
    for node in nodes {
        until("the topic is known", async || http(node).get("/v1/topics/orders").await.status == 200).await;
    }
    first
}

fn offset(value: u64) -> Offset {
    Offset::new(value).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_reader_that_starts_at_the_end_tears_a_transaction() {
    tokio::time::timeout(3 * TIMEOUT, start_every_reader()).await.expect("no reader starts behind the records");
}

async fn start_every_reader() {
    let nodes = Fixture::three().await;
    let first = create(&nodes).await;
    http(&nodes[0]).post("/v1/topics/orders/messages", "0").await.is(201);
    let (mut committed, mut open) = (Open::begin(&nodes, "committed"), Open::begin(&nodes, "open"));
    committed.write(1);
    open.write(1);
    committed.write(1);
    committed.end(true, &first).await;
    let below = DeleteRecordsPartition::default().with_offset(1);
    let topic = DeleteRecordsTopic::default().with_name(name(TOPIC)).with_partitions(vec![below]);
    let deletion = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(20_000);
    open.at_any(|node| (node.call(2, &deletion).topics[0].partitions[0].error_code == 0).then_some(()));

    // The last stable offset is 2, inside the committed transaction at 1 and 3.
    let partition = ListOffsetsPartition::default().with_timestamp(-1);
    let topic = ListOffsetsTopic::default().with_name(name(TOPIC)).with_partitions(vec![partition]);
    let latest = ListOffsetsRequest::default().with_isolation_level(1).with_topics(vec![topic]);
    let found = |node: &mut harness::Client| node.call(7, &latest).topics.remove(0).partitions.remove(0);
    assert_eq!(open.at_any(|node| Some(found(node)).filter(|found| found.error_code == 0)).offset, 2, "as in Kafka");
    let mut bounded = first.reader().topic(TOPIC).from(offset(3)).stop_at_end().build().await.unwrap();
    for (number, node) in nodes.iter().enumerate() {
        let (client, name) = (client(node).await, format!("group-{number}"));
        let late = Position::Timestamp(highwater_client::Timestamp::from_ms(i64::MAX / 2));
        for from in [Position::End, late, offset(99).into()] {
            let reader = client.reader().topic(TOPIC).from(from).on_out_of_range(OutOfRange::Latest);
            assert_eq!(
                reader.build().await.unwrap().next_record().await.unwrap().unwrap().offset,
                offset(1),
                "{from:?}"
            );
        }
        let sought = client.admin().seek_group(SeekGroup::new("sought").topic(TOPIC, Position::End)).await.unwrap();
        assert_eq!(sought[0].to, offset(1));
        let mut member =
            client.consumer(&name).topics([TOPIC]).on_no_offset(OffsetReset::Latest).build().await.unwrap();
        assert_eq!(member.next_record().await.unwrap().unwrap().offset, offset(1));
        member.seek(TOPIC, FIRST, offset(0)).await.unwrap();
        assert_eq!(member.next_record().await.unwrap().unwrap().offset, offset(1), "reset from out of range");

        let read = http(node).get("/v1/topics/orders/0/messages?from=end").await.is(200);
        assert_eq!(read["messages"][0]["offset"], 1);
        let events = http(node).get("/v1/topics/orders/events?max=1").await;
        assert!(events.text.contains("id: 0:2\ndata"), "{}", events.text);
        http(node).put(&format!("/v1/queues/orders/queue-{number}"), json!({"from_end": true})).await.is(201);
        let received =
            http(node).post(&format!("/v1/queues/orders/queue-{number}/receive"), json!({"wait": "10s"})).await;
        assert_eq!(received.is(200)["messages"][0]["offset"], 1);
    }
    open.end(false, &first).await;
    assert_eq!(bounded.next_record().await.unwrap().unwrap().offset, offset(3), "the end to stop at has not moved");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_counts_and_takes_records_and_not_offsets() {
    let nodes = Fixture::three().await;
    let first = create(&nodes).await;
    // Records are at 0, 1 and 7, and the log ends at 13.
    for (records, is_commit) in [(2, true), (3, false), (1, true), (3, false)] {
        let mut transaction = Open::begin(&nodes, "producer");
        transaction.write(records);
        transaction.end(is_commit, &first).await;
    }
    for node in &nodes {
        let (admin, http) = (client(node).await.admin(), http(node));
        assert_eq!(admin.describe_topic(TOPIC).await.unwrap().topic.partitions[0].records, Some(3));
        assert_eq!(http.get("/v1/topics").await.is(200)["topics"][0]["messages"], 3);
        assert_eq!(admin.lookup_last_records(TOPIC, &[FIRST], 2).await.unwrap()[0].offset, offset(1));
        admin.seek_group(SeekGroup::new("g").topic(TOPIC, Position::Start)).await.unwrap();
        for (by, to, lag) in [(2, 2, 1), (1, 8, 0), (-2, 1, 2)] {
            let change = admin.seek_group(SeekGroup::new("g").topic(TOPIC, SeekTo::Shift(by))).await.unwrap().remove(0);
            assert_eq!((change.to, change.records), (offset(to), Some(by)));
            let described = admin.describe_group("g").await.unwrap().offsets.remove(0);
            assert_eq!((described.lag_records, described.lag.map(|age| age.is_zero())), (Some(lag), Some(lag == 0)));
            assert_eq!(http.get("/v1/groups").await.is(200)["groups"][0]["lag_records"][TOPIC], lag);
        }
    }
    let (queue, admin) = (first.queue(TOPIC, "q"), first.admin());
    for left in [3, 2, 1] {
        let message = queue.receive(1, TIMEOUT).await.unwrap().remove(0);
        let counts = admin.describe_queue(TOPIC, "q").await.unwrap().partitions.remove(0);
        assert_eq!((counts.waiting + counts.leased, counts.dropped), (left, 0));
        queue.settle([message.ack()]).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_open_transaction_is_named_as_far_as_the_rules_allow() {
    let nodes = [Fixture::new().await];
    create(&nodes).await;
    Open::begin(&nodes, "billing").write(1);
    let pages = ["/console/topic?topic=orders", "/console/messages?topic=orders", "/console"];
    for page in pages {
        until(page, async || http(&nodes[0]).get(page).await.text.contains("ransaction 'billing' has been open")).await;
    }

    let admin = users::create(nodes[0].server.address()).await;
    let as_user = async |user: &str| {
        let builder = Client::builder().servers([nodes[0].server.address().to_string()]).login(user, user);
        builder.connect().await.unwrap().admin()
    };
    let problems = async |user: &str| {
        let texts = as_user(user).await.cluster_health().await.unwrap().into_iter().map(|problem| problem.text);
        texts.filter(|text| text.contains("transaction")).collect::<Vec<_>>().join("\n")
    };
    assert!(problems("allowed").await.starts_with("transaction 'billing' has been open"));
    let may_describe = |kind, name| vec![AccessRule::allow("no-rule", Operation::Describe, kind, name)];
    admin.add_rules(may_describe(ResourceKind::Cluster, "kafka-cluster")).await.unwrap();
    assert_eq!(problems("no-rule").await, "");
    admin.add_rules(may_describe(ResourceKind::Topic, TOPIC)).await.unwrap();
    assert!(problems("no-rule").await.starts_with("a transaction has been open"));
    for (user, id) in [("allowed", Some("billing")), ("no-rule", None)] {
        let described = as_user(user).await.describe_topic(TOPIC).await.unwrap().topic.partitions.remove(0);
        assert_eq!(described.open_transaction.unwrap().transactional_id.as_deref(), id);
    }
}
