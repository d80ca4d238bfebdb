//! Evens out numbers of replicas: moves them from the nodes with the most to those with the fewest, until the numbers differ
//! by at most one or no move is possible.

use std::collections::BTreeSet;

use highwater_types::NodeId;

use super::Waits;
use super::board::Board;
use crate::plan::loads::Load;
use crate::plan::{Plan, Reason};

/// Spreads each topic, because its partitions usually have a similar load.
pub(super) fn spread_topics(plan: &mut Plan<'_>, board: &mut Board<'_>) -> Result<(), Waits> {
    for topic in 0..board.topics.len() {
        even_out(plan, board, Some(topic))?;
    }
    Ok(())
}

pub(super) fn spread_replicas(plan: &mut Plan<'_>, board: &mut Board<'_>) -> Result<(), Waits> {
    even_out(plan, board, None)
}

/// Evens out the replicas of one topic, or of all.
fn even_out(plan: &mut Plan<'_>, board: &mut Board<'_>, topic: Option<usize>) -> Result<(), Waits> {
    let range = topic.and_then(|topic| board.topics.get(topic)).map_or(0..board.pieces.len(), |it| it.pieces.clone());
    if topic.is_some() && range.len() < 2 {
        return Ok(());
    }
    let reason = if topic.is_some() { Reason::TopicSpread } else { Reason::NodeSpread };
    let mut holders = None;
    let mut exhausted = BTreeSet::new();
    loop {
        let counts = topic.and_then(|topic| board.topics.get(topic)).map(|topic| &topic.counts);
        let count_of = |node: NodeId, load: &Load| counts.map_or(load.planned.replicas, |counts| counts.of(node));
        let nodes = plan.loads.ready_by(|node, load| (count_of(node, load), load.planned.replicas));
        let count = |node: NodeId| count_of(node, plan.loads.of(node));
        let Some(donor) = nodes.iter().copied().rfind(|node| !exhausted.contains(node)) else { return Ok(()) };
        let mut takers = nodes.iter().copied().take_while(|taker| count(*taker) + 2 <= count(donor)).peekable();
        if takers.peek().is_none() {
            return Ok(());
        }
        let holders = holders.get_or_insert_with(|| board.holders(plan, range.clone()));
        match holders.find(&plan.loads, donor, takers, |piece, taker| board.topic_allows(piece, donor, taker)) {
            Some((piece, taker)) => {
                holders.remove(&piece);
                board.begin_move(plan, &piece, (donor, taker), reason)?;
            }
            None => drop(exhausted.insert(donor)),
        }
    }
}
