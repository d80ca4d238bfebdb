//! Implements openraft's log storage on `highwater_storage::Log`.
//!
//! Owns: the conversion of entries, and the order of votes and appends. The log below owns offsets, durability and
//! bytes.
//!
//! Rules whose violation loses data, each with a test (`tests/traps.rs`):
//! - An append is readable when the call returns, but only the log's own callback reports it as flushed: in order, and
//!   with an error only if the disk is given up for good, because an error is final for the Raft group.
//! - A vote is durable before `save_vote` returns, and only after every earlier append is durable. Otherwise a follower
//!   could acknowledge an append that its next crash undoes. A sole member saves only the vote that it has won.
//! - The log is never purged beyond its end, unless a snapshot that reaches that far was installed: only then the
//!   offset of the next record is known.
//! - The committed index is not saved: after a start, the leader's commit index decides what is applied.
//!
//! Appends are made inline (`docs/adr/025`). Truncation and purge sync the disk, so they run on other
//! threads.

mod outgoing;

use std::collections::VecDeque;
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds, RangeInclusive};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::{self, Stream};
use highwater_storage::{
    Entry, EntryKind, Log, LogError, LogKey, MembershipEntry, NewEntry, OnDurable, ReadError, ReserveError, VoteFile,
    framed_bytes,
};
use highwater_types::batch;
use highwater_types::{EntryId, LogIndex, NodeId, Offset, OffsetRange};
use openraft::entry::RaftEntry as _;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use openraft::{EntryPayload, OptionalSend};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use tokio_util::task::task_tracker::TaskTrackerToken;

use super::flush_hold::hold_for_other_appends;
use super::full_disk::until_it_fits;
use super::installed::Installed;
use super::power_loss::VotersLoss;
use super::sync_timer::SyncTimer;
use super::term_ends::TermEnds;
use super::types::{Appended, Command, LogId, RaftEntry, TypeConfig, Vote, entry_id, log_id};
use super::unapplied::{Unapplied, placed};
use super::{codec, joined};
use crate::clock::Clock;
use crate::planted::{Bug, is_planted};
use crate::runtime;

/// The maximum size of the new entries that are sent in one request, without a read of the log.
pub(super) const REPLICATE_BYTES_MAX: usize = 2 * 1024 * 1024;

/// The maximum number of entries that one read for replication returns. A run of joined entries counts as one.
pub(super) const REPLICATE_ENTRIES_MAX: u64 = 300;

/// The maximum size of the entries that one read for applying returns. Only their headers are touched.
const APPLY_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The log of one Raft group. Cheap to clone; clones share state.
#[derive(Clone)]
pub(crate) struct LogStore {
    key: LogKey,
    log: Log,
    votes: Arc<VoteFile>,
    clock: Clock,
    installed: Installed,
    sync_timer: SyncTimer,
    unapplied: Unapplied,
    term_ends: TermEnds,
    /// This node, and what its voters may have lost.
    candidate: Option<(NodeId, VotersLoss)>,
    /// Ends a wait for disk space.
    stop: CancellationToken,
    /// The last field, so that the log is already released when the task tracker reports that this token is gone.
    _alive: TaskTrackerToken,
}

impl LogStore {
    /// Creates the log store. Every clone holds `alive`.
    pub(crate) fn new(
        key: LogKey,
        log: Log,
        votes: Arc<VoteFile>,
        clock: Clock,
        installed: Installed,
        alive: TaskTrackerToken,
    ) -> Self {
        let (sync_timer, unapplied) = (SyncTimer::new(log.clone()), Unapplied::default());
        Self {
            key,
            log,
            votes,
            clock,
            installed,
            sync_timer,
            unapplied,
            term_ends: TermEnds::default(),
            candidate: None,
            stop: CancellationToken::new(),
            _alive: alive,
        }
    }

    /// Lets the terms that `node` wins begin above the offsets that its voters may have lost.
    pub(super) fn of_candidate(self, node: NodeId, loss: VotersLoss) -> Self {
        Self { candidate: Some((node, loss)), ..self }
    }

    /// Lets a write that waits for disk space fail once the replica stops.
    pub(super) fn stopped_by(self, stop: CancellationToken) -> Self {
        Self { stop, ..self }
    }

    /// Drops entries on the blocking threads, as soon as the disk has space for the manifest.
    async fn cut(&self, cut: impl FnOnce(Log) -> Result<(), LogError> + Clone + Send + 'static) -> io::Result<()> {
        let attempt = || {
            let (log, cut) = (self.log.clone(), cut.clone());
            async move { blocking(move || cut(log)).await?.map_err(io::Error::other) }
        };
        let is_full =
            |error: &io::Error| matches!(error.get_ref().and_then(|it| it.downcast_ref()), Some(LogError::NoSpace(_)));
        until_it_fits(&self.stop, is_full, attempt).await
    }

