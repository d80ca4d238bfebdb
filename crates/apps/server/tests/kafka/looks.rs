//! Queries about the cluster: partitions in pages, resources with settings, and producers that partitions remember.

use std::collections::BTreeSet;

use highwater_kafka::api::Api;
use kafka_protocol::messages::describe_producers_request::TopicRequest as OfTopic;
use kafka_protocol::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use kafka_protocol::messages::{
    DescribeProducersRequest, DescribeProducersResponse, DescribeTopicPartitionsRequest,
    DescribeTopicPartitionsResponse, InitProducerIdRequest, ListConfigResourcesRequest,
};
use uuid::Uuid;

use super::harness::{Client, with_client};
use super::requests::name;
use crate::batches::sequenced;

fn describe(
    client: &mut Client,
    topics: &[&str],
    limit: i32,
    from: Option<(&str, i32)>,
) -> DescribeTopicPartitionsResponse {
    let topics = topics.iter().map(|topic| TopicRequest::default().with_name(name(topic))).collect();
    let cursor = from.map(|(topic, index)| Cursor::default().with_topic_name(name(topic)).with_partition_index(index));
    let request = DescribeTopicPartitionsRequest::default().with_topics(topics);
    client.call(0, &request.with_response_partition_limit(limit).with_cursor(cursor))
}

/// The topics of an answer with the numbers of their partitions, and the cursor of the next page.
type Page = (Vec<(String, Vec<i32>)>, Option<(String, i32)>);

fn told(answer: &DescribeTopicPartitionsResponse) -> Page {
    let topics = answer.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| partition.partition_index).collect();
        (topic.name.clone().unwrap().0.to_string(), partitions)
    });
    let next = answer.next_cursor.as_ref();
    (topics.collect(), next.map(|next| (next.topic_name.0.to_string(), next.partition_index)))
}

pub(crate) fn resources(client: &mut Client, version: i16, kinds: Vec<i8>) -> (i16, Vec<(String, i8)>) {
    let answer = client.call(version, &ListConfigResourcesRequest::default().with_resource_types(kinds));
    let listed = answer.config_resources.iter().map(|one| (one.resource_name.to_string(), one.resource_type));
    (answer.error_code, listed.collect())
}

fn producers(client: &mut Client, topic: &str, partitions: Vec<i32>) -> DescribeProducersResponse {
    let asked = OfTopic::default().with_name(name(topic)).with_partition_indexes(partitions);
    client.call(0, &DescribeProducersRequest::default().with_topics(vec![asked]))
}

/// Calls one API in one version. The topic `orders` with two partitions must exist.
pub(crate) fn ask(client: &mut Client, api: Api, version: i16, id: Uuid) {
    match api {
        Api::DescribeTopicPartitions => {
            let answer = describe(client, &["orders", "absent"], 2_000, None);
            assert_eq!((answer.topics[0].error_code, answer.topics[1].error_code), (3, 0), "by name");
            assert!(answer.topics[0].partitions.is_empty() && answer.next_cursor.is_none());
            let topic = &answer.topics[1];
            assert_eq!((topic.topic_id, topic.is_internal, topic.partitions.len()), (id, false, 2));
            let partition = &topic.partitions[1];
            assert_eq!((partition.error_code, partition.partition_index, partition.leader_id.0), (0, 1, 1));
            assert_eq!((partition.replica_nodes.len(), partition.isr_nodes.len()), (1, 1));
            assert_eq!(partition.eligible_leader_replicas.as_ref().map(Vec::len), Some(0), "never null");
            assert_eq!(partition.last_known_elr.as_ref().map(Vec::len), Some(0), "never null");
        }
        Api::ListConfigResources => {
            let (code, listed) = resources(client, version, vec![]);
            let orders = ("orders".to_owned(), 2);
            assert_eq!((code, listed.contains(&orders)), (0, version >= 1), "version {version}");
        }
        Api::DescribeProducers => {
            let answer = producers(client, "orders", vec![0, 9]);
            let codes: Vec<i16> = answer.topics[0].partitions.iter().map(|partition| partition.error_code).collect();
            assert_eq!(codes, [0, 3]);
        }
        other => panic!("{} is not about what there is", other.name()),
    }
}

