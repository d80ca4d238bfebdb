//! Clients that choose the nodes of partitions, and the number of replicas of a single one.

use kafka_protocol::messages::create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic};
use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use kafka_protocol::messages::{BrokerId, CreatePartitionsRequest, CreateTopicsRequest};

use super::harness::{Client, Fixture};
use super::replicas::{moving, place, reassign, until};
use super::requests::{fetch_request, name};
use crate::batches::batch;

type Chosen<'a> = &'a [(i32, &'a [i32])];

fn ids(nodes: &[i32]) -> Vec<BrokerId> {
    nodes.iter().copied().map(BrokerId).collect()
}

/// Returns a request for a topic with these partitions on these nodes.
pub(super) fn creation(topic: &str, partitions: Chosen<'_>) -> CreateTopicsRequest {
    let chosen = partitions.iter().map(|(number, nodes)| {
        CreatableReplicaAssignment::default().with_partition_index(*number).with_broker_ids(ids(nodes))
    });
    let topic = CreatableTopic::default().with_name(name(topic)).with_num_partitions(-1).with_replication_factor(-1);
    CreateTopicsRequest::default().with_topics(vec![topic.with_assignments(chosen.collect())])
}

fn grow(client: &mut Client, count: i32, partitions: &[&[i32]], is_validate_only: bool) -> i16 {
    let chosen = partitions.iter().map(|nodes| CreatePartitionsAssignment::default().with_broker_ids(ids(nodes)));
    let topic = CreatePartitionsTopic::default().with_name(name("t")).with_count(count);
    let request = CreatePartitionsRequest::default().with_topics(vec![topic.with_assignments(Some(chosen.collect()))]);
    client.call(3, &request.with_validate_only(is_validate_only)).results[0].error_code
}

pub(super) fn id_of(node: &Fixture) -> i32 {
    node.server.node().identity().node.get().try_into().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_partitions_are_where_the_client_wants_them() {
    let nodes = Fixture::three().await;
    let refuse = |mut client: Client| {
        let invalid: [Chosen<'_>; 7] = [
            &[(0, &[])],
            &[(0, &[1, 1])],
            &[(0, &[9])],
            &[(0, &[-1])],
            &[(1, &[1])],
            &[(0, &[1]), (0, &[2])],
            &[(0, &[1]), (1, &[1, 2])],
        ];
        for chosen in invalid {
            assert_eq!(client.call(7, &creation("t", chosen)).topics[0].error_code, 39, "{chosen:?}");
        }
        let mut counted = creation("t", &[(0, &[1])]);
        assert_eq!(client.call(7, &counted.clone().with_validate_only(true)).topics[0].error_code, 0);
        counted.topics[0].num_partitions = 1;
        assert_eq!(client.call(7, &counted).topics[0].error_code, 42);
    };
    // Two of the nodes forward the command to the controller.
    for node in &nodes {
        node.client(refuse).await;
    }
    let create = |mut client: Client| {
        let created = client.call(7, &creation("t", &[(1, &[3, 1]), (0, &[3, 2])])).topics.remove(0);
        assert_eq!((created.error_code, created.num_partitions, created.replication_factor), (0, 2, 2));
        for is_validate_only in [true, false] {
            assert_eq!(grow(&mut client, 4, &[&[1, 2]], is_validate_only), 39);
            assert_eq!(grow(&mut client, 3, &[&[1]], is_validate_only), 39);
            assert_eq!(grow(&mut client, 3, &[&[1, -2]], is_validate_only), 39);
            assert_eq!(grow(&mut client, 2, &[&[1, 2]], is_validate_only), 37);
            assert_eq!(grow(&mut client, 3, &[&[2, 1]], is_validate_only), 0);
        }
        for (partition, nodes) in [[3, 2], [3, 1], [2, 1]].into_iter().enumerate() {
            until("the first node leads", || place(&mut client, "t", partition) == (nodes[0], nodes.to_vec()));
        }
    };
    nodes[0].client(create).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_move_changes_the_number_of_replicas_and_keeps_the_records() {
    let nodes = Fixture::three().await;
    let ([first, second, third], addresses) = (nodes.each_ref().map(id_of), nodes.each_ref().map(Fixture::address));
    let run = move |mut client: Client| {
        assert_eq!(client.call(7, &creation("t", &[(0, &[first]), (1, &[first])])).topics[0].error_code, 0);
        until("it takes a record", || client.produce("t", 0, batch(&[b"kept"])).0 == 0);
        for (partition, to) in [(0_u8, &[first, second, third][..]), (0, &[third, second]), (1, &[first, second])] {
            assert_eq!(grow(&mut client, 3, &[&[1, 2]], true), 39, "the topic still has one replica");
            assert_eq!(reassign(&mut client, 0, "t", partition.into(), Some(to)), (0, String::new()));
            until("it has moved", || place(&mut client, "t", partition.into()).1 == to);
        }
        assert_eq!(moving(&mut client, None), []);
        assert_eq!(grow(&mut client, 3, &[&[1, 2]], true), 0, "now it has two");
        let has_record = |reader: &mut Client| {
            let answer = reader.call(12, &fetch_request("t", 0, 1_000, &[(0, 0)]));
            answer.responses[0].partitions[0].records.as_ref().is_some_and(|records| records.ends_with(b"kept\0"))
        };
        let mut readers = addresses.map(Client::connect);
        until("the new leader has the record", || readers[1..].iter_mut().any(has_record));
    };
    nodes[0].client(run).await;
}
