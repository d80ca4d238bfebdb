//! The consumers that have credit, or whose queues have several partitions. Each partition has its own host, and one prefetch
//! covers them all.
//!
//! The channel does not know which partitions have messages, so it gives each host credit for all the room that a consumer
//! has. More than that can therefore arrive. A fast consumer soon takes the surplus. That of a slow one goes back to its
//! hosts, where other consumers get it.
//!
//! Invariants:
//! - The client never has more unacked messages than its prefetch allows.
//! - A consumer without room keeps no surplus beyond the second review.
//! - A partition whose message was given back gets credit before the others, so the nearest one starves no other.
//! - No surplus overtakes a message that goes back: an earlier surplus, or one that a consumer without credit returns.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use highwater_api_relay::protocol::{Address, ConsumerId, Item, Subscription};
use highwater_runtime::admission::BytePermit;
use highwater_types::FeatureLevel;
use tokio::time::{Sleep, sleep};

use super::{Channel, Event};

/// The interval of the reviews, which run only while a consumer has a surplus, or credit that it cannot use.
const REVIEW_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug, Default)]
pub(super) struct Spread {
    consumers: BTreeMap<ConsumerId, SpreadConsumer>,
    /// The consumer that has got the last message.
    last_served: ConsumerId,
    review: Option<Pin<Box<Sleep>>>,
    /// Numbers the requests to exhaust a consumer, so that a late answer counts for no later one.
    last_request: u64,
}

#[derive(Debug)]
struct SpreadConsumer {
    /// The host of the first partition.
    first: Address,
    partitions: u32,
    /// Each further partition costs as much as a further consumer.
    places: Vec<BytePermit>,
    /// The messages that have arrived, in that order.
    arrived: VecDeque<(Address, Item)>,
    /// How many of them were there at the last review.
    reviewed: usize,
    /// The partitions that have not been served since their messages were given back.
    passed_over: BTreeSet<Address>,
    /// False once all hosts have been told that it has no room.
    may_have_credit: bool,
    /// True if it had room at the last review, and has got no message since.
    is_waiting: bool,
    /// The room for which the hosts have credit, unless something has happened since that was checked.
    granted_for: Option<Option<usize>>,
    /// The number of its request to be exhausted, with the hosts that have not answered.
    exhausting: Option<(u64, BTreeSet<Address>)>,
    /// The hosts whose messages go back, each with the number of the request whose answer ends that.
    recalled: BTreeMap<Address, u64>,
}

impl SpreadConsumer {
    fn addresses(&self) -> impl Iterator<Item = Address> + use<> {
        let first = self.first;
        (0..self.partitions).map(move |partition| address_in(first, partition))
    }

    /// Returns the hosts whose credit may change. Any change would withdraw the request of a recall.
    fn unrecalled(&self) -> impl Iterator<Item = Address> {
        self.addresses().filter(|address| !self.recalled.contains_key(address))
    }
}

fn address_in(first: Address, partition: u32) -> Address {
    first.queue().map_or(first, |queue| Address::of(queue, partition))
}

impl Spread {
    pub(super) fn has(&self, consumer: ConsumerId) -> bool {
        self.consumers.contains_key(&consumer)
    }

    pub(super) fn has_messages(&self) -> bool {
        self.consumers.values().any(|consumer| !consumer.arrived.is_empty())
    }

    pub(super) fn add(&mut self, address: Address, item: Item) {
        if let Some(consumer) = self.consumers.get_mut(&item.consumer) {
            consumer.arrived.push_back((address, item));
            consumer.granted_for = None;
            self.schedule_review();
        }
    }

    pub(super) fn is_recalled(&self, address: Address, id: ConsumerId) -> bool {
        self.consumers.get(&id).is_some_and(|consumer| consumer.recalled.contains_key(&address))
    }

    /// Returns whether a consumer has got all that its hosts had for it.
    pub(super) fn is_exhausted(&self, id: ConsumerId) -> bool {
        let Some(consumer) = self.consumers.get(&id) else { return false };
        consumer.arrived.is_empty() && consumer.exhausting.as_ref().is_some_and(|(_, awaited)| awaited.is_empty())
    }

    fn schedule_review(&mut self) {
        self.review.get_or_insert_with(|| Box::pin(sleep(REVIEW_INTERVAL)));
    }
}

