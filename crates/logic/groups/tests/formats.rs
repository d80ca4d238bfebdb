//! The encoding of each format, which must never change: an entry with one record of each kind, and an image. Also
//! checks the data that is refused.

use crate::format_checks::{check_bytes, check_refused_formats, check_refused_records, damaged};
use bytes::Bytes;
use highwater_groups::consumer::record::{self, Generation};
use highwater_groups::consumer::{
    Assignment, Client, ClientHost, ClientId, CommittedOffset, GenerationId, GroupId, GroupRecord, GroupsImage,
    InstanceId, Interest, Member, MemberId, Progress, Protocol, ProtocolName, ProtocolType, RackId, ServerAssignor,
};
use highwater_types::{LeaderEpoch, LogIndex, Offset, PartitionId, Timestamp, TopicId, TopicPartition};

const RECORDS: &str = include_str!("fixtures/v1/records.hex");
const IMAGE: &str = include_str!("fixtures/v1/image.hex");
/// The records, and the values of optional fields, that the other fixtures do not contain.
const OPTIONAL: &str = include_str!("fixtures/v1/optional.hex");
const OPTIONAL_IMAGE: &str = include_str!("fixtures/v1/optional_image.hex");

fn at(topic: u8, partition: u32) -> TopicPartition {
    TopicPartition { topic: TopicId::from_bytes([topic; 16]), partition: PartitionId::new(partition) }
}

fn member(id: &str) -> Member {
    Member {
        id: MemberId::new(id).unwrap(),
        instance: None,
        client: Client { id: ClientId::new("app").unwrap(), host: ClientHost::new("10.0.0.7").unwrap() },
        session_timeout_ms: 45_000,
        rebalance_timeout_ms: 300_000,
        protocols: vec![
            Protocol { name: ProtocolName::new("range").unwrap(), metadata: Bytes::from_static(b"reads") },
            Protocol { name: ProtocolName::new("sticky").unwrap(), metadata: Bytes::new() },
        ],
        subscription: None,
        owned: Vec::new(),
        assignment: Assignment::default(),
        interest: Interest::default(),
        progress: Progress::default(),
    }
}

fn static_member() -> Member {
    Member {
        instance: Some(InstanceId::new("one").unwrap()),
        subscription: Some(vec![TopicId::from_bytes([1; 16]), TopicId::from_bytes([2; 16])]),
        owned: vec![at(1, 0), at(1, 7), at(2, 3)],
        assignment: Assignment::Partitions(vec![at(1, 7)]),
        ..member("one-2")
    }
}

fn committed(offset: u64, metadata: &str) -> CommittedOffset {
    CommittedOffset {
        offset: Offset::new(offset).unwrap(),
        metadata: metadata.to_owned(),
        committed_at: Timestamp::from_ms(1_700_000_000_000),
        ..CommittedOffset::default()
    }
}

fn started(group: &str, generation: i32, members: Vec<Member>) -> GroupRecord {
    GroupRecord::GenerationStarted(Generation {
        group: GroupId::new(group).unwrap(),
        generation: GenerationId::new(generation),
        protocol_type: Some(ProtocolType::new("consumer").unwrap()),
        protocol: Some(ProtocolName::new("range").unwrap()),
        leader: members.first().map(|member| member.id.clone()),
        is_assigned: members.is_empty(),
        started_at: Timestamp::from_ms(1_700_000_000_500),
        members,
    })
}

fn records() -> Vec<GroupRecord> {
    let group = || GroupId::new("mail").unwrap();
    let id = |text: &str| MemberId::new(text).unwrap();
    let committed_at = Timestamp::from_ms(1_700_000_000_000);
    let epoch = Some(LeaderEpoch::new(4));
    let until = Some(Timestamp::from_ms(1_700_000_060_000));
    vec![
        started("mail", 3, vec![member("a-1"), static_member(), member("b-3")]),
        GroupRecord::MemberReplaced {
            group: group(),
            old: id("one-2"),
            member: Member { id: id("one-4"), ..static_member() },
        },
        GroupRecord::MembersRemoved { group: group(), members: vec![id("b-3")] },
        GroupRecord::Assigned {
            group: group(),
            generation: GenerationId::new(3),
            assignments: vec![(id("a-1"), Bytes::from_static(b"half"))],
        },
        GroupRecord::OffsetsCommitted {
            group: group(),
            committed_at,
            offsets: vec![
                (at(1, 0), committed(10, "")),
                (at(1, 1), CommittedOffset { leader_epoch: epoch, ..committed(1 << 40, "text") }),
                (at(2, 0), CommittedOffset { expires_at: until, ..committed(0, "") }),
                (at(2, 1), committed(7, "")),
                (at(3, 0), committed(8, "")),
            ],
        },
        GroupRecord::OffsetsDeleted { group: group(), partitions: vec![at(1, 0)] },
        GroupRecord::OffsetsExpired { group: group(), committed_until: committed_at, partitions: vec![at(2, 1)] },
        GroupRecord::TopicDeleted { topic: TopicId::from_bytes([3; 16]) },
        started("gone", 9, Vec::new()),
        GroupRecord::GroupDeleted { group: GroupId::new("gone").unwrap() },
        GroupRecord::GroupExpired { group: group() },
        GroupRecord::OffsetsCommitted {
            group: GroupId::new("simple").unwrap(),
            committed_at,
            offsets: vec![(at(1, 0), committed(5, ""))],
        },
    ]
}