#[test]
fn partitions_are_told_of_in_pages() {
    with_client(|mut client| {
        for (topic, partitions) in [("c", 2), ("a", 3), ("b", 1)] {
            client.create(topic, partitions);
        }
        let all = told(&describe(&mut client, &[], 100, None));
        let topics = [("a", vec![0, 1, 2]), ("b", vec![0]), ("c", vec![0, 1])];
        assert_eq!(all, (topics.map(|(topic, partitions)| (topic.to_owned(), partitions)).to_vec(), None));
        // Pages of every size contain the same partitions together, and none exceeds its limit.
        for limit in 1..=6 {
            let (mut seen, mut from) = (BTreeSet::new(), None);
            loop {
                let from_here = from.as_ref().map(|(topic, index): &(String, i32)| (topic.as_str(), *index));
                let (topics, next) = told(&describe(&mut client, &[], limit, from_here));
                let page: Vec<(String, i32)> = topics
                    .into_iter()
                    .flat_map(|(topic, partitions)| partitions.into_iter().map(move |one| (topic.clone(), one)))
                    .collect();
                assert!(!page.is_empty() && page.len() <= usize::try_from(limit).unwrap());
                assert!(page.iter().all(|one| seen.insert(one.clone())), "nothing twice");
                from = next;
                if from.is_none() {
                    break;
                }
            }
            assert_eq!(seen.len(), 6, "limit {limit}");
        }
        // Named topics only, from the middle of one; a topic that is named twice occurs once.
        let (topics, next) = told(&describe(&mut client, &["c", "a", "a", "zzz"], 100, Some(("a", 1))));
        let due = [("a", vec![1, 2]), ("c", vec![0, 1]), ("zzz", vec![])];
        assert_eq!(topics, due.map(|(topic, partitions)| (topic.to_owned(), partitions)));
        assert_eq!(next, None);
        // Invalid limits and cursors.
        assert_eq!(told(&describe(&mut client, &["a"], 0, None)).1, Some(("a".to_owned(), 1)));
        assert_eq!(told(&describe(&mut client, &["a"], -5, Some(("a", -7)))).1, Some(("a".to_owned(), 1)));
        assert_eq!(told(&describe(&mut client, &["a"], 9, Some(("a", 99)))).0, [("a".to_owned(), vec![])]);
        assert_eq!(told(&describe(&mut client, &["a"], 9, Some(("b", 0)))).0, []);
        let internal = describe(&mut client, &["__groups"], 9, None);
        assert_eq!((internal.topics[0].error_code, internal.topics[0].partitions.len()), (17, 0));
    });
}

#[test]
fn topics_and_nodes_have_settings() {
    with_client(|mut client| {
        client.create("b", 1);
        client.create("a", 1);
        let topics = vec![("a".to_owned(), 2), ("b".to_owned(), 2)];
        let nodes = vec![("1".to_owned(), 4)];
        assert_eq!(resources(&mut client, 1, vec![]), (0, [&topics[..], &nodes].concat()));
        assert_eq!(resources(&mut client, 1, vec![2, 8, 2]), (0, topics));
        assert_eq!(resources(&mut client, 1, vec![4, 8, 16, 32]), (0, nodes));
        assert_eq!(resources(&mut client, 1, vec![2, 99]), (35, vec![]));
    });
}

#[test]
fn producers_are_remembered() {
    with_client(|mut client| {
        client.create("t", 2);
        let made = client.call(4, &InitProducerIdRequest::default().with_transactional_id(None));
        let (id, epoch) = (made.producer_id.0, made.producer_epoch);
        for sequence in 0..3 {
            assert_eq!(client.produce("t", 1, sequenced(id, epoch, sequence)).0, 0);
        }
        let answer = producers(&mut client, "t", vec![0, 1, 7, 1]);
        let partitions = &answer.topics[0].partitions;
        let codes: Vec<i16> = partitions.iter().map(|partition| partition.error_code).collect();
        assert_eq!(codes, [0, 0, 3, 42], "the last one is a repetition");
        assert!(partitions[0].active_producers.is_empty());
        let known = &partitions[1].active_producers[0];
        assert_eq!((known.producer_id.0, known.producer_epoch, known.last_sequence), (id, i32::from(epoch), 2));
        assert_eq!((known.last_timestamp, known.current_txn_start_offset), (1_000, -1));
        assert_eq!(producers(&mut client, "absent", vec![0]).topics[0].partitions[0].error_code, 3);
    });
}
