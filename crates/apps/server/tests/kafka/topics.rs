//! Creating, extending and deleting topics, with invalid and repeated names in requests.

use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, FindCoordinatorRequest, MetadataRequest,
};
use uuid::Uuid;

use super::harness::{Client, text, with_client};
use super::replicas::until;
use super::requests::name;
use crate::batches::batch;

/// Creates topics; returns the name and the error code of each answer.
fn create(client: &mut Client, names: &[&str]) -> Vec<(String, i16)> {
    let topic = |topic: &&str| {
        CreatableTopic::default().with_name(name(topic)).with_num_partitions(1).with_replication_factor(1)
    };
    let request = CreateTopicsRequest::default().with_topics(names.iter().map(topic).collect());
    let answer = client.call(7, &request);
    answer.topics.iter().map(|told| (told.name.0.to_string(), told.error_code)).collect()
}

fn topics(client: &mut Client) -> Vec<String> {
    let all = client.call(9, &MetadataRequest::default().with_topics(None));
    all.topics.into_iter().map(|topic| topic.name.unwrap().0.to_string()).collect()
}

fn told(answer: &[(&str, i16)]) -> Vec<(String, i16)> {
    answer.iter().map(|(name, code)| ((*name).to_owned(), *code)).collect()
}

#[test]
fn what_a_request_names_twice_is_refused_once_and_left_alone() {
    with_client(|mut client| {
        assert_eq!(create(&mut client, &["twice", "once", "twice", "twice"]), told(&[("once", 0), ("twice", 42)]));
        assert_eq!(topics(&mut client), ["once"]);
        create(&mut client, &["other"]);
        let grown = |topic: &str| CreatePartitionsTopic::default().with_name(name(topic)).with_count(2);
        let request = CreatePartitionsRequest::default();
        let request = request.with_topics(vec![grown("once"), grown("other"), grown("once")]);
        let answer = client.call(3, &request);
        let grown: Vec<_> = answer.results.iter().map(|told| (told.name.0.to_string(), told.error_code)).collect();
        assert_eq!(grown, told(&[("other", 0), ("once", 42)]));
        let state = |topic: &str| DeleteTopicState::default().with_name(Some(name(topic)));
        let request = DeleteTopicsRequest::default().with_topics(vec![state("once"), state("other"), state("once")]);
        let answer = client.call(6, &request);
        let gone = answer.responses.iter().map(|told| (told.name.clone().unwrap().0.to_string(), told.error_code));
        assert_eq!(gone.collect::<Vec<_>>(), told(&[("other", 0), ("once", 42)]));
        assert_eq!(topics(&mut client), ["once"]);
        // By name and id at once, and by neither.
        let id = Uuid::from_u128(7);
        let both = DeleteTopicsRequest::default().with_topics(vec![state("once").with_topic_id(id)]);
        assert_eq!(client.call(6, &both).responses[0].error_code, 42);
        let neither = DeleteTopicsRequest::default().with_topics(vec![DeleteTopicState::default().with_name(None)]);
        assert_eq!(client.call(6, &neither).responses[0].error_code, 42);
    });
}

#[test]
fn names_that_differ_only_in_dots_are_one_name_to_clients() {
    with_client(|mut client| {
        assert_eq!(create(&mut client, &["a.b_c", "a-b"]), told(&[("a.b_c", 0), ("a-b", 0)]));
        assert_eq!(create(&mut client, &["a_b.c", "a.b", "a.b_c"]), told(&[("a_b.c", 17), ("a.b", 0), ("a.b_c", 36)]));
        // A metadata request does not create such a topic either.
        assert_eq!(client.metadata(9, "a_b").topics[0].error_code, 17);
        assert_eq!(topics(&mut client), ["a-b", "a.b", "a.b_c"]);
    });
}

#[test]
fn names_with_two_underscores_are_free_but_for_the_servers_own() {
    with_client(|mut client| {
        // A consumer group, so that the server creates its internal topic.
        client.call(3, &FindCoordinatorRequest::default().with_key(text("g")));
        let asked = ["__debezium-heartbeat.shop", "__groups", "__highwater-later", "__strimzi_canary"];
        let codes =
            [("__debezium-heartbeat.shop", 0), ("__groups", 17), ("__highwater-later", 17), ("__strimzi_canary", 0)];
        assert_eq!(create(&mut client, &asked), told(&codes));
        // Kafka's internal topics do not exist here, and an empty one would mislead clients.
        assert_eq!(client.metadata(9, "__consumer_offsets").topics[0].error_code, 3);
        assert_eq!(topics(&mut client), ["__debezium-heartbeat.shop", "__strimzi_canary"]);
    });
}

#[test]
fn a_retention_of_zero_empties_a_topic() {
    with_client(|mut client| {
        let limits = ["retention.ms", "retention.bytes"];
        for limit in limits {
            let settings = [(limit, "0"), ("segment.ms", "1"), ("remote.log.copy.disable", "false")];
            let settings = settings.map(|(name, value)| {
                CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(value)))
            });
            let topic = CreatableTopic::default().with_name(name(limit)).with_configs(settings.into());
            let topics = vec![topic.with_num_partitions(1).with_replication_factor(1)];
            assert_eq!(client.call(7, &CreateTopicsRequest::default().with_topics(topics)).topics[0].error_code, 0);
            assert_eq!(client.produce(limit, 0, batch(&[b"brief"])), (0, 0));
        }
        until("the records are deleted", || limits.iter().all(|topic| client.find_offset(7, topic, 0, -2).0 == 1));
    });
}
