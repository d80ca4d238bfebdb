//! The measure of how well the replicas of a partition are spread over racks.
//!
//! The fewer pairs of replicas share a rack, the better. With the fewest pairs, the replicas are in as many racks as
//! possible, and the loss of one rack takes as few of them as possible: five replicas in three racks are 2, 2 and 1,
//! not 3, 1 and 1. Adding each replica where it has the fewest rack mates, or removing the one that has the most, leads
//! to the fewest pairs.

/// Returns how many of the `others` are in this rack. A node without a rack shares it with nobody.
pub(crate) fn rack_mates<'a>(rack: &str, others: impl IntoIterator<Item = &'a str>) -> usize {
    if rack.is_empty() { 0 } else { others.into_iter().filter(|other| *other == rack).count() }
}
