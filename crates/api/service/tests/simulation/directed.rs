//! Schedules that each aim at one bug. World, network and invariants are the same as in the random runs, but every step
//! is chosen. They must pass without the bug.

mod access;
mod calls;
mod clocks;
pub mod gaps;
pub mod moves;
pub mod producers;
pub mod queues;
mod receives;
pub mod transactions;

use std::cell::RefCell;
use std::rc::Rc;

use highwater_groups::consumer::command::{CommitOffsets, NewOffset};
use highwater_groups::consumer::{Answer, Command, GroupId};
use highwater_metadata::GROUPS_TOPIC;
use highwater_storage::disk::Disk;
use highwater_storage::disk::sim::CrashMode;
use highwater_types::{ErrorCode, Offset, PartitionId, TopicId, TopicName, TopicPartition};

use crate::front::{Request, Response};
use crate::history::{self, Call, Fate, Reply, named};
use crate::host::{self, Host};
use crate::network::Machine;
use crate::trace::note;
use crate::workload::producer;
use crate::world::World;

/// The longest time that a schedule waits for one condition, in virtual milliseconds.
const SOON_MS: u64 = 10_000;

/// A follower's log is damaged in the middle. This follower and one that was down must not elect a leader that lacks
/// the records acknowledged after the damage.
pub fn damage_in_the_middle(world: &mut World) {
    let Some((_, [leader, damaged, away])) = world.prepare() else { return };
    world.crash(away, CrashMode::KeepAll);
    if !world.store_a_checkpoint(damaged) {
        return;
    }
    world.store(1);
    let (path, position) = world.end_of_log(damaged);
    world.store(4);
    world.crash(damaged, CrashMode::KeepAll);
    world.crash(leader, CrashMode::KeepAll);
    // Without a power loss, a replica does not doubt a tail that it drops.
    world.host(damaged).disk.flip_bit(&path, position, 3).unwrap();
    note!("a bit of {} at {position} is flipped on machine {damaged}", path.display());
    world.start(damaged);
    world.start(away);
    world.go_on_without(leader);
}

/// The disk of a follower damages its last entry during a power loss, so that it looks like a torn tail. This follower and
/// one that was down must not elect a leader without that entry while the old leader starts again.
pub fn damage_at_the_end(world: &mut World) {
    let Some((_, [leader, damaged, away])) = world.prepare() else { return };
    world.crash(away, CrashMode::KeepAll);
    if !world.store_a_checkpoint(damaged) {
        return;
    }
    world.store(1);
    let (path, position) = world.end_of_log(damaged);
    world.crash(leader, CrashMode::LosePending);
    // Otherwise the journal would have a second copy.
    world.host(damaged).disk.settle();
    world.crash(damaged, CrashMode::LosePending);
    let host = world.host(damaged);
    host.disk = host.disk.reboot();
    for (journal, _) in host.files().iter().filter(|(path, _)| path.to_string_lossy().contains("journal")) {
        host.disk.remove(journal).unwrap();
    }
    host.disk.settle();
    host.disk.flip_bit(&path, position, 3).unwrap();
    world.start(damaged);
    // The tail is gone after this start, but the replica has to remember it.
    world.steps(1_000);
    world.crash(damaged, CrashMode::KeepAll);
    world.start(damaged);
    world.start(away);
    world.go_on_without(leader);
}

/// A voter loses power after its vote has made a leader, before anything else is on its disk. It must not vote again in
/// that term.
pub fn forgotten_vote(world: &mut World) {
    let Some((_, machines)) = world.prepare() else { return };
    // Even a slow disk sometimes has the vote before the election ends, so one attempt is not enough.
    for _ in 0..4 {
        let Some(leader) = world.leader().filter(|_| !world.history.is_violated()) else { break };
        lose_a_vote(world, machines, leader);
        world.heal();
        world.steps(3_000);
    }
    world.finish();
}

