//! Collections of offsets in pages of 64. Messages are mostly scanned, leased and acked beside their neighbours, which
//! then share one entry of a tree.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicUsize, Ordering};

use highwater_types::{Offset, OffsetRange};

const PAGE_OFFSETS: u64 = u64::BITS as u64;

/// Returns the number of an offset's page, and its bit there.
const fn split(offset: Offset) -> (u64, u64) {
    (offset.get() / PAGE_OFFSETS, 1 << (offset.get() % PAGE_OFFSETS))
}

fn lowest(page: u64, bits: u64) -> Offset {
    Offset::ZERO.saturating_add(page * PAGE_OFFSETS + u64::from(bits.trailing_zeros()))
}

/// A set of offsets, which are ordered by a key first. No page is empty.
#[derive(Debug)]
pub(super) struct OffsetSet<K>(BTreeMap<(K, u64), u64>);

impl<K> Default for OffsetSet<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Copy + Ord> OffsetSet<K> {
    /// Returns whether the element is new.
    pub(super) fn insert(&mut self, key: K, offset: Offset) -> bool {
        let (page, bit) = split(offset);
        let bits = match self.0.last_entry().filter(|last| *last.key() == (key, page)) {
            Some(last) => last.into_mut(),
            None => self.0.entry((key, page)).or_default(),
        };
        std::mem::replace(bits, *bits | bit) & bit == 0
    }

    /// Returns whether the set had the element.
    pub(super) fn remove(&mut self, key: K, offset: Offset) -> bool {
        let (page, bit) = split(offset);
        let Entry::Occupied(mut entry) = self.0.entry((key, page)) else { return false };
        let rest = entry.get() & !bit;
        (if rest == 0 { entry.remove() } else { entry.insert(rest) }) & bit != 0
    }

    pub(super) fn first(&self) -> Option<(K, Offset)> {
        self.0.first_key_value().map(|((key, page), bits)| (*key, lowest(*page, *bits)))
    }

    /// Returns the first element with this key or a later one.
    pub(super) fn first_from(&self, key: K) -> Option<(K, Offset)> {
        match self.first() {
            Some((first, _)) if first < key => {
                self.0.range((key, 0)..).next().map(|((key, page), bits)| (*key, lowest(*page, *bits)))
            }
            first => first,
        }
    }

    pub(super) fn offsets(&self) -> impl Iterator<Item = Offset> {
        self.0.iter().flat_map(|((_, page), bits)| {
            let without_lowest = |bits: &u64| Some(bits & (bits - 1)).filter(|rest| *rest != 0);
            std::iter::successors(Some(*bits), without_lowest).map(|bits| lowest(*page, bits))
        })
    }
}

/// A map by offset. No page is empty.
#[derive(Debug)]
pub(super) struct OffsetMap<V> {
    /// In no order.
    pages: Vec<Page<V>>,
    /// The place of each page in `pages`, by its number.
    places: BTreeMap<u64, usize>,
    /// The place of the last page that was looked up. It is only a hint, and atomic only to keep the map `Sync`.
    recent: AtomicUsize,
}

#[derive(Debug)]
struct Page<V> {
    number: u64,
    /// The offsets that have a value.
    bits: u64,
    values: VecDeque<V>,
}

impl<V> Page<V> {
    /// Returns the number of values before a bit.
    const fn rank(&self, bit: u64) -> usize {
        (self.bits & (bit - 1)).count_ones() as usize
    }

    fn index_of(&self, bit: u64) -> Option<usize> {
        (self.bits & bit != 0).then(|| self.rank(bit))
    }
}

impl<V> Default for OffsetMap<V> {
    fn default() -> Self {
        Self { pages: Vec::new(), places: BTreeMap::new(), recent: AtomicUsize::new(0) }
    }
}

impl<V> OffsetMap<V> {
    fn place_of(&self, number: u64) -> Option<usize> {
        let recent = self.recent.load(Ordering::Relaxed);
        if self.pages.get(recent).is_some_and(|page| page.number == number) {
            return Some(recent);
        }
        self.places.get(&number).copied().inspect(|place| self.recent.store(*place, Ordering::Relaxed))
    }

    pub(super) fn get(&self, offset: Offset) -> Option<&V> {
        let (number, bit) = split(offset);
        let page = self.pages.get(self.place_of(number)?)?;
        page.values.get(page.index_of(bit)?)
    }

    pub(super) fn get_mut(&mut self, offset: Offset) -> Option<&mut V> {
        let (number, bit) = split(offset);
        let page = self.place_of(number).and_then(|place| self.pages.get_mut(place))?;
        page.values.get_mut(page.index_of(bit)?)
    }

