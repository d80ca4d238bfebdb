//! A read barrier that no deposed leader can pass: a majority has to confirm that this replica still leads its Raft
//! group.
//!
//! Never: trusts a lease. A process that was paused wakes up with a lease that still looks valid. Only heartbeats sent
//! after the read request prove the leadership.

use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_types::{NodeId, Offset};
use openraft::ReadPolicy;
use openraft::errors::{LinearizableReadError, RaftError};

use super::inbox::Input;
use super::replica::Replica;
use super::types::Raft;

/// A new leader also waits for the commit of its first entry. That never comes while the replicas that answer it cannot
/// take the entries before that one.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// An error of [`Replica::read_barrier`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadBarrierError {
    /// This replica does not lead the Raft group.
    #[error("this node does not lead the group")]
    NotLeader {
        /// The current leader, if known.
        leader: Option<NodeId>,
    },
    /// A majority did not confirm the leadership in time.
    #[error("a majority of the replicas did not answer in time, so this node may no longer be the leader")]
    NoQuorum,
    #[error("the replica has stopped")]
    Stopped,
}

impl Replica {
    /// Returns a high watermark that is at least as new as this call: every record that was acknowledged before the
    /// call lies below it. Costs one round of heartbeats, which concurrent callers share, and nothing in a Raft group
    /// with one replica.
    ///
    /// # Errors
    /// [`ReadBarrierError`], after the length of a leader's lease, or after some seconds if it cannot commit.
    pub fn read_barrier(&self) -> BoxFuture<'_, Result<Offset, ReadBarrierError>> {
        Box::pin(async move {
            self.raft_group().inbox.ask(Input::Read).await.map_err(|_| ReadBarrierError::Stopped)??;
            // Everything that was acknowledged is applied here by now, and the high watermark has moved with it.
            Ok(*self.committed().borrow())
        })
    }
}

/// Has a majority confirm the leadership of a core, which also renews its lease.
pub(super) async fn of_core(raft: &Raft) -> Result<(), ReadBarrierError> {
    let confirmed = tokio::time::timeout(COMMIT_TIMEOUT, raft.ensure_linearizable(ReadPolicy::ReadIndex)).await;
    match confirmed.map_err(|_| ReadBarrierError::NoQuorum)? {
        Ok(_) => Ok(()),
        Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
            let leader = forward.leader_id.filter(|leader| leader != raft.node_id()).map(NodeId::new);
            Err(ReadBarrierError::NotLeader { leader })
        }
        Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => Err(ReadBarrierError::NoQuorum),
        Err(RaftError::Fatal(_)) => Err(ReadBarrierError::Stopped),
    }
}
