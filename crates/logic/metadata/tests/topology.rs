//! Named queues with their topics and nodes, and the encodings of feature level 9.

use highwater_metadata::{
    AlterTopic, Command, Context, CreateTopic, MetadataImage, MetadataRecord, Reply, decide, queue_names, record,
};
use highwater_routing::table::{Table, Value};
use highwater_routing::topology::{
    Binding, ConnectionId, DeclareExchange, DeclareQueue, Destination, QueueId, Request,
};
use highwater_types::{ClusterId, FeatureLevel, LogIndex, NodeId, Timestamp, TopicId, TopicName};

use crate::formats::{check_bytes, check_list, registration};

/// Three nodes, with everything that was decided since they formed a cluster.
#[derive(Default)]
pub(super) struct Cluster {
    pub(super) image: MetadataImage,
    pub(super) policy: highwater_metadata::Policy,
    pub(super) user: Option<highwater_types::UserName>,
    pub(super) commands: Vec<Command>,
    pub(super) replies: Vec<Reply>,
    pub(super) records: Vec<MetadataRecord>,
}

impl Cluster {
    pub(super) fn at(feature_level: FeatureLevel) -> Self {
        let (mut new, nodes) = (Self::default(), (1..=3).map(registration).collect());
        new.run(Command::FormCluster { cluster: ClusterId::from_bytes([1; 16]), nodes, feature_level }).unwrap();
        Self { image: new.image, ..Self::default() }
    }

    fn after(commands: impl IntoIterator<Item = Command>) -> Self {
        let mut cluster = Self::at(FeatureLevel::NINE);
        commands.into_iter().for_each(|command| cluster.run(command).unwrap());
        cluster
    }

    pub(super) fn run(&mut self, command: Command) -> Result<(), String> {
        let index = self.image.revision().map_or(LogIndex::new(1), LogIndex::next);
        let (policy, levels) = (self.policy, Default::default());
        let topic_id = TopicId::from_bytes([index.get() as u8; 16]);
        let context = Context {
            now: Timestamp::from_ms(0),
            topic_id,
            seed: 0,
            policy,
            levels,
            disks: Default::default(),
            user: self.user.clone(),
        };
        let decision = decide(&self.image, &command, &context).map_err(|error| error.to_string())?;
        self.image.replay_entry(index, &decision.records);
        assert_eq!(MetadataImage::from_bytes(&self.image.to_bytes()).as_ref(), Ok(&self.image));
        self.commands.push(command);
        self.records.extend(decision.records);
        self.replies.push(decision.reply.clone());
        match decision.reply {
            Reply::Refused(refusal) => Err(refusal.text),
            Reply::Outdated => Err("outdated".to_owned()),
            _ => Ok(()),
        }
    }

    #[track_caller]
    pub(super) fn refuses(&mut self, command: Command, words: &str) {
        let text = self.run(command).unwrap_err();
        assert!(text.contains(words), "{text}");
    }

    /// Checks a fixture with an image, all records, and each command.
    pub(super) fn check_formats(self, image: bytes::Bytes, fixture: (&str, &str)) {
        let records = record::encode(&self.records);
        assert_eq!(record::decode(&records), Ok(self.records));
        let mut parts = vec![image, records];
        for command in self.commands {
            parts.push(command.to_bytes());
            assert_eq!(Command::from_bytes(&command.to_bytes()), Ok(command));
        }
        check_list(fixture, &parts, Clone::clone, |bytes| Ok(bytes.to_vec().into()));
    }

    pub(super) fn delete_queues(&mut self) {
        let ids = self.image.topology().queues().map(|queue| queue.id).collect();
        self.run(Command::Topology(Request::DeleteQueues { ids })).unwrap();
    }

    pub(super) fn settings(&self, topic: &str) -> String {
        let settings = self.image.topic(&topic.parse().unwrap()).unwrap().settings.overrides();
        settings.map(|(setting, value)| format!("{setting}={value}")).collect::<Vec<_>>().join(" ")
    }

    /// Returns the numbers of topics, of queues, and of the bindings of `/`.
    fn counts(&self) -> [usize; 3] {
        [self.image.topics().len(), self.image.topology().queues().count(), self.image.topology().bindings("/").count()]
    }
}

pub(super) fn declare(vhost: &str, declare: DeclareQueue, may_adopt: bool) -> Command {
    let by = ConnectionId { node: NodeId::new(2), incarnation: 7, number: 8 };
    let queue = declare.into_queue(vhost, QueueId::from_bytes([0xEE; 16]), by).unwrap().into();
    Command::Topology(Request::DeclareQueue { queue, may_adopt })
}

