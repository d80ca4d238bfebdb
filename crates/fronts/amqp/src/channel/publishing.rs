//! Publishing, and what a channel still does while its publisher is held back.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_amqp_wire::Exception;
use highwater_runtime::admission::BytePermit;
use highwater_service::messaging::Publish;
use tokio::time::{sleep, timeout};

use super::events::next_event;
use super::{Command, Queued, Received, Task};
use crate::limits::BLOCKED_AFTER;
use crate::shared::abandoned;

/// The interval at which a publisher that a queue holds back checks whether that has ended, or its client has left.
const HELD_BACK_PAUSE: Duration = Duration::from_millis(100);

impl Task {
    pub(super) async fn publish(&mut self, received: Box<Received>) -> Result<(), Exception> {
        if received.is_mandatory {
            // Otherwise returned messages would pile up for a client that does not read.
            self.room().await?;
        }
        if self.channel.is_held_back() {
            Box::pin(self.wait_for_queues()).await?;
        }
        let pause = self.channel.prepay(&received.message);
        // Only the client can end a transaction, so the service limits those by itself.
        let bytes = if self.is_transactional { 0 } else { received.message.size() + self.channel.owed_bytes() };
        let admitted = if pause.is_none() { self.shared.try_admit(bytes) } else { None };
        let permits = match admitted {
            Some(permits) => permits,
            None => Box::pin(self.wait_for_admission(pause, bytes)).await?,
        };
        let Received { message, is_mandatory, memory } = *received;
        drop(memory);
        self.channel.publish(Publish { message, is_mandatory, permits, deliver_at: None }).await?;
        if is_mandatory { self.send_events(None) } else { Ok(()) }
    }

    /// Waits until the queues have found room for the earlier messages.
    async fn wait_for_queues(&mut self) -> Result<(), Exception> {
        while self.channel.is_held_back() {
            self.serve_until(sleep(HELD_BACK_PAUSE), true).await?;
            if self.inbox.queue.is_closed() {
                // The channel closes after its messages, but other consumers must not wait so long for those that it has.
                self.channel.stop_consuming().await;
            } else if self.shared.outbox.is_ending() {
                // A write has failed. With a full backlog, nothing reads the socket and would notice its end.
                self.shared.fail(abandoned());
            }
        }
        Ok(())
    }

    /// Waits for the quota and for the permits of a message. Unless this is a brief wait for permits, acks overtake it.
    async fn wait_for_admission(
        &mut self,
        mut pause: Option<BoxFuture<'static, ()>>,
        bytes: usize,
    ) -> Result<Vec<BytePermit>, Exception> {
        let shared = Arc::clone(&self.shared);
        let is_throttled = pause.is_some();
        let mut blocked = None;
        loop {
            let mut admission = Box::pin(async {
                if let Some(pause) = &mut pause {
                    pause.await;
                }
                pause = None;
                shared.admit(bytes).await
            });
            while !self.channel.is_held_back() {
                let step = timeout(BLOCKED_AFTER, &mut admission);
                match self.serve_until(step, is_throttled || blocked.is_some()).await? {
                    Ok(permits) => return permits,
                    Err(_late) => _ = blocked.get_or_insert_with(|| shared.block()),
                }
            }
            // It must not keep its place in the line for permits meanwhile.
            drop(admission);
            self.wait_for_queues().await?;
        }
    }

    /// Sends deliveries and confirms during a wait. If `takes_acks` is set, acks overtake the waiting messages. They overtake
    /// no method, whose effect may depend on the order.
    async fn serve_until<T>(&mut self, wait: impl Future<Output = T>, takes_acks: bool) -> Result<T, Exception> {
        let mut wait = pin!(wait);
        loop {
            let is_publish = |queued: &Queued| matches!(queued.command, Command::Publish(_));
            let may_overtake = takes_acks && self.inbox.overtaken.back().is_none_or(is_publish);
            tokio::select! {
                biased;
                done = &mut wait => return Ok(done),
                Some(queued) = self.inbox.queue.recv(), if may_overtake => match &queued.command {
                    Command::Method(method) if self.try_settle(method)? => {}
                    _ => self.inbox.overtaken.push_back(queued),
                },
                event = next_event(&mut self.channel, &self.shared.outbox) => self.send_events(Some(event))?,
            }
        }
    }
}
