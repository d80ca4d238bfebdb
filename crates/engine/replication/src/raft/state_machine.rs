//! openraft's state machine: applies committed entries to a [`GroupState`], publishes its progress, and keeps the data
//! from which a restarted or far-behind replica begins.
//!
//! Owns: the applied position, the high watermark, the checkpoint, and the snapshot boundary.
//! Never: reads a payload (the state reads the header of a batch), or waits for a disk while entries wait.
//!
//! ```text
//!   purged = boundary ≤ checkpoint ≤ applied ≤ committed,   checkpoint ≤ flushed
//! ```
//!
//! - **Checkpoint**: the last applied entry, the membership, and the state's bytes. It is written in the background
//!   after each [`CHECKPOINT_BYTES`], atomically, and only when the disk holds the log that far: a checkpoint ahead of
//!   its log would make openraft drop the log.
//! - **Boundary**: the entry after which the log may begin; it is older than the state. A snapshot *is* that boundary
//!   with the current state. So a replica that starts from a snapshot receives every retained entry the normal way,
//!   including some that the state already includes: those up to `seen` are not applied to the state again.
//! - **Joined entries** cannot be applied. The state has to include them already (`state_transfer`).

mod lent;

use std::io;

use bytes::Bytes;
use futures_util::{Stream, TryStreamExt};
use highwater_storage::{Boundary, Entry, Joined, Log, MembershipEntry, REPLACE_THE_NODE};
use highwater_types::{EntryId, Offset};
use openraft::entry::RaftEntry as _;
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::task_tracker::TaskTrackerToken;

pub(crate) use self::lent::LentMachine;
use super::checkpoint::{self, CheckpointError, CheckpointWriter, Prepared, Saved};
use super::codec::{self, Checkpoint, SnapshotData};
use super::frozen_state::FrozenState;
use super::full_disk::until_it_fits;
use super::installed::Installed;
use super::joined::EXPANDED_ENTRY_BYTES;
use super::types::{
    Applied, ApplyResponder, Command, LogId, RaftEntry, Snapshot, SnapshotMeta, StoredMembership, TypeConfig, entry_id,
    log_id,
};
use super::unapplied::stored_bytes;
use crate::planted::{Bug, is_planted};

/// The bytes of entries after which a checkpoint is due. A restart after a crash applies about that much again, reading
/// only headers. A checkpoint costs a few syncs, which have to stay rare at full speed.
const CHECKPOINT_BYTES: u64 = 256 * 1024 * 1024;

/// The maximum number of entries that are applied before the positions are published and the proposers answered.
pub(super) const APPLY_ENTRIES_MAX: usize = 1_024;

/// The state of one Raft group: the result of all its entries.
///
/// It depends on the entries alone, not on a clock or on random numbers. Each committed entry is applied to it once, in
/// order.
pub trait GroupState: Send + Sync + 'static {
    /// Applies a committed entry that is neither blank nor a membership. Of a batch that is not a marker, the payload may
    /// be only the header.
    ///
    /// # Errors
    /// When the entry is not understood. This stops the replica, because a state that skipped an entry stays wrong
    /// forever.
    fn apply(&mut self, entry: &Entry) -> Result<(), ApplyError>;

    /// Encodes the state for a checkpoint or a snapshot. The bytes begin with a version of their own.
    fn encode(&self) -> Bytes;

    /// Captures what [`GroupState::encode`] would return now. Entries wait meanwhile, so a large state defers the work.
    fn freeze(&self) -> FrozenState {
        self.encode().into()
    }

    /// Returns roughly the size of the parts of the state that can be large. Large states take turns with their checkpoints.
    fn bytes(&self) -> usize {
        0
    }

    /// Replaces the state by the one that [`GroupState::encode`] wrote. Empty bytes stand for the state before the
    /// first entry.
    ///
    /// # Errors
    /// When the bytes are of a newer version or damaged.
    fn restore(&mut self, bytes: &[u8]) -> Result<(), RestoreError>;
}

/// A committed entry that the state does not understand.
#[derive(Debug, thiserror::Error)]
#[error("committed entry {id} cannot be applied: {reason}")]
pub struct ApplyError {
    pub id: EntryId,
    pub reason: String,
}

/// Bytes that encode no state of this kind.
#[derive(Debug, thiserror::Error)]
#[error("the state of this group cannot be read: {reason}")]
pub struct RestoreError {
    pub reason: String,
}

