//! Finds the dead letters of one partition that match a filter.
//!
//! Bounded: the records that one search reads. A search that stops says where to go on.

use std::time::Duration;

use highwater_groups::queue::{Entry, EntryState, GroupId};
use highwater_proto::v1;
use highwater_types::{FeatureLevel, Offset, OffsetRange, Timestamp};

use crate::queues::Declared;
use crate::queues::limits::ANSWER_BYTES;
use crate::queues::partitions::{LedPartition, offset_of};
use crate::queues::records::{read, stored_within};
use crate::queues::roles::{Past, Targets};
use crate::queues::status::{cause_to_wire, status_of};
use crate::reasons::pattern;
use crate::{Result, Service};

/// The number of records that are read in one step, and the most steps of one search in a dead-letter queue.
const RECORDS_AT_ONCE: usize = 500;
const STEPS_MAX: usize = 100;

/// Dead letters in the order of their offsets. Those that wait in a dead-letter queue have `died_in` in their status.
#[derive(Default)]
pub(in crate::queues) struct Found {
    pub(in crate::queues) messages: Vec<(Offset, v1::MessageStatus)>,
    /// Where to go on, if more may match.
    pub(in crate::queues) next: Option<Offset>,
}

impl Found {
    fn limited_to(mut self, max: usize) -> Self {
        self.messages.retain(|(offset, _)| self.next.is_none_or(|next| *offset < next));
        self.next = self.messages.get(max).map(|(offset, _)| *offset).or(self.next);
        self.messages.truncate(max);
        self
    }
}

/// The part of a filter that can be checked without the record.
#[derive(Clone)]
struct Filter {
    range: OffsetRange,
    fields: v1::DeadFilter,
    now: Timestamp,
}

impl Filter {
    fn of(filter: Option<&v1::DeadFilter>, now: Timestamp) -> Result<Self> {
        let mut fields = filter.cloned().unwrap_or_default();
        fields.offsets.sort_unstable();
        let offset = |offset: Option<i64>, default| offset.map_or(Ok(default), offset_of);
        let range = |start, end| {
            Ok::<_, crate::ApiError>(OffsetRange::new(offset(start, Offset::ZERO)?, offset(end, Offset::MAX)?))
        };
        let listed = range(fields.offsets.first().copied(), fields.offsets.last().map(|last| last.saturating_add(1)))?;
        Ok(Self { range: range(fields.start, fields.end)?.intersection(listed), fields, now })
    }

    fn has_offset(&self, offset: Offset) -> bool {
        self.fields.offsets.is_empty() || self.fields.offsets.binary_search(&offset.to_wire()).is_ok()
    }

    fn matches_entry(&self, entry: &Entry) -> bool {
        let EntryState::Dead { cause, at } = entry.state else { return false };
        self.matches(cause_to_wire(cause), at, entry.journal.last().map_or("", |attempt| attempt.reason.as_str()))
    }

    fn matches_status(&self, status: &v1::MessageStatus) -> bool {
        let (death, reason) = (status.death.unwrap_or_default(), status.journal.last().map_or("", |it| &it.reason));
        ["", status.died_in()].contains(&&*self.fields.died_in)
            && self.matches(death.cause(), Timestamp::from_ms(death.at_ms), reason)
    }

    fn matches(&self, cause: v1::DeathCause, at: Timestamp, reason: &str) -> bool {
        let (filter, dead_for_ms) = (&self.fields, self.now.ms_since(at));
        let is_reason = || match filter.reason_is_pattern {
            true => cause != v1::DeathCause::Expired && pattern(reason).eq(pattern(&filter.reason)),
            false => reason.contains(&filter.reason),
        };
        [v1::DeathCause::Unspecified, cause].contains(&filter.cause())
            && is_reason()
            && filter.dead_for_ms_min.is_none_or(|min| dead_for_ms >= min)
            && filter.dead_for_ms_max.is_none_or(|max| dead_for_ms <= max)
    }
}

