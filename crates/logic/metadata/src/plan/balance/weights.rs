//! Evens out bytes and load. A heavy replica is exchanged for a light one, so that the numbers of replicas stay even.
//!
//! Measurements change all the time. So only a large difference causes a move, and the move leaves a part of it.

use std::collections::BTreeSet;

use highwater_types::NodeId;

use super::Waits;
use super::board::{Board, Holders, Piece};
use crate::plan::loads::Loads;
use crate::plan::{Plan, Reason};

/// Two nodes count as even while their weights differ by less than this, or by less than a fifth of the greater one.
const GAP_MIN: u64 = 16 << 20;
/// The number of pieces of a node that are considered for one exchange.
const CANDIDATES_MAX: usize = 32;

struct Exchange<'a> {
    heavy: Piece<'a>,
    /// `None` if the taker has fewer replicas anyway.
    light: Option<Piece<'a>>,
    taker: NodeId,
}

pub(super) fn steps(plan: &mut Plan<'_>, board: &mut Board<'_>) -> Result<(), Waits> {
    let mut holders = None;
    let mut exhausted = BTreeSet::new();
    loop {
        let nodes = plan.loads.ready_by(|_, load| load.planned.weight);
        let Some(donor) = nodes.iter().copied().rfind(|node| !exhausted.contains(node)) else { return Ok(()) };
        let mut takers = nodes.iter().copied().take_while(|taker| gap(&plan.loads, donor, *taker).is_some()).peekable();
        if takers.peek().is_none() {
            return Ok(());
        }
        let holders = holders.get_or_insert_with(|| board.holders(plan, 0..board.pieces.len()));
        let Some(exchange) = takers.find_map(|taker| find(&plan.loads, board, holders, donor, taker)) else {
            exhausted.insert(donor);
            continue;
        };
        let Exchange { heavy, light, taker } = exchange;
        // Half of an exchange would make the numbers uneven.
        if light.is_some() && !(plan.has_room_for(2) && plan.may_receive(donor)) {
            return Err(Waits);
        }
        holders.remove(&heavy);
        board.begin_move(plan, &heavy, (donor, taker), Reason::Weight)?;
        if let Some(light) = light {
            holders.remove(&light);
            board.begin_move(plan, &light, (taker, donor), Reason::Weight)?;
        }
    }
}

/// Returns by how much a donor is heavier than a taker, if that is worth a move.
fn gap(loads: &Loads, donor: NodeId, taker: NodeId) -> Option<u64> {
    let weight = loads.of(donor).planned.weight;
    let gap = weight.saturating_sub(loads.of(taker).planned.weight);
    (gap >= GAP_MIN.max(weight / 5)).then_some(gap)
}

fn find<'a>(
    loads: &Loads,
    board: &Board<'_>,
    holders: &Holders<'a>,
    donor: NodeId,
    taker: NodeId,
) -> Option<Exchange<'a>> {
    let gap = gap(loads, donor, taker)?;
    let is_useful = |piece: &&Piece<'_>| (gap / 1_000..=gap / 4 * 3).contains(&piece.usage.weight());
    let heavy_ones = holders.on(donor).rev().filter(is_useful).take(CANDIDATES_MAX);
    let has_fewer = loads.of(taker).planned.replicas < loads.of(donor).planned.replicas;
    for heavy in heavy_ones.filter(|piece| piece.may_move(loads, donor, taker)) {
        let topic_allows = board.topic_allows(heavy, donor, taker);
        if topic_allows && has_fewer {
            return Some(Exchange { heavy: *heavy, light: None, taker });
        }
        let keeps_topics =
            |light: &&Piece<'_>| light.topic == heavy.topic || topic_allows && board.topic_allows(light, taker, donor);
        let light_ones = holders.on(taker).take_while(|light| light.usage.weight() <= heavy.usage.weight() / 2);
        let light = light_ones.filter(keeps_topics).take(CANDIDATES_MAX).find(|it| it.may_move(loads, taker, donor));
        if let Some(light) = light {
            return Some(Exchange { heavy: *heavy, light: Some(*light), taker });
        }
    }
    None
}
