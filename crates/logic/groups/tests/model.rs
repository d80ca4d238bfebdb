//! Checks invariants of one coordinator under random clients and crashes of its leader:
//!
//! - No generation of a consumer group is recorded twice, and none decreases.
//! - Committed offsets match the records, and each commit stands in the log within the generation of its member.
//! - A member is in one consumer group only once; a partition that the server assigned has one owner.
//! - A member of a cooperative consumer group never gets a partition that another member still reads.
//! - An answer is sent only when the records that it depends on are committed.

use std::collections::{BTreeMap, BTreeSet};

use crate::coordinator::Coordinator;
use crate::stream_ops::{CLIENTS, Op, ops};
use bytes::Bytes;
use highwater_groups::consumer::command::{
    CommitOffsets, HeartbeatError, Identity, JoinError, JoinGroup, Joined, Leaver, NewOffset, SeekOffsets, SyncError,
    SyncGroup, Synced,
};
use highwater_groups::consumer::{
    Answer, Client, ClientHost, ClientId, Command, Config, Decision, GenerationId, GroupId, GroupRecord, GroupsImage,
    InstanceId, MemberId, Protocol, ProtocolName, ProtocolType, Reply, Ticket,
};
use highwater_types::{Offset, PartitionId, Timestamp, TopicId, TopicPartition};
use proptest::prelude::*;

const TOPIC: TopicId = TopicId::from_bytes([7; 16]);

/// A client: the first half use Kafka's protocol, the second half sessions. Odd ones are static members.
#[derive(Clone, Debug, Default)]
struct Reader {
    member: Option<MemberId>,
    generation: GenerationId,
    is_leader: bool,
    others: Vec<MemberId>,
    has_joined: bool,
    is_synced: bool,
    /// The partitions that it reads, and below those of its last assignment.
    held: BTreeSet<TopicPartition>,
    given: BTreeSet<TopicPartition>,
    waits_for: Option<Ticket>,
}

#[derive(Default)]
struct World {
    coordinator: Coordinator,
    readers: Vec<Reader>,
    /// The offset of each commit that waits for its answer.
    promised: BTreeMap<Ticket, u64>,
    model: Model,
}

/// The expected state, which the records and the image must match.
#[derive(Default)]
struct Model {
    /// The member that committed each offset; every commit uses a different offset.
    commits: BTreeMap<u64, Option<Identity>>,
    recorded: BTreeSet<u64>,
    generations: BTreeMap<GroupId, GenerationId>,
    offsets: BTreeMap<(GroupId, TopicPartition), u64>,
}

fn group_of(client: usize) -> GroupId {
    GroupId::new(if client < CLIENTS / 2 { "classic" } else { "session" }).unwrap()
}

fn instance_of(client: usize) -> Option<InstanceId> {
    (client % 2 == 1).then(|| InstanceId::new(&format!("i{client}")).unwrap())
}

fn at(partition: u32) -> TopicPartition {
    TopicPartition { topic: TOPIC, partition: PartitionId::new(partition) }
}

impl World {
    fn new() -> Self {
        let config = Config {
            initial_rebalance_delay_ms: 500,
            offsets_retention_ms: 60_000,
            sweep_interval_ms: 10_000,
            ..Config::default()
        };
        let mut coordinator = Coordinator::default();
        coordinator.config = config;
        coordinator.topics.insert(TOPIC, 5);
        Self { coordinator, readers: vec![Reader::default(); CLIENTS], ..Self::default() }
    }

    fn send(&mut self, command: Command) {
        let (_, decision) = self.coordinator.decide(command);
        self.take(decision);
    }

    fn take(&mut self, decision: Decision) {
        let replies = self.coordinator.propose(decision);
        self.deliver(replies);
    }

    /// Sends a request whose answer the client waits for.
    fn request(&mut self, client: usize, command: Command) {
        let (ticket, decision) = self.coordinator.decide(command);
        self.readers[client].waits_for = Some(ticket);
        self.take(decision);
    }

