//! Redrives or drops dead letters, at a rate if the request has one.
//!
//! Invariant: a pass goes through the partitions and their offsets once, and only takes messages that were dead when it
//! began. So a message that dies again at once is not taken twice, and cannot keep the others waiting.

mod returning;

use std::time::Duration;

use highwater_api_core::error::{ApiError, Result};
use highwater_api_core::forward::done_in_part;
use highwater_groups::queue::ranges::from_sorted;
use highwater_groups::queue::{Answer, Command, GroupId};
use highwater_notation::shown::printable;
use highwater_proto::{methods, v1};
use highwater_types::{ErrorCode, FeatureLevel, Offset, Timestamp};

use crate::QueueService;
use crate::dead::{Place, Wanted};
use crate::outcomes::mismatched;
use crate::partitions::LedPartition;

/// The maximum number of messages that one step moves in a partition.
const STEP_MAX: u32 = 10_000;
/// The number of steps into which a rate divides each second.
const STEPS_PER_SECOND: u32 = 10;
/// The time after which a call begins no further step.
pub(crate) const CALL_TIME_MAX: Duration = Duration::from_secs(24);

/// What happens to the dead letters.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Move {
    Redrive,
    Drop,
}

/// Returns the most messages of one step at a rate, in messages per second; 0 means no limit.
pub(crate) fn step_at(rate: u32) -> u32 {
    if rate == 0 { STEP_MAX } else { rate.div_ceil(STEPS_PER_SECOND).min(STEP_MAX) }
}

impl QueueService {
    /// Has dead letters delivered again.
    pub async fn redrive(&self, request: v1::MoveDeadRequest) -> Result<v1::MoveDeadResponse> {
        self.move_dead(Move::Redrive, request).await
    }

    /// Drops dead letters.
    pub async fn drop_dead(&self, request: v1::MoveDeadRequest) -> Result<v1::MoveDeadResponse> {
        self.move_dead(Move::Drop, request).await
    }

    /// Continues or begins a pass, until it ends, the requested number is reached, or the call has taken long enough.
    async fn move_dead(&self, what: Move, request: v1::MoveDeadRequest) -> Result<v1::MoveDeadResponse> {
        let v1::MoveDeadRequest { topic, group, filter, from, validate_only, .. } = &request;
        let wanted = Wanted::parse(filter.as_ref())?;
        let mut places = self.dead_places(topic, group, &wanted, from.as_ref())?;
        if what == Move::Drop && !request.with_dead_letter_queues {
            // The client of 0.3.0 does not list those messages, so its user has not seen them.
            places.retain(|place| place.at.topic.is_empty());
        }
        if what == Move::Redrive && from.is_none() {
            Box::pin(self.check_one_source(&places)).await?;
        }
        let mut places = places.into_iter().peekable();
        let started_at = from.as_ref().map_or(self.clock.now(), |from| Timestamp::from_ms(from.started_at_ms));
        let rate = if *validate_only { 0 } else { request.rate };
        let mut left = Some(request.messages_max).filter(|max| *max > 0).unwrap_or(u32::MAX);
        let mut done = v1::MoveDeadResponse::default();
        let started = self.clock.instant();
        while let Some(place) = places.peek_mut().filter(|_| left > 0) {
            let step_started = self.clock.instant();
            let mut filter = place.filter();
            if from.is_some() || done.messages > 0 {
                filter.dead_for_ms_min = filter.dead_for_ms_min.max(Some(self.clock.now().ms_since(started_at)));
            }
            let topic = place.topic.clone();
            let filter = Some(filter);
            let messages_max = step_at(rate).min(left);
            let group = place.group.clone();
            let part =
                v1::MoveDeadRequest { topic, group, filter, messages_max, rate: 0, from: None, ..request.clone() };
            let step = match self.move_step(what, part, place).await {
                // A dead-letter queue gets its group when it is first used.
                Err(error) if error.code == ErrorCode::UnknownGroup && !place.at.topic.is_empty() => Default::default(),
                Err(error) if done.messages > 0 && !validate_only => {
                    return Err(done_in_part(&format!("{} other messages are done", done.messages), &error));
                }
                step => step?,
            };
            (done.messages, done.left) = (done.messages + step.messages, done.left + step.left);
            if done.left_because.is_empty() {
                done.left_because = step.left_because;
            }
            left = left.saturating_sub(u32::try_from(step.messages).unwrap_or(u32::MAX));
            // A leader of an older version names no position, so counting would find the same messages again.
            let is_stuck = step.has_more && step.next.is_none() && rate == 0;
            match step.has_more {
                true => place.at.offset = step.next.map_or(place.at.offset, |next| next.offset),
                false => drop(places.next()),
            }
            if rate > 0 && places.peek().is_some() {
                tokio::time::sleep_until(step_started + Duration::from_secs(step.messages) / rate).await;
            }
            if is_stuck || self.clock.instant() - started >= CALL_TIME_MAX || self.shutdown.is_requested() {
                break;
            }
        }
        let next = places.next().map(|place| v1::DeadCursor { started_at_ms: started_at.as_ms(), ..place.at });
        if done.messages + done.left == 0 && next.is_none() && from.is_none() {
            Box::pin(self.check_empty_answer(topic, group, &wanted)).await?;
        }
        Ok(v1::MoveDeadResponse { has_more: next.is_some(), next, ..done })
    }

