//! Admission: work takes bytes from a budget before memory is allocated for it.
//!
//! Owns: the byte permits of the node, with one [`ByteBudget`] for each class of work (produce in flight, decoded
//! reads).
//!
//! Never: refuses a request that fits the budget. A request waits in order of arrival, and while it waits, nothing more
//! is read from its client. This is the back-pressure that bounds memory.
//!
//! Invariant: the permits of a budget never add up to more than its total. A permit travels with its bytes and returns
//! them when it is dropped, whether after the append or because the client is gone.

use std::fmt;
use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The bytes that one class of work may hold at once. Cheap to clone; clones share the budget.
#[derive(Clone)]
pub struct ByteBudget {
    semaphore: Arc<Semaphore>,
    total: usize,
}

/// A number of bytes of a budget, returned when the permit is dropped.
#[derive(Debug)]
pub struct BytePermit {
    // Held only for its drop.
    permit: OwnedSemaphorePermit,
}

/// The reason why no permit was granted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AdmissionError {
    /// The request exceeds the whole budget, so waiting would never end.
    #[error("{bytes} bytes exceed the memory limit of this node ({total} bytes); send less, or raise the limit")]
    LargerThanBudget {
        /// The requested bytes.
        bytes: usize,
        /// The size of the budget.
        total: usize,
    },
    /// The node is stopping.
    #[error("the node is stopping and accepts no more requests")]
    Closed,
}

impl ByteBudget {
    /// Creates a budget of `total` bytes. Values above 4 GiB minus one byte are reduced to that.
    #[must_use]
    pub fn new(total: usize) -> Self {
        let total = total.min(u32::MAX as usize);
        Self { semaphore: Arc::new(Semaphore::new(total)), total }
    }

    /// Waits until `bytes` are free and takes them. Dropping the future gives up the place in the queue.
    ///
    /// # Errors
    /// When `bytes` exceed the whole budget, or the budget is closed.
    pub async fn acquire(&self, bytes: usize) -> Result<BytePermit, AdmissionError> {
        let count = self.checked(bytes)?;
        match Arc::clone(&self.semaphore).acquire_many_owned(count).await {
            Ok(permit) => Ok(BytePermit { permit }),
            Err(_) => Err(AdmissionError::Closed),
        }
    }

    /// Takes `bytes` if they are free now.
    #[must_use]
    pub fn try_acquire(&self, bytes: usize) -> Option<BytePermit> {
        let count = self.checked(bytes).ok()?;
        let permit = Arc::clone(&self.semaphore).try_acquire_many_owned(count).ok()?;
        Some(BytePermit { permit })
    }

    /// Returns the number of free bytes.
    #[must_use]
    pub fn available(&self) -> usize {
        self.semaphore.available_permits()
    }

    /// Returns the size of the budget.
    #[must_use]
    pub const fn total(&self) -> usize {
        self.total
    }

    /// Fails all waiting requests. Permits that were granted stay valid.
    pub fn close(&self) {
        self.semaphore.close();
    }

    fn checked(&self, bytes: usize) -> Result<u32, AdmissionError> {
        match u32::try_from(bytes) {
            Ok(count) if bytes <= self.total => Ok(count),
            _ => Err(AdmissionError::LargerThanBudget { bytes, total: self.total }),
        }
    }
}

impl fmt::Debug for ByteBudget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ByteBudget({} of {} free)", self.available(), self.total)
    }
}

impl BytePermit {
    /// Returns the number of bytes that the permit covers.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.permit.num_permits()
    }

    /// Moves `bytes` into a permit of their own, for a part of the work that ends separately; `None` if the permit has
    /// fewer.
    #[must_use]
    pub fn split_off(&mut self, bytes: usize) -> Option<Self> {
        Some(Self { permit: self.permit.split(bytes)? })
    }

    /// Returns all but `bytes` to the budget, once it is known that no more are needed.
    pub fn shrink_to(&mut self, bytes: usize) {
        drop(self.permit.split(self.bytes().saturating_sub(bytes)));
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_budget_is_never_overdrawn() {
        let budget = ByteBudget::new(100);
        let first = budget.acquire(60).await.unwrap();
        assert_eq!((first.bytes(), budget.available()), (60, 40));
        let mut shrunk = budget.acquire(40).await.unwrap();
        shrunk.shrink_to(50);
        assert_eq!(shrunk.bytes(), 40, "it does not grow");
        assert!(shrunk.split_off(41).is_none());
        let part = shrunk.split_off(25).unwrap();
        assert_eq!((part.bytes(), shrunk.bytes(), budget.available()), (25, 15, 0));
        drop((part, std::mem::replace(&mut shrunk, budget.try_acquire(0).unwrap())));
        assert_eq!(budget.available(), 40);
        let mut shrunk = budget.acquire(40).await.unwrap();
        shrunk.shrink_to(10);
        assert_eq!((shrunk.bytes(), budget.available()), (10, 30));
        drop(shrunk);
        let mut second = Box::pin(budget.acquire(60));
        assert!(second.as_mut().now_or_never().is_none(), "it has to wait");
        assert!(budget.try_acquire(1).is_none(), "no request overtakes a waiting one");
        drop(first);
        assert_eq!(second.await.unwrap().bytes(), 60);
        assert_eq!(budget.available(), 100);
    }

    #[tokio::test]
    async fn a_request_that_gives_up_waiting_holds_nothing() {
        let budget = ByteBudget::new(10);
        let held = budget.acquire(10).await.unwrap();
        let mut waiting = Box::pin(budget.acquire(5));
        assert!(waiting.as_mut().now_or_never().is_none());
        drop(waiting);
        drop(held);
        assert_eq!(budget.available(), 10);
    }

    #[tokio::test]
    async fn a_request_that_can_never_fit_is_refused() {
        let budget = ByteBudget::new(10);
        let refusal = budget.acquire(11).await.unwrap_err();
        assert_eq!(refusal, AdmissionError::LargerThanBudget { bytes: 11, total: 10 });
        budget.close();
        assert_eq!(budget.acquire(1).await.unwrap_err(), AdmissionError::Closed);
    }
}
