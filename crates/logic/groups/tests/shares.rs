//! One user fills a coordinator in each way. Its memory stays within the limit, and another user still has room.
#![allow(clippy::disallowed_methods, reason = "reads its own memory")]

use highwater_groups::consumer::command::{
    CommitOffsets, ConsumerChanges, ConsumerHeartbeat, JoinGroup, NewOffset, NoRoom,
};
use highwater_groups::consumer::{
    Answer, Client, ClientHost, ClientId, Command, GenerationId, GroupId, GroupRecord, GroupsImage, MemberId, Protocol,
    ProtocolName, ProtocolType, limits, record,
};
use highwater_groups::share;
use highwater_groups::transaction::{Producer, Transaction, TransactionalId};
use highwater_types::{PartitionId, ProducerEpoch, ProducerId, TopicPartition};

use crate::coordinator::Coordinator;
use crate::script::parse::topic;

const MEMORY_BYTES: usize = 16 << 20;
const SESSION_MS: u32 = limits::SESSION_TIMEOUT_MS_MAX;

type Fill = fn(GroupId) -> Command;

/// Each way to fill a coordinator, and whether what it holds outlasts a leader.
const FILLS: [(&str, bool, Fill); 12] = [
    ("groups", true, |group| Command::CommitOffsets(commit(group, 1, 0))),
    ("offsets", true, |group| Command::CommitOffsets(commit(group, 1_025, 1))),
    ("texts", true, |group| Command::CommitOffsets(commit(group, 20, 4_000))),
    ("pending offsets", false, |group| Command::CommitInTransaction(commit(group, 20, 4_000), transaction())),
    ("reserved ids", false, |group| Command::Join(JoinGroup { needs_known_id: true, ..join(group, 1) })),
    ("members", true, |group| Command::Join(join(group, 1))),
    ("large members", true, |group| Command::Join(join(group, 100_000))),
    ("consumers", true, |group| consumer(group, names(1).collect())),
    ("subscriptions", true, |group| consumer(group, names(1_000).collect())),
    ("assignments", true, |group| consumer(group, vec!["t".to_owned()])),
    ("share members", true, |group| share_member(group, 1)),
    ("share subscriptions", true, |group| share_member(group, 500)),
];

fn group(number: usize) -> GroupId {
    GroupId::new(&format!("{number:0249}")).unwrap()
}

fn names(count: usize) -> impl Iterator<Item = String> {
    (0..count).map(|number| format!("n{number}"))
}

fn client() -> Client {
    Client { id: ClientId::new(&"c".repeat(249)).unwrap(), host: ClientHost::new("10.0.0.1").unwrap() }
}

pub(crate) fn transaction() -> Transaction {
    let producer = Producer { id: ProducerId::new(1), epoch: ProducerEpoch::new(0) };
    Transaction { id: TransactionalId::new("id").unwrap(), producer, number: 1 }
}

fn commit(group: GroupId, partitions: u32, text: usize) -> CommitOffsets {
    let at = |number| TopicPartition { topic: topic("t"), partition: PartitionId::new(number) };
    let new = NewOffset { metadata: "x".repeat(text), ..NewOffset::default() };
    let offsets = (0..partitions).map(|number| (at(number), new.clone())).collect();
    CommitOffsets { group, by: None, retention_ms: None, offsets, is_beginning: false }
}

fn join(group: GroupId, bytes: usize) -> JoinGroup {
    JoinGroup {
        group,
        member: None,
        instance: None,
        client: client(),
        session_timeout_ms: SESSION_MS,
        rebalance_timeout_ms: SESSION_MS,
        protocol_type: ProtocolType::new("consumer").unwrap(),
        protocols: vec![Protocol { name: ProtocolName::new("range").unwrap(), metadata: vec![7; bytes].into() }],
        subscription: None,
        owned: Vec::new(),
        needs_known_id: false,
        can_skip_assignment: true,
    }
}

fn consumer(group: GroupId, topics: Vec<String>) -> Command {
    let (rebalance_timeout_ms, topics, owned) = (Some(SESSION_MS), Some(topics), Some(Vec::new()));
    Command::ConsumerHeartbeat(ConsumerHeartbeat {
        group,
        member: None,
        instance: None,
        epoch: GenerationId::JOINING,
        client: client(),
        session_timeout_ms: SESSION_MS,
        interval_ms: 5_000,
        changes: ConsumerChanges { rebalance_timeout_ms, topics, owned, ..ConsumerChanges::default() },
    })
}