    /// Waits for space only if the entries have lost their reservation, as by a truncation just before them.
    async fn await_room(&self, entries: &[NewEntry]) -> io::Result<()> {
        let bytes = entries.iter().map(|entry| framed_bytes(entry.payload.len())).sum();
        let reserve = || std::future::ready(if bytes == 0 { Ok(()) } else { self.log.reserve_urgently(bytes) });
        let is_full = |error: &ReserveError| matches!(error, ReserveError::NoSpace(_));
        until_it_fits(&self.stop, is_full, reserve).await.map_err(io::Error::other)
    }

    /// Returns the gap that replaces a blank entry, if this node begins a term with it that it won after a power loss.
    /// So no log has an entry of that term without the gap, whenever this leader fails.
    fn gap_for(&self, blank: EntryId) -> Option<Bytes> {
        let ((node, loss), state) = (self.candidate.as_ref()?, self.log.state());
        let lost_below = loss.in_term(blank.term).max(self.log.lost_below()).filter(|below| *below > state.log_end)?;
        let leader = self.vote().ok()??.leader_id;
        let begins_own_term =
            (leader.term, leader.voted_for) == (blank.term.get(), node.get()) && state.last?.term < blank.term;
        batch::gap(OffsetRange::new(state.log_end, lost_below), self.clock.now())
            .filter(|_| begins_own_term && !is_planted(Bug::OffsetsReused))
    }

    pub(crate) const fn log(&self) -> &Log {
        &self.log
    }

    /// Returns the last vote that was saved.
    pub(super) fn vote(&self) -> io::Result<Option<Vote>> {
        self.votes.get(self.key).map(codec::decode_vote).transpose().map_err(io::Error::other)
    }

    /// Appends entries with one write, and returns the offset of their first record.
    pub(super) fn write(&self, entries: &[NewEntry], on_durable: OnDurable) -> io::Result<Offset> {
        let now = self.clock.now();
        hold_for_other_appends(&self.log);
        let appended = self.log.append(entries, now, Some(on_durable)).map_err(io::Error::other)?;
        self.unapplied.appended(entries, appended.base_offset);
        if let Some(delay) = appended.sync_within {
            self.sync_timer.start(delay, now);
        }
        Ok(appended.base_offset)
    }

    /// Writes the first entry of the Raft group into an empty log, and waits until the log has released it.
    pub(super) async fn write_first(&self, (id, payload): MembershipEntry) -> io::Result<()> {
        let entries = [NewEntry { id, kind: EntryKind::Membership, payload, expected_base_offset: None }];
        self.await_room(&entries).await?;
        let (on_durable, is_durable) = durable();
        self.write(&entries, on_durable)?;
        is_durable.await
    }

    /// Waits until the log has released all appends.
    pub(super) async fn until_released(&self) -> io::Result<()> {
        let state = self.log.state();
        if state.flushed.map(|flushed| flushed.id) == state.last {
            return Ok(());
        }
        let (on_durable, is_durable) = durable();
        self.write(&[], on_durable)?;
        is_durable.await
    }

    /// Returns the entries of a range as the state machine needs them. An error is the last item.
    pub(super) fn to_apply(&self, next: u64, below: u64) -> impl Iterator<Item = io::Result<RaftEntry>> + use<> {
        let headers = self.unapplied.take(next, below);
        let stored = headers.is_none().then(|| self.entries(next, below));
        let entries = headers.into_iter().flatten().map(Ok).chain(stored.into_iter().flatten());
        entries.map(move |entry| to_applied_entry(entry?, below))
    }

    fn read(&self, from: u64, below: u64, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let entries = self.log.read_entries(LogIndex::new(from), LogIndex::new(below), bytes_max);
        entries.map_err(|error| self.unreadable(error))
    }

    /// Returns the entries of a range, in order. Reads a few MiB at once, because a restart may have to apply millions of
    /// entries. An error is the last item.
    fn entries(&self, mut next: u64, below: u64) -> impl Iterator<Item = io::Result<Entry>> + use<> {
        let (store, mut ready) = (self.clone(), VecDeque::new());
        std::iter::from_fn(move || {
            if ready.is_empty() && next < below {
                match store.read(next, below, APPLY_BYTES_MAX) {
                    Ok(entries) if !entries.is_empty() => ready = VecDeque::from(entries),
                    read => {
                        let error = read.err().unwrap_or_else(|| missing(next));
                        next = below;
                        return Some(Err(error));
                    }
                }
            }
            let entry = ready.pop_front()?;
            next = entry.next_index().get();
            Some(Ok(entry))
        })
    }

    fn id_at(&self, index: LogIndex) -> io::Result<Option<EntryId>> {
        self.log.id_at(index).map_err(|error| self.unreadable(error))
    }