fn lose_a_vote(world: &mut World, machines: [Machine; 3], first: Machine) {
    world.hosts.iter_mut().for_each(|host| host.disk_ms_max = 300);
    world.crash(first, CrashMode::KeepAll);
    let mut elected = None;
    world.within(3 * SOON_MS, |world| {
        elected = world.leader().filter(|leader| *leader != first);
        elected.is_some()
    });
    let Some(elected) = elected else { return world.history.object("it_elects", "no leader was elected".to_owned()) };
    let voter = machines.into_iter().find(|machine| ![first, elected].contains(machine)).unwrap();
    world.crash(voter, CrashMode::LosePending);
    world.cut_off(elected);
    world.hosts.iter_mut().for_each(|host| host.disk_ms_max = 2);
    world.start(first);
    world.start(voter);
    world.within(SOON_MS, |world| world.leads(first) || world.leads(voter));
}

/// A node restarts with an empty disk. This node and one that was down must not elect a leader that lacks records which
/// the wiped node had acknowledged.
pub fn wiped_voter(world: &mut World) {
    let Some((_, [leader, one, other])) = world.prepare() else { return };
    // The first voter forms clusters, so it restarts in a different way.
    let (wiped, away) = if one == 1 { (other, one) } else { (one, other) };
    world.crash(away, CrashMode::KeepAll);
    world.store(5);
    world.crash(wiped, CrashMode::KeepAll);
    world.host(wiped).wipe();
    world.start(wiped);
    let has_a_place = |world: &mut World| world.host(wiped).disk.open("/data/identity".as_ref()).is_ok();
    world.within(SOON_MS, has_a_place);
    world.crash(leader, CrashMode::KeepAll);
    world.start(away);
    world.go_on_without(leader);
}

/// A node restarts with an older copy of its data directory, made while it ran. This node and one that was down must
/// not elect a leader that lacks records acknowledged since the copy.
pub fn older_copy(world: &mut World) {
    let Some((_, [leader, copied, away])) = world.prepare() else { return };
    let copy = world.host(copied).copy();
    // The node that will be down sees progress of the copied node after the copy, but not the records.
    world.steps(5_000);
    world.crash(away, CrashMode::LosePending);
    world.store(5);
    world.crash(copied, CrashMode::KeepAll);
    world.host(copied).put_back(&copy);
    world.crash(leader, CrashMode::KeepAll);
    world.start(copied);
    world.start(away);
    world.go_on_without(leader);
}

/// A leader is paused while another is elected and acknowledges records. It continues without a connection to the other
/// nodes, and a client requests the end of the partition before the node can learn of the new leader.
pub fn leader_that_was_held(world: &mut World) {
    let Some((topic, [held, ..])) = world.prepare() else { return };
    world.cut_off(held);
    let now = world.now;
    world.host(held).hold(now);
    let another = |world: &mut World| world.leader().is_some_and(|leader| leader != held);
    if !world.until("another leader is elected", another) {
        return;
    }
    world.store(3);
    let now = world.now;
    world.host(held).release(now);
    world.ask_for_the_end(held, &topic);
    world.heal();
    world.finish();
}

