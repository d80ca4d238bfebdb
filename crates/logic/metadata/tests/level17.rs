//! Policies and the subscriptions of HTTP endpoints with their topics, and the encodings of feature level 17.

use highwater_metadata::{AlterTopic, Command, SigningKey, SqsCommand, SqsQueue, Webhook};
use highwater_routing::table::{Table, Value};
use highwater_routing::topology::{
    ApplyTo, Binding, DEAD_LETTER_QUEUE, DeclareExchange, Destination, Policy, Request, SNS_VHOST, SUBSCRIPTION_ID,
};
use highwater_types::{FeatureLevel, Timestamp};

use crate::topology::{Cluster, of_type};

fn policy(is_operator: bool, key: &str, value: i64) -> Command {
    let (name, pattern, definition) = ("p".to_owned(), "^s".to_owned(), Table::from([(key, Value::I64(value))]));
    let policy = Policy { name, is_operator, pattern, apply_to: ApplyTo::Queues, priority: -1, definition };
    Command::Topology(Request::SetPolicy { vhost: "/".into(), policy })
}

fn exchange(vhost: &str, name: &str, kind: &str) -> Command {
    let declare = DeclareExchange { name: name.into(), kind: kind.into(), is_internal: true, ..Default::default() };
    Command::Topology(Request::DeclareExchange { vhost: vhost.into(), exchange: declare.into_exchange(vhost).unwrap() })
}

fn binding(source: &str, topic: &str, arguments: Table) -> Binding {
    let destination = Destination::Topic(topic.into());
    Binding { source: source.into(), destination, key: String::new(), arguments, creator: Default::default() }
}

fn bind(binding: Binding, is_bound: bool) -> Command {
    Command::Topology(Request::SetBinding { vhost: SNS_VHOST.into(), binding, is_bound })
}

fn webhook(name: &str) -> Webhook {
    Webhook {
        name: name.into(),
        topic: name.parse().unwrap(),
        group: "sqs".into(),
        url: "https://shop.example".into(),
        secret: vec![7; 32].into(),
        parallel: 1,
        timeout_ms: 100,
        headers: Default::default(),
        earlier_secrets: Vec::new(),
    }
}

fn subscribe(name: &str) -> Command {
    Command::Sqs(SqsCommand::Subscribe {
        binding: binding("news", name, Table::default()),
        webhook: webhook(name).into(),
    })
}

fn with_topic() -> Cluster {
    let mut cluster = Cluster::at(FeatureLevel::SEVENTEEN);
    cluster.run(exchange(SNS_VHOST, "news", "x-sns")).unwrap();
    cluster
}

/// Returns the numbers of topics, queues, webhooks and subscriptions.
fn counts(Cluster { image, .. }: &Cluster) -> [usize; 4] {
    let subscriptions = image.topology().bindings(SNS_VHOST).count();
    [image.topics().len(), image.sqs_queues().count(), image.webhooks().count(), subscriptions]
}

#[test]
fn the_topic_of_a_stream_follows_its_policy_and_nothing_else() {
    Cluster::at(FeatureLevel::SIXTEEN).refuses(policy(true, "max-length-bytes", 9), "needs feature level 17");
    let mut cluster = Cluster::at(FeatureLevel::SEVENTEEN);
    cluster.run(of_type("stream", "stream", Table::default())).unwrap();
    cluster.run(policy(true, "max-length-bytes", 9_000_000)).unwrap();
    assert!(cluster.settings("stream").contains("retention.bytes=9000000"), "{}", cluster.settings("stream"));
    let unset = |name: &str| {
        let (set, unset) = (Vec::new(), vec![name.to_owned()]);
        Command::AlterTopic(AlterTopic { name: "stream".parse().unwrap(), set, unset, partitions: None })
    };
    cluster.refuses(unset("retention.bytes"), "follows from a policy");
    cluster.run(unset("retention.ms")).unwrap();
    cluster
        .run(Command::Topology(Request::DeletePolicy { vhost: "/".into(), is_operator: true, name: "p".into() }))
        .unwrap();
    assert!(!cluster.settings("stream").contains("retention."));
}

#[test]
fn the_parts_of_an_endpoints_subscription_come_and_go_together() {
    Cluster::at(FeatureLevel::SIXTEEN).refuses(subscribe("sns.1"), "needs feature level 17");
    for end in [
        bind(binding("news", "sns.1", Table::default()), false),
        Command::Topology(Request::DeleteExchange { vhost: SNS_VHOST.into(), name: "news".into(), if_unused: false }),
        Command::Topology(Request::DeleteVhost(SNS_VHOST.into())),
        Command::DeleteTopic { name: "sns.1".parse().unwrap() },
        Command::RemoveWebhook { name: "sns.1".into() },
    ] {
        let mut cluster = with_topic();
        for command in [subscribe("sns.1"), subscribe("sns.2"), exchange(SNS_VHOST, "other", "x-sns")] {
            cluster.run(command).unwrap();
        }
        cluster.refuses(bind(binding("other", "sns.1", Table::default()), true), "an HTTP endpoint");
        cluster.refuses(Command::SetWebhook(webhook("sns.1")), "belongs to a subscription");
        assert_eq!(counts(&cluster), [1; 4]);
        cluster.run(end).unwrap();
        assert_eq!(counts(&cluster), [0; 4]);
    }
}

#[test]
fn a_subscription_outlives_its_queue() {
    let id = (SUBSCRIPTION_ID, Value::from("1"));
    let dead = (DEAD_LETTER_QUEUE, Value::from("dead"));
    for arguments in [Table::default(), Table::from([id.clone()]), Table::from([id, dead])] {
        let mut cluster = with_topic();
        let queue = SqsQueue::new("jobs".parse().unwrap(), Timestamp::from_ms(5));
        cluster.run(Command::Sqs(SqsCommand::Create(queue.into()))).unwrap();
        cluster.run(bind(binding("news", "jobs", arguments), true)).unwrap();
        cluster.run(Command::DeleteTopic { name: "jobs".parse().unwrap() }).unwrap();
        assert_eq!(counts(&cluster), [0, 0, 0, 1]);
    }
}

#[test]
fn the_metadata_has_the_bytes_of_level_17() {
    let key = |text: &str| {
        Command::Sqs(SqsCommand::EnsureSigningKey(
            SigningKey { secret: "secret".into(), certificate: text.into() }.into(),
        ))
    };
    let timed = [
        ("x-consumer-timeout", Value::I64(5)),
        ("x-delayed-retry-type", "all".into()),
        ("x-delayed-retry-min", Value::I64(6)),
    ];
    let mut cluster = with_topic();
    let hashing = ["x-consistent-hash", "x-jms-topic", "x-modulus-hash"].map(|kind| exchange("/", kind, kind));
    let others = [
        of_type("quorum", "slow", timed.into()),
        policy(false, "max-length", 3),
        subscribe("sns.1"),
        key("first"),
        key("late"),
    ];
    hashing.into_iter().chain(others).for_each(|command| cluster.run(command).unwrap());
    assert_eq!(cluster.image.signing_key().unwrap().certificate, "first");

    let image = cluster.image.to_bytes();
    cluster.check_formats(image, ("level17/all", include_str!("fixtures/level17/all.hex")));
}
