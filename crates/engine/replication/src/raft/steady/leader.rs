//! A leader in its steady state: it appends proposals, and commits what a majority has acknowledged.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::Context;
use std::time::Duration;

use highwater_storage::{Entry, EntryKind, NewEntry, OnDurable};
use highwater_types::{EntryId, LogIndex, NodeId};
use openraft::EntryPayload;
use openraft::entry::RaftEntry as _;
use smallvec::SmallVec;
use tokio::time::{Instant, Sleep, sleep_until};

use super::Role;
use super::pipeline::{Outgoing, Pipeline, Position};
use crate::planted::{Bug, is_planted};
use crate::raft::config::{COMMIT_LINGER, LEADER_LEASE};
use crate::raft::driver::{Driver, End};
use crate::raft::inbox::{Input, ReadReply};
use crate::raft::log_store::{REPLICATE_BYTES_MAX, REPLICATE_ENTRIES_MAX};
use crate::raft::proposal::Submitted;
use crate::raft::read_barrier::ReadBarrierError;
use crate::raft::types::{Command, RaftEntry, log_id};
use crate::raft::unapplied::{Placed, placed};
use crate::raft::view::View;

pub(super) struct Leader {
    at: Position,
    /// The last entry that the own log has released.
    released: EntryId,
    pipelines: Vec<Pipeline>,
    /// The proposals of the next write.
    proposals: Vec<Submitted>,
    /// The read barriers that wait for a majority, oldest first.
    reads: VecDeque<Read>,
    /// The last entry whose commit the followers have to learn soon, and when they are told. For records the next append
    /// or heartbeat is early enough, unless the follower has readers, which its pipeline knows.
    urgent: EntryId,
    announce_at: Option<Instant>,
    /// How long that waits for an append that tells them anyway.
    linger: Duration,
    alarm: Option<Pin<Box<Sleep>>>,
}

struct Read {
    number: u64,
    deadline: Instant,
    reply: ReadReply,
}

impl Leader {
    /// Begins with a log that is committed up to its end, `last`.
    pub(super) fn new(view: &View, last: EntryId, driver: &Driver) -> Self {
        let pipelines = view.peers.iter().map(|peer| Pipeline::new(*peer, view.is_voter(peer.node), last, driver));
        Self {
            at: Position { vote: view.vote, last, committed: last, reads: 0 },
            released: last,
            pipelines: pipelines.collect(),
            proposals: Vec::new(),
            reads: VecDeque::new(),
            urgent: last,
            // The core may have stopped before it reported its last commit.
            announce_at: Some(driver.timer.now()),
            linger: COMMIT_LINGER,
            alarm: None,
        }
    }

    /// Returns the highest value that a majority of the voters has reached.
    fn of_majority<T: Ord + Copy>(&self, own: T, of_peer: impl Fn(&Pipeline) -> Option<T>) -> Option<T> {
        let voters = self.pipelines.iter().filter(|pipeline| pipeline.is_voter);
        let values = voters.map(&of_peer).chain([Some(own)]);
        let needed = if is_planted(Bug::MinorityCommits) { 1 } else { values.clone().count() / 2 + 1 };
        values.clone().filter(|value| values.clone().filter(|other| other >= value).count() >= needed).max()?
    }

    /// Counts the copies of an entry without [`Self::of_majority`], in order to check it.
    fn is_on_majority(&self, id: EntryId) -> bool {
        let voters = self.pipelines.iter().filter(|pipeline| pipeline.is_voter);
        let on_peers = voters.clone().filter(|pipeline| pipeline.peer.matched >= Some(id)).count();
        let copies = on_peers + usize::from(self.released >= id);
        // The planted bug has to reach the clients, because it tests the checker of their history.
        2 * copies > voters.count() + 1 || is_planted(Bug::MinorityCommits)
    }

    fn quorum_at(&self, now: Instant) -> Option<Instant> {
        self.of_majority(now, |pipeline| pipeline.peer.heard_at)
    }

