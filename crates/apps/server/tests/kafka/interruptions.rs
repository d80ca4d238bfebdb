//! Events that clients must not notice: settings that change while they read, and logs that no longer know their
//! producer.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{DeleteTopicsRequest, FetchRequest, IncrementalAlterConfigsRequest};

use super::harness::{Client, text, until_some, with_client};
use super::requests::{fetch_request, produce_request};
use crate::batches::{batch, sequenced};

const TOPIC: &str = "orders";
const PARTITIONS: i32 = 12;

/// Changes the segment size.
fn alter(client: &mut Client, bytes: u64) {
    let value = Some(text(&bytes.to_string()));
    let setting = AlterableConfig::default().with_name(text("segment.bytes")).with_value(value);
    let topic = AlterConfigsResource::default().with_resource_type(2).with_resource_name(text(TOPIC));
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![topic.with_configs(vec![setting])]);
    assert_eq!(client.call(1, &request).responses[0].error_code, 0);
}

#[test]
fn partitions_serve_while_their_settings_change() {
    with_client(|mut reader| {
        reader.create(TOPIC, PARTITIONS);
        let altered = AtomicBool::new(false);
        let wanted: Vec<(i32, i64)> = (0..PARTITIONS).map(|partition| (partition, 0)).collect();
        let request = fetch_request(TOPIC, 0, 1 << 20, &wanted);
        let mut client = reader.another();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                for n in 1..=10 {
                    alter(&mut client, n << 20);
                    assert_eq!(client.produce(TOPIC, 3, batch(&[b"meanwhile"])).0, 0, "it also takes records");
                }
                altered.store(true, Ordering::Release);
            });
            while !altered.load(Ordering::Acquire) {
                let answer = reader.call(11, &request);
                let codes: Vec<i16> = answer.responses[0].partitions.iter().map(|one| one.error_code).collect();
                assert!(codes.iter().all(|code| *code == 0), "{codes:?}");
            }
        });
    });
}

#[test]
fn a_fetch_that_waits_ends_when_its_topic_is_deleted() {
    with_client(|mut reader| {
        let mut other = reader.another();
        other.create(TOPIC, 1);
        reader.send(12, 1, &fetch_request(TOPIC, 20_000, 1 << 20, &[(0, 0)]).with_min_bytes(1 << 20));
        // Too few bytes to end the wait, and time for the fetch to arrive.
        assert_eq!(other.produce(TOPIC, 0, batch(&[b"before"])), (0, 0));
        let deletion = DeleteTopicsRequest::default().with_topic_names(vec![text(TOPIC).into()]);
        assert_eq!(other.call(5, &deletion).responses[0].error_code, 0);
        let deleted_at = Instant::now();
        reader.receive::<FetchRequest>(12, 1);
        assert!(deleted_at.elapsed() < Duration::from_secs(10), "the fetch went on waiting");
    });
}

#[test]
fn a_producer_that_the_log_does_not_know_goes_on() {
    with_client(|mut client| {
        client.create(TOPIC, 1);
        let mut send = |id: i64, sequence| {
            let answer = client.call(9, &produce_request(TOPIC, -1, &[(0, sequenced(id, 0, sequence))]));
            let told = answer.responses[0].partition_responses[0].clone();
            assert_eq!(told.log_start_offset, 0, "also in a rejection");
            told.error_code
        };
        // While the partition is new, an earlier batch may still be in flight: then the client retries.
        let refused = send(1, 10);
        assert!([0, 6].contains(&refused), "{refused}");
        assert_eq!((send(1, 10), send(1, 11), send(1, 13)), (0, 0, 45));
        let mut id = 1;
        until_some("another producer is taken", || {
            id += 1;
            let code = send(id, 10);
            assert!([0, 6].contains(&code), "{code}");
            (code == 0).then_some(())
        });
    });
}
