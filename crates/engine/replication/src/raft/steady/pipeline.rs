//! The requests of a steady leader to one peer: appends in order, and heartbeats beside them.
//!
//! After a failed append, only heartbeats are sent until the peer answers one. So a node that is down costs no timer and
//! no core. Where the logs differ, or the peer needs more than entries, the core takes over.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, MaybeDone, maybe_done};
use highwater_storage::{JOINED_ENTRIES_MAX, LogKey};
use highwater_types::EntryId;
use openraft::raft::AppendEntriesRequest;
use tokio::time::Instant;

use crate::peer::{Answer, Frame, Timing};
use crate::raft::config::{IN_FLIGHT_BYTES_MAX, IN_FLIGHT_MAX};
use crate::raft::driver::Driver;
use crate::raft::joined;
use crate::raft::log_store::LogStore;
use crate::raft::network::ReplicaClient;
use crate::raft::types::{RaftEntry, Vote, entry_id, log_id};
use crate::raft::view::PeerView;
use crate::raft::wire::{self, AppendResponse, Reply, Request};
use crate::runtime::blocking;

/// An answered append that is younger than this replaces a heartbeat.
const RECENT: Duration = Duration::from_millis(100);

/// The position of the leader.
pub(super) struct Position {
    pub(super) vote: Vote,
    pub(super) last: EntryId,
    pub(super) committed: EntryId,
    /// The number of read barriers so far. An answer confirms those that began before its request.
    pub(super) reads: u64,
}

impl Position {
    fn sent(&self, last: EntryId, bytes: usize, now: Instant) -> Sent {
        Sent {
            last,
            reads: self.reads,
            at: now,
            bytes,
            catches_up: last >= self.committed,
            is_live: last > self.committed,
        }
    }

    fn request(&self, before: EntryId, entries: Vec<RaftEntry>) -> Request {
        let (prev_log_id, leader_commit) = (Some(log_id(before)), Some(log_id(self.committed)));
        Request::Append(AppendEntriesRequest { vote: self.vote, prev_log_id, entries, leader_commit })
    }
}

/// An encoded append.
#[derive(Clone)]
pub(super) struct Outgoing {
    body: Frame,
    last: EntryId,
}

impl Outgoing {
    pub(super) fn new(key: LogKey, at: &Position, before: EntryId, entries: Vec<RaftEntry>) -> Self {
        let last = entries.last().map_or(before, |entry| entry_id(&entry.log_id));
        Self { body: wire::encode_request(key, &at.request(before, entries)), last }
    }
}

/// What the answer to a request proves.
#[derive(Clone, Copy)]
struct Sent {
    last: EntryId,
    reads: u64,
    at: Instant,
    bytes: usize,
    /// Set if `last` was at least the last committed entry.
    catches_up: bool,
    /// Set if `last` was not committed yet.
    is_live: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Sending,
    /// Waits for the answer to a heartbeat.
    Interrupted,
    NeedsCore,
}

/// The next entries for a peer; `None` if only the core can continue its log.
type NextEntries = io::Result<Option<Vec<RaftEntry>>>;

