//! Queues that are attached to a topic, have several partitions, or serve both AMQP and SQS; and feature level 25.

use highwater_metadata::{Access, Command, MetadataRecord, SqsCommand, SqsQueue, Thing};
use highwater_routing::table::{Table, Value};
use highwater_routing::topology::{Creator, DeclareQueue, Policy, Request};
use highwater_types::{AccessRule, FeatureLevel, Operation, ResourceKind, Timestamp};

use crate::topology::{Cluster, declare, durable, grow, queue, topic};

fn cluster_after(commands: impl IntoIterator<Item = Command>) -> Cluster {
    let mut cluster = Cluster::at(FeatureLevel::SHARED_QUEUES);
    commands.into_iter().for_each(|command| cluster.run(command).unwrap());
    cluster
}

fn with<const N: usize>(name: &str, arguments: [(&str, Value); N]) -> Command {
    declare("/", DeclareQueue { arguments: Table::from(arguments), ..durable(name) }, true)
}

fn attach(name: &str, topic: &str) -> Command {
    with(name, [("x-highwater-topic", topic.into())])
}

fn sqs(name: &str, edit: impl FnOnce(&mut SqsQueue)) -> Command {
    let mut queue = SqsQueue::new(name.parse().unwrap(), Timestamp::from_ms(5));
    edit(&mut queue);
    Command::Sqs(SqsCommand::Create(queue.into()))
}

fn share_with_sqs(name: &str) -> Command {
    sqs(name, |queue| {
        queue.is_adopted = true;
        queue.named_group = Some("amqp".into());
    })
}

fn policy(name: &str, priority: i64, key: &str, value: i64) -> Command {
    let definition = Table::from([(key, Value::I64(value))]);
    let policy = Policy { name: name.into(), pattern: ".*".into(), priority, definition, ..Policy::default() };
    Command::Topology(Request::SetPolicy { vhost: "/".into(), policy })
}

fn delete(cluster: &mut Cluster, name: &str) {
    let ids = vec![cluster.image.topology().queue("/", name).unwrap().id];
    cluster.run(Command::Topology(Request::DeleteQueues { ids })).unwrap();
}

/// Returns the numbers of topics, of named queues and of SQS queues.
fn counts(cluster: &Cluster) -> [usize; 3] {
    [cluster.image.topics().len(), cluster.image.topology().queues().count(), cluster.image.sqs_queues().count()]
}

fn partitions(cluster: &Cluster, topic: &str) -> u32 {
    cluster.image.topic_named(topic).unwrap().partition_count()
}

#[test]
fn a_topic_has_any_number_of_attached_queues_and_outlives_them() {
    Cluster::at(FeatureLevel::READABLE_VALUES).refuses(attach("billing", "orders"), "needs feature level 25");
    let mut cluster = cluster_after([topic("orders", 3), attach("billing", "orders"), attach("orders", "orders")]);
    cluster.run(queue("billing")).unwrap();
    cluster.run(attach("billing", "orders")).unwrap();
    cluster.run(grow("orders")).unwrap();
    assert_eq!(counts(&cluster), [1, 2, 2]);
    delete(&mut cluster, "orders");
    assert_eq!(counts(&cluster), [1, 1, 1]);
    assert_eq!(cluster.settings("orders"), "");
    cluster.run(Command::DeleteTopic { name: "orders".parse().unwrap() }).unwrap();
    assert_eq!(counts(&cluster), [0, 0, 0]);
}

#[test]
fn an_attached_queue_and_another_topic_never_have_the_same_name() {
    let mut cluster = cluster_after([topic("orders", 1), topic("other", 1), attach("billing", "orders")]);
    cluster.refuses(topic("billing", 1), "is the name of a queue");
    cluster.refuses(attach("other", "orders"), "another topic or an SQS queue has this name");
    cluster.refuses(attach("billing", "other"), "inequivalent arg 'x-highwater-topic'");
    cluster.refuses(attach("mail", "missing"), "there is no topic 'missing'");
    for name in ["a b", "__groups", "mail.fifo"] {
        cluster.refuses(attach(name, "orders"), "has to be valid for a topic");
    }
    let arguments = Table::from([("x-highwater-topic", Value::from("orders"))]);
    cluster.refuses(declare("/", DeclareQueue { arguments, ..durable("mail") }, false), "no permission");
}

