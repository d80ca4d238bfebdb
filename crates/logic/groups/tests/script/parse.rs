//! Parses the lines of a script into commands.

use bytes::Bytes;
use highwater_groups::consumer::command::{
    CommitOffsets, ConsumerChanges, ConsumerHeartbeat, GroupState, Identity, JoinGroup, Leaver, NewOffset, SeekOffsets,
    SyncGroup,
};
use highwater_groups::consumer::{
    Client, ClientHost, ClientId, Command, GenerationId, GroupId, InstanceId, MemberId, Protocol, ProtocolName,
    ProtocolType, ServerAssignor, consumer_protocol,
};
use highwater_types::{LeaderEpoch, Offset, PartitionId, TopicId, TopicPartition};

/// The words of a command: at most one name, and `key=value` pairs. A word that begins with `+` is a switch.
pub(crate) struct Words {
    name: Option<String>,
    pairs: Vec<(String, String)>,
}

impl Words {
    pub(crate) fn new(words: &str) -> Self {
        let (mut name, mut pairs) = (None, Vec::new());
        for word in words.split_whitespace() {
            match (word.split_once('='), word.strip_prefix('+')) {
                (_, Some(switch)) => pairs.push((switch.to_owned(), String::new())),
                (Some((key, value)), _) => pairs.push((key.to_owned(), value.to_owned())),
                (None, None) => name = Some(word.to_owned()),
            }
        }
        Self { name, pairs }
    }

    pub(crate) fn name(&self) -> String {
        self.name.clone().unwrap()
    }

    pub(crate) fn number(&mut self, key: &str) -> Option<u32> {
        self.take(key).map(|text| text.parse().unwrap())
    }

    fn take(&mut self, key: &str) -> Option<String> {
        let at = self.pairs.iter().position(|(found, _)| found == key)?;
        Some(self.pairs.remove(at).1)
    }

    fn group(&self) -> GroupId {
        GroupId::new(&self.name()).unwrap()
    }

    fn member(&mut self) -> Option<MemberId> {
        self.take("member").map(|text| member(&text))
    }

    fn instance(&mut self) -> Option<InstanceId> {
        self.take("instance").map(|text| InstanceId::new(&text).unwrap())
    }

    fn identity(&mut self) -> Option<Identity> {
        let (member, instance, generation) = (self.member(), self.instance(), self.number("generation"));
        let generation = GenerationId::new(generation.unwrap_or(1).try_into().unwrap());
        member.map(|member| Identity { member, instance, generation })
    }

    fn client(&mut self) -> Client {
        Client {
            id: ClientId::new(&self.take("client").unwrap_or_default()).unwrap(),
            host: ClientHost::new("10.0.0.1").unwrap(),
        }
    }

    fn list(&mut self, key: &str) -> Option<Vec<String>> {
        self.take(key).map(|text| text.split_terminator(',').map(str::to_owned).collect())
    }

    fn partitions(&mut self, key: &str) -> Option<Vec<TopicPartition>> {
        self.list(key).map(|texts| texts.iter().map(|text| partition(text)).collect())
    }

    /// Parses the remaining pairs as offsets by partition: `orders-0=10@3:text`.
    fn offsets(&mut self) -> Vec<(TopicPartition, NewOffset)> {
        std::mem::take(&mut self.pairs).iter().map(|(at, value)| (partition(at), new_offset(value))).collect()
    }
}

/// Returns the id of `a#1`, which was created with the nonce 1.
fn member(text: &str) -> MemberId {
    match text.split_once('#') {
        Some((name, nonce)) => MemberId::fresh(name, nonce.parse().unwrap()),
        None => MemberId::new(text).unwrap(),
    }
}

/// Returns the id of a topic, which is derived from its name.
pub(crate) fn topic(name: &str) -> TopicId {
    let mut bytes = [b'.'; 16];
    bytes.iter_mut().zip(name.bytes()).for_each(|(place, byte)| *place = byte);
    TopicId::from_bytes(bytes)
}

fn partition(text: &str) -> TopicPartition {
    let (name, number) = text.rsplit_once('-').unwrap();
    TopicPartition { topic: topic(name), partition: PartitionId::new(number.parse().unwrap()) }
}

fn new_offset(text: &str) -> NewOffset {
    let (rest, metadata) = text.split_once(':').unwrap_or((text, ""));
    let (offset, epoch) = rest.split_once('@').map_or((rest, None), |(offset, epoch)| (offset, Some(epoch)));
    NewOffset {
        offset: Offset::new(offset.parse().unwrap()).unwrap(),
        leader_epoch: epoch.map(|epoch| LeaderEpoch::new(epoch.parse().unwrap())),
        // `long*5000` stands for a text of 5000 bytes.
        metadata: metadata
            .strip_prefix("long*")
            .map_or(metadata.to_owned(), |count| "x".repeat(count.parse().unwrap())),
    }
}

fn protocols(text: &str) -> Vec<Protocol> {
    let protocol = |text: &str| {
        let (name, metadata) = text.split_once(':').unwrap_or((text, ""));
        Protocol { name: ProtocolName::new(name).unwrap(), metadata: Bytes::copy_from_slice(metadata.as_bytes()) }
    };
    text.split(',').map(protocol).collect()
}

