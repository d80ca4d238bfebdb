//! The budgets for what the partitions of a node store and also hold in memory. The reasons are in `docs/adr/175`.
//!
//! Every replica reports what it has applied, whatever the budget says. Only a leader refuses more.

mod eviction;
mod queues;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use highwater_metadata::TopicHolder;
use highwater_types::shares::{MEMORY_IS_SHORT, MemoryState, may_hold};
use tokio::sync::Notify;

use self::eviction::Evictable;
use self::queues::QueueBudget;
pub use self::queues::creator_hash;
pub(crate) use self::queues::{ImageCharges, QueueCharge};
use crate::shortage::Shortage;

/// A topic's holder has used up its share. Nothing was stored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoMemory {
    #[error(
        "{0} has used up its share of the memory for sorted sets, locks, idempotency keys and saved messages; remove some \
         of them, or raise limits.memory_bytes"
    )]
    Share(TopicHolder),
    #[error("{0} cannot add to its sorted sets, locks, idempotency keys and saved messages, because {MEMORY_IS_SHORT}")]
    Short(TopicHolder),
}

/// The budgets of one node. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub(crate) struct StateMemory(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    /// The limit for [`Part::Kept`] and [`Part::Keys`].
    total: usize,
    held: Mutex<Held<TopicHolder>>,
    queues: QueueBudget,
    results: Evictable,
    producers: Evictable,
    has_surplus: Notify,
    shortage: Shortage,
}

#[derive(Debug)]
struct Held<H> {
    by_holder: BTreeMap<H, usize>,
    /// Their sum, without what any of them has beyond the largest share. Otherwise a holder that has got more from an earlier
    /// release, or from other leaders, would leave nothing to the others.
    counted: usize,
}

impl<H: Clone + Ord> Held<H> {
    const fn new() -> Self {
        Self { by_holder: BTreeMap::new(), counted: 0 }
    }

    fn of(&self, holder: &H) -> usize {
        self.by_holder.get(holder).copied().unwrap_or(0)
    }

    fn replace(&mut self, holder: &H, old: usize, new: usize, total: usize) {
        let share_max = total - total / 20;
        let before = self.of(holder);
        let after = before + new - old;
        self.counted = self.counted + after.min(share_max) - before.min(share_max);
        if after == 0 {
            self.by_holder.remove(holder);
        } else {
            self.by_holder.insert(holder.clone(), after);
        }
    }
}

impl StateMemory {
    pub(crate) fn new(total: usize, shortage: Shortage) -> Self {
        Self(Arc::new(Shared {
            total,
            held: Mutex::new(Held::new()),
            queues: QueueBudget::new(total / 2),
            results: Evictable::new(Part::Results, total / 2, shortage.clone()),
            producers: Evictable::new(Part::Producers, total / 4, shortage.clone()),
            has_surplus: Notify::new(),
            shortage,
        }))
    }

    pub(crate) fn shortage(&self) -> &Shortage {
        &self.0.shortage
    }

    /// Returns the account for one replica of a topic of this holder.
    pub(crate) fn account(&self, holder: TopicHolder) -> Account {
        Account(Some(Arc::new(self.charge(holder))))
    }

    fn charge(&self, holder: TopicHolder) -> Charge {
        Charge { memory: self.clone(), holder, queue_holder: OnceLock::new(), parts: Default::default() }
    }

    fn held(&self) -> MutexGuard<'_, Held<TopicHolder>> {
        self.0.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A part of the state of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    /// Notes and retained records.
    Kept,
    Keys,
    Results,
    Producers,
}

const PARTS: [Part; 4] = [Part::Kept, Part::Keys, Part::Results, Part::Producers];

/// Memory that counts against a holder until this is dropped.
#[derive(Debug)]
pub(crate) struct Charge {
    memory: StateMemory,
    holder: TopicHolder,
    queue_holder: OnceLock<queues::Holder>,
    parts: [AtomicUsize; PARTS.len()],
}

impl Charge {
    const fn part(&self, part: Part) -> &AtomicUsize {
        let [kept, keys, results, producers] = &self.parts;
        match part {
            Part::Kept => kept,
            Part::Keys => keys,
            Part::Results => results,
            Part::Producers => producers,
        }
    }

    fn set(&self, part: Part, bytes: usize) {
        let old = self.part(part).swap(bytes, Ordering::Relaxed);
        if old == bytes {
            return;
        }
        let shared = &self.memory.0;
        match part {
            Part::Results => shared.results.replace(old, bytes, &shared.has_surplus),
            Part::Producers => shared.producers.replace(old, bytes, &shared.has_surplus),
            Part::Kept | Part::Keys => self.memory.held().replace(&self.holder, old, bytes, shared.total),
        }
    }

    /// Returns the locked accounts if the holder may have so many more bytes.
    fn admit(&self, bytes: usize) -> Result<MutexGuard<'_, Held<TopicHolder>>, NoMemory> {
        let held = self.memory.held();
        let own = held.of(&self.holder) + bytes;
        if bytes > 0 && !may_hold(own, held.counted + bytes, self.memory.0.total) {
            return Err(NoMemory::Share(self.holder.clone()));
        }
        if bytes > 0 && !self.memory.shortage().state().allows(own, self.memory.0.total) {
            return Err(NoMemory::Short(self.holder.clone()));
        }
        Ok(held)
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        PARTS.into_iter().for_each(|part| self.set(part, 0));
    }
}

/// What one replica holds. The default has no limit. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub struct Account(Option<Arc<Charge>>);

impl Account {
    /// Reports the size of a part. The caller holds the lock of that part.
    pub(crate) fn set(&self, part: Part, bytes: usize) {
        if let Some(charge) = &self.0 {
            charge.set(part, bytes);
        }
    }

    /// Returns whether the cluster is short of memory.
    pub(crate) fn memory_state(&self) -> MemoryState {
        self.0.as_ref().map_or(MemoryState::Enough, |charge| charge.memory.shortage().state())
    }

    /// Returns the size of all parts.
    pub(crate) fn bytes(&self) -> usize {
        self.0.iter().flat_map(|charge| &charge.parts).map(|bytes| bytes.load(Ordering::Relaxed)).sum()
    }

    /// Checks that the share has room for something that is too small to be worth a reservation.
    pub(crate) fn check(&self, bytes: usize) -> Result<(), NoMemory> {
        self.0.iter().try_for_each(|charge| charge.admit(bytes).map(drop))
    }

    /// Takes the room for a change. The caller keeps it until the change is applied or has failed.
    pub(crate) fn reserve(&self, bytes: usize) -> Result<Option<Charge>, NoMemory> {
        let Some(own) = &self.0 else { return Ok(None) };
        own.admit(bytes)?.replace(&own.holder, 0, bytes, own.memory.0.total);
        let reserved = own.memory.charge(own.holder.clone());
        reserved.part(Part::Kept).store(bytes, Ordering::Relaxed);
        Ok(Some(reserved))
    }
}
