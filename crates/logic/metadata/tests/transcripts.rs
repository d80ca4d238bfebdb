//! Golden transcripts: each file in `tests/scripts` holds commands, each followed by the resulting records and the
//! reply, or by the refusal. The records are encoded and decoded before they are replayed.
//!
//! A line that starts with `>` is a command, the lines below it are its result, and `#` starts a comment. After an
//! intended change, run with `HIGHWATER_UPDATE_SCRIPTS=1` and review the difference before you commit it.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use highwater_golden::script::replay_all;
use highwater_metadata::{
    AccessKey, AlterTopic, Command, Context, CreateTopic, GroupConfigChange, JoinNode, MetadataImage, NodeRegistration,
    NodeState, OnNodes, PlanLimits, Policy, QuotaChange, Reply, SetUserMode, Setting, Token, Topic, User, Verifier,
    Webhook, decide, next_steps, record,
};
use highwater_types::{
    AccessRule, ClusterId, FeatureLevel, LogIndex, NodeId, NodeUuid, Operation, PartitionId, QuotaEntity, QuotaKind,
    ResourceKind, Timestamp, TopicId, TopicName, TopicPartition,
};
use uuid::Uuid;

/// A controller without a log: one image, and the number of decisions.
#[derive(Default)]
struct Controller {
    image: MetadataImage,
    steps: u64,
    policy: Policy,
    levels: BTreeMap<NodeId, FeatureLevel>,
}

impl Controller {
    /// Runs one line and returns its result as lines of text.
    fn run(&mut self, line: &str) -> String {
        let (verb, words) = line.split_once(' ').unwrap_or((line, ""));
        match verb {
            "image" => self.describe(),
            "restart" => {
                let image = MetadataImage::from_bytes(&self.image.to_bytes()).unwrap();
                assert_eq!(image, self.image);
                self.image = image;
                "the image is the same after a restart from its snapshot\n".to_owned()
            }
            "room-per-node" => {
                self.policy.replicas_per_node_max = words.parse().unwrap();
                String::new()
            }
            "says" => {
                let mut words = Words::new(words);
                self.levels.insert(words.node("node"), words.level());
                String::new()
            }
            "on" => self.decide(&parse_on_nodes(&self.image, words)),
            "plan" => {
                let steps =
                    next_steps(&self.image, &Default::default(), &self.policy, &PlanLimits::NONE, &Default::default());
                steps.iter().map(|step| self.decide(&step.command)).collect()
            }
            _ => self.decide(&parse(&self.image, verb, words)),
        }
    }

    fn decide(&mut self, command: &Command) -> String {
        assert_eq!(Command::from_bytes(&command.to_bytes()).as_ref(), Ok(command));
        self.steps += 1;
        let context = Context {
            user: None,
            now: Timestamp::from_ms(i64::try_from(self.steps).unwrap() * 1_000),
            topic_id: TopicId::new(Uuid::from_u128(u128::from(self.steps))),
            seed: self.steps,
            policy: self.policy,
            levels: self.levels.clone(),
            disks: Default::default(),
        };
        let decision = match decide(&self.image, command, &context) {
            Ok(decision) => decision,
            Err(refused) => return format!("refused {}: {refused}\n", refused.code()),
        };
        let mut text = String::new();
        let records = record::decode(&record::encode(&decision.records)).unwrap();
        assert_eq!(records, decision.records);
        records.iter().for_each(|record| writeln!(text, "record {record}").unwrap());
        self.image.replay_entry(LogIndex::new(self.steps), &records);
        match decision.reply {
            Reply::Done => text.push_str("reply done\n"),
            Reply::Topic(topic) => writeln!(text, "reply {}", describe(&topic)).unwrap(),
            Reply::ProducerIds { first, count } => writeln!(text, "reply producer-ids {first} x {count}").unwrap(),
            Reply::Node { node } => writeln!(text, "reply node {node}").unwrap(),
            Reply::Queue { .. } | Reply::Refused(_) | Reply::Outdated => panic!("no script declares anything"),
        }
        text
    }

