//! Reading from the replica in the client's rack (KIP-392).

use highwater_client::{AccessRule, Operation, ResourceKind};
use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_response::PartitionData;
use tokio::task::block_in_place;

use super::assignments::{creation, id_of};
use super::committed_readers::Open;
use super::harness::{Client, Fixture, text, until_some};
use super::permissions::log_in;
use super::replicas::{reassign, until};
use super::requests::fetch_request;
use crate::batches::batch;
use crate::users::{self, TOPIC};

const HERE: i32 = -1;
/// A wait that outlasts the test's patience, so the fetch has to end for another reason.
const LONG_MS: i32 = 60_000;

/// Starts nodes in the racks a, b and c, with a partition of one record that the first leads and the second serves too.
async fn cluster() -> ([Fixture; 3], [i32; 3], [Client; 3]) {
    let racks = ["a", "b", "c"].map(|rack| [("cluster.rack", rack)]);
    let nodes = Fixture::three_each(racks.each_ref().map(|rack| &rack[..])).await;
    let (ids, mut clients) =
        (nodes.each_ref().map(id_of), nodes.each_ref().map(|node| Client::connect(node.address())));
    block_in_place(|| {
        assert_eq!(clients[0].call(7, &creation(TOPIC, &[(0, &ids)])).topics[0].error_code, 0);
        produce(&mut clients[0]);
        until_told(&mut clients[1], &request("b", 0), (0, HERE, true));
    });
    (nodes, ids, clients)
}

fn produce(leader: &mut Client) {
    until("the record is stored", || leader.produce(TOPIC, 0, batch(&[b"v"])).0 == 0);
}

fn request(rack: &str, offset: i64) -> FetchRequest {
    fetch_request(TOPIC, 0, 1 << 20, &[(0, offset)]).with_rack_id(text(rack))
}

fn fetch(client: &mut Client, request: &FetchRequest) -> PartitionData {
    client.call(12, request).responses.remove(0).partitions.remove(0)
}

/// Returns the error code, the node to read from, and whether there are records.
fn told(read: &PartitionData) -> (i16, i32, bool) {
    (read.error_code, read.preferred_read_replica.0, read.records.as_ref().is_some_and(|records| !records.is_empty()))
}

/// Repeats a fetch, because a replica on a busy machine may be out of sync for a moment.
fn until_told(client: &mut Client, request: &FetchRequest, wanted: (i16, i32, bool)) -> PartitionData {
    until_some(&format!("{wanted:?}"), || Some(fetch(client, request)).filter(|read| told(read) == wanted))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_names_the_follower_and_only_the_leader_judges_offsets() {
    let (_nodes, [a, b, c], [mut leader, mut follower, _]) = cluster().await;
    block_in_place(|| {
        for rack in ["", "a", "elsewhere", &"b".repeat(30_000)] {
            until_told(&mut leader, &request(rack, 0), (0, HERE, true));
            until_told(&mut follower, &request(rack, 0), (6, HERE, false));
        }
        let sent = until_told(&mut leader, &request("b", 0).with_max_wait_ms(LONG_MS), (0, b, false));
        assert_eq!((sent.log_start_offset, sent.high_watermark), (0, 1));
        // A client that got nothing there is not sent again.
        until_told(&mut leader, &request("b", 0), (0, HERE, true));
        until_told(&mut leader, &request("c", 0).with_session_epoch(0), (0, c, false));
        until_told(&mut follower, &request("b", 99).with_max_wait_ms(LONG_MS), (0, a, false));
        until_told(&mut leader, &request("b", 99), (1, HERE, false));
        for (epoch, code) in [(0, 74), (1_000, 6)] {
            let mut request = request("b", 0);
            request.topics[0].partitions[0].current_leader_epoch = epoch;
            until_told(&mut follower, &request, (code, HERE, false));
        }
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_at_a_follower_gets_new_records_until_the_replica_is_removed() {
    let (_nodes, [a, _, c], [mut leader, mut follower, _]) = cluster().await;
    block_in_place(|| {
        let session = follower.call(12, &request("b", 1).with_session_epoch(0)).session_id;
        let next = |epoch, offset| {
            request("b", offset).with_session_id(session).with_session_epoch(epoch).with_max_wait_ms(LONG_MS)
        };
        follower.send(12, 1, &next(1, 1).with_topics(Vec::new()));
        produce(&mut leader);
        assert_eq!(told(&follower.receive::<FetchRequest>(12, 1).responses[0].partitions[0]), (0, HERE, true));
        follower.send(12, 2, &next(2, 2));
        assert_eq!(reassign(&mut leader, 0, TOPIC, 0, Some(&[a, c])).0, 0);
        let left = told(&follower.receive::<FetchRequest>(12, 2).responses[0].partitions[0]);
        assert!([(0, a, false), (6, HERE, false)].contains(&left), "{left:?}");
        assert_eq!(fetch(&mut leader, &request("b", 0)).preferred_read_replica, HERE);
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_loses_its_leader_ends_a_waiting_fetch() {
    let ([first, _second, _third], [a, b, _], [mut leader, mut follower, _]) = cluster().await;
    // One of two replicas cannot elect itself, while the cluster keeps its majority.
    let mut waiting = request("b", 0);
    waiting.topics[0].topic = text("pair").into();
    block_in_place(|| {
        assert_eq!(leader.call(7, &creation("pair", &[(0, &[a, b])])).topics[0].error_code, 0);
        until_told(&mut follower, &waiting, (0, HERE, false));
    });
    follower.send(12, 1, &waiting.with_max_wait_ms(LONG_MS));
    // Only this replica stops, so no change of the metadata wakes the fetch.
    let led = first.server.node().router().partition(&"pair".parse().unwrap(), Default::default()).unwrap();
    led.replica().shutdown().await;
    let answer = block_in_place(|| follower.receive::<FetchRequest>(12, 1));
    assert_eq!(told(&answer.responses[0].partitions[0]), (6, HERE, false));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_hides_open_transactions_and_checks_permissions() {
    let (nodes, _, [_, mut follower, _]) = cluster().await;
    let mut open = Open::begin(&nodes, "open");
    open.write(2);
    let committed = request("b", 1).with_isolation_level(1);
    block_in_place(|| {
        until_told(&mut follower, &request("b", 2), (0, HERE, true));
        let hidden = until_told(&mut follower, &committed, (0, HERE, false));
        assert_eq!((hidden.last_stable_offset, hidden.high_watermark), (1, 3));
    });
    // A new instance of the producer aborts the transaction.
    Open::begin(&nodes, "open");
    let read = block_in_place(|| until_told(&mut follower, &committed, (0, HERE, true)));
    assert_eq!(read.aborted_transactions.unwrap()[0].first_offset, 1);
    let admin = users::create(nodes[1].server.address()).await;
    let mut reader = Client::connect(nodes[1].address());
    block_in_place(|| {
        log_in(&mut reader, "allowed");
        until_told(&mut reader, &committed, (0, HERE, true));
    });
    let denial = AccessRule::allow("allowed", Operation::Read, ResourceKind::Topic, TOPIC).denied();
    admin.add_rules(vec![denial]).await.unwrap();
    block_in_place(|| until_told(&mut reader, &committed, (29, HERE, false)));
}
