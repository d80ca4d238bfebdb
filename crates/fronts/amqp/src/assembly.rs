//! Puts messages together from their frames, which the channels of a connection may interleave.
//!
//! Owns: the memory of incomplete messages. It is taken as bytes arrive, so announcing a body costs the node nothing. A
//! connection has a small amount to itself, and some more while its user's share lasts. Beyond that, a message draws on the
//! node's budget for large messages, and has a limited time to arrive.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use highwater_amqp_wire::{Code, ContentHeader, Exception, Frame, FrameKind, Method, MethodId};
use highwater_routing::message::{BODY_BYTES_MAX, Message};
use highwater_runtime::admission::BytePermit;

use crate::channel::{Command, Received};
use crate::limits::{PARTIAL_BYTES_FREE, PARTIAL_BYTES_MAX, UNCOUNTED_BYTES_MAX};
use crate::link::{Link, take};

/// The least that is taken from the budget at once, so that tiny frames do not need a permit each.
const CHARGE_BYTES_MIN: usize = 64 << 10;
/// The same for the bytes without a time limit, which the messages of many channels share.
const FREE_BYTES_MIN: usize = 512;

/// The frame that a channel has to send next.
#[derive(Default)]
pub(crate) enum Expected {
    #[default]
    Method,
    Header(Box<Received>),
    Body(Partial),
    /// Parts of a refused message, which are discarded, or a method.
    Rest,
}

/// A message whose body is incomplete.
pub(crate) struct Partial {
    received: Box<Received>,
    body: Vec<u8>,
    body_bytes: usize,
    /// The memory for everything but the body.
    head_bytes: usize,
    /// The memory that the message has of the connection's own.
    free_bytes: usize,
    /// The memory that it has of the node's budget.
    charged_bytes: usize,
}

/// The accounts of a connection's incomplete messages.
#[derive(Default)]
pub(crate) struct Assembler {
    announced_bytes: usize,
    free_bytes: usize,
    /// For each channel whose message draws on the node's budget, how long the node has waited for the client since.
    waits: BTreeMap<u16, Duration>,
    /// The messages of one connection share the overdraft, because none can overtake another in the socket.
    overdraft: Weak<BytePermit>,
}

impl Assembler {
    /// Returns the longest time for which the client has kept a large message incomplete.
    pub(crate) fn longest_wait(&self) -> Option<Duration> {
        self.waits.values().max().copied()
    }

    pub(crate) fn add_wait(&mut self, time: Duration) {
        self.waits.values_mut().for_each(|wait| *wait += time);
    }

    /// Takes a method of a channel. Returns a command, unless the method begins a message.
    pub(crate) fn method(
        &mut self,
        channel: u16,
        expected: &mut Expected,
        method: Method,
    ) -> Result<Option<Command>, Exception> {
        match (std::mem::take(expected), method) {
            (unfinished, method @ (Method::ChannelClose { .. } | Method::ChannelCloseOk)) => {
                if let Expected::Body(partial) = unfinished {
                    self.release(channel, &partial);
                }
                Ok(Some(Command::Method(method)))
            }
            (unfinished @ (Expected::Header(_) | Expected::Body(_)), _) => Err(unfinished.violated()),
            (_, Method::BasicPublish { exchange, key, is_mandatory, is_immediate: false }) => {
                let message = Message { exchange, routing_key: key, ..Message::default() };
                *expected = Expected::Header(Box::new(Received { message, is_mandatory, memory: Vec::new() }));
                Ok(None)
            }
            (_, Method::BasicPublish { .. }) => Err(of_publish(Code::NotImplemented, "immediate=true")),
            (_, method) => Ok(Some(Command::Method(method))),
        }
    }

