//! The transaction at which the readers of a partition wait, and the words in which every tool reports it.

use std::collections::BTreeMap;

use crate::ids::PartitionId;
use crate::offset::Offset;

/// What an operator can do about an open transaction.
pub const ADVICE: &str =
    "it ends when its producer commits or its timeout expires; `highwater transaction abort` ends it sooner";

/// The age in milliseconds from which a reader is told of a transaction. Most transactions end sooner.
pub const NOTICEABLE_MS: u64 = 1_000;

/// The oldest open transaction of a partition. Readers of committed records wait at its first record.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OpenTransaction {
    /// The name of its producer; `None` if the user may not describe that transactional id.
    pub transactional_id: Option<String>,
    /// The offset of its first record, which is the last stable offset.
    pub first_offset: Offset,
    /// How long it has been open in the partition, in milliseconds; after a restart of the node, since that restart.
    pub open_ms: u64,
}

impl OpenTransaction {
    /// Creates the description. An empty id stands for a hidden one.
    #[must_use]
    pub fn new(transactional_id: String, first_offset: Offset, open_ms: u64) -> Self {
        Self { transactional_id: Some(transactional_id).filter(|id| !id.is_empty()), first_offset, open_ms }
    }
}

/// Returns one line for each transaction that holds back partitions of a topic, the oldest first. Transactions with hidden
/// ids share a line.
#[must_use]
pub fn describe(topic: &str, partitions: impl IntoIterator<Item = (PartitionId, OpenTransaction)>) -> Vec<String> {
    let mut by_id: BTreeMap<Option<String>, Vec<(PartitionId, OpenTransaction)>> = BTreeMap::new();
    for (partition, open) in partitions {
        by_id.entry(open.transactional_id.clone()).or_default().push((partition, open));
    }
    let line = |held: Vec<(PartitionId, OpenTransaction)>| {
        let (partition, open) = held.iter().max_by_key(|(_, open)| open.open_ms)?;
        // A producer chooses its id, which must not be able to control a terminal.
        let named = |id: &String| format!("transaction '{}'", id.escape_debug());
        let name = open.transactional_id.as_ref().map_or_else(|| "a transaction".to_owned(), named);
        let others = match held.len() - 1 {
            0 => String::new(),
            1 => ", and in 1 other partition".to_owned(),
            more => format!(", and in {more} other partitions"),
        };
        let (seconds, offset) = (open.open_ms / 1_000, open.first_offset);
        let place = format!("offset {offset} of partition {partition}{others}");
        Some((
            open.open_ms,
            format!("{name} has been open for {seconds} s: readers of topic '{topic}' wait at {place}"),
        ))
    };
    let mut lines: Vec<(u64, String)> = by_id.into_values().filter_map(line).collect();
    lines.sort_by_key(|(open_ms, _)| std::cmp::Reverse(*open_ms));
    lines.into_iter().map(|(_, line)| line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transaction_has_one_line_however_many_partitions_it_holds() {
        let held = [("a\x1b", 0, 2_000), ("", 1, 9_000), ("a\x1b", 2, 3_500)].map(|(id, partition, open_ms)| {
            (PartitionId::new(partition), OpenTransaction::new(id.to_owned(), Offset::ZERO, open_ms))
        });
        let lines = [
            "a transaction has been open for 9 s: readers of topic 't' wait at offset 0 of partition 1",
            "transaction 'a\\u{1b}' has been open for 3 s: readers of topic 't' wait at offset 0 of partition 2, and in 1 \
             other partition",
        ];
        assert_eq!(describe("t", held), lines);
    }
}
