//! Schedules with nodes that have no replica of a partition. Most move it off a node and back to it. They need five nodes.

pub mod old_metadata;

use std::sync::{Arc, Mutex};

use highwater_metadata::{Assignment, Command, CreateTopic};
use highwater_proto::v1::Acks;
use highwater_runtime::admission::ByteBudget;
use highwater_service::{Append, FetchTopic, Received};
use highwater_storage::disk::Disk;
use highwater_storage::disk::sim::CrashMode;
use highwater_types::batch::{BatchBuilder, Compression, NO_HEADERS};
use highwater_types::{NodeId, TopicName, TopicPartition};

use super::SOON_MS;
use crate::front::append_one;
use crate::host::Entrance;
use crate::network::Machine;
use crate::trace::note;
use crate::transactions::check;
use crate::world::World;

/// The node that loses its replica and gets it again.
const RETURNING: Machine = 4;
/// A node without a replica, through which the operator works.
const OPERATOR: Machine = 5;
const WITH_IT: [Machine; 3] = [1, 2, RETURNING];
const WITHOUT_IT: [Machine; 3] = [1, 2, 3];
const LED_BY_IT: [Machine; 3] = [RETURNING, 1, 2];

/// The time after which the other nodes have given up their links to a silent one.
const LINKS_END_MS: u64 = 4_000;
/// Longer than an append waits for a link before it is made anew.
const APPEND_WAITS_MS: u64 = 2_000;

/// Less than the followers of a leader that is gone wait before an election.
const HAND_OVER_MS: u64 = 200;

const DELETED_KEY: u64 = 1;
const OTHER_KEY: u64 = 2;

/// The reason why a node does not hear that it has lost its replica.
#[derive(Clone, Copy, Debug)]
enum Absence {
    Down,
    CutOff,
    Paused,
}

pub fn back_to_a_node_that_was_down(world: &mut World) {
    deleted_meanwhile(world, Absence::Down);
}

pub fn back_to_a_node_that_was_cut_off(world: &mut World) {
    deleted_meanwhile(world, Absence::CutOff);
}

pub fn back_to_a_node_that_was_paused(world: &mut World) {
    deleted_meanwhile(world, Absence::Paused);
}

/// While the partition is off the node, a key is deleted and its tombstone is compacted away. The node hears of both
/// moves at once, and must not show the key again.
fn deleted_meanwhile(world: &mut World, absence: Absence) -> Option<()> {
    let compacted = [("cleanup.policy", "compact"), ("max.compaction.lag.ms", "1"), ("delete.retention.ms", "0")];
    let partition = world.create_on(LED_BY_IT, &compacted)?;
    world.write(DELETED_KEY, Some(b"v"))?;
    world.wait("the node has the key", |world| world.has_deleted_key(RETURNING))?;
    // The record must be on its disk.
    world.steps(1_000);
    world.take_away(RETURNING, absence);
    // What is sent on a link that is still open would arrive later.
    world.steps(LINKS_END_MS);
    world.move_to(partition, WITHOUT_IT)?;
    world.write(DELETED_KEY, None)?;
    world.wait("the key and its tombstone are gone", |world| {
        world.write(OTHER_KEY, Some(b"v"));
        world.steps(500);
        WITHOUT_IT.iter().all(|machine| !world.has_deleted_key(*machine))
    })?;
    world.begin_move(partition, LED_BY_IT)?;
    // An append that waits for the link would bring the first move alone.
    world.steps(APPEND_WAITS_MS);
    let now = world.now;
    world.host(RETURNING).release(now);
    world.heal();
    world.until_moved(partition, LED_BY_IT)?;
    world.wait("all replicas catch up", World::have_caught_up)?;
    if world.has_deleted_key(RETURNING) {
        world.history.object("no_lost_tombstones", format!("machine {RETURNING} has a deleted key again"));
    }
    Some(())
}

/// A follower is down during both moves, so it still counts the node among the members. Together with the new and empty
/// replica of that node, it must not elect a leader, which would lack the records that were acknowledged meanwhile.
pub fn back_with_a_member_that_missed_it(world: &mut World) {
    let Some(partition) = world.create_on(WITH_IT, &[]) else { return };
    let [leader, behind, _] = WITH_IT;
    world.store(3);
    world.steps(1_000);
    world.crash(behind, CrashMode::KeepAll);
    world.move_to(partition, WITHOUT_IT);
    world.store(3);
    world.until("the node has deleted its log", |world| {
        world.host(RETURNING).disk.list("/data/logs".as_ref()).unwrap().len() == 1
    });
    world.crash(leader, CrashMode::KeepAll);
    world.crash(3, CrashMode::KeepAll);
    world.start(behind);
    world.begin_move(partition, WITH_IT);
    world.go_on_without(leader);
    world.until_moved(partition, WITH_IT);
}

