//! A connection of the HTTP front.
//!
//! Owns: the limits on each client: header bytes and time.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::FutureExt as _;
use highwater_runtime::shutdown::Shutdown;
use highwater_service::front::Connection;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::time::sleep;

use crate::HEAD_TIMEOUT;
use crate::gate::{Gate, Visitor};
use crate::write_timeout::WriteTimeout;

/// The longest pause between two requests: more than the minute for which load balancers keep idle connections.
const IDLE_TIMEOUT: Duration = Duration::from_secs(75);
/// The longest time that a client may leave its answer unread.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
const HEAD_BYTES_MAX: usize = 32 << 10;
/// The size of the pieces in which a large body is read.
const BUFFER_BYTES_MAX: usize = 128 << 10;
const HEADERS_MAX: usize = 64;

/// Serves a connection until one side ends it.
pub(crate) async fn serve(gate: Arc<Gate>, connection: Connection) {
    let Connection { stream, peer, guest, needs_certificate, is_reserve, closing, .. } = connection;
    let visitor = Visitor {
        guest,
        is_on_this_machine: peer.is_some_and(|peer| peer.ip().is_loopback()),
        is_encrypted: stream.is_encrypted(),
        has_certificate: stream.has_certificate(),
        needs_certificate,
        is_reserve,
        has_asked: AtomicBool::new(false),
        is_admitted: AtomicBool::new(false),
    };
    if let Err(error) = answer(WriteTimeout::new(stream, WRITE_TIMEOUT), &visitor, &gate, &closing).await {
        tracing::debug!(?peer, %error, "an HTTP connection ended");
    }
}

/// Answers the requests of a connection.
async fn answer(stream: WriteTimeout, visitor: &Visitor, gate: &Gate, stop: &Shutdown) -> hyper::Result<()> {
    let service = service_fn(|request: hyper::Request<_>| {
        gate.answer(visitor, request.map(axum::body::Body::new)).map(Ok::<_, Infallible>)
    });
    let serving = Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE_TIMEOUT)
        .max_buf_size(BUFFER_BYTES_MAX)
        .max_header_size(HEAD_BYTES_MAX)
        .max_headers(HEADERS_MAX)
        .serve_connection(TokioIo::new(stream), service);
    let mut serving = pin!(serving);
    let has_asked = async {
        sleep(HEAD_TIMEOUT).await;
        visitor.has_asked.load(Ordering::Relaxed)
    };
    tokio::select! {
        ended = serving.as_mut() => return ended,
        false = has_asked => return Ok(()),
        () = stop.requested() => serving.as_mut().graceful_shutdown(),
    }
    serving.await
}
