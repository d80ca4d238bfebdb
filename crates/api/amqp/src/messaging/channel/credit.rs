//! The consumers whose clients give them credit, as the links of AMQP 1.0 do.

use std::sync::Arc;

use highwater_api_relay::protocol::ConsumerId;

use super::{Channel, Event};

impl Channel {
    /// Replaces the number of messages that a consumer may still get. With `drains`, it gets those that are available now,
    /// and then [`Event::Drained`] ends its credit.
    pub fn set_credit(&mut self, id: ConsumerId, credit: usize, drains: bool) {
        let Some(consumer) = self.consumers.get_mut(&id) else { return };
        consumer.credit = Some(credit);
        let was_draining = self.deliveries.draining.remove(&id);
        if drains {
            self.deliveries.draining.insert(id);
        }
        if let Some(stream) = self.streams.iter_mut().find(|stream| stream.id == id) {
            stream.set_draining(drains);
        } else if drains {
            self.exhaust_hosts(id);
        } else if was_draining {
            self.withdraw_credit(id);
        }
    }

    /// Stops or resumes the deliveries to all consumers. Other events go on.
    pub const fn suspend_deliveries(&mut self, is_suspended: bool) {
        self.deliveries.is_suspended = is_suspended;
    }

    pub(super) fn next_drained(&mut self) -> Option<Event> {
        let is_drained = |id: &&ConsumerId| self.room_of(**id) == Some(0) || self.spread.is_exhausted(**id);
        let id = *self.deliveries.draining.iter().find(is_drained)?;
        self.end_drain(id)
    }

    pub(super) fn end_drain(&mut self, id: ConsumerId) -> Option<Event> {
        self.set_credit(id, 0, false);
        self.consumers.get(&id).map(|consumer| Event::Drained(Arc::clone(&consumer.tag)))
    }
}
