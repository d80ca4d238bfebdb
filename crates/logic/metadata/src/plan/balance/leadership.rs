//! Evens out the preferred leaders, first of each topic and then of all. Leadership moves from the nodes that lead the most
//! to those that lead the fewest, if necessary through other nodes, until the numbers differ by at most one or no such
//! chain is left.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use highwater_types::{NodeId, TopicPartition};

use crate::command::Command;
use crate::plan::loads::TopicCounts;
use crate::plan::{Plan, Reason};

/// A partition whose leader may change.
#[derive(Clone, Copy)]
struct Led<'a> {
    /// The place of its topic in [`Leadership::topics`].
    topic: usize,
    replicas: &'a [NodeId],
}

/// Partitions by their preferred leaders.
type ByLeader<'a> = BTreeMap<NodeId, BTreeMap<TopicPartition, Led<'a>>>;

/// One link of a chain: a partition, its leader, and the next one.
type Change = (TopicPartition, NodeId, NodeId);

#[derive(Default)]
struct Leadership {
    topics: Vec<TopicCounts>,
    /// The new preferred leaders.
    changed: BTreeMap<TopicPartition, NodeId>,
}

pub(in crate::plan) fn steps(plan: &mut Plan<'_>) {
    let mut leadership = Leadership::default();
    let mut all = ByLeader::new();
    for topic in plan.image.topics() {
        let place = leadership.topics.len();
        leadership.topics.push(topic.partitions.iter().filter_map(|held| held.preferred_leader()).collect());
        let mut own = ByLeader::new();
        for (partition, assignment) in topic.numbered_partitions() {
            let id = TopicPartition { topic: topic.id, partition };
            let replicas = assignment.replicas.as_slice();
            let may_change = !plan.touched.contains(&id) && replicas.iter().all(|node| plan.loads.of(*node).is_ready);
            if let (Some(leader), true) = (replicas.first(), may_change) {
                own.entry(*leader).or_default().insert(id, Led { topic: place, replicas });
            }
        }
        if topic.partitions.len() > 1 {
            leadership.even_out(plan, &mut own, Some(place));
        }
        for (leader, led) in own {
            all.entry(leader).or_default().extend(led);
        }
    }
    leadership.even_out(plan, &mut all, None);
    for (partition, node) in leadership.changed {
        if plan.image.assignment(partition).and_then(|held| held.preferred_leader()) != Some(node) {
            plan.add(Command::PreferLeader { partition, node }, Reason::Leaders);
        }
    }
}

impl Leadership {
    /// Evens out the leaders of one topic, or of all.
    fn even_out(&mut self, plan: &mut Plan<'_>, led: &mut ByLeader<'_>, topic: Option<usize>) {
        let mut exhausted = BTreeSet::new();
        while self.changed.len() < plan.limits.steps_max {
            let counts = topic.and_then(|topic| self.topics.get(topic));
            let count = |node: NodeId| counts.map_or(plan.loads.of(node).leads, |counts| counts.of(node));
            let nodes = plan.loads.ready_by(|node, load| Reverse((count(node), load.leads)));
            let Some(donor) = nodes.iter().copied().find(|node| !exhausted.contains(node)) else { return };
            let is_taker = |node: NodeId| count(node) + 2 <= count(donor);
            if !nodes.last().copied().is_some_and(is_taker) {
                return;
            }
            // Within one topic, the nodes in the middle of a chain keep their numbers.
            let allows = |partition: Led<'_>, from, to| {
                topic.is_some() || self.topics.get(partition.topic).is_some_and(|counts| counts.allows(from, to))
            };
            match find_chain(led, donor, is_taker, allows) {
                Ok(chain) => chain.into_iter().for_each(|change| self.apply(plan, led, change)),
                // They lead no more than the donor, and reach no other nodes.
                Err(reached) => exhausted.extend(reached),
            }
        }
    }

    fn apply(&mut self, plan: &mut Plan<'_>, led: &mut ByLeader<'_>, (id, from, to): Change) {
        let Some(partition) = led.entry(from).or_default().remove(&id) else { return };
        led.entry(to).or_default().insert(id, partition);
        if let Some(counts) = self.topics.get_mut(partition.topic) {
            counts.shift(from, to);
        }
        plan.loads.count_leader(Some(&from), Some(&to));
        self.changed.insert(id, to);
    }
}

/// Returns changes after which the donor leads one partition fewer and a taker one more; or else the nodes that it reaches.
fn find_chain(
    led: &ByLeader<'_>,
    donor: NodeId,
    is_taker: impl Fn(NodeId) -> bool,
    allows: impl Fn(Led<'_>, NodeId, NodeId) -> bool,
) -> Result<Vec<Change>, Vec<NodeId>> {
    let mut reached: BTreeMap<NodeId, Option<Change>> = BTreeMap::from([(donor, None)]);
    let mut next = VecDeque::from([donor]);
    while let Some(from) = next.pop_front() {
        for (id, partition) in led.get(&from).into_iter().flatten() {
            for to in partition.replicas.iter().copied() {
                if reached.contains_key(&to) || !allows(*partition, from, to) {
                    continue;
                }
                reached.insert(to, Some((*id, from, to)));
                if is_taker(to) {
                    let link_to = |node: NodeId| reached.get(&node).copied().flatten();
                    return Ok(std::iter::successors(link_to(to), |(_, from, _)| link_to(*from)).collect());
                }
                next.push_back(to);
            }
        }
    }
    Err(reached.into_keys().collect())
}
