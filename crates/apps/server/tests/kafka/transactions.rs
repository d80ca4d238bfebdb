//! Transactions over Kafka's protocol, request by request.

use highwater_kafka::api::Api;
use highwater_types::batch::ValidBatch;
use kafka_protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, DeleteTopicsRequest, DescribeQuorumRequest,
    DescribeTransactionsRequest, EndTxnRequest, FindCoordinatorRequest, GroupId, InitProducerIdRequest,
    JoinGroupRequest, ListTransactionsRequest, OffsetFetchRequest, ProducerId, TransactionalId, TxnOffsetCommitRequest,
    WriteTxnMarkersRequest, describe_quorum_request,
};

use super::harness::{Client, Fixture, text, until_some, with_client};
use super::requests::{fetch_request, name, produce_request};
use crate::batches::sequenced;
use crate::users::{GROUP, TOPIC};

/// An instance of the producer whose transactional id is the name of the group.
#[derive(Clone, Copy, Default)]
pub(super) struct Producer {
    pub(super) id: ProducerId,
    pub(super) epoch: i16,
}

fn id() -> TransactionalId {
    text(GROUP).into()
}

impl Producer {
    pub(super) fn start(client: &mut Client, timeout_ms: i32) -> Self {
        let request = InitProducerIdRequest::default().with_transactional_id(Some(id()));
        let request = request.with_transaction_timeout_ms(timeout_ms);
        let started =
            until_some("it starts", || Some(client.call(5, &request)).filter(|answer| answer.error_code == 0));
        Self { id: started.producer_id, epoch: started.producer_epoch }
    }

    /// Calls an API about partition 0 of the topic and about the group, and returns the error code.
    pub(super) fn call(self, client: &mut Client, api: Api, version: i16) -> i16 {
        let group = GroupId(text(GROUP));
        match api {
            Api::AddPartitionsToTxn if version >= 4 => self.add_as_broker(client, version, &[0], false)[0],
            Api::AddPartitionsToTxn => {
                let topic = AddPartitionsToTxnTopic::default().with_name(name(TOPIC)).with_partitions(vec![0]);
                let mut request = AddPartitionsToTxnRequest::default().with_v3_and_below_transactional_id(id());
                (request.v3_and_below_producer_id, request.v3_and_below_producer_epoch) = (self.id, self.epoch);
                let answer = client.call(version, &request.with_v3_and_below_topics(vec![topic]));
                answer.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
            }
            Api::AddOffsetsToTxn => {
                let request = AddOffsetsToTxnRequest::default().with_transactional_id(id()).with_group_id(group);
                client.call(version, &request.with_producer_id(self.id).with_producer_epoch(self.epoch)).error_code
            }
            Api::TxnOffsetCommit => {
                let offset = TxnOffsetCommitRequestPartition::default().with_committed_offset(self.epoch.into());
                let topic = TxnOffsetCommitRequestTopic::default().with_name(name(TOPIC)).with_partitions(vec![offset]);
                let request = TxnOffsetCommitRequest::default().with_transactional_id(id()).with_group_id(group);
                let request = request.with_producer_id(self.id).with_producer_epoch(self.epoch);
                client.call(version, &request.with_topics(vec![topic])).topics[0].partitions[0].error_code
            }
            Api::EndTxn => self.end(client, version, true),
            Api::WriteTxnMarkers => {
                let topic = WritableTxnMarkerTopic::default().with_name(name(TOPIC)).with_partition_indexes(vec![0]);
                let marker = WritableTxnMarker::default().with_producer_id(self.id).with_producer_epoch(self.epoch);
                let request = WriteTxnMarkersRequest::default().with_markers(vec![marker.with_topics(vec![topic])]);
                client.call(version, &request).markers[0].topics[0].partitions[0].error_code
            }
            Api::DescribeTransactions => {
                let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![id()]);
                client.call(version, &request).transaction_states[0].error_code
            }
            _ => client.call(version, &ListTransactionsRequest::default()).error_code,
        }
    }

    /// Returns the error code of each partition, or that of the whole request.
    fn add_as_broker(self, client: &mut Client, version: i16, partitions: &[i32], only_verifies: bool) -> Vec<i16> {
        let topic = AddPartitionsToTxnTopic::default().with_name(name(TOPIC)).with_partitions(partitions.to_vec());
        let one = AddPartitionsToTxnTransaction::default().with_transactional_id(id()).with_topics(vec![topic]);
        let one = one.with_producer_id(self.id).with_producer_epoch(self.epoch).with_verify_only(only_verifies);
        let answer = client.call(version, &AddPartitionsToTxnRequest::default().with_transactions(vec![one]));
        let Some(result) = answer.results_by_transaction.first() else { return vec![answer.error_code] };
        result.topic_results[0].results_by_partition.iter().map(|partition| partition.partition_error_code).collect()
    }

    pub(super) fn end(self, client: &mut Client, version: i16, is_commit: bool) -> i16 {
        let request = EndTxnRequest::default().with_transactional_id(id()).with_committed(is_commit);
        client.call(version, &request.with_producer_id(self.id).with_producer_epoch(self.epoch)).error_code
    }

    pub(super) fn produce(self, client: &mut Client, version: i16, sequence: i32) -> i16 {
        let batch = ValidBatch::check(sequenced(self.id.0, self.epoch, sequence), usize::MAX).unwrap();
        let batch = batch.clone().in_transaction(batch.header().producer.unwrap()).into_bytes();
        let request = produce_request(TOPIC, -1, &[(0, batch)]).with_transactional_id(Some(id()));
        client.call(version, &request).responses[0].partition_responses[0].error_code
    }
}

