//! Transfers the leadership of a Raft group to another replica, while writes wait.
//!
//! Never: sends the request to a replica that lags. Once openraft's leader has sent it, it accepts no more writes, and
//! the target ignores it unless it has the whole log. So writes are held back first, then the target receives the rest
//! of the log, and only then the request is sent. That takes about one round trip. If it fails, this replica serves
//! writes again.

use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_types::{LogIndex, NodeId};
use openraft::async_runtime::watch::WatchReceiver;

use super::replica::Replica;
use super::types::Raft;

/// The number of entries that the target may lack when the leader begins to hold back writes.
const LAG_MAX: u64 = 16 * 1024;

/// The time that writes are held back until the target has the whole log.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(500);

/// The time in which the target has to win its election after the request.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(3);

/// An error of [`Replica::transfer_leader`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransferError {
    /// This replica does not lead the Raft group, so it cannot transfer the leadership.
    #[error("this node does not lead the group")]
    NotLeader {
        /// The current leader, if known.
        leader: Option<NodeId>,
    },
    /// The target has no vote.
    #[error("node {to} is not a voter of the group")]
    NotAVoter {
        /// The target.
        to: NodeId,
    },
    #[error("a leadership transfer is already in progress")]
    InProgress,
    /// The target lacks too many entries.
    #[error("node {to} lags behind (it has {}); it has to catch up first", at(*matched))]
    Lagging {
        /// The target.
        to: NodeId,
        /// The last entry that it is known to have.
        matched: Option<LogIndex>,
    },
    /// The target did not become the leader in time.
    #[error("node {to} did not take over the leadership within {} s", ELECTION_TIMEOUT.as_secs())]
    TimedOut {
        /// The target.
        to: NodeId,
    },
    #[error("the replica has stopped")]
    Stopped,
}

fn at(matched: Option<LogIndex>) -> String {
    matched.map_or_else(|| "answered nothing yet".to_owned(), |index| format!("entry {index}"))
}

impl Replica {
    /// Hands the leadership to `to`, and returns when another replica leads. Writes wait meanwhile.
    ///
    /// # Errors
    /// [`TransferError`]. If the transfer was refused or the target did not catch up, this replica continues to lead.
    pub fn transfer_leader(&self, to: NodeId) -> BoxFuture<'_, Result<(), TransferError>> {
        Box::pin(async move {
            let led = *self.leadership().borrow();
            if !led.is_leader {
                return Err(TransferError::NotLeader { leader: led.leader });
            }
            if to == self.node() {
                return Ok(());
            }
            let status = self.status();
            if !status.members.voters.contains(&to) {
                return Err(TransferError::NotAVoter { to });
            }
            let progress = status.peers.iter().find(|peer| peer.node == to);
            let lag = progress.and_then(|peer| status.lag_of(peer));
            if lag.is_none_or(|lag| lag > LAG_MAX) {
                return Err(TransferError::Lagging { to, matched: progress.and_then(|peer| peer.matched) });
            }
            let _pause = self.pause_writes().ok_or(TransferError::InProgress)?;
            let core = self.leading_core().await.map_err(|_| TransferError::Stopped)?;
            self.wait_until_complete(&core, to).await?;
            core.trigger().transfer_leader(to.get()).await.map_err(|_| TransferError::Stopped)?;
            let mut leadership = self.leadership();
            // A leader that has removed itself from the members never hears of its successor.
            let is_removed = !status.members.all().contains(&self.node());
            let gone = leadership
                .wait_for(|now| if is_removed { !now.is_leader } else { now.term > led.term && now.leader.is_some() });
            match tokio::time::timeout(ELECTION_TIMEOUT, gone).await {
                Ok(Ok(_)) => Ok(()),
                Ok(Err(_)) => Err(TransferError::Stopped),
                Err(_) => Err(TransferError::TimedOut { to }),
            }
        })
    }

    /// Waits until `to` has every entry of this log. Only entries that were already on their way are still added
    /// meanwhile.
    async fn wait_until_complete(&self, core: &Raft, to: NodeId) -> Result<(), TransferError> {
        let mut metrics = core.metrics();
        let mut matched = None;
        let wait = async {
            loop {
                let progress = self.progress_of(to).ok_or(TransferError::NotLeader { leader: None })?;
                matched = progress.matched;
                if matched >= Some(progress.end) {
                    return Ok(());
                }
                metrics.changed().await.map_err(|_| TransferError::Stopped)?;
            }
        };
        match tokio::time::timeout(CATCH_UP_TIMEOUT, wait).await {
            Ok(done) => done,
            Err(_) => Err(TransferError::Lagging { to, matched }),
        }
    }
}
