//! The consumer timeout: takes back the messages that a client leaves unacked for too long, and ends their consumers.
//!
//! The channel keeps the time, not the host, so it counts from the delivery and goes on across a change of leader.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use highwater_api_relay::protocol::NO_CONSUMER;
use highwater_routing::misuse::Misuse;
use highwater_runtime::clock::{Advances, Clock};
use tokio::time::{Instant, Sleep, sleep_until};

use super::deliveries::Origin;
use super::{Channel, Event, Settlement};

#[derive(Debug, Default)]
pub(super) struct Timeouts {
    /// The deadlines of unacked messages by their tags, each with its timeout in milliseconds. They include the lead
    /// of a test clock, which the timer does not.
    deadlines: BTreeMap<u64, (Instant, u64)>,
    /// Ends no later than the first of them. An ack does not move it.
    timer: Option<Pin<Box<Sleep>>>,
    /// Listens only while there is a timer.
    advances: Advances,
    /// The last tag whose message was taken back. Its client may still settle it, and those before it.
    pub(super) last_expired: u64,
}

impl Timeouts {
    pub(super) fn start(&mut self, tag: u64, clock: &Clock, ms: u64) {
        let Some(deadline) = clock.instant().checked_add(Duration::from_millis(ms)) else { return };
        self.deadlines.insert(tag, (deadline + clock.lead(), ms));
        if self.timer.is_none() {
            self.advances = clock.advances();
        }
        if self.timer.as_ref().is_none_or(|timer| deadline < timer.deadline()) {
            self.timer = Some(Box::pin(sleep_until(deadline)));
        }
    }

    pub(super) fn end(&mut self, tag: u64) {
        self.deadlines.remove(&tag);
    }

    /// Returns the tags whose time has passed, with their timeouts.
    fn take_expired(&mut self, now: Instant, lead: Duration) -> Vec<(u64, u64)> {
        let expired = self.deadlines.extract_if(.., |_, (deadline, _)| *deadline <= now + lead);
        let expired = expired.map(|(tag, (_, ms))| (tag, ms)).collect();
        self.timer = self.deadlines.values().min().map(|(first, _)| Box::pin(sleep_until(*first - lead)));
        if self.timer.is_none() {
            self.advances = Advances::default();
        }
        expired
    }
}

impl Channel {
    /// Is ready when it has looked for expired messages.
    pub(super) fn poll_timeouts(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let Some(timer) = &mut self.timeouts.timer else { return Poll::Pending };
        let catch_up = self.timeouts.advances.poll_next(context);
        let now = if timer.as_mut().poll(context).is_ready() {
            self.service.clock.instant().max(timer.deadline())
        } else if catch_up.is_ready() {
            self.service.clock.instant()
        } else {
            return Poll::Pending;
        };
        let mut returned = Vec::new();
        for (tag, ms) in self.timeouts.take_expired(now, self.service.clock.lead()) {
            self.timeouts.last_expired = self.timeouts.last_expired.max(tag);
            let origin = self.deliveries.unacked.remove(&tag);
            self.report_timeout(origin, ms);
            returned.extend(origin.map(|origin| (tag, origin)));
        }
        // After their consumers have ended, which would otherwise get them again.
        self.apply(returned, Settlement::Return);
        Poll::Ready(())
    }

    fn report_timeout(&mut self, origin: Option<Origin>, ms: u64) {
        let refusal = Misuse::AckTimeout { channel: self.info.number, ms };
        match origin {
            // A commit must not succeed with an ack that came too late.
            Some(Origin::Queue(address, _, id)) if id != NO_CONSUMER && self.transaction.is_none() => {
                let Some(tag) = self.remove_consumer(id) else { return };
                self.links.cancel(address, id);
                tracing::info!(client = self.connection.client(), ?tag, ms, "cancelled a consumer after its timeout");
                self.events.push_back(Event::TimedOut(tag, refusal.into()));
            }
            _ if matches!(self.events.back(), Some(Event::Failed(_))) => {}
            _ => self.events.push_back(Event::Failed(refusal.into())),
        }
    }
}