/// Calls an API in a transaction that has a partition and a group, and no record.
pub(super) fn ask(client: &mut Client, api: Api, version: i16) {
    let producer = Producer::start(client, 60_000);
    for (api, version) in [(Api::AddPartitionsToTxn, 0), (Api::AddOffsetsToTxn, 0), (api, version)] {
        assert_eq!(producer.call(client, api, version), 0, "{api:?}, version {version}");
    }
}

pub(super) fn quorum_request() -> DescribeQuorumRequest {
    let topic = describe_quorum_request::TopicData::default().with_topic_name(name("__cluster_metadata"));
    DescribeQuorumRequest::default().with_topics(vec![topic.with_partitions(vec![Default::default()])])
}

/// Returns the last stable offset, and the first offsets of the aborted transactions below it.
fn stable(client: &mut Client) -> (i64, Vec<i64>) {
    let answer = client.call(12, &fetch_request(TOPIC, 0, 1 << 20, &[(0, 0)]).with_isolation_level(1));
    let read = &answer.responses[0].partitions[0];
    (read.last_stable_offset, read.aborted_transactions.iter().flatten().map(|aborted| aborted.first_offset).collect())
}

#[test]
fn a_timeout_a_new_instance_and_a_tool_each_abort_the_transaction_and_fence_its_producer() {
    with_client(|mut client| {
        let client = &mut client;
        client.create(TOPIC, 1);
        for (first_offset, timeout_ms) in [(0, 1_000), (2, 60_000), (4, 60_000)] {
            let producer = Producer::start(client, timeout_ms);
            assert_eq!(producer.produce(client, 11, 0), 48, "in version 1, the partition has to be added first");
            assert_eq!(producer.produce(client, 12, 0), 0);
            match first_offset {
                2 => assert_eq!((stable(client).0, Producer::start(client, 1).id), (2, producer.id)),
                4 => assert_eq!(producer.call(client, Api::WriteTxnMarkers, 1), 0),
                _ => {}
            }
            until_some("the marker is written", || (stable(client).0 == first_offset + 2).then_some(()));
            assert_eq!(
                [producer.produce(client, 12, 1), producer.end(client, 1, true), producer.end(client, 5, true)],
                [47, 47, 90]
            );
        }
        assert_eq!(stable(client), (6, vec![0, 2, 4]));
    });
}

