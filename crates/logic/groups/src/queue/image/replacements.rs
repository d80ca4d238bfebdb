//! Which messages were replaced by which. Only the newest [`REPLACEMENTS_MAX`] are kept; an older one is known as cancelled.
//! A message that was running when its successor arrived is kept as well until it ends, so that the next leader replaces it.

use highwater_types::wire::{DecodeError, Field, Fields};
use highwater_types::{Offset, Timestamp, message};
use rpds::RedBlackTreeMapSync;

use super::Queue;
use crate::queue::entry::Ending;
use crate::queue::limits::REPLACEMENTS_MAX;

/// The memory of a replacement in its tree.
const REPLACEMENT_BYTES: usize = 128;

/// A message was cancelled for a newer one with its key, or will be if its worker does not finish it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replacement {
    pub offset: Offset,
    pub by: Offset,
    /// The timestamp of the first message that the newer one stands for, so that the next leader limits the same wait.
    pub since: Timestamp,
}

message! { Replacement { offset = 1, by = 2, since = 3 } }

/// By the offsets of the newer messages, which is the order in which they were decided. Clones share memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Replacements(RedBlackTreeMapSync<(Offset, Offset), Timestamp>);

impl Replacements {
    fn add(&mut self, replacements: &[Replacement]) {
        for replacement in replacements {
            self.0.insert_mut((replacement.by, replacement.offset), replacement.since);
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.0.size() * REPLACEMENT_BYTES
    }

    fn iter(&self) -> impl Iterator<Item = Replacement> {
        self.0.iter().map(|((by, offset), since)| Replacement { offset: *offset, by: *by, since: *since })
    }
}

impl Field for Replacements {
    fn write(&self, number: u32, out: &mut Vec<u8>) {
        self.iter().collect::<Vec<_>>().write(number, out);
    }

    fn read(fields: &Fields<'_>, number: u32) -> Result<Self, DecodeError> {
        let mut replacements = Self::default();
        replacements.add(&Vec::read(fields, number)?);
        Ok(replacements)
    }
}

impl Queue {
    pub(super) fn add_replacements(&mut self, replacements: &[Replacement]) {
        self.replacements.add(replacements);
        let surplus = self.replacements.0.size().saturating_sub(REPLACEMENTS_MAX);
        let ended = self.replacements.0.keys().copied().filter(|(_, offset)| !self.is_open(*offset));
        let oldest: Vec<_> = ended.take(surplus).collect();
        for key in &oldest {
            self.replacements.0.remove_mut(key);
        }
    }

    /// Returns the message that has replaced this one.
    pub fn replaced_by(&self, offset: Offset) -> Option<Offset> {
        if self.ending(offset) != Some(Ending::Cancelled) {
            return None;
        }
        let mut later = self.replacements.0.range((offset, Offset::ZERO)..).map(|(key, _)| *key);
        later.find(|(_, replaced)| *replaced == offset).map(|(by, _)| by)
    }

    pub(in crate::queue) fn replacements(&self) -> impl Iterator<Item = Replacement> {
        self.replacements.iter()
    }
}
