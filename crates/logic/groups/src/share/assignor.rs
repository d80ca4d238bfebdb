//! Assigns the partitions of a topic to its subscribers.
//!
//! Subscribers and partitions each divide the same line into equal parts, and a subscriber gets the partitions that
//! overlap its part. So every subscriber has a partition, every partition has a subscriber, and the work can be spread
//! evenly whatever their numbers are. The result needs no record, because the next leader computes the same.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use highwater_types::TopicId;

/// The name under which Kafka's tools know the assignor of share groups.
pub const ASSIGNOR: &str = "simple";

/// The numbers of a member's partitions in each topic.
pub type Assignment = BTreeMap<TopicId, BTreeSet<u32>>;

/// Returns those of `others` parts that overlap the part `index` of `count`.
pub(super) fn overlapping(index: u32, count: u32, others: u32) -> Range<u32> {
    index * others / count..((index + 1) * others).div_ceil(count)
}