/// The leader is paused during both moves, so its members are those of the second move's target. It continues while the
/// other replicas are down, and must not report that move as done: the node that really has a vote would delete its log.
pub fn back_with_a_leader_that_missed_it(world: &mut World) {
    let Some(partition) = world.create_on(WITH_IT, &[]) else { return };
    let [deposed, other, _] = WITH_IT;
    world.store(3);
    let now = world.now;
    world.host(deposed).hold(now);
    // Otherwise the messages of its successor would wait for it.
    world.network.state().cuts.extend([(other, deposed), (3, deposed)]);
    world.move_to(partition, WITHOUT_IT);
    world.store(3);
    world.crash(other, CrashMode::KeepAll);
    world.crash(3, CrashMode::KeepAll);
    let now = world.now;
    world.host(deposed).release(now);
    world.begin_move(partition, WITH_IT);
    if world.within(SOON_MS / 2, |world| world.assignment(partition).is_some_and(|held| !held.is_moving())) {
        return world.history.object("moves_are_carried_out", "a move ended that no majority took part in".to_owned());
    }
    world.heal();
    world.until_moved(partition, WITH_IT);
    world.store(1);
    world.finish();
}

/// A follower's disk is full, so it falls behind while its node stays available. Every node has to know that, and that it
/// has caught up later.
pub fn follower_that_lags(world: &mut World) {
    static LARGE: [u8; 16 << 10] = [7; _];
    let Some(partition) = world.create_on(WITH_IT, &[]) else { return };
    let [leader, behind, other] = WITH_IT;
    let all_see = |world: &mut World, in_sync: &[Machine]| {
        (1..=OPERATOR).all(|machine| world.in_sync_at(machine, partition).is_some_and(|seen| seen == in_sync))
    };
    let keep_replicas = Command::SetAutopilot { is_on: false };
    world.on_node(OPERATOR, |node| async move { node.controller.submit(keep_replicas).await.ok() }).unwrap();
    world.until("all replicas are in sync", |world| all_see(world, &WITH_IT));
    let disk = world.host(behind).disk.clone();
    // The node frees its reserve when the disk is full, so the disk is filled again and again.
    for _ in 0..256 {
        disk.fill();
        world.write(OTHER_KEY, Some(&LARGE));
    }
    let is_known = |world: &mut World| {
        disk.fill();
        all_see(world, &[leader, other])
    };
    if !world.within(SOON_MS, is_known) {
        for machine in 1..=OPERATOR {
            let seen = world.in_sync_at(machine, partition);
            note!("machine {machine} counts {seen:?} as in sync");
        }
        return world.history.object("lags_are_known", format!("machine {behind} counts as in sync on some node"));
    }
    // No node may forget the lag while the leader, and then a node without a replica, is down and starts again.
    for restarted in [leader, OPERATOR] {
        let is_forgotten = |world: &mut World| {
            disk.fill();
            (1..=OPERATOR).any(|at| world.in_sync_at(at, partition).is_some_and(|seen| seen.contains(&behind)))
        };
        world.crash(restarted, CrashMode::KeepAll);
        if world.within(SOON_MS, is_forgotten) {
            return world.history.object("lags_are_known", format!("the stop of machine {restarted} hides the lag"));
        }
        world.start(restarted);
        if world.within(SOON_MS, is_forgotten) {
            return world.history.object("lags_are_known", format!("the start of machine {restarted} hides the lag"));
        }
    }
    disk.set_capacity(None);
    world.until("all replicas are in sync again", |world| all_see(world, &WITH_IT));
}

/// A move takes the replica of the leader away. The node that the move names leads as soon as the move is done.
pub fn off_the_leader(world: &mut World) {
    let Some(partition) = world.create_on(WITH_IT, &[]) else { return };
    for target in [[3, 2, RETURNING], [RETURNING, 1, 2], WITHOUT_IT] {
        world.store(3);
        world.move_to(partition, target);
        if !world.within(HAND_OVER_MS, |world| world.leads(target[0])) {
            return world.history.object("moves_are_carried_out", format!("machine {} does not lead", target[0]));
        }
    }
    world.store(1);
    world.finish();
}

/// Without an operator, a replica leaves a node whose disk stays full.
pub fn off_a_full_disk(world: &mut World) {
    let Some(partition) = world.create_on(WITH_IT, &[]) else { return };
    let [_, full, _] = WITH_IT;
    world.store(3);
    let disk = world.host(full).disk.clone();
    world.until("the replica has left the full disk", |world| {
        disk.fill();
        world.assignment(partition).is_some_and(|held| !held.holds(NodeId::new(full as u64)))
    });
    world.heal();
    world.store(1);
    world.finish();
}

fn topic() -> TopicName {
    TopicName::new("topic").unwrap()
}

fn nodes(machines: [Machine; 3]) -> Vec<NodeId> {
    machines.map(|machine| NodeId::new(machine as u64)).to_vec()
}

impl World {
    /// Like [`World::until`], for `?`.
    fn wait(&mut self, what: &'static str, holds: impl FnMut(&mut Self) -> bool) -> Option<()> {
        self.until(what, holds).then_some(())
    }

