//! Requests copies of damaged entries from other replicas, and answers their requests.

use bytes::Bytes;
use highwater_proto::internal::v1::control_request::Kind as Ask;
use highwater_proto::internal::v1::control_response::Kind as Answer;
use highwater_proto::internal::v1::{ControlRequest, CopyEntries, EntriesCopied};
use highwater_storage::LogKey;
use highwater_types::LogIndex;

use super::repair::Obstacle;
use super::{Logs, Scrub, others};
use crate::raft::Replica;
use crate::runtime::blocking;

/// Answers share their lane with those to heartbeats, so they are small.
const COPY_BYTES: usize = 256 << 10;

/// Returns the last entry that is the same in the logs of all replicas that have it.
pub(super) fn settled(replica: &Replica) -> Option<LogIndex> {
    let status = replica.status();
    // After a power loss, the others may have continued without entries that were committed here.
    status.committed_index.min(status.applied_index).filter(|_| !status.is_recovering)
}

impl Logs {
    /// Answers another node; `None` if this one has nothing to offer.
    pub(crate) async fn copy(&self, request: CopyEntries) -> Option<EntriesCopied> {
        let replica = self.replica(LogKey::from_bytes(request.key[..].try_into().ok()?))?;
        let (log, from, through) = (replica.log().clone(), LogIndex::new(request.from_index), settled(&replica)?);
        let is_purged =
            log.state().purged.is_some_and(|purged| from <= purged.index) && log.damaged_segments().is_empty();
        let frames = blocking(move || log.copy_entries(from, through, COPY_BYTES)).await.ok()?.ok()?;
        Some(EntriesCopied { frames, is_purged })
    }
}

impl Scrub {
    /// Returns a copy of an entry, and of some that follow it, from the first replica that has one.
    pub(super) async fn fetch(&self, replica: &Replica, index: LogIndex) -> Result<Bytes, Obstacle> {
        let key = Bytes::copy_from_slice(&replica.log().key().to_bytes());
        let request = ControlRequest { kind: Some(Ask::CopyEntries(CopyEntries { key, from_index: index.get() })) };
        let (nodes, mut purged) = (others(replica), 0);
        for node in nodes.clone() {
            if self.peers.is_connected(node)
                && let Ok(answer) = self.peers.ask(node, request.clone()).await
                && let Some(Answer::EntriesCopied(copied)) = answer.kind
            {
                if !copied.frames.is_empty() {
                    return Ok(copied.frames);
                }
                purged += usize::from(copied.is_purged);
            }
        }
        Err(match nodes.len() {
            0 => Obstacle::OnlyCopy(index),
            all if all == purged => Obstacle::Purged(index),
            _ => Obstacle::NoCopy(index, nodes),
        })
    }
}
