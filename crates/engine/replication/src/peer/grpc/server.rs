//! The accepting side.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_net::{Acceptor, Places, Port, Tls};
use hyper::body::Incoming as HyperBody;
use hyper::server::conn::http2::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{HeaderValue, Request, Response, header};

use super::body::{Incoming, Outgoing, forward, with_causes};
use super::{
    BULK_PATH, CONNECTION_WINDOW_BYTES, FRAMES_WAITING, GREETING_TIMEOUT, HTTP_FRAME_BYTES_MAX, LANE_WINDOW_BYTES,
    URGENT_PATH, introduction,
};
use crate::peer::frame::Frame;
use crate::peer::hello::{self, Hello};
use crate::peer::transport::{Accept, Link, Pipe};
use crate::sync::lock;

/// The default maximum number of connections.
const CONNECTIONS_MAX: usize = 256;
/// The maximum number of connections that have not greeted. Another one replaces the oldest: nodes greet at once, so
/// they are accepted even while other programs hold silent connections.
const UNGREETED_MAX: usize = 8;
/// The pause after the system has run out of files or memory for a connection.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
const HEADER_LIST_BYTES_MAX: u32 = 16 << 10;

/// A bound address for other nodes, which is not served yet.
#[derive(Debug)]
pub struct PeerListener {
    listener: TcpListener,
    address: SocketAddr,
    places: Places,
    tls: Tls,
}

impl PeerListener {
    /// Binds the address. Nodes that connect now have to wait.
    ///
    /// # Errors
    /// When the system refuses the address.
    pub async fn bind(address: SocketAddr) -> io::Result<Self> {
        let listener = TcpListener::bind(address).await?;
        let address = listener.local_addr()?;
        Ok(Self { listener, address, places: Places::new("nodes", CONNECTIONS_MAX), tls: Tls::default() })
    }

    /// Replaces the limit on connections by one that other parts of the node use, too.
    #[must_use]
    pub fn with_places(self, places: Places) -> Self {
        Self { places, ..self }
    }

    /// Encrypts the connections in both directions.
    #[must_use]
    pub fn with_tls(self, tls: Tls) -> Self {
        Self { tls, ..self }
    }

    /// Returns the certificates for the connections in both directions.
    pub const fn tls(&self) -> &Tls {
        &self.tls
    }

    /// Returns the address with the actual port.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }
}

/// Serves other nodes until `stop` is cancelled. Every connection is closed when this returns.
pub fn serve(listener: PeerListener, accept: Arc<dyn Accept>, stop: CancellationToken) -> BoxFuture<'static, ()> {
    Box::pin(serve_until(listener, accept, stop))
}

async fn serve_until(listener: PeerListener, accept: Arc<dyn Accept>, stop: CancellationToken) {
    let (connections, mut ungreeted) = (TaskTracker::new(), Ungreeted::default());
    let acceptor = listener.tls.acceptor(Port::NODES);
    loop {
        let accepted = tokio::select! {
            biased;
            () = stop.cancelled() => break,
            accepted = listener.listener.accept() => accepted,
        };
        let (stream, from) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                listener.places.not_accepted(&error);
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let Some(place) = listener.places.take(from) else { continue };
        let (accept, stop) = (Arc::clone(&accept), stop.child_token());
        let (greeted, acceptor) = (ungreeted.admit(stop.clone()), acceptor.clone());
        connections.spawn(async move {
            let _place = place;
            connection((stream, from), acceptor, accept, greeted, stop).await;
        });
    }
    connections.close();
    connections.wait().await;
}

/// The connections that have not greeted, the oldest first.
#[derive(Default)]
struct Ungreeted(VecDeque<(watch::Receiver<bool>, CancellationToken)>);

impl Ungreeted {
    /// Adds a connection, and ends the oldest one if there are too many. The returned sender reports that the
    /// connection has greeted; it is dropped when the connection ends.
    fn admit(&mut self, connection: CancellationToken) -> watch::Sender<bool> {
        self.0.retain(|(greeted, _)| greeted.has_changed().is_ok() && !*greeted.borrow());
        if self.0.len() >= UNGREETED_MAX
            && let Some((_, oldest)) = self.0.pop_front()
        {
            oldest.cancel();
        }
        let (greeted, is_greeted) = watch::channel(false);
        self.0.push_back((is_greeted, connection));
        greeted
    }
}

