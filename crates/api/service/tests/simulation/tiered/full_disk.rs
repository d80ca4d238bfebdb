//! Another program takes every free byte of a disk, also those that the node releases or frees.

use highwater_storage::disk::sim::CrashMode;

use super::run::Run;
use crate::world::World;

/// Each machine in turn has a full disk while its segments are closed and removed. It also starts on that disk.
pub fn disks_stay_full(world: &mut World) {
    let (mut dice, mut run) = (world.clients.dice(), Run::begin(world));
    for index in 0..run.world.hosts.len() {
        for ms in 0..4_000 {
            run.world.hosts[index].disk.fill();
            if ms == 3_000 {
                run.world.hosts[index].crash(*dice.pick(&CrashMode::ALL));
                run.world.start(index + 1);
            }
            run.clients.within(run.world, 1, &|_| false);
        }
        run.world.heal();
        run.await_upload();
    }
    run.finish();
}
