//! The subscriptions of this node, and the messages that wait for each subscriber.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::ops::Bound;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use highwater_api_core::matching::{CHECK_STEPS, Matching, steps_of};
use highwater_api_core::{ApiError, Budget, Result, locked};
use highwater_metadata::Access;
use highwater_runtime::admission::{ByteBudget, BytePermit};
use highwater_types::shares::MemoryState;
use highwater_types::{ErrorCode, Operation, QuotaKind};
use tokio::sync::Notify;

use super::patterns::Patterns;
use super::{Kind, Publication, check_name, patterns};
use crate::RedisService;

/// The most bytes that wait for one subscriber.
pub const BACKLOG_BYTES_MAX: usize = 32 << 20;
/// What a message takes beside its name and its body.
const NOTICE_BYTES: usize = 96;
/// A backlog has room for so many messages without a permit.
const FREE_PLACES: usize = 256;
/// The steps that a message for one subscriber counts as. It takes more, but a pause makes each subscriber write to its socket.
const PUSH_STEPS: usize = 2;
/// The steps of finding what one subscription costs.
const WEIGH_STEPS: usize = 100;
/// A publication is compared with every pattern that begins like its channel, so these are short and few.
const PATTERN_BYTES_MAX: usize = 256;
const PATTERNS_MAX: usize = 1_000;

/// Returns whether a pattern matches the name of a channel.
pub type Matcher = fn(&[u8], &[u8]) -> bool;

type Subject = (Kind, Bytes);

#[derive(Debug, Default)]
pub(crate) struct Subscriptions {
    tables: Mutex<Tables>,
    next_id: AtomicU64,
}

#[derive(Debug, Default)]
struct Tables {
    by_subject: BTreeMap<Subject, BTreeMap<u64, Arc<Inbox>>>,
    patterns: Patterns,
}

/// A message for one subscription.
#[derive(Debug)]
pub struct Notice {
    /// The pattern that has matched, unless the subscription names the channel.
    pub pattern: Option<Bytes>,
    message: Arc<(Publication, BytePermit)>,
}

impl Notice {
    pub fn publication(&self) -> &Publication {
        &self.message.0
    }
}

#[derive(Debug)]
struct Inbox {
    backlog: Mutex<Backlog>,
    filled: Notify,
}

#[derive(Debug, Default)]
struct Backlog {
    notices: VecDeque<Notice>,
    bytes: usize,
    /// The memory of `notices` itself. With many subscriptions, it outweighs the messages that they share.
    places: Vec<BytePermit>,
    /// True once messages were dropped.
    is_broken: bool,
}

fn size_of(publication: &Publication) -> usize {
    publication.channel.len() + publication.body.len() + NOTICE_BYTES
}

impl Inbox {
    /// Returns whether the subscriber gets the message.
    fn push(&self, notice: Notice, take: impl Fn(usize) -> Option<BytePermit>) -> bool {
        let mut backlog = locked(&self.backlog);
        let bytes = size_of(notice.publication());
        let count = backlog.notices.len();
        if count >= FREE_PLACES && count == backlog.notices.capacity() {
            // This subscriber may be the one that gives way.
            drop(backlog);
            let doubled = take(count * size_of_val(&notice));
            backlog = locked(&self.backlog);
            backlog.is_broken |= doubled.is_none();
            backlog.places.extend(doubled);
        }
        if backlog.is_broken || backlog.bytes + bytes > BACKLOG_BYTES_MAX {
            drop(backlog);
            self.abandon();
            return false;
        }
        backlog.bytes += bytes;
        backlog.notices.push_back(notice);
        self.filled.notify_one();
        true
    }

    fn abandon(&self) {
        *locked(&self.backlog) = Backlog { is_broken: true, ..Backlog::default() };
        self.filled.notify_one();
    }
}

impl Tables {
    fn remove(&mut self, id: u64, subject: &Subject, fixed: &Bytes) {
        let Some(inboxes) = self.by_subject.get_mut(subject) else { return };
        inboxes.remove(&id);
        if inboxes.is_empty() {
            self.by_subject.remove(subject);
            if subject.0 == Kind::Pattern {
                self.patterns.remove(&(fixed.clone(), subject.1.clone()));
            }
        }
    }

