//! The description of topics and nodes, by name and by id, with the allowed operations.

use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    DescribeClusterRequest, DescribeGroupsRequest, DescribeTopicPartitionsRequest, GroupId, JoinGroupRequest,
    MetadataRequest, MetadataResponse,
};
use uuid::Uuid;

use super::harness::{Client, text, with_client};
use super::requests::name;

/// Without ACLs, every operation is allowed. Each operation has one bit, with Kafka's numbers.
const OF_TOPIC: i32 = 3_576;
const OF_CLUSTER: i32 = 8_096;
const OF_GROUP: i32 = 3_400;
const NOT_ASKED: i32 = i32::MIN;

fn ask(client: &mut Client, version: i16, id: Uuid, named: Option<&str>) -> MetadataResponse {
    let asked = MetadataRequestTopic::default().with_topic_id(id).with_name(named.map(name));
    client.call(version, &MetadataRequest::default().with_topics(Some(vec![asked])))
}

#[test]
fn topics_are_told_of_by_id_whatever_name_stands_beside_it() {
    with_client(|mut client| {
        let (t, _u) = (client.create("t", 1), client.create("u", 1));
        for version in [12, 13] {
            // Some clients send an empty name there, and some none.
            for named in [None, Some(""), Some("u"), Some("no/name")] {
                let answer = ask(&mut client, version, t, named);
                let told = &answer.topics[0];
                assert_eq!((told.error_code, told.topic_id, told.partitions.len()), (0, t, 1), "{named:?}");
                assert_eq!(told.name, Some(name("t")), "{named:?}");
            }
            let absent = ask(&mut client, version, Uuid::from_u128(7), Some(""));
            let told = &absent.topics[0];
            assert_eq!((told.error_code, &told.name, told.topic_id), (100, &None, Uuid::from_u128(7)));
        }
        assert_eq!(ask(&mut client, 12, Uuid::nil(), Some("t")).topics[0].topic_id, t);
    });
}

#[test]
fn everybody_may_do_everything_and_is_told_so_when_asked() {
    with_client(|mut client| {
        client.create("t", 1);
        for (is_asked, topic, cluster) in [(true, OF_TOPIC, OF_CLUSTER), (false, NOT_ASKED, NOT_ASKED)] {
            for version in 8..=13 {
                let asked = MetadataRequestTopic::default().with_name(Some(name("t")));
                let request = MetadataRequest::default().with_topics(Some(vec![asked]));
                let request = request.with_include_topic_authorized_operations(is_asked);
                let request = match version <= 10 {
                    true => request.with_include_cluster_authorized_operations(is_asked),
                    false => request,
                };
                let answer = client.call(version, &request);
                assert_eq!(answer.topics[0].topic_authorized_operations, topic, "version {version}");
                assert!(version > 10 || answer.cluster_authorized_operations == cluster, "version {version}");
            }
            let request = DescribeClusterRequest::default().with_include_cluster_authorized_operations(is_asked);
            assert_eq!(client.call(1, &request).cluster_authorized_operations, cluster);
            let group = if is_asked { OF_GROUP } else { NOT_ASKED };
            let request = DescribeGroupsRequest::default().with_groups(vec![group_of_one(&mut client)]);
            let answer = client.call(6, &request.with_include_authorized_operations(is_asked));
            assert_eq!((answer.groups[0].error_code, answer.groups[0].authorized_operations), (0, group));
        }
        let pages = client.call(0, &DescribeTopicPartitionsRequest::default().with_response_partition_limit(9));
        assert_eq!(pages.topics[0].topic_authorized_operations, OF_TOPIC, "always part of this answer");
    });
}

fn group_of_one(client: &mut Client) -> GroupId {
    let protocol = kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol::default();
    let request = JoinGroupRequest::default().with_group_id(GroupId(text("g"))).with_session_timeout_ms(10_000);
    let request = request.with_rebalance_timeout_ms(10_000).with_protocol_type(text("other"));
    let joined = client.call(3, &request.with_protocols(vec![protocol.with_name(text("any"))]));
    assert_eq!(joined.error_code, 0);
    GroupId(text("g"))
}
