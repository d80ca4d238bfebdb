//! The deliveries of one request for messages. They begin at a random partition and spread only as far as needed, because
//! each costs a task, and a stream if another node leads.

use std::collections::BTreeMap;
use std::iter::Chain;
use std::ops::Range;

use highwater_types::PartitionId;
use tokio::sync::mpsc;

use crate::queues::delivery::{Delivery, Event, Grant, Request};

pub(super) struct Sources<'a> {
    delivery: &'a Delivery,
    events: mpsc::Sender<(PartitionId, Event)>,
    /// The partition whose turn it is.
    pub(super) first: PartitionId,
    started: BTreeMap<PartitionId, mpsc::Sender<Request>>,
    rest: Chain<Range<u32>, Range<u32>>,
}

impl<'a> Sources<'a> {
    pub(super) fn new(delivery: &'a Delivery, all: Range<u32>, events: mpsc::Sender<(PartitionId, Event)>) -> Self {
        let random = u32::try_from(delivery.service.clock.unique_id().as_u128() & 0xFFFF_FFFF).unwrap_or(0);
        let first = all.start + random % (all.end - all.start).max(1);
        let rest = (first..all.end).chain(all.start..first);
        Self { delivery, events, first: PartitionId::new(first), started: BTreeMap::new(), rest }
    }

    /// Starts up to `count` further deliveries, and returns their number.
    pub(super) fn start(&mut self, count: usize) -> usize {
        let before = self.started.len();
        for partition in self.rest.by_ref().take(count).map(PartitionId::new) {
            self.started.insert(partition, self.delivery.start(partition, self.events.clone()));
        }
        self.started.len() - before
    }

    /// Doubles the deliveries, and returns the number of new ones.
    pub(super) fn widen(&mut self) -> usize {
        self.start(self.started.len())
    }

    pub(super) fn has_more(&self) -> bool {
        self.rest.clone().next().is_some()
    }

    /// Returns whether the delivery has taken the grant.
    pub(super) fn grant(&self, partition: PartitionId, grant: Grant) -> bool {
        self.started.get(&partition).is_some_and(|requests| requests.try_send(Request::Grant(grant)).is_ok())
    }
}