pub(super) fn durable(name: &str) -> DeclareQueue {
    DeclareQueue { name: name.into(), is_durable: true, ..Default::default() }
}

pub(super) fn queue(name: &str) -> Command {
    declare("/", durable(name), true)
}

pub(super) fn of_type(kind: &str, name: &str, mut arguments: Table) -> Command {
    arguments.insert("x-queue-type", kind.into());
    declare("/", DeclareQueue { arguments, ..durable(name) }, true)
}

pub(super) fn topic(name: &str, partitions: u32) -> Command {
    let name = name.parse().unwrap();
    Command::CreateTopic(CreateTopic { name, partitions, replicas: 0, settings: Vec::new(), is_validate_only: false })
}

pub(super) fn grow(name: &str) -> Command {
    Command::AlterTopic(AlterTopic {
        name: name.parse().unwrap(),
        set: Vec::new(),
        unset: Vec::new(),
        partitions: Some(5),
    })
}

fn bind(to: fn(String) -> Destination, name: &str, is_bound: bool) -> Command {
    let arguments = Table::from([("a", Value::I32(1))]);
    let binding = Binding {
        source: "amq.topic".into(),
        destination: to(name.into()),
        key: "#".into(),
        arguments,
        creator: Default::default(),
    };
    Command::Topology(Request::SetBinding { vhost: "/".into(), binding, is_bound })
}

fn a_day() -> Table {
    Table::from([("x-max-age", Value::from("1D")), ("x-max-length-bytes", Value::I32(5_000))])
}

#[test]
fn a_durable_queue_comes_and_goes_with_its_topic() {
    Cluster::at(FeatureLevel::EIGHT).refuses(queue("jobs"), "level 9");
    let mut cluster = Cluster::after([queue("jobs"), queue("jobs"), of_type("stream", "events", a_day())]);
    assert!(cluster.settings("jobs").ends_with("retention.ms=-1 retention.queues=ack:amqp segment.bytes=16777216"));
    assert!(cluster.settings("events").ends_with("retention.bytes=5000 retention.ms=86400000"));
    cluster.refuses(grow("jobs"), "more than one partition needs feature level 25");
    cluster.run(grow("events")).unwrap();
    cluster.delete_queues();
    assert_eq!(cluster.counts(), [0, 0, 0]);
}

#[test]
fn an_adopted_topic_is_neither_changed_nor_deleted() {
    let mut cluster = Cluster::after([topic("one", 1), topic("three", 3)]);
    cluster.refuses(declare("/", durable("one"), false), "no permission");
    cluster.refuses(queue("three"), "more than one partition needs feature level 25");
    cluster.refuses(of_type("stream", "three", a_day()), "keeps its settings");
    cluster.run(queue("one")).unwrap();
    cluster.run(of_type("stream", "three", Table::default())).unwrap();
    cluster.delete_queues();
    assert_eq!((cluster.counts(), cluster.settings("one")), ([2, 0, 0], String::new()));
}

#[test]
fn a_deleted_topic_takes_its_queue_and_bindings_along() {
    let mut cluster =
        Cluster::after([queue("jobs"), bind(Destination::Queue, "jobs", true), bind(Destination::Topic, "jobs", true)]);
    assert_eq!(cluster.counts(), [1, 1, 2]);
    cluster.run(Command::DeleteTopic { name: "jobs".parse().unwrap() }).unwrap();
    assert_eq!(cluster.counts(), [0, 0, 0]);
    cluster.run(topic("__groups", 1)).unwrap();
    for name in ["jobs", "__groups", "no name"] {
        cluster.refuses(bind(Destination::Topic, name, true), "no topic");
    }
}

#[test]
fn a_deleted_virtual_host_takes_only_its_own_topics_along() {
    let create = Command::Topology(Request::CreateVhost("shop".into()));
    let [own, adopted] = ["jobs", "old"].map(|name| declare("shop", durable(name), true));
    let mut cluster = Cluster::after([create, topic("amq.shop.old", 1), queue("jobs"), own, adopted]);
    assert_eq!(cluster.counts(), [3, 3, 0]);
    cluster.run(Command::Topology(Request::DeleteVhost("shop".into()))).unwrap();
    assert_eq!(cluster.counts(), [2, 1, 0]);
    cluster.refuses(Command::Topology(Request::DeleteVhost("/".into())), "cannot be deleted");
}

