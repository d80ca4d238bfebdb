//! The table of versions, and what the newest versions add. The error codes are those with which Kafka 4.4.0 answers.

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use highwater_kafka::api::Api;
use kafka_protocol::messages::{
    ApiVersionsRequest, DeleteTopicsRequest, FindCoordinatorRequest, ListTransactionsRequest,
};
use uuid::Uuid;

use super::bad_input::head;
use super::consumer_groups::beat;
use super::harness::{Client, text, until_some, with_client};
use super::requests::{name, produce_request};
use super::transactions::Producer;
use crate::batches::batch;
use crate::users::{GROUP, TOPIC};

/// Returns the last version that the generated code can send. The later ones are written by hand below.
pub(super) fn last_generated(api: Api) -> i16 {
    match api {
        Api::WriteTxnMarkers => 1,
        Api::DeleteGroups => 2,
        Api::ApiVersions | Api::DescribeLogDirs => 4,
        Api::TxnOffsetCommit => 5,
        _ => api.versions().1,
    }
}

/// Sends the fields of a flexible request, and returns the body of the answer.
fn ask(client: &mut Client, api: Api, version: i16, fields: &[&[u8]]) -> Vec<u8> {
    let request = [head(api.key(), version), vec![0], fields.concat(), vec![0]].concat();
    let head_bytes = if api == Api::ApiVersions { 4 } else { 5 };
    client.ask(&request).unwrap()[head_bytes..].to_vec()
}

fn compact(text: &str) -> Vec<u8> {
    [&[u8::try_from(text.len() + 1).unwrap()], text.as_bytes()].concat()
}

fn encoded(producer: Producer) -> Vec<u8> {
    [&producer.id.0.to_be_bytes()[..], &producer.epoch.to_be_bytes()].concat()
}

#[test]
fn every_api_has_the_versions_that_kafka_serves() {
    with_client(|mut client| {
        let served = client.call(0, &ApiVersionsRequest::default()).api_keys;
        assert_eq!(served.len(), Api::ALL.len());
        for api in served {
            let row = format!("{} {} {}", api.api_key, api.min_version, api.max_version);
            assert!(include_str!("fixtures/versions.txt").lines().any(|line| line == row), "{api:?}");
        }
    });
}

#[test]
fn a_client_that_meant_another_node_or_cluster_is_told_to_bootstrap_again() {
    with_client(|mut client| {
        let own = client.metadata(12, TOPIC).cluster_id.unwrap();
        let own = Some(own.as_str());
        let cases = [(own, 1, 0), (None, -1, 0), (own, 2, 129), (Some("other"), 1, 129), (own, -1, 42), (None, 1, 42)];
        for (cluster, node, code) in cases {
            let cluster = cluster.map_or(vec![0], compact);
            let answer = ask(
                &mut client,
                Api::ApiVersions,
                5,
                &[&compact("a"), &compact("1"), &cluster, &i32::to_be_bytes(node)],
            );
            assert_eq!(answer[..2], [0, code], "{cluster:?}, node {node}");
        }
    });
}

#[test]
fn a_batch_for_a_deleted_topic_does_not_reach_a_new_one_of_its_name() {
    with_client(|mut client| {
        let old = client.create(TOPIC, 1);
        client.call(5, &DeleteTopicsRequest::default().with_topic_names(vec![name(TOPIC)]).with_timeout_ms(20_000));
        let new = client.create(TOPIC, 1);
        for (id, code, offset) in [(old, 100, -1), (Uuid::nil(), 100, -1), (new, 0, 0)] {
            let mut request = produce_request("", -1, &[(0, batch(&[b"one"]))]);
            request.topic_data[0].topic_id = id;
            let topic = client.call(13, &request).responses.remove(0);
            let stored = &topic.partition_responses[0];
            assert_eq!((topic.topic_id, stored.error_code, stored.base_offset), (id, code, offset));
        }
    });
}