fn share_member(group: GroupId, topics: usize) -> Command {
    let (member, topics) = (MemberId::new("m").unwrap(), Some(names(topics).map(|it| it.parse().unwrap()).collect()));
    let beat =
        share::Heartbeat { member, epoch: 0, rack: None, topics, client: client(), session_timeout_ms: SESSION_MS };
    Command::Share(share::Command::Group(group, share::Request::Heartbeat(beat)))
}

impl Coordinator {
    fn with_memory(bytes: usize) -> Self {
        let mut new = Self::default();
        (new.config.memory_bytes, new.topics) = (bytes, [(topic("t"), 1_025)].into());
        new
    }

    fn refusal(&mut self, user: &str, command: Command) -> Option<NoRoom> {
        self.user = Some(user.into());
        let (_, decision) = self.decide(command);
        let replies = self.propose(decision);
        self.commit(GroupsImage::replay);
        replies
            .into_iter()
            .find_map(|reply| if let Answer::NoRoom(refusal) = reply.answer { Some(refusal) } else { None })
    }

    fn pass_seconds(&mut self) {
        let end_ms = self.now_ms + 10_000;
        while let Some(decision) = self.tick(end_ms) {
            self.propose(decision);
            self.commit(GroupsImage::replay);
        }
    }

    /// Makes groups until even a new measurement finds no room, and returns their number.
    fn fill(&mut self, fill: Fill) -> usize {
        let is_refused = |number: &usize| {
            self.refusal("greedy", fill(group(*number))).is_some() && {
                self.pass_seconds();
                self.refusal("greedy", fill(group(*number))).is_some()
            }
        };
        (0..=limits::COORDINATOR_GROUPS_MAX).find(is_refused).unwrap()
    }
}

fn allocated_bytes() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).unwrap();
    line.trim_end_matches("kB").trim().parse::<usize>().unwrap() << 10
}

/// Each way runs in a process of its own, whose memory is measured.
#[test]
fn one_user_fills_the_memory_in_each_way() {
    const WAY: &str = "HIGHWATER_TEST_FILL";
    let Some((_, is_lasting, fill)) = FILLS.into_iter().find(|it| std::env::var(WAY).is_ok_and(|way| way == it.0))
    else {
        let failure = |(way, ..): (&str, bool, Fill)| {
            let mut alone = std::process::Command::new(std::env::current_exe().unwrap());
            let output =
                alone.args(["--exact", "shares::one_user_fills_the_memory_in_each_way"]).env(WAY, way).output();
            let text = String::from_utf8(output.unwrap().stdout).unwrap();
            (!text.contains("1 passed")).then(|| format!("{way}: {text}"))
        };
        let failures: String = FILLS.into_iter().filter_map(failure).collect();
        return assert!(failures.is_empty(), "{failures}");
    };
    let (before, mut coordinator) = (allocated_bytes(), Coordinator::with_memory(MEMORY_BYTES));
    let count = coordinator.fill(fill);
    let used = allocated_bytes() - before;
    assert!((MEMORY_BYTES / 8..MEMORY_BYTES).contains(&used), "{count} groups take {used} bytes");
    if is_lasting {
        coordinator.crash();
        assert!(matches!(coordinator.refusal("greedy", fill(group(count))), Some(NoRoom::Memory(..))));
    }
    assert_eq!(coordinator.refusal("other", fill(group(count))), None);
}

#[test]
fn a_user_with_its_share_of_groups_goes_on_committing_and_can_make_room() {
    let (mut coordinator, (.., fill)) = (Coordinator::with_memory(usize::MAX), FILLS[0]);
    let count = coordinator.fill(fill);
    assert_eq!(count, 52_250);
    assert_eq!(coordinator.refusal("greedy", share_member(group(usize::MAX), 1)), None);
    assert_eq!(coordinator.refusal("greedy", fill(group(0))), None);
    coordinator.refusal("greedy", Command::DeleteGroup { group: group(0) });
    coordinator.pass_seconds();
    assert_eq!(coordinator.image.creator(&group(0)), None);
    assert_eq!(coordinator.refusal("greedy", fill(group(count))), None);
    assert!(matches!(coordinator.refusal("greedy", fill(group(0))), Some(NoRoom::Groups(..))));
    assert_eq!(coordinator.refusal("other", fill(group(0))), None);
}

#[test]
fn a_creator_keeps_its_encoding() {
    let record = GroupRecord::CreatorSet { group: GroupId::new("g").unwrap(), user: "u".into() };
    assert_eq!(record::encode(&[record])[..], *b"\x01\x0a\x09\x8a\x01\x06\x0a\x01g\x12\x01u");
}
