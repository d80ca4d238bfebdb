//! Replication at an entry that is damaged in the leader's log (`docs/adr/052`).
//!
//! The entry cannot be sent, so the replica is asked whether it has it. If it does not, it waits there until the entry
//! is repaired or deleted, while the leader continues with the other replicas.

use openraft::raft::AppendEntriesRequest;

use super::client::{APPEND_TIMEOUT, Appended, ReplicaClient};
use crate::raft::damage::{REPAIR_PAUSE, REPAIR_PAUSES_MAX};
use crate::raft::types::{LogId, TypeConfig};

impl ReplicaClient {
    /// Asks the replica whether it has the entry that `request` should have carried.
    pub(super) async fn ask_for_damaged(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        entry: LogId,
    ) -> Appended {
        let is_committed = Some(entry) <= request.leader_commit;
        let question = AppendEntriesRequest { prev_log_id: Some(entry), entries: Vec::new(), ..request };
        let answer = self.heartbeat(question, APPEND_TIMEOUT).await?;
        self.uncommitted_pauses = if answer.is_ok() || is_committed { 0 } else { self.uncommitted_pauses + 1 };
        // Only committed entries are repaired, and the other replicas can elect a leader that has a sound log.
        if self.uncommitted_pauses == REPAIR_PAUSES_MAX
            && let Some(damage) = self.damage_handler()
        {
            damage.abandon_log(&format!("entry {} is damaged, and cannot be committed", entry.index)).await;
        }
        if answer.is_err() {
            // openraft does not back off after a conflict.
            tokio::time::sleep(REPAIR_PAUSE).await;
        }
        Ok(answer)
    }
}
