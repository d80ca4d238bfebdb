//! `ShareFetch` and `ShareAcknowledge`: sessions, locks and their limits.

pub(crate) mod consumer;
mod queues;

use highwater_client::{AccessRule, Operation, ResourceKind};
use highwater_kafka::api::Api;
use kafka_protocol::messages::share_fetch_request::{AcknowledgementBatch, ForgottenTopic};
use kafka_protocol::messages::{ShareAcknowledgeRequest, ShareFetchRequest};
use uuid::Uuid;

use self::consumer::{ACCEPT, Consumer, REJECT, RELEASE, RENEW, acquired};
use super::harness::{Client, Fixture, text, until_some, with_client};
use super::permissions::log_in;
use super::quotas;
use crate::batches::batch;
use crate::users::{self, GROUP, TOPIC};

/// Longer than the client's timeout, so a fetch that is not woken fails its test.
const LONG_WAIT_MS: i32 = 60_000;

pub(super) fn ask(client: &mut Client, api: Api, version: i16) {
    let topic = format!("{api:?}-{version}");
    let id = client.create(&topic, 1);
    let mut consumer = Consumer { version, ..Consumer::open(client, &topic, id) };
    client.produce(&topic, 0, batch(&[b"one"]));
    assert_eq!(consumer.poll(), [(0, 0, 1)]);
    assert_eq!(consumer.ack(&[(0, 0, &[ACCEPT])]), 0);
}

pub(super) fn code_without_session(client: &mut Client, api: Api) -> i16 {
    let group = Some(text(GROUP).into());
    match api {
        Api::ShareFetch => client.call(1, &ShareFetchRequest::default().with_group_id(group)).error_code,
        _ => client.call(1, &ShareAcknowledgeRequest::default().with_group_id(group)).error_code,
    }
}

/// Writes one batch.
fn write(client: &mut Client, partition: i32, records: usize) {
    assert_eq!(client.produce(TOPIC, partition, batch(&vec![&b"value"[..]; records])).0, 0);
}

#[test]
fn a_group_starts_at_the_end_and_counts_deliveries_as_kafka_does() {
    with_client(|mut client| {
        let id = client.create(TOPIC, 1);
        write(&mut client, 0, 1);
        let [mut one, mut two, mut three] = ["one", "two", "three"].map(|member| Consumer::open(&client, member, id));
        write(&mut client, 0, 4);
        assert_eq!(one.poll(), [(1, 4, 1)]);
        assert_eq!(two.ack(&[(1, 1, &[ACCEPT])]), 121);
        assert_eq!(one.ack(&[(1, 3, &[ACCEPT, REJECT, RELEASE])]), 0);
        assert_eq!(one.poll(), [(3, 3, 2)]);
        one.epoch = -1;
        assert_eq!(one.ack(&[]), 0);
        assert_eq!(two.poll(), [(3, 3, 3), (4, 4, 2)], "a closed session releases its records");
        drop(two);
        assert_eq!(three.poll(), [(3, 3, 4), (4, 4, 3)], "and so does a closed connection");
        assert_eq!(three.ack(&[(3, 4, &[RELEASE])]), 0);
        assert_eq!(three.poll(), [(3, 3, 5)], "the last attempt is made alone");
        let release = AcknowledgementBatch::default()
            .with_first_offset(3)
            .with_last_offset(3)
            .with_acknowledge_types(vec![RELEASE]);
        three.request.topics[0].partitions[0].acknowledgement_batches = vec![release];
        for expected in [(0, vec![(4, 4, 4)]), (121, vec![])] {
            let answer = three.fetch();
            assert_eq!((answer.responses[0].partitions[0].acknowledge_error_code, acquired(&answer)), expected);
            assert_eq!(answer.acquisition_lock_timeout_ms, 30_000);
        }
    });
}

#[test]
fn invalid_requests_get_kafkas_errors_and_change_nothing() {
    with_client(|mut client| {
        let id = client.create(TOPIC, 1);
        let mut good = Consumer::open(&client, "good", id);
        write(&mut client, 0, 3);
        assert_eq!(good.poll(), [(0, 2, 1)]);
        for types in [&[][..], &[ACCEPT, ACCEPT], &[5], &[-1], &[RENEW]] {
            assert_eq!(good.ack(&[(0, 2, types)]), 42, "{types:?}");
        }
        for (first, last, code) in [(2, 1, 42), (-1, 1, 42), (0, 1, 42), (1, 3, 121), (1, i64::MAX, 121)] {
            assert_eq!(good.ack(&[(0, 0, &[ACCEPT]), (first, last, &[ACCEPT])]), code, "{first} to {last}");
        }
        let new = |member: &str| Consumer::new(client.another(), member, id, 1);
        let bad = [
            (new(""), 42),
            (new(&"m".repeat(37)), 42),
            (Consumer { mode: 2, ..new("bad") }, 42),
            (Consumer { renews: true, ..new("bad") }, 42),
            (Consumer { epoch: 1, ..new("bad") }, 122),
            (Consumer { epoch: -1, ..new("bad") }, 122),
            (Consumer { epoch: 1_000, ..new("good") }, 123),
            (Consumer::new(client.another(), "bad", id, 12_001), 133),
        ];
        for (mut consumer, code) in bad {
            assert_eq!(consumer.fetch().error_code, code);
        }
        assert_eq!(new("bad").ack(&[]), 123);
        for (topic, code) in [(id, 3), (Uuid::from_u128(7), 100)] {
            assert_eq!(
                Consumer::new(client.another(), "lost", topic, 2).fetch().responses[0].partitions[1].error_code,
                code
            );
        }
        let opened: Vec<_> = (0..9)
            .map(|member| {
                let request = good.request.clone().with_member_id(Some(text(&member.to_string())));
                client.call(1, &request).error_code
            })
            .collect();
        assert_eq!(opened[7..], [0, 133]);
        assert_eq!(good.ack(&[(0, 2, &[RELEASE])]), 0);
        assert_eq!(good.poll(), [(0, 2, 2)]);
    });
}

