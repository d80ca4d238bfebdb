//! The consumers of a queue, the messages that each link has, and whose turn it is. No I/O.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::task::{Context, Poll};

use highwater_api_relay::protocol::{ConsumerId, LinkId, Subscription, WINDOW_BYTES, WINDOW_BYTES_FREE};
use highwater_broker::queues::Lent;
use highwater_groups::queue::AckToken;
use highwater_types::{Offset, PartitionId, partitioner};
use tokio::time::Instant;

use crate::messaging::reservation::Reservation;

pub(super) type Key = (LinkId, ConsumerId);
/// Names the consumers that want the same messages.
pub(super) type Class = u64;

/// The class of the consumers without a selector.
pub(super) const ALL_MESSAGES: Class = 0;

#[derive(Default)]
struct Holder {
    owner: u64,
    prefetch: usize,
    window_used: usize,
    memory: Reservation,
    held: Lent,
    /// The messages whose acks are part of a commit.
    entrusted: Vec<AckToken>,
}

impl Holder {
    fn release_spare_memory(&mut self) {
        self.memory.shrink_to(self.window_used.saturating_sub(WINDOW_BYTES_FREE));
    }
}

struct Consumer {
    subscription: Subscription,
    class: Class,
    unsettled: usize,
    /// The tick of its subscription.
    joined: u64,
    /// The tick of its last delivery.
    served: u64,
}

impl Consumer {
    fn is_served(&self, key: Key, only: Option<Key>) -> bool {
        self.subscription.is_browser || only.is_none_or(|only| only == key)
    }
}

#[derive(Default)]
pub(super) struct Consumers {
    is_single_active: bool,
    partition: PartitionId,
    holders: BTreeMap<LinkId, Holder>,
    consumers: BTreeMap<Key, Consumer>,
    /// The consumers of the current round: the highest priority first, and then the one that has waited longest.
    turns: BinaryHeap<(i64, Reverse<u64>, Key)>,
    tick: u64,
    /// The links that wait for memory, or have got it since the last round.
    short_of_memory: BTreeSet<LinkId>,
    /// The size of the last message, by which the room in a window is estimated.
    last_bytes: usize,
}

impl Consumers {
    pub(super) fn new(is_single_active: bool, partition: PartitionId) -> Self {
        Self { is_single_active, partition, tick: u32::MAX.into(), ..Self::default() }
    }

    pub(super) fn len(&self) -> usize {
        self.consumers.len()
    }

    pub(super) fn attach(&mut self, link: LinkId, owner: u64, held: Lent, prefetch: usize, memory: Reservation) {
        self.holders.insert(link, Holder { owner, held, prefetch, memory, ..Holder::default() });
    }

    pub(super) fn link_of(&self, owner: u64) -> Option<LinkId> {
        self.holders.iter().find(|(_, holder)| holder.owner == owner).map(|(link, _)| *link)
    }

    pub(super) fn client(&self, link: LinkId) -> String {
        self.holders.get(&link).map(|holder| holder.held.lock().client.clone()).unwrap_or_default()
    }

    /// Forgets a link with its consumers, and returns the messages that it had.
    pub(super) fn detach(&mut self, link: LinkId) -> Vec<AckToken> {
        self.consumers.extract_if((link, 0)..=(link, ConsumerId::MAX), |_, _| true).for_each(drop);
        let Some(Holder { held, mut entrusted, .. }) = self.holders.remove(&link) else { return Vec::new() };
        entrusted.extend(std::mem::take(&mut held.lock().messages).into_values().map(|(token, _)| token));
        entrusted
    }

    /// Takes messages from a link for its commit, and returns their tokens; `None` unless it has them all.
    pub(super) fn entrust(&mut self, link: LinkId, offsets: &[Offset], now: Instant) -> Option<Vec<AckToken>> {
        if !offsets.iter().all(|offset| self.has(link, *offset)) {
            return None;
        }
        let tokens: Vec<AckToken> = offsets.iter().filter_map(|offset| self.release(link, *offset, now)).collect();
        self.holders.get_mut(&link)?.entrusted.extend(&tokens);
        Some(tokens)
    }

    pub(super) fn take_entrusted(&mut self, link: LinkId) -> Vec<AckToken> {
        self.holders.get_mut(&link).map(|holder| std::mem::take(&mut holder.entrusted)).unwrap_or_default()
    }

    pub(super) fn has(&self, link: LinkId, offset: Offset) -> bool {
        self.holders.get(&link).is_some_and(|holder| holder.held.lock().messages.contains_key(&offset))
    }

