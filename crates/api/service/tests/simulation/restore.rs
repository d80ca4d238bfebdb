//! A cluster is restored from its bucket again and again, and machines stop at a later call to their disk each time: in the
//! restore itself, and in the first start after it.
//!
//! A run tries every [`STRIDE`]th call, from one that its seed chooses.

use std::rc::Rc;
use std::sync::Arc;

use futures_util::FutureExt;
use highwater_broker::restore::{ClusterPlan, RestoreError, RestoreOptions};
use highwater_runtime::clock::Clock;
use highwater_storage::disk::Disk;
use highwater_storage::disk::sim::{CrashMode, SimDisk};
use highwater_tests::Dice;
use highwater_types::Timestamp;

use crate::bucket::SimBucket;
use crate::host::{DATA, Entrance, START_MS};
use crate::power_loss::produce;
use crate::trace::note;
use crate::transactions::check::read;
use crate::transactions::clients::{Clients, Place};
use crate::world::World;

const STRIDE: u64 = 9;
/// The records of the first stay in the bucket, and the nodes download those of the second, which is compacted.
const PLACES: [Place; 2] = [("events", 0), ("table", 0)];
const RECORDS: u64 = 5;

struct Run<'a> {
    world: &'a mut World,
    clients: Rc<Clients>,
    bucket: SimBucket,
    dice: Dice,
}

/// The restore itself is interrupted. No node starts on what it leaves, and it can be repeated.
pub fn restore_is_interrupted(world: &mut World) {
    at_each_step(world, |run, nth| {
        let mode = *run.dice.pick(&CrashMode::ALL);
        run.world.hosts[0].disk.crash_at(nth, mode);
        let was_cut = run.restore().is_err();
        let first = &mut run.world.hosts[0];
        first.disk = first.disk.reboot();
        // The start reboots once more, which would undo what a killed process has not synced.
        first.disk.settle();
        let has = |name: &str| first.disk.open(format!("{DATA}/{name}").as_ref()).is_ok();
        // The last calls come after the restore has taken effect.
        let is_complete = has("identity") && !has("restoring");
        if has("restoring") {
            first.is_wiped = true;
            run.world.start(1);
            run.world.until("the node refuses an unfinished restore", |world| !world.hosts[0].is_up());
            let first = &mut run.world.hosts[0];
            (first.disk, first.is_wiped) = (first.disk.reboot(), false);
        }
        if !is_complete {
            run.restore().unwrap();
        }
        run.world.heal();
        was_cut
    });
}

/// One machine stops in its first start, and sometimes all others with it.
pub fn first_start_is_interrupted(world: &mut World) {
    at_each_step(world, |run, nth| {
        run.restore().unwrap();
        run.world.heal();
        let (victim, mode) = (run.dice.index(run.world.hosts.len()), *run.dice.pick(&CrashMode::ALL));
        let disk = run.world.hosts[victim].disk.clone();
        disk.crash_at(nth, mode);
        let has_ended = |world: &mut World| disk.is_crashed() || is_serving(world);
        run.world.until("the restored cluster serves", has_ended);
        disk.clear_faults();
        if disk.is_crashed() && run.dice.percent(50) {
            run.world.hosts.iter_mut().for_each(|host| host.crash(mode));
            run.world.heal();
        }
        disk.is_crashed()
    });
}

/// Loses the cluster and calls `bring_back`, until that no longer reaches the call with this number.
fn at_each_step(world: &mut World, bring_back: fn(&mut Run, u64) -> bool) {
    let mut run = Run::begin(world);
    for nth in (run.dice.between(1..=STRIDE)..).step_by(STRIDE as usize) {
        note!("the cluster is lost, and its restore is interrupted at call {nth}");
        for host in &mut run.world.hosts {
            host.crash(CrashMode::LosePending);
            host.wipe();
            host.is_wiped = false;
        }
        run.clients.nodes.take();
        let was_cut = bring_back(&mut run, nth);
        run.check();
        if !was_cut || run.world.history.is_violated() {
            return;
        }
    }
}

