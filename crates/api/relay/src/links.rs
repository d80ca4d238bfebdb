//! The links of one channel to the hosts of its queues. They hide where a host is, and that it moves.
//!
//! Invariant: only this node's metadata says that a queue is gone. A node that does not know a queue may be behind.

mod link;
mod locate;

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use highwater_api_core::Service;
use highwater_api_core::connections::folded;
use highwater_broker::queues::QueueError;
use highwater_routing::refusal::{Refusal, RefusalKind};
use highwater_routing::topology::{Queue, no_queue};
use highwater_types::{Offset, UserName};
use tokio::time::{Sleep, sleep};

use self::link::Link;
use self::locate::Location;
use crate::RelayService;
use crate::blocking::{Blocked, Blocking};
use crate::mailbox::Mailbox;
use crate::protocol::{
    Address, Answer, Attach, Call, ConsumerId, Inbound, Item, LinkId, Lost, Notice, Publication, Request, Sink, Stored,
    Subscription, Verdict,
};

type Result<T> = std::result::Result<T, Refusal>;

/// The time without a host after which publications and calls fail. Consumers wait for ever.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause between two attempts to attach grows by a millisecond each time, up to this.
const PAUSE_MS_MAX: u32 = 50;
/// The interval at which links that are attaching check whether another node has become the leader.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(25);
/// The attempts after which a call asks the nodes whether its queue has stopped. They take longer than an election.
const ATTEMPTS_BEFORE_CHECK: u32 = 100;
/// The interval at which links whose publications are held back check whether the node stops.
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The number of links from which those that have nothing to do are closed.
const SWEEP_FROM: usize = 1_024;

/// News for the owner of the links.
#[derive(Debug)]
pub enum Report {
    Stored(Vec<u64>, Stored),
    Delivered(Address, Item),
    Cancelled(ConsumerId),
    /// The queue of this host has so many partitions.
    Partitions(Address, u32),
    /// The answer of a host to [`Links::exhaust`].
    Exhausted(Address, ConsumerId, u64),
    /// Something has happened that neither a confirm nor a nack can tell.
    Failed(Refusal),
}

#[derive(Debug)]
pub struct Links {
    pub(crate) service: RelayService,
    /// Tells these links, and their publications, from those of all other channels.
    pub owner: u64,
    client: String,
    /// The user for whom the node itself publishes, whose shares the hosts charge.
    pub on_behalf_of: Option<UserName>,
    prefetch: usize,
    links: BTreeMap<Address, Link>,
    /// The links that are attached, or are attaching.
    addresses: BTreeMap<LinkId, Address>,
    notices: Mailbox<(LinkId, Notice)>,
    reports: VecDeque<Report>,
    /// The outcome of the running call; the inner `None` if its queue is gone.
    answer: Option<Result<Option<Answer>>>,
    retry: Option<Pin<Box<Sleep>>>,
    leader_check: Option<Pin<Box<Sleep>>>,
    sweep_at: usize,
    /// Why settlements were given up or came too late, until [`Links::until_settled`] reports it.
    unsettled: Option<Refusal>,
    /// The state of the connection, if these are the links of a channel.
    pub blocking: Option<Blocking>,
    /// The links whose hosts have held publications back, until all of these have their outcomes.
    held_back: BTreeMap<Address, Blocked>,
}

impl Links {
    pub fn new(service: &Service, client: String) -> Self {
        Self {
            owner: folded(service.clock.unique_id().into_bytes()),
            service: RelayService::of(service),
            client,
            on_behalf_of: None,
            prefetch: 0,
            links: BTreeMap::new(),
            addresses: BTreeMap::new(),
            notices: Mailbox::default(),
            reports: VecDeque::new(),
            answer: None,
            retry: None,
            leader_check: None,
            sweep_at: SWEEP_FROM,
            unsettled: None,
            blocking: None,
            held_back: BTreeMap::new(),
        }
    }

