//! Publishing, and what a channel still does while its publisher is held back.

use std::pin::pin;
use std::sync::Arc;

use futures_util::future::BoxFuture;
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
        let pause = self.channel.prepay(&received.message);
        // Only the client can end a transaction, so the service limits those by itself.
        let bytes = if self.is_transactional { 0 } else { received.message.size() };
        let permits = match self.link.try_admit(bytes).filter(|_| pause.is_none()) {
            Some(permits) => permits,
            None => Box::pin(self.wait_for_admission(pause, bytes)).await?,
        };
        let Received { message, is_mandatory, memory } = *received;
        drop(memory);
        self.channel.publish(Publish { message, is_mandatory, permits }).await?;
        if is_mandatory { self.send_events(None) } else { Ok(()) }
    }

    /// Waits for the quota and for the permits of a message. Deliveries and confirms go on meanwhile. Unless this is a
    /// brief wait for permits, acks overtake the waiting messages. They overtake no method, whose effect may depend on
    /// the order.
    async fn wait_for_admission(
        &mut self,
        pause: Option<BoxFuture<'static, ()>>,
        bytes: usize,
    ) -> Result<Vec<BytePermit>, Exception> {
        let link = Arc::clone(&self.link);
        let is_throttled = pause.is_some();
        let mut admission = pin!(async {
            if let Some(pause) = pause {
                pause.await;
            }
            link.admit(bytes).await
        });
        let (mut patience, mut blocked) = (pin!(sleep(BLOCKED_AFTER)), None);
        loop {
            let is_publish = |queued: &Queued| matches!(queued.command, Command::Publish(_));
            let may_overtake =
                (is_throttled || blocked.is_some()) && self.inbox.overtaken.back().is_none_or(is_publish);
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
