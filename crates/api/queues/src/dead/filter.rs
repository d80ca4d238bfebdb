//! Decides whether a dead letter matches the filter of a request.

use std::sync::Arc;
use std::time::Duration;

use highwater_api_core::reasons::pattern;
use highwater_api_core::{ApiError, Result};
use highwater_groups::queue::{Entry, EntryState};
use highwater_notation::condition::{Cause, DeadCondition, DeadTest, Death, RecordParts};
use highwater_proto::v1;
use highwater_types::batch::Record;
use highwater_types::{Offset, OffsetRange, PartitionId, Timestamp};

use crate::QueueService;
use crate::partitions::offset_of;
use crate::selection::parse_conditions;
use crate::status::cause_to_wire;

/// A filter, for one partition of a queue.
#[derive(Clone)]
pub(super) struct Filter {
    pub(super) range: OffsetRange,
    pub(super) fields: v1::DeadFilter,
    conditions: Arc<[DeadCondition]>,
    queue: String,
    partition: PartitionId,
    now: Timestamp,
}

/// The filter of a request, with its conditions parsed.
pub(crate) struct Wanted {
    pub(super) fields: v1::DeadFilter,
    conditions: Arc<[DeadCondition]>,
}

impl Wanted {
    pub(crate) fn parse(filter: Option<&v1::DeadFilter>) -> Result<Self> {
        let fields = filter.cloned().unwrap_or_default();
        // Its accessor would turn an unknown cause into none, which selects every dead letter.
        if v1::DeathCause::try_from(fields.cause).is_err() {
            return Err(ApiError::invalid(format!("{} is no cause of a death that this node knows", fields.cause)));
        }
        let conditions = parse_conditions(&fields.conditions)?.into();
        Ok(Self { fields, conditions })
    }

    /// Returns whether it selects by a partition or by offsets, which have a meaning in only one topic.
    pub(super) fn names_place(&self) -> bool {
        let is_of_place = |test: &DeadTest| matches!(test, DeadTest::Partition(_) | DeadTest::Offsets(_));
        self.fields.partition.is_some()
            || self.fields.start.or(self.fields.end).is_some()
            || !self.fields.offsets.is_empty()
            || self.conditions.iter().any(|condition| condition.requires(is_of_place))
    }

    /// Returns whether an expired message that matches was chosen on purpose.
    pub(crate) fn chooses_expired(&self) -> bool {
        let chooses = |test: &DeadTest| {
            matches!(test, DeadTest::Cause(Cause::Expired) | DeadTest::Reason(_) | DeadTest::Offsets(_))
        };
        self.fields.cause() == v1::DeathCause::Expired
            || !self.fields.reason.is_empty()
            || self.fields.end.is_some()
            || !self.fields.offsets.is_empty()
            || self.conditions.iter().any(|condition| condition.requires(chooses))
    }
}

impl Filter {
    pub(super) fn of(wanted: &Wanted, queue: &str, partition: PartitionId, now: Timestamp) -> Result<Self> {
        let mut fields = wanted.fields.clone();
        fields.offsets.sort_unstable();
        let offset = |offset: Option<i64>, default| offset.map_or(Ok(default), offset_of);
        let range =
            |start, end| Ok::<_, ApiError>(OffsetRange::new(offset(start, Offset::ZERO)?, offset(end, Offset::MAX)?));
        let listed = range(fields.offsets.first().copied(), fields.offsets.last().map(|last| last.saturating_add(1)))?;
        let range = range(fields.start, fields.end)?.intersection(listed);
        let conditions = Arc::clone(&wanted.conditions);
        Ok(Self { range, fields, conditions, queue: queue.to_owned(), partition, now })
    }

    /// Returns whether it asks for messages that have died in another queue.
    pub(super) fn names_other_queue(&self) -> bool {
        let is_other = |name: &str| !name.is_empty() && name != self.queue;
        let names_other = |test: &DeadTest| matches!(test, DeadTest::DiedIn(name) if is_other(name));
        is_other(&self.fields.died_in) || self.conditions.iter().any(|condition| condition.requires(names_other))
    }

