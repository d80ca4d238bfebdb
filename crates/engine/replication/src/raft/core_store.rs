//! The log store as one core sees it. It differs from what is stored in three ways:
//!
//! - The entries that a resumed leader has [inherited](super::inherited) are marked.
//! - The vote is not committed at first. A core that starts with a committed vote grants its leader a new lease. A
//!   follower starts its core because that lease has ended, so every failover would take twice as long.
//! - Of the entries to apply, those from before the start of the core are left out, except for the last one of a range.
//!   openraft would collect all of them in memory, and a restart may have millions. The state machine reads them itself.

use std::fmt::Debug;
use std::io;
use std::ops::{RangeBounds, RangeInclusive};

use futures_util::stream::{self, Stream};
use openraft::OptionalSend;
use openraft::storage::{IOFlushed, LogState, RaftLogReader, RaftLogStorage};
use tokio::sync::watch;

use super::inherited::Inherited;
use super::log_store::LogStore;
use super::types::{LogId, RaftEntry, TypeConfig, Vote};

/// The log store of one core. Cheap to clone; clones share state.
#[derive(Clone)]
pub(super) struct CoreStore {
    store: LogStore,
    inherited: Inherited,
    /// The vote that was stored when the core started.
    first_vote: Option<Vote>,
    /// The lowest index at which the core has appended. From there on a proposer may wait for an entry.
    appended_from: watch::Sender<u64>,
}

impl CoreStore {
    pub(super) fn new(store: LogStore, inherited: Inherited, first_vote: Option<Vote>) -> Self {
        Self { store, inherited, first_vote, appended_from: watch::Sender::new(u64::MAX) }
    }

    /// Returns a watch that changes when the core has appended its first entry.
    pub(super) fn first_append(&self) -> watch::Receiver<u64> {
        self.appended_from.subscribe()
    }
}

impl RaftLogReader<TypeConfig> for CoreStore {
    async fn entries_stream<RB>(&mut self, range: RB) -> impl Stream<Item = io::Result<RaftEntry>> + OptionalSend
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let (next, below) = self.store.bounds_to_apply(&range);
        let first_needed = below.saturating_sub(1).min(*self.appended_from.borrow());
        let inherited = self.inherited;
        let entries = self.store.to_apply(next.max(first_needed), below);
        stream::iter(entries.map(move |entry| Ok(inherited.mark_entry(entry?))))
    }

    async fn get_key_log_ids(&mut self, range: RangeInclusive<LogId>) -> io::Result<Vec<LogId>> {
        // A core asks only while it starts, so no term has two parts yet.
        let ends = self.store.get_key_log_ids(range).await?;
        Ok(ends.into_iter().map(|id| self.inherited.mark(id)).collect())
    }

    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<RaftEntry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let entries = self.store.try_get_log_entries(range).await?;
        Ok(self.inherited.mark_entries(entries))
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<RaftEntry>> {
        let entries = self.store.limited_get_log_entries(start, end).await?;
        Ok(self.inherited.mark_entries(entries))
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.first_vote.map(|vote| Vote { committed: false, ..vote }))
    }
}

impl RaftLogStorage<TypeConfig> for CoreStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let state = self.store.get_log_state().await?;
        Ok(LogState {
            last_purged_log_id: self.inherited.mark_optional(state.last_purged_log_id),
            last_log_id: self.inherited.mark_optional(state.last_log_id),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        if self.first_vote == Some(*vote) {
            return Ok(());
        }
        self.store.save_vote(vote).await
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = RaftEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let mut entries = entries.into_iter().peekable();
        let first = entries.peek().map_or(u64::MAX, |entry| entry.log_id.index);
        self.store.append(entries, callback).await?;
        if first < *self.appended_from.borrow() {
            self.appended_from.send_replace(first);
        }
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        self.store.truncate_after(last).await
    }

    async fn purge(&mut self, id: LogId) -> io::Result<()> {
        self.store.purge(id).await
    }
}
