//! The notice about the open transactions at which the readers of a topic wait.

use highwater_proto::v1;
use highwater_types::open_transaction::{ADVICE, NOTICEABLE_MS, OpenTransaction, describe};
use highwater_types::{Offset, PartitionId};
use maud::{Markup, html};

use super::widgets::{counted, sentence};

/// The most transactions that are named.
const NAMED_MAX: usize = 5;

/// Returns the notice; nothing if readers do not wait noticeably.
pub(super) fn notice(topic: &str, partitions: &[v1::Partition]) -> Markup {
    let held = partitions.iter().filter_map(|partition| {
        let open = partition.open_transaction.clone().filter(|open| open.open_ms >= NOTICEABLE_MS)?;
        let open = OpenTransaction::new(open.transactional_id, Offset::from_wire(open.first_offset)?, open.open_ms);
        Some((PartitionId::new(partition.partition), open))
    });
    let lines = describe(topic, held);
    html! {
        @if !lines.is_empty() {
            .notice role="status" {
                @for line in lines.iter().take(NAMED_MAX) { p { span.badge.warn { "Held back" } " " (sentence(line)) } }
                @if lines.len() > NAMED_MAX { p { "And " (counted((lines.len() - NAMED_MAX) as u64, "more transaction")) "." } }
                p.muted { (sentence(&ADVICE.replace('`', "'"))) }
            }
        }
    }
}