    /// Returns the service of the client that these links work for.
    pub fn service(&self) -> &Service {
        &self.service
    }

    pub fn publish(&mut self, address: Address, publication: Publication) {
        self.with_link(address, |link| link.publish(publication));
    }

    pub fn settle(&mut self, address: Address, verdict: Verdict, offsets: Vec<Offset>) {
        if self.links.get_mut(&address).is_some_and(|link| !link.settle(verdict, offsets)) {
            self.unsettled = Some(self.lost_messages(address));
        }
    }

    /// Subscribes a consumer to a further partition of its queue, without waiting for that host.
    pub fn extend(&mut self, address: Address, subscription: Subscription) {
        self.with_link(address, |link| link.extend(subscription));
    }

    pub fn credit(&self, address: Address, consumer: ConsumerId) -> Option<usize> {
        self.links.get(&address)?.credit(consumer)
    }

    pub fn set_credit(&mut self, address: Address, consumer: ConsumerId, credit: Option<usize>) {
        if let Some(link) = self.links.get_mut(&address) {
            link.set_credit(consumer, credit);
        }
    }

    /// Asks a host to report when it has nothing more for a consumer.
    pub fn exhaust(&mut self, address: Address, consumer: ConsumerId, number: u64) {
        if let Some(link) = self.links.get_mut(&address) {
            link.exhaust(consumer, number);
        }
    }

    /// Sends a request that concerns only the present host, and so is not repeated to the next one.
    pub fn tell(&self, address: Address, request: Request) {
        if let Some(link) = self.links.get(&address) {
            link.send(request);
        }
    }

    /// Ends a consumer without waiting for its host.
    pub fn cancel(&mut self, address: Address, consumer: ConsumerId) {
        if let Some(link) = self.links.get_mut(&address) {
            link.unsubscribe(consumer);
            link.send(Request::Cancel { consumer });
        }
    }

    /// Notes that a delivered message has left the window.
    pub fn taken(&mut self, address: Address, bytes: usize) {
        if let Some(link) = self.links.get_mut(&address) {
            link.taken(bytes, self.service.holder().is_some());
        }
    }

    pub fn set_prefetch(&mut self, count: usize) {
        self.prefetch = count;
        self.links.values().for_each(|link| link.send(Request::Prefetch { count }));
    }

    /// Calls a host once it has stored or held back what was published to it. Returns `None` if the queue is gone.
    pub async fn call(&mut self, address: Address, call: Call) -> Result<Option<Answer>> {
        self.until(|links| {
            links.held_back.contains_key(&address) || !links.links.get(&address).is_some_and(Link::is_publishing)
        })
        .await;
        let is_only_count = matches!(call, Call::Status { .. }) && !self.links.contains_key(&address);
        self.answer = None;
        self.with_link(address, |link| link.call(call));
        self.until_answered(address).await;
        // A link keeps its host running, and a client may declare thousands of queues that it never uses.
        if is_only_count {
            self.remove(address);
        }
        self.answer.take().unwrap_or(Ok(None))
    }

    async fn until_answered(&mut self, address: Address) {
        let attempts = |links: &Self| links.links.get(&address).map_or(0, |link| link.attempts);
        let check_at = attempts(self).saturating_add(ATTEMPTS_BEFORE_CHECK);
        self.until(|links| links.answer.is_some() || attempts(links) >= check_at).await;
        if self.answer.is_none() && Box::pin(self.service.has_stopped(address)).await {
            let name = self.service.name_of(address);
            let reason = format!("{name} has stopped because of a bug; 'highwater cluster health' says what to do");
            self.give_up(address, Stored::failed(&reason), Err(Refusal::new(RefusalKind::Unavailable, reason)));
        }
        self.until(|links| links.answer.is_some()).await;
    }