#[test]
fn a_fenced_node_has_no_queues() {
    let (transient, fence) =
        (declare("/", DeclareQueue::default(), false), |node| Command::FenceNode { node: NodeId::new(node) });
    let mut cluster = Cluster::after([transient.clone(), fence(1)]);
    assert_eq!(cluster.counts(), [0, 1, 0]);
    cluster.run(fence(2)).unwrap();
    assert_eq!(cluster.counts(), [0, 0, 0]);
    cluster.refuses(transient, "no heartbeats from node 2");
}

#[test]
fn every_queue_has_a_topic_name_of_its_own() {
    assert_eq!(queue_names::of_queue("/", "orders:paid"), "orders_paid-95bc01ec1ffa4530");
    let (long, longer) = ("a".repeat(250), "a".repeat(255));
    let names = ["/", "a", "a.a", "a:a", "a_a", "é", ".", "..", "__groups", "::highwater", &long, &longer];
    let mut seen = std::collections::BTreeSet::new();
    for (vhost, name) in names.into_iter().flat_map(|vhost| names.map(|name| (vhost, name))) {
        let topic = TopicName::new(&queue_names::of_queue(vhost, name)).unwrap();
        assert!(!highwater_metadata::is_internal(&topic) && seen.insert(topic), "{vhost} {name}");
    }
    Cluster::after([queue("a:a")]).refuses(queue(&queue_names::of_queue("/", "a:a")), "belongs to another queue");
}

#[test]
fn creations_are_listed_only_while_nothing_else_changes() {
    let mut cluster = Cluster::after([queue("a")]);
    let seen = cluster.image.revision();
    let listed =
        |image: &MetadataImage| Some(image.only_created_since(seen)?.map(|it| it.name.as_str()).collect::<String>());
    [queue("b"), topic("c", 2)].into_iter().for_each(|command| cluster.run(command).unwrap());
    assert_eq!(listed(&cluster.image).as_deref(), Some("bc"));
    assert_eq!(listed(&MetadataImage::from_bytes(&cluster.image.to_bytes()).unwrap()), None);
    [grow("c"), queue("d")].into_iter().for_each(|command| cluster.run(command).unwrap());
    assert_eq!(listed(&cluster.image), None);
}

#[test]
fn definitions_have_the_bytes_of_level_9() {
    let numbers =
        ["x-message-ttl", "x-expires", "x-max-length", "x-max-length-bytes", "x-max-priority"].into_iter().zip(1..);
    let mut arguments: Table = numbers.map(|(name, number)| (name.to_owned(), Value::I32(number))).collect();
    for (name, text) in
        [("x-overflow", "reject-publish"), ("x-dead-letter-exchange", ""), ("x-dead-letter-routing-key", "k")]
    {
        arguments.insert(name, text.into());
    }
    arguments.insert("x-single-active-consumer", Value::Bool(true));
    let delayed = DeclareExchange {
        name: "x".into(),
        kind: "x-delayed-message".into(),
        is_passive: false,
        is_durable: true,
        is_auto_delete: true,
        is_internal: true,
        arguments: Table::from([("x-delayed-type", Value::from("topic"))]),
    };
    let mut cluster = Cluster::after([
        topic("old", 1),
        of_type("quorum", "old", Table::default()),
        Command::Topology(Request::CreateVhost("shop".into())),
        declare("shop", DeclareQueue { is_exclusive: true, is_auto_delete: true, arguments, ..durable("own") }, false),
        Command::Topology(Request::DeclareExchange {
            vhost: "/".into(),
            exchange: delayed.into_exchange("/").unwrap(),
        }),
        bind(Destination::Queue, "old", true),
        bind(Destination::Topic, "old", true),
        bind(Destination::Exchange, "x", true),
    ]);
    let image = cluster.image.clone();
    cluster.refuses(bind(Destination::Queue, "none", true), "no queue");
    cluster.run(bind(Destination::Topic, "old", false)).unwrap();
    cluster
        .run(Command::Topology(Request::DeleteExchange { vhost: "/".into(), name: "x".into(), if_unused: true }))
        .unwrap();
    cluster.delete_queues();
    cluster.run(Command::Topology(Request::DeleteVhost("shop".into()))).unwrap();

    macro_rules! fixture {
        ($name:literal) => {
            (concat!("level9/", $name), include_str!(concat!("fixtures/level9/", $name, ".hex")))
        };
    }
    check_bytes(fixture!("image"), image.clone(), &image.to_bytes(), MetadataImage::from_bytes);
    check_bytes(fixture!("records"), cluster.records.clone(), &record::encode(&cluster.records), record::decode);
    check_list(fixture!("commands"), &cluster.commands, Command::to_bytes, Command::from_bytes);
    check_list(fixture!("replies"), &cluster.replies, Reply::to_bytes, Reply::from_bytes);
}
