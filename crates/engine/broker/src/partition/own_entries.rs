//! Proposes the rare entries that come from neither producers nor queues: deletions, changes of the catalog, and the
//! queues of a standby.

use std::sync::Arc;

use bytes::Bytes;
use highwater_storage::{EntryKind, ReserveError, framed_bytes};
use highwater_types::Term;
use tokio::sync::Semaphore;

use super::error::DeleteError;
use super::read::Reader;
use super::space::{Space, Writes};
use crate::raft::{Committed, OWN_BYTES_MAX, Proposal};

/// Proposes entries, one after another.
#[derive(Clone, Debug)]
pub(super) struct OwnEntries {
    space: Space,
    turn: Arc<Semaphore>,
}

impl OwnEntries {
    pub(super) fn new(space: Space) -> Self {
        Self { space, turn: Arc::new(Semaphore::new(1)) }
    }

    /// Returns once the entry is committed in this term, and applied.
    pub(super) async fn commit(
        &self,
        reader: &Reader,
        term: Term,
        kind: EntryKind,
        payload: Bytes,
    ) -> Result<(), DeleteError> {
        let bytes = framed_bytes(payload.len());
        let turn = Arc::clone(&self.turn).acquire_owned().await.map_err(|_| DeleteError::Stopped)?;
        let mut writes_paused = reader.replica.writes_paused();
        writes_paused.wait_for(|is_paused| !is_paused).await.map_err(|_| DeleteError::Stopped)?;
        let proposal = Proposal { kind, payload, term: Some(term), on_append: None, guard: None };
        let (replica, log, space) = (reader.replica.clone(), reader.log.clone(), self.space.clone());
        // A task of its own, because the caller may be cancelled while the space must stay claimed until the entry is
        // in the log. The task ends with the replica at the latest.
        let proposed = tokio::spawn(reader.replica.scope().run(async move {
            let needed = space.claim(Writes::Own, bytes) + OWN_BYTES_MAX;
            let proposed = match log.reserve_urgently(needed) {
                Ok(()) => replica.submit(proposal).await.await.map_err(DeleteError::from),
                Err(error @ ReserveError::NotOpened(_)) => Err(DeleteError::NotOpened { reason: error.to_string() }),
                Err(no_space) => Err(DeleteError::DiskFull { reason: no_space.to_string() }),
            };
            space.claim(Writes::Own, 0);
            drop(turn);
            proposed
        }));
        let _committed: Committed = proposed.await.ok().flatten().ok_or(DeleteError::OutcomeUnknown)??;
        Ok(())
    }
}
