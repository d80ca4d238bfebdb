//! Admission: work takes bytes from a budget before memory is allocated for it.
//!
//! Owns: the byte permits of the node, with one [`ByteBudget`] for each class of work (produce in flight, decoded
//! reads).
//!
//! Never: refuses a request that fits the budget. A request waits in order of arrival, and while it waits, nothing more
//! is read from its client. This is the back-pressure that bounds memory.
//!
//! A budget that clients share gives each [`Holder`] a share of it. A request first waits behind those of its own holder,
//! and only then for the whole budget, so a holder that wants more than its share delays nobody else.
//!
//! Invariant: the permits of a budget never add up to more than its total, nor those of a holder to more than its share.
//! A permit travels with its bytes and returns them when it is dropped, whether after the append or because the client
//! is gone.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The number of accounts from which unused ones are removed.
const ACCOUNTS_MIN: usize = 64;

/// The bytes that one class of work may hold at once, or a holder's share of them. Some budgets count places instead of
/// bytes. Cheap to clone; clones share the budget.
#[derive(Clone)]
pub struct ByteBudget {
    whole: Arc<Whole>,
    /// What is left of the holder's share; `None` for the whole budget.
    own: Option<Arc<Semaphore>>,
}

struct Whole {
    free: Arc<Semaphore>,
    total: usize,
    share: usize,
    accounts: Mutex<Accounts>,
    held_back: AtomicU64,
}

/// An account lasts as long as a permit or a [`ByteBudget`] of its holder.
#[derive(Default)]
struct Accounts {
    by_holder: BTreeMap<Holder, Weak<Semaphore>>,
    in_use_lately: usize,
}

/// Somebody who gets a share of a budget.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Holder {
    /// A user, on all of its connections.
    User(Arc<str>),
    /// The clients at an address, while it is not known who they are. See [`Holder::at`].
    Address(IpAddr),
    /// A part of another holder, such as its connections to one port.
    Part(Box<Holder>, Arc<str>),
}

impl Holder {
    /// Returns the holder for an address. One machine can choose any address of an IPv6 network, so these are one holder.
    pub fn at(address: IpAddr) -> Self {
        Self::Address(match address.to_canonical() {
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
            address @ IpAddr::V4(_) => address,
        })
    }

    /// Returns the user that this holder is, or is a part of.
    pub fn user(&self) -> Option<&Arc<str>> {
        match self {
            Self::User(name) => Some(name),
            Self::Address(_) => None,
            Self::Part(whole, _) => whole.user(),
        }
    }

    /// Returns the part of this holder with a name.
    #[must_use]
    pub fn part(&self, name: &str) -> Self {
        Self::Part(Box::new(self.clone()), name.into())
    }
}

/// A number of bytes of a budget, returned when the permit is dropped.
#[derive(Debug)]
pub struct BytePermit {
    permit: OwnedSemaphorePermit,
    /// As many bytes of the holder's share.
    own: Option<OwnedSemaphorePermit>,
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
    #[error("the node is stopping and accepts no more requests")]
    Closed,
}

impl ByteBudget {
    /// Creates a budget of `total` bytes. Values above 4 GiB minus one byte are reduced to that.
    pub fn new(total: usize) -> Self {
        Self::with_share(total, total)
    }

    /// Creates a budget of which one holder may have `share`. Holders take turns even if that is all of it.
    pub fn with_share(total: usize, share: usize) -> Self {
        let total = total.min(u32::MAX as usize);
        let (free, (accounts, held_back)) = (Arc::new(Semaphore::new(total)), Default::default());
        Self { whole: Arc::new(Whole { free, total, share: share.min(total), accounts, held_back }), own: None }
    }

    /// Returns the share of a holder, or without one the whole budget.
    #[must_use]
    pub fn share_of(&self, holder: Option<&Holder>) -> Self {
        Self { whole: Arc::clone(&self.whole), own: holder.map(|holder| self.whole.account_of(holder)) }
    }

    /// Waits until `bytes` are free and takes them. Dropping the future gives up the place in the queue.
    ///
    /// # Errors
    /// When `bytes` exceed [`ByteBudget::total`], or the budget is closed.
    pub async fn acquire(&self, bytes: usize) -> Result<BytePermit, AdmissionError> {
        let count = self.checked(bytes)?;
        let own = match &self.own {
            None => None,
            Some(own) => Some(match self.try_own(own, count) {
                Some(permit) => permit,
                // Boxed, because few requests wait here, and all would have the room for it.
                None => {
                    Box::pin(Arc::clone(own).acquire_many_owned(count)).await.map_err(|_| AdmissionError::Closed)?
                }
            }),
        };
        let permit = Arc::clone(&self.whole.free).acquire_many_owned(count).await;
        Ok(BytePermit { permit: permit.map_err(|_| AdmissionError::Closed)?, own })
    }

    /// Takes `bytes` if they are free now.
    #[must_use]
    pub fn try_acquire(&self, bytes: usize) -> Option<BytePermit> {
        let count = self.checked(bytes).ok()?;
        let own = match &self.own {
            None => None,
            Some(own) => Some(self.try_own(own, count)?),
        };
        Some(BytePermit { permit: Arc::clone(&self.whole.free).try_acquire_many_owned(count).ok()?, own })
    }

    /// Adds `bytes` to a permit of this budget or share, if they are free now. Returns whether it did.
    ///
    /// # Panics
    /// When the permit is of another budget or share.
    #[must_use]
    pub fn try_grow(&self, permit: &mut BytePermit, bytes: usize) -> bool {
        self.try_acquire(bytes).map(|more| permit.merge(more)).is_some()
    }

    /// Returns the number of free bytes.
    pub fn available(&self) -> usize {
        let free = self.whole.free.available_permits();
        self.own.as_ref().map_or(free, |own| free.min(own.available_permits()))
    }

