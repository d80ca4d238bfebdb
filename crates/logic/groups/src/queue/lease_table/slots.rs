//! Slots: one for each scanned message that is not done.
//!
//! Owns: the state of each message, and the number of messages in each state.
//!
//! Invariant: a slot has 64 bytes, so a million messages that are in flight or delayed take 64 MB.

use highwater_types::{Offset, OffsetRange, Timestamp};

use super::pages::OffsetMap;
use crate::consumer::ids::Moment;
use crate::queue::ids::{KeyHash, Priority, Serial};

pub(super) type WorkerIndex = u32;
pub(super) type TenantIndex = u32;

/// The state of a scanned message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// It is deliverable.
    Ready,
    /// Another message holds its key.
    Blocked,
    /// Its delivery time has not come.
    Delayed {
        until: Timestamp,
    },
    /// It waits out a back-off, and holds its key meanwhile.
    BackingOff {
        until: Moment,
    },
    Leased {
        serial: Serial,
        worker: WorkerIndex,
        since: Moment,
        deadline: Moment,
    },
    /// A record about it is in flight. `serial` is that of the lease that ended; `backoff_until` is the end of the
    /// back-off that follows.
    Settling {
        serial: Serial,
        is_ack: bool,
        backoff_until: Moment,
    },
}

impl State {
    /// The state of a message that is locked by something other than an outcome. No lease has serial 0.
    pub(super) const LOCKED: Self =
        Self::Settling { serial: Serial::new(0), is_ack: false, backoff_until: Moment::new(0) };

    const fn kind(self) -> usize {
        match self {
            Self::Ready => 0,
            Self::Blocked => 1,
            Self::Delayed { .. } => 2,
            Self::BackingOff { .. } => 3,
            Self::Leased { .. } => 4,
            Self::Settling { .. } => 5,
        }
    }
}

/// The number of slots in each state: ready, blocked, delayed, resting, leased, settling.
pub(super) type Counts = [usize; 6];

/// A scanned message that is not done.
#[derive(Clone, Copy, Debug)]
pub(super) struct Slot {
    pub(super) offset: Offset,
    pub(super) key: Option<KeyHash>,
    /// [`Slot::NEVER`] when it does not expire; an `Option` would take 8 more bytes.
    expires_at: Timestamp,
    pub(super) state: State,
    pub(super) tenant: TenantIndex,
    pub(super) priority: Priority,
    /// The number of consecutive releases.
    releases: u8,
    pub(super) is_from_source: bool,
    /// True if it was scanned ahead for its tenant, until the cursor passes it.
    pub(super) is_ahead: bool,
}

const _: () = assert!(size_of::<Slot>() == 64);

impl Slot {
    const NEVER: Timestamp = Timestamp::from_ms(i64::MAX);

    /// Creates a locked slot; the caller places it.
    pub(super) fn new(message: &crate::queue::message::Message, tenant: TenantIndex) -> Self {
        Self {
            offset: message.offset,
            key: message.key,
            expires_at: message.expires_at.unwrap_or(Self::NEVER),
            state: State::LOCKED,
            tenant,
            priority: message.priority,
            releases: 0,
            is_from_source: message.is_from_source,
            is_ahead: false,
        }
    }

    pub(super) const fn releases(&self) -> u8 {
        self.releases
    }

    pub(super) fn expires_at(&self) -> Option<Timestamp> {
        (self.expires_at != Self::NEVER).then_some(self.expires_at)
    }
}

#[derive(Debug, Default)]
pub(super) struct Slots {
    by_offset: OffsetMap<Slot>,
    pub(super) counts: Counts,
    /// The number of ready slots that are ahead.
    ready_ahead: usize,
}

impl Slots {
    pub(super) fn len(&self) -> usize {
        self.counts.iter().sum()
    }

    pub(super) fn leased(&self) -> usize {
        let [_, _, _, _, leased, _] = self.counts;
        leased
    }

    /// Returns the number of ready slots that count against the look-ahead.
    pub(super) fn ready_in_order(&self) -> usize {
        let [ready, ..] = self.counts;
        ready - self.ready_ahead
    }

    pub(super) fn mark_ahead(&mut self, offset: Offset, is_ahead: bool) {
        let Some(slot) = self.by_offset.get_mut(offset) else { return };
        let was_ahead = std::mem::replace(&mut slot.is_ahead, is_ahead);
        let state = slot.state;
        self.count(state, was_ahead, false);
        self.count(state, is_ahead, true);
    }

    pub(super) fn get(&self, offset: Offset) -> Option<&Slot> {
        self.by_offset.get(offset)
    }

    /// Counts a release of a message. Returns how many times in a row workers have released it.
    pub(super) fn count_release(&mut self, offset: Offset) -> u8 {
        self.by_offset.get_mut(offset).map_or(0, |slot| {
            slot.releases = slot.releases.saturating_add(1);
            slot.releases
        })
    }

    /// Shortens the time to live of a leased message, which is in no index of expiries.
    pub(super) fn expire_sooner(&mut self, offset: Offset, at: Timestamp) {
        let slot = self.by_offset.get_mut(offset).filter(|slot| matches!(slot.state, State::Leased { .. }));
        if let Some(slot) = slot.filter(|slot| slot.expires_at != Slot::NEVER) {
            slot.expires_at = slot.expires_at.min(at);
        }
    }

    /// Resets the count of consecutive releases.
    pub(super) fn forget_releases(&mut self, offset: Offset) {
        if let Some(slot) = self.by_offset.get_mut(offset) {
            slot.releases = 0;
        }
    }

    /// Sets the state of a message. The caller updates the indexes.
    pub(super) fn set(&mut self, offset: Offset, state: State) {
        let Some(slot) = self.by_offset.get_mut(offset) else { return };
        let was = std::mem::replace(&mut slot.state, state);
        let is_ahead = slot.is_ahead;
        self.count(was, is_ahead, false);
        self.count(state, is_ahead, true);
    }

    /// Adds a message unless it has a slot already.
    pub(super) fn insert(&mut self, slot: Slot) {
        if self.by_offset.insert(slot.offset, slot) {
            self.count(slot.state, slot.is_ahead, true);
        }
    }

    pub(super) fn remove(&mut self, offset: Offset) -> Option<Slot> {
        let slot = self.by_offset.remove(offset)?;
        self.count(slot.state, slot.is_ahead, false);
        Some(slot)
    }

    pub(super) fn range(&self, range: OffsetRange) -> impl Iterator<Item = &Slot> {
        self.by_offset.range(range)
    }

    fn count(&mut self, state: State, is_ahead: bool, is_more: bool) {
        if is_ahead && state == State::Ready {
            self.ready_ahead = if is_more { self.ready_ahead + 1 } else { self.ready_ahead - 1 };
        }
        if let Some(count) = self.counts.get_mut(state.kind()) {
            *count = if is_more { *count + 1 } else { *count - 1 };
        }
    }
}
