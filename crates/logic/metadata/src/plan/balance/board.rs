//! The replicas that a balance may move, by their nodes and by their topics.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use highwater_types::{NodeId, TopicPartition};

use super::Waits;
use crate::plan::loads::{Loads, TopicCounts};
use crate::plan::spread::swapped;
use crate::plan::survey::Usage;
use crate::plan::{Plan, Reason};

/// A partition that may start to move.
#[derive(Clone, Copy)]
pub(super) struct Piece<'a> {
    id: TopicPartition,
    /// The place of its topic in [`Board::topics`].
    pub(super) topic: usize,
    replicas: &'a [NodeId],
    pub(super) usage: Usage,
}

impl Piece<'_> {
    /// Returns whether the racks and the taker's limits allow a move.
    pub(super) fn may_move(&self, loads: &Loads, donor: NodeId, taker: NodeId) -> bool {
        !self.replicas.contains(&taker)
            && loads.of(taker).has_room_to_balance(self.usage)
            && loads.keeps_racks(self.replicas, donor, taker)
    }
}

/// Pieces by the nodes that hold them, the lightest first.
#[derive(Default)]
pub(super) struct Holders<'a>(BTreeMap<NodeId, BTreeMap<(u64, TopicPartition), Piece<'a>>>);

impl<'a> Holders<'a> {
    pub(super) fn of(pieces: impl Iterator<Item = Piece<'a>>) -> Self {
        let mut by_node: BTreeMap<NodeId, Vec<_>> = BTreeMap::new();
        for piece in pieces {
            for node in piece.replicas {
                by_node.entry(*node).or_default().push(((piece.usage.weight(), piece.id), piece));
            }
        }
        Self(by_node.into_iter().map(|(node, pieces)| (node, pieces.into_iter().collect())).collect())
    }

    pub(super) fn on(&self, node: NodeId) -> impl DoubleEndedIterator<Item = &Piece<'a>> {
        self.0.get(&node).into_iter().flat_map(BTreeMap::values)
    }

    pub(super) fn remove(&mut self, piece: &Piece<'_>) {
        for node in piece.replicas {
            self.0.entry(*node).or_default().remove(&(piece.usage.weight(), piece.id));
        }
    }

    /// Returns the first taker that can have one of a donor's pieces, and the lightest such piece that is `wanted`.
    pub(super) fn find(
        &self,
        loads: &Loads,
        donor: NodeId,
        takers: impl Iterator<Item = NodeId>,
        wanted: impl Fn(&Piece<'_>, NodeId) -> bool,
    ) -> Option<(Piece<'a>, NodeId)> {
        // A large cluster may have many takers in a rack that can have none of the pieces.
        let mut closed_racks = BTreeSet::new();
        for taker in takers.filter(|taker| loads.of(*taker).has_room_to_balance(Usage::default())) {
            let rack = loads.of(taker).rack.as_str();
            if closed_racks.contains(rack) {
                continue;
            }
            let mut open = self.on(donor).filter(|piece| loads.keeps_racks(piece.replicas, donor, taker)).peekable();
            if open.peek().is_none() {
                closed_racks.insert(rack);
            }
            if let Some(piece) = open.find(|piece| wanted(piece, taker) && piece.may_move(loads, donor, taker)) {
                return Some((*piece, taker));
            }
        }
        None
    }
}

pub(super) struct TopicPieces {
    /// Their places in [`Board::pieces`].
    pub(super) pieces: Range<usize>,
    pub(super) counts: TopicCounts,
}

pub(super) struct Board<'a> {
    pub(super) pieces: Vec<Piece<'a>>,
    pub(super) topics: Vec<TopicPieces>,
}

impl<'a> Board<'a> {
    pub(super) fn new(plan: &Plan<'a>) -> Self {
        let mut board = Self { pieces: Vec::new(), topics: Vec::new() };
        for topic in plan.image.topics() {
            let first = board.pieces.len();
            for (partition, assignment) in topic.numbered_partitions() {
                let id = TopicPartition { topic: topic.id, partition };
                let replicas = assignment.replicas.as_slice();
                if !assignment.is_moving() && plan.loads.has_majority(replicas) {
                    board.pieces.push(Piece { id, topic: board.topics.len(), replicas, usage: plan.survey.usage(id) });
                }
            }
            let counts = TopicCounts::of_replicas(&topic.partitions);
            board.topics.push(TopicPieces { pieces: first..board.pieces.len(), counts });
        }
        board
    }

    /// Returns the pieces in a range that have no step yet.
    pub(super) fn holders(&self, plan: &Plan<'_>, range: Range<usize>) -> Holders<'a> {
        let pieces = self.pieces.get(range).into_iter().flatten();
        Holders::of(pieces.filter(|piece| !plan.touched.contains(&piece.id)).copied())
    }

    /// Returns whether the topic of a piece is spread no worse after a move.
    pub(super) fn topic_allows(&self, piece: &Piece<'_>, donor: NodeId, taker: NodeId) -> bool {
        self.topics.get(piece.topic).is_some_and(|topic| topic.counts.allows(donor, taker))
    }

    pub(super) fn begin_move(
        &mut self,
        plan: &mut Plan<'_>,
        piece: &Piece<'_>,
        (donor, taker): (NodeId, NodeId),
        reason: Reason,
    ) -> Result<(), Waits> {
        if !plan.begin_move(piece.id, piece.replicas, swapped(piece.replicas, donor, taker), reason) {
            return Err(Waits);
        }
        if let Some(topic) = self.topics.get_mut(piece.topic) {
            topic.counts.shift(donor, taker);
        }
        Ok(())
    }
}
