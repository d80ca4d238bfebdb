//! Runs with transactions and compaction, under the same faults as the other runs.
//!
//! Each transaction has a number. It writes that to both partitions of `plain`, commits it as an offset, sets it as a key
//! of the compacted `table`, and deletes an earlier key there. Workers copy `plain` 0 to `copies`, with acks that publish.

pub mod check;
pub mod clients;
mod joined;
pub mod starts;

use std::rc::Rc;

use tokio::task::JoinHandle;

use self::clients::{Clients, IDS};
use crate::world::World;

const FAULTS_MS: u64 = 12_000;
/// Longer than a transaction that its producer has left stays open.
pub const STUCK_MS: u64 = crate::world::TIMEOUT_MS;

/// The clients while they work.
pub struct Run {
    pub clients: Rc<Clients>,
    tasks: Vec<JoinHandle<()>>,
}

pub fn live(world: &mut World) {
    let Some(run) = Run::begin(world) else { return };
    world.begin_faults();
    run.clients.within(world, FAULTS_MS, &|_| false);
    run.end(world);
}

impl Run {
    /// Forms the cluster, and starts the clients.
    pub fn begin(world: &mut World) -> Option<Self> {
        if !world.form() {
            return None;
        }
        let clients = Rc::new(Clients::default());
        let prepared = world.local.spawn_local(Rc::clone(&clients).prepare());
        assert!(clients.within(world, STUCK_MS, &|_| prepared.is_finished()), "the topics were not created");
        let mut tasks: Vec<_> =
            (0..5).map(|role| world.local.spawn_local(Rc::clone(&clients).run(role, world.clients.dice()))).collect();
        tasks.push(world.local.spawn_local(joined::work(Rc::clone(&clients))));
        Some(Self { clients, tasks })
    }

    /// Ends all faults, lets the clients finish, and compares every replica with what they were told.
    pub fn end(self, world: &mut World) {
        let Self { clients, tasks } = self;
        let run = |world: &mut World, ms, is_done: &dyn Fn(&mut World) -> bool| clients.within(world, ms, is_done);
        world.heal();
        let before = clients.attempts.borrow().len();
        let commits = |id: &&str| {
            clients.attempts.borrow()[before..]
                .iter()
                .filter(|one| one.id == *id && one.is_committed == Some(true))
                .count()
        };
        if !run(world, STUCK_MS, &|_| IDS[..3].iter().all(|id| commits(id) >= 10)) {
            return world.history.object("it_heals", "a producer commits nothing after the faults".to_owned());
        }
        clients.is_ending.set(true);
        let is_over = |world: &mut World| {
            tasks.iter().all(|task| task.is_finished())
                && world.have_caught_up()
                && clients.nodes.borrow().iter().all(check::is_stable)
        };
        if !run(world, STUCK_MS, &is_over) {
            return world.history.object("no_stuck_readers", "a transaction does not end".to_owned());
        }
        let checked = world.local.spawn_local(check::replicas(Rc::clone(&clients), world.history.clone()));
        run(world, STUCK_MS, &|_| checked.is_finished());
        assert!(checked.is_finished() || world.history.is_violated(), "the replicas cannot be read");
    }
}
