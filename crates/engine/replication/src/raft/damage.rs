//! Stops a replica whose log cannot be trusted. The next start sets the log aside and copies it from the other
//! replicas.
//!
//! Two events lead to this: a reader finds damage, or a leader lacks entries that were committed here. The second one
//! happens only after a whole cluster was restored from backups of different times, or went on without this replica
//! after a power loss.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_storage::log::RepairState;
use highwater_storage::{Entry, EntryKind, Log, ReadError};
use highwater_types::{EntryId, LogIndex, Offset};
use openraft::EntryPayload;
use openraft::entry::RaftEntry as _;
use tokio::sync::watch;

use super::replica::Replica;
use super::supervisor::ReplicaFailure;
use super::types::{Command, LogId, RaftEntry, log_id};
use crate::runtime::blocking;

/// Where replication cannot do without a repair, it waits for 8 s, which is less than a shutdown waits for its task.
pub(super) const REPAIR_PAUSE: Duration = Duration::from_millis(100);
pub(super) const REPAIR_PAUSES_MAX: u32 = 80;

/// Returns what a read for replication gives openraft for a damaged entry, because an error would stop the Raft group.
/// It is never sent, and no replica would accept it: it is a batch without a header.
pub(super) fn placeholder(id: EntryId) -> RaftEntry {
    let entry = Entry { id, kind: EntryKind::Data, base_offset: Offset::ZERO, record_count: 0, payload: Bytes::new() };
    RaftEntry::new(log_id(id), EntryPayload::Normal(Command::Stored(entry)))
}

/// Returns the ID of the damaged entry if a read has returned its [`placeholder`], which is then its only entry.
pub(super) fn placeholder_in(entries: &[RaftEntry]) -> Option<LogId> {
    let entry = entries.first()?;
    let EntryPayload::Normal(Command::Stored(first)) = &entry.payload else { return None };
    (first.kind == EntryKind::Data && first.payload.is_empty()).then_some(entry.log_id)
}

/// Gives the node time to repair an entry if the damage also hides its term, so that it can have no placeholder.
pub(super) async fn await_id(log: &Log, index: LogIndex) {
    for _ in 0..REPAIR_PAUSES_MAX {
        let Err(ReadError::Corrupt(damage)) = log.id_at(index) else { return };
        if log.note_damage(&damage) != Some(RepairState::Due) {
            return;
        }
        tokio::time::sleep(REPAIR_PAUSE).await;
    }
}

/// Stops a replica because of its log. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub(super) struct DamageHandler {
    group: String,
    log: Log,
    failure: watch::Sender<Option<ReplicaFailure>>,
}

impl DamageHandler {
    pub(super) fn new(group: String, log: Log, failure: watch::Sender<Option<ReplicaFailure>>) -> Self {
        Self { group, log, failure }
    }

    /// Marks the log as damaged and stops the replica. Its next start begins with an empty log.
    pub(super) async fn abandon_log(&self, reason: &str) {
        let (log, damage) = (self.log.clone(), reason.to_owned());
        let marked = blocking(move || log.mark_damaged(&damage)).await;
        tracing::error!(group = self.group, what = reason, ?marked, "the log cannot be trusted; the replica stops");
        let reason = format!("{reason}; the next start copies the log from the other replicas");
        self.failure.send_replace(Some(ReplicaFailure { group: self.group.clone(), reason }));
    }
}

/// Returns whether `leader_log`, a part of the leader's log in order, conflicts with the entries committed here.
///
/// openraft takes for granted that it does not: it would keep its own entries and acknowledge the leader's. All entries
/// are compared, because the first ones may be from before the backups were made.
pub(super) fn contradicts(leader_log: impl IntoIterator<Item = EntryId>, committed: EntryId) -> bool {
    // Terms never decrease along a log.
    leader_log.into_iter().take_while(|id| id.index <= committed.index).any(|id| id.term > committed.term)
}

impl Replica {
    /// Returns whether no other node is certain to have a copy of the log. A learner may have nothing yet.
    pub fn is_only_voter(&self) -> bool {
        self.members().all_voters().iter().all(|voter| *voter == self.node())
    }

    /// Reports damage that a reader found in the log. If other voters have the same entries, the replica stops. The
    /// only voter of a Raft group continues with what is readable.
    pub fn report_damage<'a>(&'a self, damage: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if !self.is_only_voter() {
                self.raft_group().damage.abandon_log(damage).await;
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_contradicts_if_any_entry_up_to_the_committed_one_is_of_a_later_term() {
        let contradicts = |ids: &[(u64, u64)]| {
            contradicts(ids.iter().map(|(term, index)| EntryId::new(*term, *index)), EntryId::new(3, 20))
        };
        assert!(contradicts(&[(9, 20)]));
        assert!(contradicts(&[(2, 17), (3, 18), (9, 19), (9, 20), (9, 21)]), "it begins with entries of both logs");
        assert!(!contradicts(&[(2, 17), (3, 18), (3, 19), (3, 20), (9, 21)]), "a new leader continues the same log");
        assert!(!contradicts(&[(9, 21)]) && !contradicts(&[]));
    }
}