/// Serves one connection until it ends, its link is dropped, or it does not greet in time.
async fn connection(
    (stream, from): (TcpStream, SocketAddr),
    acceptor: Acceptor,
    accept: Arc<dyn Accept>,
    greeted: watch::Sender<bool>,
    stop: CancellationToken,
) {
    let accepted = tokio::select! {
        biased;
        () = stop.cancelled() => None,
        accepted = acceptor.accept(stream, from, GREETING_TIMEOUT) => accepted,
    };
    let Some(stream) = accepted else { return };
    let mut is_greeted = greeted.subscribe();
    let calls = Arc::new(Calls { accept, stop: stop.clone(), greeted, opened: Mutex::new(None) });
    let service = service_fn(move |request| {
        let calls = Arc::clone(&calls);
        async move { Ok::<_, Infallible>(calls.answer(request).await) }
    });
    let serving = Builder::new(TokioExecutor::new())
        .initial_stream_window_size(LANE_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(HTTP_FRAME_BYTES_MAX)
        .max_header_list_size(HEADER_LIST_BYTES_MAX)
        // Two lanes, and room for lanes that were just given up.
        .max_concurrent_streams(8)
        .serve_connection(TokioIo::new(stream), service);
    let greeting = async {
        if timeout(GREETING_TIMEOUT, is_greeted.wait_for(|greeted| *greeted)).await.is_ok() {
            std::future::pending::<()>().await;
        }
    };
    tokio::select! {
        biased;
        () = stop.cancelled() => {}
        () = greeting => tracing::debug!(%from, "closed a connection that did not complete the handshake in time"),
        ended = serving => if let Err(error) = ended {
            tracing::debug!(%from, error = with_causes(&error), "a connection from a node ended");
        },
    }
}

/// The calls of one connection.
struct Calls {
    accept: Arc<dyn Accept>,
    stop: CancellationToken,
    greeted: watch::Sender<bool>,
    /// The urgent lane, until the bulk lane arrives.
    opened: Mutex<Option<(Hello, Pipe)>>,
}

impl Calls {
    async fn answer(&self, request: Request<HyperBody>) -> Response<Body> {
        let answered = match request.uri().path() {
            URGENT_PATH => self.greet(request).await,
            BULK_PATH => self.complete(request),
            path => Err(Status::unimplemented(format!("no method {path}; clients use another port"))),
        };
        answered.unwrap_or_else(Status::into_http)
    }

    /// Opens the urgent lane, which begins with the greeting.
    async fn greet(&self, request: Request<HyperBody>) -> Result<Response<Body>, Status> {
        let introduction = introduction::read(request.headers());
        let mut incoming = Incoming::new(request.into_body());
        let first = incoming.next().await.map_err(Status::invalid_argument)?;
        let theirs = hello::decode(first.unwrap_or_default(), introduction.as_deref());
        let greeted = theirs.and_then(|theirs| self.accept.greet(&theirs).map(|ours| (theirs, ours)));
        let (theirs, ours) = greeted.map_err(|refusal| {
            tracing::debug!(%refusal, "a connection was refused");
            Status::permission_denied(refusal.to_string())
        })?;
        let (to_peer, mut response) = respond();
        introduction::add(&ours, response.headers_mut());
        // The channel is new, so it has room.
        let _ = to_peer.try_send(hello::encode(&ours));
        let from_peer = receive(incoming, self.stop.clone().drop_guard());
        *lock(&self.opened) = Some((theirs, Pipe { to_peer, from_peer }));
        Ok(response)
    }

    fn complete(&self, request: Request<HyperBody>) -> Result<Response<Body>, Status> {
        let opened = lock(&self.opened).take();
        let (theirs, urgent) =
            opened.ok_or_else(|| Status::failed_precondition("the urgent lane must be opened first"))?;
        let (to_peer, response) = respond();
        let from_peer = receive(Incoming::new(request.into_body()), self.stop.clone().drop_guard());
        self.greeted.send_replace(true);
        self.accept.accept(Link { theirs, urgent, bulk: Pipe { to_peer, from_peer } });
        Ok(response)
    }
}

/// Returns a response whose messages are the frames sent to the channel.
fn respond() -> (mpsc::Sender<Frame>, Response<Body>) {
    let (to_peer, frames) = mpsc::channel(FRAMES_WAITING);
    let mut response = Response::new(Body::new(Outgoing::new(frames, true)));
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    (to_peer, response)
}

/// Reads a lane until either side drops it, and then closes the connection.
fn receive(incoming: Incoming<HyperBody>, connection: DropGuard) -> mpsc::Receiver<Result<Frame, String>> {
    let (frames, from_peer) = mpsc::channel(FRAMES_WAITING);
    tokio::spawn(forward(incoming, frames, connection));
    from_peer
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silent_connections_keep_no_node_out() {
        let mut ungreeted = Ungreeted::default();
        let mut admit = || {
            let connection = CancellationToken::new();
            (ungreeted.admit(connection.clone()), connection)
        };
        let (node, link) = admit();
        node.send_replace(true);
        let silent: Vec<_> = (0..UNGREETED_MAX).map(|_| admit()).collect();
        assert!(silent.iter().all(|(_, connection)| !connection.is_cancelled()));
        let (_another_node, another_link) = admit();
        let ended = silent.iter().map(|(_, connection)| connection.is_cancelled());
        assert!(ended.eq((0..UNGREETED_MAX).map(|number| number == 0)), "the oldest makes room");
        assert!(!link.is_cancelled() && !another_link.is_cancelled());
    }
}
