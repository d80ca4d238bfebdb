//! The receiving half of a connection: reads many frames at once, and hands them out without copying.

use std::io;

use highwater_amqp_wire::Exception;
use highwater_net::ReadHalf;
use tokio::io::AsyncReadExt;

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

    /// Returns the next frame that has arrived completely, as `take` reads it.
    pub(crate) fn next<'a, T>(
        &'a mut self,
        take: impl FnOnce(&mut &'a [u8]) -> Result<Option<T>, Exception>,
    ) -> Result<Option<T>, Exception> {
        let mut rest = self.buffer.get(self.taken..).unwrap_or_default();
        let frame = take(&mut rest)?;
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
    /// `take_close` takes a frame, and returns whether that is the agreement.
    pub(crate) async fn until_closed(&mut self, take_close: fn(&mut &[u8]) -> Result<Option<bool>, Exception>) {
        loop {
            match self.next(take_close) {
                Ok(Some(true)) => return,
                Ok(Some(false)) => continue,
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
