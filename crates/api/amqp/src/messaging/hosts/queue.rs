//! The host of one partition of a queue. It works in rounds: it takes all requests that have arrived, stores the publications and
//! settlements together, delivers, and then answers the calls.

mod deliver;
mod exhaust;
mod lifetime;
mod limits;
mod partitions;
mod policies;
mod seal;
mod select;
mod settle;
mod subscribe;

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use highwater_api_core::Result;
use highwater_api_queues::{Download, Mover, Rule};
use highwater_api_relay::protocol::{Answer, Call, LinkId, Notice, QueueStatus, Request};
use highwater_routing::topology::Queue;
use highwater_types::{Offset, PartitionId};
use tokio::time::{Instant, Sleep, sleep, timeout};

use self::exhaust::Exhausting;
use self::lifetime::Lifetime;
use self::partitions::Partitions;
use self::seal::Seals;
use self::select::Selecting;
use self::settle::Settlements;
use super::CHECK_INTERVAL;
use super::attached::Attached;
use super::consumers::Consumers;
use super::groups::Groups;
use super::length::Sizes;
use super::rates::Rate;
use super::store::Store;
use super::writer::Incoming;
use crate::AmqpService;

/// How long a host that has failed waits for the outcomes of its batches, which the next host might not see yet.
const END_TIMEOUT: Duration = Duration::from_millis(250);

pub(super) struct QueueHost<'a> {
    service: &'a AmqpService,
    queue: Arc<Queue>,
    partition: PartitionId,
    partitions: Partitions,
    links: &'a mut Attached,
    store: Store,
    consumers: Consumers,
    groups: Groups,
    selecting: Selecting,
    exhausting: Exhausting,
    settlements: Settlements,
    dead_letters: Mover,
    sizes: Sizes,
    lifetime: Lifetime,
    seals: Seals,
    /// The unanswered calls, with the times of their arrival.
    calls: Vec<(LinkId, Call, Instant)>,
    /// Messages below this offset may have been delivered by an earlier leader.
    inherited_end: Offset,
    /// Nothing is delivered before this time.
    claims_until: Option<Instant>,
    /// Nothing is delivered while the next message comes from the bucket, or is damaged.
    download: Option<Download>,
    /// True if the last download did not end in time, and no message was read since.
    is_read_late: bool,
    /// True if a call has waited for the dead letters in vain, and they have not all arrived since.
    is_target_late: bool,
    published: Rate,
    delivered: Rate,
    /// The start of the round.
    now: Instant,
}

impl<'a> QueueHost<'a> {
    pub(super) async fn open(
        service: &'a AmqpService,
        queue: Arc<Queue>,
        partition: PartitionId,
        links: &'a mut Attached,
    ) -> Result<Box<Self>> {
        let store = Store::open(service, &queue, partition).await?;
        let (inherited_end, claims_until) = store.inherited();
        let now = service.clock.instant();
        Ok(Box::new(Self {
            service,
            partition,
            partitions: Partitions::default(),
            links,
            dead_letters: Mover::new(service, store.queue.clone(), Rule::Exchange(Arc::clone(&queue), partition)),
            store,
            consumers: Consumers::new(queue.options.is_single_active, partition),
            groups: Groups::default(),
            selecting: Selecting::default(),
            exhausting: Exhausting::default(),
            settlements: Settlements::default(),
            sizes: Sizes::new(&queue.options),
            lifetime: Lifetime::new(now, service.clock.lead()),
            seals: Seals::default(),
            calls: Vec::new(),
            inherited_end,
            claims_until,
            download: None,
            is_read_late: false,
            is_target_late: false,
            published: Rate::new(now),
            delivered: Rate::new(now),
            now,
            queue,
        }))
    }

    pub(super) async fn run(&mut self) -> Result<()> {
        let ended = self.serve().await;
        if ended.is_err() {
            let _undecided = timeout(END_TIMEOUT, self.store.until_confirmed(self.links)).await;
            let _not_led = self.store.queue.end_holds().await;
        }
        ended
    }