    /// Appends the proposals with one write.
    fn append(&mut self, driver: &mut Driver, now: Instant) -> Result<(), End> {
        let mut proposals = std::mem::take(&mut self.proposals);
        if self.quorum_at(now).is_none_or(|at| now >= at + LEADER_LEASE) {
            // A refusal is definite, whereas an entry that cannot be committed leaves its outcome open.
            proposals.into_iter().for_each(|proposal| proposal.refuse(None));
            return Ok(());
        }
        driver.timer.wake();
        let before = self.at.last;
        let entries: SmallVec<[NewEntry; 1]> = proposals.iter_mut().map(|proposal| self.next_entry(proposal)).collect();
        let (inbox, last) = (driver.inbox.clone(), self.at.last);
        let on_durable: OnDurable = Box::new(move |outcome| inbox.notify(Input::Released(outcome.map(|()| last))));
        let base_offset = driver.store.write(&entries, on_durable).map_err(End::failed)?;
        let appended = placed(&entries, base_offset).zip(proposals);
        driver.undecided.extend(appended.map(|(at, proposal)| proposal.appended(at.entry.id, at.base_offset)));

        // Peers that keep up get the entries from memory, which saves a page fault for each.
        let mut ready = self.pipelines.iter_mut().filter(|pipeline| pipeline.takes_after(before)).peekable();
        if ready.peek().is_some() && fits_one_request(&entries) {
            let entries = placed(&entries, base_offset).map(to_raft_entry).collect();
            let outgoing = Outgoing::new(driver.store.log().key(), &self.at, before, entries);
            ready.for_each(|pipeline| pipeline.send(outgoing.clone(), &self.at, now));
        }
        Ok(())
    }

    fn next_entry(&mut self, proposal: &mut Submitted) -> NewEntry {
        self.at.last.index = self.at.last.index.next();
        let (id, kind, payload) = (self.at.last, proposal.entry.kind, std::mem::take(&mut proposal.entry.payload));
        if kind != EntryKind::Data {
            self.urgent = id;
            // The client of a declaration waits until every node has applied it.
            self.linger = if kind == EntryKind::Metadata { Duration::ZERO } else { COMMIT_LINGER };
        }
        NewEntry { id, kind, payload, expected_base_offset: None }
    }

    fn commit(&mut self, now: Instant) {
        let acknowledged = self.of_majority(self.released, |pipeline| pipeline.peer.matched);
        if let Some(acknowledged) = acknowledged.filter(|acknowledged| *acknowledged > self.at.committed) {
            assert!(acknowledged <= self.at.last, "entry {acknowledged} is acknowledged, but was not written");
            assert_eq!(acknowledged.term, self.at.last.term, "only entries of the own term are committed by counting");
            debug_assert!(self.is_on_majority(acknowledged), "entry {acknowledged} is committed without a majority");
            if self.at.committed < self.urgent && !self.pipelines.is_empty() {
                self.announce_at.get_or_insert(now + self.linger);
            }
            self.at.committed = acknowledged;
        }
        if self.announce_at.take_if(|at| *at <= now).is_some() {
            self.pipelines.iter_mut().for_each(|pipeline| pipeline.announce(self.at.committed));
        }
    }

    /// A confirmed read waits for nothing else, because every write that was answered is applied.
    fn answer_reads(&mut self, now: Instant) {
        let confirmed = self.of_majority(self.at.reads, |pipeline| Some(pipeline.confirmed_reads)).unwrap_or(0);
        while let Some(read) = self.reads.pop_front_if(|read| read.number <= confirmed || read.deadline <= now) {
            // The caller may have stopped waiting.
            let _ = read.reply.send(if read.number <= confirmed { Ok(()) } else { Err(ReadBarrierError::NoQuorum) });
        }
    }

    fn set_alarm(&mut self, cx: &mut Context<'_>) {
        let Some(due) = self.reads.front().map(|read| read.deadline).into_iter().chain(self.announce_at).min() else {
            self.alarm = None;
            return;
        };
        let alarm = self.alarm.get_or_insert_with(|| Box::pin(sleep_until(due)));
        if alarm.deadline() != due {
            alarm.as_mut().reset(due);
        }
        if alarm.as_mut().poll(cx).is_ready() {
            cx.waker().wake_by_ref();
        }
    }
}

