//! A share group as a queue group: its settings, headers, dead letters and other workers; transactions and retention.

use std::time::Duration;

use highwater_client::{Admin, DeadFilter, LocateBy, QueueBackoff, QueuePartition, QueueSettings, QueueStart};
use highwater_runtime::clock::Clock;
use highwater_tests::http::Http;
use highwater_types::batch::{BatchBuilder, Compression};
use highwater_types::{Offset, PartitionId};
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{CreatePartitionsRequest, IncrementalAlterConfigsRequest};
use serde_json::json;
use uuid::Uuid;

use super::consumer::{ACCEPT, Consumer, REJECT, RELEASE, RENEW, acquired};
use super::{wait, write};
use crate::batches::batch;
use crate::kafka::harness::{Client, Fixture, text, until_some};
use crate::kafka::requests::name;
use crate::kafka::transactions::Producer;
use crate::users::{GROUP, TOPIC};

/// The clients of a node with a topic.
struct Node {
    kafka: Client,
    admin: Admin,
    http: Http,
    topic: Uuid,
}

async fn with_node(test: impl FnOnce(Node) + Send + 'static) {
    let fixture = Fixture::new().await;
    let admin = highwater_client::Client::connect(&fixture.server.address().to_string()).await.unwrap().admin();
    let http = Http::new(fixture.server.address_of("http").unwrap());
    fixture.client(move |mut kafka| test(Node { topic: kafka.create(TOPIC, 1), kafka, admin, http })).await;
}

impl Node {
    fn open(&self) -> Consumer {
        Consumer::open(&self.kafka, "one", self.topic)
    }

    fn locates(&self, offset: u64) -> bool {
        let by = LocateBy::Offset(PartitionId::new(0), Offset::new(offset).unwrap());
        !wait(self.admin.locate(TOPIC, by, 0, 0)).unwrap().is_empty()
    }

    /// Changes a setting of the group or the topic.
    fn set(&mut self, setting: &str, value: &str) {
        let (kind, name) = if setting.starts_with("share.") { (32, GROUP) } else { (2, TOPIC) };
        let config = AlterableConfig::default().with_name(text(setting)).with_value(Some(text(value)));
        let resource = AlterConfigsResource::default().with_resource_type(kind).with_resource_name(text(name));
        let request =
            IncrementalAlterConfigsRequest::default().with_resources(vec![resource.with_configs(vec![config])]);
        assert_eq!(self.kafka.call(1, &request).responses[0].error_code, 0, "{setting}");
    }

    fn write_with(&mut self, age_ms: i64, headers: &[(&str, &str)]) {
        let mut builder = BatchBuilder::new(Compression::Lz4);
        let time = highwater_types::Timestamp::from_ms(Clock::system().now().as_ms() - age_ms);
        for (name, value) in headers {
            builder.append(time, None, Some(b"value"), &[(*name, Some(value.as_bytes()))]).unwrap();
        }
        assert_eq!(self.kafka.produce(TOPIC, 0, builder.finish().unwrap()).0, 0);
    }

    fn stats(&self) -> QueuePartition {
        wait(self.admin.describe_queue(TOPIC, GROUP)).unwrap().partitions.remove(0)
    }