    /// Returns the number of bytes that are taken from the budget, or from the share.
    pub fn held(&self) -> usize {
        self.total() - self.own.as_ref().unwrap_or(&self.whole.free).available_permits()
    }

    /// Returns the number of bytes that each holder has taken.
    pub fn holdings(&self) -> Vec<(Holder, usize)> {
        let mut holdings = Vec::new();
        for (holder, account) in &self.whole.accounts().by_holder {
            if let Some(account) = account.upgrade() {
                holdings.push((holder.clone(), self.whole.share - account.available_permits()));
            }
        }
        holdings
    }

    /// Returns the size of the budget, or of the share.
    pub fn total(&self) -> usize {
        if self.own.is_some() { self.whole.share } else { self.whole.total }
    }

    /// Returns how often a request of any holder has found its share used up.
    pub fn held_back(&self) -> u64 {
        self.whole.held_back.load(Ordering::Relaxed)
    }

    /// Fails all waiting requests. Permits that were granted stay valid.
    pub fn close(&self) {
        self.whole.free.close();
        self.whole.accounts().by_holder.values().filter_map(Weak::upgrade).for_each(|own| own.close());
    }

    fn try_own(&self, own: &Arc<Semaphore>, count: u32) -> Option<OwnedSemaphorePermit> {
        let taken = Arc::clone(own).try_acquire_many_owned(count);
        taken.inspect_err(|_| _ = self.whole.held_back.fetch_add(1, Ordering::Relaxed)).ok()
    }

    fn checked(&self, bytes: usize) -> Result<u32, AdmissionError> {
        match u32::try_from(bytes) {
            Ok(count) if bytes <= self.total() => Ok(count),
            _ => Err(AdmissionError::LargerThanBudget { bytes, total: self.total() }),
        }
    }
}

impl Whole {
    fn accounts(&self) -> MutexGuard<'_, Accounts> {
        self.accounts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn account_of(&self, holder: &Holder) -> Arc<Semaphore> {
        let mut accounts = self.accounts();
        if let Some(account) = accounts.by_holder.get(holder).and_then(Weak::upgrade) {
            return account;
        }
        if accounts.by_holder.len() >= ACCOUNTS_MIN.max(2 * accounts.in_use_lately) {
            accounts.by_holder.retain(|_, account| account.strong_count() > 0);
            accounts.in_use_lately = accounts.by_holder.len();
        }
        let account = Arc::new(Semaphore::new(self.share));
        accounts.by_holder.insert(holder.clone(), Arc::downgrade(&account));
        account
    }
}

impl fmt::Debug for ByteBudget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ByteBudget({} of {} free)", self.available(), self.total())
    }
}

impl BytePermit {
    /// Returns the number of bytes that the permit covers.
    pub fn bytes(&self) -> usize {
        self.permit.num_permits()
    }

    /// Adds the bytes of another permit.
    ///
    /// # Panics
    /// When it is of another budget or share.
    pub fn merge(&mut self, more: Self) {
        self.permit.merge(more.permit);
        self.own.iter_mut().zip(more.own).for_each(|(held, more)| held.merge(more));
    }

    /// Moves `bytes` into a permit of their own, for a part of the work that ends separately; `None` if the permit has
    /// fewer.
    #[must_use]
    pub fn split_off(&mut self, bytes: usize) -> Option<Self> {
        Some(Self { permit: self.permit.split(bytes)?, own: self.own.as_mut().and_then(|own| own.split(bytes)) })
    }

    /// Returns all but `bytes` to the budget, once it is known that no more are needed.
    pub fn shrink_to(&mut self, bytes: usize) {
        drop(self.split_off(self.bytes().saturating_sub(bytes)));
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
    async fn a_holder_that_wants_more_than_its_share_delays_nobody_else() {
        let budget = ByteBudget::with_share(100, 80);
        let share = |name: &str| budget.share_of(Some(&Holder::User(name.into())));
        let mut held = share("greedy").acquire(70).await.unwrap();
        let greedy = share("greedy");
        assert!(greedy.try_grow(&mut held, 10) && !greedy.try_grow(&mut held, 1));
        let mut more = Box::pin(greedy.acquire(30));
        assert!(more.as_mut().now_or_never().is_none(), "the share outlives the handle that its permit came from");
        assert_eq!((greedy.held(), greedy.available(), budget.available(), budget.held_back()), (80, 0, 20, 2));
        let mut other = share("other").try_acquire(20).unwrap();
        assert!(!share("other").try_grow(&mut other, 1) && share("other").held() == 20, "the whole budget is used up");
        drop(held.split_off(10));
        held.shrink_to(50);
        drop((more.await.unwrap(), held, other));
        assert_eq!((greedy.available(), budget.available()), (80, 100));
        assert_eq!(greedy.acquire(81).await.unwrap_err(), AdmissionError::LargerThanBudget { bytes: 81, total: 80 });
    }

    #[test]
    fn holders_without_permits_are_forgotten() {
        let (budget, at) = (ByteBudget::with_share(10, 5), |text: &str| Holder::at(text.parse().unwrap()));
        let _held = budget.share_of(Some(&at("2001:db8::1"))).try_acquire(5).unwrap();
        (0..1_000_u32).for_each(|bits| drop(budget.share_of(Some(&Holder::at(bits.to_be_bytes().into())))));
        assert!(budget.whole.accounts().by_holder.len() <= ACCOUNTS_MIN);
        assert_eq!(budget.share_of(Some(&at("2001:db8::2"))).available(), 0, "an IPv6 network is one holder");
        assert_eq!(at("::ffff:10.0.0.1"), at("10.0.0.1"));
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