    /// Calls the host of one partition of a queue that is not a stream.
    pub async fn call_queue(&mut self, queue: &Queue, partition: u32, call: Call) -> Result<Answer> {
        self.call(Address::of(queue.id, partition), call).await?.ok_or_else(|| no_queue(&queue.vhost, &queue.name))
    }

    /// Makes one attempt to attach to a host, unless there is a link to it. Returns whether that link is attached.
    pub async fn open(&mut self, address: Address) -> bool {
        self.with_link(address, |_| ());
        self.until(|links| links.links.get(&address).is_none_or(Link::is_attached)).await;
        self.links.contains_key(&address)
    }

    /// Waits until every publication has its outcome.
    pub async fn until_stored(&mut self) {
        self.until(|links| !links.links.values().any(Link::is_publishing)).await;
    }

    /// Does the same, and returns the outcomes of the publications with the first `count` sequence numbers.
    pub async fn outcomes(&mut self, count: usize) -> Vec<Stored> {
        self.until_stored().await;
        let mut outcomes = vec![Stored::failed("the destination does not answer"); count];
        while let Some(report) = self.next_report() {
            let Report::Stored(sequences, outcome) = report else { continue };
            for sequence in sequences {
                if let Some(place) = usize::try_from(sequence).ok().and_then(|index| outcomes.get_mut(index)) {
                    place.clone_from(&outcome);
                }
            }
        }
        outcomes
    }

    /// Does the same as [`Self::until_stored`], but only until one of them is held back.
    pub async fn until_stored_or_held_back(&mut self) {
        self.until(|links| links.is_held_back() || !links.links.values().any(Link::is_publishing)).await;
    }

    pub fn is_held_back(&self) -> bool {
        !self.held_back.is_empty()
    }

    /// Waits until every ack and rejection is stored.
    pub async fn until_settled(&mut self) -> Result<()> {
        self.links.values().filter(|link| link.is_settling()).for_each(|link| link.send(Request::Flush {}));
        self.until(|links| !links.links.values().any(Link::is_settling)).await;
        self.unsettled.take().map_or(Ok(()), Err)
    }

    /// Returns the hosts that have consumers or messages of this channel.
    pub fn consuming(&self) -> Vec<Address> {
        self.links
            .iter()
            .filter(|(_, link)| link.is_attached() && link.is_consuming())
            .map(|(address, _)| *address)
            .collect()
    }

    pub fn next_report(&mut self) -> Option<Report> {
        if self.reports.is_empty() {
            self.take_notices();
        }
        self.reports.pop_front()
    }

    /// Is ready when something has happened.
    pub fn poll_progress(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.retry.take_if(|retry| retry.as_mut().poll(context).is_ready()).is_some() {
            let lost = self.links.iter().filter(|(_, link)| link.id().is_none()).map(|(address, _)| *address);
            lost.collect::<Vec<_>>().into_iter().for_each(|address| self.attach(address));
            self.check_stop();
            return Poll::Ready(());
        }
        if self.leader_check.take_if(|check| check.as_mut().poll(context).is_ready()).is_some() {
            self.take_notices();
            self.leave_wrong_nodes();
            return Poll::Ready(());
        }
        ready!(self.notices.poll_filled(context));
        self.take_notices();
        Poll::Ready(())
    }

    async fn until(&mut self, is_done: impl Fn(&Self) -> bool) {
        while !is_done(self) {
            poll_fn(|context| self.poll_progress(context)).await;
        }
    }

    fn with_link(&mut self, address: Address, change: impl FnOnce(&mut Link)) {
        if let Some(link) = self.links.get_mut(&address) {
            return change(link);
        }
        if self.links.len() >= self.sweep_at {
            let idle = self.links.iter().filter(|(_, link)| link.is_idle()).map(|(address, _)| *address);
            idle.collect::<Vec<_>>().into_iter().for_each(|address| self.remove(address));
            self.sweep_at = SWEEP_FROM.max(self.links.len() * 2);
        }
        change(self.links.entry(address).or_default());
        self.attach(address);
    }

