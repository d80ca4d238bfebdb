//! Every API of Kafka's protocol by every kind of user. An API without a request here does not compile.

use std::fmt::Debug;
use std::time::{Duration, Instant};

use highwater_client::{AccessRule, Admin, Operation, ResourceKind};
use highwater_kafka::api::Api;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::alter_configs_request::AlterConfigsResource;
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialDeletion;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::incremental_alter_configs_request::AlterConfigsResource as IncrementalResource;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use kafka_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::{
    AlterClientQuotasRequest, AlterConfigsRequest, AlterPartitionReassignmentsRequest,
    AlterUserScramCredentialsRequest, ApiVersionsRequest, CreateAclsRequest, CreatePartitionsRequest,
    CreateTopicsRequest, DeleteAclsRequest, DeleteGroupsRequest, DeleteRecordsRequest, DeleteTopicsRequest,
    DescribeAclsRequest, DescribeClientQuotasRequest, DescribeClusterRequest, DescribeConfigsRequest,
    DescribeGroupsRequest, DescribeLogDirsRequest, DescribeProducersRequest, DescribeTopicPartitionsRequest,
    DescribeUserScramCredentialsRequest, ElectLeadersRequest, FetchRequest, FindCoordinatorRequest, GroupId,
    HeartbeatRequest, IncrementalAlterConfigsRequest, InitProducerIdRequest, JoinGroupRequest, LeaveGroupRequest,
    ListConfigResourcesRequest, ListGroupsRequest, ListOffsetsRequest, ListPartitionReassignmentsRequest,
    MetadataRequest, OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest, OffsetForLeaderEpochRequest,
    SaslAuthenticateRequest, SaslHandshakeRequest, SyncGroupRequest, describe_producers_request,
    describe_topic_partitions_request,
};
use kafka_protocol::protocol::Request;

use super::harness::{Client, Fixture, text};
use super::requests::{fetch_request, name, produce_request};
use super::transactions::{Producer, quorum_request};
use super::transcripts::error_codes;
use crate::batches::batch;
use crate::users::{self, GROUP, TOPIC, USERS};

/// The codes after which clients say that a permission is missing: for a topic, a group, the cluster, a transactional id.
const REFUSED: [i16; 4] = [29, 30, 31, 53];

/// The answers of these have only what the user may see, or are for everybody.
const FOR_EVERYBODY: [Api; 6] = [
    Api::ApiVersions,
    Api::SaslHandshake,
    Api::SaslAuthenticate,
    Api::ListGroups,
    Api::ListTransactions,
    Api::DescribeCluster,
];

fn group() -> GroupId {
    GroupId(text(GROUP))
}

