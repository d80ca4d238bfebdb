//! Share groups in a coordinator whose records commit at once.

use std::collections::{BTreeMap, BTreeSet};

use highwater_types::{Offset, PartitionId, Timestamp, TopicId, TopicName, TopicPartition};
use proptest::prelude::*;

use super::*;
use crate::consumer::command::SeekOffsets;
use crate::consumer::{
    self, Client, ClientHost, ClientId, Context, Decision, GroupId, GroupsImage, MemberId, Moment, Sessions, Ticket,
};

const TOPIC: TopicId = TopicId::from_bytes([7; 16]);
const SESSION_MS: u32 = 45_000;

#[derive(Default)]
struct Coordinator {
    image: GroupsImage,
    sessions: Sessions,
    now: Moment,
    /// The number of partitions of the topic `t`; 0 while it does not exist.
    partitions: u32,
    /// What each client has learned from its answers.
    clients: BTreeMap<usize, (i32, BTreeSet<u32>)>,
}

fn group() -> GroupId {
    GroupId::new("g").unwrap()
}

fn heartbeat(member: usize, epoch: i32) -> Heartbeat {
    Heartbeat {
        member: MemberId::new(&member.to_string()).unwrap(),
        epoch,
        rack: None,
        topics: (epoch == Heartbeat::JOIN).then(|| [TopicName::new("t").unwrap()].into()),
        client: Client { id: ClientId::new("c").unwrap(), host: ClientHost::new("h").unwrap() },
        session_timeout_ms: SESSION_MS,
    }
}

