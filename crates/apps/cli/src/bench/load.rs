//! Sends records with a bound on the number in flight, and measures the latency of each acknowledgement.
//!
//! Owns: the queue of deliveries in flight, oldest first. No task and no channel is created per record, so that the
//! result shows the cost of the server and not of this tool.

use std::collections::VecDeque;
use std::time::Instant;

use futures_util::FutureExt as _;
use highwater_client::{Delivery, Producer, Record, SendAndWaitError};
use highwater_types::TopicName;

use super::report::Latencies;
use crate::clock;

/// How often to collect acknowledgements when the bound is not reached, in records.
const COLLECT_EVERY: u64 = 32;

/// The records in flight.
pub(super) struct Load<'a> {
    producer: &'a Producer,
    topic: &'a TopicName,
    in_flight_max: usize,
    waiting: VecDeque<(Instant, Delivery)>,
    /// The number of records sent.
    pub(super) sent: u64,
    latencies: &'a mut Latencies,
}

impl<'a> Load<'a> {
    pub(super) fn new(
        producer: &'a Producer,
        topic: &'a TopicName,
        in_flight_max: usize,
        latencies: &'a mut Latencies,
    ) -> Self {
        Self { producer, topic, in_flight_max, waiting: VecDeque::with_capacity(in_flight_max), sent: 0, latencies }
    }

    /// Sends a record. Its latency counts from `since`, or from now. Waits while `in_flight_max` records are in flight.
    pub(super) async fn send(&mut self, record: Record, since: Option<Instant>) -> Result<(), SendAndWaitError> {
        if self.waiting.len() >= self.in_flight_max {
            self.settle_some().await?;
        } else if self.sent.is_multiple_of(COLLECT_EVERY) {
            self.settle_ready()?;
        }
        let since = since.unwrap_or_else(clock::now);
        let delivery = self.producer.send(self.topic.as_str(), record).await?;
        self.waiting.push_back((since, delivery));
        self.sent += 1;
        Ok(())
    }

    /// Waits for the oldest delivery, then collects all others that are ready.
    async fn settle_some(&mut self) -> Result<(), SendAndWaitError> {
        if let Some((since, delivery)) = self.waiting.pop_front() {
            delivery.await?;
            self.latencies.record(clock::now() - since);
        }
        self.settle_ready()
    }

    /// Collects the deliveries that are ready, without waiting.
    pub(super) fn settle_ready(&mut self) -> Result<(), SendAndWaitError> {
        let mut now = None;
        while let Some((since, delivery)) = self.waiting.front_mut()
            && let Some(result) = delivery.now_or_never()
        {
            result?;
            // All of them are collected at the same moment, so one clock reading serves them all.
            let now = *now.get_or_insert_with(clock::now);
            self.latencies.record(now - *since);
            self.waiting.pop_front();
        }
        Ok(())
    }

    /// Waits for all records in flight.
    pub(super) async fn finish(mut self) -> Result<(), SendAndWaitError> {
        while !self.waiting.is_empty() {
            self.settle_some().await?;
        }
        Ok(())
    }
}