    /// Takes memory, for which the slowest subscribers give way.
    fn take(&self, memory: &ByteBudget, state: MemoryState, bytes: usize) -> Option<BytePermit> {
        loop {
            if state.allows(memory.held(), memory.total())
                && let Some(permit) = memory.try_acquire(bytes)
            {
                return Some(permit);
            }
            let all =
                self.by_subject.values().flat_map(BTreeMap::values).map(|inbox| (locked(&inbox.backlog).bytes, inbox));
            let Some((_, slowest)) = all.filter(|(bytes, _)| *bytes > 0).max_by_key(|(bytes, _)| *bytes) else {
                return memory.try_acquire(bytes);
            };
            slowest.abandon();
        }
    }
}

/// A publication on its way to the subscriptions.
struct Delivery<'a> {
    publication: &'a Publication,
    memory: &'a ByteBudget,
    state: MemoryState,
    /// Made for the first receiver.
    message: Option<Arc<(Publication, BytePermit)>>,
    receivers: u64,
}

impl Delivery<'_> {
    /// Gives the message to the subscribers of a subject, and returns the steps that this has taken.
    fn reach(&mut self, tables: &Tables, subject: &Subject) -> usize {
        let Some(inboxes) = tables.by_subject.get(subject) else { return 0 };
        let take = |bytes| tables.take(self.memory, self.state, bytes);
        if self.message.is_none() {
            let Publication { kind, channel, body } = self.publication;
            // Copies, because slices would keep the whole buffers that they were read into.
            let copy = || Publication {
                kind: *kind,
                channel: Bytes::copy_from_slice(channel),
                body: Bytes::copy_from_slice(body),
            };
            self.message = take(size_of(self.publication)).map(|permit| Arc::new((copy(), permit)));
        }
        let Some(message) = &self.message else {
            inboxes.values().for_each(|inbox| inbox.abandon());
            return inboxes.len() * PUSH_STEPS;
        };
        for inbox in inboxes.values() {
            let pattern = (subject.0 == Kind::Pattern).then(|| subject.1.clone());
            self.receivers += u64::from(inbox.push(Notice { pattern, message: Arc::clone(message) }, take));
        }
        inboxes.len() * PUSH_STEPS
    }
}

impl Subscriptions {
    /// Returns the number of subscriptions that have got a message.
    pub(super) async fn deliver(
        &self,
        publication: &Publication,
        memory: &ByteBudget,
        state: MemoryState,
        matching: &mut Matching<'_>,
    ) -> u64 {
        let Publication { kind, channel, .. } = publication;
        let mut delivery = Delivery { publication, memory, state, message: None, receivers: 0 };
        let steps = delivery.reach(&locked(&self.tables), &(*kind, channel.clone()));
        matching.spend(steps).await;
        let mut next = (*kind == Kind::Channel).then_some(Bound::Unbounded);
        while let Some(from) = next {
            next = {
                let tables = locked(&self.tables);
                let reach = |pattern: &Bytes| delivery.reach(&tables, &(Kind::Pattern, pattern.clone()));
                patterns::search(&tables.patterns, channel, from, matching, reach)
            };
            if next.is_some() {
                matching.pause().await;
            }
        }
        delivery.receivers
    }

    /// Disconnects the subscribers whose patterns cost a message the most, until the rest take at most `steps_max`. Returns the
    /// steps that this has taken.
    pub(super) fn shed(&self, Publication { kind, channel, .. }: &Publication, steps_max: usize) -> usize {
        if *kind != Kind::Channel {
            return 0;
        }
        let mut tables = locked(&self.tables);
        let mut costs = BTreeMap::new();
        let mut spent = 0;
        for (key @ (fixed, pattern), _) in patterns::near(&tables.patterns, channel, Bound::Unbounded) {
            spent += WEIGH_STEPS;
            if channel.starts_with(fixed)
                && let Some(inboxes) = tables.by_subject.get(&(Kind::Pattern, pattern.clone()))
            {
                for (id, inbox) in inboxes {
                    let (steps, _, keys) = costs.entry(*id).or_insert_with(|| (0, Arc::clone(inbox), Vec::new()));
                    *steps += steps_of(pattern, channel).div_ceil(inboxes.len());
                    keys.push(key.clone());
                }
                spent += inboxes.len() * WEIGH_STEPS;
            }
        }
        let mut costs = Vec::from_iter(costs);
        costs.sort_by_key(|(_, (steps, ..))| *steps);
        let mut sum = 0;
        for (id, (steps, inbox, keys)) in costs {
            sum += steps;
            if sum > steps_max {
                tracing::warn!(
                    patterns = keys.len(),
                    "disconnected a subscriber with patterns, because messages from another node are late"
                );
                inbox.abandon();
                // Its connection may be busy, and end much later.
                keys.into_iter().for_each(|(fixed, pattern)| tables.remove(id, &(Kind::Pattern, pattern), &fixed));
            }
        }
        spent
    }

