//! Connections to the client API of another node over a link of their own, for calls that cannot be forwarded to its
//! address for clients. A tunnel takes the path of the link to that node, so it works wherever replication does.
//!
//! The bulk lane carries the bytes. The urgent lane carries pings; the first one says that the tunnel was accepted.

use bytes::{Bytes, BytesMut};
use highwater_types::{FeatureLevel, NodeId};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::error::PeerError;
use super::frame::Frame;
use super::peers::Shared;
use super::serve::next;
use super::transport::{Link, Pipe};
use super::{DIAL_TIMEOUT, PING_INTERVAL, SILENCE_MAX, relay};

/// The bytes that wait between a tunnel and its user, in each direction.
const BUFFER_BYTES: usize = 256 << 10;

pub(super) async fn open(shared: &Shared, node: NodeId) -> Result<DuplexStream, PeerError> {
    let path = shared.path_to(node).filter(|_| shared.understands(node, FeatureLevel::SEVEN));
    let path = path.ok_or_else(|| PeerError::unreachable(&format!("node {node}"), "there is no link to it"))?;
    let mut ours = shared.me();
    ours.route.is_tunnel = true;
    let mut link = relay::dial(shared, node, &path, ours).await?;
    let accepted = next(&mut link.urgent.from_peer, Some(DIAL_TIMEOUT)).await;
    accepted.map_err(|_| PeerError::unreachable(&format!("node {node}"), "it does not serve clients"))?;
    let (ours, theirs) = tokio::io::duplex(BUFFER_BYTES);
    shared.tasks.spawn(shared.stop.clone().run_until_cancelled_owned(carry(link, ours)));
    Ok(theirs)
}

/// Hands a tunnel that another node has opened to the listener, and carries it until it ends. Returns the reason.
pub(super) async fn accept(link: Link, listener: Option<&mpsc::Sender<DuplexStream>>) -> String {
    let (ours, theirs) = tokio::io::duplex(BUFFER_BYTES);
    match listener.is_some_and(|listener| listener.try_send(theirs).is_ok()) {
        true => carry(link, ours).await,
        false => "this node does not serve clients".to_owned(),
    }
}

async fn carry(link: Link, stream: DuplexStream) -> String {
    let Link { urgent: Pipe { to_peer: pings, from_peer: mut their_pings }, bulk, .. } = link;
    let (Pipe { to_peer, mut from_peer }, (mut reading, mut writing)) = (bulk, tokio::io::split(stream));
    let pinging = async {
        while pings.send(Frame::from(Bytes::from_static(&[0]))).await.is_ok() {
            sleep(PING_INTERVAL).await;
        }
    };
    let watching = async { while next(&mut their_pings, Some(SILENCE_MAX)).await.is_ok() {} };
    let sending = async {
        let mut buffer = BytesMut::with_capacity(BUFFER_BYTES);
        while matches!(reading.read_buf(&mut buffer).await, Ok(1..))
            && to_peer.send(buffer.split().freeze().into()).await.is_ok()
        {
            buffer.reserve(BUFFER_BYTES / 4);
        }
        // Dropping a link discards its frames in transit, which hold the last answers of a node that stops.
        sleep(PING_INTERVAL).await;
    };
    let receiving = async {
        while let Ok(frame) = next(&mut from_peer, None).await
            && writing.write_all(&frame.into_bytes()).await.is_ok()
        {}
    };
    tokio::select! {
        biased;
        () = pinging => {}
        () = receiving => {}
        () = sending => {}
        () = watching => {}
    }
    "the tunnel was closed".to_owned()
}