fn join(words: &mut Words) -> JoinGroup {
    let is_session = words.take("session").is_some();
    let mut protocols = protocols(&words.take("protocols").unwrap_or_else(|| "range".to_owned()));
    if let Some(topic) = words.take("topics") {
        protocols[0].metadata = metadata(topic, &words.partitions("owned").unwrap_or_default());
    }
    JoinGroup {
        group: words.group(),
        member: words.member(),
        instance: words.instance(),
        client: words.client(),
        session_timeout_ms: words.number("session_ms").unwrap_or(10_000),
        rebalance_timeout_ms: words.number("rebalance_ms").unwrap_or(20_000),
        protocol_type: match words.take("type") {
            Some(text) => ProtocolType::new(&text).unwrap(),
            None if is_session => ProtocolType::session(),
            None => ProtocolType::new("consumer").unwrap(),
        },
        protocols,
        subscription: words.take("reads").map(|text| text.split(',').map(topic).collect()),
        owned: words.partitions("owned").unwrap_or_default(),
        needs_known_id: words.take("handshake").is_some(),
        can_skip_assignment: words.take("skip").is_some(),
    }
}

/// Returns the metadata of a Kafka consumer in version 1, which lists its partitions as an assignment does.
fn metadata(topic: String, owned: &[TopicPartition]) -> Bytes {
    let topics = consumer_protocol::write_subscription(std::slice::from_ref(&topic));
    let owned = owned.iter().map(|at| at.partition.get().cast_signed()).collect();
    let owned = consumer_protocol::write_assignment(&[(topic, owned)].into());
    [&[0, 1], &topics[2..], &owned[2..owned.len() - 4]].concat().into()
}

/// Parses a heartbeat of the consumer protocol. Without an epoch, the member joins.
fn beat(words: &mut Words) -> ConsumerHeartbeat {
    let epoch = words.take("epoch").map_or(0, |epoch| epoch.parse().unwrap());
    ConsumerHeartbeat {
        group: words.group(),
        member: words.member(),
        instance: words.instance(),
        epoch: GenerationId::new(epoch),
        client: words.client(),
        session_timeout_ms: 10_000,
        interval_ms: 5_000,
        changes: ConsumerChanges {
            rebalance_timeout_ms: words.number("rebalance_ms").or((epoch == 0).then_some(20_000)),
            topics: words.list("topics"),
            pattern: words.take("pattern"),
            matched: words.list("matched").iter().flatten().map(|name| topic(name)).collect(),
            assignor: words.take("assignor").and_then(|name| ServerAssignor::from_name(&name)),
            rack: None,
            owned: words.partitions("owned").or((epoch == 0).then(Vec::new)),
        },
    }
}

fn sync(words: &mut Words) -> SyncGroup {
    let (group, by) = (words.group(), words.identity().unwrap());
    let given = |(id, value): &(String, String)| (member(id), Bytes::copy_from_slice(value.as_bytes()));
    SyncGroup {
        group,
        by,
        protocol_type: None,
        protocol: words.take("protocol").map(|text| ProtocolName::new(&text).unwrap()),
        assignments: std::mem::take(&mut words.pairs).iter().map(given).collect(),
    }
}

pub(crate) fn command(verb: &str, words: &mut Words) -> Command {
    match verb {
        "join" => Command::Join(join(words)),
        "beat" => Command::ConsumerHeartbeat(beat(words)),
        "sync" => Command::Sync(sync(words)),
        "heartbeat" => Command::Heartbeat { group: words.group(), by: words.identity().unwrap() },
        "leave" => {
            let group = words.group();
            let mut members = Vec::new();
            while words.pairs.iter().any(|(key, _)| key == "member" || key == "instance") {
                members.push(Leaver { member: words.member(), instance: words.instance() });
            }
            Command::Leave { group, members }
        }
        "commit" => {
            let (group, by) = (words.group(), words.identity());
            let retention_ms = words.number("retention_ms").map(u64::from);
            let is_beginning = words.take("begin").is_some();
            Command::CommitOffsets(CommitOffsets { group, by, retention_ms, offsets: words.offsets(), is_beginning })
        }
        "fetch" => Command::FetchOffsets { group: words.group(), partitions: words.partitions("partitions") },
        "describe" => Command::DescribeGroup { group: words.group() },
        "list" => {
            let states = words.take("states").unwrap_or_default();
            let states = states.split(',').filter(|text| !text.is_empty());
            Command::ListGroups { states: states.map(|text| GroupState::from_name(text).unwrap()).collect() }
        }
        "delete" => Command::DeleteGroup { group: words.group() },
        "delete-offsets" => {
            Command::DeleteOffsets { group: words.group(), partitions: words.partitions("partitions").unwrap() }
        }
        "seek" => {
            let (group, is_forced) = (words.group(), words.take("force").is_some());
            let offsets = words.offsets().into_iter().map(|(at, new)| (at, new.offset)).collect();
            Command::SeekOffsets(SeekOffsets { group, offsets, is_forced })
        }
        "topic-deleted" => Command::TopicDeleted { topic: topic(&words.name()) },
        "topic-grown" => Command::TopicGrown { topic: topic(&words.name()) },
        "fence" => Command::FenceMember { group: words.group(), member: words.member().unwrap() },
        _ => panic!("no such command: {verb}"),
    }
}
