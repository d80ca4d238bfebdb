//! Direct reply-to: a queue in memory for the replies to one channel, which costs no change of the metadata.
//!
//! Its address is random. As for an exclusive queue with a generated name, a user needs no rule of its own to reply to it.

use std::sync::Arc;

use highwater_api_relay::protocol::{Address, Call, ConsumerId, QueueStatus};
use highwater_routing::extensions::REPLY_TO;
use highwater_routing::message::Message;
use highwater_routing::misuse::Misuse;
use highwater_routing::table::Table;
use highwater_routing::topology::{Home, Queue, QueueId, QueueOptions, no_queue};
use highwater_types::NodeId;

use super::{Channel, Consume};
use crate::messaging::Result;

pub(super) fn is_reply_queue(name: &str) -> bool {
    name.strip_prefix(REPLY_TO).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// Reads the address that [`Channel::set_reply_address`] has written.
pub(super) fn address_of(name: &str) -> Option<Address> {
    let (node, id) = name.strip_prefix(REPLY_TO)?.strip_prefix('.')?.split_once('.')?;
    let id = QueueId::from_bytes(u128::from_str_radix(id, 16).ok()?.to_be_bytes());
    Some(Address::Replies { node: NodeId::new(node.parse().ok()?), id })
}

impl Channel {
    /// Starts the queue for a consumer of replies.
    pub(super) fn open_replies(&self, request: &Consume) -> Result<(Arc<Queue>, Address)> {
        self.connection.virtual_host().check_replies(REPLY_TO)?;
        if request.needs_ack {
            return Err(Misuse::RepliesWithAcks.into());
        }
        if request.link.is_none() && self.reply_address().is_some() {
            return Err(Misuse::SecondReplyConsumer.into());
        }
        let queue = self.reply_queue(REPLY_TO.to_owned());
        let address = Address::Replies { node: self.service.router.node(), id: queue.id };
        self.service.start_host(address, Some(Arc::clone(&queue)), None);
        Ok((queue, address))
    }

    /// Answers a declaration, with which a server finds out whether its client still waits.
    pub(super) async fn declare_replies(&mut self, name: String) -> Result<(Arc<Queue>, QueueStatus)> {
        self.connection.virtual_host().check_publish("", &name, None)?;
        let exists = match address_of(&name) {
            Some(address) => self.links.call(address, Call::Status { is_use: false }).await?.is_some(),
            None => name == REPLY_TO,
        };
        let queue = self.reply_queue(name);
        let status = QueueStatus { consumers: 1, ..QueueStatus::default() };
        if exists { Ok((queue, status)) } else { Err(no_queue(&queue.vhost, &queue.name)) }
    }

    /// Puts this channel's address into a message that asks for a direct reply.
    pub(super) fn set_reply_address(&self, message: &mut Message) -> Result<()> {
        if let Some(reply_to) = message.properties.reply_to.as_mut().filter(|reply_to| **reply_to == REPLY_TO) {
            *reply_to = self.reply_address().ok_or(Misuse::NoReplyConsumer)?.into();
        }
        Ok(())
    }

    /// Returns the name of the queue to which the replies for a consumer are sent; `None` if it consumes another queue.
    pub fn replies_of(&self, consumer: ConsumerId) -> Option<String> {
        let Address::Replies { node, id } = self.consumers.get(&consumer)?.address? else { return None };
        Some(format!("{REPLY_TO}.{node}.{:032x}", u128::from_be_bytes(id.to_bytes())))
    }

    fn reply_address(&self) -> Option<String> {
        self.consumers.keys().find_map(|consumer| self.replies_of(*consumer))
    }

    fn reply_queue(&self, name: String) -> Arc<Queue> {
        Arc::new(Queue {
            id: QueueId::from_bytes(self.service.clock.unique_id().into_bytes()),
            vhost: self.connection.virtual_host().name().to_string(),
            name,
            is_durable: false,
            is_auto_delete: true,
            owner: None,
            arguments: Table::default(),
            options: QueueOptions::default(),
            home: Home::Memory { node: self.service.router.node(), incarnation: self.service.topology().incarnation() },
            creator: self.connection.virtual_host().creator(),
            other_group: None,
        })
    }
}
