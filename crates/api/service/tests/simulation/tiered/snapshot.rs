//! A leader is cut off with records that it cannot commit, and later continues from a snapshot. Its high watermark moves
//! before its log is replaced, and no reader must get an answer from the old log in between.

use super::run::{KEPT, Run, replicas};
use crate::power_loss::partition;
use crate::world::World;

pub fn read_meanwhile(world: &mut World) {
    let mut run = Run::begin(world);
    run.until("it_elects", |world| replicas(world, KEPT).any(|replica| replica.leadership().serves_writes));
    let index = replicas(run.world, KEPT).position(|replica| replica.leadership().serves_writes).unwrap();
    let node = run.world.hosts[index].entrance().unwrap();
    let away = partition(&node, KEPT).unwrap();
    let (from, machine) = (away.watermarks().committed, run.world.hosts[index].machine);
    run.world.cut_off(machine);
    let beyond_its_log = || away.watermarks().log_end.saturating_add(3);
    run.until("uploads_resume", |world| {
        replicas(world, KEPT).filter(|replica| replica.is_remote(beyond_its_log())).count() == 2
    });
    let end = beyond_its_log();
    run.world.heal();
    run.world.hosts[index].disk_ms_max = 50;
    run.read_steadily(node, from..end);
    run.until("it_heals", |_| away.is_remote(end));
}
