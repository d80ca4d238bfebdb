//! The topics and subscriptions of SNS in a topology.

use highwater_types::{FeatureLevel, wire};

use super::*;

fn declaration(vhost: &str) -> Request {
    let declare = DeclareExchange { is_internal: true, ..exchange("news", "x-sns", "a=1") };
    Request::DeclareExchange { vhost: vhost.into(), exchange: declare.into_exchange(vhost).unwrap() }
}

fn queue() -> Destination {
    Destination::Topic("q".into())
}

fn subscription(arguments: &str, is_bound: bool) -> Request {
    let binding = Binding { destination: queue(), arguments: table(arguments), ..binding("news", "", "") };
    Request::SetBinding { vhost: SNS_VHOST.into(), binding, is_bound }
}

fn setting(destination: Option<Destination>, values: &str) -> Request {
    Request::SetArguments { exchange: "news".into(), destination, values: table(values) }
}

fn subscribed() -> Topology {
    let mut topology = Topology::default();
    assert_eq!(topology.run(&declaration(SNS_VHOST)), Ok(2));
    assert_eq!(topology.run(&subscription(r#"FilterPolicy={"k":[1]}"#, true)), Ok(1));
    topology
}

#[test]
fn changed_arguments_route_at_once_and_are_in_a_snapshot() {
    let copies = |it: &Topology| {
        ["k=1", "k=2"].map(|headers| it.route(SNS_VHOST, "news", "", Some(&table(headers))).unwrap().targets.len())
    };
    let mut topology = subscribed();
    assert_eq!(copies(&topology), [1, 0]);
    for request in [setting(Some(queue()), r#"FilterPolicy={"k":[2]}"#), setting(None, "a b=long")] {
        topology.run(&request).unwrap();
        assert_eq!(topology.run(&request), Ok(0));
    }
    assert_eq!(copies(&topology), [0, 1]);
    assert_eq!(topology.sns_topic("news").unwrap().arguments, table("b=long"));
    let mut restored = Topology::default();
    topology.to_changes().iter().for_each(|change| restored.apply(change));
    assert_eq!(restored, topology);
}

#[test]
fn its_queue_identifies_a_subscription() {
    let mut topology = subscribed();
    assert_refused(topology.run(&subscription("", true)), "with different attributes");
    assert_eq!(topology.run(&subscription("", false)), Ok(1));
    assert_refused(topology.run(&setting(Some(queue()), "a=1")), "does not exist");
}

#[test]
fn a_topic_needs_its_virtual_host_and_its_feature_level() {
    assert_refused(subscribed().run(&declaration("/")), "with a client of SNS");
    assert_eq!([declaration(SNS_VHOST), setting(None, "")].map(|it| it.needed_level().0), [FeatureLevel::ELEVEN; 2]);
}

#[test]
fn the_encoding_is_fixed() {
    let altered = Change::ExchangeAltered { vhost: "v".into(), name: "n".into(), arguments: table("a") };
    let found =
        [wire::encode(1, &altered), wire::encode(1, &setting(Some(queue()), "a")), wire::encode(1, &declaration("v"))];
    let expected: [&[u8]; 3] = [
        b"\x01J\x0b\n\x01v\x12\x01n\x1a\x03\x01aV",
        b"\x01B\x10\n\x04news\x12\x03\x1a\x01q\x1a\x03\x01aV",
        b"\x01\x1a\x18\n\x01v\x12\x13\n\x04news\x10\x040\x01:\x07\x01aI\0\0\0\x01",
    ];
    assert_eq!(found, expected);
}