    /// Disconnects all subscribers that a message might have been for.
    pub(super) fn give_up(&self, publication: &Publication) {
        let subject = (publication.kind, publication.channel.clone());
        let inboxes = locked(&self.tables).by_subject.remove(&subject).unwrap_or_default();
        inboxes.values().for_each(|inbox| inbox.abandon());
        self.shed(publication, 0);
    }

    pub(super) fn count(&self, kind: Kind, names: Option<&[Bytes]>) -> Vec<(Bytes, u64)> {
        let by_subject = &locked(&self.tables).by_subject;
        let subjects: Vec<_> = match names {
            Some(names) => names.iter().filter_map(|name| by_subject.get_key_value(&(kind, name.clone()))).collect(),
            None => by_subject.iter().filter(|((its, _), _)| *its == kind).collect(),
        };
        let counts: BTreeMap<_, _> =
            subjects.into_iter().map(|((_, name), inboxes)| (name.clone(), inboxes.len() as u64)).collect();
        counts.into_iter().collect()
    }
}

/// The subscriptions of one connection. They end when it is dropped.
#[derive(Debug)]
pub struct Subscriber {
    service: RedisService,
    id: u64,
    matcher: Matcher,
    inbox: Arc<Inbox>,
    /// Each with the permission that it needs, its place, and the fixed start of a pattern.
    subjects: BTreeMap<Subject, (Access<'static>, BytePermit, Bytes)>,
    counts: BTreeMap<Kind, usize>,
}

impl Subscriber {
    pub(super) fn new(service: RedisService, matcher: Matcher) -> Self {
        let id = service.state().subscriptions.next_id.fetch_add(1, Ordering::Relaxed);
        let inbox = Arc::new(Inbox { backlog: Mutex::default(), filled: Notify::new() });
        Self { service, id, matcher, inbox, subjects: BTreeMap::new(), counts: BTreeMap::new() }
    }

    /// Subscribes to all names or to none, and returns the number of subscriptions of this kind after each. `fixed_start` returns
    /// the part of a pattern with which every matching name begins.
    ///
    /// # Errors
    /// When the client may not read all these channels, or has too many subscriptions.
    pub async fn subscribe(
        &mut self,
        kind: Kind,
        names: &[Bytes],
        fixed_start: fn(&[u8]) -> &[u8],
    ) -> Result<Vec<usize>> {
        let service = self.service.clone();
        let mut matching = service.matching();
        let mut counts = Vec::new();
        let mut added = Vec::new();
        for name in names {
            let before = self.count(kind);
            if let Err(error) = self.add(kind, name, fixed_start(name)) {
                // The user may have only this one place.
                drop(matching);
                self.unsubscribe(kind, &added).await;
                return Err(error);
            }
            if self.count(kind) > before {
                added.push(name.clone());
            }
            counts.push(self.count(kind));
            matching.spend(CHECK_STEPS).await;
        }
        Ok(counts)
    }

    fn add(&mut self, kind: Kind, name: &[u8], fixed: &[u8]) -> Result<()> {
        check_name(name)?;
        let needed = match kind {
            Kind::Pattern => Access::channels(Operation::Read, fixed),
            Kind::Channel | Kind::Separate => Access::channel(Operation::Read, name),
        };
        self.service.check("subscribe", &needed)?;
        let subject = (kind, Bytes::copy_from_slice(name));
        if self.subjects.contains_key(&subject) {
            return Ok(());
        }
        if kind == Kind::Pattern && (name.len() > PATTERN_BYTES_MAX || self.count(kind) >= PATTERNS_MAX) {
            return Err(ApiError::invalid(format!(
                "a connection has at most {PATTERNS_MAX} patterns of {PATTERN_BYTES_MAX} bytes"
            )));
        }
        let full = || ApiError::new(ErrorCode::Overloaded, "this user or node has too many subscriptions; end some");
        let place = self.service.budget(Budget::Channels).try_acquire(1).ok_or_else(full)?;
        let mut tables = locked(&self.service.state().subscriptions.tables);
        tables.by_subject.entry(subject.clone()).or_default().insert(self.id, Arc::clone(&self.inbox));
        let fixed = Bytes::copy_from_slice(if kind == Kind::Pattern { fixed } else { &[] });
        if kind == Kind::Pattern {
            tables.patterns.insert((fixed.clone(), subject.1.clone()), self.matcher);
        }
        self.subjects.insert(subject, (needed, place, fixed));
        *self.counts.entry(kind).or_default() += 1;
        Ok(())
    }

