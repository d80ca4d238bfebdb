//! Runs with a topic that is synced after its acknowledgements, on machines that lose power.
//!
//! Invariants: no offset is given twice, the replicas end equal, and an acknowledged record is missing only inside a
//! gap that they report. Where a majority stayed up there is no gap.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use highwater_broker::partition::{Acks, Conditions, PartitionHandle};
use highwater_storage::disk::sim::CrashMode;
use highwater_types::batch::{BatchBuilder, Compression, NO_HEADERS, ValidBatch};
use highwater_types::{Offset, OffsetRange};

use crate::host::Entrance;
use crate::transactions::check::read;
use crate::transactions::clients::{Clients, Place, located};
use crate::world::World;

const FAST: Place = ("fast", 0);

/// A cluster with the topic, and a producer that writes numbers to it.
struct Run<'a> {
    world: &'a mut World,
    clients: Rc<Clients>,
    acknowledged: Rc<RefCell<Vec<(Offset, u64)>>>,
}

/// Any faults, at random.
pub fn random_faults(world: &mut World) {
    let mut run = Run::begin(world, "400");
    run.world.begin_faults();
    run.pass(12_000);
    run.finish();
}

/// Only the leader and one follower have the newest records. That follower loses power, and is back while the leader is
/// away: its vote would elect the third replica.
pub fn one_of_three(world: &mut World) {
    let mut run = Run::begin(world, "5s");
    let [leader, follower, third] = run.leader_first();
    run.await_sync(follower);
    run.world.hosts[third].crash(CrashMode::KeepAll);
    run.await_acknowledgements();
    run.world.hosts[leader].crash(CrashMode::KeepAll);
    run.world.hosts[follower].crash(CrashMode::LosePending);
    run.world.start(follower + 1);
    run.world.start(third + 1);
    run.pass(10_000);
    let gaps = run.finish();
    if !gaps.is_empty() {
        world.history.object("a_majority_loses_nothing", format!("offsets {gaps:?} were skipped"));
    }
}

/// All lose power, and the only one that has the newest records comes back after the others went on.
pub fn all_and_one_is_late(world: &mut World) {
    let mut run = Run::begin(world, "5s");
    let [leader, follower, late] = run.leader_first();
    // Their disks become so slow that they sync nothing more, while the third writes checkpoints.
    [leader, follower].into_iter().for_each(|index| run.world.hosts[index].disk_ms_max = 600_000);
    run.pass(1_500);
    for host in &mut run.world.hosts {
        host.crash(CrashMode::LosePending);
        host.disk_ms_max = 2;
    }
    run.world.start(leader + 1);
    run.world.start(follower + 1);
    let began = run.world.now;
    run.await_acknowledgements();
    assert!((60_000..70_000).contains(&(run.world.now - began)), "the majority waits for a minute");
    let gaps = run.finish();
    let was_set_aside = world.hosts[late].files().iter().any(|(path, _)| path.starts_with("/data/quarantine"));
    assert!(world.history.is_violated() || (gaps.len() == 1 && was_set_aside), "{gaps:?}");
}

/// `flush.ms` holds without further appends.
pub fn synced_in_time(world: &mut World) {
    let mut run = Run::begin(world, "20");
    run.clients.is_ending.set(true);
    run.pass(40);
    let marks = run.replica(0).unwrap().watermarks();
    assert_eq!(marks.flushed, marks.log_end);
}

impl<'a> Run<'a> {
    fn begin(world: &'a mut World, flush_ms: &'static str) -> Self {
        assert!(world.form());
        let mut run = Self { world, clients: Rc::default(), acknowledged: Rc::default() };
        let (clients, acknowledged, replicas) = (run.clients.clone(), run.acknowledged.clone(), run.world.hosts.len());
        run.world.local.spawn_local(async move {
            clients.create_topic(FAST.0, 1, replicas as u32, &[("flush.ms", flush_ms)]).await;
            for number in (0..).take_while(|_| !clients.is_ending.get()) {
                let offset = clients.ask(1, |node| produce(node, FAST, number)).await;
                acknowledged.borrow_mut().extend(offset.map(|offset| (offset, number)));
                tokio::time::sleep(Duration::from_millis(2)).await;
            }
        });
        run.await_acknowledgements();
        run.pass(1_000);
        run
    }