/// The state machine of one Raft group.
pub(crate) struct StateMachine {
    log: Log,
    state: Box<dyn GroupState>,
    /// The high watermark: the first offset that is not committed. Consumers read only below it.
    committed: watch::Sender<Offset>,
    installed: Installed,
    writer: CheckpointWriter,
    /// The content of the next checkpoint, except for the state's bytes.
    at: Checkpoint,
    /// Bytes of entries applied since the last checkpoint began.
    bytes_since: u64,
    /// The last entry that the last started checkpoint covers.
    checkpointed: Option<EntryId>,
    /// Ends a wait for disk space.
    stop: CancellationToken,
    /// The last field, so that the log is already released when the task tracker reports that this token is gone.
    alive: TaskTrackerToken,
}

impl StateMachine {
    /// Creates the state machine from the result of [`checkpoint::load`].
    ///
    /// # Errors
    /// When the state does not understand the checkpoint's bytes.
    pub(crate) fn new(
        log: Log,
        mut state: Box<dyn GroupState>,
        mut at: Checkpoint,
        committed: watch::Sender<Offset>,
        installed: Installed,
        alive: TaskTrackerToken,
    ) -> Result<Self, CheckpointError> {
        let bytes = std::mem::take(&mut at.state);
        if at.seen.is_some() {
            state
                .restore(&bytes)
                .map_err(|error| CheckpointError::BadState { file: log.checkpoint_path(), reason: error.reason })?;
        }
        let writer = CheckpointWriter::new(log.clone(), at.seen);
        let (checkpointed, stop) = (at.applied, CancellationToken::new());
        let machine = Self { log, state, committed, installed, writer, at, bytes_since: 0, checkpointed, stop, alive };
        machine.publish();
        Ok(machine)
    }

    /// Lets a write that waits for disk space fail once the replica stops.
    pub(super) fn stopped_by(self, stop: CancellationToken) -> Self {
        Self { stop, ..self }
    }

