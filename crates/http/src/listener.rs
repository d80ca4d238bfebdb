//! The listener of the HTTP front.
//!
//! Owns: the limits on each client: connections, header bytes and time.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::gate::{Gate, Visitor};
use crate::write_timeout::WriteTimeout;
use highwater_broker::connections::Places;
use highwater_broker::net::Acceptor;
use highwater_broker::service::login::RemoteClient;
use highwater_broker::shutdown::Shutdown;

/// The time limit for a client to send the head of its first request.
const HEAD_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest pause between two requests: more than the minute for which load balancers keep idle connections.
const IDLE_TIMEOUT: Duration = Duration::from_secs(75);
/// The longest time that a client may leave its answer unread.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
const HEAD_BYTES_MAX: usize = 32 << 10;
/// The size of the pieces in which a large body is read.
const BUFFER_BYTES_MAX: usize = 128 << 10;
const HEADERS_MAX: usize = 64;
/// The pause after the system had no file descriptor or memory left for a connection.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The HTTP address cannot be bound.
#[derive(Debug, thiserror::Error)]
#[error("cannot listen on http.listen = {address}: {source}")]
pub struct BindError {
    /// The address.
    pub address: SocketAddr,
    /// The system's error.
    pub source: io::Error,
}

/// A bound address that is not served yet.
#[derive(Debug)]
pub(super) struct Listener {
    listener: TcpListener,
    address: SocketAddr,
}

/// The server's task. Dropping it stops it and its connections without waiting.
#[derive(Debug)]
pub(super) struct Serving(JoinSet<()>);

impl Listener {
    /// Binds the address.
    pub(super) async fn bind(address: SocketAddr) -> Result<Self, BindError> {
        let failed = |source| BindError { address, source };
        let listener = TcpListener::bind(address).await.map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        Ok(Self { listener, address })
    }

    /// Returns the bound address, with the actual port.
    pub(super) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves until `stop` is requested; then it accepts no more connections, and requests in flight may finish.
    pub(super) fn serve(self, gate: Arc<Gate>, places: Places, acceptor: Acceptor, stop: &Shutdown) -> Serving {
        let mut task = JoinSet::new();
        task.spawn(accept(self.listener, gate, places, acceptor, stop.clone()));
        Serving(task)
    }
}

impl Serving {
    /// Waits until every connection is closed.
    pub(super) async fn ended(&mut self) {
        while self.0.join_next().await.is_some() {}
    }
}

async fn accept(listener: TcpListener, gate: Arc<Gate>, places: Places, acceptor: Acceptor, stop: Shutdown) {
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            biased;
            () = stop.requested() => break,
            Some(_ended) = connections.join_next() => continue,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((stream, from)) => {
                let Some(place) = places.take(from) else { continue };
                let serving =
                    connection((stream, from), place.is_reserve, acceptor.clone(), gate.clone(), stop.clone());
                connections.spawn(async move {
                    serving.await;
                    drop(place);
                });
            }
            Err(error) => {
                places.not_accepted(&error);
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
    drop(listener);
    while connections.join_next().await.is_some() {}
}

/// Serves a connection, unless it has to make room for others before its login.
async fn connection(
    (stream, from): (TcpStream, SocketAddr),
    is_reserve: bool,
    acceptor: Acceptor,
    gate: Arc<Gate>,
    stop: Shutdown,
) {
    let service = gate.state.context().map(|context| Arc::clone(&context.service));
    let pause = service.as_ref().map(|service| service.charge_connection(from.ip())).unwrap_or_default();
    let (pending, eviction) = service.and_then(|service| service.expect_login()).unzip();
    let served = async {
        let accepting = async {
            if !pause.is_zero() {
                sleep(pause).await;
            }
            acceptor.accept(stream, from, HEAD_TIMEOUT).await
        };
        let Some(Some(stream)) = stop.token().run_until_cancelled(accepting).await else { return };
        let certificate_name = stream.certificate_name().cloned();
        let visitor = Visitor {
            client: RemoteClient { address: Some(from.ip()), certificate_name, pending: pending.map(Arc::new) },
            is_encrypted: stream.is_encrypted(),
            has_certificate: stream.has_certificate(),
            needs_certificate: acceptor.needs_client_certificate(),
            is_reserve,
            has_asked: AtomicBool::new(false),
            is_admitted: AtomicBool::new(false),
        };
        if let Err(error) = answer(WriteTimeout::new(stream, WRITE_TIMEOUT), &visitor, &gate, &stop).await {
            tracing::debug!(%from, %error, "an HTTP connection ended");
        }
    };
    tokio::select! {
        () = served => {}
        Some(Ok(())) = futures_util::future::OptionFuture::from(eviction) => {}
    }
}

/// Answers the requests of a connection.
async fn answer(stream: WriteTimeout, visitor: &Visitor, gate: &Gate, stop: &Shutdown) -> hyper::Result<()> {
    let service = service_fn(|request: hyper::Request<_>| async {
        Ok::<_, Infallible>(gate.answer(visitor, request.map(axum::body::Body::new)).await)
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