    /// Returns whether a link has messages that one of its consumers has got. Those of a commit count for each consumer.
    pub(super) fn has_messages(&self, (link, consumer): Key) -> bool {
        let Some(holder) = self.holders.get(&link) else { return false };
        !holder.entrusted.is_empty() || holder.held.lock().messages.values().any(|(_, got_by)| *got_by == consumer)
    }

    /// Returns what a consumer has asked for, with its class.
    pub(super) fn get(&self, key: Key) -> Option<(&Subscription, Class)> {
        self.consumers.get(&key).map(|consumer| (&consumer.subscription, consumer.class))
    }

    /// Returns the classes that have consumers, and whether one of these has room.
    pub(super) fn classes(&self) -> BTreeMap<Class, bool> {
        let mut classes = BTreeMap::new();
        let only = self.only_active();
        for (key, consumer) in &self.consumers {
            *classes.entry(consumer.class).or_default() |= consumer.is_served(*key, only) && self.room(*key) > 0;
        }
        classes
    }

    pub(super) fn set_prefetch(&mut self, link: LinkId, count: usize) {
        self.holders.entry(link).and_modify(|holder| holder.prefetch = count);
    }

    pub(super) fn taken(&mut self, link: LinkId, bytes: usize) {
        self.holders.entry(link).and_modify(|holder| {
            holder.window_used = holder.window_used.saturating_sub(bytes);
            if holder.memory.is_waiting() || !self.short_of_memory.contains(&link) {
                holder.release_spare_memory();
            }
        });
    }

    /// Returns whether the user of a link has memory for one more message. If not, the link gets none until there is some.
    pub(super) fn reserve(&mut self, link: LinkId, bytes: usize) -> bool {
        let Some(holder) = self.holders.get_mut(&link) else { return true };
        if holder.memory.grow_to((holder.window_used + bytes).saturating_sub(WINDOW_BYTES_FREE)) {
            return true;
        }
        // Two links that each hold a part of what they need could wait for each other.
        holder.memory.leave_line();
        holder.release_spare_memory();
        self.short_of_memory.insert(link);
        holder.memory.grow_to((holder.window_used + bytes).saturating_sub(WINDOW_BYTES_FREE))
    }

    pub(super) fn waits_for_memory(&self, link: LinkId) -> bool {
        self.holders.get(&link).is_some_and(|holder| holder.memory.is_waiting())
    }

