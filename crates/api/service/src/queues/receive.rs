//! Receives and settles messages with single requests, for clients without streams.

mod pollers;
mod sources;

use std::collections::VecDeque;
use std::time::Duration;

use highwater_groups::queue::GroupId;
use highwater_proto::{methods, v1};
use highwater_runtime::admission::BytePermit;
use highwater_types::queue::RECEIVE_WAIT_MS_MAX;
use highwater_types::{PartitionId, TopicName};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

pub(crate) use self::pollers::Pollers;
use self::sources::Sources;
use super::delivery::{Delivery, Event, Grant};
use super::limits::ANSWER_BYTES;
use super::outcomes::{by_partition, refused, unless_led_elsewhere};
use super::partitions::LedPartition;
use super::records::bytes_of;
use crate::Service;
use crate::error::{ApiError, Result};

/// The maximum number of messages in one answer.
const MESSAGES_MAX: u32 = 1_000;
/// The maximum number of waiting events from deliveries.
const EVENTS_MAX: usize = 16;
/// The number of partitions with which a request begins.
const FIRST_PARTITIONS: usize = 8;

/// The wait for further partitions once the request has messages: they may be searching for their leader.
const OTHERS_TIMEOUT: Duration = Duration::from_millis(20);
/// The wait for the partition whose turn it is, before others are asked.
const TURN_TIMEOUT: Duration = Duration::from_millis(100);
/// The time that every partition gets to report, even if the request does not wait: its leader may be another node.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

impl Service {
    /// Returns the messages that are available now, or the first ones that arrive.
    pub(crate) async fn receive_messages(&self, request: v1::ReceiveRequest) -> Result<v1::ReceiveResponse> {
        let group = GroupId::new(&request.group)?;
        let worker = self.worker_id(&request.worker)?;
        self.ensure_queue(&request.topic, &group, request.partition).await?;
        let count = self.router.topic(&TopicName::new(&request.topic)?)?.partition_count();
        let partitions = request.partition.map_or(0..count, |partition| partition..partition.saturating_add(1));
        let mut delivery = Delivery::new(self.clone(), request.topic, group, worker, true)?;
        (delivery.is_pinned, delivery.is_polling) = (request.partition.is_some(), true);
        let max = request.messages_max.clamp(1, MESSAGES_MAX);
        let wait = Duration::from_millis(u64::from(request.wait_ms_max).min(RECEIVE_WAIT_MS_MAX));
        let asks_all = partitions.len() <= FIRST_PARTITIONS
            || self.pollers.must_ask_all(delivery.id.topic, &delivery.group, request.worker, self.clock.instant());
        let at_first = if asks_all { usize::MAX } else { FIRST_PARTITIONS };
        let mut place = None;
        let messages = tokio::select! {
            messages = gather(&delivery, partitions, at_first, max, wait, &mut place) => messages?,
            () = self.shutdown.requested() => return Err(ApiError::shutting_down()),
        };
        self.keep_answer_place(place);
        delivery.trace(&messages);
        Ok(v1::ReceiveResponse { messages })
    }

    /// Settles messages, whether they came from [`Service::receive_messages`] or from a worker's stream.
    pub(crate) async fn settle_messages(&self, mut request: v1::SettleRequest) -> Result<v1::SettleResponse> {
        self.router.topic(&TopicName::new(&request.topic)?)?;
        let (by_partition, mut results) = by_partition(self, std::mem::take(&mut request.outcomes));
        for (partition, outcomes) in by_partition {
            let part = outcomes.iter().map(|token| token.outcome.clone()).collect();
            let part = v1::SettleRequest { outcomes: part, ..request.clone() };
            let (part, outcomes) = (&part, &outcomes);
            let local = |led: LedPartition| async move {
                let (group, worker) = (GroupId::new(&part.group)?, self.worker_id(&part.worker)?);
                let at = self.partition_id(&part.topic, partition.get())?;
                let results = self.settle_reported(at, led.handle.queues(), &group, &worker, outcomes).await;
                Ok(v1::SettleResponse { results: unless_led_elsewhere(results)? })
            };
            let settled = self.at_partition(&part.topic, partition.get(), methods::SETTLE, part, local).await;
            let settled = match settled {
                Ok(answer) => answer.results,
                Err(error) => vec![refused(&error); outcomes.len()],
            };
            for (token, settled) in outcomes.iter().zip(settled) {
                if let Some(result) = results.get_mut(token.index) {
                    *result = settled;
                }
            }
        }
        Ok(v1::SettleResponse { results })
    }
}

