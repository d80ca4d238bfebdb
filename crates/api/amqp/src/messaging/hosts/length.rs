//! The length of a queue, for its limits: the number of waiting messages, and the bytes of their bodies.

use std::collections::{BTreeMap, BTreeSet};

use highwater_api_core::Result;
use highwater_routing::topology::QueueOptions;
use highwater_types::{Offset, OffsetRange, Timestamp};

use super::store::Store;

pub(super) const fn is_limited(options: &QueueOptions) -> bool {
    options.max_length.is_some() || options.max_length_bytes.is_some()
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Length {
    pub(super) messages: u64,
    pub(super) bytes: u64,
}

impl Length {
    pub(super) fn exceeds(self, options: &QueueOptions) -> bool {
        options.max_length.is_some_and(|max| self.messages > max)
            || options.max_length_bytes.is_some_and(|max| self.bytes > max)
    }
}

/// The sizes of the unfinished messages, which only a queue with a limit in bytes keeps.
#[derive(Default)]
pub(super) struct Sizes {
    is_used: bool,
    waiting: BTreeMap<Offset, u64>,
    /// A message may be delivered before its size is read, which is 0 until then.
    held: BTreeMap<Offset, u64>,
    /// Delayed messages, with the ends of their delays. They do not count, because only other messages could be dropped
    /// for them.
    delayed: BTreeMap<Offset, (Timestamp, u64)>,
    by_end_of_delay: BTreeSet<(Timestamp, Offset)>,
    waiting_bytes: u64,
    read_to: Offset,
}

impl Sizes {
    pub(super) fn new(options: &QueueOptions) -> Self {
        Self { is_used: options.max_length_bytes.is_some(), ..Self::default() }
    }

    /// Notes that a message no longer waits, and returns its size.
    pub(super) fn remove(&mut self, offset: Offset) -> u64 {
        if let Some((until, bytes)) = self.delayed.remove(&offset) {
            self.by_end_of_delay.remove(&(until, offset));
            return bytes;
        }
        let bytes = self.waiting.remove(&offset).unwrap_or(0);
        self.waiting_bytes -= bytes;
        bytes
    }

    pub(super) fn hold(&mut self, offset: Offset) {
        if self.is_used {
            let bytes = self.remove(offset);
            self.held.insert(offset, bytes);
        }
    }

    pub(super) fn release(&mut self, offset: Offset, is_requeued: bool) {
        if let Some(bytes) = self.held.remove(&offset).filter(|_| is_requeued) {
            self.insert(offset, bytes);
        }
    }

    fn insert(&mut self, offset: Offset, bytes: u64) {
        self.waiting_bytes = self.waiting_bytes + bytes - self.waiting.insert(offset, bytes).unwrap_or(0);
    }

    /// Returns the length of the queue.
    pub(super) async fn measure(&mut self, store: &mut Store, now: Timestamp) -> Result<Length> {
        let messages = store.status().await?.ready;
        if self.is_used {
            // Publishers do not wait for the bucket; a later call counts the rest.
            self.read_new(store, now).await.or_else(|error| if error.is_unreadable() { Ok(()) } else { Err(error) })?;
            while let Some((_, offset)) = self.by_end_of_delay.first().copied().filter(|(until, _)| *until <= now) {
                let bytes = self.remove(offset);
                if store.queue.is_open(offset) {
                    self.insert(offset, bytes);
                }
            }
            // Expiry, purges and other protocols finish messages without the host, mostly the oldest.
            while let Some(offset) = self.oldest().find(|offset| !store.queue.is_open(*offset)) {
                self.remove(offset);
            }
        }
        Ok(Length { messages, bytes: if messages == 0 { 0 } else { self.waiting_bytes } })
    }

    /// Returns the oldest waiting and the oldest delayed message.
    fn oldest(&self) -> impl Iterator<Item = Offset> + use<> {
        [self.waiting.keys().next().copied(), self.delayed.keys().next().copied()].into_iter().flatten()
    }

    async fn read_new(&mut self, store: &mut Store, now: Timestamp) -> Result<()> {
        let (start, end) = store.queue.open_range().await?;
        self.read_to = self.read_to.max(start);
        while self.read_to < end {
            let offset = self.read_to;
            tokio::task::coop::consume_budget().await;
            let found = if store.queue.is_open(offset) { store.size_and_delay(offset).await? } else { None };
            let rest = OffsetRange::new(offset.saturating_add(1), end);
            let Some((bytes, deliver_at)) = found else {
                self.read_to = store.queue.first_candidate(rest);
                continue;
            };
            match (self.held.get_mut(&offset), deliver_at.filter(|until| *until > now)) {
                (Some(held), _) => *held = bytes,
                (None, Some(until)) => {
                    self.remove(offset);
                    self.delayed.insert(offset, (until, bytes));
                    self.by_end_of_delay.insert((until, offset));
                }
                (None, None) => self.insert(offset, bytes),
            }
            self.read_to = rest.start;
        }
        Ok(())
    }
}
