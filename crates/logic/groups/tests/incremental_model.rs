//! Checks one group under random clients that change between the classic and the consumer protocol when they restart, with
//! lost answers and crashes of the leader:
//!
//! - Two members never read the same partition.
//! - A commit in an earlier epoch is accepted only from the member that has held the partition since then.
//! - When the faults end, the group becomes stable, with every partition read and even shares.

use std::collections::{BTreeMap, BTreeSet};

use highwater_groups::consumer::command::{
    CommitOffsets, ConsumerError, GroupState, HeartbeatError, Identity, JoinError, Joined, NewOffset, SyncError,
    SyncGroup,
};
use highwater_groups::consumer::consumer_protocol::{read_assignment, read_subscription, write_assignment};
use highwater_groups::consumer::{
    Answer, Assignment, Command, Decision, GenerationId, GroupId, GroupRecord, MemberId, Reply, Ticket,
};
use highwater_types::{PartitionId, TopicPartition};
use proptest::prelude::*;

use crate::coordinator::Coordinator;
use crate::script::parse::{self, Words};

const CLIENTS: usize = 5;

#[derive(Clone, Debug)]
enum Op {
    /// A client sends its next request.
    Step(usize),
    /// A client stops reading what is no longer assigned to it.
    Release(usize),
    /// A client gives up waiting for its answer.
    TimeOut(usize),
    /// A client commits a partition in the epoch before its own.
    LateCommit(usize, u32),
    Restart {
        client: usize,
        is_clean: bool,
        is_classic: bool,
    },
    Seek,
    Grow,
    Wait(u64),
    CommitLog,
    Crash,
}

fn ops() -> impl Strategy<Value = Vec<Op>> {
    let restart = |(client, is_clean, is_classic)| Op::Restart { client, is_clean, is_classic };
    let op = prop_oneof![
        60 => (0..CLIENTS).prop_map(Op::Step),
        15 => (0..CLIENTS).prop_map(Op::Release),
        4 => (0..CLIENTS).prop_map(Op::TimeOut),
        4 => (0..CLIENTS, 0..6_u32).prop_map(|(client, partition)| Op::LateCommit(client, partition)),
        8 => (0..CLIENTS, prop::bool::weighted(0.8), prop::bool::weighted(0.65)).prop_map(restart),
        1 => Just(Op::Seek),
        1 => Just(Op::Grow),
        3 => prop_oneof![Just(100), Just(6_000)].prop_map(Op::Wait),
        50 => Just(Op::CommitLog),
        2 => Just(Op::Crash),
    ];
    prop::collection::vec(op, 1..400)
}

/// A client. Odd ones are static members.
#[derive(Debug, Default)]
struct Reader {
    is_classic: bool,
    member: Option<MemberId>,
    epoch: GenerationId,
    /// The partitions that it reads, and below those of its last assignment.
    held: BTreeSet<u32>,
    given: BTreeSet<u32>,
    /// What the server knows that it reads. Without that, it sends a full heartbeat or joins again.
    reported: Option<BTreeSet<u32>>,
    /// The answer to its join, until it syncs.
    joined: Option<Joined>,
    waits_for: Option<Ticket>,
}

#[derive(Default)]
struct World {
    coordinator: Coordinator,
    readers: [Reader; CLIENTS],
    /// The member that got each partition last.
    last_readers: BTreeMap<u32, MemberId>,
    late_commits: BTreeMap<Ticket, (u32, MemberId)>,
}

fn group() -> GroupId {
    GroupId::new("g").unwrap()
}

pub(crate) fn command(line: &str) -> Command {
    let (verb, words) = line.split_once(' ').unwrap();
    parse::command(verb, &mut Words::new(words))
}

fn numbers(partitions: &[TopicPartition]) -> BTreeSet<u32> {
    partitions.iter().map(|at| at.partition.get()).collect()
}

fn numbers_of(named: Vec<(String, Vec<i32>)>) -> BTreeSet<u32> {
    named.into_iter().flat_map(|(_, numbers)| numbers).map(i32::cast_unsigned).collect()
}

/// Returns the sync of a classic member. A leader assigns in turn, and withholds what another member still reads.
fn sync(joined: Joined, partitions: u32) -> Command {
    let reads: Vec<_> =
        joined.members.iter().map(|it| numbers_of(read_subscription(&it.metadata).unwrap().1)).collect();
    let assignments = joined.members.iter().enumerate().map(|(place, member)| {
        let is_free = |at: &u32| reads[place].contains(at) || !reads.iter().any(|reads| reads.contains(at));
        let given = (0..partitions).skip(place).step_by(reads.len()).filter(is_free).map(u32::cast_signed).collect();
        (member.id.clone(), write_assignment(&BTreeMap::from([("t".to_owned(), given)])).into())
    });
    let by = Identity { member: joined.member, instance: None, generation: joined.generation };
    Command::Sync(SyncGroup {
        group: group(),
        by,
        protocol_type: None,
        protocol: None,
        assignments: assignments.collect(),
    })
}

