//! A follower in its steady state: it continues its log with the entries of the leader that it already follows.
//!
//! Invariant: a request is acknowledged only after the log has released every entry that the request names.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Context;

use highwater_storage::{NewEntry, OnDurable};
use highwater_types::{EntryId, LogIndex, NodeId};
use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;

use super::Role;
use crate::raft::checkpoint;
use crate::raft::driver::{Driver, End};
use crate::raft::inbox::{AppendReply, Input};
use crate::raft::log_store::to_log_entry;
use crate::raft::read_barrier::ReadBarrierError;
use crate::raft::types::{Command, LogId, RaftEntry, TypeConfig, Vote, entry_id};
use crate::raft::wire::AppendResponse;

pub(super) struct Follower {
    vote: Vote,
    /// The last entry of the log, or of `entries`.
    last: EntryId,
    /// The index of the last entry that the log has released.
    released: Arc<AtomicU64>,
    committed: LogIndex,
    /// The entries of the next write, and the requests that wait for it.
    entries: Vec<NewEntry>,
    replies: Vec<AppendReply>,
}

impl Follower {
    pub(super) fn new(vote: Vote, last: EntryId) -> Self {
        let released = Arc::new(AtomicU64::new(last.index.get()));
        Self { vote, last, released, committed: LogIndex::new(0), entries: Vec::new(), replies: Vec::new() }
    }

    /// Returns whether a request only repeats and continues the log, with entries that mean nothing to Raft.
    fn is_plain(&self, append: &AppendEntriesRequest<TypeConfig>, driver: &Driver) -> bool {
        let is_held = |id: &LogId| {
            let id = entry_id(id);
            id.index <= self.last.index
                && (id.term == self.last.term || checkpoint::holds(driver.store.log(), id).unwrap_or(false))
        };
        let continues = |entry: &RaftEntry| {
            entry_id(&entry.log_id).term == self.last.term
                && matches!(entry.payload, EntryPayload::Blank | EntryPayload::Normal(Command::Stored(_)))
        };
        append.vote == self.vote
            && append.prev_log_id.iter().all(is_held)
            && append.entries.iter().all(|entry| continues(entry) || is_held(&entry.log_id))
    }

    fn accept(&mut self, append: AppendEntriesRequest<TypeConfig>, reply: AppendReply) {
        let named = append.entries.last().map(|entry| entry.log_id).or(append.prev_log_id).map_or(0, |id| id.index);
        for entry in append.entries {
            if entry.log_id.index > self.last.index.get() {
                debug_assert_eq!(entry.log_id.index, self.last.index.next().get(), "the leader has left out an entry");
                self.last = entry_id(&entry.log_id);
                self.entries.push(to_log_entry(entry).0);
            }
        }
        assert!(named <= self.last.index.get(), "entry {named} would be acknowledged, but is not in the log");
        let committed = append.leader_commit.map_or(0, |id| id.index).min(named);
        self.committed = self.committed.max(LogIndex::new(committed));
        if named <= self.released.load(Ordering::Acquire) {
            acknowledge(reply);
        } else {
            self.replies.push(reply);
        }
    }
}

impl Role for Follower {
    fn take(&mut self, input: Input, driver: &mut Driver) -> Option<Input> {
        let leader = Some(NodeId::new(self.vote.leader_id.voted_for));
        match input {
            Input::Append(append, reply) if self.is_plain(&append, driver) => self.accept(append, reply),
            Input::Propose(proposal) => proposal.refuse(leader),
            Input::Read(reply) => {
                // The caller may have stopped waiting.
                let _ = reply.send(Err(ReadBarrierError::NotLeader { leader }));
            }
            Input::Heartbeat | Input::Released(_) => {}
            input => return Some(input),
        }
        None
    }

    fn advance(&mut self, driver: &mut Driver, _: &mut Context<'_>) -> Result<LogIndex, End> {
        if !self.replies.is_empty() {
            let (entries, replies) = (std::mem::take(&mut self.entries), std::mem::take(&mut self.replies));
            let (inbox, released, last) = (driver.inbox.clone(), Arc::clone(&self.released), self.last.index);
            let on_durable: OnDurable = Box::new(move |outcome| match outcome {
                Ok(()) => {
                    released.fetch_max(last.get(), Ordering::AcqRel);
                    replies.into_iter().for_each(acknowledge);
                }
                Err(poisoned) => inbox.notify(Input::Released(Err(poisoned))),
            });
            driver.store.write(&entries, on_durable).map_err(End::failed)?;
            driver.view.update(|view| view.last = Some(last));
        }
        Ok(self.committed)
    }

    fn assert_invariants(&self, driver: &Driver) {
        assert_eq!(driver.store.log().state().last, Some(self.last), "something else has written the log");
        assert_eq!(self.last.term.get(), self.vote.leader_id.term, "the log ends in another term");
        assert!(self.entries.is_empty(), "entries were acknowledged without being written");
        assert!(self.committed <= self.last.index, "an entry beyond the log is committed");
        assert!(self.released.load(Ordering::Acquire) <= self.last.index.get(), "an entry beyond the log is released");
        assert!(driver.undecided.is_empty(), "a follower has undecided proposals");
    }
}

fn acknowledge(reply: AppendReply) {
    // The link may be gone.
    let _ = reply.send(AppendResponse::Success);
}
