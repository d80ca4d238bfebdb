//! Runs with tiered storage. Segments are short and leave the disks as soon as they may, so that the bucket has the only copy.

mod check;
pub mod full_disk;
pub mod results;
mod run;
pub mod snapshot;

use std::rc::Rc;

use highwater_bucket::Operation::{Delete, Get, List, Put};
use highwater_metadata::AlterTopic;
use highwater_storage::disk::sim::CrashMode;
use highwater_types::TopicName;

use self::run::{Run, SETTINGS};
use crate::bucket::{Fault, SimBucket, Step};
use crate::host::{self, Entrance};
use crate::trace::note;
use crate::transactions::clients::{Clients, PLAIN};
use crate::transactions::{self, STUCK_MS};
use crate::world::World;

const FAULTS_MS: u64 = 15_000;
/// The longest time without an acknowledgement while only the bucket fails.
const ACK_PAUSE_MS_MAX: u64 = 500;

/// Any faults of machines, the network and the bucket, at random.
pub fn random_faults(world: &mut World) {
    let mut run = Run::begin(world);
    run.read_at_random();
    disturb(run.world, &run.clients, &run.bucket);
    run.finish();
}

/// The same faults, with the clients and the invariants of the runs with transactions.
pub fn with_transactions(world: &mut World) {
    let bucket = world.add_bucket();
    let Some(run) = transactions::Run::begin(world) else { return };
    let clients = Rc::clone(&run.clients);
    let enable = |node: Entrance| async move {
        let set = SETTINGS.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
        let change = AlterTopic { name: TopicName::new(PLAIN[0].0).unwrap(), set, unset: Vec::new(), partitions: None };
        node.controller.alter_topic(change).await.ok()
    };
    world.local.spawn_local(async move { clients.ask(100, enable).await });
    assert!(run.clients.within(world, STUCK_MS, &|_| run::has_left_the_disks(&run.clients, PLAIN[0])));
    disturb(world, &run.clients, &bucket);
    // The cache forgets its errors meanwhile.
    run.clients.within(world, 1_500, &|_| false);
    run.end(world);
}

fn disturb(world: &mut World, clients: &Clients, bucket: &SimBucket) {
    let (mut dice, end) = (world.clients.dice(), world.now + FAULTS_MS);
    world.begin_faults();
    while world.now < end && !world.history.is_violated() {
        bucket.state().fault = dice.percent(70).then(|| (dice.pick(&Fault::ALL).0, *dice.pick(&[10, 30, 100])));
        clients.within(world, dice.between(200..=2_500), &|_| false);
    }
    bucket.state().fault = None;
    world.heal();
}

/// Each fault of the bucket lasts until health names it. Producers do not notice, and uploads resume afterwards.
pub fn each_fault(world: &mut World) {
    let mut run = Run::begin(world);
    run.read_at_random();
    for (fault, words) in Fault::ALL {
        run.bucket.state().fault = Some((fault, 100));
        run.call("health_names_the_fault", move |node| async move {
            let health = node.client.cluster_health(Default::default()).await.ok()?;
            health.problems.iter().any(|problem| problem.text.contains(words)).then_some(())
        });
        run.bucket.state().fault = None;
        run.await_upload();
    }
    let pause = run.longest_pause_ms();
    if pause > ACK_PAUSE_MS_MAX {
        run.world.history.object("producers_go_on", format!("nothing was acknowledged for {pause} ms"));
    }
    run.finish();
    run.delete_topics();
}

/// The leader loses its power at each step of an upload and a deletion.
pub fn leaders_die(world: &mut World) {
    at_each_step(world, |host, _| host.crash(CrashMode::LosePending));
}

/// The leader is paused at each step, and continues with it when its successor has uploaded and deleted.
pub fn leaders_are_paused(world: &mut World) {
    at_each_step(world, host::Host::hold);
}

fn at_each_step(world: &mut World, stop: fn(&mut host::Host, u64)) {
    let (mut dice, mut run) = (world.clients.dice(), Run::begin(world));
    let (records, manifests) = ("/records", "/manifests");
    let requests = [
        (Put, records),
        (Get, records),
        (List, manifests),
        (Put, manifests),
        (Get, manifests),
        (Delete, manifests),
        (Delete, records),
    ];
    // Only these two are followed by a commit instead of the next request.
    let commits = [(Get, records), (Delete, records)];
    for ((operation, directory), is_done) in
        requests.map(|it| (it, false)).into_iter().chain(commits.map(|it| (it, true)))
    {
        let step = Step { operation, directory, is_done };
        let Some(machine) = run.await_step(step) else { return };
        note!("machine {machine} has reached {step:?}");
        run.world.steps(if is_done { dice.below(12) } else { 0 });
        stop(host::find(&mut run.world.hosts, machine), run.world.now);
        if run.world.hosts.len() == 1 {
            run.world.heal();
        }
        run.await_upload();
        run.world.heal();
        run.until("it_heals", |world| world.hosts.iter().all(|host| host.entrance().is_some()));
    }
    run.finish();
}