    fn attach(&mut self, address: Address) {
        let Some(link) = self.links.get_mut(&address) else { return };
        let node = match self.service.locate_host(address, link.attempts) {
            Location::At(node) => node,
            Location::Unknown => return self.lost(address, "it has no leader"),
            Location::Gone => return self.gone(address),
            Location::OnStandby => {
                let reason = QueueError::Standby.to_string();
                return self.end(
                    address,
                    Stored::failed(&reason),
                    Err(Refusal::new(RefusalKind::AccessRefused, reason)),
                );
            }
        };
        let id = self.service.new_link_id();
        let attach = link.attachment(address, self.owner, self.client.clone(), self.prefetch);
        let user = self.service.creator().or_else(|| self.on_behalf_of.clone());
        let attach = Box::new(Attach { user, ..attach });
        let attachment = Inbound::Attach(id, attach, Sink { link: id, mailbox: self.notices.clone() });
        let host = match node == self.service.router.node() {
            true => self.service.attach_here(address, attachment),
            false => self.service.attach_at(node, attachment),
        };
        link.attaching(id, node, host);
        self.addresses.insert(id, address);
        self.check_leaders_later();
    }

    fn check_leaders_later(&mut self) {
        self.leader_check.get_or_insert_with(|| Box::pin(sleep(LEADER_CHECK_INTERVAL)));
    }

    /// A link would otherwise wait at a frozen node until the leader has given its messages to other consumers.
    fn leave_wrong_nodes(&mut self) {
        let attaching = self.links.iter().filter(|(_, link)| link.is_attaching()).map(|(address, _)| *address);
        for address in attaching.collect::<Vec<_>>() {
            let leader = self.service.leader_at(address);
            match leader.zip(self.links.get(&address)) {
                Some((leader, link)) if link.misses(leader) => self.lost(address, "its leader has changed"),
                _ => self.check_leaders_later(),
            }
        }
    }

    fn take_notices(&mut self) {
        for (id, notice) in self.notices.take() {
            let Some(address) = self.addresses.get(&id).copied() else { continue };
            let Some(link) = self.links.get_mut(&address) else { continue };
            link.note(&notice);
            if !link.is_publishing() {
                self.held_back.remove(&address);
            }
            match notice {
                Notice::Stored { sequences, outcome } => self.reports.push_back(Report::Stored(sequences, outcome)),
                Notice::HeldBack { reason } if link.is_publishing() => self.hold_back(address, &reason),
                Notice::Delivered(item) => self.reports.push_back(Report::Delivered(address, item)),
                Notice::Cancelled { consumer } => self.reports.push_back(Report::Cancelled(consumer)),
                Notice::Partitions { count } => self.reports.push_back(Report::Partitions(address, count)),
                Notice::Exhausted { consumer, number } => {
                    self.reports.push_back(Report::Exhausted(address, consumer, number))
                }
                Notice::Answer(answer) => self.answer = Some(Ok(Some(answer))),
                Notice::Detached { .. } if matches!(address, Address::Replies { .. }) => self.gone(address),
                Notice::Detached { reason } => self.lost(address, &reason),
                Notice::Settled { lost: Some(lost), .. } => self.lose(address, &lost),
                Notice::Attached {} | Notice::HeldBack { .. } | Notice::Replied { .. } | Notice::Settled { .. } => {}
            }
        }
    }

    fn hold_back(&mut self, address: Address, reason: &str) {
        if let Some(blocking) = &self.blocking {
            self.held_back.entry(address).or_insert_with(|| blocking.block(reason));
        }
        self.check_stop();
    }