    async fn serve(&mut self) -> Result<()> {
        let mut timer = pin!(sleep(Duration::ZERO));
        loop {
            self.now = self.service.clock.instant();
            self.claims_until.take_if(|until| *until <= self.now);
            self.store.news.may_have_ready |= self.exhausting.asks_again_at.take_if(|at| *at <= self.now).is_some();
            let incoming = self.take_requests().await?;
            // A get would wait behind the sync of the ack before it.
            let needs_settlements = self.calls.iter().any(|(_, call, _)| !matches!(call, Call::Get {}));
            self.flush_settlements(!incoming.is_empty() || needs_settlements).await?;
            self.store_publications(incoming).await?;
            self.deliver().await?;
            if !self.selecting.selections.is_empty() {
                Box::pin(self.serve_selections()).await?;
            }
            if !self.exhausting.requests.is_empty() {
                Box::pin(self.report_exhausted()).await?;
            }
            self.drop_excess().await?;
            if self.links.is_stopped || self.is_over().await? {
                return Ok(());
            }
            if !self.calls.is_empty() {
                Box::pin(self.answer_calls()).await?;
            }
            self.store.watch().await?;
            if std::mem::take(&mut self.store.news.has_deaths) {
                self.dead_letters.note_deaths();
            }
            self.dead_letters.advance().await?;
            let due = [self.claims_until, self.settlements.due, self.seals.next_end(), self.next_check()]
                .into_iter()
                .chain([self.exhausting.asks_again_at, self.next_review()])
                .flatten()
                .min();
            let has_more = self.room() > 0 || self.selecting.has_more;
            poll_fn(|context| self.poll_work(context, timer.as_mut(), due, has_more)).await?;
            tokio::task::coop::consume_budget().await;
        }
    }

    /// Is ready when there is work for another round.
    fn poll_work(
        &mut self,
        context: &mut Context<'_>,
        mut timer: Pin<&mut Sleep>,
        due: Option<Instant>,
        has_more: bool,
    ) -> Poll<Result<()>> {
        self.settlements.confirm(context, self.links)?;
        let has_news = self.store.poll_news(context, self.links)?.is_ready()
            | self.dead_letters.poll_step(context)?.is_ready()
            | self.poll_selections(context)?.is_ready();
        if self.consumers.poll_memory(context).is_ready()
            || self.poll_download(context).is_ready()
            || has_more
            || has_news
            || self.links.mailbox.poll_filled(context).is_ready()
        {
            return Poll::Ready(Ok(()));
        }
        let Some(due) = due else { return Poll::Pending };
        if timer.deadline() != due {
            timer.as_mut().reset(due);
        }
        timer.poll(context).map(Ok)
    }

    /// Takes the requests, and returns the publications among them.
    async fn take_requests(&mut self) -> Result<Vec<Incoming>> {
        let requests = self.links.take_requests();
        let mut incoming = Vec::new();
        self.lifetime.follow_lead(self.service.clock.lead());
        // In this order, so that a request finds every policy that was answered before it was sent.
        if let Some(queue) = self.changed_queue() {
            Box::pin(self.follow(queue)).await?;
        }
        self.follow_partitions();
        for (link, request) in requests {
            match request {
                Request::Attach(attach) => Box::pin(self.restore(link, attach)).await?,
                Request::Publish(publication) => incoming.push(Incoming::new(link, publication, &self.queue.options)),
                Request::Settle { verdict, offsets } => self.settle(link, verdict, offsets),
                Request::Flush {} => self.settlements.due = Some(self.now),
                Request::Prefetch { count } => self.consumers.set_prefetch(link, count),
                Request::Taken { bytes } => self.consumers.taken(link, bytes),
                Request::Call(call) => self.begin_call(link, call),
                Request::Cancel { consumer } => self.cancel((link, consumer)),
                Request::Extend(subscription) => self.subscribe_again(link, subscription),
                Request::Credit { consumer, credit } => {
                    self.consumers.set_credit((link, consumer), credit);
                    self.exhausting.requests.remove(&(link, consumer));
                }
                Request::Exhaust { consumer, number } => self.begin_exhausting((link, consumer), number),
                Request::Annotate { offset, annotations, delay_ms } => {
                    Box::pin(self.annotate(link, offset, annotations, delay_ms)).await?;
                }
                Request::EndCommit { is_committed } => {
                    // The publications before it were all answered.
                    self.store.end_commit(link, is_committed)?;
                    self.settle_entrusted(link, is_committed);
                }
                Request::Ask { .. } => {}
                Request::Detach {} => {
                    self.calls.retain(|(caller, ..)| *caller != link);
                    self.leave(link);
                }
            }
        }
        self.store.show_consumers(self.consumers.len());
        Ok(self.pass_seals(incoming))
    }

