//! The bytes of a connection in both directions, and the memory for them.
//!
//! Invariant: answers are written while commands are read or carried out. So a client may send a long pipeline before it reads,
//! and a command that waits for memory does not wait for that of its own connection.

use std::collections::VecDeque;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};

use bytes::BytesMut;
use highwater_net::Stream;
use highwater_runtime::admission::{ByteBudget, BytePermit};
use highwater_service::ReaderMemory;
use tokio::io::{AsyncReadExt, AsyncWrite};

use crate::limits::{FREE_BYTES, UNSENT_BYTES_MAX};
use crate::reply::Reply;

/// The size of the first reads. It grows for a client that fills them.
const READ_BYTES_MIN: usize = 2 << 10;

struct Chunk {
    bytes: Vec<u8>,
    _permits: Vec<BytePermit>,
}

pub(crate) struct Wire {
    stream: Stream,
    pub(crate) input: BytesMut,
    read_bytes: usize,
    /// Covers the input beyond its free part.
    input_permit: Option<BytePermit>,
    /// True once the client has closed its side, or the connection has failed.
    pub(crate) is_input_over: bool,
    output: VecDeque<Chunk>,
    /// The part of the first chunk that is written.
    written: usize,
    unsent_bytes: usize,
    needs_flush: bool,
    /// True from an answer for which there was no permit until all are written.
    is_overdrawn: bool,
    /// True once writing has failed. Answers are dropped then.
    pub(crate) is_broken: bool,
    /// The buffer of a small chunk that was written, for the next answers.
    spare: Vec<u8>,
}

impl Wire {
    pub(crate) fn new(stream: Stream) -> Self {
        Self {
            stream,
            input: BytesMut::new(),
            read_bytes: READ_BYTES_MIN,
            input_permit: None,
            is_input_over: false,
            output: VecDeque::new(),
            written: 0,
            unsent_bytes: 0,
            needs_flush: false,
            is_overdrawn: false,
            is_broken: false,
            spare: Vec::new(),
        }
    }

    /// Takes or returns memory, so that it covers the input and so many `other` bytes. Returns false if there is too little.
    pub(crate) fn cover_input(&mut self, other: usize, budget: impl FnOnce() -> ByteBudget) -> bool {
        let needed = (self.input.len() + other).saturating_sub(FREE_BYTES);
        let Some(more) =
            needed.checked_sub(self.input_permit.as_ref().map_or(0, BytePermit::bytes)).filter(|more| *more > 0)
        else {
            self.input_permit.take_if(|_| needed == 0);
            self.input_permit.iter_mut().for_each(|permit| permit.shrink_to(needed));
            return true;
        };
        match &mut self.input_permit {
            Some(permit) => budget().try_grow(permit, more),
            none => budget().try_acquire(more).map(|permit| *none = Some(permit)).is_some(),
        }
    }

    /// Gives up the memory for the input, because it belongs to the share of the last login.
    pub(crate) fn forget_input_permit(&mut self) {
        self.input_permit = None;
    }

    /// Is ready when there is more input, or its end.
    pub(crate) fn poll_read(&mut self, context: &mut Context<'_>) -> Poll<()> {
        // An idle connection must not keep the buffer of a large command.
        if self.input.is_empty() && self.input.capacity() > 4 * FREE_BYTES {
            self.input = BytesMut::new();
        }
        if self.input.capacity() - self.input.len() < self.read_bytes / 2 {
            self.input.reserve(self.read_bytes);
        }
        let mut room = bytes::BufMut::limit(&mut self.input, 2 * self.read_bytes);
        let count = ready!(pin!(self.stream.read_buf(&mut room)).poll(context)).unwrap_or(0);
        self.is_input_over |= count == 0;
        if 2 * count >= self.read_bytes {
            self.read_bytes = FREE_BYTES.min(2 * self.read_bytes);
        }
        Poll::Ready(())
    }

    /// Takes over the answers, with `memory` for those that have none.
    pub(crate) fn send(&mut self, reply: &mut Reply, memory: impl FnOnce() -> ReaderMemory) {
        let mut permits = std::mem::take(&mut reply.permits);
        if self.is_broken {
            reply.bytes.clear();
        }
        // No permit covers the room of answers that were dropped, and the next command may wait for long.
        if reply.bytes.capacity() > FREE_BYTES.max(2 * reply.bytes.len()) {
            reply.bytes.shrink_to_fit();
        }
        if reply.bytes.is_empty() {
            return;
        }
        let mut bytes = std::mem::replace(&mut reply.bytes, std::mem::take(&mut self.spare));
        self.unsent_bytes += bytes.len();
        if self.unsent_bytes > FREE_BYTES {
            let memory = memory();
            let lacking = bytes.len().saturating_sub(permits.iter().map(BytePermit::bytes).sum());
            let permit = memory.budget().try_acquire(lacking);
            self.is_overdrawn |= permit.is_none();
            permits.extend(permit.or_else(|| memory.overdraw(lacking)));
        }
        // Small answers that wait must not take a chunk each.
        match self.output.back_mut().filter(|last| last.bytes.len() + bytes.len() <= FREE_BYTES) {
            Some(last) => {
                last.bytes.append(&mut bytes);
                last._permits.append(&mut permits);
            }
            None => self.output.push_back(Chunk { bytes, _permits: permits }),
        }
    }

    /// Returns whether another command may be carried out.
    pub(crate) const fn has_room(&self) -> bool {
        self.unsent_bytes < UNSENT_BYTES_MAX && !self.is_overdrawn
    }

    pub(crate) const fn unsent_bytes(&self) -> usize {
        self.unsent_bytes
    }

    pub(crate) const fn is_flushed(&self) -> bool {
        self.unsent_bytes == 0 && !self.needs_flush
    }

    /// Writes what the client takes, and returns whether that was anything.
    pub(crate) fn write(&mut self, context: &mut Context<'_>) -> bool {
        let before = (self.unsent_bytes, self.needs_flush);
        if let Poll::Ready(Err(_)) = self.poll_write(context) {
            self.output.clear();
            (self.is_broken, self.unsent_bytes, self.needs_flush) = (true, 0, false);
        }
        self.is_overdrawn &= self.unsent_bytes > 0;
        (self.unsent_bytes, self.needs_flush) != before
    }

    fn poll_write(&mut self, context: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        while let Some(Chunk { bytes, .. }) = self.output.front_mut() {
            let count =
                ready!(Pin::new(&mut self.stream).poll_write(context, bytes.get(self.written..).unwrap_or_default()))?;
            if count == 0 {
                return Poll::Ready(Err(std::io::ErrorKind::WriteZero.into()));
            }
            (self.written, self.unsent_bytes, self.needs_flush) =
                (self.written + count, self.unsent_bytes - count, true);
            if self.written == bytes.len() {
                if bytes.capacity() <= 2 * READ_BYTES_MIN {
                    bytes.clear();
                    self.spare = std::mem::take(bytes);
                }
                self.output.pop_front();
                self.written = 0;
            }
        }
        if self.needs_flush {
            ready!(Pin::new(&mut self.stream).poll_flush(context))?;
            self.needs_flush = false;
        }
        Poll::Ready(Ok(()))
    }

    /// Ends the output, and drops input until the client closes. Unread input would reset the connection, and the client might
    /// lose the last answer.
    pub(crate) async fn close(mut self) {
        let _gone = tokio::io::AsyncWriteExt::shutdown(&mut self.stream).await;
        (self.input, self.input_permit) = (BytesMut::new(), None);
        while !self.is_input_over {
            std::future::poll_fn(|context| self.poll_read(context)).await;
            self.input.clear();
        }
    }
}
