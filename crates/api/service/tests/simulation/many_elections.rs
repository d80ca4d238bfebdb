//! A node fails that leads more partitions than the others may campaign for at once, and those stall meanwhile.

use std::collections::BTreeMap;
use std::rc::Rc;

use highwater_storage::disk::sim::CrashMode;
use highwater_types::{PartitionId, Term, TopicName, TopicPartition};

use crate::host;
use crate::network::Machine;
use crate::transactions::clients::Clients;
use crate::world::World;

const TOPIC: &str = "wide";
const PARTITIONS: u32 = 450;
/// Longer than a follower waits for its leader, and shorter than a link stays open without a message.
const STALL_MS: u64 = 1_100;

/// Returns the machine and the term of each partition's leader that serves.
fn leaders(world: &World) -> BTreeMap<u32, (Machine, Term)> {
    let name = TopicName::new(TOPIC).unwrap();
    let mut leaders = BTreeMap::new();
    for host in &world.hosts {
        let Some((router, first)) = host.router().zip(host.partition(&name)) else { continue };
        for number in 0..PARTITIONS {
            let id = TopicPartition { partition: PartitionId::new(number), ..first };
            let Some(handle) = router.open_partition(id) else { continue };
            let leadership = handle.replica().current_leadership();
            if leadership.serves_writes {
                leaders.insert(number, (host.machine, leadership.term));
            }
        }
    }
    leaders
}

fn all_have_leaders(world: &mut World) -> bool {
    leaders(world).len() == PARTITIONS as usize
}

/// All partitions get a leader in time, and those of the other nodes keep theirs.
pub fn after_a_kill(world: &mut World) {
    assert!(world.form());
    let clients = Rc::<Clients>::default();
    clients.within(world, 1_000, &|_| true);
    world.local.spawn_local(async move { clients.create_topic(TOPIC, PARTITIONS, 3, &[]).await });
    if !world.until("the partitions have leaders", all_have_leaders) {
        return;
    }
    world.steps(3_000);
    let mut dice = world.clients.dice();
    let killed: Machine = *dice.pick(&[1, 2, 3]);
    let stalled = killed % 3 + 1;
    let mut healthy = leaders(world);
    healthy.retain(|_, (machine, _)| *machine != killed);

    host::find(&mut world.hosts, killed).crash(CrashMode::KeepAll);
    for _ in 0..2 {
        world.steps(dice.between(300..=1_000));
        host::find(&mut world.hosts, stalled).hold(world.now);
        world.steps(STALL_MS);
        host::find(&mut world.hosts, stalled).release(world.now);
    }
    if !world.within(3_000, all_have_leaders) {
        return world.history.object("it_elects", format!("only {} partitions have a leader", leaders(world).len()));
    }
    world.steps(1_000);
    let afterwards = leaders(world);
    healthy.retain(|number, leader| afterwards.get(number) != Some(leader));
    if !healthy.is_empty() {
        world.history.object("healthy_leaders_stay", format!("these were deposed: {healthy:?}"));
    }
}
