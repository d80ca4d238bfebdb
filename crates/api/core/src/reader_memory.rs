//! The memory that readers hold until their connections have taken it: decoded records, messages of workers, and
//! answers of other nodes.
//!
//! Owns: one limit for all readers. At the limit, new requests for memory wait. After a moment, readers that hold
//! memory while their clients read nothing have to release it ([`ReaderMemory::wanted`]).
//!
//! Batches that are sent as they are in the log do not count: they are slices of its files and hold no memory.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use highwater_runtime::admission::{AdmissionError, ByteBudget, BytePermit, Holder};
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::COPIED_BELOW_BYTES;

/// The interval at which holders of memory are notified while a request for memory waits.
const NOTICE_INTERVAL: Duration = Duration::from_millis(500);

/// The memory budget of readers, as described in the module's documentation. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub struct ReaderMemory {
    budget: ByteBudget,
    wanted: Arc<Notify>,
    /// Counts the answers that exist without a permit, and limits nothing.
    overdrawn: ByteBudget,
    holder: Option<Holder>,
}

impl ReaderMemory {
    pub fn of(budget: ByteBudget) -> Self {
        Self { budget, wanted: Arc::default(), overdrawn: ByteBudget::new(usize::MAX), holder: None }
    }

    #[cfg(test)]
    pub(crate) fn new(bytes: usize) -> Self {
        Self::of(ByteBudget::new(bytes))
    }

    /// Returns another budget whose holders get the same notices.
    pub(crate) fn beside(&self, budget: ByteBudget) -> Self {
        Self { budget, wanted: Arc::clone(&self.wanted), overdrawn: self.overdrawn.clone(), holder: None }
    }

    /// Returns the share of a holder, or without one the whole budget.
    #[must_use]
    pub fn share_of(&self, holder: Option<&Holder>) -> Self {
        Self { holder: holder.cloned(), ..self.beside(self.budget.share_of(holder)) }
    }

    /// Waits until `bytes` are free, and takes them. A request for more than the budget or the share takes all of it.
    pub async fn acquire(&self, bytes: usize) -> Result<BytePermit, AdmissionError> {
        if let Some(permit) = self.try_acquire(bytes) {
            return Ok(permit);
        }
        // Most callers have their answer already.
        let _waiting = self.overdraw(bytes);
        let mut acquiring = pin!(self.budget.acquire(bytes.min(self.budget.total())));
        loop {
            match timeout(NOTICE_INTERVAL, &mut acquiring).await {
                Ok(acquired) => return acquired,
                Err(_) => self.wanted.notify_waiters(),
            }
        }
    }

    /// Does the same if that needs no wait.
    #[must_use]
    pub fn try_acquire(&self, bytes: usize) -> Option<BytePermit> {
        self.budget.try_acquire(bytes.min(self.budget.total()))
    }

    /// Counts an answer for which the share has no room, so that a node that runs out of memory knows whose it is.
    #[must_use]
    pub fn overdraw(&self, bytes: usize) -> Option<BytePermit> {
        self.overdrawn.share_of(self.holder.as_ref()).try_acquire(bytes)
    }

    /// Returns whether more than another share is counted in that way.
    pub fn is_overdrawn(&self) -> bool {
        self.overdrawn.share_of(self.holder.as_ref()).held() > self.budget.total()
    }

    pub(crate) const fn overdrawn(&self) -> &ByteBudget {
        &self.overdrawn
    }

    /// Waits for the memory of an encoded answer, if it is large and for a user. The front keeps the permit until it is sent.
    pub async fn admit_answer(
        &self,
        holder: Option<&Holder>,
        pieces: &[Bytes],
    ) -> Result<Option<BytePermit>, AdmissionError> {
        self.admit_bytes(holder, pieces.iter().map(Bytes::len).sum()).await
    }

    /// Does the same for an answer of this size.
    pub async fn admit_bytes(
        &self,
        holder: Option<&Holder>,
        bytes: usize,
    ) -> Result<Option<BytePermit>, AdmissionError> {
        if bytes < COPIED_BELOW_BYTES || holder.is_none() {
            return Ok(None);
        }
        self.share_of(holder).acquire(bytes).await.map(Some)
    }

    /// Resolves when a request for memory has waited for a moment.
    pub async fn wanted(&self) {
        self.wanted.notified().await;
    }

    pub const fn budget(&self) -> &ByteBudget {
        &self.budget
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn holders_of_memory_are_notified_when_others_wait_for_it() {
        let memory = ReaderMemory::new(100);
        let held = memory.acquire(1_000).await.unwrap();
        assert_eq!(held.bytes(), 100, "what is larger takes all");
        let holder = async {
            memory.wanted().await;
            drop(held);
        };
        let (waited, ()) = tokio::join!(memory.acquire(10), holder);
        assert_eq!(waited.unwrap().bytes(), 10);
    }
}