fn optional() -> Vec<GroupRecord> {
    let group = || GroupId::new("mail").unwrap();
    let committed_at = Timestamp::from_ms(-5);
    let now = |offset| CommittedOffset { committed_at, ..committed(offset, "") };
    let plain = Member {
        client: Client { id: ClientId::new("").unwrap(), host: ClientHost::new("").unwrap() },
        session_timeout_ms: 0,
        protocols: Vec::new(),
        subscription: Some(Vec::new()),
        assignment: Assignment::Partitions(Vec::new()),
        ..member("a-1")
    };
    let by_leader = Member { assignment: Assignment::Opaque(Bytes::from_static(b"half")), ..member("b-2") };
    vec![
        GroupRecord::GenerationStarted(Generation {
            group: group(),
            generation: GenerationId::new(-1),
            protocol_type: None,
            protocol: None,
            leader: None,
            is_assigned: true,
            started_at: Timestamp::default(),
            members: vec![plain, by_leader],
        }),
        GroupRecord::OffsetsBegun {
            group: group(),
            committed_at,
            offsets: vec![
                (at(1, 0), now(3)),
                (at(2, 9), CommittedOffset { leader_epoch: Some(LeaderEpoch::new(0)), ..now(300) }),
                (at(1, 1), CommittedOffset { expires_at: Some(Timestamp::default()), ..now(0) }),
            ],
        },
        GroupRecord::Assigned { group: group(), generation: GenerationId::new(0), assignments: Vec::new() },
        GroupRecord::OffsetsDeleted { group: group(), partitions: vec![at(1, 7), at(2, 0), at(1, 8)] },
    ]
}

fn image() -> GroupsImage {
    let mut image = GroupsImage::default();
    image.replay_entry(LogIndex::new(7), &records());
    image
}

#[test]
fn records_and_images_have_the_bytes_of_format_1() {
    check_bytes(("records", RECORDS), records(), &record::encode(&records()), record::decode);
    check_bytes(("image", IMAGE), image(), &image().to_bytes(), GroupsImage::from_bytes);
}

#[test]
fn optional_fields_have_the_bytes_of_format_1() {
    check_bytes(("optional", OPTIONAL), optional(), &record::encode(&optional()), record::decode);
    let mut image = GroupsImage::default();
    optional().iter().for_each(|record| image.replay(record));
    check_bytes(("optional_image", OPTIONAL_IMAGE), image.clone(), &image.to_bytes(), GroupsImage::from_bytes);
}

#[test]
fn records_of_incremental_groups_have_the_bytes_of_format_1() {
    let (group, generation, earlier) = (GroupId::new("mail").unwrap(), GenerationId::new(5), GenerationId::new(3));
    let interest = Interest {
        topics: vec!["orders".to_owned()],
        pattern: Some("re.*".to_owned()),
        assignor: Some(ServerAssignor::Uniform),
        rack: RackId::new("east").ok(),
    };
    let progress = Progress {
        epoch: Some(generation),
        previous_epoch: Some(earlier),
        held_since: [(at(1, 7), earlier)].into(),
        is_fenced: true,
    };
    let records = vec![
        GroupRecord::GenerationRaised { group: group.clone(), generation, protocol: ProtocolName::new("uniform").ok() },
        GroupRecord::MemberChanged {
            group,
            member: Member { interest, progress, protocols: Vec::new(), ..static_member() },
        },
    ];
    let fixture = ("incremental", include_str!("fixtures/v1/incremental.hex"));
    check_bytes(fixture, records.clone(), &record::encode(&records), record::decode);
}

#[test]
fn what_was_replayed_is_not_replayed_again() {
    let (mut once, mut twice) = (image(), image());
    assert!(
        !twice.replay_entry(LogIndex::new(7), &[GroupRecord::GroupDeleted { group: GroupId::new("mail").unwrap() }])
    );
    assert_eq!(once, twice);
    // Records carry absolute values, so replaying them again changes nothing either.
    let records = records();
    records.iter().for_each(|record| once.replay(record));
    twice.replay_entry(LogIndex::new(8), &records);
    twice.replay_entry(LogIndex::new(8), &[]);
    assert_eq!(once.to_bytes()[3..], twice.to_bytes()[3..]);
    assert_eq!(once.generation(&GroupId::new("new").unwrap()), GenerationId::new(9));
}

#[test]
fn unknown_and_damaged_data_is_refused() {
    // Format 1, one record of three bytes, whose only field has the number 100 and no content.
    check_refused_records(RECORDS, &records(), &[1, 0x0A, 3, 0xA2, 6, 0], record::decode);
    check_refused_formats(IMAGE, GroupsImage::from_bytes);
    for damaged in damaged(RECORDS) {
        let _ = record::decode(&damaged);
        let _ = GroupsImage::from_bytes(&damaged);
    }
}
