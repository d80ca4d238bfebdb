//! The budget for the images and the lease tables of queues. Failures and expiries cannot be refused, so it grants
//! nothing: it tells each queue its [`Supply`], and the queue then takes fewer messages.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use highwater_groups::queue::{GroupId, QueuesImage, Supply};
use highwater_metadata::TopicHolder;
use highwater_types::TopicName;
use highwater_types::shares::{MemoryState, may_hold};
use ring::digest::{SHA256, digest};

use super::{Account, Charge, Held};

/// Sizes are counted in these steps, so that few changes need the lock of the budget.
const STEP_BYTES: usize = 2 << 10;

/// A queue counts against its creator, so that the readers of a topic cannot use up each other's shares.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Holder {
    Creator(u64),
    Topic(TopicName),
}

#[derive(Debug)]
pub(super) struct QueueBudget {
    total: usize,
    held: Mutex<Held<Holder>>,
    /// True from half of the total on, until less than a third is in use.
    is_short: AtomicBool,
}

impl QueueBudget {
    pub(super) const fn new(total: usize) -> Self {
        Self { total, held: Mutex::new(Held::new()), is_short: AtomicBool::new(false) }
    }

    fn held(&self) -> MutexGuard<'_, Held<Holder>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn replace(&self, holder: &Holder, old: usize, new: usize) {
        let mut held = self.held();
        held.replace(holder, old, new, self.total);
        let was_short = self.is_short.load(Ordering::Relaxed);
        if !was_short && held.counted > self.total / 2 {
            self.is_short.store(true, Ordering::Relaxed);
            tracing::warn!(
                bytes = held.counted,
                "queue groups have filled half of their memory, so those of the users with the most read less ahead, \
                 and slow down when it is full; raise limits.memory_bytes"
            );
        } else if was_short && held.counted < self.total / 3 {
            self.is_short.store(false, Ordering::Relaxed);
            tracing::info!(bytes = held.counted, "queue groups have enough memory again");
        }
    }

    fn supply(&self, holder: impl FnOnce() -> Holder, memory: MemoryState) -> Supply {
        let is_short = self.is_short.load(Ordering::Relaxed);
        if !is_short && memory == MemoryState::Enough {
            return Supply::Enough;
        }
        let held = self.held();
        let own = held.of(&holder());
        if !memory.allows(own, self.total) {
            return Supply::Exhausted;
        }
        // Others may have exceeded their shares, which must not cost a holder with less than half of an equal part.
        if !is_short || own * held.by_holder.len() < self.total / 2 {
            Supply::Enough
        } else if may_hold(own, held.counted, self.total) {
            Supply::Short
        } else {
            Supply::Exhausted
        }
    }
}

/// Returns what a queue group stores about the user who has created it.
pub fn creator_hash(user: &str) -> u64 {
    digest(&SHA256, user.as_bytes()).as_ref().first_chunk().copied().map_or(0, u64::from_be_bytes)
}

impl Charge {
    /// The group of a declared queue has no creator, and counts against that of its topic.
    fn holder_of(&self, creator: Option<u64>) -> Holder {
        let of_topic = || match &self.holder {
            TopicHolder::User(user) => Holder::Creator(creator_hash(user)),
            TopicHolder::Topic(name) => Holder::Topic(name.clone()),
        };
        creator.map_or_else(|| self.queue_holder.get_or_init(of_topic).clone(), Holder::Creator)
    }
}

impl Account {
    /// Returns the supply for a queue with this creator.
    pub(crate) fn supply(&self, creator: Option<u64>) -> Supply {
        let Some(own) = &self.0 else { return Supply::Enough };
        own.memory.0.queues.supply(|| own.holder_of(creator), own.memory.shortage().state())
    }

    /// Returns an empty charge for a queue with this creator.
    pub(crate) fn for_queue(&self, creator: Option<u64>) -> QueueCharge {
        QueueCharge { account: self.clone(), creator, bytes: 0 }
    }
}

/// Memory of a queue that counts until this is dropped.
#[derive(Debug, Default)]
pub(crate) struct QueueCharge {
    account: Account,
    creator: Option<u64>,
    bytes: usize,
}

impl QueueCharge {
    pub(crate) fn set(&mut self, bytes: usize) {
        let new = bytes - bytes % STEP_BYTES;
        let old = std::mem::replace(&mut self.bytes, new);
        if old != new
            && let Some(own) = &self.account.0
        {
            own.memory.0.queues.replace(&own.holder_of(self.creator), old, new);
        }
    }
}

impl Drop for QueueCharge {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// The charges for the image of one replica.
#[derive(Debug, Default)]
pub(crate) struct ImageCharges {
    queues: BTreeMap<GroupId, QueueCharge>,
    erased: QueueCharge,
}

impl ImageCharges {
    pub(crate) fn new(account: &Account, image: &QueuesImage) -> Self {
        let mut charges = Self { queues: BTreeMap::new(), erased: account.for_queue(None) };
        charges.update(image, image.queues().map(|(group, _)| group));
        charges
    }

    /// Counts the erased ranges and these queues again.
    pub(crate) fn update<'a>(&mut self, image: &QueuesImage, changed: impl Iterator<Item = &'a GroupId>) {
        self.erased.set(image.erased().ranges().bytes());
        for group in changed {
            let Some(queue) = image.queue(group) else {
                self.queues.remove(group);
                continue;
            };
            let new = || self.erased.account.for_queue(queue.config().creator);
            self.queues.entry(group.clone()).or_insert_with(new).set(queue.bytes());
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.queues.values().chain([&self.erased]).map(|charge| charge.bytes).sum()
    }
}
