//! Replay: hands finished messages to the workers of one queue again.
//!
//! The first request fixes the range of each partition, and the cursor carries what is left. So the node keeps no state, and a
//! replay continues through a change of leader.

use std::time::Duration;

use highwater_api_core::{ApiError, Result};
use highwater_broker::queues::{QueueError, is_for};
use highwater_groups::queue::{Answer, Command, Ending, GroupId, Queue};
use highwater_notation::condition::{Condition, RecordParts};
use highwater_proto::v1::position::{At, End};
use highwater_proto::{methods, v1};
use highwater_types::batch::Record;
use highwater_types::{FeatureLevel, Offset, OffsetRange, TopicName};
use tokio::time::{sleep, sleep_until};

use crate::QueueService;
use crate::limits::ANSWER_BYTES;
use crate::outcomes::mismatched;
use crate::partitions::{LedPartition, offset_of};
use crate::redrive::{CALL_TIME_MAX, step_at};
use crate::room::Room;
use crate::selection::parse_conditions;
use crate::status::ending_to_wire;

/// The time after which a call begins no further step, unless its request names one.
const CALL_TIME_DEFAULT: Duration = Duration::from_secs(1);
const RECORDS_AT_ONCE: usize = 5_000;
/// The pause after a step for which the queue had no room.
const FULL_PAUSE: Duration = Duration::from_millis(100);

/// What a step does with a record.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Replay,
    Unmatched,
    Unfinished,
    OtherEnding,
}

/// The timestamps that a replay selects, in milliseconds.
#[derive(Clone, Copy)]
struct TimeSpan {
    from_ms: Option<i64>,
    until_ms: Option<i64>,
}

impl TimeSpan {
    /// Prefers the times of the cursor, because those of a request may be relative. An older client drops them from it.
    fn of(request: &v1::ReplayRequest) -> Self {
        let time = |position: Option<v1::Position>| match position?.at? {
            At::TimestampMs(ms) => Some(ms),
            _ => None,
        };
        let cursor = request.cursor.as_ref();
        Self {
            from_ms: cursor.and_then(|cursor| cursor.from_ms).or(time(request.from)),
            until_ms: cursor.and_then(|cursor| cursor.until_ms).or(time(request.until)),
        }
    }

    fn contains(self, record: &Record) -> bool {
        let ms = record.timestamp.as_ms();
        self.from_ms.is_none_or(|from| from <= ms) && self.until_ms.is_none_or(|until| ms < until)
    }

    const fn cursor(self, ranges: Vec<v1::ReplayRange>) -> v1::ReplayCursor {
        v1::ReplayCursor { ranges, from_ms: self.from_ms, until_ms: self.until_ms }
    }
}