    pub(super) fn needs_records(&self) -> bool {
        let is_of_record = |test: &DeadTest| matches!(test, DeadTest::Record(_));
        self.fields.key.is_some() || self.conditions.iter().any(|condition| condition.mentions(is_of_record))
    }

    /// Returns whether [`Self::select`] may leave out messages.
    pub(super) fn needs_selection(&self) -> bool {
        self.fields.key.is_some() || !self.conditions.is_empty()
    }

    pub(super) fn has_offset(&self, offset: Offset) -> bool {
        self.fields.offsets.is_empty() || self.fields.offsets.binary_search(&offset.to_wire()).is_ok()
    }

    pub(super) fn matches_entry(&self, entry: &Entry) -> bool {
        let EntryState::Dead { cause, at } = entry.state else { return false };
        self.matches(cause_to_wire(cause), at, entry.journal.last().map_or("", |attempt| attempt.reason.as_str()))
    }

    pub(super) fn matches_status(&self, status: &v1::MessageStatus) -> bool {
        let death = status.death.unwrap_or_default();
        ["", status.died_in()].contains(&&*self.fields.died_in)
            && self.matches(death.cause(), Timestamp::from_ms(death.at_ms), last_reason(status))
    }

    fn matches(&self, cause: v1::DeathCause, at: Timestamp, reason: &str) -> bool {
        let filter = &self.fields;
        let dead_for_ms = self.now.ms_since(at);
        let is_reason = || match filter.reason_is_pattern {
            true => has_pattern(cause, reason, &filter.reason),
            false => reason.contains(&filter.reason),
        };
        [v1::DeathCause::Unspecified, cause].contains(&filter.cause())
            && is_reason()
            && filter.dead_for_ms_min.is_none_or(|min| dead_for_ms >= min)
            && filter.dead_for_ms_max.is_none_or(|max| dead_for_ms <= max)
    }

    /// Returns the messages that have the key and meet the conditions. The records are in the order of their offsets.
    pub(super) async fn select(
        &self,
        service: &QueueService,
        mut messages: Vec<(Offset, v1::MessageStatus)>,
        records: Vec<Record>,
    ) -> Result<Vec<(Offset, v1::MessageStatus)>> {
        if !self.needs_selection() {
            return Ok(messages);
        }
        let filter = self.clone();
        let selected = service.matching().aside(move || {
            messages.retain(|(offset, status)| {
                let index = records.binary_search_by_key(offset, |record| record.offset).ok();
                filter.is_selected(*offset, status, index.and_then(|index| records.get(index)))
            });
            messages
        });
        selected.await
    }

    fn is_selected(&self, offset: Offset, status: &v1::MessageStatus, record: Option<&Record>) -> bool {
        if self.fields.key.is_some() && record.is_none_or(|record| record.key != self.fields.key) {
            return false;
        }
        let died = status.death.unwrap_or_default();
        let reason = last_reason(status);
        let death = Death {
            reason,
            has_pattern: &|wanted| has_pattern(died.cause(), reason, wanted),
            died_in: status.died_in.as_deref().unwrap_or(&self.queue),
            cause: match died.cause() {
                v1::DeathCause::Attempts => Some(Cause::Attempts),
                v1::DeathCause::Rejected => Some(Cause::Rejected),
                v1::DeathCause::Expired => Some(Cause::Expired),
                v1::DeathCause::Unspecified => None,
            },
            age: Duration::from_millis(self.now.ms_since(Timestamp::from_ms(died.at_ms))),
            partition: self.partition.get(),
            offset,
            record: record.map(RecordParts::of),
        };
        self.conditions.iter().all(|condition| condition.holds(&death))
    }
}

fn last_reason(status: &v1::MessageStatus) -> &str {
    status.journal.last().map_or("", |attempt| &attempt.reason)
}

fn has_pattern(cause: v1::DeathCause, reason: &str, wanted: &str) -> bool {
    cause != v1::DeathCause::Expired && pattern(reason).eq(pattern(wanted))
}