pub(super) struct Pipeline {
    pub(super) peer: PeerView,
    pub(super) is_voter: bool,
    pub(super) confirmed_reads: u64,
    client: Arc<ReplicaClient>,
    state: State,
    /// The entry after which the next append begins.
    sent: EntryId,
    /// The last commit that the peer was told, and the one that it has to be told even without entries.
    told: Option<EntryId>,
    to_tell: Option<EntryId>,
    /// Set if the peer had readers at its last append, so that it is told every commit.
    has_readers: bool,
    /// The entries after `sent`, while a blocking thread reads them.
    reading: Option<MaybeDone<BoxFuture<'static, NextEntries>>>,
    /// An append that waits for room on the link.
    sending: Option<(BoxFuture<'static, Option<Answer>>, Sent)>,
    in_flight: VecDeque<(Answer, Sent)>,
    heartbeat: Option<(BoxFuture<'static, Option<Reply>>, Sent)>,
    is_heartbeat_due: bool,
    /// The number of read barriers at the last heartbeat.
    asked_reads: u64,
    needs_poll: bool,
}

impl Pipeline {
    /// A peer that has never answered is asked whether it has the log up to `last`.
    pub(super) fn new(peer: PeerView, is_voter: bool, last: EntryId, driver: &Driver) -> Self {
        let client = driver.network.for_appends(peer.node);
        if !is_voter && peer.matched < Some(last) {
            client.progress.begin_filling();
        }
        Self {
            peer,
            is_voter,
            confirmed_reads: 0,
            client: Arc::new(client),
            state: if peer.matched == Some(last) { State::Sending } else { State::Interrupted },
            sent: peer.matched.unwrap_or(last),
            told: None,
            to_tell: None,
            has_readers: false,
            reading: None,
            sending: None,
            in_flight: VecDeque::new(),
            heartbeat: None,
            is_heartbeat_due: peer.matched != Some(last),
            asked_reads: 0,
            needs_poll: false,
        }
    }

    pub(super) fn needs_core(&self) -> bool {
        self.state == State::NeedsCore
    }

    /// Returns whether a request was created since the last poll.
    pub(super) const fn needs_poll(&self) -> bool {
        self.needs_poll
    }

    /// Returns whether the entries after `before` may be sent now.
    pub(super) fn takes_after(&self, before: EntryId) -> bool {
        self.state == State::Sending
            && self.sent == before
            && self.reading.is_none()
            && self.sending.is_none()
            && self.in_flight.len() < IN_FLIGHT_MAX
            && self.in_flight.iter().map(|(_, sent)| sent.bytes).sum::<usize>() < IN_FLIGHT_BYTES_MAX
    }

    /// Returns whether the peer takes appends, and this entry has not been sent to it yet.
    pub(super) fn is_about_to_send(&self, id: EntryId) -> bool {
        self.state == State::Sending && self.sent < id
    }

    pub(super) fn assert_invariants(&self, at: &Position) {
        let node = self.peer.node;
        assert!(self.peer.matched <= Some(self.sent), "node {node} has acknowledged more than it was sent");
        assert!(self.sent <= at.last, "node {node} was sent more than the log has");
        assert!(self.told <= Some(at.committed), "node {node} was told of a commit that has not happened");
        assert!(self.confirmed_reads <= at.reads, "node {node} has confirmed a read that has not begun");
        assert!(self.in_flight.len() <= IN_FLIGHT_MAX, "too many appends are in flight to node {node}");
        assert!(
            self.in_flight.iter().is_sorted_by_key(|(_, sent)| sent.last),
            "appends to node {node} are out of order"
        );
        assert!(self.state == State::Sending || self.reading.is_none(), "entries are read that cannot be sent");
        assert!(self.state != State::Interrupted || self.in_flight.is_empty(), "an append follows a failed one");
    }

    pub(super) fn heartbeat_is_due(&mut self, now: Instant) {
        self.is_heartbeat_due |= self.state != State::Sending || self.peer.heard_at.is_none_or(|at| now >= at + RECENT);
    }

    /// Has the peer told of a commit, unless an append has done that.
    pub(super) const fn announce(&mut self, committed: EntryId) {
        self.to_tell = Some(committed);
    }

    pub(super) fn send(&mut self, Outgoing { body, last }: Outgoing, at: &Position, now: Instant) {
        let (client, sent) = (Arc::clone(&self.client), at.sent(last, body.len(), now));
        let is_late = (last > self.sent).then_some(last <= at.committed);
        self.sending = Some((async move { client.send_append(body, is_late).await.ok() }.boxed(), sent));
        (self.sent, self.told, self.needs_poll) = (last, Some(at.committed.min(last)), true);
    }

    /// Sends a heartbeat, and the next entries from the log.
    pub(super) fn send_what_is_due(&mut self, at: &Position, store: &LogStore, now: Instant) -> io::Result<()> {
        if self.heartbeat.is_none() && (self.is_heartbeat_due || self.asked_reads < at.reads) {
            // It may overtake appends, so it names no entry that is still in flight.
            let last = self.peer.matched.unwrap_or(self.sent);
            let (client, request) = (Arc::clone(&self.client), at.request(last, Vec::new()));
            // A worker waits for each read barrier before it gets its messages.
            let timing = if self.asked_reads < at.reads { Timing::Now } else { Timing::Soon };
            let answer = async move { client.send_heartbeat(&request, timing).await.ok() }.boxed();
            self.heartbeat = Some((answer, at.sent(last, 0, now)));
            (self.is_heartbeat_due, self.asked_reads, self.needs_poll) = (false, at.reads, true);
        }
        if self.has_readers {
            self.announce(at.committed);
        }
        if let Some(read) = self.reading.as_mut().and_then(|reading| Pin::new(reading).take_output()) {
            self.reading = None;
            self.send_entries(read?, at, store, now);
        }
        if (self.sent < at.last || self.told < self.to_tell) && self.takes_after(self.sent) {
            if self.sent < at.last && self.may_need_disk(store) {
                self.begin_read(at.last, store.clone());
            } else {
                self.send_entries(entries_between(self.sent, at.last, store)?, at, store, now);
            }
        }
        Ok(())
    }

    /// Returns whether the page cache may have dropped the next entries.
    fn may_need_disk(&self, store: &LogStore) -> bool {
        self.client.progress.is_far_behind() || store.log().is_old(self.sent.index.next())
    }

    fn begin_read(&mut self, last: EntryId, store: LogStore) {
        let sent = self.sent;
        let read = blocking(move || entries_between(sent, last, &store));
        self.reading = Some(maybe_done(async { read.await.map_err(io::Error::other)? }.boxed()));
        self.needs_poll = true;
    }

    fn send_entries(&mut self, entries: Option<Vec<RaftEntry>>, at: &Position, store: &LogStore, now: Instant) {
        match entries {
            Some(entries) => self.send(Outgoing::new(store.log().key(), at, self.sent, entries), at, now),
            None => self.leave_to_core(),
        }
    }

    fn leave_to_core(&mut self) {
        self.state = State::NeedsCore;
        self.reading = None;
    }

    /// Puts requests on the link, and handles the answers that have arrived.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, now: Instant) {
        self.needs_poll = false;
        if let Some(reading) = &mut self.reading {
            let _is_taken_later = reading.poll_unpin(cx);
        }
        match take_ready(&mut self.sending, cx) {
            Some((Some(answer), sent)) => self.in_flight.push_back((answer, sent)),
            Some((None, _)) => self.interrupt(),
            None => {}
        }
        while let Some((answer, sent)) = self.in_flight.front_mut()
            && let (Poll::Ready(answer), sent) = (answer.poll_get(cx), *sent)
        {
            self.in_flight.pop_front();
            match answer.ok().and_then(|frame| wire::decode_reply(frame).ok()) {
                Some(reply) => {
                    self.has_readers = matches!(reply, Reply::AppendedForReaders);
                    if sent.is_live {
                        self.client.progress.note_acknowledged(sent.at, now);
                    }
                    self.answered(&reply, sent);
                }
                None => self.interrupt(),
            }
        }
        if let Some((Some(reply), sent)) = take_ready(&mut self.heartbeat, cx) {
            self.answered(&reply, sent);
        }
    }

    fn answered(&mut self, reply: &Reply, sent: Sent) {
        if self.needs_core() {
            return;
        }
        match reply {
            Reply::Append(AppendResponse::Success) | Reply::AppendedForReaders => {
                self.peer.caught_up_at = self.peer.caught_up_at.max(sent.catches_up.then_some(sent.at));
                (self.peer.matched, self.state) = (self.peer.matched.max(Some(sent.last)), State::Sending);
            }
            Reply::Append(AppendResponse::Conflict) => {
                self.peer.matched = None;
                self.leave_to_core();
            }
            // A higher vote, above all. The core gets the same answer, and steps down.
            _ => return self.leave_to_core(),
        }
        self.peer.heard_at = self.peer.heard_at.max(Some(sent.at));
        self.confirmed_reads = self.confirmed_reads.max(sent.reads);
    }

    /// Gives up the appends in flight: the peer refuses all that follow a failed one.
    fn interrupt(&mut self) {
        self.reading = None;
        self.sending = None;
        self.in_flight = VecDeque::new();
        self.told = None;
        if let (State::Sending, Some(matched)) = (self.state, self.peer.matched) {
            (self.state, self.sent) = (State::Interrupted, matched);
        }
    }
}

/// Returns the first entries after `sent`, or `None` if they were purged or joined, or the first one is damaged.
fn entries_between(sent: EntryId, last: EntryId, store: &LogStore) -> NextEntries {
    if sent == last {
        return Ok(Some(Vec::new()));
    }
    if store.log().state().purged > Some(sent) {
        return Ok(None);
    }
    let next = sent.index.next().get();
    let entries = store.for_replication(next, last.index.next().get().min(next + JOINED_ENTRIES_MAX))?;
    let is_plain = entries.iter().all(|entry| joined::run_of(entry).is_none());
    Ok((is_plain && !entries.is_empty()).then_some(entries))
}

fn take_ready<T>(slot: &mut Option<(BoxFuture<'static, T>, Sent)>, cx: &mut Context<'_>) -> Option<(T, Sent)> {
    let Poll::Ready(output) = slot.as_mut()?.0.as_mut().poll(cx) else { return None };
    slot.take().map(|(_, sent)| (output, sent))
}
