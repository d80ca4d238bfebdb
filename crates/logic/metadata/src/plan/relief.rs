//! Relief: moves replicas off a disk that is filling, the largest first, until it has room again.

use std::cmp::Reverse;

use highwater_types::NodeId;

use super::spread::swapped;
use super::{Plan, Reason};

pub(super) fn steps(plan: &mut Plan<'_>, filling: &[NodeId]) {
    for donor in filling {
        relieve(plan, *donor);
    }
}

fn relieve(plan: &mut Plan<'_>, donor: NodeId) {
    let held = plan.image.partitions().filter(|(_, _, held)| !held.is_moving() && held.replicas.contains(&donor));
    let mut held: Vec<_> = held.map(|(id, _, held)| (id, &held.replicas, plan.survey.usage(id))).collect();
    held.sort_by_key(|(.., usage)| Reverse(usage.bytes));
    for (partition, replicas, usage) in held {
        let loads = &plan.loads;
        let load = loads.of(donor);
        if load.planned.bytes <= load.disk.filling_bytes() || usage.bytes == 0 {
            return;
        }
        if plan.touched.contains(&partition) || !loads.has_majority(replicas) {
            continue;
        }
        let by_room =
            loads.ready_by(|_, load| Reverse(load.disk.balance_bytes_max().saturating_sub(load.planned.bytes)));
        let taker = by_room.into_iter().find(|taker| {
            !replicas.contains(taker)
                && loads.of(*taker).has_room_to_balance(usage)
                && loads.keeps_racks(replicas, donor, *taker)
        });
        if let Some(taker) = taker
            && !plan.begin_move(partition, replicas, swapped(replicas, donor, taker), Reason::FillingDisk)
        {
            return;
        }
    }
}
