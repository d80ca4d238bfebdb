//! Who has declared a definition, and what the definitions of each user add up to.

use std::cmp::Ordering;
use std::sync::Arc;

use highwater_types::wire::{self, DecodeError, Fields};

use super::limits::{self, encoded_bytes};
use super::{Binding, Exchange, Map, Queue, failed};
use crate::refusal::Refusal;
use crate::table::Table;

/// What each node of the trie adds to the size of a binding.
const WORD_BYTES: usize = 24;
/// The memory of such a node.
const WORD_MEMORY_BYTES: usize = 256;
/// The words of a key whose memory the limit on the number of bindings bounds well enough.
const USUAL_WORDS: usize = 3;

/// The user against whose share a definition counts; nobody if it was declared without a login.
///
/// It is no part of the definition's identity, so all values are equal: two users who declare the same binding get one.
#[derive(Clone, Debug, Default)]
pub struct Creator(pub Option<Arc<str>>);

impl PartialEq for Creator {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Creator {}

impl PartialOrd for Creator {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Creator {
    fn cmp(&self, _: &Self) -> Ordering {
        Ordering::Equal
    }
}

impl wire::Field for Creator {
    fn write(&self, number: u32, out: &mut Vec<u8>) {
        self.0.write(number, out);
    }

    fn read(fields: &Fields<'_>, number: u32) -> Result<Self, DecodeError> {
        Option::read(fields, number).map(Self)
    }
}

/// Something that the definitions of a cluster have a limited amount of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Measure {
    Exchanges,
    Queues,
    Bindings,
    /// The encoded size, which each snapshot of the metadata has.
    Bytes,
    /// The memory that the numbers of definitions do not bound: that of arguments, and of long keys.
    Memory,
}

impl Measure {
    pub(super) const ALL: [Self; 5] = [Self::Exchanges, Self::Queues, Self::Bindings, Self::Bytes, Self::Memory];

    /// Returns what one user may have, and the name of the measure in refusals.
    pub(super) const fn share(self) -> (usize, &'static str) {
        match self {
            Self::Exchanges => (limits::EXCHANGES_MAX, "exchanges"),
            Self::Queues => (limits::QUEUES_MAX, "queues"),
            Self::Bindings => (limits::BINDINGS_MAX, "bindings"),
            Self::Bytes => (limits::DEFINITIONS_BYTES_MAX, "bytes of exchanges, queues and bindings"),
            Self::Memory => (limits::DEFINITIONS_MEMORY_MAX, "bytes of memory for arguments and binding keys"),
        }
    }

    /// Refuses a further definition once its creator has its share, or the cluster has a quarter more than that.
    pub(super) fn check(self, Creator(user): &Creator, used: impl Fn(Option<&str>) -> usize) -> Result<(), Refusal> {
        let (share, what) = self.share();
        if let Some(user) = user.as_deref().filter(|user| used(Some(user)) >= share) {
            return Err(failed(format!("user '{user}' has reached its share of {share} {what}; delete unused ones")));
        }
        limits::check_room(what, used(None), share + share / 4)
    }
}

/// An amount of each [`Measure`], and the steps for comparing names with policies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Usage([usize; 6]);

impl Usage {
    pub(super) fn of_exchange(exchange: &Exchange) -> Self {
        Self::of(Measure::Exchanges, encoded_bytes(exchange), &exchange.arguments, 0)
    }

    pub(super) fn of_queue(queue: &Queue) -> Self {
        Self::of(Measure::Queues, encoded_bytes(queue), &queue.arguments, 0)
    }

    /// `words` is the length of the binding's path in the trie.
    pub(super) fn of_binding(binding: &Binding, words: usize) -> Self {
        Self::of(Measure::Bindings, encoded_bytes(binding), &binding.arguments, words)
    }

    fn of(kind: Measure, bytes: usize, arguments: &Table, words: usize) -> Self {
        let [exchanges, queues, bindings] =
            [Measure::Exchanges, Measure::Queues, Measure::Bindings].map(|one| usize::from(one == kind));
        let memory = arguments.size() + words.saturating_sub(USUAL_WORDS) * WORD_MEMORY_BYTES;
        Self([exchanges, queues, bindings, bytes + words * WORD_BYTES, memory, 0])
    }

    pub(super) const fn of_steps(steps: usize) -> Self {
        Self([0, 0, 0, 0, 0, steps])
    }

    pub(super) const fn steps(self) -> usize {
        let [.., steps] = self.0;
        steps
    }

    /// Returns an amount of the definitions of a virtual host.
    pub(super) const fn get(self, measure: Measure, vhost: &str) -> usize {
        let [exchanges, queues, bindings, bytes, memory, _] = self.0;
        match measure {
            Measure::Exchanges => exchanges,
            Measure::Queues => queues,
            Measure::Bindings => bindings,
            // The stored form of exchanges and bindings repeats the name of their virtual host.
            Measure::Bytes => bytes + vhost.len() * (exchanges + bindings),
            Measure::Memory => memory,
        }
    }

    fn combined(mut self, other: Self, combine: fn(usize, usize) -> usize) -> Self {
        self.0.iter_mut().zip(other.0).for_each(|(own, other)| *own = combine(*own, other));
        self
    }
}

/// The usage of a virtual host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Accounts {
    all: Usage,
    /// Has no user without definitions.
    by_user: Map<Arc<str>, Usage>,
}

impl Accounts {
    /// Returns the usage of a user, or that of everybody.
    pub(super) fn of(&self, user: Option<&str>) -> Usage {
        user.map_or(self.all, |user| self.by_user.get(user).copied().unwrap_or_default())
    }

    pub(super) fn add(&mut self, creator: &Creator, usage: Usage) {
        self.change(creator, usage, usize::saturating_add);
    }

    pub(super) fn remove(&mut self, creator: &Creator, usage: Usage) {
        self.change(creator, usage, usize::saturating_sub);
    }

    fn change(&mut self, Creator(user): &Creator, usage: Usage, combine: fn(usize, usize) -> usize) {
        self.all = self.all.combined(usage, combine);
        let Some(user) = user else { return };
        match self.of(Some(user)).combined(usage, combine) {
            nothing if nothing == Usage::default() => _ = self.by_user.remove_mut(user),
            usage => self.by_user.insert_mut(Arc::clone(user), usage),
        }
    }
}