impl Reader {
    fn names(&self, client: usize) -> String {
        let member = self.member.as_ref().map_or(String::new(), |member| format!("member={member}"));
        if client % 2 == 1 { format!("g {member} instance=i{client}") } else { format!("g {member}") }
    }

    fn next_request(&mut self, client: usize, partitions: u32) -> Command {
        if let Some(joined) = self.joined.take() {
            return sync(joined, partitions);
        }
        let (names, epoch) = (self.names(client), self.epoch);
        let owned = self.held.iter().map(|at| format!("t-{at}")).collect::<Vec<_>>().join(",");
        let is_known = self.reported.replace(self.held.clone()).map(|reported| reported == self.held);
        command(&match (self.is_classic, is_known) {
            (true, Some(true)) => format!("heartbeat {names} generation={epoch}"),
            (true, _) => format!("join {names} topics=t owned={owned} +skip"),
            (false, Some(true)) => format!("beat {names} epoch={epoch}"),
            (false, Some(false)) => format!("beat {names} epoch={epoch} owned={owned}"),
            (false, None) => format!("beat {names} epoch={epoch} owned={owned} topics=t rebalance_ms=20000"),
        })
    }

    /// Takes an answer, and returns the assignment in it.
    fn receive(&mut self, answer: Answer) -> Option<BTreeSet<u32>> {
        match answer {
            Answer::Consumer(Ok(answer)) => {
                (self.member, self.epoch) = (Some(answer.member), answer.epoch);
                return answer.assignment.as_deref().map(numbers);
            }
            Answer::Sync(Ok(synced)) => {
                let given = match &synced.assignment {
                    Assignment::Opaque(bytes) => numbers_of(read_assignment(bytes).unwrap().0),
                    Assignment::Partitions(partitions) => numbers(partitions),
                };
                self.reported = Some(&self.held | &given);
                return Some(given);
            }
            Answer::Join(Ok(joined)) => {
                (self.member, self.epoch) = (Some(joined.member.clone()), joined.generation);
                self.joined = Some(joined);
            }
            Answer::Heartbeat(Ok(())) => {}
            Answer::Heartbeat(Err(HeartbeatError::RebalanceInProgress(_)))
            | Answer::Sync(Err(SyncError::RebalanceInProgress(_)))
            | Answer::Join(Err(JoinError::Superseded(_))) => self.time_out(),
            Answer::Consumer(Err(ConsumerError::FencedEpoch { .. })) => {
                *self = Self { member: self.member.take(), ..Self::default() }
            }
            _ => *self = Self { is_classic: self.is_classic, ..Self::default() },
        }
        None
    }

    fn time_out(&mut self) {
        (self.waits_for, self.reported) = (None, None);
    }
}

impl World {
    fn after(ops: Vec<Op>) -> Self {
        let mut world = Self::default();
        world.coordinator.config.initial_rebalance_delay_ms = 0;
        *world.partitions() = 6;
        world.readers.iter_mut().skip(1).for_each(|reader| reader.is_classic = true);
        ops.into_iter().for_each(|op| world.run(op));
        world
    }

    fn partitions(&mut self) -> &mut u32 {
        self.coordinator.topics.entry(parse::topic("t")).or_default()
    }

    fn is_incremental(&self) -> bool {
        self.coordinator
            .image
            .group(&group())
            .and_then(|it| it.protocol_type.as_ref())
            .is_some_and(|it| it.is_incremental())
    }

    fn run(&mut self, op: Op) {
        match op {
            Op::Step(client) if self.readers[client].waits_for.is_none() => {
                let partitions = *self.partitions();
                let (ticket, decision) = self.coordinator.decide(self.readers[client].next_request(client, partitions));
                self.readers[client].waits_for = Some(ticket);
                self.take(decision);
            }
            Op::Step(_) => {}
            Op::Release(client) => self.readers[client].held = &self.readers[client].held & &self.readers[client].given,
            Op::TimeOut(client) => self.readers[client].time_out(),
            Op::LateCommit(client, partition) => self.commit_late(client, partition),
            Op::Restart { client, is_clean, is_classic } => {
                let old = std::mem::replace(&mut self.readers[client], Reader { is_classic, ..Reader::default() });
                let verb = if old.is_classic { "leave" } else { "beat" };
                if is_clean {
                    self.send(&format!("{verb} {} epoch=-{}", old.names(client), 1 + client % 2));
                }
            }
            Op::Seek => self.send("seek g +force t-0=0"),
            Op::Grow => {
                *self.partitions() += 1;
                self.send("topic-grown t");
            }
            Op::Wait(ms) => {
                let end = self.coordinator.now_ms + ms;
                while let Some(decision) = self.coordinator.tick(end) {
                    self.take(decision);
                }
            }
            Op::CommitLog => drop(self.commit_log()),
            Op::Crash => {
                self.coordinator.crash();
                self.readers.iter_mut().for_each(Reader::time_out);
            }
        }
    }