    /// Takes a header or a part of a body. Returns a command if the message is complete, or is refused.
    pub(crate) async fn content(
        &mut self,
        link: &Link,
        expected: &mut Expected,
        frame: Frame<'_>,
    ) -> Result<Option<Command>, Exception> {
        let mut partial = match (std::mem::take(expected), frame.kind) {
            (Expected::Header(mut received), FrameKind::Header) => {
                let header =
                    ContentHeader::decode(frame.payload).map_err(|error| error.caused_by(MethodId::PUBLISH))?;
                let size = header.body_bytes;
                let Ok(body_bytes @ ..=BODY_BYTES_MAX) = usize::try_from(size) else {
                    *expected = Expected::Rest;
                    let text = format!("message size {size} is larger than configured max size {BODY_BYTES_MAX}");
                    return Ok(Some(Command::Fail(of_publish(Code::PreconditionFailed, text))));
                };
                received.message.properties = header.properties;
                self.announce(received, body_bytes)?
            }
            (Expected::Body(mut partial), FrameKind::Body) => {
                partial.append(frame.payload)?;
                partial
            }
            (Expected::Rest, FrameKind::Body) => {
                *expected = Expected::Rest;
                return Ok(None);
            }
            (other, _) => return Err(other.violated()),
        };
        if partial.body.len() == partial.body_bytes {
            self.release(frame.channel, &partial);
            partial.received.message.body = partial.body.into();
            return Ok(Some(Command::Publish(partial.received)));
        }
        let owed = (partial.head_bytes + partial.body.len()).saturating_sub(partial.free_bytes + partial.charged_bytes);
        if let Some(bytes) = self.take_free(link, &mut partial.received, owed) {
            self.free_bytes += bytes;
            partial.free_bytes += bytes;
        } else {
            let bytes = owed.max(CHARGE_BYTES_MIN);
            partial.received.memory.push(Box::pin(link.blocking(self.charge(link, bytes))).await?);
            partial.charged_bytes += bytes;
            self.waits.entry(frame.channel).or_default();
        }
        *expected = Expected::Body(partial);
        Ok(None)
    }

    /// Takes at least `owed` bytes that have no time limit, and returns their number.
    fn take_free(&self, link: &Link, received: &mut Received, owed: usize) -> Option<usize> {
        if owed == 0 || self.free_bytes + owed <= UNCOUNTED_BYTES_MAX {
            return Some(owed);
        }
        let room = PARTIAL_BYTES_FREE.checked_sub(self.free_bytes).filter(|room| *room >= owed)?;
        let bytes = owed.max(FREE_BYTES_MIN).min(room);
        received.memory.push(Arc::new(link.partial_budget.try_acquire(bytes)?));
        Some(bytes)
    }

    fn announce(&mut self, received: Box<Received>, body_bytes: usize) -> Result<Partial, Exception> {
        let head_bytes = received.message.size();
        self.announced_bytes += head_bytes + body_bytes;
        if self.announced_bytes > PARTIAL_BYTES_MAX {
            let text = format!(
                "incomplete messages exceed {PARTIAL_BYTES_MAX} bytes; publish large messages on fewer channels at once"
            );
            return Err(of_publish(Code::ResourceError, text));
        }
        Ok(Partial { received, body: Vec::new(), body_bytes, head_bytes, free_bytes: 0, charged_bytes: 0 })
    }

    async fn charge(&mut self, link: &Link, bytes: usize) -> Result<Arc<BytePermit>, Exception> {
        let overdraft = async {
            let permit = match self.overdraft.upgrade().filter(|_| !self.waits.is_empty()) {
                Some(permit) => permit,
                None => Arc::new(take(&link.overdraft, 1).await?),
            };
            self.overdraft = Arc::downgrade(&permit);
            Ok(permit)
        };
        tokio::select! {
            biased;
            permit = take(&link.large_budget, bytes) => permit.map(Arc::new),
            permit = overdraft => permit,
        }
    }

    fn release(&mut self, channel: u16, partial: &Partial) {
        self.announced_bytes -= partial.head_bytes + partial.body_bytes;
        self.free_bytes -= partial.free_bytes;
        self.waits.remove(&channel);
    }
}

impl Partial {
    fn append(&mut self, part: &[u8]) -> Result<(), Exception> {
        let length = self.body.len() + part.len();
        if length > self.body_bytes {
            let text = format!("the body is longer than the {} bytes that its header announced", self.body_bytes);
            return Err(of_publish(Code::FrameError, text));
        }
        if length > self.body.capacity() {
            // A complete body has no spare capacity, because a queue may keep it for long.
            self.body.reserve_exact(self.body_bytes.min(2 * length) - self.body.len());
        }
        self.body.extend_from_slice(part);
        Ok(())
    }
}

impl Expected {
    /// Returns the error for a frame of another type.
    pub(crate) fn violated(&self) -> Exception {
        let code = Code::UnexpectedFrame;
        match self {
            Self::Method | Self::Rest => Exception::new(code, "expected method frame, got non method frame instead"),
            Self::Header(_) => {
                of_publish(code, "expected content header for class 60, got non content header frame instead")
            }
            Self::Body(_) => of_publish(code, "expected content body, got non content body frame instead"),
        }
    }
}

fn of_publish(code: Code, text: impl Into<String>) -> Exception {
    Exception::new(code, text).caused_by(MethodId::PUBLISH)
}