impl Channel {
    /// Subscribes the consumers of a queue to those of its partitions that they lack. `first` is the first partition.
    pub(super) fn spread_consumers(&mut self, first: Address, partitions: u32) {
        for (id, consumer) in self.consumers.iter().filter(|(_, consumer)| consumer.address == Some(first)) {
            let spread = self.spread.consumers.entry(*id).or_insert_with(|| SpreadConsumer {
                first,
                partitions: 1,
                places: Vec::new(),
                arrived: VecDeque::new(),
                reviewed: 0,
                passed_over: BTreeSet::new(),
                may_have_credit: true,
                is_waiting: false,
                granted_for: None,
                exhausting: None,
                recalled: BTreeMap::new(),
            });
            // The host of the first partition keeps others from an exclusive consumer.
            let subscription = Subscription { is_exclusive: false, credit: Some(0), ..consumer.subscription.clone() };
            for partition in spread.partitions..partitions {
                match self.connection.take_place() {
                    Ok(place) => spread.places.push(place),
                    Err(refusal) => return self.events.push_back(Event::Failed(refusal)),
                }
                self.links.extend(address_in(first, partition), subscription.clone());
                spread.partitions += 1;
                spread.granted_for = None;
            }
        }
        // This moves what has arrived from the first partition under the common prefetch.
        self.return_unsent();
    }

    /// Ends a consumer at all hosts, and gives back what has arrived for it.
    pub(super) fn end_spread(&mut self, id: ConsumerId) {
        let Some(consumer) = self.spread.consumers.remove(&id) else { return };
        for address in consumer.addresses() {
            self.links.cancel(address, id);
        }
        for (address, item) in consumer.arrived {
            self.give_back(address, &item);
        }
    }

    /// Passes a message on to the next consumer that has one, and room for it.
    pub(super) fn next_of_spread(&mut self, context: &mut Context<'_>) -> Option<Event> {
        let Spread { consumers, last_served, .. } = &self.spread;
        let later = consumers.range((Bound::Excluded(*last_served), Bound::Unbounded));
        let mut in_turn = later.chain(consumers.range(..=*last_served));
        let (&id, _) = in_turn.find(|(id, consumer)| !consumer.arrived.is_empty() && self.room_of(**id) != Some(0))?;
        let consumer = self.spread.consumers.get_mut(&id)?;
        let Poll::Ready(permit) = self.memory.poll_take(context, consumer.arrived.front()?.1.bytes) else {
            return None;
        };
        let (address, item) = consumer.arrived.pop_front()?;
        consumer.reviewed = consumer.reviewed.saturating_sub(1);
        consumer.passed_over.remove(&address);
        consumer.is_waiting = false;
        consumer.granted_for = None;
        self.spread.last_served = id;
        self.deliver(address, item, permit)
    }

    /// Gives each host all the credit of a consumer, and asks it to report when it has no more for it.
    pub(super) fn exhaust_hosts(&mut self, id: ConsumerId) {
        let room = self.room_of(id);
        let Some(consumer) = self.spread.consumers.get_mut(&id) else { return };
        self.spread.last_request += 1;
        consumer.exhausting = Some((self.spread.last_request, consumer.addresses().collect()));
        for address in consumer.unrecalled() {
            self.links.set_credit(address, id, room.map(|room| room.saturating_sub(consumer.arrived.len())));
            self.links.exhaust(address, id, self.spread.last_request);
        }
    }

    /// Ends that. The hosts get credit again when the consumer has room.
    pub(super) fn withdraw_credit(&mut self, id: ConsumerId) {
        let Some(consumer) = self.spread.consumers.get_mut(&id) else { return };
        consumer.exhausting = None;
        consumer.granted_for = None;
        consumer.may_have_credit = false;
        for address in consumer.unrecalled() {
            self.links.set_credit(address, id, Some(0));
        }
    }

    /// Gives back what a host has sent beyond the credit of a consumer, including what is still on its way.
    pub(super) fn recall_surplus(&mut self, address: Address, id: ConsumerId) {
        let Some(consumer) = self.spread.consumers.get_mut(&id) else { return };
        // The host of an earlier release cannot say when all has arrived.
        if self.service.is_at(FeatureLevel::AMQP_10)
            && let Entry::Vacant(recall) = consumer.recalled.entry(address)
        {
            self.spread.last_request += 1;
            recall.insert(self.spread.last_request);
            self.links.set_credit(address, id, Some(0));
            // Without credit, the host answers at once, and after all that it has sent.
            self.links.exhaust(address, id, self.spread.last_request);
        }
        let (surplus, others) = consumer.arrived.drain(..).partition(|(from, _)| *from == address);
        consumer.arrived = others;
        consumer.reviewed = 0;
        for (address, item) in surplus {
            self.give_back(address, &item);
        }
    }

