//! Counts whether more than half of some nodes meet a condition.

use highwater_types::NodeId;

pub(crate) fn is_majority<'a>(nodes: impl IntoIterator<Item = &'a NodeId>, counts: impl Fn(NodeId) -> bool) -> bool {
    let mut all = 0;
    let mut counted = 0;
    for node in nodes {
        all += 1;
        counted += usize::from(counts(*node));
    }
    2 * counted > all
}
