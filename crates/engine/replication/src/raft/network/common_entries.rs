//! Shortens the search of a leader for the entry up to which another replica has the same log.
//!
//! openraft first tries the end of the log. After a conflict it searches from the middle, unless the answer has a hint.
//! Each probe takes a round trip and carries old entries, and nothing is committed before the last one is answered.
//! Answers carry no hints between nodes, but a vote names the last entry of the voter, so the leader adds the hint itself.
//!
//! Never: acknowledges an entry. A wrong hint only costs a probe.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use highwater_types::{EntryId, NodeId};
use openraft::raft::{VoteRequest, VoteResponse};

use crate::raft::types::{TypeConfig, entry_id};
use crate::sync::lock;

/// For each replica that voted for this one or has followed it, the last entry that both had. Clones share state.
#[derive(Clone, Debug, Default)]
pub(super) struct CommonEntries(Arc<Mutex<BTreeMap<NodeId, EntryId>>>);

impl CommonEntries {
    pub(super) fn replace(&self, entries: BTreeMap<NodeId, EntryId>) {
        *lock(&self.0) = entries;
    }

    /// Notes what the answer of a voter says about its log.
    pub(super) fn note_vote(
        &self,
        voter: NodeId,
        request: &VoteRequest<TypeConfig>,
        response: &VoteResponse<TypeConfig>,
    ) {
        // One leader wrote both entries, so both logs have the earlier one, and everything before it.
        if let Some(own) = request.last_log_id.as_ref().map(entry_id)
            && let Some(voters) = response.last_log_id.as_ref().map(entry_id)
            && own.term == voters.term
            && response.vote_granted
        {
            lock(&self.0).insert(voter, own.min(voters));
        }
    }

    /// Returns the entry for the first answer of a replica. After that, the core knows better.
    pub(super) fn take(&self, replica: NodeId) -> Option<EntryId> {
        lock(&self.0).remove(&replica)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::{Vote, log_id};

    const VOTER: NodeId = NodeId::new(2);

    /// Returns what a candidate knows whose log ends with entry 100 of term 3.
    fn after_vote(voters_last: EntryId, is_granted: bool) -> CommonEntries {
        let vote = Vote::new(5, 1);
        let request = VoteRequest::new(vote, Some(log_id(EntryId::new(3, 100))));
        let common = CommonEntries::default();
        common.note_vote(VOTER, &request, &VoteResponse::new(vote, Some(log_id(voters_last)), is_granted));
        common
    }

    #[test]
    fn the_last_entry_of_a_voter_is_a_hint_once() {
        let common = after_vote(EntryId::new(3, 90), true);
        assert_eq!(common.take(VOTER), Some(EntryId::new(3, 90)));
        assert_eq!(common.take(VOTER), None);
    }

    #[test]
    fn a_refusal_or_an_entry_of_another_term_is_no_hint() {
        assert_eq!(after_vote(EntryId::new(3, 90), false).take(VOTER), None);
        assert_eq!(after_vote(EntryId::new(2, 90), true).take(VOTER), None);
    }
}