impl Role for Leader {
    fn take(&mut self, input: Input, driver: &mut Driver) -> Option<Input> {
        match input {
            Input::Propose(proposal) if proposal.term.is_some_and(|term| term != self.at.last.term) => {
                proposal.refuse(Some(NodeId::new(self.at.vote.leader_id.voted_for)));
            }
            Input::Propose(proposal) if proposal.entry.follows_a_refusal() => proposal.refuse(None),
            Input::Propose(proposal) => self.proposals.push(proposal),
            Input::Released(Ok(last)) => self.released = self.released.max(last),
            Input::Read(reply) => {
                self.at.reads += 1;
                self.reads.push_back(Read {
                    number: self.at.reads,
                    deadline: driver.timer.now() + LEADER_LEASE,
                    reply,
                });
            }
            Input::Heartbeat => {
                let now = driver.timer.now();
                self.pipelines.iter_mut().for_each(|pipeline| pipeline.heartbeat_is_due(now));
            }
            input => return Some(input),
        }
        None
    }

    fn advance(&mut self, driver: &mut Driver, cx: &mut Context<'_>) -> Result<LogIndex, End> {
        let now = driver.timer.now();
        loop {
            self.pipelines.iter_mut().for_each(|pipeline| pipeline.poll(cx, now));
            self.commit(now);
            if !self.proposals.is_empty() {
                self.append(driver, now)?;
            }
            for pipeline in &mut self.pipelines {
                pipeline.send_what_is_due(&self.at, &driver.store, now).map_err(End::failed)?;
            }
            if !self.pipelines.iter().any(Pipeline::needs_poll) {
                break;
            }
        }
        let quorum_at = self.quorum_at(now);
        driver.view.update(|view| {
            (view.last, view.quorum_at) = (Some(self.at.last.index), quorum_at);
            view.peers.iter_mut().zip(&self.pipelines).for_each(|(peer, pipeline)| *peer = pipeline.peer);
        });
        if !self.reads.is_empty() {
            self.answer_reads(now);
        }
        self.set_alarm(cx);
        Ok(self.at.committed.index)
    }

    fn needs_core(&self) -> bool {
        self.pipelines.iter().any(Pipeline::needs_core)
    }

    fn may_purge(&self, id: EntryId) -> bool {
        !self.pipelines.iter().any(|pipeline| pipeline.is_about_to_send(id))
    }

    fn assert_invariants(&self, driver: &Driver) {
        assert_eq!(driver.store.log().state().last, Some(self.at.last), "something else has written the log");
        assert!(self.released <= self.at.last && self.at.committed <= self.at.last, "a position is beyond the log");
        assert!(self.proposals.is_empty(), "a proposal is neither appended nor refused");
        if self.at.committed < self.at.last {
            let newest = driver.undecided.back().map(|proposal| proposal.id);
            assert_eq!(newest, Some(self.at.last), "the proposer of an uncommitted entry was answered");
        }
        assert!(self.reads.iter().is_sorted_by_key(|read| read.number), "read barriers are out of order");
        self.pipelines.iter().for_each(|pipeline| pipeline.assert_invariants(&self.at));
    }

    fn leave(&mut self, driver: &mut Driver) {
        driver.taken.extend(self.reads.drain(..).map(|read| Input::Read(read.reply)));
    }
}

fn fits_one_request(entries: &[NewEntry]) -> bool {
    entries.len() as u64 <= REPLICATE_ENTRIES_MAX
        && entries.iter().map(|entry| entry.payload.len()).sum::<usize>() <= REPLICATE_BYTES_MAX
}

/// The batch lacks its offset and epoch, which the log of each follower sets while it writes.
fn to_raft_entry(placed: Placed<'_>) -> RaftEntry {
    let NewEntry { id, kind, payload, .. } = placed.entry.clone();
    let entry = Entry { id, kind, base_offset: placed.base_offset, record_count: placed.record_count(), payload };
    RaftEntry::new(log_id(id), EntryPayload::Normal(Command::Stored(entry)))
}
