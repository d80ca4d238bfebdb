//! The methods of the classes `channel`, `basic`, `confirm` and `tx`, apart from publishing.

use highwater_amqp_wire::{Code, Exception, Method};
use highwater_service::messaging::{Consume, Delivery, Settlement};

use super::{Task, count};
use crate::shared::abandoned;

/// The answer to a method, unless the client wants none.
pub(super) type Reply = Result<Option<Method>, Exception>;

pub(super) fn reply(no_wait: bool, answer: Method) -> Reply {
    Ok((!no_wait).then_some(answer))
}

impl Task {
    /// Carries out an ack, a nack or a rejection. Returns false for any other method.
    pub(super) fn try_settle(&mut self, method: &Method) -> Result<bool, Exception> {
        let refusal = |requeue, back| if requeue { back } else { Settlement::Reject };
        let settled = match *method {
            Method::BasicAck { tag, is_multiple } => self.channel.settle(tag, is_multiple, Settlement::Ack),
            // Since RabbitMQ 4.3, a nack only puts a message back, while a rejection counts as a failed delivery.
            Method::BasicNack { tag, is_multiple, requeue } => {
                self.channel.settle(tag, is_multiple, refusal(requeue, Settlement::Return))
            }
            Method::BasicReject { tag, requeue } => {
                self.channel.settle(tag, false, refusal(requeue, Settlement::Requeue))
            }
            _ => return Ok(false),
        };
        settled.map(|()| true).map_err(|refusal| Exception::from(refusal).caused_by(method.id()))
    }

    /// Carries out any other method, and answers it.
    pub(super) async fn answer(&mut self, method: Method) -> Result<(), Exception> {
        let id = method.id();
        self.room().await?;
        if let Some(answer) = self.call(method).await.map_err(|error| error.caused_by(id))? {
            self.send(&answer);
        }
        Ok(())
    }

    async fn call(&mut self, method: Method) -> Reply {
        let unsupported = |text: &str| Err(Exception::new(Code::NotImplemented, text));
        Ok(Some(match method {
            Method::ChannelOpen => Method::ChannelOpenOk,
            Method::ChannelClose { .. } => {
                self.is_closing = true;
                return Ok(None);
            }
            Method::ChannelFlow { is_active: true } => Method::ChannelFlowOk { is_active: true },
            Method::ChannelFlow { is_active: false } => return unsupported("active=false"),
            // Clients that also speak AMQP 0-8 ask for a ticket, which has no meaning any more.
            Method::AccessRequest => Method::AccessRequestOk { ticket: 1 },
            Method::BasicQos { size: 0, count, is_global } => {
                self.channel.set_prefetch(count, is_global);
                Method::BasicQosOk
            }
            Method::BasicQos { size, .. } => return unsupported(&format!("prefetch_size!=0 ({size})")),
            Method::BasicRecover { requeue } | Method::BasicRecoverAsync { requeue } => {
                if !requeue {
                    return unsupported("requeue=false");
                }
                self.channel.recover();
                return reply(matches!(method, Method::BasicRecoverAsync { .. }), Method::BasicRecoverOk);
            }
            Method::ConfirmSelect { no_wait } => {
                self.channel.select_confirms()?;
                return reply(no_wait, Method::ConfirmSelectOk);
            }
            Method::TxSelect => {
                self.channel.select_transactions()?;
                self.is_transactional = true;
                Method::TxSelectOk
            }
            Method::TxCommit => {
                tokio::select! {
                    biased;
                    committed = self.channel.commit() => committed?,
                    () = self.shared.until_abandoned() => return Err(abandoned()),
                }
                self.flush_events().await?;
                Method::TxCommitOk
            }
            Method::TxRollback => {
                self.channel.rollback()?;
                Method::TxRollbackOk
            }
            other => return self.consumer_method(other).await,
        }))
    }

    async fn consumer_method(&mut self, method: Method) -> Reply {
        match method {
            // Nobody would receive the messages.
            Method::BasicConsume { .. } | Method::BasicGet { .. } if self.shared.outbox.is_ending() => Ok(None),
            // As in RabbitMQ, `no_local` has no effect. Programs set it and expect their own messages all the same.
            Method::BasicConsume { queue, consumer: tag, no_local: _, no_ack, is_exclusive, no_wait, arguments } => {
                self.charge_request().await?;
                let consume = Consume {
                    queue: self.queue_or_last(queue)?,
                    tag,
                    needs_ack: !no_ack,
                    is_exclusive,
                    arguments,
                    link: None,
                };
                reply(no_wait, Method::BasicConsumeOk { consumer: self.channel.consume(consume).await? })
            }
            Method::BasicCancel { consumer, no_wait } => {
                self.channel.cancel(&consumer).await;
                self.flush_events().await?;
                reply(no_wait, Method::BasicCancelOk { consumer })
            }
            Method::BasicGet { queue, no_ack } => {
                self.charge_request().await?;
                let queue = self.queue_or_last(queue)?;
                let Some((delivery, left)) = self.channel.get(&queue, !no_ack).await? else {
                    return Ok(Some(Method::BasicGetEmpty));
                };
                let (Delivery { tag, is_redelivered, message, permit, .. }, messages) = (delivery, count(left));
                self.send_message(&message, permit, |exchange, key| Method::BasicGetOk {
                    tag,
                    is_redelivered,
                    exchange,
                    key,
                    messages,
                });
                Ok(None)
            }
            other => self.declaration(other).await,
        }
    }
}
