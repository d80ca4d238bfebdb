//! The messages in progress and their handlers, which outlive a stream.
//!
//! Invariant: a handler is cancelled when its lease is lost or has run out, whether or not there is a stream.

use std::collections::HashSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use super::super::Handler;
use super::super::config::WorkerBuilder;
use super::super::handle::{SettledMessage, Shared};
use super::super::in_flight::{Answer, InFlightMessages};
use super::handlers::Handlers;
use crate::clock::{self, Instant};
use crate::event::Callback;

/// The longest sleep if nothing is due.
const IDLE_TIMEOUT: Duration = Duration::from_secs(3_600);

/// See the module's documentation.
pub(super) struct Jobs {
    pub(super) in_flight: InFlightMessages,
    pub(super) handlers: Handlers,
    shared: Arc<Shared>,
    group: String,
    observer: Option<Callback<SettledMessage>>,
    drain_timeout: Duration,
    /// The end of the drain timeout, once the worker is stopping.
    drain_until: Option<Instant>,
}

impl Jobs {
    pub(super) fn new(settings: &WorkerBuilder, shared: Arc<Shared>, handler: Handler) -> Self {
        Self {
            in_flight: InFlightMessages::new(settings.concurrency, settings.extends_leases),
            handlers: Handlers::new(handler, &settings.group),
            shared,
            group: settings.group.clone(),
            observer: settings.observer.clone(),
            drain_timeout: settings.drain_timeout,
            drain_until: None,
        }
    }

    pub(super) fn start_draining(&mut self) {
        self.in_flight.stop();
        self.drain_until.get_or_insert(clock::now() + self.drain_timeout);
    }

    pub(super) fn is_draining(&self) -> bool {
        self.drain_until.is_some()
    }

    /// Queues the outcomes of finished handlers, and cancels those whose lease or drain timeout has run out.
    pub(super) fn update(&mut self, now: Instant) {
        for finished in self.handlers.take_finished() {
            if finished.has_panicked {
                self.shared.count(|stats| stats.panicked += 1);
                tracing::error!(group = %self.group, "a handler panicked; its message counts as failed");
            }
            self.in_flight.finish(finished.serial, finished.outcome);
        }
        let expired = self.in_flight.take_expired(now);
        self.on_answers(expired);
        if self.drain_until.is_some_and(|until| now >= until) && !self.handlers.are_empty() {
            tracing::warn!(group = %self.group, "handlers did not finish in time and are aborted");
            self.handlers.abort();
            self.in_flight.release_all();
        }
    }

    /// Returns when [`Self::update`] is due, if no handler finishes before.
    pub(super) fn next_deadline(&self, now: Instant) -> Instant {
        let drain = self.drain_until.filter(|_| !self.handlers.are_empty());
        [self.in_flight.next_expiry(), drain].into_iter().flatten().fold(now + IDLE_TIMEOUT, Instant::min)
    }

    /// Counts and reports what became of messages, and cancels the handlers of lost ones.
    pub(super) fn on_answers(&mut self, answers: Vec<Answer>) {
        let mut lost = HashSet::new();
        for answer in answers {
            match answer {
                Answer::Settled(settled) => self.report(&settled, "a message outcome had no effect"),
                Answer::Lost(serial, settled) => {
                    lost.insert(serial);
                    self.report(&settled, "a lease is lost, and its handler is cancelled");
                }
                Answer::NotExtended(error) => tracing::warn!(group = %self.group, %error, "a lease was not extended"),
                Answer::AckRefused(error) => tracing::warn!(group = %self.group, %error, "an ack was refused"),
            }
        }
        if !lost.is_empty() {
            self.handlers.cancel(&lost);
        }
    }

    fn report(&self, settled: &SettledMessage, if_refused: &str) {
        match &settled.result {
            Ok(state) => self.shared.count_settled(*state),
            Err(error) => {
                self.shared.count(|stats| stats.lost += 1);
                let (group, partition, offset) = (&self.group, settled.partition, settled.offset);
                tracing::warn!(%group, %partition, %offset, %error, "{if_refused}");
            }
        }
        if let Some(observer) = &self.observer {
            observer.0(settled);
        }
    }

    /// Looks after the handlers while the worker has no stream and waits for `step`. Returns `None` once the worker is
    /// stopped and no handler runs; until then it needs a stream for their leases and outcomes.
    pub(super) async fn during<T>(&mut self, step: impl Future<Output = T>) -> Option<T> {
        let (mut step, stop) = (pin!(step), self.shared.stop.clone());
        loop {
            let now = clock::now();
            self.update(now);
            if self.is_draining() && !self.in_flight.has_handlers() {
                return None;
            }
            let wake_at = self.next_deadline(now);
            tokio::select! {
                biased;
                () = stop.cancelled(), if !self.is_draining() => self.start_draining(),
                done = &mut step => return Some(done),
                () = self.handlers.finished() => {}
                () = tokio::time::sleep_until(wake_at) => {}
            }
        }
    }
}
