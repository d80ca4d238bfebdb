//! Three processes with two gRPC listeners each: a client is told the addresses of the listener that it came in by, in
//! the description of the cluster as well as in redirects, also after a change of leader.
#![allow(clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "these tests write files as a user would")]

use std::path::Path;
use std::time::Duration;

use highwater_client::Bytes;
use highwater_proto::REDIRECT_METADATA_KEY;
use highwater_proto::v1;
use highwater_proto::v1::admin_service_client::AdminServiceClient;
use highwater_proto::v1::produce_response::Result as Answered;
use highwater_proto::v1::produce_service_client::ProduceServiceClient;
use highwater_tests::Node;
use highwater_tests::binary::highwater_binary;
use highwater_tests::cluster::ports;
use highwater_tests::wait::Deadline;
use tonic::Request;
use tonic::metadata::MetadataValue;

const TOPIC: &str = "orders";
/// The timeout for an election, or for a node to become known to the others.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A running node with the address that clients of its second listener are told.
struct Member {
    node: Node,
    outside: String,
}

/// The answer of a node to a batch for a partition.
#[derive(Debug, PartialEq, Eq)]
enum Reply {
    Stored,
    /// Another node leads, at this address.
    Redirect(String),
    Other(String),
}

/// Starts the nodes at the same time, because none of them serves before a majority runs.
fn start(folder: &Path) -> Vec<Member> {
    let config = folder.join("node.toml");
    std::fs::write(&config, "").expect("a configuration file can be written");
    let (binary, config) = (highwater_binary(), config.to_string_lossy().into_owned());
    let binary = binary.to_string_lossy();
    let peers: Vec<String> = (0..3).map(|_| format!("127.0.0.1:{}", ports::free())).collect();
    let voters = peers.join(",");
    let start = |peer: &String| {
        // Another name of the same address tells the listeners apart.
        let (port, data) = (ports::free(), folder.join(peer));
        let settings = [
            format!("cluster.listen={peer}"),
            format!("cluster.first_voters={voters}"),
            format!("grpc.listeners=outside://127.0.0.1:{port}"),
            format!("grpc.advertised_listeners=outside://localhost:{port}"),
        ];
        let settings = settings.iter().flat_map(|setting| ["--set", setting]);
        let arguments: Vec<&str> = ["--config", &config].into_iter().chain(settings).collect();
        Member { node: Node::start_server(&binary, &data, &arguments), outside: format!("localhost:{port}") }
    };
    std::thread::scope(|threads| {
        let starts: Vec<_> = peers.iter().map(|peer| threads.spawn(move || start(peer))).collect();
        starts.into_iter().map(|started| started.join().expect("the node serves")).collect()
    })
}

/// Returns the addresses of all nodes as the node at `address` tells them.
async fn addresses(address: &str) -> Vec<String> {
    let mut admin = AdminServiceClient::connect(format!("http://{address}")).await.expect("the node serves");
    let described = admin.describe_cluster(v1::DescribeClusterRequest {}).await.expect("the node answers");
    described.into_inner().nodes.into_iter().map(|node| node.address).collect()
}

/// Sends a record as a client that finds leaders itself.
async fn send(address: &str) -> Reply {
    let record = v1::Record { value: Some(Bytes::from_static(b"tea")), ..Default::default() };
    let records = v1::PlainRecords { records: vec![record] };
    let request = v1::ProduceRequest {
        topic: TOPIC.to_owned(),
        partition: Some(0),
        acks: v1::Acks::Quorum.into(),
        payload: Some(v1::produce_request::Payload::Records(records)),
        ..Default::default()
    };
    let mut request = Request::new(tokio_stream::once(request));
    request.metadata_mut().insert(REDIRECT_METADATA_KEY, MetadataValue::from_static("1"));
    let mut producer = ProduceServiceClient::connect(format!("http://{address}")).await.expect("the node serves");
    let mut answers = producer.produce_stream(request).await.expect("the stream opens").into_inner();
    match answers.message().await.map(|answer| answer.and_then(|answer| answer.result)) {
        Ok(Some(Answered::Ack(_))) => Reply::Stored,
        Ok(Some(Answered::Error(v1::Error { leader_address: Some(leader), .. }))) => Reply::Redirect(leader),
        other => Reply::Other(format!("{other:?}")),
    }
}

/// Returns the number of the member that leads, once the others redirect to it at the addresses of both listeners.
async fn agreed_leader(members: &[Member]) -> usize {
    let deadline = Deadline::after(TIMEOUT);
    loop {
        let (mut leading, mut outside, mut inside) = (None, Vec::new(), Vec::new());
        for (number, member) in members.iter().enumerate() {
            match send(&member.outside).await {
                Reply::Stored => leading = Some(number),
                other => {
                    outside.push(other);
                    inside.push(send(member.node.address()).await);
                }
            }
        }
        if let Some((number, leader)) = leading.and_then(|number| Some((number, members.get(number)?))) {
            let told = |replies: &[Reply], address: &str| {
                replies.iter().all(|reply| *reply == Reply::Redirect(address.to_owned()))
            };
            if told(&outside, &leader.outside) && told(&inside, leader.node.address()) {
                return number;
            }
        }
        deadline.retry(format!("no agreement on {leading:?}: {outside:?} and {inside:?}")).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_is_told_the_addresses_of_the_listener_that_it_came_in_by() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut members = start(folder.path());
    let sorted = |mut addresses: Vec<String>| {
        addresses.sort();
        addresses
    };
    let outside = sorted(members.iter().map(|member| member.outside.clone()).collect());
    let inside = sorted(members.iter().map(|member| member.node.address().to_owned()).collect());
    let deadline = Deadline::after(TIMEOUT);
    for member in &members {
        // A node registers its addresses when it starts, and the others learn them a moment later.
        while sorted(addresses(&member.outside).await) != outside {
            deadline.retry(format!("{} does not tell {outside:?}", member.outside)).await;
        }
        assert_eq!(sorted(addresses(member.node.address()).await), inside);
    }

    let first = members.first().expect("three nodes");
    let mut admin = AdminServiceClient::connect(format!("http://{}", first.outside)).await.expect("the node serves");
    let topic = v1::CreateTopicRequest { name: TOPIC.to_owned(), partitions: 1, replicas: 3, ..Default::default() };
    admin.create_topic(topic).await.expect("the topic is created");
    let leader = agreed_leader(&members).await;
    members.remove(leader).node.kill();
    agreed_leader(&members).await;
}