/// A single node shuts down in order while a commit is on its way to its slow disk. Its answer about the commit must
/// still be true after the restart.
pub fn stopped_while_committing(world: &mut World) {
    if !world.form() {
        return;
    }
    let name = TopicName::new(GROUPS_TOPIC).unwrap();
    world.ask(1, Request::Create { topic: name, partitions: 1, replicas: 1 });
    let group = GroupId::new("group").unwrap();
    let at = TopicPartition { topic: TopicId::from_bytes([7; 16]), partition: PartitionId::new(0) };
    let fetch = || {
        let command = Command::FetchOffsets { group: group.clone(), partitions: Some(vec![at]) };
        Request::Group { group: group.clone(), command, confirms: true }
    };
    if !world.until("there is a coordinator", |world| matches!(world.ask(1, fetch()), Some(Response::Group(_)))) {
        return;
    }
    world.host(1).disk_ms_max = 400;
    let offset = NewOffset { offset: Offset::new(5).unwrap(), leader_epoch: None, metadata: String::new() };
    let (by, retention_ms, offsets) = (None, None, vec![(at, offset)]);
    let commit =
        Command::CommitOffsets(CommitOffsets { group: group.clone(), by, retention_ms, offsets, is_beginning: false });
    let op = world.history.invoke(Call::Commit { group: 0, by: None, offsets: vec![(named(at), 5)] });
    let answer = world.begin_to_ask(1, Request::Group { group: group.clone(), command: commit, confirms: false });
    world.steps(10);
    world.host(1).stop();
    world.within(SOON_MS, |_| answer.borrow().is_some());
    let answer = answer.take().flatten();
    note!("the commit was answered: {answer:?}");
    let reply = match answer {
        Some(Response::Group(answer)) => Reply::Answer(answer),
        None | Some(Response::Refused { code: ErrorCode::OutcomeUnknown, .. }) => Reply::Unknown,
        Some(_) => Reply::NotDone,
    };
    world.history.replied(op, &reply, |_| Some(history::Answer::Plain));
    world.host(1).disk_ms_max = 2;
    world.until("the coordinator is back", |world| {
        let op = world.history.invoke(Call::FetchOffsets { group: 0 });
        let Some(Response::Group(Answer::Fetch(Ok(found)))) = world.ask(1, fetch()) else { return false };
        let told = found.first().and_then(|(_, found)| Some(found.as_ref()?.offset.get()));
        world.history.done(op, history::Answer::Offsets { offsets: vec![(named(at), told)] });
        true
    });
}

type Topic = (TopicName, TopicPartition);
/// The answer to a request, once it has arrived; the inner `None` if there will be none.
type Awaited = Rc<RefCell<Option<Option<Response>>>>;

impl World {
    /// Forms a cluster with a topic of one partition and three records on each replica. Returns the leader first.
    fn prepare(&mut self) -> Option<(Topic, [Machine; 3])> {
        if !self.form() {
            return None;
        }
        let name = TopicName::new("topic").unwrap();
        let partition = self.create(&name, 3)?;
        self.store(3);
        if !self.until("all replicas have the first records", Self::have_caught_up) {
            return None;
        }
        // The followers' records must be on their disks.
        self.steps(1_000);
        let leader = self.leader()?;
        let followers: Vec<Machine> = self.clients.nodes.iter().copied().filter(|node| *node != leader).collect();
        Some(((name, partition), [leader, followers[0], followers[1]]))
    }

    /// Creates a topic with one partition.
    fn create(&mut self, name: &TopicName, replicas: u32) -> Option<TopicPartition> {
        let request = Request::Create { topic: name.clone(), partitions: 1, replicas };
        let Some(Response::Topic { id: topic }) = self.ask(1, request) else {
            self.history.object("topics_can_be_made", "the topic was not created".to_owned());
            return None;
        };
        self.history.created(name, topic);
        Some(TopicPartition { topic, partition: PartitionId::new(0) })
    }

    fn host(&mut self, machine: Machine) -> &mut Host {
        host::find(&mut self.hosts, machine)
    }

    fn crash(&mut self, machine: Machine, mode: CrashMode) {
        self.host(machine).crash(mode);
    }

    /// Cuts the connections between a machine and the other nodes; clients still reach it.
    pub fn cut_off(&mut self, machine: Machine) {
        note!("machine {machine} is cut off");
        let nodes = self.clients.nodes.clone();
        let others = nodes.iter().filter(|other| **other != machine);
        self.network.state().cuts.extend(others.flat_map(|other| [(machine, *other), (*other, machine)]));
    }

    /// Returns whether a machine leads the topic's partition, as far as it knows.
    fn leads(&mut self, machine: Machine) -> bool {
        self.host(machine).led_partitions() > 0
    }

    /// Returns the first machine that leads the topic's partition and is not paused.
    fn leader(&mut self) -> Option<Machine> {
        let up = self.hosts.iter().filter(|host| !host.is_held() && host.led_partitions() > 0);
        up.map(|host| host.machine).next()
    }

    /// Lets the two other machines elect a leader, if they can, and store records; then the former leader returns.
    fn go_on_without(&mut self, leader: Machine) {
        if self.within(SOON_MS, |world| world.leader().is_some_and(|elected| elected != leader)) {
            self.store(2);
        }
        self.heal();
        self.finish();
    }

