//! Calls every served version of every API, and decodes the answers with generated code. The module `versions`
//! has those that the generated code lacks.

use futures_util::future::{join, join_all};
use highwater_kafka::api::Api;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::{
    AlterClientQuotasRequest, AlterUserScramCredentialsRequest, ApiVersionsRequest, BrokerId, CreateAclsRequest,
    CreatePartitionsRequest, CreateTopicsRequest, DeleteAclsRequest, DeleteTopicsRequest, DescribeAclsRequest,
    DescribeClientQuotasRequest, DescribeClusterRequest, DescribeConfigsRequest, DescribeGroupsRequest,
    DescribeUserScramCredentialsRequest, GroupId, InitProducerIdRequest, MetadataRequest, OffsetForLeaderEpochRequest,
    SaslAuthenticateRequest, SaslHandshakeRequest, TopicName,
};
use uuid::Uuid;

use super::harness::{Client, Fixture, text, until_some};
use super::requests::{fetch_request, name, produce_request};
use super::{configs, deletions, groups, looks, replicas, transactions};
use crate::batches::batch;

/// Calls one API in one version.
#[allow(clippy::too_many_lines, reason = "one arm for each API")]
fn ask(client: &mut Client, api: Api, version: i16, id: Uuid) {
    match api {
        Api::DescribeForStandby => unreachable!("it is not among the APIs of Kafka"),
        Api::ApiVersions => {
            let request = ApiVersionsRequest::default()
                .with_client_software_name(text("witness"))
                .with_client_software_version(text("1"));
            let answer = client.call(version, &request);
            assert_eq!((answer.error_code, answer.api_keys.len()), (0, Api::ALL.len()));
        }
        Api::SaslHandshake => {
            let request = SaslHandshakeRequest::default().with_mechanism(text("PLAIN"));
            assert_eq!(client.call(version, &request).error_code, 0);
            if version == 0 {
                assert!(client.ask(b"\0user\0password").is_some(), "the login follows without a header");
            }
        }
        Api::SaslAuthenticate => {
            let chosen = client.call(1, &SaslHandshakeRequest::default().with_mechanism(text("PLAIN")));
            assert_eq!(chosen.mechanisms.len(), 3);
            // A cluster without users lets in everybody, also with a login.
            let request = SaslAuthenticateRequest::default().with_auth_bytes("\0user\0password".into());
            let answer = client.call(version, &request);
            assert_eq!((answer.error_code, answer.error_message), (0, None));
        }
        Api::DescribeUserScramCredentials => {
            let answer = client.call(version, &DescribeUserScramCredentialsRequest::default());
            assert_eq!((answer.error_code, answer.results.len()), (0, 0));
        }
        Api::DescribeAcls | Api::CreateAcls | Api::DeleteAcls => {
            assert_eq!(ask_rules(client, api, version), 54, "there are no rules without users");
        }
        Api::DescribeClientQuotas | Api::AlterClientQuotas => ask_quotas(client, api, version),
        Api::AlterUserScramCredentials => {
            // A real change would change the answers about users and rules.
            let wrong = ScramCredentialUpsertion::default().with_name(text("a")).with_mechanism(9);
            let request = AlterUserScramCredentialsRequest::default().with_upsertions(vec![wrong]);
            assert_eq!(client.call(version, &request).results[0].error_code, 33);
        }
        Api::Produce | Api::Fetch | Api::ListOffsets | Api::InitProducerId | Api::OffsetForLeaderEpoch => {
            ask_records(client, api, version, id);
        }
        Api::Metadata | Api::CreateTopics | Api::DeleteTopics | Api::DescribeConfigs | Api::CreatePartitions => {
            ask_topics(client, api, version, id);
        }
        Api::ConsumerGroupHeartbeat | Api::ConsumerGroupDescribe => super::consumer_groups::ask(client, api, version),
        Api::OffsetCommit | Api::OffsetFetch if version >= 10 => super::offsets_by_id::ask(client, id),
        Api::OffsetCommit
        | Api::OffsetFetch
        | Api::FindCoordinator
        | Api::JoinGroup
        | Api::Heartbeat
        | Api::LeaveGroup
        | Api::SyncGroup
        | Api::DescribeGroups
        | Api::ListGroups
        | Api::DeleteGroups
        | Api::OffsetDelete => groups::ask(client, api, version),
        Api::AddPartitionsToTxn
        | Api::AddOffsetsToTxn
        | Api::EndTxn
        | Api::WriteTxnMarkers
        | Api::TxnOffsetCommit
        | Api::DescribeTransactions
        | Api::ListTransactions => transactions::ask(client, api, version),
        Api::DescribeQuorum => {
            assert_eq!(client.call(version, &transactions::quorum_request()).topics[0].partitions[0].leader_id, 1)
        }
        Api::ShareGroupHeartbeat
        | Api::ShareGroupDescribe
        | Api::DescribeShareGroupOffsets
        | Api::AlterShareGroupOffsets
        | Api::DeleteShareGroupOffsets => super::share_groups::ask(client, api, version),
        Api::ShareFetch | Api::ShareAcknowledge => super::share_records::ask(client, api, version),
        Api::DeleteRecords => deletions::ask(client, version),
        Api::AlterConfigs | Api::IncrementalAlterConfigs => configs::ask(client, api, version),
        Api::DescribeLogDirs
        | Api::ElectLeaders
        | Api::AlterPartitionReassignments
        | Api::ListPartitionReassignments => replicas::ask(client, api, version),
        Api::DescribeProducers | Api::ListConfigResources | Api::DescribeTopicPartitions => {
            looks::ask(client, api, version, id);
        }
        Api::DescribeCluster => {
            let answer = client.call(version, &DescribeClusterRequest::default());
            assert_eq!((answer.error_code, answer.brokers.len()), (0, 1));
        }
    }
}

