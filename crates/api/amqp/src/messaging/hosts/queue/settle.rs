//! Turns the verdicts of clients into outcomes of the engine, and confirms them when they are stored.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::task::{Context, Poll};
use std::time::Duration;

use highwater_api_core::Result;
use highwater_api_queues::Pending;
use highwater_api_relay::protocol::{LinkId, Notice, Verdict};
use highwater_groups::queue::command::SettleError;
use highwater_groups::queue::{AckToken, Backoff, Outcome, Reason, Settled};
use highwater_routing::table::Table;
use highwater_routing::topology::{DelayedRetry, QueueOptions};
use highwater_types::Offset;
use tokio::time::Instant;

use super::QueueHost;
use crate::messaging::hosts::attached::Attached;
use crate::messaging::hosts::consumers::Key;

/// How long acks wait for a publication, whose sync they then share instead of delaying it. The consumer gets its next
/// messages at once.
const ACK_DELAY: Duration = Duration::from_millis(2);

type Results = Vec<Result<Settled, SettleError>>;
type Receipts = Vec<(LinkId, Vec<Offset>)>;

#[derive(Default)]
pub(super) struct Settlements {
    finals: Vec<(AckToken, Outcome)>,
    receipts: Receipts,
    /// When the final outcomes have to be stored.
    pub(super) due: Option<Instant>,
    returns: Vec<(AckToken, Outcome)>,
    in_flight: VecDeque<(Pending<Results>, Receipts)>,
    /// The annotations that have to be stored before their messages return.
    annotating: Vec<Pending<bool>>,
    /// The waits that consumers have chosen for messages whose verdicts follow.
    delays_ms: BTreeMap<Offset, u64>,
}

impl Settlements {
    pub(super) fn add(&mut self, token: AckToken, outcome: Outcome, due: Instant) {
        self.finals.push((token, outcome));
        self.due.get_or_insert(due);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.due.is_none() && self.in_flight.is_empty()
    }

    /// Tells links which of their verdicts are stored.
    pub(super) fn confirm(&mut self, context: &mut Context<'_>, links: &Attached) -> Result<()> {
        while let Some(Poll::Ready(stored)) =
            self.in_flight.front_mut().map(|(pending, _)| pending.as_mut().poll(context))
        {
            stored?;
            for (link, offsets) in self.in_flight.pop_front().into_iter().flat_map(|(_, receipts)| receipts) {
                links.send(link, Notice::Settled { offsets, lost: None });
            }
        }
        Ok(())
    }
}

