//! The notes of a partition: a few small values beside its records, sorted by their keys. They are in memory and in every
//! snapshot.

use std::ops::RangeBounds;

use bytes::Bytes;
use highwater_types::wire::{DecodeError, Field, Fields};
use rpds::RedBlackTreeMapSync;

/// What a note takes in memory beside its key and its value.
const OVERHEAD_BYTES: usize = 128;

/// A key with its value, or with `None` for a note that does not exist.
pub type Note = (Bytes, Option<Bytes>);

/// All notes. Clones share memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Notes {
    values: RedBlackTreeMapSync<Bytes, Bytes>,
    bytes: usize,
}

impl Notes {
    pub fn get(&self, key: &[u8]) -> Option<&Bytes> {
        self.values.get(key)
    }

    /// Returns the notes in a range of keys, in order.
    pub fn range(&self, keys: impl RangeBounds<Bytes>) -> impl Iterator<Item = (&Bytes, &Bytes)> {
        self.values.range(keys)
    }

    /// Returns the memory that they take.
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns how much more memory they take after these changes.
    pub fn growth(&self, notes: &[Note]) -> usize {
        let added: usize = notes.iter().map(|(key, value)| weight(key, value.as_ref())).sum();
        added.saturating_sub(notes.iter().map(|(key, _)| weight(key, self.get(key))).sum())
    }

    pub(super) fn apply(&mut self, notes: &[Note]) {
        for (key, value) in notes {
            self.bytes = self.bytes + weight(key, value.as_ref()) - weight(key, self.get(key));
            match value {
                Some(value) => self.values.insert_mut(key.clone(), value.clone()),
                None => _ = self.values.remove_mut(key),
            }
        }
    }

    /// Returns the changes that make these notes.
    pub fn to_changes(&self) -> Vec<Note> {
        self.values.iter().map(|(key, value)| (key.clone(), Some(value.clone()))).collect()
    }
}

fn weight(key: &[u8], value: Option<&Bytes>) -> usize {
    value.map_or(0, |value| OVERHEAD_BYTES + key.len() + value.len())
}

impl Field for Notes {
    fn write(&self, number: u32, out: &mut Vec<u8>) {
        self.to_changes().write(number, out);
    }

    fn read(fields: &Fields<'_>, number: u32) -> Result<Self, DecodeError> {
        let mut notes = Self::default();
        notes.apply(&Vec::read(fields, number)?);
        Ok(notes)
    }
}