    /// Returns a future that writes a checkpoint of the applied state, and resolves when it is durable.
    pub(crate) fn checkpoint(&mut self) -> impl Future<Output = Result<(), CheckpointError>> + Send + 'static + use<> {
        self.note_checkpoint(self.at.applied);
        self.prepare_checkpoint().write()
    }

    /// Returns a checkpoint of the applied state. Until [`Self::note_checkpoint`], the machine still has news.
    pub(super) fn prepare_checkpoint(&mut self) -> Prepared {
        self.bytes_since = 0;
        self.writer.prepare(&self.at, self.state.freeze())
    }

    pub(super) fn state_bytes(&self) -> usize {
        self.state.bytes()
    }

    pub(super) fn note_checkpoint(&mut self, applied: Option<EntryId>) {
        self.checkpointed = self.checkpointed.max(applied);
    }

    /// Returns whether anything was applied since the last checkpoint began.
    pub(crate) fn has_news(&self) -> bool {
        self.at.applied > self.checkpointed
    }

    /// Returns how far the durable checkpoint reaches, now and later.
    pub(crate) fn saved(&self) -> Saved {
        self.writer.saved.clone()
    }

    /// Replaces the state by that of another replica, which includes the entries up to `seen`, unless the own one is as
    /// new. The state never goes back, because the log may hold joined entries that only the newer one includes.
    pub(crate) fn adopt(&mut self, seen: EntryId, state: &[u8]) -> Result<(), RestoreError> {
        if self.at.seen < Some(seen) {
            self.state.restore(state)?;
            self.at.seen = Some(seen);
        }
        Ok(())
    }

    /// Lets the log begin after `boundary`, once the returned future has resolved. Returns `None` for a boundary that
    /// is older than the current one, not applied yet, or already purged. After a failure, the same one may be passed
    /// again.
    pub(crate) fn set_boundary(
        &mut self,
        boundary: Boundary,
    ) -> Option<impl Future<Output = Result<(), CheckpointError>> + Send + 'static + use<>> {
        let is_behind = self.at.boundary.as_ref().is_some_and(|old| old.id > boundary.id);
        let is_done = self.log.state().purged >= Some(boundary.id);
        if is_behind || is_done || Some(boundary.id) > self.at.applied {
            return None;
        }
        self.at.boundary = Some(boundary);
        Some(self.checkpoint())
    }

    /// Returns the last applied entry.
    pub(super) const fn applied(&self) -> Option<EntryId> {
        self.at.applied
    }

    /// Returns the index of the next entry to apply.
    pub(super) fn next_index(&self) -> u64 {
        self.at.applied.map_or(0, |id| id.index.next().get())
    }

    /// Applies committed entries, and publishes the high watermark.
    pub(super) fn apply_all(&mut self, entries: impl Iterator<Item = io::Result<RaftEntry>>) -> io::Result<()> {
        for entry in entries {
            self.apply_entry(entry?)?;
        }
        self.publish();
        self.checkpoint_if_due();
        Ok(())
    }

    /// Applies one committed entry.
    fn apply_entry(&mut self, entry: RaftEntry) -> io::Result<Applied> {
        let id = entry_id(&entry.log_id());
        let base_offset = self.at.next_offset;
        let is_blank = matches!(entry.payload, EntryPayload::Blank);
        match entry.payload {
            EntryPayload::Blank => {}
            EntryPayload::Membership(m) => self.at.membership = Some((id, codec::encode_membership(&m))),
            EntryPayload::Normal(Command::Stored(stored)) => {
                assert!(
                    stored.base_offset == base_offset,
                    "entry {id} begins at {}, not {base_offset}",
                    stored.base_offset
                );
                if self.at.seen.is_none_or(|seen| seen.index < id.index) {
                    self.state.apply(&stored).map_err(io::Error::other)?;
                }
                self.at.next_offset = stored.next_offset();
                self.bytes_since += stored_bytes(&stored);
            }
            EntryPayload::Normal(Command::Joined(run)) => self.pass_joined(id, run)?,
            EntryPayload::Normal(Command::Proposed(_)) => {
                return Err(io::Error::other(format!("entry {id} was to be applied without being in the log")));
            }
        }
        self.at.applied = Some(id);
        self.at.seen = self.at.seen.max(Some(id));
        self.at.reset_log = false;
        Ok(Applied { base_offset, is_blank })
    }

    /// Moves past the entries of a run up to `id`.
    fn pass_joined(&mut self, id: EntryId, run: Joined) -> io::Result<()> {
        if self.at.seen < Some(EntryId { index: run.last, ..id }) && !is_planted(Bug::JoinedWithoutState) {
            let damage = format!(
                "{} is missing or older than the log beside it: it does not include entry {id}, which compaction has \
                 removed; {REPLACE_THE_NODE}",
                self.log.checkpoint_path().display()
            );
            // The Raft group stops, so this may block. With other replicas, the next start sets the log aside.
            self.log.mark_damaged(&damage).map_err(io::Error::other)?;
            return Err(io::Error::other(damage));
        }
        if id.index == run.last {
            self.at.next_offset = run.next_offset;
        }
        // At a start, openraft looks at each entry after the checkpoint, whether it is joined or not.
        let entries = id.index.get() - self.at.applied.map_or(0, |applied| applied.index.get());
        self.bytes_since += entries * EXPANDED_ENTRY_BYTES as u64;
        Ok(())
    }

    /// Publishes the watermarks before it answers the proposers, so that an acknowledged write can be read at once.
    fn answer(&mut self, answers: &mut Vec<(ApplyResponder, Applied)>) {
        self.publish();
        for (responder, applied) in answers.drain(..) {
            responder.send(applied);
        }
    }

    fn publish(&self) {
        self.committed.send_if_modified(|committed| {
            let moves = *committed < self.at.next_offset;
            *committed = self.at.next_offset.max(*committed);
            moves
        });
    }

    fn checkpoint_if_due(&mut self) {
        let is_due = self.bytes_since >= CHECKPOINT_BYTES;
        if !is_due || self.writer.is_busy() || !self.writer.is_flushed(self.at.applied) {
            return;
        }
        let (written, alive) = (self.checkpoint(), self.alive.clone());
        tokio::spawn(async move {
            let _alive = alive;
            if let Err(error) = written.await {
                // Nothing is lost: the log holds all entries, and the next maintenance tries again and reports the error.
                tracing::debug!(error = &error as &dyn std::error::Error, "a checkpoint was not written");
            }
        });
    }

    /// Returns a snapshot: the boundary with the current state. Without a boundary, it covers no entry.
    fn snapshot(&self) -> io::Result<Snapshot> {
        let boundary = self.at.boundary.as_ref();
        let last_membership = stored_membership(boundary.and_then(|boundary| boundary.membership.as_ref()))?;
        let meta = SnapshotMeta { last_log_id: boundary.map(|boundary| log_id(boundary.id)), last_membership };
        let next_offset = boundary.map_or(Offset::ZERO, |boundary| boundary.next_offset);
        let head = codec::encode_snapshot(&SnapshotData { next_offset, seen: self.at.seen, state: Bytes::new() });
        Ok(Snapshot { meta, snapshot: self.state.freeze().with_prefix(head) })
    }
}

