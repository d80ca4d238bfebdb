//! Keys: the message that holds each key, and the messages that wait for it. A key is not bound to a worker: any worker
//! may get its next message.
//!
//! Invariant: a key is held by at most one message; the messages that wait for it follow in the order of their offsets.
//! One that was leased together with the holder keeps its place among them, as does a delayed one if delays keep order.

use std::collections::{BTreeMap, BTreeSet};

use highwater_types::Offset;

use crate::queue::ids::KeyHash;

#[derive(Debug, Default)]
pub(super) struct Keys {
    held: BTreeMap<KeyHash, Offset>,
    waiting: BTreeSet<(KeyHash, Offset)>,
}

impl Keys {
    /// Gives a key to a message unless another one holds it. Returns whether the message holds it now.
    pub(super) fn hold(&mut self, key: KeyHash, offset: Offset) -> bool {
        *self.held.entry(key).or_insert(offset) == offset
    }

    /// Takes a key from a message. Returns whether the message held it.
    pub(super) fn free(&mut self, key: KeyHash, offset: Offset) -> bool {
        let had_it = self.held.get(&key) == Some(&offset);
        if had_it {
            self.held.remove(&key);
        }
        had_it
    }

    pub(super) fn is_held(&self, key: KeyHash) -> bool {
        self.held.contains_key(&key)
    }

    pub(super) fn wait(&mut self, key: KeyHash, offset: Offset) {
        self.waiting.insert((key, offset));
    }

    pub(super) fn stop_waiting(&mut self, key: KeyHash, offset: Offset) {
        self.waiting.remove(&(key, offset));
    }

    /// Returns the messages that wait for a key, in order.
    pub(super) fn waiting(&self, key: KeyHash) -> impl Iterator<Item = Offset> {
        self.waiting.range((key, Offset::ZERO)..=(key, Offset::MAX)).map(|(_, offset)| *offset)
    }

    /// Returns the first of them.
    pub(super) fn next(&self, key: KeyHash) -> Option<Offset> {
        self.waiting(key).next()
    }

    /// Returns the messages that come before one in the line for a key; none unless it waits there.
    pub(super) fn before(&self, key: KeyHash, offset: Offset) -> impl Iterator<Item = Offset> {
        let line = self.held.get(&key).copied().into_iter().chain(self.waiting(key));
        let waits = self.waiting.contains(&(key, offset));
        line.take_while(move |other| waits && *other != offset)
    }
}