/// Calls an API about the topic, the group or the cluster; returns all error codes of the answer.
#[allow(clippy::too_many_lines, reason = "one request for each API")]
fn ask(client: &mut Client, api: Api) -> Vec<i16> {
    let version = match api {
        // Later versions name topics by their ids.
        Api::Produce | Api::Fetch => 12,
        Api::OffsetCommit | Api::OffsetFetch => 9,
        _ => super::versions::last_generated(api),
    };
    let mut call = Caller { client, version };
    match api {
        Api::DescribeForStandby => unreachable!("it is not among the APIs of Kafka"),
        Api::Produce => call.codes(&produce_request(TOPIC, -1, &[(0, batch(&[b"one"]))])),
        Api::Fetch => call.codes(&fetch_request(TOPIC, 0, 1 << 20, &[(0, 0)])),
        Api::ShareGroupHeartbeat
        | Api::ShareGroupDescribe
        | Api::DescribeShareGroupOffsets
        | Api::AlterShareGroupOffsets
        | Api::DeleteShareGroupOffsets => super::share_groups::SHARE.errors(call.client, api),
        Api::ShareFetch | Api::ShareAcknowledge => vec![super::share_records::code_without_session(call.client, api)],
        Api::ListOffsets => {
            let partition = ListOffsetsPartition::default().with_timestamp(-1).with_current_leader_epoch(-1);
            let topic = ListOffsetsTopic::default().with_name(name(TOPIC)).with_partitions(vec![partition]);
            call.codes(&ListOffsetsRequest::default().with_topics(vec![topic]))
        }
        Api::Metadata => {
            let topic = MetadataRequestTopic::default().with_name(Some(name(TOPIC)));
            call.codes(&MetadataRequest::default().with_topics(Some(vec![topic])))
        }
        Api::OffsetCommit => {
            let topic = OffsetCommitRequestTopic::default().with_name(name(TOPIC));
            let topic = topic.with_partitions(vec![OffsetCommitRequestPartition::default()]);
            let request = OffsetCommitRequest::default().with_group_id(group()).with_generation_id_or_member_epoch(-1);
            call.codes(&request.with_topics(vec![topic]))
        }
        Api::OffsetFetch => {
            let topic = OffsetFetchRequestTopics::default().with_name(name(TOPIC)).with_partition_indexes(vec![0]);
            let wanted = OffsetFetchRequestGroup::default().with_group_id(group()).with_topics(Some(vec![topic]));
            call.codes(&OffsetFetchRequest::default().with_groups(vec![wanted]))
        }
        Api::FindCoordinator => call.codes(&FindCoordinatorRequest::default().with_coordinator_keys(vec![text(GROUP)])),
        Api::JoinGroup => call.codes(&JoinGroupRequest::default().with_group_id(group())),
        Api::Heartbeat => call.codes(&HeartbeatRequest::default().with_group_id(group())),
        Api::LeaveGroup => call.codes(&LeaveGroupRequest::default().with_group_id(group())),
        Api::SyncGroup => call.codes(&SyncGroupRequest::default().with_group_id(group())),
        Api::DescribeGroups => call.codes(&DescribeGroupsRequest::default().with_groups(vec![group()])),
        Api::ConsumerGroupHeartbeat => call.codes(&super::consumer_groups::beat(GROUP, "gone", 1)),
        Api::ConsumerGroupDescribe => vec![super::consumer_groups::describe(call.client, version, GROUP).error_code],
        Api::ListGroups => call.codes(&ListGroupsRequest::default()),
        Api::SaslHandshake => call.codes(&SaslHandshakeRequest::default().with_mechanism(text("PLAIN"))),
        Api::SaslAuthenticate => {
            let codes = call.codes(&SaslAuthenticateRequest::default());
            assert_ne!(codes, [0], "an empty login is wrong");
            codes
        }
        Api::ApiVersions => {
            let request = ApiVersionsRequest::default().with_client_software_name(text("a"));
            call.codes(&request.with_client_software_version(text("1")))
        }
        Api::CreateTopics => {
            let topic = CreatableTopic::default().with_name(name(TOPIC)).with_num_partitions(1);
            call.codes(&CreateTopicsRequest::default().with_topics(vec![topic.with_replication_factor(1)]))
        }
        Api::DeleteTopics => {
            let topic = DeleteTopicState::default().with_name(Some(name(TOPIC)));
            call.codes(&DeleteTopicsRequest::default().with_topics(vec![topic]))
        }
        Api::DeleteRecords => {
            let topic = DeleteRecordsTopic::default().with_name(name(TOPIC));
            let topic = topic.with_partitions(vec![DeleteRecordsPartition::default()]);
            call.codes(&DeleteRecordsRequest::default().with_topics(vec![topic]))
        }
        Api::InitProducerId => call.codes(&InitProducerIdRequest::default().with_transactional_id(None)),
        Api::OffsetForLeaderEpoch => {
            let partition = OffsetForLeaderPartition::default().with_current_leader_epoch(-1);
            let topic = OffsetForLeaderTopic::default().with_topic(name(TOPIC)).with_partitions(vec![partition]);
            call.codes(&OffsetForLeaderEpochRequest::default().with_topics(vec![topic]))
        }
        Api::DescribeAcls => call.codes(&DescribeAclsRequest::default().with_resource_type_filter(1)),
        Api::CreateAcls => {
            let rule = AclCreation::default().with_resource_type(2).with_resource_name(text(TOPIC));
            let rule = rule.with_resource_pattern_type(3).with_principal(text("User:other")).with_host(text("*"));
            let rule = rule.with_operation(3).with_permission_type(3);
            call.codes(&CreateAclsRequest::default().with_creations(vec![rule]))
        }
        Api::DeleteAcls => {
            let filter = DeleteAclsFilter::default().with_resource_type_filter(1).with_pattern_type_filter(1);
            let filter = filter.with_principal_filter(Some(text("User:other"))).with_operation(1);
            call.codes(&DeleteAclsRequest::default().with_filters(vec![filter.with_permission_type(1)]))
        }
        Api::DescribeConfigs => {
            let topic = DescribeConfigsResource::default().with_resource_type(2).with_resource_name(text(TOPIC));
            call.codes(&DescribeConfigsRequest::default().with_resources(vec![topic]))
        }
        Api::AlterConfigs => {
            let topic = AlterConfigsResource::default().with_resource_type(2).with_resource_name(text(TOPIC));
            call.codes(&AlterConfigsRequest::default().with_resources(vec![topic]))
        }
        Api::IncrementalAlterConfigs => {
            let topic = IncrementalResource::default().with_resource_type(2).with_resource_name(text(TOPIC));
            call.codes(&IncrementalAlterConfigsRequest::default().with_resources(vec![topic]))
        }
        Api::DescribeLogDirs => call.codes(&DescribeLogDirsRequest::default().with_topics(None)),
        Api::CreatePartitions => {
            let topic = CreatePartitionsTopic::default().with_name(name(TOPIC)).with_count(1).with_assignments(None);
            call.codes(&CreatePartitionsRequest::default().with_topics(vec![topic]))
        }
        Api::DeleteGroups => call.codes(&DeleteGroupsRequest::default().with_groups_names(vec![group()])),
        Api::ElectLeaders => {
            let topic = TopicPartitions::default().with_topic(name(TOPIC)).with_partitions(vec![0]);
            call.codes(&ElectLeadersRequest::default().with_topic_partitions(Some(vec![topic])))
        }
        Api::AlterPartitionReassignments => {
            let partition = ReassignablePartition::default().with_replicas(None);
            let topic = ReassignableTopic::default().with_name(name(TOPIC)).with_partitions(vec![partition]);
            call.codes(&AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]))
        }
        Api::ListPartitionReassignments => call.codes(&ListPartitionReassignmentsRequest::default().with_topics(None)),
        Api::OffsetDelete => {
            let topic = OffsetDeleteRequestTopic::default().with_name(name(TOPIC));
            let topic = topic.with_partitions(vec![OffsetDeleteRequestPartition::default()]);
            call.codes(&OffsetDeleteRequest::default().with_group_id(group()).with_topics(vec![topic]))
        }
        Api::DescribeClientQuotas => call.codes(&DescribeClientQuotasRequest::default()),
        Api::AlterClientQuotas => {
            let user = EntityData::default().with_entity_type(text("user")).with_entity_name(Some(text("other")));
            let limit = OpData::default().with_key(text("request_rate")).with_value(1000.0);
            let entry = EntryData::default().with_entity(vec![user]).with_ops(vec![limit]);
            call.codes(&AlterClientQuotasRequest::default().with_entries(vec![entry]))
        }
        Api::DescribeUserScramCredentials => call.codes(&DescribeUserScramCredentialsRequest::default()),
        Api::AlterUserScramCredentials => {
            let deletion = ScramCredentialDeletion::default().with_name(text("absent")).with_mechanism(1);
            call.codes(&AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion]))
        }
        Api::AddPartitionsToTxn
        | Api::AddOffsetsToTxn
        | Api::EndTxn
        | Api::WriteTxnMarkers
        | Api::TxnOffsetCommit
        | Api::DescribeTransactions
        | Api::ListTransactions => vec![Producer::default().call(call.client, api, version)],
        Api::DescribeQuorum => call.codes(&quorum_request()),
        Api::DescribeCluster => call.codes(&DescribeClusterRequest::default()),
        Api::DescribeProducers => {
            let topic = describe_producers_request::TopicRequest::default().with_name(name(TOPIC));
            call.codes(&DescribeProducersRequest::default().with_topics(vec![topic.with_partition_indexes(vec![0])]))
        }
        Api::ListConfigResources => call.codes(&ListConfigResourcesRequest::default()),
        Api::DescribeTopicPartitions => {
            let topic = describe_topic_partitions_request::TopicRequest::default().with_name(name(TOPIC));
            call.codes(&DescribeTopicPartitionsRequest::default().with_topics(vec![topic]))
        }
    }
}