fn stored_membership(membership: Option<&MembershipEntry>) -> io::Result<StoredMembership> {
    let Some((id, payload)) = membership else { return Ok(StoredMembership::default()) };
    let membership = codec::decode_membership(payload.clone()).map_err(io::Error::other)?;
    Ok(StoredMembership::new(Some(log_id(*id)), membership))
}

impl RaftStateMachine<TypeConfig> for LentMachine {
    type SnapshotData = FrozenState;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        // `checkpoint::load` has made sure that this is not beyond the end of the log.
        let applied = self.inherited.mark_optional(self.at.applied.map(log_id));
        let members = stored_membership(self.at.membership.as_ref())?;
        Ok((applied, self.inherited.mark_members(&members)))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let mut answers = Vec::new();
        let mut unpublished = 0;
        while let Some((entry, responder)) = entries.try_next().await? {
            self.apply_left_out(entry.log_id.index).await?;
            let applied = self.apply_entry(entry)?;
            answers.extend(responder.map(|responder| (responder, applied)));
            unpublished += 1;
            if unpublished == APPLY_ENTRIES_MAX {
                self.answer(&mut answers);
                unpublished = 0;
                // A long replay must not keep other tasks from this thread.
                tokio::task::yield_now().await;
            }
        }
        self.answer(&mut answers);
        self.checkpoint_if_due();
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder> {
        // openraft forces a snapshot if its log was purged and there is none. `checkpoint::load` rules that out, so the
        // boundary is not written at once: the next checkpoint includes it.
        if force && self.at.applied > self.at.boundary.as_ref().map(|boundary| boundary.id) {
            let (next_offset, membership) = (self.at.next_offset, self.at.membership.clone());
            self.at.boundary = self.at.applied.map(|id| Boundary { id, next_offset, membership });
        }
        if self.at.boundary.is_none() && !force {
            return None;
        }
        Some(SnapshotBuilder { snapshot: Some(self.marked_snapshot()) })
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder { snapshot: Some(self.marked_snapshot()) }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: FrozenState) -> io::Result<()> {
        let Some(id) = meta.last_log_id.as_ref().map(entry_id) else { return Ok(()) };
        let snapshot = snapshot.into_bytes().await.map_err(io::Error::other)?;
        let data = codec::decode_snapshot(snapshot).map_err(io::Error::other)?;
        self.adopt(data.seen.map_or(id, |seen| seen.max(id)), &data.state).map_err(io::Error::other)?;
        let stored = &meta.last_membership;
        let membership =
            stored.log_id().as_ref().map(|at| (entry_id(at), codec::encode_membership(stored.membership())));
        let boundary = Boundary { id, next_offset: data.next_offset, membership: membership.clone() };
        self.installed.set(boundary.clone());
        self.at = Checkpoint {
            applied: Some(id),
            next_offset: data.next_offset,
            seen: self.at.seen,
            membership,
            boundary: Some(boundary),
            reset_log: !checkpoint::holds(&self.log, id).map_err(io::Error::other)?,
            state: Bytes::new(),
        };
        // The checkpoint needs as much memory again.
        drop(data);
        let stop = self.stop.clone();
        until_it_fits(&stop, CheckpointError::is_disk_full, || self.checkpoint()).await.map_err(io::Error::other)?;
        self.publish();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        self.at.boundary.as_ref().map(|_| self.marked_snapshot()).transpose()
    }
}

/// A snapshot whose boundary is already on disk: see [`StateMachine::set_boundary`].
pub(crate) struct SnapshotBuilder {
    snapshot: Option<io::Result<Snapshot>>,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = FrozenState;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        self.snapshot.take().unwrap_or_else(|| Err(io::Error::other("this snapshot was built already")))
    }
}
