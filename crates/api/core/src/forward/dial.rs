//! Opens a connection to the client API of another node: at its address for clients, or over the link between the nodes
//! if that is relayed, if the address cannot be reached from here, or if it has a certificate that is only for clients.

use std::io;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::{BoxFuture, Either, select};
use highwater_broker::peer::Peers;
use highwater_net::{ConnectError, Connector, Stream};
use highwater_types::NodeId;
use hyper_util::rt::TokioIo;
use tokio::time::sleep;
use tonic::codegen::http::Uri;
use tower_service::Service;

/// The time after which a tunnel is tried beside a direct connection that has not opened yet.
const TUNNEL_DELAY: Duration = Duration::from_millis(500);

/// Opens the connections of a channel to one node.
#[derive(Clone, Debug)]
pub(super) struct Dial {
    pub(super) connector: Connector,
    pub(super) peers: Peers,
    pub(super) node: NodeId,
}

impl Dial {
    async fn open(self, address: String) -> Result<Stream, ConnectError> {
        if highwater_runtime::is_simulated() {
            // A simulated node has no sockets.
            return self.tunnel().await.ok_or_else(|| io::Error::from(io::ErrorKind::NotConnected).into());
        }
        if (self.peers.is_relayed(self.node) || !self.connector.can_verify())
            && let Some(tunnel) = self.tunnel().await
        {
            return Ok(tunnel);
        }
        let direct = Box::pin(self.connector.connect(&address));
        let late = Box::pin(async {
            sleep(TUNNEL_DELAY).await;
            self.tunnel().await
        });
        match select(direct, late).await {
            Either::Left((Err(error), _)) => self.tunnel().await.ok_or(error),
            Either::Left((Ok(stream), _)) | Either::Right((Some(stream), _)) => Ok(stream),
            Either::Right((None, direct)) => direct.await,
        }
    }

    async fn tunnel(&self) -> Option<Stream> {
        let opened = self.peers.open_tunnel(self.node).await;
        opened.inspect_err(|error| tracing::debug!(node = %self.node, %error, "no tunnel")).ok().map(Stream::tunnel)
    }
}

impl Service<Uri> for Dial {
    type Response = TokioIo<Stream>;
    type Error = ConnectError;
    type Future = BoxFuture<'static, Result<Self::Response, ConnectError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), ConnectError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let dial = self.clone();
        let address = uri.authority().map(ToString::to_string).unwrap_or_default();
        Box::pin(async move { dial.open(address).await.map(TokioIo::new) })
    }
}
