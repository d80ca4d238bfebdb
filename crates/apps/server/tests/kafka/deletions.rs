//! Deleted records can no longer be read, by either front, after a restart, or from another leader.

use highwater_proto::v1;
use highwater_proto::v1::read_service_client::ReadServiceClient;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::{DeleteRecordsRequest, FetchRequest};

use super::harness::{Client, Fixture, until_some, with_client};
use super::requests::{fetch_request, name};
use crate::batches::batch;

/// Produces records with the timestamps 1000, 1001 and so on; returns the error code.
fn produce(client: &mut Client, topic: &str, partition: i32, values: &[&[u8]]) -> i16 {
    client.produce(topic, partition, batch(values)).0
}

fn delete_request(topic: &str, partition: i32, offset: i64, timeout_ms: i32) -> DeleteRecordsRequest {
    let asked = DeleteRecordsPartition::default().with_partition_index(partition).with_offset(offset);
    let topic = DeleteRecordsTopic::default().with_name(name(topic)).with_partitions(vec![asked]);
    DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(timeout_ms)
}

/// Deletes the records below an offset; returns the error code and the partition's new start.
pub(super) fn delete(client: &mut Client, version: i16, topic: &str, partition: i32, offset: i64) -> (i16, i64) {
    let answer = client.call(version, &delete_request(topic, partition, offset, 10_000));
    let told = &answer.topics[0].partitions[0];
    assert_eq!(told.partition_index, partition);
    (told.error_code, told.low_watermark)
}

/// Fetches from an offset; returns the error code, the start of the log, and the first offset in the answer.
fn fetch(client: &mut Client, topic: &str, offset: i64) -> (i16, i64, Option<i64>) {
    send_fetch(client, &fetch_request(topic, 0, 1 << 20, &[(0, offset)]))
}

fn send_fetch(client: &mut Client, request: &FetchRequest) -> (i16, i64, Option<i64>) {
    let answer = client.call(12, request);
    let found = &answer.responses[0].partitions[0];
    let first = found.records.as_ref().and_then(|records| records.first_chunk().copied().map(i64::from_be_bytes));
    (found.error_code, found.log_start_offset, first)
}

/// Returns the offset for a timestamp or for one end of the log.
fn find(client: &mut Client, topic: &str, timestamp: i64) -> i64 {
    client.find_offset(7, topic, 0, timestamp).0
}

/// Calls the API in one version. The topic `orders` must exist.
pub(crate) fn ask(client: &mut Client, version: i16) {
    assert_eq!(produce(client, "orders", 1, &[b"more", b"and more"]), 0);
    let (code, begins) = delete(client, version, "orders", 1, -1);
    assert_eq!((code, begins > 1), (0, true), "version {version}");
    assert_eq!(delete(client, version, "orders", 1, begins + 1), (1, -1));
    assert_eq!(delete(client, version, "orders", 9, 0), (3, -1));
    assert_eq!(produce(client, "orders", 1, &[b"later"]), 0);
}