    fn describe(&self) -> String {
        let mut text = format!("revision {}\n", self.image.revision().unwrap());
        if self.image.feature_level() > FeatureLevel::ZERO {
            writeln!(text, "feature level {}", self.image.feature_level()).unwrap();
        }
        for member in self.image.members() {
            write!(text, "node {} at {}", member.node(), member.registration.address).unwrap();
            if member.state != NodeState::Active {
                write!(text, " {}", member.state).unwrap();
            }
            if let Some(successor) = member.successor {
                write!(text, " in favour of {successor}").unwrap();
            }
            text.push_str(if member.is_fenced { " fenced\n" } else { "\n" });
        }
        for (node, _) in self.image.removed() {
            writeln!(text, "removed node {node}").unwrap();
        }
        for topic in self.image.topics() {
            writeln!(text, "{}", describe(topic)).unwrap();
        }
        writeln!(text, "next producer id {}", self.image.producer_id_next()).unwrap();
        text
    }
}

fn describe(topic: &Topic) -> String {
    let mut text = format!("topic {} {} x{}", topic.name, topic.id, topic.replicas);
    for (number, assignment) in topic.numbered_partitions() {
        write!(text, " {number}@{assignment}").unwrap();
    }
    for setting in Setting::ALL.iter().filter(|setting| !topic.settings.is_default(**setting)) {
        write!(text, " {setting}={}", topic.settings.get(*setting)).unwrap();
    }
    text
}

/// The words of a command: at most one name, and `key=value` pairs.
struct Words {
    name: Option<String>,
    pairs: Vec<(String, String)>,
}

impl Words {
    fn new(words: &str) -> Self {
        let (mut name, mut pairs) = (None, Vec::new());
        for word in words.split_whitespace() {
            match word.split_once('=') {
                Some((key, value)) => pairs.push((key.to_owned(), value.to_owned())),
                None => name = Some(word.to_owned()),
            }
        }
        Self { name, pairs }
    }

    fn name(&self) -> TopicName {
        TopicName::new(self.name.as_deref().unwrap()).unwrap()
    }

    fn take(&mut self, key: &str) -> Option<String> {
        let at = self.pairs.iter().position(|(found, _)| found == key)?;
        Some(self.pairs.remove(at).1)
    }

    fn number(&mut self, key: &str) -> Option<u32> {
        self.take(key).map(|text| text.parse().unwrap())
    }

    fn level(&mut self) -> FeatureLevel {
        FeatureLevel::new(self.number("level").unwrap_or(0))
    }

    fn node(&mut self, key: &str) -> NodeId {
        NodeId::new(self.number(key).unwrap().into())
    }

    /// Returns the partition `partition=N` of the named topic.
    fn partition(&mut self, image: &MetadataImage) -> TopicPartition {
        let topic = image.topic(&self.name()).map_or(TopicId::new(Uuid::from_u128(0xDEAD)), |topic| topic.id);
        TopicPartition { topic, partition: PartitionId::new(self.number("partition").unwrap()) }
    }

    /// Returns the rule `USER read=TOPIC`, or `USER alter=` about the cluster.
    fn rule(&mut self, is_denied: bool) -> AccessRule {
        let host = self.take("host").unwrap_or_else(|| "*".to_owned());
        let (operation, name) = self.pairs.remove(0);
        let resource = if name.is_empty() { ResourceKind::Cluster } else { ResourceKind::Topic };
        let prefix = name.strip_suffix('*').filter(|prefix| !prefix.is_empty()).map(str::to_owned);
        AccessRule {
            user: self.name.clone().unwrap(),
            resource,
            is_prefix: prefix.is_some(),
            name: if name.is_empty() { "kafka-cluster".to_owned() } else { prefix.unwrap_or(name) },
            operation: Operation::from_name(&operation).unwrap(),
            host,
            is_denied,
        }
    }

    fn registration(&mut self, number: u32) -> NodeRegistration {
        let uuid = self.take("uuid").map_or(u128::from(number) + 0xA0, |text| text.parse().unwrap());
        let port = self.number("port").unwrap_or(7_400 + number * 10);
        NodeRegistration {
            address: format!("127.0.0.1:{port}"),
            peer_address: format!("127.0.0.1:{}", port + 1),
            rack: self.take("rack").unwrap_or_default(),
            kafka_address: self.take("kafka").unwrap_or_default(),
            grpc_listeners: self.take("outside").map(|address| ("outside".to_owned(), address)).into_iter().collect(),
            ..NodeRegistration::new(NodeId::new(number.into()), NodeUuid::new(Uuid::from_u128(uuid)))
        }
    }
}

