//! The list of assigned messages and their assignees.
//!
//! An assignment outlives the lease of its message: a client may still ack one whose record was erased, and learns of the loss
//! when it asks for the message again.
//!
//! Invariant: a message is in the set of its assignee, and in no other.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use highwater_types::{Offset, RecordId};

use crate::queue::assignment::{Assigned, Assignee};
use crate::queue::{Moment, WorkerId, limits};

/// A moment that may lie before the start of the leader's clock.
pub(super) type Time = i64;

/// Returns the time so many milliseconds before now.
pub(super) fn before(now: Moment, ms: u64) -> Time {
    now.get().cast_signed().saturating_sub_unsigned(ms)
}

fn since(time: Time, now: Moment) -> u64 {
    now.get().cast_signed().saturating_sub(time).max(0).unsigned_abs()
}

#[derive(Clone, Debug)]
pub(super) struct Message {
    pub(super) offset: Offset,
    pub(super) assignee: Option<WorkerId>,
    pub(super) delivered_at: Time,
    pub(super) deliveries: u64,
}

impl Message {
    pub(super) fn idle_ms(&self, now: Moment) -> u64 {
        if self.assignee.is_some() { since(self.delivered_at, now) } else { u64::MAX }
    }

    pub(super) fn shown(&self, id: RecordId, now: Moment, is_gone: bool) -> Assigned {
        let Self { offset, deliveries, .. } = *self;
        Assigned { id, offset, assignee: self.assignee.clone(), idle_ms: self.idle_ms(now), deliveries, is_gone }
    }
}

#[derive(Debug, Default)]
struct Holder {
    asked_at: Time,
    served_at: Option<Time>,
    messages: BTreeSet<RecordId>,
}

#[derive(Debug, Default)]
pub(super) struct Assignments {
    pub(super) messages: BTreeMap<RecordId, Message>,
    holders: BTreeMap<WorkerId, Holder>,
    /// The highest id that was delivered since the queue was last moved.
    pub(super) last: Option<RecordId>,
}

impl Assignments {
    pub(super) fn is_empty(&self) -> bool {
        self.holders.is_empty() && self.messages.is_empty()
    }

    pub(super) fn assignees_count(&self) -> usize {
        self.holders.len()
    }

    pub(super) fn has_assignee(&self, name: &WorkerId) -> bool {
        self.holders.contains_key(name)
    }

    /// Notes when an assignee has asked, and when it has got messages. Returns whether it is new.
    pub(super) fn note(&mut self, name: &WorkerId, asked_at: Time, served_at: Option<Time>) -> bool {
        if let Some(holder) = self.holders.get_mut(name) {
            (holder.asked_at, holder.served_at) = (asked_at, served_at.or(holder.served_at));
            return false;
        }
        if self.holders.len() >= limits::ASSIGNEES_MAX {
            self.forget_idle_assignees();
        }
        self.holders.insert(name.clone(), Holder { asked_at, served_at, messages: BTreeSet::new() });
        true
    }

    /// Forgets the half of the assignees without messages that has been silent the longest. Programs that take a new name at
    /// each start rarely remove the old one.
    fn forget_idle_assignees(&mut self) {
        let idle = self.holders.values().filter(|holder| holder.messages.is_empty());
        let mut times: Vec<Time> = idle.map(|holder| holder.asked_at).collect();
        times.sort_unstable();
        if let Some(median) = times.get(times.len() / 2) {
            self.holders.retain(|_, holder| !holder.messages.is_empty() || holder.asked_at > *median);
        }
    }

    pub(super) fn insert(&mut self, id: RecordId, message: Message) {
        self.remove(id);
        if let Some(name) = &message.assignee {
            match self.holders.get_mut(name) {
                Some(holder) => _ = holder.messages.insert(id),
                None => _ = self.holders.entry(name.clone()).or_default().messages.insert(id),
            }
        }
        self.messages.insert(id, message);
    }

    pub(super) fn remove(&mut self, id: RecordId) -> Option<Message> {
        let message = self.messages.remove(&id)?;
        if let Some(holder) = message.assignee.as_ref().and_then(|name| self.holders.get_mut(name)) {
            holder.messages.remove(&id);
        }
        Some(message)
    }

    /// Forgets an assignee, and returns the ids of its messages.
    pub(super) fn dismiss(&mut self, name: &WorkerId) -> BTreeSet<RecordId> {
        self.holders.remove(name).unwrap_or_default().messages
    }

    /// Returns the messages in a range, of one assignee or of all.
    pub(super) fn within<'a>(
        &'a self,
        ids: RangeInclusive<RecordId>,
        name: Option<&WorkerId>,
    ) -> impl Iterator<Item = (RecordId, &'a Message)> + use<'a> {
        let all = (name.is_none() && !ids.is_empty()).then(|| self.messages.range(ids.clone()));
        let own = name.and_then(|name| self.holders.get(name)).filter(|_| !ids.is_empty());
        let own = own.map(|holder| holder.messages.range(ids)).into_iter().flatten();
        let found = all.into_iter().flatten().chain(own.filter_map(|id| self.messages.get_key_value(id)));
        found.map(|(id, message)| (*id, message))
    }

    pub(super) fn assignees(&self, now: Moment) -> impl Iterator<Item = Assignee> {
        self.holders.iter().map(move |(name, holder)| Assignee {
            name: name.clone(),
            messages: holder.messages.len(),
            idle_ms: since(holder.asked_at, now),
            inactive_ms: holder.served_at.map(|at| since(at, now)),
        })
    }
}
