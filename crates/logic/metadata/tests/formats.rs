//! The encoding of each format, which must never change: an entry with one record of each kind, and an image. Also
//! checks the data that is refused.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use bytes::Bytes;
use highwater_golden::hex;
use highwater_metadata::{
    AlterTopic, Assignment, Command, CreateTopic, DecodeError, JoinNode, MetadataImage, MetadataRecord,
    NodeRegistration, NodeState, Reply, Setting, SettingValue, Topic, TopicSettings, record,
};
use highwater_types::{
    ClusterId, FeatureLevel, LogIndex, NodeId, NodeUuid, PartitionId, ProducerId, Timestamp, TopicId, TopicName,
    TopicPartition,
};
use uuid::Uuid;

const RECORDS_1: &str = include_str!("fixtures/v1/records.hex");
const IMAGE_1: &str = include_str!("fixtures/v1/image.hex");
const RECORDS: &str = include_str!("fixtures/v2/records.hex");
const IMAGE: &str = include_str!("fixtures/v2/image.hex");
/// Optional fields, which are omitted when they are empty, so that the other fixtures do not contain them.
const LISTENERS: &str = include_str!("fixtures/v2/listeners.hex");
const OPTIONAL: &str = include_str!("fixtures/v2/optional.hex");
/// The commands that nodes send to each other, and the answers.
const COMMANDS: &str = include_str!("fixtures/v1/commands.hex");
const REPLIES: &str = include_str!("fixtures/v1/replies.hex");

fn topic(number: u128, name: &str) -> Topic {
    let mut settings = TopicSettings::default();
    settings.set(Setting::RetentionMs, SettingValue::Unlimited);
    settings.set(Setting::SegmentBytes, SettingValue::Number(64 << 20));
    Topic {
        id: TopicId::new(Uuid::from_u128(number)),
        name: TopicName::new(name).unwrap(),
        created_at: Timestamp::from_ms(1_700_000_000_000),
        replicas: 2,
        partitions: vec![assignment(&[1, 2]), assignment(&[2, 1])],
        settings,
        origin: None,
        mirrored: None,
        wanted_replicas: None,
        creator: None,
    }
}

fn assignment(nodes: &[u64]) -> Assignment {
    Assignment::new(nodes.iter().copied().map(NodeId::new).collect())
}

pub(super) fn registration(number: u64) -> NodeRegistration {
    let uuid = NodeUuid::new(Uuid::from_u128(0xA0 + u128::from(number)));
    NodeRegistration { address: "127.0.0.1:7400".to_owned(), ..NodeRegistration::new(NodeId::new(number), uuid) }
}

fn records_of_format_1() -> Vec<MetadataRecord> {
    let (orders, audit) = (topic(0x11, "orders"), topic(0x22, "audit"));
    let mut settings = TopicSettings::default();
    settings.set(Setting::RetentionBytes, SettingValue::Number(1 << 30));
    vec![
        MetadataRecord::ClusterFormed { cluster: ClusterId::new(Uuid::from_u128(0xC1)) },
        MetadataRecord::NodeRegistered(registration(1)),
        MetadataRecord::TopicCreated(orders.clone()),
        MetadataRecord::TopicCreated(audit.clone()),
        MetadataRecord::TopicConfigured { topic: orders.id, settings },
        MetadataRecord::PartitionsAdded {
            topic: orders.id,
            first: PartitionId::new(2),
            assignments: vec![assignment(&[1])],
        },
        MetadataRecord::TopicDeleted { topic: audit.id },
        MetadataRecord::ProducerIdsReserved { next: ProducerId::new(1_000) },
    ]
}