    fn take_away(&mut self, machine: Machine, absence: Absence) {
        let now = self.now;
        match absence {
            Absence::Down => self.crash(machine, CrashMode::LosePending),
            Absence::CutOff => self.cut_off(machine),
            Absence::Paused => self.host(machine).hold(now),
        }
    }

    /// Runs a task on a node; returns its result, if it has one in time.
    fn on_node<T: Send + 'static, F>(&mut self, machine: Machine, task: impl FnOnce(Entrance) -> F) -> Option<T>
    where
        F: Future<Output = Option<T>> + Send + 'static,
    {
        let (task, result) = (task(self.host(machine).entrance()?), Arc::new(Mutex::new(None)));
        let place = Arc::clone(&result);
        self.host(machine).spawn(async move {
            let done = task.await;
            *place.lock().unwrap() = Some(done);
        });
        self.within(SOON_MS, |_| result.lock().unwrap().is_some());
        result.lock().unwrap().take().flatten()
    }

    /// Forms the cluster, and creates a topic with one partition on these machines, of which the first leads.
    fn create_on(&mut self, machines: [Machine; 3], settings: &[(&str, &str)]) -> Option<TopicPartition> {
        self.form().then_some(())?;
        let settings = settings.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
        let create = CreateTopic { name: topic(), partitions: 1, replicas: 3, settings, is_validate_only: false };
        let created = self.on_node(OPERATOR, |node| async move { node.controller.create_topic(create).await.ok() });
        self.history.created(&topic(), created.expect("the topic is created").id);
        let partition = self.host(OPERATOR).partition(&topic()).unwrap();
        self.wait("the partition has a leader", |world| world.leader().is_some())?;
        self.move_to(partition, machines)?;
        self.wait("the preferred leader leads", |world| world.leads(machines[0]))?;
        Some(partition)
    }

    fn assignment(&mut self, partition: TopicPartition) -> Option<Assignment> {
        self.host(OPERATOR).router()?.image().assignment(partition).cloned()
    }

    /// Returns the replicas that a node tells its clients are in sync.
    fn in_sync_at(&mut self, machine: Machine, partition: TopicPartition) -> Option<Vec<Machine>> {
        // The view reads the clock, which is simulated only on the node.
        let view = self.on_node(machine, |node| async move { Some(node.client.cluster_view()) })?;
        let id = |machine: Machine| NodeId::new(machine as u64);
        let leader = self.leader().map(id);
        Some(WITH_IT.into_iter().filter(|replica| view.is_in_sync(partition, leader, id(*replica))).collect())
    }

    /// Begins a move. The returning node is unfenced just before, as it is when one of its heartbeats gets through.
    fn begin_move(&mut self, partition: TopicPartition, machines: [Machine; 3]) -> Option<()> {
        note!("the partition is moved to {machines:?}");
        self.wait("the move begins", |world| {
            let begun = world.on_node(OPERATOR, |node| async move {
                node.controller.submit(Command::UnfenceNode { node: NodeId::new(RETURNING as u64) }).await.ok()?;
                node.controller.submit(Command::MoveReplicas { partition, target: nodes(machines) }).await.ok()
            });
            begun.is_some()
        })
    }

    fn move_to(&mut self, partition: TopicPartition, machines: [Machine; 3]) -> Option<()> {
        self.begin_move(partition, machines)?;
        self.until_moved(partition, machines)
    }

    fn until_moved(&mut self, partition: TopicPartition, machines: [Machine; 3]) -> Option<()> {
        self.wait("the move is done", |world| {
            world.assignment(partition).is_some_and(|held| !held.is_moving() && held.replicas == nodes(machines))
        })
    }

    /// Stores a value or a tombstone, through whichever node leads.
    fn write(&mut self, key: u64, value: Option<&'static [u8]>) -> Option<()> {
        let write = move |node: Entrance| async move {
            let (mut batch, now) = (BatchBuilder::new(Compression::None), node.client.clock().now());
            batch.append(now, Some(&key.to_be_bytes()), value, NO_HEADERS).unwrap();
            let batch = batch.finish().unwrap();
            let request = Append {
                permit: ByteBudget::new(1 << 20).acquire(batch.len()).await.unwrap(),
                topics: vec![(FetchTopic::Name(topic().to_string()), vec![(0, Received::Batch(batch))])],
                acks: Ok(Acks::Quorum),
                transactional_id: None,
                adds_partitions: false,
                accepts_any_sequence: false,
            };
            append_one(&node.client, request).await.ok()?.await.ok().map(drop)
        };
        self.wait("a record is stored", |world| world.leader().and_then(|to| world.on_node(to, write)).is_some())
    }

    /// Returns whether the replica on a machine has a record of the key that is deleted.
    fn has_deleted_key(&mut self, machine: Machine) -> bool {
        let read = self.on_node(machine, |node| async move { Some(check::read(node, ("topic", 0)).await) });
        read.expect("the replica can be read").iter().any(|(_, key, _)| *key == DELETED_KEY)
    }
}