#[test]
fn offsets_count_with_the_commit_also_while_their_group_rebalances() {
    with_client(|mut client| {
        let client = &mut client;
        client.create(TOPIC, 1);
        let fetch = |client: &mut Client| {
            let topic = OffsetFetchRequestTopic::default().with_name(name(TOPIC)).with_partition_indexes(vec![0]);
            let request = OffsetFetchRequest::default().with_group_id(text(GROUP).into()).with_require_stable(true);
            let found = &client.call(7, &request.with_topics(Some(vec![topic]))).topics[0].partitions[0];
            (found.error_code != 88).then_some(found.committed_offset)
        };
        for is_commit in [false, true] {
            let producer = Producer::start(client, 60_000);
            assert_eq!(producer.call(client, Api::TxnOffsetCommit, 5), 0);
            assert_eq!(fetch(client), None);
            if is_commit {
                // The member never asks for its assignment, so the rebalance does not end.
                let join =
                    JoinGroupRequest::default().with_group_id(text(GROUP).into()).with_protocol_type(text("any"));
                let join = join.with_protocols(vec![JoinGroupRequestProtocol::default().with_name(text("any"))]);
                assert_eq!(client.call(0, &join.with_session_timeout_ms(60_000)).error_code, 0);
            }
            assert_eq!(producer.end(client, 5, is_commit), 0);
            let offset = until_some("the offset is stable", || fetch(client));
            assert_eq!(offset, if is_commit { producer.epoch.into() } else { -1 });
        }
    });
}

