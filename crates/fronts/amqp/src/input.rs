//! The receiving half of a connection: reads many frames at once, and hands them out without copying.

use std::io;

use highwater_amqp_wire::{Exception, Frame, FrameKind, Method};
use highwater_net::ReadHalf;
use tokio::io::AsyncReadExt;

use crate::limits::FRAME_BYTES_MAX;

const READ_BYTES_MIN: usize = 4 << 10;
const READ_BYTES_MAX: usize = 128 << 10;

pub(crate) struct Input {
    stream: ReadHalf,
    buffer: Vec<u8>,
    /// The bytes at the start of the buffer that were handed out.
    taken: usize,
    /// The room for the next read. It follows the traffic, so that a quiet connection needs little memory.
    room: usize,
}

impl Input {
    pub(crate) const fn new(stream: ReadHalf) -> Self {
        Self { stream, buffer: Vec::new(), taken: 0, room: READ_BYTES_MIN }
    }

    /// Returns the next frame that has arrived completely.
    pub(crate) fn next(&mut self, frame_max: u32) -> Result<Option<Frame<'_>>, Exception> {
        let mut rest = self.buffer.get(self.taken..).unwrap_or_default();
        let frame = Frame::take(&mut rest, frame_max)?;
        self.taken = self.buffer.len() - rest.len();
        Ok(frame)
    }

    /// Waits for more bytes. The end of the stream is an error. Cancel-safe.
    pub(crate) async fn fill(&mut self) -> io::Result<()> {
        self.buffer.drain(..std::mem::take(&mut self.taken));
        let needed = self.buffer.len() + self.room;
        if self.buffer.capacity() > 4 * needed {
            self.buffer.shrink_to(needed);
        }
        self.buffer.reserve(self.room);
        let read = self.stream.read_buf(&mut self.buffer).await?;
        self.room = (2 * read).max(self.room / 2).clamp(READ_BYTES_MIN, READ_BYTES_MAX);
        if read == 0 { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(()) }
    }

    /// Discards frames until the client agrees to close, or disconnects. A socket that is closed with unread bytes is
    /// reset, and then the client may never see the reason.
    pub(crate) async fn until_closed(&mut self) {
        loop {
            match self.next(FRAME_BYTES_MAX) {
                Ok(Some(Frame { kind: FrameKind::Method, channel: 0, payload })) => {
                    if let Ok(Method::ConnectionCloseOk | Method::ConnectionClose { .. }) = Method::decode(payload) {
                        return;
                    }
                    continue;
                }
                Ok(Some(_)) => continue,
                Ok(None) => {}
                // The answer will probably be at the start of a later read.
                Err(_) => self.taken = self.buffer.len(),
            }
            if self.fill().await.is_err() {
                return;
            }
        }
    }
}