#[test]
fn a_queue_gets_its_partitions_from_an_argument_an_attribute_a_policy_or_its_topic() {
    let mut cluster = cluster_after([
        with("argument", [("x-initial-partitions", Value::I32(2))]),
        sqs("attribute", |queue| queue.initial_partitions = Some(3)),
        queue("grown"),
        grow("grown"),
        policy("wide", 0, "initial-partitions", 4),
        queue("policy"),
        with("both", [("x-initial-partitions", Value::I32(1))]),
    ]);
    cluster.run(queue("argument")).unwrap();
    let found = ["argument", "attribute", "grown", "policy", "both"].map(|name| partitions(&cluster, name));
    assert_eq!(found, [2, 3, 5, 4, 1]);
}

#[test]
fn what_needs_one_partition_is_refused_by_name_in_whichever_order() {
    let settings = [
        ("x-max-length", Value::I32(1)),
        ("x-max-length-bytes", Value::I32(1)),
        ("x-max-priority", Value::I32(1)),
        ("x-single-active-consumer", Value::Bool(true)),
        ("x-expires", Value::I32(1)),
    ];
    for (name, value) in settings {
        let mut cluster = cluster_after([topic("wide", 2), with("narrow", [(name, value.clone())])]);
        cluster.refuses(grow("narrow"), name);
        cluster.refuses(with("wide", [(name, value.clone())]), name);
        cluster.refuses(with("new", [(name, value.clone()), ("x-initial-partitions", Value::I32(2))]), name);
        cluster.refuses(with("billing", [(name, value), ("x-highwater-topic", "wide".into())]), name);
    }
    let mut cluster = cluster_after([topic("wide", 2), policy("limit", 0, "max-length", 1)]);
    cluster.refuses(queue("wide"), "x-max-length");
    cluster.run(policy("first", 1, "message-ttl", 1)).unwrap();
    cluster.run(queue("wide")).unwrap();
    cluster.refuses(policy("limit", 2, "max-length", 1), "x-max-length");
    let removal = Request::DeletePolicy { vhost: "/".into(), is_operator: false, name: "first".into() };
    cluster.refuses(Command::Topology(removal), "x-max-length");
}

#[test]
fn no_length_limit_counts_the_messages_of_an_attached_queue() {
    let limit = || ("x-max-length", Value::I32(1));
    let mut cluster = cluster_after([topic("orders", 1), with("limited", [limit()])]);
    cluster.refuses(attach("billing", "limited"), "has 'x-max-length'");
    cluster.refuses(with("billing", [limit(), ("x-highwater-topic", "orders".into())]), "without attached queues");
    cluster.run(attach("billing", "orders")).unwrap();
    cluster.refuses(with("orders", [limit()]), "without attached queues");
    cluster.refuses(policy("all", 0, "max-length-bytes", 1), "without attached queues");
}

#[test]
fn an_earlier_route_to_its_name_gives_nobody_a_way_into_the_topic_of_a_new_queue() {
    let arguments = [("x-dead-letter-exchange", "".into()), ("x-dead-letter-routing-key", "billing".into())];
    let Command::Topology(source) = with("source", arguments) else { unreachable!() };
    let mut cluster = cluster_after([topic("orders", 1), Command::Topology(source.by(Creator(Some("app".into()))))]);
    cluster.refuses(attach("billing", "orders"), "its creator 'app' may not write to topic 'orders'");
    cluster.run(attach("other", "orders")).unwrap();
    let rule = AccessRule::allow("app", Operation::Write, ResourceKind::Topic, "orders");
    cluster.image.replay(&MetadataRecord::RuleAdded(rule));
    cluster.run(attach("billing", "orders")).unwrap();
}

