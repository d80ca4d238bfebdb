//! A node is short of memory, and the others have to know it for exactly as long.

use highwater_storage::disk::sim::CrashMode;
use highwater_types::shares::MemoryState;

use crate::world::World;

fn until_others_see(world: &mut World, state: MemoryState, what: &'static str) {
    world.until(what, |world| {
        world.hosts[1..].iter().all(|host| host.router().is_some_and(|it| it.shortage().state() == state))
    });
}

pub fn comes_and_goes(world: &mut World) {
    assert!(world.form());
    let mut dice = world.clients.dice();
    let shortage = world.hosts[0].router().unwrap().shortage().clone();
    shortage.set_here(true);
    until_others_see(world, MemoryState::Short, "all nodes know of the shortage");
    shortage.set_here(false);
    until_others_see(world, MemoryState::Enough, "all nodes know of its end");

    shortage.set_here(true);
    world.steps(dice.between(0..=1_000));
    world.hosts[1].crash(*dice.pick(&CrashMode::ALL));
    world.start(2);
    until_others_see(world, MemoryState::Short, "a restarted node learns of the shortage");
    world.hosts[0].crash(*dice.pick(&CrashMode::ALL));
    until_others_see(world, MemoryState::Enough, "a node that is gone restricts nobody");
}