    fn run(&mut self, op: Op) {
        match op {
            Op::Step(client) => self.step(client),
            Op::Heartbeat(client) => {
                if let Some(by) = self.identity(client) {
                    self.request(client, Command::Heartbeat { group: group_of(client), by });
                }
            }
            Op::Commit(client) => {
                if let Some(by) = self.identity(client) {
                    self.commit(client, Some(by));
                }
            }
            Op::Leave(client) => {
                let leaver = Leaver { member: self.readers[client].member.clone(), instance: instance_of(client) };
                self.readers[client] = Reader::default();
                self.send(Command::Leave { group: group_of(client), members: vec![leaver] });
            }
            Op::Restart(client) => self.readers[client] = Reader::default(),
            Op::SimpleCommit(client) => self.commit(client, None),
            Op::Seek(client, is_forced) => {
                let offset = self.model.new_offset(None);
                let offsets = vec![(at(0), offset)];
                self.send(Command::SeekOffsets(SeekOffsets { group: group_of(client), offsets, is_forced }));
            }
            Op::Delete(client) => self.send(Command::DeleteGroup { group: group_of(client) }),
            Op::Fence(client) => {
                if let Some(member) = self.readers[client].member.clone() {
                    self.send(Command::FenceMember { group: group_of(client), member });
                }
            }
            Op::Grow => {
                *self.coordinator.topics.entry(TOPIC).or_default() += 1;
                self.send(Command::TopicGrown { topic: TOPIC });
            }
            Op::TopicDeleted => self.send(Command::TopicDeleted { topic: TOPIC }),
            Op::Wait(ms) => self.wait(ms),
            Op::CommitLog(count) => self.commit_log(count),
            Op::Crash => self.crash(),
        }
    }

    /// Takes the next step of a client unless it waits for an answer.
    fn step(&mut self, client: usize) {
        let reader = self.readers[client].clone();
        if reader.waits_for.is_some() {
            return;
        }
        let Some(by) = self.identity(client).filter(|_| reader.has_joined && !reader.is_synced) else {
            self.readers[client].held.retain(|partition| reader.given.contains(partition));
            return self.join(client);
        };
        let assignments = if reader.is_leader { reader.others } else { Vec::new() };
        let assignments = assignments.into_iter().map(|id| (id, Bytes::from_static(b"x"))).collect();
        let (protocol_type, protocol) = (None, None);
        self.request(
            client,
            Command::Sync(SyncGroup { group: group_of(client), by, protocol_type, protocol, assignments }),
        );
    }

    fn join(&mut self, client: usize) {
        let is_session = client >= CLIENTS / 2;
        let reader = &mut self.readers[client];
        (reader.has_joined, reader.is_synced) = (false, false);
        let command = JoinGroup {
            group: group_of(client),
            member: reader.member.clone(),
            instance: instance_of(client),
            client: Client { id: ClientId::new("c").unwrap(), host: ClientHost::new("h").unwrap() },
            session_timeout_ms: 10_000,
            rebalance_timeout_ms: 20_000,
            protocol_type: if is_session { ProtocolType::session() } else { ProtocolType::new("consumer").unwrap() },
            protocols: vec![Protocol {
                name: ProtocolName::new(if is_session { "cooperative-sticky" } else { "range" }).unwrap(),
                metadata: Bytes::new(),
            }],
            subscription: Some(vec![TOPIC]),
            owned: reader.held.iter().copied().collect(),
            needs_known_id: client.is_multiple_of(4),
            can_skip_assignment: true,
        };
        self.request(client, Command::Join(command));
    }

    fn identity(&self, client: usize) -> Option<Identity> {
        let (reader, instance) = (&self.readers[client], instance_of(client));
        reader.member.clone().map(|member| Identity { member, instance, generation: reader.generation })
    }