#[test]
fn a_member_that_opens_its_session_on_another_connection_keeps_its_locks() {
    with_client(|mut client| {
        let id = client.create(TOPIC, 1);
        let mut before = Consumer::open(&client, "one", id);
        write(&mut client, 0, 1);
        before.poll();
        let mut after = Consumer::open(&client, "one", id);
        assert_eq!(before.client.ask(b"not a request"), None);
        assert_eq!(after.ack(&[(0, 0, &[ACCEPT])]), 0);
    });
}

#[test]
fn a_fetch_keeps_to_its_limits_and_to_those_of_the_partition() {
    with_client(|mut client| {
        let id = client.create(TOPIC, 1);
        let mut consumer = Consumer::open(&client, "one", id);
        [10, 10, 3_000].into_iter().for_each(|records| write(&mut client, 0, records));
        (consumer.mode, consumer.request.max_records) = (1, 3);
        assert_eq!(consumer.poll(), [(0, 2, 1)]);
        consumer.mode = 0;
        assert_eq!(consumer.poll(), [(3, 9, 1)], "the rest of the batch");
        (consumer.request.max_records, consumer.request.max_bytes) = (500, 1);
        assert_eq!(consumer.poll(), [(10, 19, 1)]);
        assert_eq!(consumer.poll(), [(20, 1_999, 1)], "what did not fit has not been delivered");
        let mut waiting = Consumer::open(&client, "two", id);
        waiting.request.max_wait_ms = LONG_WAIT_MS;
        waiting.send_fetch();
        assert_eq!(consumer.ack(&[(0, 9, &[ACCEPT])]), 0);
        assert_eq!(acquired(&waiting.receive()), [(2_000, 2_009, 1)]);
    });
}

#[test]
fn a_fetch_waits_for_its_minimum_in_the_partitions_of_its_session() {
    with_client(|mut client| {
        let id = client.create(TOPIC, 70);
        let mut consumer = Consumer::new(client.another(), "one", id, 70);
        consumer.start();
        consumer.request.topics.clear();
        consumer.request.forgotten_topics_data =
            vec![ForgottenTopic::default().with_topic_id(id).with_partitions(vec![5])];
        (consumer.request.max_wait_ms, consumer.request.min_bytes) = (LONG_WAIT_MS, 1_000);
        consumer.send_fetch();
        [(5, 200), (69, 30), (69, 10), (3, 40)]
            .into_iter()
            .for_each(|(partition, records)| write(&mut client, partition, records));
        assert_eq!(acquired(&consumer.receive()), [(0, 39, 1), (0, 39, 1)]);
    });
}

#[test]
fn records_are_charged_to_the_quota() {
    with_client(|mut client| {
        let id = client.create(TOPIC, 1);
        let mut consumer = Consumer::open(&client, "one", id);
        client.produce(TOPIC, 0, batch(&[&vec![0; 900_000]]));
        assert_eq!(quotas::limit(&mut client, "consumer_byte_rate", "", false), 0);
        let answer = until_some("the record is delivered", || {
            Some(consumer.fetch()).filter(|answer| !acquired(answer).is_empty())
        });
        assert!(answer.throttle_time_ms > 0);
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_belongs_to_its_user_and_follows_the_rules() {
    let fixture = Fixture::new().await;
    let admin = users::create(fixture.server.address()).await;
    let run = move |mut writer: Client| {
        log_in(&mut writer, "admin");
        let id = writer.create(TOPIC, 1);
        let [mut own, mut other] = ["prefix", "admin"].map(|user| {
            let mut consumer = Consumer::new(writer.another(), "one", id, 1);
            log_in(&mut consumer.client, user);
            consumer.start();
            consumer
        });
        write(&mut writer, 0, 1);
        own.poll();
        assert_eq!(other.ack(&[(0, 0, &[ACCEPT])]), 121);
        own.request.max_wait_ms = LONG_WAIT_MS;
        own.send_fetch();
        let denial = AccessRule::allow("prefix", Operation::Read, ResourceKind::Topic, TOPIC).denied();
        wait(admin.add_rules(vec![denial])).unwrap();
        write(&mut writer, 0, 1);
        assert_eq!(acquired(&own.receive()), []);
        assert_eq!(own.fetch().responses[0].partitions[0].error_code, 29);
        assert_eq!(own.ack(&[(0, 0, &[ACCEPT])]), 29);
        assert_eq!(other.poll(), [(1, 1, 1)]);
    };
    fixture.client(run).await;
}

fn wait<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Handle::current().block_on(future)
}
