//! Tells a consumer that has asked for it when the queue has nothing more for it.
//!
//! Invariant: every message that was confirmed before the request, and is available, is delivered before the answer.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_api_core::Result;
use highwater_api_relay::protocol::Notice;
use highwater_types::Offset;
use tokio::time::Instant;

use super::QueueHost;
use crate::messaging::hosts::consumers::{ALL_MESSAGES, Key};

/// The pause before the engine is asked again, if it had not scanned the log to its end.
const SCAN_PAUSE: Duration = Duration::from_millis(1);

#[derive(Default)]
pub(super) struct Exhausting {
    /// The number of each request, with the end of the log at its arrival.
    pub(super) requests: BTreeMap<Key, (u64, Offset)>,
    pub(super) asks_again_at: Option<Instant>,
}

impl QueueHost<'_> {
    pub(super) fn begin_exhausting(&mut self, key: Key, number: u64) {
        self.exhausting.requests.insert(key, (number, self.store.queue.end()));
        self.store.news.may_have_ready = true;
        self.selecting.review_at = None;
    }

    pub(super) async fn report_exhausted(&mut self) -> Result<()> {
        let mut requests = std::mem::take(&mut self.exhausting.requests);
        let answered: Vec<_> = requests.extract_if(.., |key, (_, end)| self.is_exhausted(*key, *end)).collect();
        self.exhausting.requests = requests;
        let has_credit = |key| self.consumers.get(key).is_some_and(|(it, _)| it.credit != Some(0));
        if answered.iter().any(|(key, _)| has_credit(*key)) {
            // Another leader may have newer messages.
            self.store.queue.confirm_leader().await?;
        }
        for ((link, consumer), (number, _)) in answered {
            self.links.send(link, Notice::Exhausted { consumer, number });
        }
        // A scan that finds nothing deliverable is not announced.
        if self.store.is_unscanned && !self.store.news.may_have_ready && !self.exhausting.requests.is_empty() {
            self.exhausting.asks_again_at.get_or_insert(self.now + SCAN_PAUSE);
        }
        Ok(())
    }

    fn is_exhausted(&self, key: Key, end: Offset) -> bool {
        let Some((subscription, class)) = self.consumers.get(key) else { return true };
        if subscription.credit == Some(0) || self.consumers.is_passive(key) {
            return true;
        }
        if self.claims_until.is_some() || self.consumers.room(key) == 0 || self.groups.has_parked(key) {
            return false;
        }
        // A client must not wait for other consumers, or for a bucket that is late.
        if self.groups.is_full() || self.is_read_late {
            return true;
        }
        if class == ALL_MESSAGES {
            return !self.store.news.may_have_ready && !self.store.is_unscanned && self.download.is_none();
        }
        let selection = self.selecting.selections.get(class);
        self.download.is_none() && selection.is_none_or(|it| it.cursor >= end && it.untried.is_empty())
    }
}