/// Fetches from the first offset as a mirror does that may skip deleted records.
fn fetch_skipping(client: &mut Client, topic: &str) -> (i16, i64, Option<i64>) {
    let mut request = fetch_request(topic, 0, 1 << 20, &[(0, 0)]);
    request.topics[0].partitions[0].log_start_offset = -2;
    send_fetch(client, &request)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_deleted_is_not_read_any_more_not_even_after_a_restart() {
    let fixture = Fixture::new().await;
    let run = |mut client: Client| {
        client.create("t", 1);
        for values in [&[&b"0"[..], b"1", b"2"][..], &[b"3"], &[b"4", b"5"]] {
            assert_eq!(produce(&mut client, "t", 0, values), 0);
        }
        assert_eq!(delete(&mut client, 2, "t", 0, 0), (0, 0), "nothing is below 0");
        // An offset in the middle of a batch.
        assert_eq!(delete(&mut client, 2, "t", 0, 2), (0, 2));
        assert_eq!(fetch(&mut client, "t", 1), (1, -1, None));
        assert_eq!(fetch(&mut client, "t", 2), (0, 2, Some(0)), "a batch is returned whole");
        assert_eq!(fetch_skipping(&mut client, "t"), (0, 2, Some(0)));
        assert_eq!((find(&mut client, "t", -2), find(&mut client, "t", 0), find(&mut client, "t", 1_001)), (2, 2, 2));
        assert_eq!(find(&mut client, "t", -1), 6);
        assert_eq!(delete(&mut client, 2, "t", 0, 1), (0, 2), "it never goes back");
        for beyond in [7, i64::MAX, -2, i64::MIN] {
            assert_eq!(delete(&mut client, 2, "t", 0, beyond), (1, -1), "{beyond}");
        }
        assert_eq!(delete(&mut client, 2, "absent", 0, 0), (3, -1));
        assert_eq!(delete(&mut client, 2, "__groups", 0, 0), (17, -1));
        assert_eq!(delete(&mut client, 2, "t", 0, 4), (0, 4));
        assert_eq!(fetch(&mut client, "t", 4), (0, 4, Some(4)));
    };
    fixture.client(run).await;
    let fixture = fixture.again().await;
    let url = format!("http://{}", fixture.server.address());
    let request = v1::ReadRequest {
        topic: "t".to_owned(),
        from: Some(v1::Position { at: Some(v1::position::At::Start(v1::position::Start {})) }),
        form: v1::Form::Records.into(),
        ..Default::default()
    };
    let read = ReadServiceClient::connect(url).await.unwrap().read(request).await.unwrap().into_inner();
    let values: Vec<_> = read.records.iter().map(|record| record.value.clone().unwrap()).collect();
    assert_eq!((values, read.log_start), (vec!["4".into(), "5".into()], 4));
    let run = |mut client: Client| {
        assert_eq!(fetch(&mut client, "t", 3), (1, -1, None));
        assert_eq!((find(&mut client, "t", -2), find(&mut client, "t", -1)), (4, 6));
        // Deletes all records; then the partition continues.
        assert_eq!(delete(&mut client, 0, "t", 0, -1), (0, 6));
        assert_eq!((find(&mut client, "t", 0), fetch(&mut client, "t", 6)), (-1, (0, 6, None)));
        assert_eq!(produce(&mut client, "t", 0, &[b"6"]), 0);
        assert_eq!(fetch(&mut client, "t", 6), (0, 6, Some(6)));
        assert_eq!((fetch(&mut client, "t", 5), find(&mut client, "t", 0)), ((1, -1, None), 6));
    };
    fixture.client(run).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_deleted_stays_deleted_under_another_leader() {
    let mut nodes = Vec::from(Fixture::three().await);
    let lead = move |client: &mut Client, not: i32| {
        until_some("a node leads", || {
            let leader = client.metadata(12, "t").topics[0].partitions[0].leader_id.0;
            (leader > 0 && leader != not).then_some(leader)
        })
    };
    let of = |nodes: &[Fixture], node: i32| {
        let is_it = |one: &Fixture| one.server.node().identity().node.get() == u64::try_from(node).unwrap();
        nodes.iter().position(is_it).unwrap()
    };
    let first = nodes[0]
        .client(move |mut client| {
            client.create_replicated("t", 1, 3);
            lead(&mut client, -1)
        })
        .await;
    let place = of(&nodes, first);
    nodes[place]
        .client(|mut client| {
            until_some("the leader takes records", || match produce(&mut client, "t", 0, &[b"0", b"1", b"2"]) {
                0 => Some(()),
                // The node may learn of its leadership later than others.
                code => {
                    assert!([5, 6].contains(&code), "{code}");
                    None
                }
            });
            assert_eq!(delete(&mut client, 2, "t", 0, 2), (0, 2));
        })
        .await;
    let other = usize::from(place == 0);
    assert_eq!(nodes[other].client(|mut client| delete(&mut client, 2, "t", 0, 3)).await, (6, -1), "it does not lead");
    nodes.remove(place).server.shutdown().await.unwrap();
    let second = nodes[0].client(move |mut client| lead(&mut client, first)).await;
    nodes[of(&nodes, second)]
        .client(|mut client| {
            assert_eq!(fetch(&mut client, "t", 1), (1, -1, None));
            assert_eq!((fetch(&mut client, "t", 2), find(&mut client, "t", -2)), ((0, 2, Some(0)), 2));
            assert_eq!(delete(&mut client, 2, "t", 0, -1), (0, 3), "and can delete records itself");
        })
        .await;
}

#[test]
fn who_waits_for_no_other_replica_is_still_told_what_was_done() {
    with_client(|mut client| {
        client.create("t", 1);
        for below in 1..=5 {
            assert_eq!(produce(&mut client, "t", 0, &[b"one"]), 0);
            let told = client.call(2, &delete_request("t", 0, -1, 0)).topics[0].partitions[0].clone();
            assert_eq!((told.error_code, told.low_watermark), (0, below));
        }
    });
}
