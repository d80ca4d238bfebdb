//! Takes the messages of a client, and tells it their outcomes.
//!
//! Invariant: no refusal goes untold. If the client has settled the message, its link is detached instead.

use std::sync::Arc;

use bytes::Bytes;
use highwater_amqp_wire::amqp10::{Error, State, Transfer, condition};
use highwater_routing::amqp10::{Incoming, Sections};
use highwater_routing::message::Message;
use highwater_runtime::admission::BytePermit;
use highwater_service::messaging::{Confirmed, Publish};
use highwater_types::Operation;

use super::attach::Refused;
use super::links::{Link, Target};
use super::{Received, Session, Step, Stop, unattached};
use crate::amqp10::address::Node;
use crate::limits::MESSAGE_BYTES_MAX;

/// A message that waits for its queues.
pub(super) struct Unconfirmed {
    sequence: u64,
    pub(super) handle: u32,
    /// `None` if the client has settled it.
    delivery_id: Option<u32>,
    if_unrouted: Unrouted,
}

/// What it means for a message to reach no queue.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Unrouted {
    /// Its topic has no subscription.
    Accepted,
    Released,
    /// The queue of its link is gone, which RabbitMQ's clients learn from a detach.
    Deleted,
    /// Its temporary queue is gone.
    NotFound,
}

impl Session {
    pub(super) async fn receive(&mut self, received: Received) -> Step {
        self.wire.count_frames(received.frames);
        let Transfer { handle, delivery_id, is_settled, is_aborted, .. } = received.transfer;
        let link = match self.links.get_mut(&handle) {
            Some(Link::Inbound(link)) => link,
            Some(Link::Detached) => return Ok(()),
            Some(Link::Outbound(_)) | None => return Err(unattached(handle)),
        };
        let Some(id) = delivery_id else {
            return Err(Stop::Session(Error::new(condition::INVALID_FIELD, "a message has no delivery-id")));
        };
        if link.credit == 0 {
            Box::pin(self.fail_link(handle, Error::new(condition::TRANSFER_LIMIT_EXCEEDED, "the link has no credit")))
                .await;
            return Ok(());
        }
        link.use_credit(1);
        link.renew_credit(&mut self.wire);
        if is_aborted {
            return Ok(());
        }
        let target = link.target.clone();
        let transaction =
            if let Some(State::Transactional(id, _)) = &received.transfer.state { Some(id.clone()) } else { None };
        let outcome = self.take_message(target, received, transaction.as_ref()).await?;
        if let (Err(error), Some(transaction)) = (&outcome, &transaction) {
            self.transactions.fail(transaction, error);
        }
        let state = match outcome {
            Err(error) if is_settled => {
                Box::pin(self.fail_link(handle, error)).await;
                return Ok(());
            }
            Err(error) => State::rejected(error),
            Ok(Some(state)) if !is_settled => state,
            Ok(_) => return Ok(()),
        };
        // The link may have been detached while the message waited for memory.
        if matches!(self.links.get(&handle), Some(Link::Inbound(_))) {
            self.wire.settle(
                id,
                match transaction {
                    Some(transaction) => State::Transactional(transaction, Some(Box::new(state))),
                    None => state,
                },
            );
        }
        Ok(())
    }

    /// Returns the outcome of a message, unless that is known only later.
    async fn take_message(
        &mut self,
        target: Target,
        received: Received,
        transaction: Option<&Bytes>,
    ) -> Step<Result<Option<State>, Error>> {
        if received.is_too_large {
            let text = format!("the message is larger than the limit of {MESSAGE_BYTES_MAX} bytes");
            return Ok(Err(Error::new(condition::MESSAGE_SIZE_EXCEEDED, text)));
        }
        if received.transfer.format != 0 {
            return Ok(Err(Error::new(condition::NOT_IMPLEMENTED, "only the message-format 0 is supported")));
        }
        let node = match target {
            Target::Node(node) => Some(node),
            Target::Anonymous => None,
            Target::Coordinator => {
                return Ok(Box::pin(self.control(received.transfer.handle, &received.message)).await?.map(Some));
            }
            Target::Management(name) => {
                return Ok(Box::pin(self.manage(&name, &received.message)).await?.map(|()| Some(State::Accepted)));
            }
        };
        let (incoming, node, if_unrouted) = match self.convert(node, &received.message) {
            Ok(converted) => converted,
            Err(error) => return Ok(Err(error)),
        };
        let Received { transfer, memory, message: encoded, .. } = received;
        drop(encoded);
        // Only the client can end a transaction, so the service limits those by itself.
        let permits = self.admit(&incoming.message, transaction.is_none()).await?;
        drop(memory);
        let publish =
            Publish { message: incoming.message, is_mandatory: false, permits, deliver_at: incoming.deliver_at };
        match self.publish(&node, publish, transaction, if_unrouted).await {
            Err(Refused::Connection(refusal)) => return Err(refusal.into()),
            Err(Refused::Link(error)) => return Ok(Err(error)),
            Ok(()) if transaction.is_some() => return Ok(Ok(Some(State::Accepted))),
            Ok(()) => {}
        }
        let delivery_id = if transfer.is_settled { None } else { transfer.delivery_id };
        let sequence = self.channel.last_sequence();
        self.unconfirmed.push_back(Unconfirmed { sequence, handle: transfer.handle, delivery_id, if_unrouted });
        Ok(Ok(None))
    }

