//! Named listeners: clients of a listener get the nodes' addresses for its name from every API that returns addresses.

use kafka_protocol::messages::{ApiVersionsRequest, BrokerId, DescribeClusterRequest, FindCoordinatorRequest};

use super::harness::{Client, Fixture, text, until_some};

/// Returns the HOST:PORT that a client gets from `Metadata`, `DescribeCluster` and `FindCoordinator`.
fn told(client: &mut Client) -> [String; 3] {
    let metadata = client.metadata(9, "orders");
    assert_eq!(metadata.topics[0].partitions[0].leader_id, BrokerId(1));
    let cluster = client.call(1, &DescribeClusterRequest::default().with_endpoint_type(1));
    assert_eq!((metadata.brokers.len(), cluster.brokers.len()), (1, 1));
    let request = FindCoordinatorRequest::default().with_key(text("workers"));
    let place = until_some("there is a coordinator", || {
        let place = client.call(2, &request);
        // The topic of the coordinators may still have to be created.
        assert!([0, 15].contains(&place.error_code), "{place:?}");
        (place.error_code == 0).then_some(place)
    });
    let (node, broker) = (&metadata.brokers[0], &cluster.brokers[0]);
    [(&node.host, node.port), (&broker.host, broker.port), (&place.host, place.port)]
        .map(|(host, port)| format!("{host}:{port}"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_listener_tells_the_addresses_of_its_name() {
    let settings = [
        ("kafka.advertised", "inside.example:9092"),
        ("kafka.listeners", "outside://127.0.0.1:0,own://127.0.0.1:0"),
        ("kafka.advertised_listeners", "outside://outside.example:19092"),
    ];
    let fixture = Fixture::with(&settings).await;
    let places = fixture.server.listeners_of("kafka");
    assert_eq!(places.len(), 2);
    let (outside, own) = (places["outside"], places["own"]);
    let run = move |mut client: Client| {
        assert_eq!(told(&mut client), ["inside.example:9092"; 3].map(str::to_owned));
        assert_eq!(told(&mut Client::connect(outside)), ["outside.example:19092"; 3].map(str::to_owned));
        // Without an advertised address, clients get the address that the listener is bound to.
        assert_eq!(told(&mut Client::connect(own)), [(); 3].map(|()| own.to_string()));
    };
    fixture.client(run).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_are_counted_over_all_listeners() {
    let settings = [("limits.connections", "2"), ("kafka.listeners", "outside://127.0.0.1:0")];
    let fixture = Fixture::with(&settings).await;
    let outside = fixture.server.listeners_of("kafka")["outside"];
    let inside = fixture.server.address_of("kafka").unwrap();
    let run = move |mut client: Client| {
        let mut other = Client::connect(outside);
        // Each listener accepts independently; an answer shows that a connection was accepted.
        for first in [&mut client, &mut other] {
            assert_eq!(first.call(0, &ApiVersionsRequest::default()).error_code, 0);
        }
        for full in [inside, outside] {
            assert!(Client::connect(full).answer().is_none(), "closed at once");
        }
        drop((client, other));
    };
    fixture.client(run).await;
}
