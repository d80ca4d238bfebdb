//! Gives a follower the state that includes joined entries, from which it cannot compute the state itself.
//!
//! Invariant: a log holds a run of joined entries only if the checkpoint beside it includes the run. A replica that
//! compacts writes a checkpoint first. A follower refuses a run that its checkpoint does not include; the leader then
//! sends the state of its own checkpoint, and the run again.
//!
//! Unlike a snapshot, this leaves the follower's log as it is. The state is ahead of the log until the follower has
//! caught up, and the entries that it includes are not applied again.

use bytes::Bytes;
use highwater_storage::Log;
use highwater_types::{EntryId, NodeId};
use openraft::raft::SnapshotResponse;

use super::raft_group::RaftGroup;
use super::types::{RaftEntry, Snapshot, SnapshotMeta, StoredMembership, entry_id, log_id};
use super::wire::{Reply, SnapshotPart};
use super::{checkpoint, codec, joined};
use crate::planted::{Bug, is_planted};

/// Reads the state of a log's checkpoint, with the newest entry that it includes. Blocks. The error is a text.
pub(super) fn saved_state(log: &Log) -> Result<Snapshot, String> {
    let bytes = log.read_checkpoint().map_err(|error| error.to_string())?;
    let bytes = bytes.ok_or_else(|| format!("{} is missing", log.checkpoint_path().display()))?;
    let checkpoint = codec::decode_checkpoint(bytes).map_err(|error| error.to_string())?;
    let meta = SnapshotMeta { last_log_id: checkpoint.seen.map(log_id), last_membership: StoredMembership::default() };
    Ok(Snapshot { meta, snapshot: checkpoint.state.into() })
}

impl RaftGroup {
    /// Returns whether these entries would add a run to the log that the checkpoint does not include.
    pub(super) fn lacks_state_for(&self, entries: &[RaftEntry]) -> bool {
        let end_of_run =
            |entry: &RaftEntry| Some(EntryId { index: joined::run_of(entry)?.last, ..entry_id(&entry.log_id) });
        let Some(last) = entries.iter().rev().find_map(end_of_run) else { return false };
        // Only committed entries are joined, so the log keeps those of them that it has as they were written.
        Some(last) > self.saved.get()
            && !checkpoint::holds(&self.log, last).unwrap_or(false)
            && !is_planted(Bug::JoinedWithoutState)
    }

    /// Takes a part of the leader's state. The answer to the last part waits until the state is durable.
    pub(super) async fn take_state_part(&self, from: NodeId, part: SnapshotPart) -> Result<Reply, String> {
        let Some(state) = self.state.add(from, &part)? else { return Ok(Reply::SnapshotPart) };
        let core = self.inbox.core().await?;
        let vote = core.with_raft_state(|state| *state.vote_ref()).await.map_err(|fatal| fatal.to_string())?;
        // After a power loss, the Raft group may have gone on without entries that a former leader has applied.
        let is_current = part.vote.leader_id.term >= vote.leader_id.term;
        if let Some(seen) = part.meta.last_log_id.as_ref().map(entry_id).filter(|_| is_current) {
            self.check_history(from, [seen]).await?;
            self.adopt(seen, state).await?;
        }
        Ok(Reply::Snapshot(SnapshotResponse::new(vote)))
    }

    async fn adopt(&self, seen: EntryId, state: Bytes) -> Result<(), String> {
        let adopted =
            self.inbox.with_machine(move |machine| machine.adopt(seen, &state).map(|()| machine.checkpoint()));
        let written = adopted.await?.map_err(|error| error.to_string())?;
        written.await.map_err(|error| error.to_string())
    }
}