    fn commit(&mut self, client: usize, by: Option<Identity>) {
        let offset = self.model.new_offset(by.clone());
        let new = NewOffset { offset, ..NewOffset::default() };
        let offsets = vec![(at(u32::try_from(client).unwrap()), new)];
        let group = group_of(client);
        let command = CommitOffsets { group, by, retention_ms: None, offsets, is_beginning: false };
        let (ticket, decision) = self.coordinator.decide(Command::CommitOffsets(command));
        self.promised.insert(ticket, offset.get());
        self.take(decision);
    }

    fn wait(&mut self, ms: u64) {
        let end = self.coordinator.now_ms + ms;
        for round in 0.. {
            assert!(round < 10_000, "time does not advance");
            let Some(decision) = self.coordinator.tick(end) else { return };
            self.take(decision);
        }
    }

    fn commit_log(&mut self, count: usize) {
        for _ in 0..count {
            let (now, model) = (self.coordinator.wall(), &mut self.model);
            let replies = self.coordinator.commit(|image, record| {
                model.check_record(image, record);
                image.replay(record);
                model.replay(image, record, now);
            });
            let Some(replies) = replies else { return };
            self.model.check_image(&self.coordinator.image);
            self.deliver(replies);
        }
    }

    fn crash(&mut self) {
        let (_, unknown) = self.coordinator.crash();
        for reader in &mut self.readers {
            reader.waits_for = reader.waits_for.filter(|ticket| !unknown.contains(ticket));
        }
    }

    fn deliver(&mut self, replies: Vec<Reply>) {
        for Reply { to, answer } in replies {
            if let (Some(offset), Answer::Commit(Ok(_))) = (self.promised.remove(&to), &answer) {
                assert!(self.model.recorded.contains(&offset), "a commit was answered before it was committed");
            }
            let waits = self.readers.iter().position(|reader| reader.waits_for == Some(to));
            if let Some(client) = waits {
                self.readers[client].waits_for = None;
                self.receive(client, answer);
            }
        }
    }

    fn receive(&mut self, client: usize, answer: Answer) {
        let reader = &mut self.readers[client];
        match answer {
            Answer::Join(Ok(Joined { generation, leader, member, members, skip_assignment, .. })) => {
                assert!(
                    self.coordinator.image.generation(&group_of(client)) >= generation,
                    "the generation is not committed"
                );
                reader.is_leader = leader.as_ref() == Some(&member) && !skip_assignment;
                reader.others = members.into_iter().map(|member| member.id).collect();
                (reader.generation, reader.member, reader.has_joined) = (generation, Some(member), true);
            }
            Answer::Join(Err(JoinError::MemberIdRequired { member, .. })) => reader.member = Some(member),
            Answer::Sync(Ok(Synced { assignment, .. })) => {
                let given: BTreeSet<_> = assignment.partitions().iter().copied().collect();
                reader.is_synced = true;
                self.check_not_held(client, &given);
                let reader = &mut self.readers[client];
                // The client reads partitions that were not assigned to it again until its next step.
                reader.held.extend(&given);
                reader.given = given;
            }
            Answer::Join(Err(_)) => *reader = Reader::default(),
            Answer::Heartbeat(Err(HeartbeatError::Member(_))) | Answer::Sync(Err(SyncError::Member(_))) => {
                *reader = Reader { member: reader.member.take(), ..Reader::default() };
            }
            Answer::Heartbeat(Err(_)) | Answer::Sync(Err(_)) => (reader.has_joined, reader.is_synced) = (false, false),
            _ => {}
        }
    }

    /// Checks that no other current member of the consumer group reads a newly assigned partition.
    fn check_not_held(&self, client: usize, given: &BTreeSet<TopicPartition>) {
        let Some(group) = self.coordinator.image.group(&group_of(client)) else { return };
        let me = &self.readers[client];
        if group.generation != me.generation {
            return;
        }
        for (_, other) in self.readers.iter().enumerate().filter(|(number, _)| *number != client) {
            let is_member = group.members.iter().any(|member| Some(&member.id) == other.member.as_ref());
            let new = given.difference(&me.held);
            for partition in new.filter(|_| is_member) {
                assert!(!other.held.contains(partition), "{partition} is still read by {:?}", other.member);
            }
        }
    }
}