    fn redrive(&self) {
        wait(self.admin.redrive(TOPIC, GROUP, &DeadFilter::default(), None, false)).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn headers_back_off_dead_letters_and_other_workers_apply() {
    with_node(|mut node| {
        let mut consumer = node.open();
        node.write_with(5_000, &[("delay", "1h"), ("ttl", "1s"), ("plain", ""), ("plain", ""), ("priority", "9")]);
        (consumer.mode, consumer.request.max_records) = (1, 1);
        assert_eq!([consumer.poll(), consumer.poll()], [[(4, 4, 1)], [(2, 2, 1)]]);
        let received = wait(node.http.post(&format!("/v1/queues/{TOPIC}/{GROUP}/receive"), json!({"max": 9}))).is(200);
        assert_eq!((&received["messages"][0]["offset"], &received["messages"][1]), (&json!(3), &json!(null)));
        let settings = QueueSettings::new().backoff(QueueBackoff::Fixed { pause: Duration::from_secs(3_600) });
        wait(node.admin.set_queue(TOPIC, GROUP, settings, QueueStart::default())).unwrap();
        assert_eq!(consumer.ack(&[(2, 2, &[RELEASE]), (4, 4, &[REJECT])]), 0);
        assert_eq!(acquired(&consumer.fetch()), []);
        let stats = node.stats();
        assert_eq!([stats.delayed, stats.resting, stats.leased, stats.dead], [1, 1, 1, 2]);
        node.redrive();
        let mut again = [consumer.poll(), consumer.poll()].concat();
        again.sort_unstable();
        assert_eq!(again, [(1, 1, 1), (4, 4, 1)]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn group_settings_apply_at_the_start_and_later() {
    with_node(|mut node| {
        [7_200_000, 60_000].into_iter().for_each(|age_ms| node.write_with(age_ms, &[("plain", "")]));
        node.set("share.auto.offset.reset", "by_duration:PT1H");
        let mut consumer = Consumer::new(node.kafka.another(), "one", node.topic, 1);
        assert_eq!(consumer.poll(), [(1, 1, 1)]);
        consumer.renews = true;
        assert_eq!(consumer.ack(&[(1, 1, &[RENEW])]), 0);
        node.set("share.renew.acknowledge.enable", "false");
        assert_eq!(consumer.ack(&[(1, 1, &[RENEW])]), 121);
        consumer.renews = false;
        node.set("share.record.lock.duration.ms", "45000");
        node.set("share.delivery.count.limit", "2");
        assert_eq!(consumer.fetch().acquisition_lock_timeout_ms, 45_000);
        assert_eq!(consumer.ack(&[(1, 1, &[RELEASE])]), 0);
        assert_eq!(consumer.poll(), [(1, 1, 2)]);
        assert_eq!(consumer.ack(&[(1, 1, &[RELEASE])]), 0);
        assert_eq!(node.stats().dead, 1);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_added_partition_is_read_from_its_start() {
    with_node(|mut node| {
        node.open();
        let topic = CreatePartitionsTopic::default().with_name(name(TOPIC)).with_count(2).with_assignments(None);
        assert_eq!(
            node.kafka.call(3, &CreatePartitionsRequest::default().with_topics(vec![topic])).results[0].error_code,
            0
        );
        until_some("the partition takes records", || {
            (node.kafka.produce(TOPIC, 1, batch(&[b"early"])).0 == 0).then_some(())
        });
        assert_eq!(Consumer::new(node.kafka.another(), "two", node.topic, 2).poll(), [(0, 0, 1)]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transactions_count_only_with_read_committed() {
    with_node(|mut node| {
        let mut consumer = node.open();
        let producer = Producer::start(&mut node.kafka, 600_000);
        assert_eq!(producer.produce(&mut node.kafka, 12, 0), 0);
        assert_eq!(consumer.poll(), [(0, 0, 1)]);
        assert_eq!(consumer.ack(&[(0, 0, &[REJECT])]), 0);
        let dead = wait(node.admin.list_dead(TOPIC, GROUP, &DeadFilter::default(), 9, true)).unwrap();
        assert!(dead.messages[0].record.is_some() && node.locates(0));
        assert_eq!(producer.produce(&mut node.kafka, 12, 1), 0);
        write(&mut node.kafka, 0, 1);
        until_some("both are scanned", || (node.stats().ready == 2).then_some(()));
        node.set("share.isolation.level", "read_committed");
        assert_eq!(acquired(&consumer.fetch()), []);
        assert_eq!(producer.end(&mut node.kafka, 5, false), 0);
        assert_eq!(consumer.poll(), [(2, 2, 1)]);
        assert_eq!(consumer.ack(&[(2, 2, &[ACCEPT])]), 0);
        assert_eq!(node.stats().waiting, 0);
        assert_eq!([1, 2].map(|offset| node.locates(offset)), [false, true]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retention_removes_a_backlog_and_leaves_dead_letters() {
    with_node(|mut node| {
        node.set("segment.bytes", "1048576");
        let mut consumer = node.open();
        write(&mut node.kafka, 0, 1);
        consumer.poll();
        assert_eq!(consumer.ack(&[(0, 0, &[REJECT])]), 0);
        (0..6).for_each(|_| write(&mut node.kafka, 0, 40_000));
        node.set("retention.ms", "1");
        until_some("retention removes a segment", || (node.kafka.find_offset(7, TOPIC, 0, -2).0 > 0).then_some(()));
        assert!(node.stats().trimmed >= 40_000);
        wait(node.admin.purge_queue(TOPIC, GROUP, false)).unwrap();
        node.redrive();
        assert_eq!(consumer.poll(), [(0, 0, 1)]);
    })
    .await;
}
