//! The requests of other nodes, and the services that answer them.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_proto::internal::v1::{ControlRequest, ControlResponse};
use highwater_types::NodeId;
use prost::Message as _;

use super::{Peers, Shared};
use crate::peer::frame::Frame;
use crate::peer::hello::{Hello, Refusal, Route};
use crate::peer::message::Kind;
use crate::peer::serve::{self, Handling, Requests};
use crate::peer::transport::{Accept, Link};
use crate::peer::{relay, tunnel};

/// A service that answers the requests of other nodes, except those of Raft.
pub trait ControlService: Send + Sync + 'static {
    /// Answers one request. `from` is the node that sent it, if it has an ID already.
    fn answer(&self, from: Option<NodeId>, request: ControlRequest) -> BoxFuture<'static, ControlResponse>;
}

/// The receiver of Raft requests. It is called in the order in which a node sent them, and must not wait before it
/// returns.
pub trait RaftRequests: Send + Sync + 'static {
    /// Starts to handle a request. The error is a text.
    fn handle(&self, from: NodeId, body: Frame) -> BoxFuture<'static, Result<Frame, String>>;
}

impl Accept for Peers {
    fn greet(&self, theirs: &Hello) -> Result<Hello, Refusal> {
        let checked = self.0.check(theirs);
        self.0.log_refusal(theirs.node, checked.as_ref().err());
        checked.map(|()| self.me())
    }

    fn accept(&self, link: Link) {
        let shared = Arc::clone(&self.0);
        let node = link.theirs.node;
        self.0.tasks.spawn(async move {
            tokio::select! {
                biased;
                () = shared.stop.cancelled() => {}
                reason = run(&shared, link) => {
                    tracing::debug!(?node, reason, "a connection from a node ended");
                }
            }
        });
    }
}

/// Does what the greeting of a link asks for, until the link ends. Returns the reason.
async fn run(shared: &Arc<Shared>, link: Link) -> String {
    let (node, Route { to, is_tunnel, .. }) = (link.theirs.node, link.theirs.route.clone());
    match to {
        _ if node.is_none() && (to.is_some() || is_tunnel) => "only nodes of a cluster may use others".to_owned(),
        Some(target) => relay::pass_on(shared, link, target).await,
        None if is_tunnel => tunnel::accept(link, shared.tunnels.get()).await,
        None => {
            let requests = Arc::new(LinkRequests { shared: Arc::clone(shared), node });
            serve::serve(link, requests, shared.received.clone(), shared.clock.clone(), shared.sent.clone()).await
        }
    }
}

/// The handler of the requests on one link.
struct LinkRequests {
    shared: Arc<Shared>,
    /// The node that sends them, if it has an ID already.
    node: Option<NodeId>,
}

impl Requests for LinkRequests {
    fn handle(&self, kind: Kind, body: Frame) -> Handling {
        let refuse = |reason: &str| -> Handling { Box::pin(std::future::ready(Err(reason.to_owned()))) };
        match (kind, self.node) {
            (Kind::Raft, Some(node)) => match self.shared.raft.get() {
                Some(raft) => raft.handle(node, body),
                None => refuse("this node has no replicas yet"),
            },
            (Kind::Control, node) => {
                let Some(control) = self.shared.control.get() else { return refuse("this node is not ready yet") };
                match ControlRequest::decode(body.into_bytes()) {
                    Err(_) => refuse("the control request is malformed"),
                    Ok(request) => {
                        let answering = control.answer(node, request);
                        Box::pin(async move { Ok(Bytes::from(answering.await.encode_to_vec()).into()) })
                    }
                }
            }
            (Kind::Path, Some(_)) => Box::pin(std::future::ready(relay::answer(&self.shared, body))),
            _ => refuse("only nodes of a cluster have replicas"),
        }
    }

    fn heard(&self) {
        if let Some(node) = self.node {
            self.shared.heard_request(node);
        }
    }
}
