//! Finds the dead letters of one partition that match a filter.
//!
//! Bounded: the records that one search reads. A search that stops says where to go on.

use std::time::Duration;

use highwater_api_core::Result;
use highwater_groups::queue::GroupId;
use highwater_proto::v1;
use highwater_types::{FeatureLevel, Offset, OffsetRange};

use super::filter::{Filter, Wanted};
use crate::limits::ANSWER_BYTES;
use crate::partitions::LedPartition;
use crate::records::stored_within;
use crate::roles::Targets;
use crate::status::status_of;
use crate::{Declared, QueueService};

/// The number of records that are read in one step, and the most steps of one search in a dead-letter queue.
const RECORDS_AT_ONCE: usize = 500;
const STEPS_MAX: usize = 100;

/// Dead letters in the order of their offsets. Those that wait in a dead-letter queue have `died_in` in their status.
#[derive(Default)]
pub(crate) struct Found {
    pub(crate) messages: Vec<(Offset, v1::MessageStatus)>,
    /// Where to go on, if more may match.
    pub(crate) next: Option<Offset>,
}

impl Found {
    fn limited_to(mut self, max: usize) -> Self {
        self.messages.retain(|(offset, _)| self.next.is_none_or(|next| *offset < next));
        self.next = self.messages.get(max).map(|(offset, _)| *offset).or(self.next);
        self.messages.truncate(max);
        self
    }
}

impl LedPartition {
    /// Returns up to `max` dead letters that match a filter, with their status.
    pub(crate) async fn find_dead(
        &self,
        service: &QueueService,
        (topic, group): (&str, &GroupId),
        wanted: &Wanted,
        max: usize,
    ) -> Result<Found> {
        let declared = service.declared(topic, group.as_str());
        let name = declared.as_ref().map_or(group.as_str(), Declared::name);
        let filter = Filter::of(wanted, name, self.number, service.clock.now())?;
        let mut found = match filter.names_other_queue() {
            true => Found::default(),
            false => self.dead_here(service, group, filter.clone(), max).await?,
        };
        // The backlog of a queue for workers is not searched without a reason.
        let is_asked_for = filter.names_other_queue() || !filter.fields.offsets.is_empty();
        let image = service.router.image();
        if image.feature_level() >= FeatureLevel::SIXTEEN
            && let Some(declared) = declared
            && (is_asked_for || self.holds_dead_letters(service, group, &declared).await)
        {
            let waiting = self.dead_elsewhere(service, group, (&declared, &Targets::of(&image)), filter, max).await?;
            found.messages.extend(waiting.messages);
            found.messages.sort_by_key(|(offset, _)| *offset);
            found.next = found.next.into_iter().chain(waiting.next).min();
        }
        Ok(found.limited_to(max))
    }

    /// Finds the messages that have died in this queue.
    async fn dead_here(
        &self,
        service: &QueueService,
        group: &GroupId,
        mut filter: Filter,
        max: usize,
    ) -> Result<Found> {
        let mut found = Found::default();
        let part = if filter.needs_selection() { RECORDS_AT_ONCE } else { max.saturating_add(1) };
        loop {
            let wanted = filter.clone();
            let look = self.handle.queues().inspect(group, move |leases, queue, context| {
                let dead = queue
                    .dead(wanted.range)
                    .filter(|(at, entry)| wanted.has_offset(*at) && wanted.matches_entry(entry));
                dead.map(|(offset, _)| (offset, status_of(leases, queue, offset, context)))
                    .take(part)
                    .collect::<Vec<_>>()
            });
            let mut some = look.await?;
            let mut next = if some.len() == part { some.last().map(|(last, _)| last.saturating_add(1)) } else { None };
            let mut records = Vec::new();
            if filter.needs_records() {
                let offsets: Vec<Offset> = some.iter().map(|(offset, _)| *offset).collect();
                let (read, searched) = stored_within(&self.handle, &offsets, ANSWER_BYTES, Duration::MAX).await?;
                records = read;
                some.truncate(searched);
                next = offsets.get(searched).copied().or(next);
            }
            found.messages.extend(filter.select(service, some, records).await?);
            match next {
                Some(next) if found.messages.len() <= max => filter.range = OffsetRange::new(next, filter.range.end),
                _ => return Ok(found.limited_to(max)),
            }
        }
    }

    /// Finds the messages that wait in a dead-letter queue. Those that a worker has are being dealt with.
    async fn dead_elsewhere(
        &self,
        service: &QueueService,
        group: &GroupId,
        (declared, targets): (&Declared, &Targets<'_>),
        filter: Filter,
        max: usize,
    ) -> Result<Found> {
        let mut found = Found::default();
        let mut next = filter.range.start;
        let used = self.use_of(group);
        let image = self.handle.queues().image();
        let end = filter.range.end.min(self.handle.last_stable());
        let Some(queue) = image.queue(group) else { return Ok(found) };
        for _ in 0..STEPS_MAX {
            let mut offsets =
                self.offsets_in(OffsetRange::new(next, end), RECORDS_AT_ONCE, |at| queue.first_unfinished(at));
            let Some(last) = offsets.last().copied() else { return Ok(found) };
            offsets.retain(|offset| filter.has_offset(*offset));
            let look = self.handle.queues().inspect(group, move |leases, queue, context| {
                offsets.retain(|offset| waits(status_of(leases, queue, *offset, context).state()));
                offsets
            });
            let offsets = look.await?;
            let (records, searched) = stored_within(&self.handle, &offsets, ANSWER_BYTES, Duration::MAX).await?;
            next = offsets.get(searched).copied().unwrap_or(last.saturating_add(1));
            let pasts = records.iter().map(|record| (record.offset, targets.past_of(declared, record)));
            let dead = pasts.filter(|(_, past)| targets.is_dead_letter(declared, past, used));
            let statuses = dead.map(|(offset, past)| (offset, past.into_status()));
            let matching = statuses.filter(|(_, status)| filter.matches_status(status)).collect();
            found.messages.extend(filter.select(service, matching, records).await?);
            if found.messages.len() > max {
                break;
            }
        }
        Ok(Found { next: Some(next), ..found })
    }
}

/// Returns whether a message in this state waits for a worker.
pub(crate) const fn waits(state: v1::MessageState) -> bool {
    use v1::MessageState::{Ready, Resting, Unseen, WaitsForKey};
    matches!(state, Ready | Resting | Unseen | WaitsForKey)
}