/// Parses `verb name? key=value...`. In commands about topics, unknown keys are settings.
fn parse(image: &MetadataImage, verb: &str, words: &str) -> Command {
    let mut words = Words::new(words);
    match verb {
        "form-cluster" => {
            let nodes = (1..=words.number("nodes").unwrap_or(1)).map(|number| words.registration(number)).collect();
            let feature_level = words.level();
            Command::FormCluster { cluster: ClusterId::new(Uuid::from_u128(0xC1)), nodes, feature_level }
        }
        "create-topic" => Command::CreateTopic(CreateTopic {
            name: words.name(),
            partitions: words.number("partitions").unwrap_or(0),
            replicas: words.number("replicas").unwrap_or(0),
            is_validate_only: words.take("validate-only").is_some(),
            settings: words.pairs,
        }),
        "delete-topic" => Command::DeleteTopic { name: words.name() },
        "alter-topic" => Command::AlterTopic(AlterTopic {
            name: words.name(),
            partitions: words.number("partitions"),
            unset: words.take("unset").into_iter().collect(),
            set: words.pairs,
        }),
        "set-replicas" => Command::SetReplicas { name: words.name(), replicas: words.number("replicas").unwrap() },
        "allocate-producer-ids" => Command::AllocateProducerIds { count: words.number("count").unwrap() },
        "set-user" => set_user(words),
        "allow" => Command::AddRules { rules: vec![words.rule(false)] },
        "deny" => Command::AddRules { rules: vec![words.rule(true)] },
        "remove-rule" => Command::RemoveRules { rules: vec![words.rule(false)] },
        "set-roles" => {
            let roles = words.take("roles").unwrap_or_default();
            let roles = roles.split(',').filter(|role| !role.is_empty()).map(str::to_owned).collect();
            Command::SetRoles { name: words.name.unwrap(), roles }
        }
        "create-access-key" => Command::CreateAccessKey(AccessKey {
            user: words.take("user").unwrap(),
            id: words.take("id").unwrap(),
            secret: "secret".to_owned(),
            expires_at: words.number("expires").map(|ms| Timestamp::from_ms(ms.into())),
            name: words.name.unwrap(),
        }),
        "remove-access-key" => Command::RemoveAccessKey { name: words.name.unwrap() },
        "create-token" => {
            let expires_at = words.number("expires").map(|ms| Timestamp::from_ms(ms.into()));
            let (name, user) = (words.name.clone().unwrap(), words.take("user").unwrap());
            Command::CreateToken(Token { digest: name.clone().into(), name, user, expires_at })
        }
        "remove-token" => Command::RemoveToken { name: words.name.unwrap() },
        "configure-group" => {
            let change = GroupConfigChange { unset: words.take("unset").into_iter().collect(), set: words.pairs };
            Command::ConfigureGroup { group: words.name.unwrap(), change }
        }
        "set-webhook" => Command::SetWebhook(webhook(words)),
        "rotate-webhook-secret" => {
            Command::RotateWebhookSecret { name: words.name.unwrap(), secret: vec![8; 24].into(), overlap_ms: 1_000 }
        }
        "remove-webhook" => Command::RemoveWebhook { name: words.name.unwrap() },
        "alter-quota" => {
            let mut part = |key| words.take(key).map(|name| if name == "*" { String::new() } else { name });
            let entity = QuotaEntity { user: part("user"), client_id: part("client"), ip: part("ip") };
            let change = |(kind, limit): (String, String)| QuotaChange {
                kind: QuotaKind::from_name(&kind).unwrap(),
                limit: limit.parse().ok(),
            };
            Command::AlterQuota { entity, changes: words.pairs.into_iter().map(change).collect() }
        }
        "remove-user" => Command::RemoveUser { name: words.name.unwrap() },
        "balance" => Command::SetBalancing { is_on: true },
        "raise-feature-level" => Command::RaiseFeatureLevel,
        verb => parse_about_nodes(verb, &mut words).unwrap_or_else(|| parse_about_moves(image, verb, &mut words)),
    }
}

