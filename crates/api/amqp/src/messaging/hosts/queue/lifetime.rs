//! The end of a host: with its queue, which has lost its last consumer or was not used for too long, or for lack of work.

use std::time::Duration;

use highwater_api_core::{ApiError, Result};
use highwater_types::{FeatureLevel, Offset, TopicId};
use tokio::time::Instant;

use super::QueueHost;
use crate::messaging::hosts::{CHECK_INTERVAL, rates};

pub(super) struct Lifetime {
    pub(super) used_at: Instant,
    /// The start of the time without links.
    alone_since: Option<Instant>,
    has_consumers: bool,
    had_consumers: bool,
    /// The earliest time for a deletion, after one has failed or had to wait.
    pub(super) deletes_from: Instant,
    /// The end of the messages when the deletion became due, with the last use before that.
    end_when_due: Option<(Offset, Instant)>,
    /// The lead of a test clock that `used_at` allows for.
    lead: Duration,
}

impl Lifetime {
    pub(super) const fn new(now: Instant, lead: Duration) -> Self {
        Self {
            used_at: now,
            alone_since: None,
            has_consumers: false,
            had_consumers: false,
            deletes_from: now,
            end_when_due: None,
            lead,
        }
    }

    /// Counts the time by which a test has moved the clock as time without use.
    pub(super) fn follow_lead(&mut self, lead: Duration) {
        if lead > self.lead {
            self.used_at = self.used_at.checked_sub(lead.saturating_sub(self.lead)).unwrap_or(self.used_at);
            self.lead = lead;
        }
    }
}

impl QueueHost<'_> {
    /// Deletes the queue if its time has come. Returns whether the host has to end.
    pub(super) async fn is_over(&mut self) -> Result<bool> {
        let lifetime = &mut self.lifetime;
        let now = self.now;
        if std::mem::replace(&mut lifetime.has_consumers, self.consumers.len() > 0) {
            (lifetime.used_at, lifetime.had_consumers) = (now, true);
        }
        lifetime.alone_since = self.links.is_empty().then(|| lifetime.alone_since.unwrap_or(now));
        if self.deletion().is_some_and(|at| at <= now) {
            let is_listed = self.service.router.image().topology().queue_by_id(self.queue.id).is_some();
            self.lifetime.deletes_from = now + CHECK_INTERVAL;
            return Ok(!is_listed || Box::pin(self.delete()).await?);
        }
        if self.lifetime.alone_since.is_some_and(|since| since + rates::PERIOD <= now) {
            self.lifetime.alone_since = Some(now);
            let is_busy = self.store.has_only_copies() || self.dead_letters.is_busy() || self.store.news.has_deaths;
            return Ok(!is_busy && self.deletion().is_none() && !self.service.needs_host(&self.queue, self.partition));
        }
        Ok(false)
    }

    /// Returns whether it has deleted the queue.
    async fn delete(&mut self) -> Result<bool> {
        if self.is_needed_by_others().await {
            return Ok(false);
        }
        if self.is_dead_lettering().await? || self.has_delayed_messages().await? {
            return Ok(false);
        }
        // A node that was frozen has not seen the clients of its successor.
        self.store.queue.confirm_leader().await?;
        let topology = self.service.topology();
        let deletion = async { topology.drop_queue(self.queue.id).await.map(drop).map_err(ApiError::from) };
        let Some(topic) = self.topic_with_other_readers() else { return Ok(deletion.await.is_ok()) };
        match self.service.seal_topic(topic, self.queue.group()).await {
            Ok(seal) if !seal.contents.others_have_messages => Ok(seal.delete(deletion).await.is_ok()),
            _ => Ok(false),
        }
    }

    fn owns_topic(&self) -> bool {
        self.service.router.image().owns_topic(&self.queue)
    }

    /// Returns the topic that is deleted with the queue, if others would miss a record that arrives meanwhile.
    fn topic_with_other_readers(&self) -> Option<TopicId> {
        let is_shared = self.owns_topic() && self.store.queue.has_other_readers();
        if is_shared && self.service.is_at(FeatureLevel::SHARED_QUEUES) { self.queue.topic() } else { None }
    }

    /// Returns whether the topic would be deleted with the queue, although it has messages for others.
    pub(super) async fn is_needed_by_others(&mut self) -> bool {
        self.owns_topic() && self.store.queue.others_have_messages().await
    }

    /// Returns whether the queue holds messages back for a delayed exchange, which would give them to the next queue with its
    /// name. Those that arrive after its deletion became due do not count, or they could keep it for ever.
    async fn has_delayed_messages(&mut self) -> Result<bool> {
        let end = match self.lifetime.end_when_due {
            Some((end, used_at)) if used_at == self.lifetime.used_at => end,
            _ => self.store.queue.open_range().await?.1,
        };
        self.lifetime.end_when_due = Some((end, self.lifetime.used_at));
        self.store.queue.has_delayed_before(end).await
    }

    /// Returns when the host has to run even if nothing is announced.
    pub(super) fn next_check(&self) -> Option<Instant> {
        let idle = self.lifetime.alone_since.map(|since| since + rates::PERIOD);
        // Other protocols add messages without the host, and calls that wait have time limits.
        let regular = (self.drops_head() || !self.calls.is_empty()).then(|| self.now + CHECK_INTERVAL);
        [self.deletion(), idle, regular].into_iter().flatten().min()
    }

    /// Returns when the queue is deleted unless it is used before.
    fn deletion(&self) -> Option<Instant> {
        let Lifetime { used_at, has_consumers, had_consumers, deletes_from, .. } = self.lifetime;
        let unused_ms = if self.queue.is_auto_delete && had_consumers { 0 } else { self.queue.options.expires_ms? };
        let at = used_at.checked_add(Duration::from_millis(unused_ms)).filter(|_| !has_consumers)?;
        Some(at.max(deletes_from).max(self.claims_until.unwrap_or(at)))
    }
}