impl QueueHost<'_> {
    pub(super) fn settle(&mut self, link: LinkId, verdict: Verdict, offsets: Vec<Offset>) {
        let outcome = match verdict {
            Verdict::Ack => Outcome::Ack,
            Verdict::Reject => Outcome::Reject { reason: self.reason("rejected", link) },
            Verdict::Requeue | Verdict::Return if self.counts_requeues() => {
                Outcome::Fail { reason: self.reason("requeued", link), retry_after_ms: None }
            }
            Verdict::Requeue => self.requeued("requeued", link),
            Verdict::Return | Verdict::Release => match self.queue.options.retry.filter(|retry| retry.after_return) {
                Some(retry) => postponed(retry, None),
                None if verdict == Verdict::Release => Outcome::Unsent,
                None => Outcome::Requeue,
            },
            Verdict::Unsent => Outcome::Unsent,
        };
        if !verdict.is_final() {
            self.return_parked(link);
        }
        let Settlements { finals, returns, receipts, due, delays_ms, .. } = &mut self.settlements;
        let outcomes = if verdict.is_final() { finals } else { returns };
        for token in offsets.iter().filter_map(|offset| self.consumers.release(link, *offset, self.now)) {
            self.sizes.release(token.offset, !verdict.is_final());
            let delay_ms = delays_ms.remove(&token.offset);
            outcomes.push((token, delay_ms.map_or_else(|| outcome.clone(), |ms| delayed(outcome.clone(), ms))));
        }
        if verdict.is_final() {
            self.store.note_progress(self.now);
            due.get_or_insert(self.now + ACK_DELAY);
            match receipts.last_mut().filter(|(last, _)| *last == link) {
                Some((_, earlier)) => earlier.extend(offsets),
                None => receipts.push((link, offsets)),
            }
        }
    }

    pub(super) async fn annotate(
        &mut self,
        link: LinkId,
        offset: Offset,
        annotations: Table,
        delay_ms: Option<u64>,
    ) -> Result<()> {
        if self.consumers.has(link, offset) {
            self.settlements.annotating.push(self.store.queue.annotate(offset, &annotations).await?);
            self.settlements.delays_ms.extend(delay_ms.map(|ms| (offset, ms)));
        }
        Ok(())
    }

    /// Ends the leases that a link has entrusted to its commit, unless the transaction has ended them.
    pub(super) fn settle_entrusted(&mut self, link: LinkId, is_committed: bool) {
        if !is_committed {
            self.return_parked(link);
        }
        let failed = self.requeued("rolled back", link);
        for token in self.consumers.take_entrusted(link) {
            self.sizes.release(token.offset, !is_committed);
            if is_committed {
                self.store.note_progress(self.now);
                self.settlements.add(token, Outcome::Ack, self.now);
            } else {
                self.settlements.returns.push((token, failed.clone()));
            }
        }
    }

    /// Ends a consumer. Its link keeps its messages.
    pub(super) fn cancel(&mut self, key: Key) {
        self.consumers.cancel(key);
        self.groups.note_ended(|owner| owner == key);
    }

    /// Lets other consumers have the groups of those that have ended, as far as that keeps their order.
    fn free_groups(&mut self) {
        let parked = self.groups.free(|owner| self.consumers.has_messages(owner));
        self.settlements.returns.extend(parked.into_iter().map(|token| (token, Outcome::Unsent)));
    }

    /// Otherwise they would overtake the earlier messages of their groups that the link gives back.
    fn return_parked(&mut self, link: LinkId) {
        self.settlements.returns.extend(self.groups.unpark_all(link).into_iter().map(|it| (it, Outcome::Unsent)));
    }

    /// Cancels the consumers of a link, and requeues its messages.
    pub(super) fn leave(&mut self, link: LinkId) {
        self.leave_with(link, &self.requeued("left unacked", link));
    }

    pub(super) fn leave_with(&mut self, link: LinkId, outcome: &Outcome) {
        for token in self.consumers.detach(link) {
            self.sizes.release(token.offset, true);
            self.settlements.returns.push((token, outcome.clone()));
        }
        self.groups.note_ended(|owner| owner.0 == link);
    }

    /// Returns the outcome of a failed delivery. Counting it needs a record, so that is done only where the count matters.
    fn requeued(&self, how: &str, link: LinkId) -> Outcome {
        match self.queue.options.retry {
            Some(retry) if retry.after_failure => postponed(retry, Some(self.reason(how, link))),
            _ if self.counts_failures() => Outcome::Lost { reason: self.reason(how, link) },
            _ => Outcome::Requeue,
        }
    }

    pub(super) fn counts_failures(&self) -> bool {
        let QueueOptions { delivery_limit, retry, .. } = &self.queue.options;
        delivery_limit.is_some() || retry.is_some() || self.counts_requeues()
    }

    /// SQS counts every receive.
    fn counts_requeues(&self) -> bool {
        self.queue.is_defined_by_sqs() || self.store.counts_requeues()
    }

    fn reason(&self, how: &str, link: LinkId) -> Reason {
        Reason::new(&format!("{how} by {}", self.consumers.client(link)))
    }

    /// Passes the returned messages to the engine, and the final outcomes if they are due or `is_urgent` is set.
    pub(super) async fn flush_settlements(&mut self, is_urgent: bool) -> Result<()> {
        for stored in std::mem::take(&mut self.settlements.annotating) {
            if !stored.await? {
                tracing::warn!(queue = %self.queue, "a queue has no room for the annotations that a consumer has added");
            }
        }
        if self.settlements.due.take_if(|due| is_urgent || *due <= self.now).is_some() {
            let pending = self.store.queue.settle(std::mem::take(&mut self.settlements.finals)).await?;
            self.settlements.in_flight.push_back((pending, std::mem::take(&mut self.settlements.receipts)));
        }
        self.free_groups();
        let returns = std::mem::take(&mut self.settlements.returns);
        self.return_to_queue(returns).await
    }

    /// Does the same for all outcomes, and waits until they are stored.
    pub(super) async fn store_settlements(&mut self) -> Result<()> {
        self.flush_settlements(true).await?;
        poll_fn(|context| {
            self.settlements.confirm(context, self.links)?;
            if self.settlements.is_empty() { Poll::Ready(Ok(())) } else { Poll::Pending }
        })
        .await
    }

    /// Waits until the messages are deliverable again, so that no later one overtakes them.
    pub(super) async fn return_to_queue(&mut self, outcomes: Vec<(AckToken, Outcome)>) -> Result<()> {
        if !outcomes.is_empty() {
            self.store.queue.settle(outcomes).await?.await?;
            self.store.news.may_have_ready = true;
            self.selecting.review_at = None;
        }
        Ok(())
    }
}

const fn postponed(retry: DelayedRetry, failure: Option<Reason>) -> Outcome {
    Outcome::Postpone { backoff: Backoff::Linear { step_ms: retry.min_ms, cap_ms: retry.max_ms }, failure }
}

/// Returns an outcome after which the message waits for the time that its consumer has chosen.
fn delayed(outcome: Outcome, ms: u64) -> Outcome {
    let failure = match outcome {
        Outcome::Fail { reason, .. } | Outcome::Lost { reason } => Some(reason),
        Outcome::Postpone { failure, .. } => failure,
        Outcome::Requeue | Outcome::Unsent => None,
        other => return other,
    };
    Outcome::Postpone { backoff: Backoff::Linear { step_ms: ms, cap_ms: ms }, failure }
}