/// Calls one of the APIs about permissions; returns its error code.
fn ask_rules(client: &mut Client, api: Api, version: i16) -> i16 {
    match api {
        Api::DescribeAcls => client.call(version, &DescribeAclsRequest::default()).error_code,
        Api::CreateAcls => {
            let request = CreateAclsRequest::default().with_creations(vec![AclCreation::default()]);
            client.call(version, &request).results[0].error_code
        }
        _ => {
            let request = DeleteAclsRequest::default().with_filters(vec![DeleteAclsFilter::default()]);
            client.call(version, &request).filter_results[0].error_code
        }
    }
}

/// Calls one of the APIs about quotas.
fn ask_quotas(client: &mut Client, api: Api, version: i16) {
    if api == Api::DescribeClientQuotas {
        let part = ComponentData::default().with_entity_type(text("user")).with_match_type(2);
        let answer = client.call(version, &DescribeClientQuotasRequest::default().with_components(vec![part]));
        assert_eq!((answer.error_code, answer.entries.map(|entries| entries.len())), (0, Some(0)));
        return;
    }
    let user = EntityData::default().with_entity_type(text("user")).with_entity_name(Some(text("ann")));
    let limit = OpData::default().with_key(text("request_percentage")).with_value(50.0);
    let entry = EntryData::default().with_entity(vec![user]).with_ops(vec![limit]);
    let answer = client.call(version, &AlterClientQuotasRequest::default().with_entries(vec![entry]));
    assert_eq!(answer.entries[0].error_code, 42, "requests are counted here, not their time");
}

/// Calls one of the APIs about records.
fn ask_records(client: &mut Client, api: Api, version: i16, id: Uuid) {
    match api {
        Api::Produce => {
            let mut request = produce_request("orders", -1, &[(1, batch(&[b"one"]))]);
            request.topic_data[0].topic_id = id;
            let answer = client.call(version, &request);
            assert_eq!(answer.responses[0].partition_responses[0].error_code, 0);
        }
        Api::Fetch => {
            let mut request = fetch_request("orders", 0, 1 << 20, &[(1, 0)]);
            if version >= 13 {
                (request.topics[0].topic, request.topics[0].topic_id) = (TopicName::default(), id);
            }
            let answer = client.call(version, &request);
            let found = &answer.responses[0].partitions[0];
            assert_eq!(found.error_code, 0);
            assert!(!found.records.as_ref().unwrap().is_empty());
        }
        Api::ListOffsets => assert!(client.find_offset(version, "orders", 1, -1).0 > 0),
        Api::InitProducerId => {
            assert_eq!(
                client.call(version, &InitProducerIdRequest::default().with_transactional_id(None)).error_code,
                0
            );
        }
        Api::OffsetForLeaderEpoch => {
            let asked = OffsetForLeaderPartition::default().with_partition(1).with_leader_epoch(0);
            let topic = OffsetForLeaderTopic::default().with_topic(name("orders"));
            let topic = topic.with_partitions(vec![asked.with_current_leader_epoch(-1)]);
            let request = OffsetForLeaderEpochRequest::default().with_replica_id(BrokerId(-1));
            let answer = client.call(version, &request.with_topics(vec![topic]));
            assert_eq!(answer.topics[0].partitions[0].error_code, 0);
        }
        other => panic!("{other:?} is not about records"),
    }
}