fn is_serving(world: &mut World) -> bool {
    world.hosts.iter().all(|host| host.entrance().is_some()) && world.have_caught_up()
}

impl<'a> Run<'a> {
    /// Forms a cluster with topics and coordinators, and waits until the bucket has all of it.
    fn begin(world: &'a mut World) -> Self {
        let (bucket, dice, nodes) = (world.add_bucket(), world.clients.dice(), world.hosts.len() as u32);
        assert!(world.form());
        let mut run = Self { world, clients: Rc::default(), bucket, dice };
        let clients = run.clients.clone();
        run.wait_for(async move {
            clients.create_topic("events", 1, nodes, &[("remote.storage.enable", "true")]).await;
            clients.create_topic("table", 1, nodes, &[("cleanup.policy", "compact")]).await;
            let coordinators =
                |node: Entrance| async move { node.client.find_transaction_coordinator("any").await.ok() };
            clients.ask(1_000, coordinators).await.unwrap();
            for (number, place) in (0..RECORDS).flat_map(|number| PLACES.map(|place| (number, place))) {
                clients.ask(1_000, |node| produce(node, place, number)).await.unwrap();
            }
        });
        let is_whole = |plan: ClusterPlan| {
            let partitions = plan.topics.iter().flat_map(|topic| &topic.partitions);
            plan.topics.len() == 3 && partitions.map(|it| it.records.end.get()).sum::<u64>() == 2 * RECORDS
        };
        let is_stored = (0..50).any(|_| {
            run.world.steps(200);
            let options = run.options(SimDisk::new(0));
            run.wait_for(async move { options.plan().await }).unwrap().is_ok_and(is_whole)
        });
        assert!(is_stored, "the bucket lacks a part of the cluster");
        run
    }

    fn options(&mut self, disk: SimDisk) -> RestoreOptions {
        RestoreOptions {
            tier: self.bucket.tier(1),
            disk: Arc::new(disk),
            data_dir: DATA.into(),
            nodes: self.world.hosts.len(),
            replicas_per_node_max: 100,
            skip: 1_000,
            skips_damaged: false,
            clock: Clock::simulated(self.dice.roll(), Timestamp::from_ms(START_MS + self.world.now.cast_signed())),
        }
    }

    fn restore(&mut self) -> Result<(), RestoreError> {
        let options = self.options(self.world.hosts[0].disk.clone());
        self.world.run_offline(options.restore()).unwrap().map(drop)
    }

    fn wait_for<T: 'static>(&mut self, work: impl Future<Output = T> + 'static) -> Option<T> {
        let task = self.world.local.spawn_local(work);
        self.clients.within(self.world, 60_000, &|_| task.is_finished());
        task.now_or_never().map(Result::unwrap)
    }

    /// Checks that each partition takes a record, and that each replica has the restored ones.
    fn check(&mut self) {
        if !self.world.until("the restored cluster serves", is_serving) {
            return;
        }
        let clients = self.clients.clone();
        let found = self.wait_for(async move {
            let mut found = Vec::new();
            for place in PLACES {
                clients.ask(3_000, |node| produce(node, place, RECORDS)).await?;
                let nodes = clients.nodes.borrow().clone();
                for node in nodes {
                    let seen = node.runtime.spawn(read(node.clone(), place)).await.ok()?;
                    found.push(Vec::from_iter(seen.iter().map(|record| record.1).filter(|number| *number < RECORDS)));
                }
            }
            Some(found)
        });
        let found = found.flatten();
        let is_whole = |numbers: &Vec<u64>| numbers.iter().copied().eq(0..RECORDS);
        if !self.world.history.is_violated() && !found.as_ref().is_some_and(|found| found.iter().all(is_whole)) {
            self.world.history.object("restores_are_whole", format!("the replicas have {found:?}"));
        }
    }
}