    fn unreadable(&self, error: ReadError) -> io::Error {
        if let ReadError::Corrupt(damage) = &error {
            // The Raft group stops because of the damage, so this may block. The next start sets the log aside. The
            // caller reports the damage, but only this place knows that it could not be marked.
            if let Err(error) = self.log.mark_damaged(&damage.to_string()) {
                tracing::error!(log = %self.key, %damage, %error, "the log is damaged and could not be marked");
            }
        }
        io::Error::other(error)
    }

    /// Returns the indexes of a range, limited to what the log holds.
    fn bounds(&self, range: &impl RangeBounds<u64>) -> (u64, u64) {
        let state = self.log.state();
        let first = state.purged.map_or(0, |id| id.index.next().get());
        let from = match range.start_bound() {
            Bound::Included(start) => *start,
            Bound::Excluded(start) => start.saturating_add(1),
            Bound::Unbounded => first,
        };
        let below = match range.end_bound() {
            Bound::Included(end) => end.saturating_add(1),
            Bound::Excluded(end) => *end,
            Bound::Unbounded => u64::MAX,
        };
        let end = state.last.map_or(0, |id| id.index.next().get());
        (from.max(first), below.min(end))
    }

    /// Returns the indexes of a range to apply. The state machine must not miss an entry, so a purged one stays in the
    /// range, and is an error.
    pub(super) fn bounds_to_apply(&self, range: &impl RangeBounds<u64>) -> (u64, u64) {
        let (first, below) = self.bounds(range);
        match range.start_bound() {
            Bound::Included(start) => (*start, below),
            _ => (first, below),
        }
    }

    /// Returns the first index from `from` on that the log holds. It differs from `from` only in openraft's test suite,
    /// whose logs begin anywhere; other logs begin at 0 or after the purged entries.
    fn first_held(&self, from: u64, below: u64) -> io::Result<u64> {
        for index in from..below {
            if self.id_at(LogIndex::new(index))?.is_some() {
                return Ok(index);
            }
        }
        Ok(below)
    }
}

fn missing(index: u64) -> io::Error {
    io::Error::other(format!("the log has no entry {index}, although it begins before and ends after it"))
}

/// Converts an entry for the log, and returns the channel of the proposer that waits for its position.
pub(super) fn to_log_entry(entry: RaftEntry) -> (NewEntry, Option<oneshot::Sender<Appended>>) {
    let id = entry_id(&entry.log_id());
    let new = |kind, payload| NewEntry { id, kind, payload, expected_base_offset: None };
    match entry.payload {
        EntryPayload::Blank => (new(EntryKind::Blank, Bytes::new()), None),
        EntryPayload::Membership(m) => (new(EntryKind::Membership, codec::encode_membership(&m)), None),
        EntryPayload::Normal(Command::Proposed(p)) if p.follows_a_refusal() => {
            (new(EntryKind::Blank, Bytes::new()), None)
        }
        EntryPayload::Normal(Command::Proposed(p)) => (new(p.kind, p.payload), p.on_append),
        EntryPayload::Normal(Command::Joined(run)) => (new(EntryKind::Joined, run.encode()), None),
        EntryPayload::Normal(Command::Stored(stored)) => {
            let expected_base_offset = Some(stored.base_offset);
            (NewEntry { expected_base_offset, ..new(stored.kind, stored.payload) }, None)
        }
    }
}

/// Adds an entry of the log for openraft; of a run, each entry whose index is below `below`.
fn push_expanded(entries: &mut Vec<RaftEntry>, entry: Entry, below: u64) -> io::Result<()> {
    match entry.joined() {
        Some(run) => entries.extend(joined::expand(entry.id, run, below)),
        None => entries.push(to_raft_entry(entry)?),
    }
    Ok(())
}

/// Converts an entry of the log for the state machine. Of a run, it needs only the last entry below `below`.
fn to_applied_entry(entry: Entry, below: u64) -> io::Result<RaftEntry> {
    let Some(run) = entry.joined() else { return to_raft_entry(entry) };
    Ok(joined::entry(EntryId { index: run.last.min(LogIndex::new(below - 1)), ..entry.id }, run))
}

