//! What a channel sends without being asked: deliveries, confirms, returns and cancellations.

use std::sync::Arc;

use highwater_amqp_wire::{Exception, Method};
use highwater_routing::message::Message;
use highwater_runtime::admission::BytePermit;
use highwater_service::messaging::{Channel, Confirmed, Delivery, Event};

use super::{Task, keeping_up};
use crate::outbox::Outbox;

/// The reply code of a mandatory message that has reached no queue.
const NO_ROUTE: u16 = 312;

/// Waits until the client can take an event, and there is one. Cancel-safe.
pub(crate) async fn next_event(channel: &mut Channel, outbox: &Outbox) -> Event {
    keeping_up(channel, outbox.room()).await;
    if outbox.is_ending() {
        // A message for a consumer without acks would be lost.
        match channel.keep_up().await {}
    }
    channel.next_event().await
}

impl Task {
    /// Sends `first`, and the events that are ready as far as there is room.
    pub(super) fn send_events(&mut self, first: Option<Event>) -> Result<(), Exception> {
        first.map_or(Ok(()), |event| self.send_event(event))?;
        while self.shared.outbox.takes_deliveries()
            && let Some(event) = self.channel.try_event()
        {
            self.send_event(event)?;
        }
        Ok(())
    }

    /// Sends all events that are ready, because they have to precede an answer.
    pub(super) async fn flush_events(&mut self) -> Result<(), Exception> {
        while !self.shared.outbox.is_ending()
            && let Some(event) = self.channel.try_event()
        {
            self.send_event(event)?;
            self.room().await?;
        }
        Ok(())
    }

    fn send_event(&self, event: Event) -> Result<(), Exception> {
        match event {
            Event::Deliver { consumer, delivery: Delivery { tag, is_redelivered, message, permit, .. } } => {
                self.send_message(&message, permit, |exchange, key| Method::BasicDeliver {
                    consumer,
                    tag,
                    is_redelivered,
                    exchange,
                    key,
                });
            }
            Event::Confirm { sequence: tag, is_multiple, outcome } => self.send(&match outcome {
                Confirmed::Stored | Confirmed::Unrouted => Method::BasicAck { tag, is_multiple },
                Confirmed::Refused(_) => Method::BasicNack { tag, is_multiple, requeue: false },
            }),
            Event::Return(message) => {
                let text = "NO_ROUTE".to_owned();
                self.send_message(&message, None, |exchange, key| Method::BasicReturn {
                    code: NO_ROUTE,
                    text,
                    exchange,
                    key,
                });
            }
            Event::Cancelled(consumer) | Event::TimedOut(consumer, _) if self.shared.terms.hears_cancel => {
                self.send(&Method::BasicCancel { consumer, no_wait: true })
            }
            Event::Cancelled(_) | Event::Drained(_) => {}
            Event::Failed(refusal) | Event::TimedOut(_, refusal) => return Err(refusal.into()),
        }
        Ok(())
    }

    pub(super) fn send(&self, method: &Method) {
        self.shared.outbox.send(self.number, method);
    }

    /// Sends a message after a method, which is made from its exchange and its routing key.
    pub(super) fn send_message(
        &self,
        message: &Message,
        permit: Option<BytePermit>,
        method: impl FnOnce(Arc<str>, Arc<str>) -> Method,
    ) {
        let converted = message.to_amqp091();
        let message = converted.as_ref().unwrap_or(message);
        let method = method(Arc::clone(&message.exchange), Arc::clone(&message.routing_key));
        self.shared.outbox.add_holding(permit, |frames| {
            frames.method(self.number, &method);
            frames.content(self.number, message, self.shared.terms.frame_max);
        });
    }
}