    /// Is ready when a link has got the memory that it waited for. What the next round does not use is returned afterwards.
    pub(super) fn poll_memory(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let mut has_grown = false;
        self.short_of_memory.retain(|link| {
            let Some(holder) = self.holders.get_mut(link) else { return false };
            let was_waiting = holder.memory.is_waiting();
            match was_waiting {
                true => has_grown |= holder.memory.poll_grown(context).is_ready(),
                false => holder.release_spare_memory(),
            }
            was_waiting
        });
        if has_grown { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Adds a consumer, unless it or an existing one is exclusive.
    pub(super) fn subscribe(&mut self, link: LinkId, subscription: Subscription, class: Class) -> bool {
        let conflicts = |other: &Consumer| subscription.is_exclusive || other.subscription.is_exclusive;
        let first = self.consumers.values().find(|other| !other.subscription.is_browser);
        if !subscription.is_browser && first.is_some_and(conflicts) {
            return false;
        }
        self.tick += 1;
        let key = (link, subscription.consumer);
        let served = self.first_turn(link, subscription.consumer);
        self.consumers.insert(key, Consumer { subscription, class, unsettled: 0, joined: self.tick, served });
        true
    }

    /// Each further partition gives its consumers another order, or the first message of each would go to the same one.
    fn first_turn(&self, link: LinkId, consumer: ConsumerId) -> u64 {
        if self.partition.get() == 0 {
            return self.tick;
        }
        let owner = self.holders.get(&link).map_or(0, |holder| holder.owner);
        let bytes = [owner, consumer, self.partition.get().into()].map(u64::to_le_bytes);
        partitioner::partition_of(bytes.as_flattened(), u32::MAX).get().into()
    }

    pub(super) fn set_credit(&mut self, key: Key, credit: Option<usize>) {
        if let Some(consumer) = self.consumers.get_mut(&key) {
            consumer.subscription.credit = credit;
        }
    }

    /// Returns the links that have consumers.
    pub(super) fn links(&self) -> BTreeSet<LinkId> {
        self.consumers.keys().map(|(link, _)| *link).collect()
    }

    /// Removes a consumer. Its link keeps its messages.
    pub(super) fn cancel(&mut self, key: Key) {
        self.consumers.remove(&key);
    }

    /// Notes that a link has a message.
    pub(super) fn hold(&mut self, key: Key, token: AckToken, now: Instant) {
        self.consumers.entry(key).and_modify(|consumer| consumer.unsettled += 1);
        if let Some(holder) = self.holders.get_mut(&key.0) {
            let mut held = holder.held.lock();
            if held.messages.is_empty() {
                held.settled_at = Some(now);
            }
            held.messages.insert(token.offset, (token, key.1));
        }
    }

    /// Notes that a consumer was sent a message, which takes `bytes` of the window of its link.
    pub(super) fn count_delivery(&mut self, key: Key, bytes: usize) {
        self.holders.entry(key.0).and_modify(|holder| holder.window_used += bytes);
        self.last_bytes = bytes;
        if let Some(credit) = self.consumers.get_mut(&key).and_then(|consumer| consumer.subscription.credit.as_mut()) {
            *credit = credit.saturating_sub(1);
        }
    }

    /// Returns the messages that all links have.
    pub(super) fn held(&self) -> Vec<Offset> {
        let of = |holder: &Holder| holder.held.lock().messages.keys().copied().collect::<Vec<_>>();
        self.holders.values().flat_map(of).collect()
    }

    /// Takes a message from a link, if it has it.
    pub(super) fn release(&mut self, link: LinkId, offset: Offset, now: Instant) -> Option<AckToken> {
        let mut held = self.holders.get(&link)?.held.lock();
        let (token, consumer) = held.messages.remove(&offset)?;
        held.settled_at = Some(now);
        self.consumers.entry((link, consumer)).and_modify(|found| found.unsettled = found.unsettled.saturating_sub(1));
        Some(token)
    }

    /// Returns the consumer that gets all messages, if only one may.
    fn only_active(&self) -> Option<Key> {
        if !self.is_single_active {
            return None;
        }
        // A consumer that returns from a frozen node must not work beside the one that has replaced it.
        let seniority =
            |(_, consumer): &(&Key, &Consumer)| (consumer.unsettled == 0, consumer.subscription.since, consumer.joined);
        let taking = self.consumers.iter().filter(|(_, consumer)| !consumer.subscription.is_browser);
        taking.min_by_key(seniority).map(|(key, _)| *key)
    }

    /// Returns whether a consumer gets nothing, because another one is the single active one.
    pub(super) fn is_passive(&self, key: Key) -> bool {
        self.consumers.get(&key).is_some_and(|consumer| !consumer.is_served(key, self.only_active()))
    }

    /// Begins a round of deliveries to a class, and returns about how many messages its consumers can take.
    pub(super) fn begin_round(&mut self, class: Class) -> usize {
        let only = self.only_active();
        self.turns.clear();
        let mut total = 0;
        for (key, consumer) in self.consumers.iter().filter(|(key, it)| it.class == class && it.is_served(**key, only))
        {
            let room = self.room(*key);
            total += room;
            self.turns.extend((room > 0).then_some((consumer.subscription.priority, Reverse(consumer.served), *key)));
        }
        total
    }

    /// Returns the consumer that gets the next message of the round.
    pub(super) fn next_turn(&mut self) -> Option<Key> {
        loop {
            let (priority, _, key) = self.turns.pop()?;
            if self.room(key) > 0 {
                self.tick += 1;
                self.consumers.get_mut(&key)?.served = self.tick;
                self.turns.push((priority, Reverse(self.tick), key));
                return Some(key);
            }
        }
    }

    pub(super) fn room(&self, key: Key) -> usize {
        const SMALLEST_BYTES: usize = 256;
        let (Some(holder), Some(consumer)) = (self.holders.get(&key.0), self.consumers.get(&key)) else { return 0 };
        let in_window = WINDOW_BYTES.saturating_sub(holder.window_used).div_ceil(self.last_bytes.max(SMALLEST_BYTES));
        let room = match holder.prefetch {
            _ if holder.memory.is_waiting() => 0,
            1.. if consumer.subscription.needs_ack => holder.prefetch.saturating_sub(consumer.unsettled).min(in_window),
            _ => in_window,
        };
        consumer.subscription.credit.map_or(room, |credit| room.min(credit))
    }
}

#[cfg(test)]
mod tests {
    use highwater_runtime::admission::ByteBudget;

    use super::*;

    /// Subscribes one consumer on each of the links 0, 1, …, given its prefetch, priority and time.
    fn consumers(is_single_active: bool, links: &[(usize, i64, i64)]) -> Consumers {
        let mut consumers = Consumers::new(is_single_active, PartitionId::new(0));
        for (link, &(prefetch, priority, since)) in (0..).zip(links) {
            consumers.attach(link, link, Lent::default(), prefetch, Reservation::default());
            let subscription = Subscription { consumer: 1, needs_ack: true, priority, since, ..Default::default() };
            assert!(consumers.subscribe(link, subscription, ALL_MESSAGES));
        }
        consumers
    }

    fn now() -> Instant {
        highwater_runtime::clock::Clock::system().instant()
    }

    fn deliver(consumers: &mut Consumers, offsets: std::ops::Range<u64>, bytes: usize) -> Vec<LinkId> {
        consumers.begin_round(ALL_MESSAGES);
        let one = |offset| {
            let key = consumers.next_turn()?;
            let token =
                AckToken { offset: Offset::new(offset)?, nonce: Default::default(), serial: Default::default() };
            consumers.hold(key, token, now());
            consumers.count_delivery(key, bytes);
            Some(key.0)
        };
        offsets.map_while(one).collect()
    }

    #[test]
    fn a_higher_priority_is_served_until_it_is_full_and_equals_take_turns_across_rounds() {
        let mut consumers = consumers(false, &[(0, 0, 0), (2, 5, 0), (0, 0, 0)]);
        assert_eq!(deliver(&mut consumers, 0..5, 10), [1, 1, 0, 2, 0]);
        assert_eq!(consumers.release(0, Offset::ZERO, now()), None);
        assert!(consumers.release(1, Offset::ZERO, now()).is_some());
        assert_eq!(deliver(&mut consumers, 5..8, 10), [1, 2, 0]);
    }

    #[test]
    fn the_partitions_of_a_queue_do_not_all_begin_with_the_same_consumer() {
        let mut first_served = [0; 4];
        for partition in 0..40 {
            let mut consumers = Consumers::new(false, PartitionId::new(partition));
            for link in 0..4 {
                consumers.attach(link, link, Lent::default(), 0, Reservation::default());
                consumers.subscribe(link, Subscription { consumer: 1, ..Subscription::default() }, ALL_MESSAGES);
            }
            let served = deliver(&mut consumers, 0..4, 10);
            assert_eq!(BTreeSet::from_iter(&served).len(), 4);
            first_served[usize::try_from(served[0]).unwrap()] += 1;
        }
        assert!(first_served.iter().all(|count| *count >= 4), "{first_served:?}");
    }

    #[test]
    fn a_client_that_does_not_read_gets_one_window() {
        let mut consumers = consumers(false, &[(0, 0, 0)]);
        assert_eq!(deliver(&mut consumers, 0..9, WINDOW_BYTES / 2).len(), 2);
        consumers.taken(0, WINDOW_BYTES / 2);
        assert_eq!(deliver(&mut consumers, 2..9, 100 * WINDOW_BYTES).len(), 1);
    }

    #[test]
    fn a_link_without_memory_gets_no_turn_and_returns_what_it_does_not_use() {
        let (mut consumers, share) = (consumers(false, &[(0, 0, 0), (0, 0, 0)]), ByteBudget::new(100_000));
        consumers.attach(0, 0, Lent::default(), 0, Reservation::of(Some(share.clone())));
        let (elsewhere, context) = (share.try_acquire(100_000), &mut Context::from_waker(std::task::Waker::noop()));
        assert!(consumers.reserve(0, WINDOW_BYTES_FREE) && !consumers.reserve(0, 50_000));
        assert_eq!(deliver(&mut consumers, 0..2, 10), [1, 1]);
        assert!(consumers.poll_memory(context).is_pending());
        drop(elsewhere);
        assert!(consumers.poll_memory(context).is_ready() && consumers.reserve(0, 50_000));
        assert_eq!(deliver(&mut consumers, 2..3, 10), [0]);
        assert!(consumers.poll_memory(context).is_pending());
        assert_eq!(share.held(), 0);
    }

    #[test]
    fn the_oldest_subscription_is_the_single_active_one_in_whichever_order_links_attach() {
        let mut consumers = consumers(true, &[(0, 0, 20), (2, 0, 10)]);
        assert_eq!(deliver(&mut consumers, 0..4, 10), [1, 1]);
        assert_eq!(consumers.detach(1).len(), 2);
        assert_eq!(deliver(&mut consumers, 0..2, 10), [0, 0]);
        consumers.attach(1, 1, Lent::default(), 0, Reservation::default());
        assert!(consumers.subscribe(1, Subscription { since: 10, ..Subscription::default() }, ALL_MESSAGES));
        assert_eq!(deliver(&mut consumers, 2..3, 10), [0], "the oldest one waits until the other has settled");
    }
}
