//! Keeps publications out of a queue between the check that it is empty and its deletion. This is for queues without a topic
//! of their own; the others seal their partitions.
//!
//! Invariant: a publication that is kept back gets no answer. If the queue is deleted, its link finds that out and treats it as
//! unroutable. Otherwise it is stored, before any later one.

use std::collections::BTreeMap;

use highwater_api_relay::protocol::LinkId;
use highwater_broker::partition::SEAL_TIMEOUT;
use tokio::time::Instant;

use super::QueueHost;
use crate::messaging::hosts::writer::Incoming;

#[derive(Default)]
pub(super) struct Seals {
    /// The links that are deleting the queue, each with the end of its seal.
    ends: BTreeMap<LinkId, Instant>,
    /// The permits of their channels bound them.
    kept: Vec<Incoming>,
}

impl Seals {
    pub(super) fn add(&mut self, link: LinkId, now: Instant) {
        self.ends.insert(link, now + SEAL_TIMEOUT);
    }

    pub(super) fn remove(&mut self, link: LinkId) {
        self.ends.remove(&link);
    }

    pub(super) fn next_end(&self) -> Option<Instant> {
        self.ends.values().copied().min()
    }
}

impl QueueHost<'_> {
    /// Returns the publications that may be stored now, in the order of their arrival.
    pub(super) fn pass_seals(&mut self, mut incoming: Vec<Incoming>) -> Vec<Incoming> {
        let Seals { ends, kept } = &mut self.seals;
        if ends.is_empty() && kept.is_empty() {
            return incoming;
        }
        ends.retain(|link, end| self.links.contains(*link) && *end > self.now);
        kept.append(&mut incoming);
        // A link repeats its publications to its next host.
        kept.retain(|one| self.links.contains(one.link));
        // The caller may leave before this host is told of the deletion.
        let is_deleted = self.service.router.image().topology().queue_by_id(self.queue.id).is_none();
        if ends.is_empty() && !is_deleted { std::mem::take(kept) } else { incoming }
    }
}