/// Converts an entry of the log that is not joined for openraft.
fn to_raft_entry(entry: Entry) -> io::Result<RaftEntry> {
    let id = log_id(entry.id);
    let payload = match entry.kind {
        EntryKind::Blank => EntryPayload::Blank,
        EntryKind::Membership => {
            EntryPayload::Membership(codec::decode_membership(entry.payload).map_err(io::Error::other)?)
        }
        _ => EntryPayload::Normal(Command::Stored(entry)),
    };
    Ok(RaftEntry::new(id, payload))
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn entries_stream<RB>(&mut self, range: RB) -> impl Stream<Item = io::Result<RaftEntry>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (next, below) = self.bounds_to_apply(&range);
        stream::iter(self.to_apply(next, below))
    }

    async fn get_key_log_ids(&mut self, range: RangeInclusive<LogId>) -> io::Result<Vec<LogId>> {
        let id_at = |index: u64| self.id_at(LogIndex::new(index))?.ok_or_else(|| missing(index));
        let ends = self.term_ends.find(entry_id(range.start()), entry_id(range.end()), id_at)?;
        Ok(ends.into_iter().map(log_id).collect())
    }

    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<RaftEntry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (from, below) = self.bounds(&range);
        let mut entries = Vec::new();
        for entry in self.entries(self.first_held(from, below)?, below) {
            push_expanded(&mut entries, entry?, below)?;
        }
        Ok(entries)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<RaftEntry>> {
        self.for_core(start, end).await
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        self.vote()
    }
}

/// Sends the waiting proposers the positions of their entries. `base_offset` is the offset of the first record of all
/// entries.
fn report_positions(entries: &[NewEntry], listeners: Vec<Option<oneshot::Sender<Appended>>>, base_offset: Offset) {
    for (placed, listener) in placed(entries, base_offset).zip(listeners) {
        if let Some(listener) = listener {
            // The proposer may have stopped waiting.
            let _ = listener.send(Appended { id: placed.entry.id, base_offset: placed.base_offset });
        }
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let state = self.log.state();
        Ok(LogState { last_purged_log_id: state.purged.map(log_id), last_log_id: state.last.map(log_id) })
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        if self.candidate.as_ref().is_some_and(|(node, _)| super::voting::is_unopposed(vote, *node, &self.log)) {
            return self.until_released().await;
        }
        let (on_durable, is_durable) = durable();
        self.log.request_sync();
        self.votes.save(self.key, codec::encode_vote(vote), on_durable);
        if is_planted(Bug::VoteNotSynced) {
            return Ok(());
        }
        is_durable.await
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = RaftEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries = entries.into_iter().filter(joined::once_per_run());
        let (mut entries, listeners): (Vec<_>, Vec<_>) = entries.map(to_log_entry).unzip();
        if let Some(first) = entries.first_mut().filter(|first| first.kind == EntryKind::Blank)
            && let Some(gap) = self.gap_for(first.id)
        {
            (first.kind, first.payload) = (EntryKind::Data, gap);
        }
        let on_durable: OnDurable = Box::new(move |outcome| callback.io_completed(outcome.map_err(io::Error::other)));
        if let (Some(last), Some(first)) = (self.log.state().last, entries.first())
            && last.term < first.id.term
        {
            self.term_ends.note(last);
        }
        self.await_room(&entries).await?;
        let base_offset = self.write(&entries, on_durable)?;
        if listeners.iter().any(Option::is_some) {
            report_positions(&entries, listeners, base_offset);
        }
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let from = last.map_or(LogIndex::new(0), |last| LogIndex::new(last.index).next());
        self.term_ends.truncate_from(from);
        self.cut(move |log| log.truncate_from(from)).await
    }

    async fn purge(&mut self, id: LogId) -> io::Result<()> {
        let id = entry_id(&id);
        let state = self.log.state();
        let log = self.log.clone();
        if state.last.is_some_and(|last| id.index <= last.index) {
            if self.id_at(id.index)?.is_none() {
                // The entry is before the start of the log, so there is nothing to purge.
                return Ok(());
            }
            return match blocking(move || log.purge_through(id)).await? {
                Err(LogError::NoSpace(reason)) => {
                    // An error would be final for the Raft group. `Replica::trim` purges the log later.
                    tracing::debug!(%reason, %id, "the disk is full: the log was not purged yet");
                    Ok(())
                }
                done => done.map_err(io::Error::other),
            };
        }
        match self.installed.at(id) {
            Some(boundary) => self.cut(move |log| log.reset(&boundary)).await,
            None => Err(io::Error::other(format!(
                "refused to purge through entry {id}: the log ends at {} and no snapshot reaches there",
                state.last.map_or_else(|| "nothing".to_owned(), |last| last.to_string())
            ))),
        }
    }
}

/// Returns a callback for the flusher, and a future of its outcome.
fn durable() -> (OnDurable, impl Future<Output = io::Result<()>>) {
    let (sender, outcome) = oneshot::channel();
    // The receiver is gone if the Raft group was stopped meanwhile.
    let on_durable: OnDurable = Box::new(move |outcome| drop(sender.send(outcome)));
    let stopped = |_| io::Error::other("the flusher stopped before the write was durable");
    (on_durable, async move { outcome.await.map_err(stopped)?.map_err(io::Error::other) })
}

/// Runs work that syncs the disk on the blocking threads.
async fn blocking(work: impl FnOnce() -> Result<(), LogError> + Send + 'static) -> io::Result<Result<(), LogError>> {
    runtime::blocking(work).await.map_err(io::Error::other)
}