impl Model {
    fn new_offset(&mut self, by: Option<Identity>) -> Offset {
        let offset = u64::try_from(self.commits.len()).unwrap() + 1;
        self.commits.insert(offset, by);
        Offset::new(offset).unwrap()
    }

    fn check_record(&mut self, image: &GroupsImage, record: &GroupRecord) {
        match record {
            GroupRecord::GenerationStarted(started) => {
                let newest = self.generations.insert(started.group.clone(), started.generation);
                assert!(newest.is_none_or(|newest| newest < started.generation), "{newest:?} and then {record}");
            }
            GroupRecord::OffsetsCommitted { group, offsets, .. } => {
                for (_, committed) in offsets {
                    self.recorded.insert(committed.offset.get());
                    if let Some(Some(by)) = self.commits.get(&committed.offset.get()) {
                        let held = image.group(group).unwrap();
                        assert_eq!(held.generation, by.generation, "{record}");
                        assert!(held.members.iter().any(|member| member.id == by.member), "{record}");
                    }
                }
            }
            _ => {}
        }
    }

    /// Applies a record to a simple model of the offsets.
    fn replay(&mut self, image: &GroupsImage, record: &GroupRecord, now: Timestamp) {
        match record {
            GroupRecord::OffsetsCommitted { group, offsets, .. } => offsets.iter().for_each(|(at, committed)| {
                self.offsets.insert((group.clone(), *at), committed.offset.get());
            }),
            GroupRecord::OffsetsBegun { group, offsets, .. } => offsets.iter().for_each(|(at, begun)| {
                self.offsets.entry((group.clone(), *at)).or_insert(begun.offset.get());
            }),
            GroupRecord::OffsetsDeleted { group, partitions } => {
                self.offsets.retain(|(held, at), _| held != group || !partitions.contains(at));
            }
            GroupRecord::OffsetsExpired { group, partitions, .. } => {
                assert!(image.group(group).is_none_or(|group| group.members.is_empty()), "a live group");
                assert!(now.as_ms() >= 60_000);
                let is_kept = |at: &TopicPartition| image.group(group).is_some_and(|group| group.offsets.contains(*at));
                self.offsets.retain(|(held, at), _| held != group || !partitions.contains(at) || is_kept(at));
            }
            GroupRecord::GroupDeleted { group } => self.offsets.retain(|(held, _), _| held != group),
            GroupRecord::TopicDeleted { topic } => self.offsets.retain(|(_, at), _| at.topic != *topic),
            _ => {}
        }
    }

    fn check_image(&self, image: &GroupsImage) {
        let mut members = BTreeSet::new();
        let mut offsets = BTreeMap::new();
        for (id, group) in image.groups() {
            let mut owners = BTreeSet::new();
            for member in &group.members {
                assert!(members.insert(member.id.clone()), "{} is a member twice", member.id);
                for partition in member.assignment.partitions() {
                    assert!(owners.insert(*partition), "{partition} has two owners");
                }
            }
            offsets.extend(group.offsets.iter().map(|(at, held)| ((id.clone(), at), held.offset.get())));
        }
        assert_eq!(offsets, self.offsets);
    }
}

proptest! {
    #[test]
    fn groups_keep_their_promises(ops in ops()) {
        let mut world = World::new();
        ops.into_iter().for_each(|op| world.run(op));
        // At the end all proposed records are committed, and every waiting request is answered.
        world.commit_log(usize::MAX);
        world.wait(400_000);
        world.commit_log(usize::MAX);
        let waiting = world.readers.iter().filter(|reader| reader.waits_for.is_some()).count();
        prop_assert_eq!(waiting, 0);
    }
}