    /// Takes the answer of a host to a request to exhaust a consumer.
    pub(super) fn note_exhausted(&mut self, address: Address, id: ConsumerId, number: u64) {
        let Some(consumer) = self.spread.consumers.get_mut(&id) else { return };
        if consumer.recalled.get(&address) == Some(&number) {
            consumer.recalled.remove(&address);
            consumer.granted_for = None;
            if consumer.exhausting.is_some() {
                self.exhaust_hosts(id);
            }
        } else if let Some((_, awaited)) = consumer.exhausting.as_mut().filter(|(asked, _)| *asked == number) {
            awaited.remove(&address);
        }
    }

    /// Lets the hosts deliver as much as each consumer has room for.
    pub(super) fn grant_credit(&mut self) {
        let mut next = self.spread.consumers.keys().next().copied();
        while let Some(id) = next {
            self.grant_credit_to(id);
            next = self.spread.consumers.range(id + 1..).next().map(|(id, _)| *id);
        }
    }

    fn grant_credit_to(&mut self, id: ConsumerId) {
        let room = self.room_of(id);
        let Some(consumer) = self.spread.consumers.get_mut(&id) else { return };
        let wanted = room.map(|room| room.saturating_sub(consumer.arrived.len()));
        if consumer.exhausting.is_some() || consumer.granted_for.replace(wanted) == Some(wanted) {
            return;
        }
        if wanted == Some(0) {
            if consumer.may_have_credit {
                self.spread.schedule_review();
            }
            return;
        }
        consumer.may_have_credit = true;
        for address in consumer.unrecalled() {
            if !consumer.passed_over.is_empty() && !consumer.passed_over.contains(&address) {
                continue;
            }
            let is_enough = match (self.links.credit(address, id), wanted) {
                // Half is enough, so that not every ack costs a request to every host.
                (Some(credit), Some(wanted)) => credit >= wanted.div_ceil(2),
                (credit, wanted) => credit == wanted,
            };
            if !is_enough {
                self.links.set_credit(address, id, wanted);
            }
        }
        if !consumer.passed_over.is_empty() {
            self.spread.schedule_review();
        }
    }

    /// Is ready when it has reviewed the consumers.
    pub(super) fn poll_review(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let Some(timer) = &mut self.spread.review else { return Poll::Pending };
        ready!(timer.as_mut().poll(context));
        self.spread.review = None;
        for id in self.spread.consumers.keys().copied().collect::<Vec<_>>() {
            self.review(id);
        }
        if self.spread.has_messages() {
            self.spread.schedule_review();
        }
        Poll::Ready(())
    }

    fn review(&mut self, id: ConsumerId) {
        let room = self.room_of(id);
        let Some(consumer) = self.spread.consumers.get_mut(&id) else { return };
        consumer.granted_for = None;
        // A browser would miss a message that goes back.
        let is_browser = consumer.arrived.front().is_some_and(|(_, item)| item.is_copy);
        if room != Some(0) {
            // Other consumers have emptied the partitions that were passed over.
            if std::mem::replace(&mut consumer.is_waiting, true) {
                consumer.passed_over.clear();
            }
        } else if std::mem::take(&mut consumer.may_have_credit) {
            for address in consumer.unrecalled() {
                self.links.set_credit(address, id, Some(0));
            }
        }
        // With room, the messages only wait for the socket or the quota, as those of any queue do.
        if consumer.reviewed == 0 || room != Some(0) || is_browser {
            consumer.reviewed = consumer.arrived.len();
            return;
        }
        let senders: BTreeSet<Address> = consumer.arrived.iter().map(|(address, _)| *address).collect();
        consumer.passed_over.extend(&senders);
        self.memory.leave_line();
        // All go back, also those on their way, so that no later message of a partition overtakes an earlier one.
        for address in senders {
            self.recall_surplus(address, id);
        }
    }
}