#[test]
fn a_fifo_queue_has_partitions_only_from_its_start_and_with_deduplication_by_group() {
    let fifo = |by_group| {
        sqs("jobs.fifo", |queue| {
            queue.is_fifo = true;
            queue.deduplicates_by_group = by_group;
            queue.initial_partitions = Some(2);
        })
    };
    let mut cluster = cluster_after([]);
    cluster.refuses(fifo(false), "DeduplicationScope");
    cluster.run(fifo(true)).unwrap();
    cluster.refuses(grow("jobs.fifo"), "would lose their order");
    let mut next = SqsQueue::clone(cluster.image.sqs_queue("jobs.fifo").unwrap());
    next.version += 1;
    next.deduplicates_by_group = false;
    cluster.refuses(Command::Sqs(SqsCommand::Replace(next.into())), "DeduplicationScope");
}

#[test]
fn both_protocols_lose_a_shared_queue_together() {
    let by_amqp = || [queue("jobs"), share_with_sqs("jobs")];
    let by_sqs = |is_adopted| [sqs("jobs", |queue| queue.is_adopted = is_adopted), queue("jobs")];
    for is_adopted in [false, true] {
        let existing = || Vec::from_iter(is_adopted.then(|| topic("jobs", 2)));
        let left = [usize::from(is_adopted), 0, 0];
        for commands in [by_amqp(), by_sqs(is_adopted)] {
            let mut cluster = cluster_after(existing().into_iter().chain(commands));
            assert_eq!(counts(&cluster), [1, 1, 1]);
            cluster.delete_queues();
            assert_eq!(counts(&cluster), left);
        }
        let mut cluster = cluster_after(existing().into_iter().chain(by_sqs(is_adopted)));
        cluster.run(Command::Sqs(SqsCommand::Delete(cluster.image.sqs_queue("jobs").unwrap().topic))).unwrap();
        assert_eq!(counts(&cluster), left);
    }
}

#[test]
fn only_the_protocol_that_has_defined_a_queue_decides_about_its_settings() {
    let mut cluster = cluster_after([sqs("jobs", |_| ()), with("brief", [("x-expires", Value::I32(1))])]);
    cluster.refuses(with("jobs", [("x-message-ttl", Value::I32(1))]), "remove 'x-message-ttl'");
    cluster.refuses(share_with_sqs("brief"), "is deleted when");
    cluster.run(queue("jobs")).unwrap();
    cluster.run(policy("all", 0, "expires", 1)).unwrap();
    assert_eq!(cluster.image.topology().queue("/", "jobs").unwrap().options.expires_ms, None);

    let mut cluster = cluster_after([queue("jobs"), share_with_sqs("jobs")]);
    cluster.refuses(policy("all", 0, "expires", 1), "although SQS's clients use it");
}

#[test]
fn the_records_of_an_attached_queue_also_need_the_rules_of_its_topic() {
    let mut image = cluster_after([topic("orders", 1), attach("billing", "orders")]).image;
    let mut may_after = |operation, name| {
        image.replay(&MetadataRecord::RuleAdded(AccessRule::allow("app", operation, ResourceKind::Topic, name)));
        [Operation::Describe, Operation::Read, Operation::Write].map(|operation| {
            let over_sqs = image.allows("app", None, &Access::topic(operation, "billing"));
            assert_eq!(image.allows("app", None, &Access::within(operation, Thing::Queue, "/", "billing")), over_sqs);
            over_sqs
        })
    };
    assert_eq!(may_after(Operation::All, "billing"), [true, false, false]);
    assert_eq!(may_after(Operation::Read, "orders"), [true, true, false]);
    assert_eq!(may_after(Operation::Write, "orders"), [true, true, true]);
}

#[test]
fn shared_queues_have_the_bytes_of_level_25() {
    let cluster = cluster_after([
        topic("orders", 1),
        attach("billing", "orders"),
        sqs("jobs", |queue| queue.initial_partitions = Some(2)),
        queue("jobs"),
    ]);
    let image = cluster.image.to_bytes();
    cluster.check_formats(image, ("level25/sharing", include_str!("fixtures/level25/sharing.hex")));
}