struct Caller<'a> {
    client: &'a mut Client,
    version: i16,
}

impl Caller<'_> {
    fn codes<Q: Request<Response: Debug>>(&mut self, request: &Q) -> Vec<i16> {
        error_codes(&self.client.call(self.version, request))
    }
}

pub(super) fn log_in(client: &mut Client, user: &str) {
    client.call(1, &SaslHandshakeRequest::default().with_mechanism(text("PLAIN")));
    let login = SaslAuthenticateRequest::default().with_auth_bytes(format!("\0{user}\0{user}").into());
    assert_eq!(client.call(2, &login).error_code, 0, "{user}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_api_needs_a_permission_unless_it_is_for_everybody() {
    let fixture = Fixture::new().await;
    users::create(fixture.server.address()).await;
    let ask_all = |client: Client| {
        for api in Api::ALL.iter().copied() {
            for (user, is_allowed) in USERS {
                let mut client = client.another();
                log_in(&mut client, user);
                let codes = ask(&mut client, api);
                let is_refused = codes.iter().any(|code| REFUSED.contains(code));
                assert_eq!(is_refused, !is_allowed && !FOR_EVERYBODY.contains(&api), "{api:?} by '{user}': {codes:?}");
            }
        }
    };
    fixture.client(ask_all).await;
}

/// Withdraws something while a fetch of two topics waits; returns each topic's error code and whether it has records,
/// and nothing if the connection is closed instead.
async fn fetch_during(withdraw: impl AsyncFnOnce(&Admin)) -> Vec<(i16, bool)> {
    const OTHER: &str = "orders-abroad";
    const WAIT: Duration = Duration::from_secs(20);
    let fixture = Fixture::new().await;
    let admin = users::create(fixture.server.address()).await;
    let begin = |mut reader: Client| {
        let mut writer = reader.another();
        log_in(&mut writer, "admin");
        log_in(&mut reader, "prefix");
        for topic in [TOPIC, OTHER] {
            writer.create(topic, 1);
        }
        let of_topic = |topic| fetch_request(topic, WAIT.as_millis().try_into().unwrap(), 1 << 20, &[(0, 0)]);
        let mut request = of_topic(TOPIC).with_min_bytes(1 << 20);
        request.topics.extend(of_topic(OTHER).topics);
        reader.send(12, 1, &request);
        // Too few bytes to end the wait.
        assert_eq!(writer.produce(OTHER, 0, batch(&[b"before"])), (0, 0));
        (reader, writer)
    };
    let (mut reader, mut writer) = fixture.client(begin).await;
    withdraw(&admin).await;
    let end = move |_| {
        let withdrawn_at = Instant::now();
        assert_eq!(writer.produce(TOPIC, 0, batch(&[b"after"])), (0, 0));
        let answer = if reader.is_closed() { Default::default() } else { reader.receive::<FetchRequest>(12, 1) };
        assert!(withdrawn_at.elapsed() < WAIT / 2, "the fetch went on waiting");
        let partitions = answer.responses.into_iter().flat_map(|topic| topic.partitions);
        partitions.map(|one| (one.error_code, one.records.is_some_and(|records| !records.is_empty()))).collect()
    };
    fixture.client(end).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiting_fetch_ends_when_a_topic_is_denied_and_still_reads_the_others() {
    let denial = AccessRule::allow("prefix", Operation::Read, ResourceKind::Topic, TOPIC).denied();
    let results = fetch_during(async |admin| admin.add_rules(vec![denial]).await.unwrap()).await;
    assert_eq!(results, [(29, false), (0, true)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_connection_of_a_waiting_fetch_is_closed_when_its_user_is_deleted() {
    let results = fetch_during(async |admin| admin.delete_user("prefix").await.unwrap()).await;
    assert_eq!(results, []);
}