    /// Stores records, one after another.
    fn store(&mut self, count: u64) {
        let (name, mut dice) = (TopicName::new("topic").unwrap(), self.clients.dice());
        for _ in 0..count {
            let is_stored = self.until("a record is stored", |world| {
                let Some(to) = world.leader() else { return false };
                let Some(partition) = world.host(to).partition(&name) else { return false };
                let values = vec![world.clients.value(None)];
                let batch = producer::batch(&values, None, &mut dice);
                let op = world.history.invoke(Call::Produce { partition: named(partition), values });
                let answer = world.ask(to, Request::Produce { topic: name.clone(), partition: 0, batch });
                let fate = if let Some(Response::Stored { base }) = answer { Fate::At(base) } else { Fate::Unknown };
                world.history.done(op, history::Answer::Produced { fates: vec![fate] });
                fate.is_acknowledged()
            });
            if !is_stored {
                return;
            }
        }
    }

    /// Stores a record, and waits until a machine has written a checkpoint. A log that ends before its checkpoint is
    /// recognised as damaged, so damage that is to go unnoticed comes after one, and long before the next.
    fn store_a_checkpoint(&mut self, machine: Machine) -> bool {
        let checkpoint = self.checkpoint(machine);
        self.store(1);
        self.until("the record is in a checkpoint", |world| world.checkpoint(machine) != checkpoint)
    }

    fn ask_for_the_end(&mut self, machine: Machine, (name, partition): &Topic) {
        let op = self.history.invoke(Call::EndOffset { partition: named(*partition) });
        let answer = self.ask(machine, Request::End { topic: name.clone(), partition: 0 });
        note!("machine {machine} returned for the end: {answer:?}");
        if let Some(Response::End(end)) = answer {
            self.history.done(op, history::Answer::Bounds { log_start: 0, end });
        }
    }

    /// Sends a request to a node, and waits for the answer.
    fn ask(&mut self, to: Machine, request: Request) -> Option<Response> {
        let answer = self.begin_to_ask(to, request);
        self.within(SOON_MS, |_| answer.borrow().is_some());
        answer.take().flatten()
    }

    /// Sends a request to a node; the answer arrives while the schedule continues.
    fn begin_to_ask(&mut self, to: Machine, request: Request) -> Awaited {
        let answer = Awaited::default();
        let call = self.network.call(self.clients.number(), to, request);
        let place = Rc::clone(&answer);
        self.local.spawn_local(async move { *place.borrow_mut() = Some(call.await) });
        answer
    }

    /// Returns the content of the checkpoint beside the topic's log.
    fn checkpoint(&mut self, machine: Machine) -> Option<Vec<u8>> {
        let path = self.end_of_log(machine).0.with_file_name("checkpoint");
        let file = self.host(machine).disk.open(&path).ok()?;
        let mut content = vec![0; usize::try_from(file.size().unwrap()).unwrap()];
        file.read_at(0, &mut content).unwrap();
        Some(content)
    }

    /// Returns the segment of the topic's partition on a machine, and the position of its last byte.
    fn end_of_log(&mut self, machine: Machine) -> (std::path::PathBuf, u64) {
        let host = self.host(machine);
        let key = host.partition(&TopicName::new("topic").unwrap()).unwrap();
        let hex = key.topic.to_string().replace('-', "");
        let is_its_segment = |path: &std::path::Path| {
            let text = path.to_string_lossy().replace('-', "");
            text.contains(&hex) && path.extension().is_some_and(|extension| extension == "segment")
        };
        let files = host.files();
        let Some((path, bytes)) = files.iter().find(|(path, _)| is_its_segment(path)) else {
            panic!("no segment of {hex} among {files:?}")
        };
        let mut content = vec![0; usize::try_from(*bytes).unwrap()];
        host.disk.open(path).unwrap().read_at(0, &mut content).unwrap();
        let last = content.iter().rposition(|byte| *byte != 0).unwrap();
        (path.clone(), last as u64)
    }
}