impl QueueService {
    /// Continues or begins a replay.
    pub async fn replay(&self, mut request: v1::ReplayRequest) -> Result<v1::ReplayResponse> {
        self.require(FeatureLevel::SIXTEEN, "a replay")?;
        self.check_history(&request.topic, &request.group)?;
        if let Some(unknown) = request.endings.iter().find(|ending| v1::MessageEnding::try_from(**ending).is_err()) {
            return Err(ApiError::invalid(format!("{unknown} is no ending of a message that this node knows")));
        }
        let conditions: Vec<Condition> = parse_conditions(&request.conditions)?;
        if !conditions.iter().all(Condition::is_simple) {
            self.require(FeatureLevel::CONDITIONS, "a condition with quotes or several comparisons")?;
        }
        let span = TimeSpan::of(&request);
        let mut done = v1::ReplayResponse::default();
        let mut ranges = match request.cursor.take() {
            Some(cursor) => cursor.ranges,
            None => self.replay_ranges(&request, &mut done).await?,
        };
        if !request.validate_only {
            let topic = self.router.topic(&TopicName::new(&request.topic)?)?.id;
            self.keep_from_mirror(topic, &request.group, true).await?;
        }
        let rate = if request.validate_only { 0 } else { request.rate };
        let mut left = Some(request.messages_max).filter(|max| *max > 0).unwrap_or(u32::MAX);
        let limit = Some(Duration::from_millis(request.time_ms_max.into())).filter(|limit| !limit.is_zero());
        if limit > Some(CALL_TIME_MAX) {
            return Err(ApiError::invalid("a call may take at most 24 seconds; repeat it with its cursor"));
        }
        let deadline = self.clock.instant() + limit.unwrap_or(CALL_TIME_DEFAULT);
        while let Some(range) = ranges
            .first()
            .copied()
            .filter(|_| left > 0 && self.clock.instant() < deadline && !self.shutdown.is_requested())
        {
            let started = self.clock.instant();
            let part = &v1::ReplayRequest {
                cursor: Some(span.cursor(vec![range])),
                rate: 0,
                time_ms_max: 0,
                messages_max: step_at(rate).min(left),
                ..request.clone()
            };
            let run = |led: LedPartition| led.replay(self, part, range, conditions.clone());
            let step = match self.at_partition(&part.topic, range.partition, methods::REPLAY, part, run).await {
                // The next call repeats this step, at a new leader if there is one.
                Err(_) if done.messages > 0 => break,
                step => step?,
            };
            (done.messages, done.unmatched) = (done.messages + step.messages, done.unmatched + step.unmatched);
            (done.unfinished, done.other_endings) =
                (done.unfinished + step.unfinished, done.other_endings + step.other_endings);
            done.waits_for_workers = step.waits_for_workers;
            left = left.saturating_sub(u32::try_from(step.messages).unwrap_or(u32::MAX));
            ranges.splice(..1, step.next.unwrap_or_default().ranges).for_each(drop);
            if step.waits_for_workers {
                sleep(FULL_PAUSE).await;
            }
            if rate > 0 && !ranges.is_empty() {
                sleep_until(started + Duration::from_secs(step.messages) / rate).await;
            }
        }
        Ok(v1::ReplayResponse { next: (!ranges.is_empty()).then(|| span.cursor(ranges)), ..done })
    }

    /// Returns the offsets between the positions of a request, and notes if the log begins later than that asks.
    async fn replay_ranges(
        &self,
        request: &v1::ReplayRequest,
        done: &mut v1::ReplayResponse,
    ) -> Result<Vec<v1::ReplayRange>> {
        let from = request.from.and_then(|it| it.at).ok_or_else(|| ApiError::invalid("a replay needs a start"))?;
        let until = request.until.and_then(|it| it.at).unwrap_or(At::End(End {}));
        if let (At::Offset(start), At::Offset(end)) | (At::TimestampMs(start), At::TimestampMs(end)) = (from, until)
            && start >= end
        {
            return Err(ApiError::invalid("the end of a replay must come after its start, and is not included"));
        }
        // Producers set the timestamps, so a record of the span may follow any newer one. An older leader does not compare
        // them, and would replay all that it reads.
        let compares_times = self.router.image().feature_level() >= FeatureLevel::CONDITIONS;
        let until = if compares_times && matches!(until, At::TimestampMs(_)) { At::End(End {}) } else { until };
        self.queue_config(&request.topic, &GroupId::new(&request.group)?)
            .await?
            .ok_or_else(|| unknown_group(&request.group))?;
        let count = self.router.topic(&TopicName::new(&request.topic)?)?.partition_count();
        let partitions = request.partition.map_or(0..=count.saturating_sub(1), |only| only..=only);
        // An offset that only some partitions have is no error.
        let lookup = |at: At| {
            let at = if matches!(at, At::Offset(_)) { At::End(End {}) } else { at };
            self.offsets_at(&request.topic, partitions.clone(), v1::Position { at: Some(at) })
        };
        let offset = |at: At, found: &v1::PartitionOffset| {
            let asked = if let At::Offset(offset) = at { offset } else { found.until_offset.unwrap_or(found.offset) };
            asked.min(found.last_stable_offset.unwrap_or(found.high_watermark)).max(found.log_start)
        };
        let starts = lookup(from).await?;
        let ends = lookup(until).await?;
        let mut ranges = Vec::new();
        for (first, last) in starts.iter().zip(&ends) {
            let start = offset(from, first);
            let end = offset(until, last);
            if matches!(from, At::TimestampMs(_)) && start == first.log_start && start > 0 {
                let at_ms = first.timestamp_ms.unwrap_or(self.clock.now().as_ms());
                done.history_starts_at_ms = done.history_starts_at_ms.max(Some(at_ms));
            }
            ranges.extend((start < end).then_some(v1::ReplayRange { partition: first.partition, start, end }));
        }
        Ok(ranges)
    }
}