/// Calls one of the APIs about topics.
fn ask_topics(client: &mut Client, api: Api, version: i16, id: Uuid) {
    match api {
        Api::Metadata => {
            let answer = client.metadata(version, "orders");
            let topic = &answer.topics[0];
            assert_eq!((topic.error_code, topic.partitions.len(), answer.brokers.len()), (0, 2, 1));
            assert_eq!(topic.partitions[1].leader_id, BrokerId(1));
            assert!(version < 10 || topic.topic_id == id);
            let all = client.call(version, &MetadataRequest::default().with_topics(Some(vec![])));
            assert!(all.topics.len() <= 1);
        }
        Api::CreateTopics => {
            let topic = CreatableTopic::default().with_name(name("tried"));
            let topic = topic.with_num_partitions(3).with_replication_factor(1);
            let request = CreateTopicsRequest::default().with_topics(vec![topic]).with_validate_only(true);
            let answer = client.call(version, &request);
            assert_eq!(answer.topics[0].error_code, 0);
            assert!(version < 5 || answer.topics[0].configs.as_ref().is_some_and(|configs| !configs.is_empty()));
        }
        Api::DeleteTopics => {
            let absent = name("absent");
            let state = DeleteTopicState::default().with_name(Some(absent.clone()));
            let request = match version >= 6 {
                true => DeleteTopicsRequest::default().with_topics(vec![state]),
                false => DeleteTopicsRequest::default().with_topic_names(vec![absent]),
            };
            assert_eq!(client.call(version, &request).responses[0].error_code, 3);
        }
        Api::DescribeConfigs => {
            let topic = DescribeConfigsResource::default().with_resource_type(2).with_resource_name(text("orders"));
            let topic = topic.with_configuration_keys(None);
            let answer = client.call(version, &DescribeConfigsRequest::default().with_resources(vec![topic]));
            assert_eq!(answer.results[0].error_code, 0);
            assert!(answer.results[0].configs.iter().any(|config| config.name.as_str() == "retention.ms"));
        }
        Api::CreatePartitions => {
            let topic = CreatePartitionsTopic::default().with_name(name("orders")).with_count(1).with_assignments(None);
            let answer = client.call(version, &CreatePartitionsRequest::default().with_topics(vec![topic]));
            assert_eq!(answer.results[0].error_code, 37, "the topic has two partitions already");
        }
        other => panic!("{other:?} is not about topics"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_version_that_is_advertised_is_as_the_schemas_have_it() {
    let fixture = Fixture::new().await;
    let create = |mut client: Client| {
        let topic =
            CreatableTopic::default().with_name(name("orders")).with_num_partitions(2).with_replication_factor(-1);
        let made = client.call(7, &CreateTopicsRequest::default().with_topics(vec![topic]));
        assert_eq!(made.topics[0].error_code, 0);
        until_some("the node coordinates groups", || {
            let group = GroupId(text("a group"));
            let described = client.call(0, &DescribeGroupsRequest::default().with_groups(vec![group]));
            (described.groups[0].error_code == 0).then_some(())
        });
        made.topics[0].topic_id
    };
    let id = fixture.client(create).await;
    let ask_all = |apis: Vec<Api>| {
        fixture.client(move |mut client| {
            for api in apis {
                let first = api.versions().0;
                let last = super::versions::last_generated(api);
                (first..=last).for_each(|version| ask(&mut client, api, version, id));
            }
        })
    };
    // Each new group waits for more members, so the APIs about groups are asked at the same time.
    let (groups, others): (Vec<Api>, Vec<Api>) = Api::ALL.iter().partition(|api| is_about_members(**api));
    join(ask_all(others), join_all(groups.into_iter().map(|api| ask_all(vec![api])))).await;
}

fn is_about_members(api: Api) -> bool {
    use Api::{DescribeGroups, Heartbeat, JoinGroup, LeaveGroup, ListGroups, OffsetCommit, SyncGroup};
    matches!(api, DescribeGroups | Heartbeat | JoinGroup | LeaveGroup | ListGroups | OffsetCommit | SyncGroup)
}