fn records() -> Vec<MetadataRecord> {
    let node = |number| NodeRegistration {
        peer_address: "127.0.0.1:7401".to_owned(),
        rack: "a-1".to_owned(),
        ..registration(number)
    };
    let orders = TopicId::new(Uuid::from_u128(0x11));
    let partition = TopicPartition { topic: orders, partition: PartitionId::new(1) };
    let moving = Assignment { target: Some(assignment(&[2, 3]).replicas), generation: 5, ..assignment(&[2, 1]) };
    let (second, third, fourth) = (NodeId::new(2), NodeId::new(3), NodeId::new(4));
    let mut records = records_of_format_1();
    records.extend((2..=4).map(|number| MetadataRecord::NodeRegistered(node(number))));
    records.extend([
        MetadataRecord::NodeStateSet { node: second, state: NodeState::Draining, successor: None },
        MetadataRecord::NodeStateSet { node: third, state: NodeState::Decommissioning, successor: Some(second) },
        MetadataRecord::NodeFenced { node: second },
        MetadataRecord::NodeUnfenced { node: second },
        MetadataRecord::NodeFenced { node: third },
        MetadataRecord::NodeRemoved { node: fourth },
        MetadataRecord::PartitionAssigned { partition, assignment: moving },
        MetadataRecord::TopicReplicasSet { topic: orders, replicas: 3 },
        MetadataRecord::BalancingSet { is_on: true },
    ]);
    records
}

fn image(records: &[MetadataRecord]) -> MetadataImage {
    let mut image = MetadataImage::default();
    image.replay_entry(LogIndex::new(7), records);
    image
}

fn commands() -> Vec<Command> {
    let partition = TopicPartition { topic: TopicId::new(Uuid::from_u128(0x11)), partition: PartitionId::new(1) };
    let (uuid, address) = (NodeUuid::new(Uuid::from_u128(0xA7)), "127.0.0.1:7400".to_owned());
    let (peer_address, rack) = ("127.0.0.1:7401".to_owned(), "b".to_owned());
    let (node, by) = (NodeId::new(1), NodeId::new(2));
    let join = JoinNode { uuid, address, peer_address, rack, feature_level: FeatureLevel::ZERO };
    let name = TopicName::new("orders").unwrap();
    let settings = vec![("retention.ms".to_owned(), "1d".to_owned()), ("segment.ms".to_owned(), String::new())];
    vec![
        Command::JoinNode(join.clone()),
        Command::RegisterNode(registration(3)),
        Command::SetNodeState { node, state: NodeState::Decommissioning },
        Command::ReplaceNode { node, by },
        Command::SetReplicas { name: name.clone(), replicas: 3 },
        Command::MoveReplicas { partition, target: vec![node, by] },
        Command::FinishMove { partition, generation: 5 },
        Command::PreferLeader { partition, node },
        Command::SetBalancing { is_on: true },
        Command::AllocateProducerIds { count: 1_000 },
        Command::FormCluster {
            cluster: ClusterId::new(Uuid::from_u128(0xC1)),
            nodes: vec![registration(1), registration(2)],
            feature_level: FeatureLevel::ONE,
        },
        Command::FenceNode { node },
        Command::UnfenceNode { node },
        Command::RemoveNode { node },
        Command::CreateTopic(CreateTopic {
            name: name.clone(),
            partitions: 3,
            replicas: 2,
            settings: settings.clone(),
            is_validate_only: true,
        }),
        Command::DeleteTopic { name: name.clone() },
        Command::AlterTopic(AlterTopic {
            name: name.clone(),
            set: settings,
            unset: vec!["segment.ms".to_owned()],
            partitions: Some(0),
        }),
        Command::AlterTopic(AlterTopic { name, set: Vec::new(), unset: Vec::new(), partitions: None }),
        Command::CancelMove { partition },
        Command::RaiseFeatureLevel,
        Command::SetNodeState { node, state: NodeState::Active },
        Command::SetBalancing { is_on: false },
        Command::JoinNode(JoinNode { feature_level: FeatureLevel::ONE, ..join }),
    ]
}

fn replies() -> Vec<Reply> {
    vec![
        Reply::Done,
        Reply::Topic(Arc::new(topic(0x11, "orders"))),
        Reply::ProducerIds { first: ProducerId::new(1_000), count: 500 },
        Reply::ProducerIds { first: ProducerId::new(0), count: 0 },
        Reply::Node { node: NodeId::new(4) },
        Reply::Node { node: NodeId::new(0) },
    ]
}

#[test]
fn format_1_is_understood() {
    assert_eq!(record::decode(&hex::decode(RECORDS_1)), Ok(records_of_format_1()));
    assert_eq!(MetadataImage::from_bytes(&hex::decode(IMAGE_1)), Ok(image(&records_of_format_1())));
}

