//! The dialing side.

use std::future::Future;

use highwater_net::Connector;
use hyper::body::Incoming as HyperBody;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tonic::Status;
use tonic::codegen::http::{HeaderMap, Request, Response, header};

use super::body::{Incoming, Outgoing, forward, with_causes};
use super::{
    BULK_PATH, CONNECTION_WINDOW_BYTES, FRAMES_WAITING, HTTP_FRAME_BYTES_MAX, LANE_WINDOW_BYTES, URGENT_PATH,
    introduction,
};
use crate::peer::error::PeerError;
use crate::peer::frame::Frame;
use crate::peer::hello::{self, Hello, Refusal};
use crate::peer::transport::{Dialing, Link, Pipe, Transport};

/// A transport that dials other nodes over gRPC.
#[derive(Clone, Debug)]
pub struct GrpcTransport {
    connector: Connector,
}

impl GrpcTransport {
    /// Creates a transport that opens its connections like this.
    pub fn new(connector: Connector) -> Self {
        Self { connector }
    }
}

impl Transport for GrpcTransport {
    fn dial(&self, address: &str, ours: Hello) -> Dialing {
        Box::pin(dial(self.connector.clone(), address.to_owned(), ours))
    }
}

/// The task of a connection, which ends with the link.
struct Connection(JoinHandle<()>);

impl Drop for Connection {
    fn drop(&mut self) {
        self.0.abort();
    }
}

async fn dial(connector: Connector, address: String, ours: Hello) -> Result<Link, PeerError> {
    let unreachable = |reason: String| PeerError::unreachable(&address, reason);
    let stream = connector.connect(&address).await.map_err(|error| unreachable(error.to_string()))?;
    let (mut requests, connection) = Builder::new(TokioExecutor::new())
        .initial_stream_window_size(LANE_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(HTTP_FRAME_BYTES_MAX)
        .handshake(TokioIo::new(stream))
        .await
        .map_err(|error| unreachable(with_causes(&error)))?;
    let connection = Connection(tokio::spawn(async move {
        if let Err(error) = connection.await {
            tracing::debug!(error = with_causes(&error), "a connection to a node ended");
        }
    }));
    let mut headers = HeaderMap::new();
    introduction::add(&ours, &mut headers);
    let (urgent, greeting, response) = call(&mut requests, URGENT_PATH, &address, headers);
    greeting.send(hello::encode(&ours)).await.map_err(|_| unreachable("it closed the connection".to_owned()))?;
    let response = answered(response.await, &address)?;
    let introduction = introduction::read(response.headers());
    let (mut incoming, to_peer) = (Incoming::new(response.into_body()), urgent);
    let first = incoming.next().await.map_err(&unreachable)?;
    let first = first.ok_or_else(|| unreachable("it closed the connection before the handshake".to_owned()))?;
    let theirs = hello::decode(first, introduction.as_deref());
    let theirs = theirs.map_err(|refusal| PeerError::refused(&address, refusal))?;
    let (frames, from_peer) = mpsc::channel(FRAMES_WAITING);
    // When the link drops its urgent lane, the connection closes, and everything else with it.
    tokio::spawn(forward(incoming, frames, connection));
    let urgent = Pipe { to_peer, from_peer };

    let (to_peer, _, response) = call(&mut requests, BULK_PATH, &address, HeaderMap::new());
    let incoming = Incoming::new(answered(response.await, &address)?.into_body());
    let (frames, from_peer) = mpsc::channel(FRAMES_WAITING);
    tokio::spawn(forward(incoming, frames, requests));
    Ok(Link { theirs, urgent, bulk: Pipe { to_peer, from_peer } })
}

type Answering = Result<Response<HyperBody>, String>;

/// Opens a call. Returns two senders for its request body, and the future response.
fn call(
    requests: &mut SendRequest<Outgoing>,
    path: &str,
    address: &str,
    headers: HeaderMap,
) -> (mpsc::Sender<Frame>, mpsc::Sender<Frame>, impl Future<Output = Answering> + use<>) {
    let (to_peer, frames) = mpsc::channel(FRAMES_WAITING);
    let request = Request::post(format!("http://{address}{path}"))
        .header(header::CONTENT_TYPE, "application/grpc")
        .header(header::TE, "trailers")
        .body(Outgoing::new(frames, false));
    let response = request.map(|mut request| {
        request.headers_mut().extend(headers);
        requests.send_request(request)
    });
    let answering = async move {
        match response {
            Ok(response) => response.await.map_err(|error| with_causes(&error)),
            Err(error) => Err(error.to_string()),
        }
    };
    (to_peer.clone(), to_peer, answering)
}

/// Returns the response, unless it is a refusal or does not come from gRPC.
fn answered(response: Answering, address: &str) -> Result<Response<HyperBody>, PeerError> {
    let unreachable = |reason: String| PeerError::unreachable(address, reason);
    let response = response.map_err(unreachable)?;
    if let Some(status) = Status::from_header_map(response.headers()) {
        let refusal = Refusal::Theirs { words: status.message().to_owned() };
        return Err(PeerError::refused(address, refusal));
    }
    if response.status() != 200 {
        return Err(unreachable(format!("it is not a Highwater node: it answered {}", response.status())));
    }
    Ok(response)
}