impl LedPartition {
    /// Returns up to `max` dead letters that match a filter, with their status.
    pub(in crate::queues) async fn find_dead(
        &self,
        service: &Service,
        (topic, group): (&str, &GroupId),
        filter: Option<&v1::DeadFilter>,
        max: usize,
    ) -> Result<Found> {
        let (filter, declared) = (Filter::of(filter, service.clock.now())?, service.declared(topic, group.as_str()));
        let name = declared.as_ref().map_or(group.as_str(), Declared::name);
        let mut found = match ["", name].contains(&&*filter.fields.died_in) {
            true => self.dead_here(group, filter.clone(), max).await?,
            false => Found::default(),
        };
        // The backlog of a queue for workers is not searched without a reason.
        let is_asked_for = !["", name].contains(&&*filter.fields.died_in) || !filter.fields.offsets.is_empty();
        let image = service.router.image();
        if let Some(declared) = declared.filter(|_| image.feature_level() >= FeatureLevel::SIXTEEN)
            && (is_asked_for || self.holds_dead_letters(service, group, &declared).await)
        {
            let waiting = self.dead_elsewhere(group, (&declared, &Targets::of(&image)), filter, max).await?;
            found.messages.extend(waiting.messages);
            found.messages.sort_by_key(|(offset, _)| *offset);
            found.next = found.next.into_iter().chain(waiting.next).min();
        }
        Ok(found.limited_to(max))
    }

    /// Finds the messages that have died in this queue.
    async fn dead_here(&self, group: &GroupId, mut filter: Filter, max: usize) -> Result<Found> {
        let (key, mut found) = (filter.fields.key.clone(), Found::default());
        // A filter by key needs the records, which are read in parts.
        let part = if key.is_some() { RECORDS_AT_ONCE } else { max.saturating_add(1) };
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
            let next = some.last().filter(|_| some.len() == part).map(|(last, _)| last.saturating_add(1));
            if key.is_some() {
                let mut records =
                    read(&self.handle, &some.iter().map(|(offset, _)| *offset).collect::<Vec<_>>()).await?;
                records.retain(|record| record.key == key);
                some.retain(|(offset, _)| records.binary_search_by_key(&offset.to_wire(), |it| it.offset).is_ok());
            }
            found.messages.extend(some);
            match next.filter(|_| found.messages.len() <= max) {
                Some(next) => filter.range = OffsetRange::new(next, filter.range.end),
                None => return Ok(found.limited_to(max)),
            }
        }
    }

    /// Finds the messages that wait in a dead-letter queue. Those that a worker has are being dealt with.
    async fn dead_elsewhere(
        &self,
        group: &GroupId,
        (declared, targets): (&Declared, &Targets<'_>),
        filter: Filter,
        max: usize,
    ) -> Result<Found> {
        let (mut found, mut next, used) = (Found::default(), filter.range.start, self.use_of(group));
        let (image, end) = (self.handle.queues().image(), filter.range.end.min(self.handle.last_stable()));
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
            let with_key =
                records.iter().filter(|record| filter.fields.key.is_none() || record.key == filter.fields.key);
            let pasts = with_key.map(|record| (record.offset, Past::of(declared, record)));
            let dead = pasts.filter(|(_, past)| targets.is_dead_letter(declared, past, used));
            let statuses = dead.map(|(offset, past)| (offset, past.into_status()));
            found.messages.extend(statuses.filter(|(_, status)| filter.matches_status(status)));
            if found.messages.len() > max {
                break;
            }
        }
        Ok(Found { next: Some(next), ..found })
    }
}

/// Returns whether a message in this state waits for a worker.
pub(in crate::queues) const fn waits(state: v1::MessageState) -> bool {
    use v1::MessageState::{Ready, Resting, Unseen, WaitsForKey};
    matches!(state, Ready | Resting | Unseen | WaitsForKey)
}