    fn pass(&mut self, ms: u64) {
        self.clients.within(self.world, ms, &|_| false);
    }

    fn await_acknowledgements(&mut self) {
        let wanted = self.acknowledged.borrow().len() + 5;
        if !self.clients.within(self.world, 90_000, &|_| self.acknowledged.borrow().len() >= wanted) {
            self.world.history.object("it_heals", "the partition takes no records".to_owned());
        }
    }

    fn await_sync(&mut self, index: usize) {
        let replica = self.replica(index).unwrap();
        let before = replica.watermarks().flushed;
        assert!(self.clients.within(self.world, 6_000, &|_| replica.watermarks().flushed > before));
    }

    fn replica(&self, index: usize) -> Option<PartitionHandle> {
        partition(&self.world.hosts[index].entrance()?, FAST)
    }

    /// Returns the indexes of the three hosts.
    fn leader_first(&self) -> [usize; 3] {
        // Not `leads`: it reads the clock, which is the real one outside the runtime of a node.
        let leader = (0..3).find(|index| self.replica(*index).unwrap().leadership().serves_writes).unwrap();
        [0, 1, 2].map(|step| (leader + step) % 3)
    }

    /// Ends all faults, checks the invariants, and returns the gaps.
    fn finish(mut self) -> Vec<OffsetRange> {
        self.world.heal();
        self.await_acknowledgements();
        self.clients.is_ending.set(true);
        self.pass(500);
        let nodes = |world: &World| world.hosts.iter().filter_map(|host| host.entrance()).collect::<Vec<_>>();
        let votes = |node: &Entrance| partition(node, FAST).is_some_and(|replica| !replica.status().is_recovering);
        if !self
            .world
            .until("all replicas vote again", |world| world.have_caught_up() && nodes(world).iter().all(votes))
        {
            return Vec::new();
        }
        let (nodes, history) = (nodes(self.world), self.world.history.clone());
        let gaps = partition(&nodes[0], FAST).unwrap().gaps();
        let (acknowledged, reported) = (self.acknowledged.take(), gaps.clone());
        let checked = self.world.local.spawn_local(async move {
            for node in nodes {
                assert_eq!(partition(&node, FAST).unwrap().gaps(), reported);
                let seen = node.runtime.spawn(read(node.clone(), FAST)).await.unwrap();
                for (offset, number) in &acknowledged {
                    match seen.binary_search_by_key(offset, |record| record.0).map(|place| seen[place].1) {
                        Ok(found) if found == *number => {}
                        Ok(found) => {
                            return history.object("one_value_an_offset", format!("{offset}: {number}, {found}"));
                        }
                        Err(_) if reported.iter().any(|gap| gap.contains(*offset)) => {}
                        Err(_) => {
                            return history.object("acked_is_kept", format!("{offset} is missing, and in no gap"));
                        }
                    }
                }
            }
        });
        self.world.until("every replica can be read", |_| checked.is_finished());
        gaps
    }
}

pub fn partition(node: &Entrance, place: Place) -> Option<PartitionHandle> {
    node.router.open_partition(located(node, place)?)
}

pub async fn produce(node: Entrance, place: Place, number: u64) -> Option<Offset> {
    let mut batch = BatchBuilder::new(Compression::None);
    batch.append(node.client.clock().now(), Some(&number.to_be_bytes()), None, NO_HEADERS).unwrap();
    let batch = ValidBatch::check(batch.finish().unwrap(), usize::MAX).unwrap();
    let ticket = partition(&node, place)?.append_from(Conditions::default(), batch, Acks::Quorum, None).await.ok()?;
    ticket.await.ok()?.base_offset
}