#[test]
fn a_transaction_whose_topic_was_deleted_ends() {
    with_client(|mut client| {
        let client = &mut client;
        client.create(TOPIC, 1);
        let producer = Producer::start(client, 60_000);
        assert_eq!(producer.produce(client, 12, 0), 0);
        let deletion = DeleteTopicsRequest::default().with_topic_names(vec![name(TOPIC)]).with_timeout_ms(20_000);
        assert_eq!(client.call(5, &deletion).responses[0].error_code, 0);
        assert_eq!(producer.end(client, 5, true), 0);
        assert!(Producer::start(client, 60_000).epoch > producer.epoch);
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_coordinator_that_every_node_names_answers_a_producer() {
    let nodes = Fixture::three().await;
    let addresses = nodes.each_ref().map(Fixture::address);
    let ask_all = move |mut first: Client| {
        first.create_replicated(TOPIC, 1, 3);
        let find = FindCoordinatorRequest::default().with_key(text(GROUP)).with_key_type(1);
        let init = InitProducerIdRequest::default().with_transactional_id(Some(id()));
        let init = init.with_transaction_timeout_ms(60_000);
        // Starts over while the coordinator is elected, or moves to its preferred node.
        until_some("the other nodes answer NOT_COORDINATOR", || {
            let ports = addresses.map(|address| Client::connect(address).call(3, &find).port);
            let named = addresses.into_iter().find(|address| ports == [i32::from(address.port()); 3])?;
            let others = addresses.into_iter().filter(|address| *address != named);
            let (mut coordinator, mut others) = (Client::connect(named), Vec::from_iter(others.map(Client::connect)));
            let started = Some(coordinator.call(4, &init)).filter(|answer| answer.error_code == 0)?;
            let producer = Producer { id: started.producer_id, epoch: started.producer_epoch };
            for api in [Api::AddPartitionsToTxn, Api::AddOffsetsToTxn, Api::TxnOffsetCommit, Api::EndTxn] {
                for other in &mut others {
                    ([other.call(4, &init).error_code, producer.call(other, api, 3)] == [16, 16]).then_some(())?;
                }
                (producer.call(&mut coordinator, api, 3) == 0).then_some(())?;
            }
            Some(())
        });
    };
    nodes[0].client(ask_all).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_is_a_duplicate_only_within_its_transaction_also_after_a_restart() {
    let add = |producer: Producer, client: &mut Client| {
        until_some("it is added", || (producer.call(client, Api::AddPartitionsToTxn, 3) == 0).then_some(()));
    };
    let node = Fixture::new().await;
    let abort_seven = move |mut client: Client| {
        let client = &mut client;
        client.create(TOPIC, 1);
        let producer = Producer::start(client, 60_000);
        add(producer, client);
        assert_eq!([0, 1, 2, 3, 4, 5, 6, 6].map(|sequence| producer.produce(client, 11, sequence)), [0; 8]);
        assert_eq!(producer.end(client, 3, false), 0);
        until_some("the marker is written", || (stable(client).0 == 8).then_some(()));
        assert_eq!(producer.produce(client, 11, 6), 48, "no transaction is open");
        add(producer, client);
        // The second batch is older than those that the partition remembers.
        assert_eq!([6, 0, 7, 7, 6].map(|sequence| producer.produce(client, 11, sequence)), [59, 59, 0, 0, 59]);
        producer
    };
    let producer = node.client(abort_seven).await;
    let recover = move |mut client: Client| {
        let client = &mut client;
        until_some("the open transaction is known", || (producer.produce(client, 11, 7) == 0).then_some(()));
        assert_eq!([6, 0].map(|sequence| producer.produce(client, 11, sequence)), [59, 59]);
        let next = Producer::start(client, 60_000);
        add(next, client);
        assert_eq!([next.produce(client, 11, 0), next.end(client, 3, true)], [0, 0]);
        until_some("each batch is stored once", || (stable(client) == (12, vec![0, 8])).then_some(()));
    };
    node.again().await.client(recover).await;
}

#[test]
fn a_verification_answers_for_each_partition_and_adds_none() {
    with_client(|mut client| {
        let client = &mut client;
        client.create(TOPIC, 2);
        let producer = Producer::start(client, 60_000);
        assert_eq!(producer.add_as_broker(client, 5, &[1], true), [120]);
        assert_eq!(producer.add_as_broker(client, 5, &[0], false), [0]);
        assert_eq!(producer.add_as_broker(client, 5, &[0, 1], true), [0, 120]);
        assert_eq!(producer.add_as_broker(client, 5, &[0, 7], true), [55, 3]);
        assert_eq!(Producer { epoch: 9, ..producer }.add_as_broker(client, 5, &[0], true), [90]);
    });
}

#[test]
fn a_producer_that_aborts_what_its_coordinator_never_began_goes_on_with_a_new_epoch() {
    with_client(|mut client| {
        let client = &mut client;
        client.create(TOPIC, 1);
        let mut producer = Producer::start(client, 60_000);
        assert_eq!(producer.end(client, 1, true), 48, "there is nothing to commit");
        // The first abort follows the start of the producer, and the second one a commit.
        for end in [2, 4] {
            let code =
                until_some("nothing is ending", || Some(producer.end(client, 1, false)).filter(|code| *code != 51));
            assert_eq!(code, 59);
            let init = InitProducerIdRequest::default().with_transactional_id(Some(id())).with_producer_id(producer.id);
            let renewed = client.call(4, &init.with_producer_epoch(producer.epoch).with_transaction_timeout_ms(60_000));
            assert_eq!(producer.call(client, Api::AddPartitionsToTxn, 0), 47, "the lost request may still arrive");
            producer.epoch = renewed.producer_epoch;
            assert_eq!(producer.call(client, Api::AddPartitionsToTxn, 0), 0);
            assert_eq!([producer.produce(client, 10, 0), producer.end(client, 1, true)], [0, 0]);
            until_some("it is committed", || (stable(client) == (end, vec![])).then_some(()));
        }
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_third_failed_search_for_a_coordinator_closes_the_connection_so_that_librdkafka_searches_on() {
    // The coordinators on the other nodes are not available to the clients of this listener.
    let nodes = Fixture::three_each([&[("kafka.listeners", "own://127.0.0.1:0")], &[], &[]]).await;
    let address = nodes[0].server.listeners_of("kafka")["own"];
    let search = move |mut first: Client| {
        first.create_replicated(TOPIC, 1, 3);
        let mut client = Client::connect(address);
        let mut codes = Vec::new();
        until_some("the connection is closed", || {
            client.send(2, 1, &FindCoordinatorRequest::default().with_key(text(&codes.len().to_string())));
            if client.is_closed() {
                return Some(());
            }
            codes.push(client.receive::<FindCoordinatorRequest>(2, 1).error_code);
            None
        });
        codes.retain(|code| *code != 0);
        assert_eq!(codes, [15, 15]);
    };
    nodes[0].client(search).await;
}
