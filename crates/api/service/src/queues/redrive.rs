//! Redrives or drops dead letters, at a rate if the request has one.
//!
//! Invariant: a pass goes through the partitions and their offsets once, and only takes messages that were dead when it
//! began. So a message that dies again at once is not taken twice, and cannot keep the others waiting.

use std::time::Duration;

use highwater_groups::queue::ranges::from_sorted;
use highwater_groups::queue::{Answer, Command, GroupId};
use highwater_proto::{Method, methods, v1};
use highwater_types::{OffsetRange, Timestamp, TopicName};

use super::outcomes::mismatched;
use super::partitions::{LedPartition, PartitionRequest};
use crate::Service;
use crate::error::Result;
use crate::forward::done_in_part;

/// The maximum number of messages that one step moves in a partition.
const STEP_MAX: u32 = 10_000;
/// The number of steps into which a rate divides each second.
const STEPS_PER_SECOND: u32 = 10;
/// The time after which a call begins no further step.
const CALL_TIME_MAX: Duration = Duration::from_secs(24);

/// What happens to the dead letters.
#[derive(Clone, Copy)]
struct Move {
    method: Method<v1::MoveDeadRequest, v1::MoveDeadResponse>,
    command: fn(Vec<OffsetRange>) -> Command,
}

impl Service {
    /// Has dead letters delivered again.
    pub(crate) async fn redrive(&self, request: v1::MoveDeadRequest) -> Result<v1::MoveDeadResponse> {
        self.move_dead(Move { method: methods::REDRIVE, command: |ranges| Command::Redrive { ranges } }, request).await
    }

    /// Drops dead letters.
    pub(crate) async fn drop_dead(&self, request: v1::MoveDeadRequest) -> Result<v1::MoveDeadResponse> {
        self.move_dead(Move { method: methods::DROP_DEAD, command: |ranges| Command::DropDead { ranges } }, request)
            .await
    }

    /// Continues or begins a pass, until it ends, the requested number is reached, or the call has taken long enough.
    async fn move_dead(&self, what: Move, request: v1::MoveDeadRequest) -> Result<v1::MoveDeadResponse> {
        self.check_filter(request.filter.as_ref())?;
        let count = self.router.topic(&TopicName::new(&request.topic)?)?.partition_count();
        let partitions = request.partition().map_or(0..count, |partition| partition..partition.saturating_add(1));
        let first = v1::DeadCursor { partition: partitions.start, offset: 0, started_at_ms: self.clock.now().as_ms() };
        let mut at = request.from.filter(|from| from.partition >= partitions.start).unwrap_or(first);
        let rate = Some(request.rate).filter(|rate| *rate > 0 && !request.validate_only);
        let mut left = Some(request.messages_max).filter(|max| *max > 0).unwrap_or(u32::MAX);
        let (mut messages, started) = (0, self.clock.instant());
        while at.partition < partitions.end && left > 0 {
            let step_started = self.clock.instant();
            let max = rate.map_or(STEP_MAX, |rate| rate.div_ceil(STEPS_PER_SECOND).min(STEP_MAX)).min(left);
            let is_continued = request.from.is_some() || messages > 0;
            let step = match self.move_step(what, &request, (at, is_continued), max).await {
                Err(error) if messages > 0 && !request.validate_only => {
                    return Err(done_in_part(&format!("{messages} other messages are done"), &error));
                }
                step => step?,
            };
            messages += step.messages;
            left = left.saturating_sub(u32::try_from(step.messages).unwrap_or(u32::MAX));
            at = match step.has_more {
                true => v1::DeadCursor { offset: step.next.map_or(at.offset, |next| next.offset), ..at },
                false => v1::DeadCursor { partition: at.partition + 1, offset: 0, ..at },
            };
            if let Some(rate) = rate.filter(|_| at.partition < partitions.end) {
                tokio::time::sleep_until(step_started + Duration::from_secs(step.messages) / rate).await;
            }
            // A leader of an older version names no position, so counting would find the same messages again.
            let is_stuck = step.has_more && step.next.is_none() && rate.is_none();
            if is_stuck || self.clock.instant() - started >= CALL_TIME_MAX || self.shutdown.is_requested() {
                break;
            }
        }
        let next = (at.partition < partitions.end).then_some(at);
        Ok(v1::MoveDeadResponse { messages, has_more: next.is_some(), next })
    }

    /// Lets the leader of a partition move up to `max` messages from a position on.
    async fn move_step(
        &self,
        what: Move,
        request: &v1::MoveDeadRequest,
        (at, is_continued): (v1::DeadCursor, bool),
        max: u32,
    ) -> Result<v1::MoveDeadResponse> {
        let mut filter = request.filter.clone().unwrap_or_default();
        (filter.partition, filter.start) = (Some(at.partition), Some(filter.start.unwrap_or(0).max(at.offset)));
        if is_continued {
            let passed_ms = self.clock.now().ms_since(Timestamp::from_ms(at.started_at_ms));
            filter.dead_for_ms_min = filter.dead_for_ms_min.max(Some(passed_ms));
        }
        let part =
            &v1::MoveDeadRequest { filter: Some(filter), messages_max: max, rate: 0, from: None, ..request.clone() };
        let run = |led: LedPartition| async move { led.move_dead(part, what.command).await };
        self.at_partition(&part.topic, at.partition, what.method, part, run).await
    }
}

impl LedPartition {
    async fn move_dead(
        &self,
        request: &v1::MoveDeadRequest,
        command: fn(Vec<OffsetRange>) -> Command,
    ) -> Result<v1::MoveDeadResponse> {
        let group = GroupId::new(&request.group)?;
        let max = usize::try_from(request.messages_max.min(STEP_MAX)).unwrap_or(usize::MAX);
        let (dead, has_more) = self.dead(&group, request.filter.as_ref(), max).await?;
        let next = dead.last().map(|(last, _)| v1::DeadCursor {
            partition: self.number.get(),
            offset: last.saturating_add(1).to_wire(),
            started_at_ms: 0,
        });
        let mut messages = dead.len();
        if !request.validate_only && !dead.is_empty() {
            let ranges = from_sorted(dead.into_iter().map(|(offset, _)| offset));
            messages = match self.handle.queues().ask(&group, command(ranges)).await? {
                Answer::Dead(moved) => moved?.messages,
                other => return Err(mismatched(&other)),
            };
        }
        Ok(v1::MoveDeadResponse { messages: u64::try_from(messages).unwrap_or(u64::MAX), has_more, next })
    }
}