    /// Returns the number of subscriptions of this kind after each name.
    pub async fn unsubscribe(&mut self, kind: Kind, names: &[Bytes]) -> Vec<usize> {
        let mut matching = self.service.matching();
        let mut counts = Vec::new();
        for name in names {
            let subject = (kind, name.clone());
            if let Some((.., fixed)) = self.subjects.remove(&subject) {
                self.counts.entry(kind).and_modify(|count| *count -= 1);
                self.leave(&subject, &fixed);
            }
            counts.push(self.count(kind));
            matching.spend(CHECK_STEPS).await;
        }
        counts
    }

    fn leave(&self, subject: &Subject, fixed: &Bytes) {
        locked(&self.service.state().subscriptions.tables).remove(self.id, subject, fixed);
    }

    pub fn count(&self, kind: Kind) -> usize {
        self.counts.get(&kind).copied().unwrap_or(0)
    }

    pub fn names(&self, kind: Kind) -> Vec<Bytes> {
        self.subjects.keys().filter(|(its, _)| *its == kind).map(|(_, name)| name.clone()).collect()
    }

    /// Resolves when [`Subscriber::try_next`] may have something. Cancel-safe.
    pub async fn filled(&self) {
        poll_fn(|context| self.service.client_gate.poll_open(context)).await;
        while let Some(pause) = self.service.consumer_pause() {
            tokio::time::sleep(pause).await;
        }
        let is_quiet = |backlog: &Backlog| backlog.notices.is_empty() && !backlog.is_broken;
        if is_quiet(&locked(&self.inbox.backlog)) {
            self.inbox.filled.notified().await;
        }
    }

    /// Resolves when the subscriber has lost messages. Cancel-safe.
    pub async fn broken(&self) {
        while !locked(&self.inbox.backlog).is_broken {
            self.inbox.filled.notified().await;
        }
    }

    /// Returns the next message that the client may read.
    ///
    /// # Errors
    /// When the subscriber has lost messages, or the permission for a subscription.
    pub fn try_next(&self) -> Result<Option<Notice>> {
        if !self.service.client_gate.is_open() {
            return Ok(None);
        }
        while let Some(notice) = self.pop()? {
            let Publication { kind, channel, body } = notice.publication();
            let subject =
                notice.pattern.clone().map_or_else(|| (*kind, channel.clone()), |pattern| (Kind::Pattern, pattern));
            let Some((needed, ..)) = self.subjects.get(&subject) else { continue };
            if self.service.login().name().is_some() {
                self.service.check("subscribe", needed)?;
                if notice.pattern.is_some() && !self.service.may(&Access::channel(Operation::Read, channel)) {
                    continue;
                }
            }
            self.service.charge(QuotaKind::ConsumerByteRate, &|| body.len());
            return Ok(Some(notice));
        }
        Ok(None)
    }

    fn pop(&self) -> Result<Option<Notice>> {
        let mut backlog = locked(&self.inbox.backlog);
        if backlog.is_broken {
            let text = "this subscriber was too far behind and has lost messages; read faster, or use fewer \
                patterns or a stream";
            return Err(ApiError::new(ErrorCode::Overloaded, text));
        }
        let notice = backlog.notices.pop_front();
        backlog.bytes -= notice.as_ref().map_or(0, |notice| size_of(notice.publication()));
        if backlog.notices.is_empty() && !backlog.places.is_empty() {
            *backlog = Backlog::default();
        }
        Ok(notice)
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        self.subjects.iter().for_each(|(subject, (.., fixed))| self.leave(subject, fixed));
    }
}
