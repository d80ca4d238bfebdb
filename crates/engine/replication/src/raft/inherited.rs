//! Lets the resumed core of a leader continue its term (`docs/adr/025`).
//!
//! openraft lets a core lead only in a term of which its log has no entry, because a leader that has crashed may have
//! lost entries that it had sent. A resumed core has lost nothing, and a new term would end the leases of all queues. So
//! this core sees the earlier entries of its term as those of a previous leader.
//!
//! Invariant: every entry ID that reaches a core is marked here, or the core would take one entry for two different
//! ones. IDs reach it through [`CoreStore`](super::core_store::CoreStore), its state machine,
//! [`CoreHandle`](super::core_handle::CoreHandle), and the hints of its network. On the way out,
//! [`entry_id`](super::types::entry_id) drops the mark.

use highwater_types::EntryId;

use super::leader_id::TermPart;
use super::types::{LogId, RaftEntry, Snapshot, StoredMembership};

/// The entries of its own term that a core found in the log. By default there are none.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Inherited {
    last: Option<EntryId>,
}

impl Inherited {
    /// The entries of the term of `last`, up to and including it.
    pub(super) const fn through(last: EntryId) -> Self {
        Self { last: Some(last) }
    }

    /// Returns the ID by which the core knows an entry.
    pub(super) fn mark(self, mut id: LogId) -> LogId {
        if self.last.is_some_and(|last| id.leader_id.term == last.term.get() && id.index <= last.index.get()) {
            id.leader_id.part = TermPart::Inherited;
        }
        id
    }

    pub(super) fn mark_optional(self, id: Option<LogId>) -> Option<LogId> {
        id.map(|id| self.mark(id))
    }

    pub(super) fn mark_entry(self, mut entry: RaftEntry) -> RaftEntry {
        entry.log_id = self.mark(entry.log_id);
        entry
    }

    pub(super) fn mark_entries(self, entries: Vec<RaftEntry>) -> Vec<RaftEntry> {
        entries.into_iter().map(|entry| self.mark_entry(entry)).collect()
    }

    pub(super) fn mark_members(self, members: &StoredMembership) -> StoredMembership {
        StoredMembership::new(self.mark_optional(*members.log_id()), members.membership().clone())
    }

    pub(super) fn mark_snapshot(self, mut snapshot: Snapshot) -> Snapshot {
        snapshot.meta.last_log_id = self.mark_optional(snapshot.meta.last_log_id);
        snapshot.meta.last_membership = self.mark_members(&snapshot.meta.last_membership);
        snapshot
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::leader_id::EntryTerm;
    use crate::raft::types::{entry_id, log_id};

    #[test]
    fn marks_keep_the_identity_and_the_order_of_all_entries() {
        let inherited = Inherited::through(EntryId::new(2, 3));
        let ids: Vec<EntryId> = (1..=3).flat_map(|term| (0..6).map(move |index| EntryId::new(term, index))).collect();
        let marked: Vec<LogId> = ids.iter().map(|id| inherited.mark(log_id(*id))).collect();
        assert!(marked.is_sorted_by(|earlier, later| earlier < later));
        assert_eq!(marked.iter().map(entry_id).collect::<Vec<_>>(), ids);
    }

    #[test]
    fn the_term_of_the_core_begins_after_the_inherited_entries() {
        let inherited = Inherited::through(EntryId::new(2, 3));
        assert!(inherited.mark(log_id(EntryId::new(2, 3))).leader_id < EntryTerm::from(2));
        assert_eq!(inherited.mark(log_id(EntryId::new(2, 4))).leader_id, EntryTerm::from(2));
    }
}
