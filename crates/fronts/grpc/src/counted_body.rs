//! Counts the memory of a call against its connection, so that a node that runs out of memory knows whose it is.
//!
//! A call has to take the first frame of a message before it knows how much of a budget to wait for. That frame no longer
//! counts against the window of the connection, so each of its calls can hold one.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use highwater_service::{ConnectionMemory, Guest};
use http_body::{Body, Frame};
use hyper::body::Incoming;

/// The usual memory of a call or a stream that waits, without its messages.
pub(crate) const CALL_BYTES: usize = 16 << 10;

/// The body of a request. That of a stream lasts as long as the stream.
pub(crate) struct CountedBody {
    body: Incoming,
    memory: ConnectionMemory,
}

impl CountedBody {
    pub(crate) fn new(body: Incoming, guest: &Guest) -> Self {
        Self { body, memory: guest.count_memory(CALL_BYTES) }
    }
}

impl Body for CountedBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
        // The reader asks for a frame only when it has used the previous one.
        self.memory.set(CALL_BYTES);
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        if let Some(Ok(frame)) = &frame {
            self.memory.set(CALL_BYTES + frame.data_ref().map_or(0, Bytes::len));
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}
