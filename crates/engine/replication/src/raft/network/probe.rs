//! Shortens the search of a new leader for the entry up to which another replica has the same log.
//!
//! openraft searches from the middle of the log. Each of its probes takes a round trip and carries old entries, and
//! nothing is committed before the last one is answered. But a vote names the last entry of the voter, so the leader
//! knows the answers to most probes.
//!
//! Invariant: an answer that is given here confirms only the entry before the probe's own. openraft would take anything
//! more as a sign of life from the replica, and serve reads on the strength of it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use highwater_types::NodeId;
use openraft::raft::{AppendEntriesRequest, VoteRequest, VoteResponse};

use crate::raft::types::{LogId, TypeConfig};
use crate::sync::lock;

/// For each replica that voted for this one or has followed it: the term, and the last entry that both had. Clones
/// share state.
#[derive(Clone, Debug, Default)]
pub(super) struct VotersLogs(Arc<Mutex<BTreeMap<NodeId, (u64, LogId)>>>);

impl VotersLogs {
    pub(super) fn replace(&self, logs: BTreeMap<NodeId, (u64, LogId)>) {
        *lock(&self.0) = logs;
    }
}

/// The search in the log of one replica.
#[derive(Debug)]
pub(super) struct Search {
    voters: VotersLogs,
    replica: NodeId,
    /// The highest entry that was taken for granted. A search that comes back to it is left alone, because the replica
    /// may have lost entries since it voted, and only the whole probe gives them back.
    assumed: Option<LogId>,
}

impl Search {
    pub(super) const fn new(voters: VotersLogs, replica: NodeId) -> Self {
        Self { voters, replica, assumed: None }
    }

    /// Notes what the replica's answer to a candidate says about its log.
    pub(super) fn note_vote(&self, request: &VoteRequest<TypeConfig>, response: &VoteResponse<TypeConfig>) {
        // One leader wrote both entries, so both logs have the earlier one, and everything before it.
        if let (Some(own), Some(voters)) = (request.last_log_id, response.last_log_id)
            && own.leader_id == voters.leader_id
            && response.vote_granted
        {
            lock(&self.voters.0).insert(self.replica, (request.vote.leader_id.term, own.min(voters)));
        }
    }

    /// Returns the answer to a probe that need not be sent. Removes the entries from one that has to be sent, if the
    /// replica has them all.
    pub(super) fn shorten(&mut self, probe: &mut AppendEntriesRequest<TypeConfig>) -> Option<LogId> {
        let (term, common) = *lock(&self.voters.0).get(&self.replica)?;
        let last = probe.entries.last()?.log_id;
        if term != probe.vote.leader_id.term || last.index > common.index || Some(last) <= self.assumed {
            return None;
        }
        if probe.prev_log_id > self.assumed {
            self.assumed = probe.prev_log_id;
            return self.assumed;
        }
        probe.entries.clear();
        (probe.prev_log_id, self.assumed) = (Some(last), Some(last));
        None
    }
}

#[cfg(test)]
mod tests {
    use highwater_types::EntryId;
    use openraft::EntryPayload;
    use openraft::entry::RaftEntry as _;

    use super::*;
    use crate::raft::types::{RaftEntry, Vote, log_id};

    fn id(term: u64, index: u64) -> LogId {
        log_id(EntryId::new(term, index))
    }

    /// Returns the search of a candidate of term 5 whose log ends with entry 100 of term 3.
    fn after_vote(voters_last: LogId, is_granted: bool) -> Search {
        let (search, vote) = (Search::new(VotersLogs::default(), NodeId::new(2)), Vote::new(5, 1));
        let response = VoteResponse::new(vote, Some(voters_last), is_granted);
        search.note_vote(&VoteRequest::new(vote, Some(id(3, 100))), &response);
        search
    }

    /// Returns the answer to a probe of 8 entries after `previous`, and what is left of the probe.
    fn probe(search: &mut Search, term: u64, previous: u64) -> (Option<LogId>, Option<LogId>, usize) {
        let entries = (previous + 1..=previous + 8).map(|index| RaftEntry::new(id(3, index), EntryPayload::Blank));
        let (vote, prev_log_id) = (Vote::new_committed(term, 1), Some(id(3, previous)));
        let mut probe = AppendEntriesRequest { vote, prev_log_id, entries: entries.collect(), leader_commit: None };
        (search.shorten(&mut probe), probe.prev_log_id, probe.entries.len())
    }

    #[test]
    fn a_probe_within_both_logs_is_answered_then_sent_without_entries_and_then_sent_whole() {
        let mut search = after_vote(id(3, 90), true);
        assert_eq!(probe(&mut search, 5, 82).0, Some(id(3, 82)));
        assert_eq!(probe(&mut search, 5, 82), (None, Some(id(3, 90)), 0));
        assert_eq!(probe(&mut search, 5, 82), (None, Some(id(3, 82)), 8));
        assert_eq!(probe(&mut search, 5, 40), (None, Some(id(3, 40)), 8));
    }

    #[test]
    fn every_other_probe_is_sent_as_it_is() {
        for (voters_last, is_granted, term) in
            [(id(3, 57), true, 5), (id(2, 90), true, 5), (id(3, 90), false, 5), (id(3, 90), true, 6)]
        {
            assert_eq!(probe(&mut after_vote(voters_last, is_granted), term, 50), (None, Some(id(3, 50)), 8));
        }
    }
}
