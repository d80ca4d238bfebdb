//! Seals a partition between the last look at its messages and the deletion of its topic, so that it confirms no record that
//! the deletion would take along.
//!
//! A seal is a note, so the next leader keeps it. The writer takes no batch while there is one. The batches wait: they are
//! stored when the last seal is lifted, and refused when the partition is deleted.
//!
//! Invariant: a seal is lifted only after the metadata has confirmed that the topic still exists.

use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, Bytes};
use highwater_groups::queue::QueuesImage;
use highwater_types::Term;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::error::DeleteError;
use super::{PartitionHandle, partition_of};
use crate::clock::Clock;
use crate::controller::ControllerHandle;
use crate::router::Router;

/// The time after which a leader lifts the seals of a caller that has failed.
pub const SEAL_TIMEOUT: Duration = Duration::from_secs(30);

/// The first byte of the key of a seal. The id of the seal follows.
const KEY_PREFIX: u8 = b'#';

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct SealState {
    count: usize,
    /// When this replica learned of the newest seal; `None` without one.
    since: Option<Instant>,
    /// True once the writer has stopped, and its batches in flight are decided.
    is_quiet: bool,
}

impl SealState {
    pub(super) const fn is_sealed(self) -> bool {
        self.count > 0
    }

    pub(super) fn is_overdue(self, now: Instant) -> bool {
        self.since.is_some_and(|since| now >= since + SEAL_TIMEOUT)
    }
}

/// The seals of one replica. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub(super) struct Seals {
    pub(super) state: watch::Sender<SealState>,
    clock: Clock,
    /// Wakes [`lift_overdue_seals`].
    pub(super) overdue: Arc<Notify>,
}

impl Seals {
    pub(super) fn new(clock: Clock, overdue: Arc<Notify>) -> Self {
        Self { state: watch::Sender::default(), clock, overdue }
    }

    /// Takes the seals from the notes. Those that a standby has copied from its source do not stop the copying.
    pub(super) fn follow(&self, image: &QueuesImage) {
        let count = if image.source_end().is_some() { 0 } else { keys_in(image).count() };
        self.state.send_if_modified(|state| {
            let before = *state;
            if count == 0 {
                *state = SealState::default();
            } else if count > state.count {
                state.since = Some(self.clock.instant());
            }
            state.count = count;
            *state != before
        });
    }

    pub(super) fn report_quiet(&self) {
        self.state.send_if_modified(|state| state.is_sealed() && !std::mem::replace(&mut state.is_quiet, true));
    }
}

fn key_of(id: u64) -> Bytes {
    let mut key = vec![KEY_PREFIX];
    key.put_u64(id);
    key.into()
}

fn keys_in(image: &QueuesImage) -> impl Iterator<Item = &Bytes> {
    let start = Bound::Included(Bytes::from_static(&[KEY_PREFIX]));
    let end = Bound::Excluded(Bytes::from_static(&[KEY_PREFIX + 1]));
    image.notes().range((start, end)).map(|(key, _)| key)
}

impl PartitionHandle {
    /// Returns once no further record can be committed. The call may be repeated with the same id. Needs feature level 25.
    ///
    /// # Errors
    /// When this replica does not lead. The seal may exist nevertheless.
    pub async fn add_seal(&self, id: u64) -> Result<(), DeleteError> {
        let term = self.leading_term()?;
        self.write_notes_in(term, vec![(key_of(id), Some(Bytes::from_static(b"1")))]).await?;
        let mut state = self.seals.state.subscribe();
        let is_sealed = tokio::select! {
            state = state.wait_for(|state| state.is_quiet || !state.is_sealed()) => state.is_ok_and(|state| state.is_quiet),
            () = self.reader.stop.cancelled() => return Err(DeleteError::Stopped),
        };
        // A later leader may have committed batches that were in flight here.
        self.reader.confirmed_end().await?;
        if !is_sealed || self.leading_term()? != term {
            return Err(DeleteError::NotLeader { leader: None });
        }
        Ok(())
    }

    /// Lifts a seal, or all overdue ones, unless the topic is deleted.
    ///
    /// # Errors
    /// When this replica does not lead, or the metadata has no leader.
    pub async fn lift_seal(&self, id: Option<u64>, controller: &ControllerHandle) -> Result<(), DeleteError> {
        let term = self.leading_term()?;
        let keys: Vec<Bytes> = match id {
            Some(id) => vec![key_of(id)],
            None => self.queues.with_image(|image| keys_in(image).cloned().collect()),
        };
        if id.is_none() && !self.has_overdue_seal() {
            return Ok(());
        }
        if !controller.has_newest_image().await {
            return Err(DeleteError::OutcomeUnknown);
        }
        let topic = partition_of(self.log().key()).topic;
        if controller.every_image().borrow().topic_by_id(topic).is_none() {
            return Ok(());
        }
        self.write_notes_in(term, keys.into_iter().map(|key| (key, None)).collect()).await
    }

    pub(super) fn is_sealed(&self) -> bool {
        self.seals.state.borrow().is_sealed()
    }

    fn has_overdue_seal(&self) -> bool {
        self.seals.state.borrow().is_overdue(self.clock.instant())
    }

    fn leading_term(&self) -> Result<Term, DeleteError> {
        let led = self.leadership();
        if !led.serves_writes {
            return Err(DeleteError::NotLeader { leader: led.other_leader() });
        }
        Ok(led.term)
    }
}

/// Lifts the seals whose callers have failed. A writer repeats its notification for as long as it has such a seal.
pub(crate) async fn lift_overdue_seals(overdue: Arc<Notify>, router: Router, controller: ControllerHandle) {
    loop {
        overdue.notified().await;
        for (_, handle) in router.open_partitions_where(|_, handle| handle.has_overdue_seal()) {
            if handle.lift_seal(None, &controller).await.is_ok() {
                let partition = handle.replica().group();
                tracing::warn!(partition, "a deletion has not finished in time, so the partition takes records again");
            }
        }
    }
}
