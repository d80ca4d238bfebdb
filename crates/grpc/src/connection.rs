//! An accepted connection, with the place and the receive window that it occupies.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};
use tonic::transport::server::Connected;

use highwater_broker::admission::BytePermit;
use highwater_broker::connections::Place;
use highwater_broker::net::Stream;
use highwater_broker::service::login::{Eviction, PendingLogin, RemoteClient};

/// The size of HTTP/2's connection preface and the first, empty SETTINGS frame. Keep-alive pings start only after
/// these, so without a deadline a client could stay silent for ever before them.
const OPENING_BYTES: usize = 24 + 9;

/// A connection. Releases its place and its receive window when it is dropped.
#[derive(Debug)]
pub(super) struct Connection {
    stream: Stream,
    peer: SocketAddr,
    /// The deadline for the HTTP/2 preface, until it has arrived.
    opening: Option<Opening>,
    pending: Option<Arc<PendingLogin>>,
    /// Until somebody logs in, the connection may have to make room for others.
    eviction: Option<Eviction>,
    _place: Place,
    _window: BytePermit,
}

#[derive(Debug)]
struct Opening {
    bytes: usize,
    deadline: Pin<Box<Sleep>>,
}

impl Connection {
    pub(super) fn new(
        stream: Stream,
        peer: SocketAddr,
        opening_timeout: Duration,
        place: Place,
        window: BytePermit,
        login: Option<(PendingLogin, Eviction)>,
    ) -> Self {
        let opening = Some(Opening { bytes: 0, deadline: Box::pin(sleep(opening_timeout)) });
        let (pending, eviction) = login.unzip();
        Self { stream, peer, opening, pending: pending.map(Arc::new), eviction, _place: place, _window: window }
    }
}

impl Connected for Connection {
    type ConnectInfo = RemoteClient;

    fn connect_info(&self) -> RemoteClient {
        let certificate_name = self.stream.certificate_name().cloned();
        RemoteClient { address: Some(self.peer.ip()), certificate_name, pending: self.pending.clone() }
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let this = &mut *self;
        if let Some(Poll::Ready(evicted)) = this.eviction.as_mut().map(|eviction| Pin::new(eviction).poll(context)) {
            this.eviction = None;
            if evicted.is_ok() {
                return Poll::Ready(Err(io::Error::other("too many connections are without a login")));
            }
        }
        let Some(opening) = &mut this.opening else {
            return Pin::new(&mut this.stream).poll_read(context, buffer);
        };
        if opening.deadline.as_mut().poll(context).is_ready() {
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the client did not open HTTP/2 in time")));
        }
        ready!(Pin::new(&mut this.stream).poll_read(context, buffer))?;
        opening.bytes += buffer.filled().len() - before;
        if opening.bytes >= OPENING_BYTES {
            this.opening = None;
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
