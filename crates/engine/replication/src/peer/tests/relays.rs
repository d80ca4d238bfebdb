//! Links and tunnels through other nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_types::{FeatureLevel, NodeId};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};

use super::rig::{Net, Node, TIMEOUT, heartbeat, hello};
use crate::peer::{Contact, Hello, Lane, PeerError};

/// Starts nodes that know each other.
async fn nodes<const N: usize>(net: &Net, adjust: impl Fn(Hello) -> Hello) -> [Node; N] {
    let mut nodes = Vec::new();
    for number in (1..).take(N) {
        nodes.push(Node::start(net, adjust(hello(1, number.into(), number)), number.into()).await);
    }
    for node in &nodes {
        node.peers.set_addresses(addresses(&nodes));
    }
    nodes.try_into().ok().unwrap()
}

fn addresses(nodes: &[Node]) -> BTreeMap<NodeId, String> {
    nodes.iter().map(|node| (node.id(), node.address.clone())).collect()
}

fn cut(one: &Node, other: &Node) {
    let Net::Memory(network) = &one.net else { unreachable!() };
    network.cut(&one.address, &other.address);
}

async fn until(holds: impl Fn() -> bool) {
    let polled = async {
        while !holds() {
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(TIMEOUT, polled).await.expect("in time");
}

#[tokio::test(start_paused = true)]
async fn a_broken_link_is_replaced_for_as_long_as_it_is_broken() {
    let net = Net::memory();
    let [one, two, three] = nodes(&net, |hello| hello).await;
    one.until_answered(three.id()).await;
    cut(&one, &three);
    timeout(Duration::from_secs(2), until(|| one.peers.is_relayed(three.id()))).await.unwrap();
    assert_eq!(one.peers.relays(Duration::ZERO), [(three.id(), two.id())].into());
    // The answer checks that the request comes from the node that sent it, and not from the relay.
    one.peers.ask(three.id(), heartbeat(1)).await.unwrap();
    until(|| one.peers.is_connected_both_ways(three.id())).await;
    assert!(two.echo.got.lock().unwrap().is_empty());

    let Net::Memory(network) = &net else { unreachable!() };
    network.heal_all();
    until(|| !one.peers.is_relayed(three.id())).await;
    two.shutdown().await;
    assert_eq!(one.raft(three.id(), Lane::Bulk, "direct").await.unwrap(), "direct");
}

#[tokio::test(start_paused = true)]
async fn the_ends_of_a_chain_reach_each_other_until_a_relay_vanishes() {
    let chain: [Node; 5] = nodes(&Net::memory(), |hello| hello).await;
    for (place, node) in chain.iter().enumerate() {
        chain.iter().skip(place + 2).for_each(|other| cut(node, other));
    }
    chain[0].until_answered(chain[4].id()).await;
    chain[2].vanish();
    until(|| !chain[0].peers.is_connected(chain[4].id())).await;
    // The nodes that are left do not keep offering each other a path that no longer exists.
    sleep(Duration::from_secs(10)).await;
    assert!(chain[..2].iter().all(|node| !node.peers.is_connected(chain[4].id())));
    assert!(chain[0].peers.is_connected(chain[1].id()));
}

#[tokio::test(start_paused = true)]
async fn an_older_node_is_not_asked_to_relay() {
    let old = |hello: Hello| match hello.node == Some(NodeId::new(2)) {
        true => Hello { levels: FeatureLevel::ZERO..=FeatureLevel::SIX, ..hello },
        false => hello,
    };
    let [one, two, three] = nodes(&Net::memory(), old).await;
    cut(&one, &three);
    sleep(Duration::from_secs(10)).await;
    assert!(one.peers.is_connected(two.id()) && !one.peers.is_connected(three.id()));
    let _tunnels = two.peers.accept_tunnels();
    assert!(one.peers.open_tunnel(two.id()).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn an_isolated_node_sends_no_requests_of_raft() {
    let [one, two] = nodes(&Net::memory(), |hello| hello).await;
    one.until_answered(two.id()).await;
    one.peers.set_contact(Contact::Isolated);
    assert!(matches!(one.raft(two.id(), Lane::Urgent, "?").await, Err(PeerError::Unreachable { .. })));
    two.until_answered(one.id()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_and_a_tunnel_pass_a_relay_over_grpc() {
    let all: [Node; 3] = nodes(&Net::Grpc, |hello| hello).await;
    let [one, _, three] = &all;
    let mut wrong = addresses(&all);
    wrong.insert(three.id(), "127.0.0.1:1".to_owned());
    one.peers.set_addresses(wrong);
    until(|| one.peers.is_relayed(three.id())).await;
    assert_eq!(one.raft(three.id(), Lane::Bulk, vec![7; 8 << 20]).await.unwrap(), vec![7; 100]);

    let refused = one.peers.open_tunnel(three.id()).await.unwrap_err();
    assert!(refused.is_definite(), "{refused}");
    let mut tunnels = three.peers.accept_tunnels();
    let (mut reading, mut writing) = tokio::io::split(one.peers.open_tunnel(three.id()).await.unwrap());
    let (mut far_reading, mut far_writing) = tokio::io::split(tunnels.recv().await.unwrap());
    tokio::spawn(async move { tokio::io::copy(&mut far_reading, &mut far_writing).await });
    let sent: Vec<u8> = (0..=250).cycle().take(3 << 20).collect();
    let mut echoed = vec![0; sent.len()];
    let both = async { tokio::try_join!(writing.write_all(&sent), reading.read_exact(&mut echoed)) };
    timeout(TIMEOUT, both).await.unwrap().unwrap();
    assert!(echoed == sent);
    three.vanish();
    assert_eq!(timeout(TIMEOUT, reading.read(&mut echoed)).await.unwrap().unwrap(), 0);
}
