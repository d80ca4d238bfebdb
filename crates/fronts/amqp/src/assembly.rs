//! Puts the messages of AMQP 0-9-1 together from their frames, which the channels of a connection may interleave.

use highwater_amqp_wire::{Code, ContentHeader, Exception, Frame, FrameKind, Method, MethodId};
use highwater_routing::message::{BODY_BYTES_MAX, Message};

use crate::channel::{Command, Received};
use crate::incomplete::{Account, Incomplete};
use crate::shared::Shared;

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
    account: Account,
}

impl Incomplete {
    /// Takes a method of a channel. Returns a command, unless the method begins a message.
    pub(crate) fn method(&mut self, expected: &mut Expected, method: Method) -> Result<Option<Command>, Exception> {
        match (std::mem::take(expected), method) {
            (unfinished, method @ (Method::ChannelClose { .. } | Method::ChannelCloseOk)) => {
                if let Expected::Body(partial) = unfinished {
                    self.release(partial.account);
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
        shared: &Shared,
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
                let head_bytes = received.message.size();
                let mut account = Account::new(frame.channel, 0);
                self.announce(&mut account, head_bytes + body_bytes).map_err(|it| it.caused_by(MethodId::PUBLISH))?;
                Partial { received, body: Vec::new(), body_bytes, head_bytes, account }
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
            partial.received.memory = self.release(partial.account);
            partial.received.message.body = partial.body.into();
            return Ok(Some(Command::Publish(partial.received)));
        }
        self.cover(shared, &mut partial.account, partial.head_bytes + partial.body.len()).await?;
        *expected = Expected::Body(partial);
        Ok(None)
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