#[test]
fn a_transaction_commits_offsets_by_topic_id_and_learns_of_a_stale_member_epoch() {
    with_client(|mut client| {
        let id = client.create(TOPIC, 1);
        let producer = encoded(Producer::start(&mut client, 60_000));
        let join = beat(GROUP, "m", 0).with_rebalance_timeout_ms(60_000).with_topic_partitions(Some(Vec::new()));
        let join = join.with_subscribed_topic_names(Some(vec![name(TOPIC)]));
        let epoch = until_some("it joins", || Some(client.call(1, &join).member_epoch).filter(|epoch| *epoch > 0));
        for (id, epoch, code) in [(id, epoch, 0), (Uuid::nil(), epoch, 100), (id, epoch + 9, 113)] {
            let member = [&epoch.to_be_bytes()[..], &compact("m"), &[0]].concat();
            let partition = [&[2][..], id.as_bytes(), &[2, 0, 0, 0, 0]].concat();
            // The zeros are the offset, the leader epoch, no metadata, and the ends of two structs.
            let fields: [&[u8]; 6] = [&compact(GROUP), &compact(GROUP), &producer, &member, &partition, &[0; 15]];
            let answer = ask(&mut client, Api::TxnOffsetCommit, 6, &fields);
            assert_eq!(answer, [&[0; 4][..], &partition, &[0, code, 0, 0, 0]].concat());
        }
    });
}

#[test]
fn a_tool_finds_a_transaction_by_a_pattern_and_aborts_it() {
    with_client(|mut client| {
        client.create(TOPIC, 1);
        let producer = Producer::start(&mut client, 60_000);
        assert_eq!(producer.produce(&mut client, 12, 0), 0);
        for (pattern, code, count) in [("", 0, 1), ("bil", 0, 0), ("bil.*", 0, 1), ("(", 128, 0)] {
            let request = ListTransactionsRequest::default().with_transactional_id_pattern(Some(text(pattern)));
            let answer = client.call(2, &request);
            assert_eq!((answer.error_code, answer.transaction_states.len()), (code, count), "{pattern}");
        }
        let request = ListTransactionsRequest::default().with_state_filters(vec![text("Dead"), text("Odd")]);
        assert_eq!(client.call(2, &request).unknown_state_filters, [text("Odd")]);
        let topics = [&[2][..], &compact(TOPIC), &[2, 0, 0, 0, 0, 0]].concat();
        // An abort, with the coordinator epoch 0 and the transaction version 2.
        ask(&mut client, Api::WriteTxnMarkers, 2, &[&[2], &encoded(producer), &[0], &topics, &[0; 4], &[2, 0]]);
        assert_eq!(producer.end(&mut client, 5, true), 90);
    });
}

#[test]
fn a_directory_says_whether_it_is_cordoned_and_a_deletion_why_it_failed() {
    with_client(|mut client| {
        let [older, newer] = [4, 5].map(|version| ask(&mut client, Api::DescribeLogDirs, version, &[&[1]]));
        assert_eq!(newer[older.len() - 2..], [0, 0, 0]);
        let not_found = [&[0, 0, 0, 0, 2][..], &compact("absent"), &[0, 69]].concat();
        let rest = until_some("the coordinator answers", || {
            let answer = ask(&mut client, Api::DeleteGroups, 3, &[&[2], &compact("absent")]);
            answer.strip_prefix(not_found.as_slice()).map(<[u8]>::to_vec)
        });
        assert!(String::from_utf8_lossy(&rest).contains("absent") && rest.ends_with(&[0, 0]), "{rest:?}");
    });
}

#[test]
fn the_share_coordinator_of_a_partition_is_its_leader() {
    with_client(|mut client| {
        let key = format!("a:b:{}:0", BASE64_URL_SAFE_NO_PAD.encode(client.create(TOPIC, 1)));
        for (version, key, expected) in [(6, key.as_str(), (0, 1)), (5, &key, (42, -1)), (6, "a:b:0", (42, -1))] {
            let request = FindCoordinatorRequest::default().with_key_type(2).with_coordinator_keys(vec![text(key)]);
            let found = client.call(version, &request).coordinators.remove(0);
            assert_eq!((found.error_code, found.node_id.0), expected, "{key} in version {version}");
        }
    });
}