    /// Does the part of a call that has to precede the deliveries of this round.
    fn begin_call(&mut self, link: LinkId, call: Call) {
        match &call {
            Call::Entrust { offsets } => {
                let tokens = self.consumers.entrust(link, offsets, self.now);
                let is_refused = tokens.is_none();
                let answer = Answer { is_refused, tokens: tokens.unwrap_or_default(), ..Answer::default() };
                return self.links.send(link, Notice::Answer(answer));
            }
            Call::Subscribe(subscription) => {
                let is_refused = !self.subscribe(link, subscription.clone());
                self.links.send(link, Notice::Answer(Answer { is_refused, ..Answer::default() }));
                return self.tell_partitions(link);
            }
            Call::Cancel { consumer } => self.cancel((link, *consumer)),
            Call::Leave {} => self.leave(link),
            Call::Seal {} => self.seals.add(link, self.now),
            Call::Unseal {} => self.seals.remove(link),
            Call::Get {} | Call::Status { is_use: true } => self.lifetime.used_at = self.now,
            // A test does not wait for the next attempt at a deletion that dead letters have held up.
            Call::Drain {} if self.service.clock.test_clock().is_some() => self.lifetime.deletes_from = self.now,
            Call::Status { is_use: false } | Call::Purge {} | Call::CheckOthers {} | Call::Drain {} => {}
        }
        self.calls.push((link, call, self.now));
    }

    async fn answer_calls(&mut self) -> Result<()> {
        let is_counting = self.dead_letters.is_counting();
        let is_retrying = self.dead_letters.is_retrying();
        let waits = |call: &Call, since: Instant| {
            let is_recent = self.now < since + CHECK_INTERVAL;
            match call {
                Call::Get {} | Call::Purge {} if self.claims_until.is_some() => true,
                Call::Purge {} => is_recent && (is_counting || is_retrying),
                Call::Status { .. } | Call::Seal {} => is_recent && is_counting,
                _ => false,
            }
        };
        for (link, call, since) in
            self.calls.extract_if(.., |(_, call, since)| !waits(call, *since)).collect::<Vec<_>>()
        {
            let mut answer = Answer::default();
            match call {
                Call::Get {} => {
                    let Some(found) = self.get(link, since).await? else {
                        self.calls.push((link, call, since));
                        continue;
                    };
                    answer = found;
                }
                Call::Status { .. } => answer.status = self.status().await?,
                Call::Seal {} => {
                    self.store.until_confirmed(self.links).await?;
                    answer.status = self.status().await?;
                }
                Call::Purge {} => {
                    answer.status.ready = self.store.queue.purge().await? + self.dead_letters.purge().await?
                }
                Call::CheckOthers {} => answer.is_refused = self.is_needed_by_others().await,
                Call::Drain {} if self.drain_waits(since).await? => {
                    self.calls.push((link, call, since));
                    continue;
                }
                Call::Subscribe(_) | Call::Cancel { .. } | Call::Entrust { .. } => {}
                Call::Leave {} | Call::Drain {} | Call::Unseal {} => {}
            }
            self.links.send(link, Notice::Answer(answer));
        }
        Ok(())
    }

    /// Returns whether a call for the dead letters has to wait for them. A target that holds them up delays one call only.
    async fn drain_waits(&mut self, since: Instant) -> Result<bool> {
        let are_owed = self.is_dead_lettering().await?;
        self.is_target_late = are_owed && (self.is_target_late || since + CHECK_INTERVAL <= self.now);
        Ok(are_owed && !self.is_target_late)
    }

    async fn is_dead_lettering(&mut self) -> Result<bool> {
        if self.queue.options.dead_letter_exchange.is_none() {
            return Ok(false);
        }
        self.store_settlements().await?;
        self.dead_letters.are_owed().await
    }

    async fn status(&mut self) -> Result<QueueStatus> {
        let stalled = self.dead_letters.stalled().len() as u64;
        let stored = self.store.status().await?;
        Ok(QueueStatus {
            ready: stored.ready + stalled,
            stalled,
            consumers: u32::try_from(self.consumers.len()).unwrap_or(u32::MAX),
            owes_dead_letters: self.dead_letters.has_backlog(),
            publish_rate: self.published.per_second(self.now),
            deliver_rate: self.delivered.per_second(self.now),
            ..stored
        })
    }
}
