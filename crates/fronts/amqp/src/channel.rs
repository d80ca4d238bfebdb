//! The task of a channel: carries out its commands in order, and sends what the service has for it.
//!
//! Owns: the closing of a channel. After an error, commands are discarded until the client has agreed to close.

mod declarations;
mod events;
mod methods;
mod publishing;

use std::collections::VecDeque;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures_util::FutureExt;
use highwater_amqp_wire::{Code, Exception, Method, MethodId};
use highwater_routing::message::Message;
use highwater_runtime::admission::BytePermit;
use highwater_service::messaging::{Channel, Connection};
use tokio::sync::mpsc;

pub(crate) use self::events::next_event;
use crate::backlog::Place;
use crate::shared::Shared;

/// The most commands that are carried out before other tasks get a turn.
pub(crate) const COMMANDS_PER_TURN: usize = 256;

/// Something that a client asks of a channel.
pub(crate) enum Command {
    Method(Method),
    Publish(Box<Received>),
    /// A message that was refused while it arrived. The commands before it still count.
    Fail(Exception),
}

/// A message from a client.
pub(crate) struct Received {
    pub(crate) message: Message,
    pub(crate) is_mandatory: bool,
    /// What it holds of the node's budgets for incomplete messages.
    pub(crate) memory: Vec<Arc<BytePermit>>,
}

/// A command with its part of the connection's backlog.
pub(crate) struct Queued {
    pub(crate) command: Command,
    pub(crate) _place: Place,
}

impl Command {
    /// Returns roughly how many bytes the command takes in memory.
    pub(crate) fn size(&self) -> usize {
        match self {
            Self::Method(method) => method.size(),
            Self::Publish(received) => size_of::<Self>() + received.message.size(),
            Self::Fail(exception) => size_of::<Self>() + exception.text.len(),
        }
    }
}

/// The commands that wait for a channel.
struct Inbox {
    /// Commands that acks have overtaken. They come before those in the queue.
    overtaken: VecDeque<Queued>,
    queue: mpsc::Receiver<Queued>,
}

impl Inbox {
    /// Returns `None` after the last command. Cancel-safe.
    async fn next(&mut self) -> Option<Queued> {
        match self.overtaken.pop_front() {
            None => self.queue.recv().await,
            overtaken => overtaken,
        }
    }

    fn try_next(&mut self) -> Option<Queued> {
        self.overtaken.pop_front().or_else(|| self.queue.try_recv().ok())
    }
}

struct Task {
    shared: Arc<Shared>,
    connection: Connection,
    number: u16,
    channel: Channel,
    inbox: Inbox,
    /// The queue that an empty name stands for.
    last_queue: Option<String>,
    is_transactional: bool,
    /// True once the client has sent `channel.close`, which is its last command.
    is_closing: bool,
}

/// Serves a channel until its commands end.
pub(crate) async fn serve(
    shared: Arc<Shared>,
    connection: Connection,
    channel: Channel,
    number: u16,
    queue: mpsc::Receiver<Queued>,
) {
    let task = Task {
        shared: Arc::clone(&shared),
        channel,
        connection,
        number,
        inbox: Inbox { overtaken: VecDeque::new(), queue },
        last_queue: None,
        is_transactional: false,
        is_closing: false,
    };
    // Without an answer, the client would wait for ever on a connection that looks healthy.
    if AssertUnwindSafe(task.run()).catch_unwind().await.is_err() {
        shared.fail(Exception::new(Code::InternalError, format!("channel {number} failed; see the log of the node")));
    }
}

impl Task {
    async fn run(mut self) {
        let result = self.work().await;
        let Self { shared, number, channel, mut inbox, mut is_closing, .. } = self;
        let exception = match result {
            Err(exception) if !exception.code.spares_connection() => {
                shared.fail(exception);
                drop(inbox);
                return Box::pin(channel.close()).await;
            }
            result => result.err(),
        };
        let closed = async {
            // First, so that a client that sees the channel closed finds its unacked messages in their queues.
            Box::pin(channel.close()).await;
            if let Some(exception) = exception {
                tracing::debug!(number, reason = ?exception.to_string(), "closed an AMQP channel");
                shared.outbox.send(number, &exception.close_channel());
            }
        };
        let discarded = async {
            while let Some(queued) = inbox.next().await {
                is_closing |= matches!(queued.command, Command::Method(Method::ChannelClose { .. }));
            }
        };
        tokio::join!(closed, discarded);
        if is_closing {
            shared.outbox.send(number, &Method::ChannelCloseOk);
        }
    }

    async fn work(&mut self) -> Result<(), Exception> {
        while !self.is_closing {
            tokio::select! {
                queued = self.inbox.next() => match queued {
                    Some(first) => self.take_turn(first).await?,
                    None => break,
                },
                event = next_event(&mut self.channel, &self.shared.outbox) => self.send_events(Some(event))?,
            }
        }
        Ok(())
    }

    /// Carries out the commands that have gathered, so that the service gets them together.
    async fn take_turn(&mut self, mut queued: Queued) -> Result<(), Exception> {
        for left in (0..COMMANDS_PER_TURN).rev() {
            match queued.command {
                Command::Publish(received) => {
                    self.publish(received).await.map_err(|error| error.caused_by(MethodId::PUBLISH))?
                }
                Command::Method(method) if self.try_settle(&method)? => {}
                // On the heap, so that an idle channel needs little memory.
                Command::Method(method) => Box::pin(self.answer(method)).await?,
                Command::Fail(exception) => return Err(exception),
            }
            if left == 0 {
                break;
            }
            let Some(next) = self.inbox.try_next() else { return Ok(()) };
            queued = next;
        }
        tokio::task::yield_now().await;
        Ok(())
    }

    async fn room(&mut self) -> Result<(), Exception> {
        keeping_up(&mut self.channel, self.shared.room()).await
    }

    async fn charge_request(&mut self) -> Result<(), Exception> {
        Ok(keeping_up(&mut self.channel, self.shared.charge_request()).await?)
    }
}

/// Waits for something that depends on the client. Meanwhile, messages that are stored return their permits.
pub(crate) async fn keeping_up<T>(channel: &mut Channel, wait: impl Future<Output = T>) -> T {
    tokio::select! {
    biased;
    done = wait => done,
    never = channel.keep_up() => match never {},
    }
}

/// Converts a number of messages to the 32 bits that AMQP has for it.
fn count(messages: u64) -> u32 {
    u32::try_from(messages).unwrap_or(u32::MAX)
}
