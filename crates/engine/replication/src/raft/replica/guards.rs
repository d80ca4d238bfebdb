//! Guards that last until they are dropped: one holds back writes, the other prevents concurrent membership changes.
//!
//! Never: waits. A caller that gets no guard tries again later.

use tokio::sync::{SemaphorePermit, watch};

use super::Replica;

/// A guard that holds back writes.
pub(in crate::raft) struct WritePause(Replica);

impl Drop for WritePause {
    fn drop(&mut self) {
        self.0.0.writes_paused.send_replace(false);
    }
}

impl Replica {
    /// Returns a watch that is set while writes have to wait for a transfer of the leadership.
    pub fn writes_paused(&self) -> watch::Receiver<bool> {
        self.0.writes_paused.subscribe()
    }

    /// Holds back writes until the returned guard is dropped. Returns `None` if they are held back already.
    pub(in crate::raft) fn pause_writes(&self) -> Option<WritePause> {
        let is_first = self.0.writes_paused.send_if_modified(|is_paused| !std::mem::replace(is_paused, true));
        is_first.then(|| WritePause(self.clone()))
    }

    /// Prevents other membership changes until the returned permit is dropped. Returns `None` if one is in progress.
    pub(in crate::raft) fn begin_membership_change(&self) -> Option<SemaphorePermit<'_>> {
        self.0.membership_changes.try_acquire().ok()
    }
}