    /// Adds a value unless the offset has one. Returns whether it did.
    pub(super) fn insert(&mut self, offset: Offset, value: V) -> bool {
        let (number, bit) = split(offset);
        let place = self.place_of(number).unwrap_or_else(|| self.add_page(number));
        let Some(page) = self.pages.get_mut(place).filter(|page| page.bits & bit == 0) else { return false };
        // Doubling would waste a quarter of the pages that have few values.
        if page.values.len() == page.values.capacity() && (4..16).contains(&page.values.len()) {
            page.values.reserve_exact(4);
        }
        match page.bits < bit {
            true => page.values.push_back(value),
            false => page.values.insert(page.rank(bit), value),
        }
        page.bits |= bit;
        true
    }

    fn add_page(&mut self, number: u64) -> usize {
        // A page is likely to get as many values as the one before it.
        let before = number.checked_sub(1).and_then(|number| self.pages.get(self.place_of(number)?));
        let values = VecDeque::with_capacity(before.map_or(0, |page| page.values.len().next_multiple_of(4)));
        self.places.insert(number, self.pages.len());
        self.pages.push(Page { number, bits: 0, values });
        self.pages.len() - 1
    }

    pub(super) fn remove(&mut self, offset: Offset) -> Option<V> {
        let (number, bit) = split(offset);
        let place = self.place_of(number)?;
        let page = self.pages.get_mut(place)?;
        let value = match page.index_of(bit)? {
            0 => page.values.pop_front(),
            index => page.values.remove(index),
        };
        page.bits &= !bit;
        if page.bits == 0 {
            self.remove_page(place);
        } else if page.values.len() * 4 <= page.values.capacity() {
            // A page with a single value left must not keep the memory of a full one.
            page.values.shrink_to_fit();
        }
        value
    }

    fn remove_page(&mut self, place: usize) {
        self.places.remove(&self.pages.swap_remove(place).number);
        if let Some(moved) = self.pages.get(place) {
            self.places.insert(moved.number, place);
        }
        if self.pages.len() * 4 < self.pages.capacity() {
            self.pages.shrink_to(self.pages.len() * 2);
        }
    }

    /// Returns the values in a range, by offset.
    pub(super) fn range(&self, range: OffsetRange) -> impl Iterator<Item = &V> {
        let ((first, start), (last, end)) = (split(range.start), split(range.end.max(range.start)));
        self.places.range(first..=last).filter_map(|(_, place)| self.pages.get(*place)).flat_map(move |page| {
            let start = if page.number == first { page.rank(start) } else { 0 };
            let end = if page.number == last { page.rank(end) } else { page.values.len() };
            page.values.range(start..end)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    /// Runs of offsets to add or to remove, each with a key.
    fn runs() -> impl Strategy<Value = Vec<(bool, u8, u64, u64)>> {
        prop::collection::vec((any::<bool>(), 0..3_u8, 0..300_u64, 0..100_u64), 0..20)
    }

    proptest! {
            #[test]
            fn the_set_agrees_with_a_tree(runs in runs()) {
                let (mut set, mut model) = (OffsetSet::default(), BTreeSet::new());
                for (adds, key, start, count) in runs {
                    for offset in (start..start + count).filter_map(Offset::new) {
                        match adds {
                            true => assert_eq!(set.insert(key, offset), model.insert((key, offset))),
                            false => assert_eq!(set.remove(key, offset), model.remove(&(key, offset))),
                        }
                        assert_eq!(set.first(), model.first().copied());
    assert_eq!(set.first_from(key), model.range((key, Offset::ZERO)..).next().copied());
                    }
                    assert!(set.offsets().eq(model.iter().map(|(_, offset)| *offset)));
                }
            }

            #[test]
            fn the_map_agrees_with_a_tree(runs in runs()) {
                let (mut map, mut model) = (OffsetMap::default(), BTreeSet::new());
                for (adds, _, start, count) in runs {
                    let [from, to] = [start, start + count].map(|number| Offset::new(number).unwrap());
                    assert!(map.range(OffsetRange::new(from, to)).eq(model.range(from..to)));
                    for offset in (start..start + count).filter_map(Offset::new) {
                        assert_eq!(map.get(offset), model.get(&offset));
                        assert_eq!(map.get_mut(offset).as_deref(), model.get(&offset));
                        match adds {
                            true => assert_eq!(map.insert(offset, offset), model.insert(offset)),
                            false => assert_eq!(map.remove(offset), model.take(&offset)),
                        }
                    }
                    assert!(map.range(OffsetRange::new(Offset::ZERO, Offset::MAX)).eq(&model));
                }
            }
        }
}
