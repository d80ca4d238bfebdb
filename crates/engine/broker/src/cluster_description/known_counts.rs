//! Lets a node send only the counts that have changed, so that regular questions about idle partitions cause no traffic.
//!
//! The partitions that a node leads are divided into parts, and each part has a digest. The asking node keeps the last
//! answer and names its digests in the next question. The answering node keeps nothing, so a lost answer, a restart or
//! two questions at once only make an answer larger.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use highwater_proto::internal::v1::LedPartition;
use highwater_types::NodeId;
use prost::Message;

use crate::decisions::SharedImage;

const PARTS: usize = 64;

/// Returns the digests of all parts, and removes the partitions of those that the asking node has already.
pub(super) fn keep_changed(partitions: &mut Vec<LedPartition>, known: &[u64]) -> Vec<u64> {
    let mut digests = vec![0_u64; PARTS];
    for partition in partitions.iter() {
        if let Some(digest) = digests.get_mut(part_of(partition)) {
            *digest = digest.wrapping_add(digest_of(&partition.encode_to_vec()));
        }
    }
    partitions.retain(|partition| !is_same_in(partition, known, &digests));
    digests
}

pub(super) fn digest_of(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

fn is_same_in(partition: &LedPartition, old: &[u64], new: &[u64]) -> bool {
    let part = part_of(partition);
    old.get(part).is_some_and(|digest| new.get(part) == Some(digest))
}

/// Both nodes must compute the same. A key is a random id and the number of a partition.
fn part_of(partition: &LedPartition) -> usize {
    partition.key.iter().map(|byte| usize::from(*byte)).sum::<usize>() % PARTS
}

/// The counts of all partitions that a node led at its last answer.
#[derive(Debug, Default)]
pub(super) struct Known {
    pub(super) digests: Vec<u64>,
    pub(super) partitions: Vec<LedPartition>,
}

impl Known {
    /// Completes the answer to a question that has named these digests.
    pub(super) fn with_changes(&self, digests: Vec<u64>, mut partitions: Vec<LedPartition>) -> Self {
        let unchanged = self.partitions.iter().filter(|partition| is_same_in(partition, &self.digests, &digests));
        partitions.extend(unchanged.cloned());
        Self { digests, partitions }
    }
}

/// The last answers of the other nodes. Cheap to clone; clones share state.
#[derive(Debug, Default)]
pub(super) struct LastAnswers<T>(SharedImage<BTreeMap<NodeId, Arc<T>>>);

impl<T> Clone for LastAnswers<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T: Default> LastAnswers<T> {
    pub(super) fn of(&self, node: NodeId) -> Arc<T> {
        self.0.lock().get(&node).cloned().unwrap_or_default()
    }

    pub(super) fn set(&self, node: NodeId, known: Arc<T>) {
        self.0.lock().insert(node, known);
    }

    pub(super) fn keep_only(&self, nodes: &BTreeSet<NodeId>) {
        self.0.lock().retain(|node, _| nodes.contains(node));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partitions(count: u32) -> Vec<LedPartition> {
        let partition = |number: u32| LedPartition { key: number.to_be_bytes().to_vec().into(), ..Default::default() };
        (0..count).map(partition).collect()
    }

    /// Checks that the asking node learns exactly what is led, and returns the number of partitions that were sent.
    fn exchange(known: &mut Known, led: &[LedPartition]) -> usize {
        let mut sent = led.to_vec();
        let digests = keep_changed(&mut sent, &known.digests);
        let count = sent.len();
        *known = known.with_changes(digests, sent);
        known.partitions.sort_by(|one, other| one.key.cmp(&other.key));
        assert_eq!(known.partitions, led);
        count
    }

    #[test]
    fn only_the_parts_with_a_change_are_sent() {
        let mut known = Known::default();
        let mut led = partitions(6_400);
        assert_eq!(exchange(&mut known, &led), 6_400);
        assert_eq!(exchange(&mut known, &led), 0);
        led[7].high_watermark = 1;
        assert_eq!(exchange(&mut known, &led), 100);
        led.remove(8);
        assert_eq!(exchange(&mut known, &led), 99);
        assert_eq!(exchange(&mut known, &[]), 0);
        assert_eq!(exchange(&mut known, &led), 6_399);
    }

    #[test]
    fn the_answer_of_an_older_node_replaces_everything() {
        let mut known = Known::default();
        exchange(&mut known, &partitions(100));
        assert_eq!(known.with_changes(Vec::new(), partitions(3)).partitions, partitions(3));
    }
}