/// Checks that a value has the bytes of the fixture `tests/fixtures/{name}.hex`, whose text is `fixture`, and that these
/// bytes give the value.
pub(super) fn check_bytes<T: Debug + PartialEq>(
    (name, fixture): (&str, &str),
    value: T,
    encoded: &[u8],
    decode: impl Fn(&[u8]) -> Result<T, DecodeError>,
) {
    hex::update(env!("CARGO_MANIFEST_DIR"), &format!("{name}.hex"), &hex::encode(encoded));
    assert_eq!(hex::encode(encoded), fixture, "{name}");
    assert_eq!(decode(&hex::decode(fixture)), Ok(value));
}

/// Checks a fixture that holds several values.
pub(super) fn check_list<T: Debug + PartialEq>(
    (name, fixture): (&str, &str),
    values: &[T],
    encode: impl Fn(&T) -> Bytes,
    decode: impl Fn(&[u8]) -> Result<T, DecodeError>,
) {
    let text: String = values.iter().map(|value| hex::encode(&encode(value)) + "--\n").collect();
    hex::update(env!("CARGO_MANIFEST_DIR"), &format!("{name}.hex"), &text);
    assert_eq!(text, fixture, "{name}");
    let texts = fixture.split("--\n").filter(|text| !text.is_empty());
    assert_eq!(texts.map(|text| decode(&hex::decode(text))).collect::<Result<Vec<_>, _>>().as_deref(), Ok(values));
}

#[test]
fn records_and_images_have_the_bytes_of_format_2() {
    check_bytes(("v2/records", RECORDS), records(), &record::encode(&records()), record::decode);
    let image = image(&records());
    check_bytes(("v2/image", IMAGE), image.clone(), &image.to_bytes(), MetadataImage::from_bytes);
}

#[test]
fn a_node_with_listeners_has_the_bytes_of_format_2() {
    let place = |name: &str, port: u16| (name.to_owned(), format!("log-1.example:{port}"));
    let kafka_listeners = BTreeMap::from([place("inside", 9092), place("outside", 9094)]);
    let node = NodeRegistration { kafka_address: "127.0.0.1:9092".to_owned(), kafka_listeners, ..registration(1) };
    let records = vec![MetadataRecord::NodeRegistered(node)];
    check_bytes(("v2/listeners", LISTENERS), records.clone(), &record::encode(&records), record::decode);
    assert_eq!(MetadataImage::from_bytes(&image(&records).to_bytes()), Ok(image(&records)));
    assert!(records[0].to_string().ends_with("kafka.inside=log-1.example:9092 kafka.outside=log-1.example:9094"));
}

#[test]
fn the_grpc_listeners_of_a_node_are_its_field_8() {
    let grpc_listeners = BTreeMap::from([("out".to_owned(), "a:1".to_owned())]);
    let records = vec![MetadataRecord::NodeRegistered(NodeRegistration { grpc_listeners, ..registration(1) })];
    let encoded = record::encode(&records);
    assert!(encoded.ends_with(b"\x42\x0A\x0A\x03out\x12\x03a:1"), "{encoded:?}");
    assert_eq!(record::decode(&encoded), Ok(records.clone()));
    assert_eq!(MetadataImage::from_bytes(&image(&records).to_bytes()), Ok(image(&records)));
    assert!(records[0].to_string().ends_with(" grpc.out=a:1"));
}

/// Format 3 is written only where it is needed: the first release reads format 2 and refuses 3 with a clear message.
#[test]
fn a_feature_level_has_the_bytes_of_format_3() {
    let raised = |level| vec![MetadataRecord::FeatureLevelRaised { level: FeatureLevel::new(level) }];
    let entry = [3, 0x0A, 0x04, 0x7A, 0x02, 0x08, 0x01];
    assert_eq!(record::encode(&raised(1)), entry[..]);
    assert_eq!(record::decode(&entry), Ok(raised(1)));
    let mut image = MetadataImage::default();
    assert_eq!(image.to_bytes()[..], [2]);
    image.replay(&raised(1)[0]);
    assert_eq!(image.to_bytes()[..], [3, 0x48, 0x01]);
    assert_eq!(MetadataImage::from_bytes(&[3, 0x48, 0x01]), Ok(image));
}

