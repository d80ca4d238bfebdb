//! Shows operators the delayed messages that wait on disk. Only their records have their times and priorities.

use std::time::Duration;

use highwater_api_core::error::Result;
use highwater_broker::queues::message_of;
use highwater_groups::queue::{GroupId, LeaseTable, MessageState, RangeSet};
use highwater_proto::v1;
use highwater_types::{Offset, OffsetRange, Timestamp};

use crate::limits::ANSWER_BYTES;
use crate::partitions::LedPartition;
use crate::records::stored_within;
use crate::status::{status, status_of};

/// Groups of such messages, each with a time before which none of it and of the later groups is due.
pub(crate) type Candidates = Vec<(Timestamp, RangeSet)>;

/// Returns those that may be among the first `max` messages from an offset on. `delayed` is the filter of the request.
pub(crate) fn candidates(leases: &LeaseTable, delayed: Option<bool>, from: Offset, max: usize) -> Candidates {
    let on_disk = leases.delayed_on_disk();
    let wanted = OffsetRange::new(from, Offset::MAX);
    match delayed {
        Some(false) => Vec::new(),
        Some(true) => {
            let spans = leases.delayed_spans().filter(|(span, _)| span.end > from).take(max.saturating_mul(2));
            spans.map(|(span, due)| (due, on_disk.within(span.intersection(wanted)).collect())).collect()
        }
        None => {
            let first = on_disk.within(wanted).flat_map(offsets).take(max);
            vec![(Timestamp::default(), first.map(|at| OffsetRange::new(at, at.saturating_add(1))).collect())]
        }
    }
}

fn offsets(range: OffsetRange) -> impl Iterator<Item = Offset> {
    (range.start.get()..range.end.get()).filter_map(Offset::new)
}

impl LedPartition {
    /// Returns the status of a message in a queue group.
    pub(crate) async fn message_status(&self, group: &GroupId, offset: Offset) -> Result<v1::MessageStatus> {
        let seen = self.handle.queues().inspect(group, move |leases, queue, context| {
            (status_of(leases, queue, offset, context), leases.delayed_on_disk().range_of(offset).map(|_| offset))
        });
        let (mut status, on_disk) = seen.await?;
        self.name_holder(group, offset, &mut status);
        Ok(self.read_delayed(on_disk.as_slice()).await?.pop().and_then(|read| read.status).unwrap_or(status))
    }

    /// Adds the candidates to a list, and keeps its first `max` messages by time or by offset. It ends up ordered by offset.
    pub(crate) async fn add_delayed(
        &self,
        list: &mut Vec<v1::PeekedMessage>,
        candidates: Candidates,
        by_time: bool,
        max: usize,
    ) -> Result<()> {
        let time = |message: &v1::PeekedMessage| {
            message.status.as_ref().filter(|_| by_time).map(|status| status.deliver_at_ms)
        };
        for (due, group) in candidates {
            if by_time && list.len() >= max && list.iter().all(|message| time(message) <= Some(due.as_ms())) {
                break;
            }
            let wanted: Vec<Offset> = group.iter().flat_map(offsets).collect();
            list.extend(self.read_delayed(&wanted).await?);
            list.sort_by_key(|message| (time(message), message.offset));
            list.truncate(max);
        }
        list.sort_by_key(|message| message.offset);
        Ok(())
    }

    async fn read_delayed(&self, mut wanted: &[Offset]) -> Result<Vec<v1::PeekedMessage>> {
        let mut found = Vec::with_capacity(wanted.len());
        while !wanted.is_empty() {
            let (records, searched) = stored_within(&self.handle, wanted, ANSWER_BYTES, Duration::MAX).await?;
            found.extend(records.iter().map(message_of).map(|message| v1::PeekedMessage {
                partition: self.number.get(),
                offset: message.offset.to_wire(),
                priority: message.priority.get().into(),
                status: message.deliver_at.map(|until| status(&MessageState::Delayed { until }, None)),
                record: None,
            }));
            wanted = wanted.get(searched..).unwrap_or_default();
        }
        Ok(found)
    }
}
