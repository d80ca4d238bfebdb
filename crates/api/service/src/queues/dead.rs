//! Dead letters: finds them, and lists them with their journals.

use std::collections::{BTreeMap, BTreeSet};

use highwater_groups::queue::{Context, DeathCause, Entry, EntryState, GroupId};
use highwater_proto::{methods, v1};
use highwater_types::{FeatureLevel, Offset, OffsetRange};

use super::limits::{Part, messages_max};
use super::partitions::{LedPartition, PartitionRequest, offset_of};
use super::records::{read, read_by_offset};
use super::status::{cause_to_wire, status_of};
use crate::Service;
use crate::error::Result;
use crate::reasons::pattern;

/// The number of records that are read in one step to compare their keys.
const KEYS_AT_ONCE: usize = 500;

impl Service {
    /// Lists the dead letters of a queue group, with their journals.
    pub(crate) async fn list_dead(&self, request: v1::ListDeadRequest) -> Result<v1::ListDeadResponse> {
        self.check_filter(request.filter.as_ref())?;
        let request = &request;
        let max = messages_max(request.messages_max, request.with_records);
        let list = |led: LedPartition| async move { led.list_dead(request, max).await };
        let merge = |answers: Vec<v1::ListDeadResponse>| {
            let parts = answers.into_iter().map(|part| Part { messages: part.messages, has_more: part.has_more });
            let Part { messages, has_more } = Part::joined(parts, max);
            v1::ListDeadResponse { messages, has_more }
        };
        self.with_answer_place(|| self.at_partitions(methods::LIST_DEAD, request, list, merge)).await
    }

    /// Refuses a filter that an older node would take for another one.
    pub(super) fn check_filter(&self, filter: Option<&v1::DeadFilter>) -> Result<()> {
        match filter.is_some_and(|filter| filter.reason_is_pattern) {
            true => self.require(FeatureLevel::SEVEN, "selecting dead letters by a pattern"),
            false => Ok(()),
        }
    }
}

/// Implements [`PartitionRequest`] for requests that name their partition in a filter.
macro_rules! filtered_requests {
    ($($Request:ident)+) => {
        $(impl PartitionRequest for v1::$Request {
            fn topic(&self) -> &str {
                &self.topic
            }

            fn partition(&self) -> Option<u32> {
                self.filter.as_ref().and_then(|filter| filter.partition)
            }

            fn set_partition(&mut self, partition: u32) {
                self.filter.get_or_insert_default().partition = Some(partition);
            }
        })+
    };
}

filtered_requests!(ListDeadRequest MoveDeadRequest);

/// The part of a filter that can be checked without the record.
#[derive(Clone)]
struct Filter {
    range: OffsetRange,
    fields: v1::DeadFilter,
}

impl Filter {
    fn of(filter: Option<&v1::DeadFilter>) -> Result<Self> {
        let filter = filter.cloned().unwrap_or_default();
        let offset = |offset: Option<i64>, default| offset.map_or(Ok(default), offset_of);
        let range = OffsetRange::new(offset(filter.start, Offset::ZERO)?, offset(filter.end, Offset::MAX)?);
        Ok(Self { range, fields: filter })
    }

    fn matches(&self, entry: &Entry, context: &Context) -> bool {
        let EntryState::Dead { cause, at } = entry.state else { return false };
        let dead_for_ms = u64::try_from(context.wall.as_ms().saturating_sub(at.as_ms())).unwrap_or(0);
        let last = entry.journal.last().map_or("", |attempt| attempt.reason.as_str());
        let filter = &self.fields;
        let is_cause = filter.cause() == v1::DeathCause::Unspecified || filter.cause() == cause_to_wire(cause);
        let is_reason = || match filter.reason_is_pattern {
            true => cause != DeathCause::Expired && pattern(last).eq(pattern(&filter.reason)),
            false => last.contains(&filter.reason),
        };
        is_cause
            && is_reason()
            && filter.dead_for_ms_min.is_none_or(|min| dead_for_ms >= min)
            && filter.dead_for_ms_max.is_none_or(|max| dead_for_ms <= max)
    }
}

impl LedPartition {
    /// Returns up to `max` dead messages that match a filter, with their status, and whether more match.
    pub(super) async fn dead(
        &self,
        group: &GroupId,
        filter: Option<&v1::DeadFilter>,
        max: usize,
    ) -> Result<(Vec<(Offset, v1::MessageStatus)>, bool)> {
        let (key, mut filter) = (filter.and_then(|filter| filter.key.clone()), Filter::of(filter)?);
        let mut found: Vec<(Offset, v1::MessageStatus)> = Vec::new();
        loop {
            // A filter by key needs the records, which are read in parts.
            let part = if key.is_some() { KEYS_AT_ONCE } else { max.saturating_add(1) };
            let wanted = filter.clone();
            let look = self.handle.queues().inspect(group, move |leases, queue, context| {
                let dead = queue.dead(wanted.range).filter(|(_, entry)| wanted.matches(entry, context));
                let statuses = dead.map(|(offset, _)| (offset, status_of(leases, queue, offset, context)));
                statuses.take(part).collect::<Vec<_>>()
            });
            let some = look.await?;
            let Some(key) = &key else {
                found = some;
                break;
            };
            let is_last = some.len() < part;
            if let Some((last, _)) = some.last() {
                filter.range = OffsetRange::new(last.saturating_add(1), filter.range.end);
            }
            let offsets: Vec<Offset> = some.iter().map(|(offset, _)| *offset).collect();
            let has_key = |record: &v1::Record| record.key.as_ref() == Some(key);
            let records = read(&self.handle, &offsets).await?;
            let with_key: BTreeSet<i64> = records.iter().filter(|it| has_key(it)).map(|record| record.offset).collect();
            found.extend(some.into_iter().filter(|(offset, _)| with_key.contains(&offset.to_wire())));
            if is_last || found.len() > max {
                break;
            }
        }
        let has_more = found.len() > max;
        found.truncate(max);
        Ok((found, has_more))
    }

    async fn list_dead(&self, request: &v1::ListDeadRequest, max: usize) -> Result<v1::ListDeadResponse> {
        let (dead, has_more) = self.dead(&GroupId::new(&request.group)?, request.filter.as_ref(), max).await?;
        let offsets: Vec<Offset> = dead.iter().map(|(offset, _)| *offset).collect();
        let (mut records, searched) = match request.with_records {
            true => read_by_offset(&self.handle, &offsets).await?,
            false => (BTreeMap::new(), dead.len()),
        };
        let has_more = has_more || searched < dead.len();
        let messages = dead.into_iter().take(searched).map(|(offset, status)| v1::DeadMessage {
            partition: self.number.get(),
            offset: offset.to_wire(),
            status: Some(status),
            record: records.remove(&offset),
        });
        let Part { messages, has_more } = Part::of(messages.collect(), max, has_more);
        Ok(v1::ListDeadResponse { messages, has_more })
    }
}
