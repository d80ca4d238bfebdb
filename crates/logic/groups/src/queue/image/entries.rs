//! The entries of a queue: messages that failed, were rescheduled or are dead.
//!
//! Invariant: `dead` is the number of dead entries, and `bytes` the memory of all.

use std::collections::BTreeMap;

use highwater_types::wire::{DecodeError, Field, Fields, Value, malformed, put_bytes};
use highwater_types::{Offset, OffsetRange};

use crate::queue::entry::{Entry, EntryState};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Entries {
    pub(super) by_offset: BTreeMap<Offset, Entry>,
    pub(super) dead: usize,
    pub(super) bytes: usize,
}

impl Entries {
    pub(super) fn new(by_offset: BTreeMap<Offset, Entry>) -> Self {
        let dead = by_offset.values().filter(|entry| entry.is_dead()).count();
        let bytes = by_offset.values().map(Entry::bytes).sum();
        Self { by_offset, dead, bytes }
    }

    pub(super) fn get(&self, offset: Offset) -> Option<&Entry> {
        self.by_offset.get(&offset)
    }

    pub(super) fn range(&self, range: OffsetRange) -> impl Iterator<Item = (Offset, &Entry)> {
        self.by_offset.range(range.start..range.end).map(|(offset, entry)| (*offset, entry))
    }

    /// Sets the state of a message, which gets an entry if it has none, and changes the rest of the entry.
    pub(super) fn set(&mut self, offset: Offset, state: EntryState, change: impl FnOnce(&mut Entry)) {
        let before = self.get(offset);
        let was_dead = before.is_some_and(Entry::is_dead);
        let bytes_before = before.map_or(0, Entry::bytes);
        let entry = self.by_offset.entry(offset).or_insert_with(|| Entry::new(state));
        entry.state = state;
        change(entry);
        self.dead = self.dead + usize::from(entry.is_dead()) - usize::from(was_dead);
        self.bytes = self.bytes + entry.bytes() - bytes_before;
    }

    pub(super) fn remove_first(&mut self, range: OffsetRange) -> Option<Offset> {
        let (offset, _) = self.range(range).next()?;
        let entry = self.by_offset.remove(&offset)?;
        self.dead -= usize::from(entry.is_dead());
        self.bytes -= entry.bytes();
        Some(offset)
    }
}

/// Field 1 of each entry is the distance from the previous entry's offset.
impl Field for Entries {
    fn write(&self, number: u32, out: &mut Vec<u8>) {
        let mut previous = 0;
        for (offset, entry) in &self.by_offset {
            put_bytes(number, out, |out| {
                (offset.get() - previous).write(1, out);
                entry.encode(out);
            });
            previous = offset.get();
        }
    }

    fn read(fields: &Fields<'_>, number: u32) -> Result<Self, DecodeError> {
        let mut previous = 0_u64;
        let mut by_offset = BTreeMap::new();
        for raw in fields.all(number) {
            let distance = u64::read(&Fields::of(raw)?, 1)?;
            let offset = previous.checked_add(distance).and_then(Offset::new);
            let offset = offset.ok_or_else(|| malformed("an entry lies past the largest offset"))?;
            if by_offset.insert(offset, Entry::decode(raw)?).is_some() {
                return Err(malformed("two entries have the same offset"));
            }
            previous = offset.get();
        }
        Ok(Self::new(by_offset))
    }
}
