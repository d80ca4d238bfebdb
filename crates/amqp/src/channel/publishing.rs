//! Publishing, and what a channel still does while its publisher is held back.

use std::pin::pin;
use std::sync::Arc;

use highwater_amqp_wire::Exception;
use highwater_runtime::admission::BytePermit;
use highwater_service::messaging::Publish;
use tokio::time::sleep;

use super::events::next_event;
use super::{Command, Queued, Received, Task};
use crate::limits::BLOCKED_AFTER;

impl Task {
    pub(super) async fn publish(&mut self, received: Box<Received>) -> Result<(), Exception> {
        if received.is_mandatory {
            // Otherwise returned messages would pile up for a client that does not read.
            self.room().await?;
        }
        let bytes = received.message.size();
        let permits = if self.is_transactional {
            // Only the client can end a transaction, so the service limits those by itself.
            Vec::new()
        } else if let Some(permits) = self.link.try_admit(bytes) {
            permits
        } else {
            Box::pin(self.wait_for_admission(bytes)).await?
        };
        let Received { message, is_mandatory, memory } = *received;
        drop(memory);
        self.link.blocking(self.channel.publish(Publish { message, is_mandatory, permits })).await?;
        if is_mandatory { self.send_events(None) } else { Ok(()) }
    }

    /// Waits for the permits of a message. Deliveries and confirms go on meanwhile. If the wait lasts, acks overtake the
    /// waiting messages, but no other method, whose effect may depend on the order.
    async fn wait_for_admission(&mut self, bytes: usize) -> Result<Vec<BytePermit>, Exception> {
        let link = Arc::clone(&self.link);
        let (mut admission, mut patience, mut blocked) = (pin!(link.admit(bytes)), pin!(sleep(BLOCKED_AFTER)), None);
        loop {
            let is_publish = |queued: &Queued| matches!(queued.command, Command::Publish(_));
            let may_overtake = blocked.is_some() && self.inbox.overtaken.back().is_none_or(is_publish);
            tokio::select! {
                biased;
                permits = &mut admission => return permits,
                () = &mut patience, if blocked.is_none() => blocked = Some(link.block()),
                Some(queued) = self.inbox.queue.recv(), if may_overtake => match &queued.command {
                    Command::Method(method) if self.try_settle(method)? => {}
                    _ => self.inbox.overtaken.push_back(queued),
                },
                event = next_event(&mut self.channel, &link.outbox) => self.send_events(Some(event))?,
            }
        }
    }
}
