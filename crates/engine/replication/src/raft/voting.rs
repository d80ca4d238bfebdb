//! The permission to take part in elections, for all replicas of this node together.
//!
//! Why: a node that starts does not know by itself whether its data directory is the newest one that it had. With the
//! votes of an older copy, a leader could be elected that lacks acknowledged entries. The code that starts the node
//! decides when it may vote.

use std::sync::Arc;

use highwater_storage::Log;
use highwater_types::NodeId;
use tokio::sync::watch;

use super::seed::first_entry;
use super::types::Vote;

/// Returns whether a vote begins the campaign of a node that has always been the only member. It need not be saved: no
/// other node hears of it, and the same vote is saved as won before the first entry of its term is written.
pub(super) fn is_unopposed(vote: &Vote, node: NodeId, log: &Log) -> bool {
    !vote.committed && vote.leader_id.voted_for == node.get() && log.membership() == Some(first_entry(&[node]))
}

/// A node's permission to vote. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub struct Voting(Arc<watch::Sender<bool>>);

impl Default for Voting {
    /// Allows voting.
    fn default() -> Self {
        Self(Arc::new(watch::Sender::new(true)))
    }
}

impl Voting {
    /// Creates a permission that is not given before [`Voting::allow`].
    pub fn not_yet() -> Self {
        Self(Arc::new(watch::Sender::new(false)))
    }

    /// Allows the replicas to vote from now on.
    pub fn allow(&self) {
        self.0.send_replace(true);
    }

    /// Forbids the replicas to vote from now on.
    pub fn forbid(&self) {
        self.0.send_replace(false);
    }

    /// Returns whether the replicas may vote.
    pub fn is_allowed(&self) -> bool {
        *self.0.borrow()
    }

    /// Waits until the replicas may vote.
    pub(super) async fn until_allowed(&self) {
        // `self` holds the sender, so the channel cannot close.
        let _ = self.0.subscribe().wait_for(|is_allowed| *is_allowed).await;
    }
}