#[test]
fn a_newer_feature_level_is_refused() {
    let newer = DecodeError::NewerLevel { found: FeatureLevel::new(100) };
    assert_eq!(record::decode(&[3, 0x0A, 0x04, 0x7A, 0x02, 0x08, 100]), Err(newer.clone()));
    assert_eq!(MetadataImage::from_bytes(&[3, 0x48, 100]), Err(newer.clone()));
    assert!(newer.to_string().contains("start a newer version"), "{newer}");
}

#[test]
fn commands_and_replies_have_the_bytes_of_format_1() {
    check_list(("v1/commands", COMMANDS), &commands(), Command::to_bytes, Command::from_bytes);
    check_list(("v1/replies", REPLIES), &replies(), Reply::to_bytes, Reply::from_bytes);
}

/// The values of optional fields that the other fixtures do not contain.
#[test]
fn optional_fields_have_the_bytes_of_format_2() {
    let partition = TopicPartition { topic: TopicId::new(Uuid::from_u128(0x11)), partition: PartitionId::new(0) };
    let moving = Assignment { target: Some(assignment(&[3]).replicas), ..assignment(&[1]) };
    let records = vec![
        MetadataRecord::NodeStateSet {
            node: NodeId::new(2),
            state: NodeState::Active,
            successor: Some(NodeId::new(0)),
        },
        MetadataRecord::PartitionAssigned { partition, assignment: assignment(&[300, 1]) },
        MetadataRecord::PartitionsAdded {
            topic: partition.topic,
            first: PartitionId::new(0),
            assignments: vec![moving.clone(), assignment(&[1])],
        },
        MetadataRecord::TopicConfigured { topic: partition.topic, settings: TopicSettings::default() },
        MetadataRecord::TopicCreated(Topic {
            created_at: Timestamp::from_ms(-1),
            partitions: vec![moving],
            settings: TopicSettings::default(),
            ..topic(0x11, "orders")
        }),
        MetadataRecord::ProducerIdsReserved { next: ProducerId::NONE },
        MetadataRecord::BalancingSet { is_on: false },
        MetadataRecord::NodeFenced { node: NodeId::new(0) },
    ];
    check_bytes(("v2/optional", OPTIONAL), records.clone(), &record::encode(&records), record::decode);
}

#[test]
fn a_newer_format_is_refused() {
    let newer = DecodeError::NewerFormat { found: 4, known: 3 };
    let with_format = |text, format| {
        let mut bytes = hex::decode(text);
        bytes[0] = format;
        bytes
    };
    assert_eq!(record::decode(&with_format(RECORDS, 4)), Err(newer.clone()));
    assert_eq!(MetadataImage::from_bytes(&with_format(IMAGE, 4)), Err(newer));
    assert!(matches!(record::decode(&with_format(RECORDS, 0)), Err(DecodeError::Malformed { .. })));
    assert_eq!(record::decode(&[]), Err(DecodeError::Empty));
}

#[test]
fn an_unknown_kind_of_record_is_refused() {
    // Format 1, one record of three bytes, whose only field has the number 100 and no content.
    let unknown = [1, 0x0A, 0x03, 0xA2, 0x06, 0x00];
    assert_eq!(record::decode(&unknown), Err(DecodeError::UnknownRecord));
}

#[test]
fn an_unknown_setting_is_refused_by_name() {
    let bytes = hex::decode(RECORDS);
    let at = bytes.windows(12).position(|window| window == b"retention.ms").unwrap();
    let mut renamed = bytes.clone();
    renamed[at..at + 12].copy_from_slice(b"retention.xx");
    let refused = record::decode(&renamed).unwrap_err();
    assert!(matches!(&refused, DecodeError::UnknownSetting { name, .. } if name == "retention.xx"), "{refused}");
}

#[test]
fn a_cut_is_refused() {
    let bytes = hex::decode(RECORDS);
    // An entry that is cut after a whole record looks like a shorter entry; the checksum of the log detects that.
    for length in 1..bytes.len() {
        if let Ok(records) = record::decode(&bytes[..length]) {
            assert!(self::records().starts_with(&records));
        }
    }
}
