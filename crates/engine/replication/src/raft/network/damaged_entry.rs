//! Replication at an entry that is damaged in the leader's log (`docs/adr/052`).
//!
//! The entry cannot be sent, so the replica is asked whether it has it. If it does not, it waits there until the entry
//! is repaired or deleted, while the leader continues with the other replicas.

use highwater_types::EntryId;
use openraft::raft::AppendEntriesRequest;

use super::client::{APPEND_TIMEOUT, Appended, ReplicaClient};
use crate::raft::damage::{REPAIR_PAUSE, REPAIR_PAUSES_MAX};
use crate::raft::types::{LogId, TypeConfig, entry_id};

impl ReplicaClient {
    /// Asks the replica whether it has the entry that `request` should have carried.
    pub(super) async fn ask_for_damaged(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        entry: LogId,
    ) -> Appended {
        let question = AppendEntriesRequest { prev_log_id: Some(entry), entries: Vec::new(), ..request };
        let answer = self.heartbeat(question, APPEND_TIMEOUT).await?;
        if answer.is_ok() {
            self.uncommitted_pauses = 0;
        } else {
            self.give_up_unless_committed(entry_id(&entry)).await;
            // openraft does not back off after a conflict.
            tokio::time::sleep(REPAIR_PAUSE).await;
        }
        Ok(answer)
    }

    /// Only committed entries are repaired, so a leader that cannot commit this one makes way for another leader.
    async fn give_up_unless_committed(&mut self, entry: EntryId) {
        let Some(group) = self.own_group() else { return };
        // The requests of a leader name no commit from before its start.
        let is_committed = group.view.read(|view| view.committed.max(view.applied) >= Some(entry));
        self.uncommitted_pauses = if is_committed { 0 } else { self.uncommitted_pauses + 1 };
        if self.uncommitted_pauses == REPAIR_PAUSES_MAX {
            group.damage.abandon_log(&format!("entry {} is damaged, and cannot be committed", entry.index)).await;
        }
    }
}
