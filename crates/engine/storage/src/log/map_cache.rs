//! Cache of the memory maps of segments and indexes.
//!
//! Owns: limiting their number over all logs of the process. Linux allows 65,530 maps per process, and a process that
//! needs more fails. Above [`MAPS_MAX`] the oldest maps are released, and the next reader maps the file again. Slices
//! of a released map stay valid and keep it alive until they are dropped.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, RwLock, Weak};

use super::segment::write;
use crate::locks::lock;

/// Half of what Linux allows. The rest is for maps that only a reader holds, for threads and for memory. Tests use a
/// small number, so that they all encounter released maps.
pub(super) const MAPS_MAX: usize = if cfg!(test) { 64 } else { 32_000 };

/// One cache for the whole process, because the kernel's limit applies per process.
static CACHE: MapCache = MapCache { held: Mutex::new(VecDeque::new()), maps_max: MAPS_MAX };

/// Cached value that can be loaded again from its file. Clones share state.
#[derive(Debug)]
pub(super) struct Slot<T>(Arc<RwLock<Option<T>>>);

/// A value that may hold a map.
pub(super) trait Mapped: Send + Sync + 'static {
    /// Returns whether the value holds a map. Other values must not be released.
    fn is_mapped(&self) -> bool;
}

trait Release: Send + Sync {
    fn release(&self);
}

struct MapCache {
    /// Oldest first; a slot appears once for each map that was put into it.
    held: Mutex<VecDeque<Weak<dyn Release>>>,
    maps_max: usize,
}

impl<T: Mapped> Slot<T> {
    pub(super) fn new(content: Option<T>) -> Self {
        Self(Arc::new(RwLock::new(content)))
    }

    pub(super) fn lock(&self) -> &RwLock<Option<T>> {
        &self.0
    }

    /// Adds the map that was just stored to the cache. Must not be called while the slot is locked.
    pub(super) fn register(&self) {
        let slot: Weak<RwLock<Option<T>>> = Arc::downgrade(&self.0);
        CACHE.add(slot);
    }
}

impl<T: Mapped> Release for RwLock<Option<T>> {
    fn release(&self) {
        let content = write(self).take_if(|content| content.is_mapped());
        // Drop the map outside the lock, because unmapping takes time.
        drop(content);
    }
}

impl MapCache {
    fn add(&self, slot: Weak<dyn Release>) {
        let oldest: Vec<_> = {
            let mut held = lock(&self.held);
            held.push_back(slot);
            if held.len() <= self.maps_max {
                return;
            }
            held.retain(|slot| slot.strong_count() > 0);
            // Release an eighth at once, so that the whole list is rarely searched.
            let excess = held.len().saturating_sub(self.maps_max - self.maps_max / 8);
            held.drain(..excess).collect()
        };
        oldest.iter().filter_map(Weak::upgrade).for_each(|slot| slot.release());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Content(bool);

    impl Mapped for Content {
        fn is_mapped(&self) -> bool {
            self.0
        }
    }

    #[test]
    fn the_oldest_maps_are_released_and_nothing_else() {
        let cache = MapCache { held: Mutex::default(), maps_max: 8 };
        let slots: Vec<_> = (0..20).map(|number| Slot::new(Some(Content(number != 3)))).collect();
        for (number, slot) in slots.iter().enumerate() {
            let weak = Arc::downgrade(&slot.0);
            cache.add(weak);
            let mapped = slots[..=number].iter().filter(|slot| write(slot.lock()).as_ref().is_some_and(|held| held.0));
            assert!(mapped.count() <= 8);
        }
        assert!(write(slots[0].lock()).is_none() && write(slots[19].lock()).is_some());
        assert!(write(slots[3].lock()).is_some(), "values without a map are kept");
        drop(slots);
        let one = Slot::new(Some(Content(true)));
        for _ in 0..20 {
            let weak = Arc::downgrade(&Slot::new(Some(Content(true))).0);
            cache.add(weak);
        }
        let weak = Arc::downgrade(&one.0);
        cache.add(weak);
        assert!(lock(&cache.held).len() <= 9, "dropped slots are removed");
    }
}