    /// `of_link` is the address of the link, if it has one.
    fn convert(&self, of_link: Option<Node>, encoded: &[u8]) -> Result<(Incoming, Node, Unrouted), Error> {
        let sections = Sections::of(encoded)?;
        let is_anonymous = of_link.is_none();
        let node = of_link.map_or_else(|| Node::of_message(&sections), Ok)?;
        let (origin, if_unrouted) = match node {
            Node::JmsTopic(_) => (self.shared.terms.container.as_str(), Unrouted::Accepted),
            Node::JmsQueue(_) => ("", Unrouted::NotFound),
            Node::Queue(_) if !is_anonymous => ("", Unrouted::Deleted),
            Node::Queue(_) | Node::Exchange { .. } => ("", Unrouted::Released),
        };
        let mut incoming = Incoming::of(&sections, origin, self.connection.now())?;
        (incoming.message.exchange, incoming.message.routing_key) = node.route();
        Ok((incoming, node, if_unrouted))
    }

    /// Waits for the quota, and for the permits of a message that is stored now.
    async fn admit(&mut self, message: &Message, needs_permits: bool) -> Step<Vec<BytePermit>> {
        if let Some(pause) = self.channel.prepay(message) {
            Box::pin(self.serve_until(pause)).await?;
        }
        if !needs_permits {
            return Ok(Vec::new());
        }
        let bytes = message.size() + self.channel.owed_bytes();
        if let Some(permits) = self.shared.try_admit(bytes) {
            return Ok(permits);
        }
        let shared = Arc::clone(&self.shared);
        Ok(Box::pin(self.serve_until(shared.blocking(shared.admit(bytes)))).await??)
    }

    async fn publish(
        &mut self,
        node: &Node,
        publish: Publish,
        transaction: Option<&Bytes>,
        if_unrouted: Unrouted,
    ) -> Result<(), Refused> {
        if let Node::JmsQueue(name) = node
            && self.channel.would_make_queue(name)
        {
            Box::pin(self.channel.make_queue(name, Operation::Write)).await?;
        }
        let Some(id) = transaction else { return Ok(self.channel.publish(publish).await?) };
        // The client may commit before it sees an outcome, so whatever would not be accepted has to fail the transaction.
        let needs_queue = if_unrouted != Unrouted::Accepted;
        Ok(self.channel.publish_in(self.transactions.get(id)?, publish, needs_queue).await?)
    }

    /// Tells the client the outcome of all messages up to a sequence. Returns the links that have to be detached.
    pub(super) fn confirm(&mut self, sequence: u64, outcome: &Confirmed) -> Vec<(u32, Error)> {
        let mut failed = Vec::new();
        while let Some(message) = self.unconfirmed.pop_front_if(|message| message.sequence <= sequence) {
            let gone = |condition| Error::new(condition, "the queue does not exist, or was deleted");
            let state = match (outcome, message.if_unrouted) {
                (Confirmed::Stored, _) | (Confirmed::Unrouted, Unrouted::Accepted) => State::Accepted,
                (Confirmed::Unrouted, Unrouted::Released) => State::Released,
                (Confirmed::Unrouted, Unrouted::Deleted) => {
                    failed.push((message.handle, gone(condition::RESOURCE_DELETED)));
                    State::Released
                }
                (Confirmed::Unrouted, Unrouted::NotFound) => State::rejected(gone(condition::NOT_FOUND)),
                (Confirmed::Refused(reason), _) => {
                    State::rejected(Error::new(condition::RESOURCE_LIMIT_EXCEEDED, &**reason))
                }
            };
            match (message.delivery_id, state) {
                (Some(id), state) => self.wire.settle(id, state),
                (None, State::Rejected(Some(error))) => failed.push((message.handle, *error)),
                (None, _) => {}
            }
        }
        failed
    }
}
