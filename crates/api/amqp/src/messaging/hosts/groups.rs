//! Message groups: the consumer that has got a message of a group gets the later ones too, for as long as it stays. No I/O.
//!
//! A message whose consumer has no room is parked: it stays leased, so that the messages behind it reach other consumers.
//! A consumer that ends keeps its groups until its messages are settled or returned, so that later ones cannot overtake them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use highwater_api_relay::protocol::LinkId;
use highwater_groups::queue::{AckToken, Lease};
use highwater_routing::message::Message;

use super::consumers::{Class, Key};

/// Groups share their consumer if their hashes are the same modulo this, which bounds the memory.
const BUCKETS: u32 = 4_096;
/// The most selectors that are evaluated to find the owner for one message.
const OTHER_OWNERS_MAX: usize = 8;
/// With so many parked messages or bytes, a queue delivers no further ones.
const PARKED_MAX: usize = 10_000;
const PARKED_BYTES_MAX: usize = 8 << 20;

/// A group can have an owner in each class, because a consumer must get only what it selects.
pub(super) type Group = (u32, Class);

#[derive(Default)]
pub(super) struct Groups {
    owners: BTreeMap<Group, Key>,
    /// The owners that have ended.
    ended: BTreeSet<Key>,
    parked: BTreeMap<Key, VecDeque<(Lease, Arc<Message>)>>,
    parked_count: usize,
    parked_bytes: usize,
}

pub(super) fn group_of(message: &Message, class: Class) -> Option<Group> {
    message.group_hash().map(|hash| (hash % BUCKETS, class))
}

impl Groups {
    /// Returns the owner of a message's group: the one in its class, or else one in a class that selects the message too.
    pub(super) fn owner(&self, group: Group, selects: impl Fn(Class) -> bool) -> Option<Key> {
        if let Some(owner) = self.owners.get(&group) {
            return Some(*owner);
        }
        let (bucket, _) = group;
        let mut others = self.owners.range((bucket, Class::MIN)..=(bucket, Class::MAX)).take(OTHER_OWNERS_MAX);
        others.find(|((_, class), _)| selects(*class)).map(|(_, owner)| *owner)
    }

    pub(super) fn assign(&mut self, group: Group, owner: Key) {
        self.owners.entry(group).or_insert(owner);
    }

    pub(super) const fn is_full(&self) -> bool {
        self.parked_count >= PARKED_MAX || self.parked_bytes >= PARKED_BYTES_MAX
    }

    pub(super) fn has_parked(&self, owner: Key) -> bool {
        self.parked.contains_key(&owner)
    }

    pub(super) fn waiting_owners(&self) -> impl Iterator<Item = Key> {
        self.parked.keys().copied()
    }

    /// A message that comes back to the queue, or whose delay ends, goes before later ones unless their priority is higher.
    pub(super) fn park(&mut self, owner: Key, lease: Lease, message: Arc<Message>) {
        self.parked_count += 1;
        self.parked_bytes += message.size();
        let parked = self.parked.entry(owner).or_default();
        let is_late = parked.back().is_some_and(|(last, _)| last.offset > lease.offset);
        let follows = |(other, its): &(Lease, Arc<Message>)| {
            other.offset > lease.offset && its.properties.priority <= message.properties.priority
        };
        let place = if is_late { parked.iter().position(follows) } else { None };
        parked.insert(place.unwrap_or(parked.len()), (lease, message));
    }

    pub(super) fn first_parked(&self, owner: Key) -> Option<(Lease, Arc<Message>)> {
        self.parked.get(&owner)?.front().cloned()
    }

    pub(super) fn unpark_first(&mut self, owner: Key) -> Option<AckToken> {
        let parked = self.parked.get_mut(&owner)?;
        let (lease, message) = parked.pop_front()?;
        if parked.is_empty() {
            self.parked.remove(&owner);
        }
        self.parked_count -= 1;
        self.parked_bytes -= message.size();
        Some(lease.token)
    }

    /// Returns all messages that are parked for the consumers of a link.
    pub(super) fn unpark_all(&mut self, link: LinkId) -> Vec<AckToken> {
        let mut tokens = Vec::new();
        for owner in self.waiting_owners().filter(|owner| owner.0 == link).collect::<Vec<_>>() {
            tokens.extend(std::iter::from_fn(|| self.unpark_first(owner)));
        }
        tokens
    }

    /// Notes that some consumers have ended.
    pub(super) fn note_ended(&mut self, has_ended: impl Fn(Key) -> bool) {
        self.ended.extend(self.owners.values().copied().filter(|owner| has_ended(*owner)));
    }

    /// Frees the groups of the consumers that have ended and have no messages any more. Returns those that were parked for them.
    pub(super) fn free(&mut self, has_messages: impl Fn(Key) -> bool) -> Vec<AckToken> {
        let done: Vec<Key> = self.ended.extract_if(.., |owner| !has_messages(*owner)).collect();
        let mut tokens = Vec::new();
        for key in done {
            self.owners.retain(|_, owner| *owner != key);
            tokens.extend(std::iter::from_fn(|| self.unpark_first(key)));
        }
        tokens
    }
}
