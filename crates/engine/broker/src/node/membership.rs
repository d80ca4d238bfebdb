//! Detects that the other nodes no longer accept this one as a member of the cluster.
//!
//! Why: if a node was removed while it was away, or its directory was replaced, all others refuse it, and the metadata
//! that would say so no longer reaches it. It would wait forever and look alive.

use std::sync::Arc;
use std::time::Duration;

use highwater_metadata::{MetadataImage, NodeState};
use highwater_proto::internal::v1::control_request::Kind as Ask;
use highwater_proto::internal::v1::control_response::Kind as Answer;
use highwater_proto::internal::v1::error::Reason;
use highwater_proto::internal::v1::{ControlRequest, ControlResponse, WhoAreYou};
use highwater_types::NodeId;
use tokio::sync::watch;

use super::supervise::{Failures, NodeFailure};
use crate::peer::{PeerError, Peers, Refusal};

/// The pause between two checks.
const PAUSE: Duration = Duration::from_secs(1);

/// The number of consecutive checks that have to agree. A restarted node may know this one only a moment later.
const CHECKS: u32 = 3;

/// Checks until `stop`. Ends the node when it was removed, or other nodes refuse it and no reachable one accepts it.
pub(super) async fn watch(
    own: NodeId,
    images: watch::Receiver<Arc<MetadataImage>>,
    peers: Peers,
    failures: Failures,
    stop: impl Future<Output = ()>,
) {
    tokio::pin!(stop);
    let mut refusals = 0;
    loop {
        let check = async {
            tokio::time::sleep(PAUSE).await;
            // Nodes that a recovery has given up together still accept each other, or have no image yet.
            if let Some(node) = peers.witness_of_removal() {
                return Some(format!("node {node} refused this node: {}", Refusal::Removed { node: own }));
            }
            let others: Vec<NodeId> =
                images.borrow().nodes().map(|node| node.node).filter(|node| *node != own).collect();
            refusal(&peers, others).await
        };
        let refusal = tokio::select! {
            () = &mut stop => return,
            refusal = check => refusal,
        };
        refusals = if refusal.is_some() { refusals + 1 } else { 0 };
        if let Some(reason) = refusal.filter(|_| refusals >= CHECKS) {
            // The others remove a node that has no replicas left before they can tell it.
            let is_leaving = images.borrow().member(own).is_some_and(|me| me.state == NodeState::Decommissioning);
            failures.report(if is_leaving {
                NodeFailure::Removed { node: own }
            } else {
                NodeFailure::Refused { reason }
            });
            return stop.await;
        }
    }
}

/// Returns the message of a node that refuses this one, unless another one accepts it.
async fn refusal(peers: &Peers, others: Vec<NodeId>) -> Option<String> {
    let mut message = None;
    for node in others {
        let refused = match peers.ask(node, ControlRequest { kind: Some(Ask::WhoAreYou(WhoAreYou::default())) }).await {
            Ok(ControlResponse { kind: Some(Answer::Error(error)) }) if error.reason() == Reason::Refused => {
                error.message
            }
            Ok(_) => return None,
            Err(PeerError::Refused { refusal: Refusal::Theirs { words }, .. }) => words,
            Err(error) => {
                tracing::trace!(%node, %error, "cannot be reached");
                continue;
            }
        };
        message = Some(format!("node {node} refused this node: {refused}"));
    }
    message
}