    fn commit_late(&mut self, client: usize, partition: u32) {
        let Reader { member: Some(member), epoch, .. } = &self.readers[client] else { return };
        let by =
            Some(Identity { member: member.clone(), instance: None, generation: GenerationId::new(epoch.get() - 1) });
        let at = TopicPartition { topic: parse::topic("t"), partition: PartitionId::new(partition) };
        let offsets = vec![(at, NewOffset::default())];
        let commit = CommitOffsets { group: group(), by, retention_ms: None, offsets, is_beginning: false };
        let (ticket, decision) = self.coordinator.decide(Command::CommitOffsets(commit));
        // A converted member counts as holding all that it might hold.
        self.late_commits.extend((!self.readers[client].is_classic).then(|| (ticket, (partition, member.clone()))));
        self.take(decision);
    }

    fn send(&mut self, line: &str) {
        let (_, decision) = self.coordinator.decide(command(line));
        self.take(decision);
    }

    fn take(&mut self, decision: Decision) {
        let replies = self.coordinator.propose(decision);
        self.deliver(replies);
    }

    fn commit_log(&mut self) -> Option<()> {
        let mut ends_round = false;
        let replies = self.coordinator.commit(|image, record| {
            ends_round |= matches!(record, GroupRecord::GenerationStarted(started) if started.leader.is_some());
            image.replay(record);
            if let GroupRecord::MemberChanged { member, .. } | GroupRecord::MemberReplaced { member, .. } = record {
                self.last_readers
                    .extend(numbers(member.assignment.partitions()).iter().map(|at| (*at, member.id.clone())));
            }
        })?;
        self.deliver(replies);
        // The classic protocol does not protect a static member that misses a join round.
        let generation = self.coordinator.image.generation(&group());
        self.readers.iter_mut().filter(|it| ends_round && it.epoch != generation).for_each(|it| it.held.clear());
        Some(())
    }

    fn deliver(&mut self, replies: Vec<Reply>) {
        for Reply { to, answer } in replies {
            if let (Some((partition, member)), Answer::Commit(Ok(_))) = (self.late_commits.remove(&to), &answer) {
                assert_eq!(self.last_readers[&partition], member, "a late commit of partition {partition}");
            }
            let Some(reader) = self.readers.iter_mut().find(|reader| reader.waits_for == Some(to)) else { continue };
            reader.waits_for = None;
            if let Some(given) = reader.receive(answer) {
                (reader.held, reader.given) = (&reader.held | &given, given);
                self.read_partitions();
            }
        }
    }

    /// Returns the partitions that members read, and checks that each has one reader.
    fn read_partitions(&self) -> BTreeSet<u32> {
        let members = &self.coordinator.image.group(&group()).unwrap().members;
        let is_member = |reader: &&Reader| members.iter().any(|member| Some(&member.id) == reader.member.as_ref());
        let mut read = BTreeSet::new();
        for at in self.readers.iter().filter(is_member).flat_map(|reader| &reader.held) {
            assert!(read.insert(*at), "partition {at} has two readers: {:?}", self.readers);
        }
        read
    }
}

proptest! {
    #[test]
    fn a_partition_never_has_two_readers_and_gets_one_in_the_end(ops in ops()) {
        let mut world = World::after(ops);
        for client in (0..CLIENTS).cycle().take(40 * CLIENTS) {
            [Op::Release(client), Op::Step(client), Op::Wait(200)].into_iter().for_each(|op| world.run(op));
            while world.commit_log().is_some() {}
        }
        let (_, described) = world.coordinator.decide(command("describe g"));
        let Answer::Describe(Ok(found)) = &described.then[0].answer else { panic!("{described:?}") };
        prop_assert_eq!((found.state, found.members.len()), (GroupState::Stable, CLIENTS));
        prop_assert_eq!(world.is_incremental(), world.readers.iter().any(|reader| !reader.is_classic));
        // In a classic group, it is the leader's job to notice new partitions.
        if world.is_incremental() {
            let count = *world.partitions() as usize;
            prop_assert_eq!(world.read_partitions().len(), count);
            let shares = count / CLIENTS..=count.div_ceil(CLIENTS);
            prop_assert!(world.readers.iter().all(|reader| shares.contains(&reader.held.len())));
        }
    }
}

#[test]
#[cfg(debug_assertions)]
#[should_panic(expected = "has two readers")]
fn the_model_notices_a_partition_that_is_given_before_it_is_released() {
    use highwater_groups::planted::{Bug, plant};
    plant(Some(Bug::GivenBeforeReleased));
    World::after([0, 1, 1].into_iter().flat_map(|client| [Op::Step(client), Op::CommitLog]).collect());
}