    /// Gives up the publications that are held back if the node stops, which must not wait for room.
    fn check_stop(&mut self) {
        while self.is_held_back()
            && self.service.shutdown.is_requested()
            && let Some((address, _)) = self.held_back.pop_first()
        {
            let reason = format!("the node stops while {} has no room", self.service.name_of(address));
            tracing::warn!(client = self.client, reason, "gave up the unconfirmed messages of a blocked publisher");
            self.give_up(address, Stored::failed(&reason), Err(Refusal::new(RefusalKind::Unavailable, reason)));
        }
        if self.is_held_back() {
            self.retry.get_or_insert_with(|| Box::pin(sleep(STOP_CHECK_INTERVAL)));
        }
    }

    fn lose(&mut self, address: Address, lost: &Lost) {
        let Some(loss) = self.links.get_mut(&address).map(|link| link.lose(lost)) else { return };
        if loss.has_late_verdict || loss.has_second_worker {
            let queue = self.service.name_of(address);
            tracing::warn!(client = self.client, queue, "unacked messages were taken back during a change of leader");
            self.unsettled = Some(self.lost_messages(address));
        }
        if loss.has_second_worker {
            self.reports.push_back(Report::Failed(self.lost_messages(address)));
        }
    }

    /// Closes the connection, because client libraries recover from that, and mostly not from a closed channel.
    fn lost_messages(&self, address: Address) -> Refusal {
        let text = format!(
            "unacked messages of {} were taken back during a change of its leader, and their acks do not count; connect again",
            self.service.name_of(address)
        );
        Refusal::new(RefusalKind::Unavailable, text)
    }

    /// Schedules another attempt for a link without a host.
    fn lost(&mut self, address: Address, reason: &str) {
        let (Some(link), now) = (self.links.get_mut(&address), self.service.clock.instant()) else { return };
        if let Some(id) = link.detach() {
            self.addresses.remove(&id);
        }
        if link.is_idle() {
            return self.remove(address);
        }
        link.attempts = link.attempts.saturating_add(1);
        let pause = Duration::from_millis(link.attempts.min(PAUSE_MS_MAX).into());
        self.retry.get_or_insert_with(|| Box::pin(sleep(pause)));
        if now >= *link.lost_since.get_or_insert(now) + SEARCH_TIMEOUT || self.service.shutdown.is_requested() {
            let reason = format!("{} is not available: {reason}; retry later", self.service.name_of(address));
            let refusal = Refusal::new(RefusalKind::Unavailable, reason.clone());
            if link.is_settling() {
                self.unsettled = Some(refusal.clone());
            }
            self.give_up(address, Stored::failed(reason), Err(refusal));
        }
    }

    fn gone(&mut self, address: Address) {
        self.end(address, Stored::Gone {}, Ok(None));
    }

    /// Gives up a link with its consumers.
    fn end(&mut self, address: Address, outcome: Stored, answer: Result<Option<Answer>>) {
        self.give_up(address, outcome, answer);
        self.reports.extend(self.links.get(&address).into_iter().flat_map(Link::consumers).map(Report::Cancelled));
        self.remove(address);
    }

    fn give_up(&mut self, address: Address, outcome: Stored, answer: Result<Option<Answer>>) {
        let Some((mut publications, call)) = self.links.get_mut(&address).map(Link::give_up) else { return };
        self.held_back.remove(&address);
        // What has reached a host may be committed when its replicas are back, so it gets no nack.
        if let Stored::Failed { reason, .. } = &outcome
            && publications.extract_if(.., |one| one.stamp.is_repeated).count() > 0
        {
            let text = format!("unconfirmed messages may or may not be stored: {reason}");
            self.reports.push_back(Report::Failed(Refusal::new(RefusalKind::Unavailable, text)));
        }
        let sequences: Vec<u64> = publications.iter().map(|one| one.sequence).collect();
        if !sequences.is_empty() {
            self.reports.push_back(Report::Stored(sequences, outcome));
        }
        if call.is_some() {
            self.answer = Some(answer);
        }
    }

    fn remove(&mut self, address: Address) {
        if let Some(id) = self.links.remove(&address).and_then(|link| link.id()) {
            self.addresses.remove(&id);
        }
    }
}