    /// Moves some messages of one partition.
    async fn move_step(&self, what: Move, part: v1::MoveDeadRequest, place: &Place) -> Result<v1::MoveDeadResponse> {
        // Only the node of the client knows where that may write.
        let may_return = self.may_ask_others() && self.router.image().feature_level() >= FeatureLevel::SIXTEEN;
        match self.declared(&part.topic, &part.group).filter(|_| what == Move::Redrive && may_return) {
            Some(declared) => Box::pin(self.redrive_declared(&declared, part)).await,
            None => self.move_at_leader(what, &part, place.at.partition).await,
        }
    }

    async fn move_at_leader(
        &self,
        what: Move,
        part: &v1::MoveDeadRequest,
        partition: u32,
    ) -> Result<v1::MoveDeadResponse> {
        let method = if what == Move::Drop { methods::DROP_DEAD } else { methods::REDRIVE };
        let run = |led: LedPartition| async move { led.move_dead(self, what, part).await };
        self.at_partition(&part.topic, partition, method, part, run).await
    }
}

/// Refuses to drop messages that have expired into a dead-letter queue, unless the filter asks for them. Its workers may only
/// be late, and the messages delayed jobs.
fn check_no_job(found: &[(Offset, v1::MessageStatus)], wanted: &Wanted) -> Result<()> {
    if wanted.chooses_expired() {
        return Ok(());
    }
    let has_expired = |it: &v1::MessageStatus| it.death.is_some_and(|death| death.cause() == v1::DeathCause::Expired);
    match found.iter().filter(|(_, it)| has_expired(it)).find_map(|(_, it)| it.died_in.as_ref()) {
        Some(origin) => Err(ApiError::invalid(printable(&format!(
            "messages that have expired in '{origin}' may be delayed jobs; if they are not, drop them with the condition \
             reason~expired"
        )))),
        None => Ok(()),
    }
}

impl LedPartition {
    async fn move_dead(
        &self,
        service: &QueueService,
        what: Move,
        request: &v1::MoveDeadRequest,
    ) -> Result<v1::MoveDeadResponse> {
        let group = GroupId::new(&request.group)?;
        let max = usize::try_from(request.messages_max.min(STEP_MAX)).unwrap_or(usize::MAX);
        let wanted = Wanted::parse(request.filter.as_ref())?;
        let found = self.find_dead(service, (&request.topic, &group), &wanted, max).await?;
        if what == Move::Drop {
            check_no_job(&found.messages, &wanted)?;
        }
        let select = |waits: bool| -> Vec<Offset> {
            found.messages.iter().filter(|(_, it)| it.died_in.is_some() == waits).map(|(offset, _)| *offset).collect()
        };
        let dead = select(false);
        let waiting = if what == Move::Drop { select(true) } else { Vec::new() };
        let ranges = from_sorted(dead.iter().copied());
        let command = if what == Move::Drop { Command::DropDead { ranges } } else { Command::Redrive { ranges } };
        let mut messages = 0;
        for (count, command) in [(dead.len(), command), (waiting.len(), Command::Discard { offsets: waiting })] {
            messages += match request.validate_only || count == 0 {
                true => count,
                false => match self.handle.queues().ask(&group, command).await? {
                    Answer::Dead(moved) => moved?.messages,
                    other => return Err(mismatched(&other)),
                },
            };
        }
        let at = |offset: Offset| v1::DeadCursor {
            partition: self.number.get(),
            offset: offset.to_wire(),
            ..Default::default()
        };
        let next = found.next.map(at);
        Ok(v1::MoveDeadResponse { messages: messages as u64, has_more: next.is_some(), next, ..Default::default() })
    }
}
