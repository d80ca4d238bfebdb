//! Balancing. Its goals, the most important first: racks; the spread of each topic; the number of replicas of each node;
//! their bytes and their load; and then the leaders of each topic and of each node.
//!
//! Invariant: a step comes closer to one goal, and gives up nothing of a more important one. So a balance ends, and no
//! step undoes another.

mod board;
mod counts;
pub(super) mod leadership;
mod weights;

use self::board::Board;
use super::spread::best_spread;
use super::{Plan, Reason};

/// A move has to wait for others. The steps behind it wait too, so that the limits choose no target.
struct Waits;

/// Returns whether the cluster is balanced.
pub(super) fn steps(plan: &mut Plan<'_>) -> bool {
    if move_replicas(plan).is_err() || plan.moving > 0 {
        return false;
    }
    leadership::steps(plan);
    plan.steps.is_empty()
}

fn move_replicas(plan: &mut Plan<'_>) -> Result<(), Waits> {
    if !plan.has_room_for(1) {
        return Err(Waits);
    }
    // The next plan counts these moves for their topics.
    if spread_over_racks(plan) {
        return Err(Waits);
    }
    let mut board = Board::new(plan);
    counts::spread_topics(plan, &mut board)?;
    counts::spread_replicas(plan, &mut board)?;
    weights::steps(plan, &mut board)
}

/// Moves replicas that share their rack to racks with fewer replicas of their partition. Returns whether there are any.
fn spread_over_racks(plan: &mut Plan<'_>) -> bool {
    let mut has_work = false;
    for (partition, _, assignment) in plan.image.partitions() {
        let replicas = &assignment.replicas;
        if assignment.is_moving() || plan.touched.contains(&partition) || !plan.loads.has_majority(replicas) {
            continue;
        }
        if let Some(target) = best_spread(&plan.loads, replicas, plan.survey.usage(partition)) {
            has_work = true;
            plan.begin_move(partition, replicas, target, Reason::Racks);
        }
        if !plan.has_room_for(1) {
            break;
        }
    }
    has_work
}