fn set_user(mut words: Words) -> Command {
    let mode = match (words.take("replace"), words.take("first"), words.take("ordinary")) {
        (Some(_), _, _) => SetUserMode::Replace,
        (_, Some(_), _) => SetUserMode::First,
        (_, _, Some(_)) => SetUserMode::CreateOrdinary,
        _ => SetUserMode::Create,
    };
    let (sha256, sha512) = (Verifier { iterations: 4_096, ..Verifier::default() }, Verifier::default());
    let is_admin = words.take("admin").is_some();
    let user = User { name: words.name.unwrap(), password_id: 7, sha256, sha512, is_admin, ..User::default() };
    Command::SetUser { user, mode, node_secret: b"secret".to_vec().into() }
}

fn webhook(mut words: Words) -> Webhook {
    Webhook {
        topic: TopicName::new(&words.take("topic").unwrap()).unwrap(),
        parallel: words.number("parallel").unwrap_or(1),
        headers: words.take("header").map(|name| (name, "secret".to_owned())).into_iter().collect(),
        earlier_secrets: Vec::new(),
        name: words.name.unwrap(),
        group: "hooks".to_owned(),
        url: "https://example.com/".to_owned(),
        secret: vec![7; 24].into(),
        timeout_ms: 1_000,
    }
}

fn parse_about_nodes(verb: &str, words: &mut Words) -> Option<Command> {
    Some(match verb {
        "register-node" => {
            let number = words.number("node").unwrap();
            Command::RegisterNode(words.registration(number))
        }
        "join-node" => {
            let number = words.number("like").unwrap();
            let NodeRegistration { uuid, address, peer_address, rack, .. } = words.registration(number);
            let feature_level = words.level();
            Command::JoinNode(JoinNode { uuid, address, peer_address, rack, feature_level })
        }
        "activate" => Command::SetNodeState { node: words.node("node"), state: NodeState::Active },
        "drain" => Command::SetNodeState { node: words.node("node"), state: NodeState::Draining },
        "decommission" => Command::SetNodeState { node: words.node("node"), state: NodeState::Decommissioning },
        "replace" => Command::ReplaceNode { node: words.node("node"), by: words.node("by") },
        "fence" => Command::FenceNode { node: words.node("node") },
        "unfence" => Command::UnfenceNode { node: words.node("node") },
        "remove" => Command::RemoveNode { node: words.node("node") },
        _ => return None,
    })
}

fn node_list(nodes: &str) -> Vec<NodeId> {
    nodes.split_terminator(',').map(|node| NodeId::new(node.parse().unwrap())).collect()
}

/// Parses the nodes of new partitions, such as `1,2/2,3`, and the command that adds them.
fn parse_on_nodes(image: &MetadataImage, words: &str) -> Command {
    let (nodes, line) = words.split_once(' ').unwrap();
    let (verb, words) = line.split_once(' ').unwrap();
    let nodes = nodes.split('/').map(node_list).collect();
    match parse(image, verb, words) {
        Command::CreateTopic(command) => Command::CreateTopicOn(OnNodes { command, nodes }),
        Command::AlterTopic(command) => Command::AlterTopicOn(OnNodes { command, nodes }),
        _ => panic!("{verb} adds no partitions"),
    }
}

fn parse_about_moves(image: &MetadataImage, verb: &str, words: &mut Words) -> Command {
    let partition = words.partition(image);
    match verb {
        "move" => Command::MoveReplicas { partition, target: node_list(&words.take("to").unwrap()) },
        "resize" => Command::ResizePartition { partition, target: node_list(&words.take("to").unwrap()) },
        "cancel-move" => Command::CancelMove { partition },
        "finish-move" => Command::FinishMove { partition, generation: words.number("generation").unwrap() },
        "prefer" => Command::PreferLeader { partition, node: words.node("node") },
        _ => panic!("no such command: {verb}"),
    }
}

#[test]
fn every_script_runs_as_it_is_written() {
    replay_all(env!("CARGO_MANIFEST_DIR"), "tests/scripts", 4, Controller::default, Controller::run);
}
