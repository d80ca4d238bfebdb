//! The links of a session, and their credit.

use std::collections::VecDeque;
use std::sync::Arc;

use highwater_amqp_wire::amqp10::{LinkFlow, Unsent};
use highwater_runtime::admission::BytePermit;
use highwater_service::messaging::{Channel, ConsumerId, Settlement};

use super::wire::Wire;
use crate::amqp10::address::Node;

/// The credit that a client gets for its messages, again when half is used. The budgets of the node limit their memory.
const CREDIT: u32 = 2_048;

pub(super) enum Link {
    /// The client sends.
    Inbound(Inbound),
    /// The client receives.
    Outbound(Box<Outbound>),
    /// The node has detached it, and discards its frames until the client has too.
    Detached,
}

#[derive(Clone)]
pub(super) enum Target {
    Node(Node),
    /// Each message has its own address.
    Anonymous,
    Coordinator,
    /// The responses go to the outbound link with this name.
    Management(Arc<str>),
}

pub(super) struct Inbound {
    pub(super) handle: u32,
    pub(super) target: Target,
    pub(super) delivery_count: u32,
    pub(super) credit: u32,
    /// The queue that was made for the link, and is deleted with it.
    pub(super) own_queue: Option<String>,
    pub(super) _place: BytePermit,
}

impl Inbound {
    /// Returns the state of the link afterwards.
    pub(super) fn take_flow(&mut self, flow: LinkFlow) -> LinkFlow {
        // A sender gives up credit by counting deliveries that it has not made.
        let skipped = flow.delivery_count.map_or(0, |count| count.wrapping_sub(self.delivery_count));
        if skipped <= self.credit {
            self.use_credit(skipped);
        }
        self.state()
    }

    pub(super) const fn use_credit(&mut self, count: u32) {
        self.delivery_count = self.delivery_count.wrapping_add(count);
        self.credit -= count;
    }

    pub(super) fn renew_credit(&mut self, wire: &mut Wire) {
        if self.credit <= CREDIT / 2 {
            self.credit = CREDIT;
            wire.send_flow(Some(self.state()));
        }
    }

    const fn state(&self) -> LinkFlow {
        LinkFlow {
            handle: self.handle,
            delivery_count: Some(self.delivery_count),
            credit: Some(self.credit),
            drain: false,
        }
    }
}

/// Where the messages of an outbound link come from.
pub(super) enum Source {
    Consumer(Consumer),
    /// The responses to management requests, which wait for credit.
    Management {
        name: Arc<str>,
        responses: VecDeque<Unsent>,
        _place: BytePermit,
    },
    /// A durable subscription that the client has only looked up, in order to delete it.
    Found {
        _place: BytePermit,
    },
}

pub(super) struct Consumer {
    pub(super) id: ConsumerId,
    pub(super) tag: Arc<str>,
    /// False if the queue waits for no outcome.
    pub(super) needs_ack: bool,
    /// What becomes of a message that the client settles without an outcome.
    pub(super) default_outcome: Settlement,
    /// What becomes of the unsettled messages when the client detaches.
    pub(super) last_outcome: Settlement,
}

pub(super) struct Outbound {
    pub(super) handle: u32,
    pub(super) source: Source,
    pub(super) sends_settled: bool,
    pub(super) message_bytes_max: Option<u64>,
    pub(super) delivery_count: u32,
    pub(super) credit: u32,
    pub(super) drains: bool,
    /// The queue that is deleted with the link.
    pub(super) own_queue: Option<String>,
    /// The queue of a durable subscription, which is deleted when the client closes the link.
    pub(super) subscription: Option<String>,
}

impl Outbound {
    pub(super) const fn new(handle: u32, source: Source) -> Self {
        Self {
            handle,
            source,
            sends_settled: true,
            message_bytes_max: None,
            delivery_count: 0,
            credit: 0,
            drains: false,
            own_queue: None,
            subscription: None,
        }
    }

    /// Returns the state of the link afterwards.
    pub(super) fn take_flow(&mut self, flow: LinkFlow, channel: &mut Channel, wire: &mut Wire) -> LinkFlow {
        if let Some(credit) = flow.credit {
            let under_way = self.delivery_count.wrapping_sub(flow.delivery_count.unwrap_or(0));
            self.credit = credit.saturating_sub(under_way);
        }
        self.drains = flow.drain;
        if let Source::Consumer(consumer) = &self.source {
            channel.set_credit(consumer.id, self.credit as usize, self.drains);
            return self.state();
        }
        self.send_responses(wire);
        if self.drains {
            self.end_drain(wire);
        }
        self.state()
    }

    pub(super) fn send_responses(&mut self, wire: &mut Wire) {
        while self.credit > 0
            && let Source::Management { responses, .. } = &mut self.source
            && let Some(response) = responses.pop_front()
        {
            self.count_delivery();
            wire.deliver(self.handle, self.sends_settled, response, None);
        }
    }

    pub(super) const fn count_delivery(&mut self) {
        self.delivery_count = self.delivery_count.wrapping_add(1);
        self.credit = self.credit.saturating_sub(1);
    }

    /// Gives up the credit for which there is no message.
    pub(super) fn end_drain(&mut self, wire: &mut Wire) {
        self.delivery_count = self.delivery_count.wrapping_add(std::mem::take(&mut self.credit));
        wire.send_flow(Some(self.state()));
    }

    const fn state(&self) -> LinkFlow {
        let Self { handle, delivery_count, credit, drains, .. } = *self;
        LinkFlow { handle, delivery_count: Some(delivery_count), credit: Some(credit), drain: drains }
    }
}