impl Coordinator {
    fn step(&mut self, step: impl FnOnce(&mut Sessions, &GroupsImage, &Context<'_>) -> Decision) -> Decision {
        let count = self.partitions;
        let context = Context {
            now: self.now,
            wall: Timestamp::from_ms(0),
            trusted: Timestamp::from_ms(0),
            nonce: 0,
            partitions: &|_| count,
            topic_id: &|name| (name == "t" && count > 0).then_some(TOPIC),
        };
        let decision = step(&mut self.sessions, &self.image, &context);
        let records = consumer::record::decode(&consumer::record::encode(&decision.records)).unwrap();
        records.iter().for_each(|record| self.image.replay(record));
        decision
    }

    fn decide(&mut self, command: consumer::Command) -> consumer::Answer {
        self.step(|sessions, image, context| sessions.decide(image, Ticket::new(1), command, context))
            .then
            .remove(0)
            .answer
    }

    fn ask(&mut self, request: Request) -> Result<Answer, ShareError> {
        match self.decide(consumer::Command::Share(Command::Group(group(), request))) {
            consumer::Answer::Share(answer) => answer,
            other => panic!("{other:?}"),
        }
    }

    /// Sends the next heartbeat of a client, and returns whether the answer has an assignment.
    fn beat(&mut self, member: usize) -> Result<bool, ShareError> {
        let (epoch, held) = self.clients.remove(&member).unwrap_or_default();
        let answer = self.ask(Request::Heartbeat(heartbeat(member, epoch)))?;
        let Answer::Heartbeat { epoch, assignment } = answer else { panic!("{answer:?}") };
        let held = assignment.as_ref().map_or(held, |all| all.get(&TOPIC).cloned().unwrap_or_default());
        self.clients.insert(member, (epoch, held));
        Ok(assignment.is_some())
    }

    fn wait(&mut self, ms: u32) {
        self.now = self.now.plus_ms(ms.into());
        while self.sessions.next_deadline() <= self.now {
            drop(self.step(Sessions::tick));
        }
    }

    fn fail_over(&mut self) {
        assert_eq!(GroupsImage::from_bytes(&self.image.to_bytes()).unwrap(), self.image);
        drop(self.step(|sessions, image, context| {
            *sessions = Sessions::new(consumer::Config::default(), image, context);
            Decision::default()
        }));
    }

    fn covers_all_partitions(&self) -> bool {
        let held: BTreeSet<u32> = self.clients.values().flat_map(|(_, held)| held.clone()).collect();
        held.into_iter().eq(0..self.partitions)
    }
}

proptest! {
    #[test]
    fn no_partition_is_without_a_member_while_members_join(
        partitions in 1..20u32,
        beats in prop::collection::vec(0..12usize, 1..40),
    ) {
        let mut it = Coordinator { partitions, ..Coordinator::default() };
        let members: BTreeSet<usize> = beats.iter().copied().collect();
        for member in beats.iter().chain(&members).chain(&members) {
            it.beat(*member).unwrap();
            prop_assert!(it.covers_all_partitions() && !it.clients[member].1.is_empty());
        }
        for member in &members {
            prop_assert!(!it.beat(*member).unwrap(), "two rounds of heartbeats settle the group");
            prop_assert!(it.clients[member].1.len() <= (partitions as usize).div_ceil(members.len()) + 1);
        }
    }
}

#[test]
fn a_member_follows_its_topic_even_if_answers_are_lost() {
    let mut it = Coordinator::default();
    it.beat(1).unwrap();
    for partitions in [2, 5, 0] {
        it.partitions = partitions;
        let _lost = it.ask(Request::Heartbeat(heartbeat(1, it.clients[&1].0))).unwrap();
        assert!(it.beat(1).unwrap() && it.covers_all_partitions(), "{partitions} partitions");
    }
    assert_eq!(it.ask(Request::Topics { must_be_empty: false }), Ok(Answer::Topics([TOPIC].into())));
    it.decide(consumer::Command::TopicDeleted { topic: TOPIC });
    for _ in 0..2 {
        assert_eq!(it.ask(Request::Topics { must_be_empty: false }), Ok(Answer::Topics([].into())));
        it.fail_over();
    }
}

#[test]
fn members_outlive_their_coordinator_but_not_their_session() {
    let mut it = Coordinator { partitions: 4, ..Coordinator::default() };
    [1, 2, 1].into_iter().for_each(|member| assert!(it.beat(member).unwrap()));
    it.wait(SESSION_MS - 1);
    it.fail_over();
    assert_eq!(it.ask(Request::Delete), Err(ShareError::NotEmpty(group())));
    it.wait(SESSION_MS - 1);
    it.beat(1).unwrap();
    assert_eq!(it.clients[&1].1, [0, 1].into());
    it.wait(1);
    assert!(matches!(it.beat(2), Err(ShareError::UnknownMember(..))));
    assert!(it.beat(1).unwrap() && it.covers_all_partitions());
    // An empty group does not expire.
    it.wait(u32::MAX);
    it.fail_over();
    assert_eq!(it.ask(Request::Delete), Ok(Answer::Done));
    assert_eq!(it.image, GroupsImage::default());
}

#[test]
fn members_and_subscriptions_have_limits() {
    let mut it = Coordinator::default();
    let topics = Some((0..=TOPICS_MAX).map(|number| TopicName::new(&number.to_string()).unwrap()).collect());
    let refused = it.ask(Request::Heartbeat(Heartbeat { topics, ..heartbeat(1, 0) }));
    assert_eq!((refused, &it.image), (Err(ShareError::TooManyTopics(TOPICS_MAX + 1)), &GroupsImage::default()));
    (0..MEMBERS_MAX).for_each(|member| assert!(it.beat(member).unwrap()));
    assert_eq!(it.beat(MEMBERS_MAX), Err(ShareError::GroupFull(group())));
    for epoch in [Heartbeat::JOIN, Heartbeat::LEAVE] {
        it.ask(Request::Heartbeat(heartbeat(0, epoch))).unwrap();
    }
    assert_eq!(it.beat(MEMBERS_MAX), Ok(true));
}

#[test]
fn a_name_belongs_to_one_kind_of_group() {
    let mut it = Coordinator::default();
    let offsets = vec![(TopicPartition { topic: TOPIC, partition: PartitionId::new(0) }, Offset::ZERO)];
    let seek = consumer::Command::SeekOffsets(SeekOffsets { group: group(), offsets, is_forced: false });
    assert_eq!(it.decide(seek.clone()), consumer::Answer::Seek(Ok(())));
    assert_eq!(it.beat(1), Err(ShareError::IsConsumerGroup(group())));
    it.decide(consumer::Command::DeleteGroup { group: group() });
    it.beat(1).unwrap();
    assert_eq!(it.decide(seek), consumer::Answer::Share(Err(ShareError::IsShareGroup(group()))));
}

#[test]
fn the_encoding_of_records_is_fixed() {
    let mut it = Coordinator { partitions: 1, ..Coordinator::default() };
    let join = Request::Heartbeat(Heartbeat { rack: Rack::new("r").ok(), ..heartbeat(1, 0) });
    let mut lines = Vec::new();
    for request in [join, Request::Heartbeat(heartbeat(1, -1)), Request::RemoveTopics(vec![TOPIC]), Request::Delete] {
        let command = consumer::Command::Share(Command::Group(group(), request));
        let decision = it.step(|sessions, image, context| sessions.decide(image, Ticket::new(1), command, context));
        lines.extend(
            [consumer::record::encode(&decision.records), it.image.to_bytes()].map(|bytes| format!("{bytes:x}")),
        );
    }
    assert_eq!(lines, include_str!("../../tests/fixtures/share.hex").lines().collect::<Vec<_>>());
}