impl LedPartition {
    async fn replay(
        self,
        service: &QueueService,
        request: &v1::ReplayRequest,
        range: v1::ReplayRange,
        conditions: Vec<Condition>,
    ) -> Result<v1::ReplayResponse> {
        let group = GroupId::new(&request.group)?;
        let image = self.handle.queues().image();
        let queue = image.queue(&group).ok_or_else(|| unknown_group(&request.group))?;
        let wanted = OffsetRange::new(offset_of(range.start)?, offset_of(range.end)?.min(self.handle.last_stable()));
        let max = usize::try_from(request.messages_max).unwrap_or(usize::MAX);
        let offsets = self.offsets_in(wanted, max.saturating_mul(8).min(RECORDS_AT_ONCE), |offset| offset);
        let (mut records, searched) = self.handle.records_within(&offsets, ANSWER_BYTES, Duration::MAX).await?;
        let mut next =
            offsets.get(searched).copied().or(offsets.last().map(|last| last.saturating_add(1))).unwrap_or(Offset::MAX);
        let span = TimeSpan::of(request);
        records.retain(|record| span.contains(record) && is_for(record, &request.topic, &group));
        let matched = service
            .matching()
            .aside(move || records.into_iter().map(|it| (meets(&it, &conditions), it)).collect::<Vec<_>>());
        let declared = service.declared(&request.topic, &request.group).filter(|_| !request.validate_only);
        let mut room = Room::of(declared.as_ref(), self.handle.open_messages(queue));
        let mut done = v1::ReplayResponse::default();
        let mut verdicts = Vec::new();
        let mut chosen = Vec::new();
        for (is_met, record) in matched.await? {
            let verdict = if is_met { verdict(queue, record.offset, request) } else { Verdict::Unmatched };
            if verdict == Verdict::Replay
                && (chosen.len() == max || !room.take(record.value.as_ref().map_or(0, |it| it.len())))
            {
                (next, done.waits_for_workers) = (record.offset, chosen.len() < max);
                break;
            }
            chosen.extend((verdict == Verdict::Replay).then_some(record.offset));
            verdicts.push((record.offset, verdict));
        }
        done.messages = chosen.len() as u64;
        if !request.validate_only && !chosen.is_empty() {
            let (messages, rest) = match self.handle.queues().ask(&group, Command::Replay { offsets: chosen }).await? {
                Answer::Replay { messages, rest } => (messages, rest),
                other => return Err(mismatched(&other)),
            };
            (done.messages, next) = (messages as u64, rest.unwrap_or(next));
            done.waits_for_workers |= rest.is_some();
        }
        let count =
            |wanted| verdicts.iter().filter(|(offset, verdict)| *offset < next && *verdict == wanted).count() as u64;
        let rest = v1::ReplayRange { start: next.to_wire(), ..range };
        Ok(v1::ReplayResponse {
            next: (next < wanted.end).then(|| span.cursor(vec![rest])),
            unmatched: count(Verdict::Unmatched),
            unfinished: count(Verdict::Unfinished),
            other_endings: count(Verdict::OtherEnding),
            ..done
        })
    }
}

fn verdict(queue: &Queue, offset: Offset, request: &v1::ReplayRequest) -> Verdict {
    match queue.ending(offset) {
        None => Verdict::Unfinished,
        Some(Ending::Acked | Ending::Unknown) => Verdict::Replay,
        Some(other) if request.endings.contains(&ending_to_wire(other).into()) => Verdict::Replay,
        Some(_) => Verdict::OtherEnding,
    }
}

fn meets(record: &Record, conditions: &[Condition]) -> bool {
    let parts = RecordParts::of(record);
    conditions.iter().all(|condition| condition.holds(&parts))
}

fn unknown_group(group: &str) -> ApiError {
    GroupId::new(group).map_or_else(ApiError::from, |group| QueueError::UnknownGroup { group }.into())
}