/// Waits for the first report of the chosen partition, and returns the partitions that have reported, that one first.
/// Otherwise the partition that reports fastest would fill every answer while it has a backlog, and the others would starve.
async fn first_reports(
    chosen: PartitionId,
    deadline: Instant,
    events: &mut mpsc::Receiver<(PartitionId, Event)>,
) -> Result<VecDeque<PartitionId>> {
    let mut available = VecDeque::new();
    while let Ok(Some((partition, event))) = timeout_at(deadline, events.recv()).await {
        match event {
            Event::Available if partition == chosen => {
                available.push_front(partition);
                break;
            }
            Event::Available if !available.contains(&partition) => available.push_back(partition),
            Event::Ended(error) if available.is_empty() => return Err(error),
            _ => {}
        }
    }
    Ok(available)
}

/// Gets messages from one partition after the other, as they report some, until there are enough or the time is up.
/// The answer has its `place` only while it has messages or asks for some.
async fn gather(
    delivery: &Delivery,
    partitions: std::ops::Range<u32>,
    at_first: usize,
    max: u32,
    wait: Duration,
    place: &mut Option<BytePermit>,
) -> Result<Vec<v1::QueueMessage>> {
    let (event_sender, mut events) = mpsc::channel(EVENTS_MAX);
    let mut sources = Sources::new(delivery, partitions, event_sender);
    let started = sources.start(at_first);
    let clock = &delivery.service.clock;
    let (mut deadline, mut reported_by) = (clock.instant() + wait, clock.instant() + wait.max(REPORT_TIMEOUT));
    let mut available = first_reports(sources.first, clock.instant() + TURN_TIMEOUT, &mut events).await?;
    let mut gathered: Vec<v1::QueueMessage> = Vec::new();
    let (mut is_granted, mut unheard) = (false, started - available.len());
    loop {
        let left = max.saturating_sub(u32::try_from(gathered.len()).unwrap_or(u32::MAX));
        let bytes: usize = gathered.iter().map(bytes_of).sum();
        if left == 0 || bytes >= ANSWER_BYTES {
            return Ok(gathered);
        }
        if let Some(partition) = available.pop_front_if(|_| !is_granted) {
            if place.is_none() {
                *place = delivery.service.answer_place().await?;
            }
            is_granted = sources.grant(partition, Grant { messages: left, bytes: ANSWER_BYTES.saturating_sub(bytes) });
            continue;
        }
        if !is_granted && events.is_empty() && sources.has_more() {
            // Partitions that have not reported may have lost their leader, so the others do not wait for them.
            unheard += sources.widen();
            reported_by = reported_by.max(clock.instant() + REPORT_TIMEOUT);
            tokio::task::yield_now().await;
            continue;
        }
        // With messages in hand, the request does not wait for partitions that have none.
        if !gathered.is_empty() && !is_granted && unheard == 0 {
            return Ok(gathered);
        }
        place.take_if(|_| gathered.is_empty() && !is_granted);
        let limit = if gathered.is_empty() && unheard > 0 { reported_by } else { deadline };
        let next = match is_granted {
            // Granted messages may be leased already, so the request waits for them.
            true => events.recv().await,
            false => match timeout_at(limit, events.recv()).await {
                Ok(next) => next,
                Err(_) => return Ok(gathered),
            },
        };
        match next {
            None => return Ok(gathered),
            Some((partition, Event::Available)) => {
                unheard = unheard.saturating_sub(1);
                available.push_back(partition);
            }
            Some((partition, Event::Messages { granted, messages, .. })) => {
                is_granted = false;
                if messages.is_empty() && !gathered.is_empty() {
                    // The partition has no more messages, or none that fits into the answer.
                    return Ok(gathered);
                }
                if messages.len() == usize::try_from(granted).unwrap_or(usize::MAX) {
                    available.push_back(partition);
                }
                if gathered.is_empty() && !messages.is_empty() {
                    deadline = clock.instant() + OTHERS_TIMEOUT;
                }
                gathered.extend(messages);
            }
            Some((_, Event::Ended(error))) if gathered.is_empty() => return Err(error),
            Some((_, Event::Ended(_) | Event::Settled(_))) => {}
        }
    }
}
