//! Waits until the other nodes have applied the metadata of this one, so that a client can rely on a change at any node.
//!
//! A node that does not answer is awaited until it is fenced, and has been silent for so long that it is down or refuses its
//! clients. In both cases it gets the current metadata before it serves again, and so does a node that was frozen.
//!
//! Bounded: a node that sends heartbeats but applies nothing delays changes once, and then only briefly until it has caught up.
//! It refuses its clients before that first wait ends.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use highwater_proto::internal::v1::control_request::Kind as Ask;
use highwater_proto::internal::v1::control_response::Kind as Answer;
use highwater_proto::internal::v1::{AwaitRevision, RevisionApplied};
use highwater_types::{FeatureLevel, NodeId};
use tokio::time::{sleep, timeout};

use super::ControllerHandle;
use super::forward::revision_of;
use crate::node::ISOLATED_AFTER;

/// The longest wait for a node. It covers the election of a controller, and the silence after which that fences the node.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// The pause between two attempts, and the longest wait for a node that has exceeded [`WAIT_MAX`] before.
const PAUSE: Duration = Duration::from_millis(50);
/// The time after which a node answers with an earlier revision.
const ANSWER_AFTER: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Applied {
    /// What the other nodes are known to have applied.
    by_others: Mutex<BTreeMap<NodeId, Progress>>,
    /// The highest revision that they have waited for at this node.
    awaited_here: AtomicU64,
}

#[derive(Clone, Copy, Debug, Default)]
struct Progress {
    revision: u64,
    is_stuck: bool,
}

impl Applied {
    fn with<T>(&self, node: NodeId, action: impl FnOnce(&mut Progress) -> T) -> T {
        action(self.by_others.lock().unwrap_or_else(PoisonError::into_inner).entry(node).or_default())
    }
}

impl ControllerHandle {
    /// Waits until every node that serves clients has the image that this node has now. Sends nothing if that is known.
    pub fn until_applied_everywhere(&self) -> BoxFuture<'_, ()> {
        let (image, own) = (self.image.borrow(), self.peers.get().and_then(|peers| peers.me().node));
        let is_asked = |node: &NodeId| Some(*node) != own && image.feature_level() >= FeatureLevel::NINE;
        let others = image.nodes().map(|node| node.node).filter(is_asked);
        let all = join_all(others.map(|node| self.until_applied_at(node, revision_of(&image))));
        Box::pin(async move { drop(all.await) })
    }

    async fn until_applied_at(&self, node: NodeId, revision: u64) {
        let known = self.applied.with(node, |known| *known);
        if known.revision >= revision {
            return;
        }
        let out_of_service = async {
            while self.may_serve(node) {
                sleep(PAUSE).await;
            }
        };
        tokio::select! {
            biased;
            () = out_of_service => {}
            () = self.ask_until_applied(node, revision) => {}
            () = sleep(if known.is_stuck { PAUSE } else { WAIT_MAX }) => {
                if !self.applied.with(node, |known| std::mem::replace(&mut known.is_stuck, true)) {
                    tracing::warn!(%node, "a node does not apply new metadata; check its disk");
                }
            }
        }
    }

    /// A node that is cut off serves clients a moment after it is fenced, and again a moment before it is unfenced.
    fn may_serve(&self, node: NodeId) -> bool {
        let is_heard = self.peers.get().and_then(|peers| peers.heard(node)).is_some_and(|ago| ago < ISOLATED_AFTER);
        self.image.borrow().member(node).is_some_and(|member| !member.is_fenced || is_heard)
    }

    async fn ask_until_applied(&self, node: NodeId, revision: u64) {
        loop {
            match self.ask(node, Ask::AwaitRevision(AwaitRevision { revision })).await {
                Ok(Some(Answer::RevisionApplied(applied))) if applied.revision >= revision => {
                    let progress = Progress { revision: applied.revision, is_stuck: false };
                    return self.applied.with(node, |known| *known = progress);
                }
                // The node is starting or has stopped.
                Ok(Some(Answer::Error(_))) => return,
                _ => sleep(PAUSE).await,
            }
        }
    }

    /// Returns the highest revision that another node has waited for at this one.
    pub(crate) fn awaited_revision(&self) -> u64 {
        self.applied.awaited_here.load(Ordering::Relaxed)
    }

    /// Returns whether this node has not applied a revision.
    pub(crate) fn lacks(&self, revision: u64) -> bool {
        revision_of(&self.image.borrow()) < revision
    }

    /// Answers another node when this one has applied a revision.
    pub(crate) async fn answer_await(&self, asked: AwaitRevision) -> Answer {
        self.applied.awaited_here.fetch_max(asked.revision, Ordering::Relaxed);
        let _late = timeout(ANSWER_AFTER, self.wait_for_image(asked.revision)).await;
        Answer::RevisionApplied(RevisionApplied { revision: revision_of(&self.image.borrow()) })
    }
}
