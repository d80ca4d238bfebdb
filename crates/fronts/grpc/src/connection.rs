//! A connection: the settings of HTTP/2, and the time that a client has to open it.

use std::convert::Infallible;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use highwater_net::Stream;
use highwater_service::Budget;
use highwater_service::front::Connection;
use hyper::body::Incoming;
use hyper::server::conn::http2::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};
use tonic::body::Body;

use crate::counted_body::{CALL_BYTES, CountedBody};
use crate::windows::{Window, Windows};
use crate::{Grpc, OPENING_TIMEOUT, calls};

/// Large frames have less overhead per byte; in measurements they doubled the throughput of one connection.
const FRAME_BYTES_MAX: u32 = 1 << 20;
const HEADER_LIST_BYTES_MAX: u32 = 16 << 10;
/// The idle time after which the peer is pinged, and the time it has to answer.
const KEEPALIVE: Duration = Duration::from_secs(20);
/// The number of streams per connection that a client may have reset before the server has accepted them (the "rapid
/// reset" attack). It exceeds the calls that another node forwards for one user on a connection that all users share.
const RESETS_PENDING_MAX: usize = 64;
/// The size of HTTP/2's connection preface and the first, empty SETTINGS frame. Keep-alive pings start only after
/// these, so without a deadline a client could stay silent for ever before them.
const OPENING_BYTES: usize = 24 + 9;

/// Serves the calls of a connection.
pub(crate) async fn serve(grpc: Arc<Grpc>, connection: Connection) {
    let Connection { stream, peer, guest, closing, .. } = connection;
    let holder = guest.holder().filter(|_| guest.needs_login());
    let windows = Windows(grpc.resources.budgets.share(Budget::ReceiveWindows, holder.as_ref()));
    let Some(window) = peer.map_or(Some(Window::LOCAL), |_| windows.take()) else {
        let peer = peer.map(tracing::field::display);
        return tracing::warn!(
            peer,
            "closed a connection: no memory left for its HTTP/2 window, see limits.memory_bytes"
        );
    };
    let mut http2 = Builder::new(TokioExecutor::new());
    http2
        .timer(TokioTimer::new())
        .initial_connection_window_size(window.bytes)
        // Half, so that a stream whose records wait for memory leaves room for the heartbeats and acknowledgements of
        // the other streams.
        .initial_stream_window_size(window.bytes / 2)
        .max_frame_size(FRAME_BYTES_MAX)
        .max_concurrent_streams(grpc.streams_per_connection)
        .keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE)
        .max_header_list_size(HEADER_LIST_BYTES_MAX)
        // A connection may last for months, and its clients reset streams in the normal course.
        .max_local_error_reset_streams(None)
        .max_pending_accept_reset_streams(RESETS_PENDING_MAX);
    let calls = service_fn(|request: hyper::Request<Incoming>| {
        let memory = guest.count_memory(CALL_BYTES);
        let request = request.map(|body| Body::new(CountedBody::new(body, &guest)));
        let answer = calls::answer(Arc::clone(&grpc), guest.clone(), request);
        async move {
            let _memory = memory;
            Ok::<_, Infallible>(answer.await)
        }
    });
    let opening = Some(Opening { bytes: 0, deadline: Box::pin(sleep(OPENING_TIMEOUT)) });
    let mut serving = pin!(http2.serve_connection(TokioIo::new(Socket { stream, opening }), calls));
    let ended = tokio::select! {
        ended = serving.as_mut() => ended,
        () = closing.requested() => {
            serving.as_mut().graceful_shutdown();
            serving.await
        }
    };
    if let Err(error) = ended {
        tracing::debug!(?peer, %error, "a gRPC connection broke");
    }
}

/// The bytes of a connection, with the deadline for the preface of HTTP/2 until that has arrived.
#[derive(Debug)]
struct Socket {
    stream: Stream,
    opening: Option<Opening>,
}

#[derive(Debug)]
struct Opening {
    bytes: usize,
    deadline: Pin<Box<Sleep>>,
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let this = &mut *self;
        let Some(opening) = &mut this.opening else {
            return Pin::new(&mut this.stream).poll_read(context, buffer);
        };
        if opening.deadline.as_mut().poll(context).is_ready() {
            return Poll::Ready(Err(io::Error::new(
                io::ErrorKind::TimedOut,
                "the client did not complete the HTTP/2 handshake in time",
            )));
        }
        ready!(Pin::new(&mut this.stream).poll_read(context, buffer))?;
        opening.bytes += buffer.filled().len() - before;
        if opening.bytes >= OPENING_BYTES {
            this.opening = None;
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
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
