//! What only the leader of a partition knows about its queue groups: their workers, their load and their stalls.
//! Overviews, metrics and health read it without a request to the task that decides.
//!
//! A worker with a stream counts while the stream is open. A worker that polls counts, by its name, for
//! [`POLLER_TIMEOUT`] after each request. Any worker counts while it has a message.
//!
//! Bounded: streams by the connections of the node, and pollers by [`POLLERS_MAX`].

mod lent;
mod stall;

use std::collections::BTreeMap;
use std::sync::{Mutex, Weak};
use std::time::Duration;

use highwater_groups::queue::lease_table::{Flow, Load};
use highwater_groups::queue::{GroupId, WorkerId};
use highwater_proto::internal::v1::queue_finding::Cause;
use highwater_types::Offset;
use tokio::sync::watch;
use tokio::time::Instant;

pub use self::lent::{Lent, Loans};
use self::stall::StallWatch;
use crate::clock::Clock;
use crate::decisions::SharedImage;

/// Twice the longest wait of a request for messages.
const POLLER_TIMEOUT: Duration = Duration::from_secs(60);
/// The most pollers that are counted for a queue group.
const POLLERS_MAX: usize = 10_000;

/// The activity of the queue groups of a partition. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub struct Activity {
    groups: SharedImage<BTreeMap<GroupId, Group>>,
    term_start: SharedImage<Option<(Offset, Instant)>>,
    clock: Clock,
}

#[derive(Debug, Default)]
struct Group {
    streams: WorkerCount,
    /// The time of the last request of each poller, and whether it was for this partition only.
    pollers: BTreeMap<WorkerId, (Instant, bool)>,
    load: Option<Load>,
    /// The clients to which a worker beside the leader has passed its messages on.
    borrowers: Vec<Weak<Mutex<Loans>>>,
    watch: StallWatch,
    /// The time of the last request for messages.
    asked_at: Option<Instant>,
    /// True while the lease table has nothing to deliver. Exists only once a share consumer has asked.
    is_drained: Option<watch::Sender<bool>>,
}

/// The workers of a queue group in a partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WorkerCount {
    /// All of them.
    pub all: u32,
    /// Those among them that work on no other partition.
    pub pinned: u32,
}

impl WorkerCount {
    /// Returns the number of workers of a queue group, given those of its partitions. A worker that is not pinned is
    /// known to every partition.
    pub fn total(partitions: impl IntoIterator<Item = Self>) -> u32 {
        let add = |(shared, pinned): (u32, u32), count: Self| {
            (shared.max(count.all.saturating_sub(count.pinned)), pinned.saturating_add(count.pinned))
        };
        let (shared, pinned) = partitions.into_iter().fold((0, 0), add);
        shared.saturating_add(pinned)
    }

    fn with(self, is_pinned: bool) -> Self {
        Self { all: self.all + 1, pinned: self.pinned + u32::from(is_pinned) }
    }
}

/// Counts the streams of workers until it is dropped.
#[derive(Debug)]
#[must_use = "the stream counts only while this is kept"]
pub struct OpenStream {
    activity: Activity,
    group: GroupId,
    count: WorkerCount,
}

impl OpenStream {
    /// Returns a watch that is true while it is pointless to ask for messages. Unlike a waiting worker, it costs no
    /// request to the queue, and takes no wake-up from another worker.
    pub fn drained(&self) -> watch::Receiver<bool> {
        let mut groups = self.activity.groups.lock();
        groups.entry(self.group.clone()).or_default().is_drained.get_or_insert_default().subscribe()
    }
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        let mut groups = self.activity.groups.lock();
        let Some(group) = groups.get_mut(&self.group) else { return };
        group.streams.all -= self.count.all;
        group.streams.pinned -= self.count.pinned;
        if group.is_unused() {
            groups.remove(&self.group);
        }
    }
}

impl Group {
    fn is_unused(&self) -> bool {
        self.streams.all == 0 && self.pollers.is_empty() && self.load.is_none() && !self.has_borrowers()
    }

    fn set_load(&mut self, load: Option<Load>, is_drained: bool) {
        self.load = load;
        if let Some(watch) = &self.is_drained {
            watch.send_if_modified(|was| std::mem::replace(was, is_drained) != is_drained);
        }
    }

    /// Notes that a worker is about to be counted.
    fn attend(&mut self, now: Instant) {
        if self.streams.all == 0 && self.pollers.is_empty() {
            self.watch.attended(now);
        }
    }

    fn forget_silent_pollers(&mut self, now: Instant) {
        self.pollers.retain(|_, (polled, _)| now.duration_since(*polled) < POLLER_TIMEOUT);
    }
}

impl Activity {
    pub fn new(clock: Clock) -> Self {
        Self { groups: SharedImage::default(), term_start: SharedImage::default(), clock }
    }

    /// Notes that workers have opened streams.
    pub fn open_streams(&self, group: &GroupId, count: WorkerCount) -> OpenStream {
        let mut groups = self.groups.lock();
        let known = groups.entry(group.clone()).or_default();
        known.attend(self.clock.instant());
        let streams = &mut known.streams;
        *streams = WorkerCount { all: streams.all + count.all, pinned: streams.pinned + count.pinned };
        OpenStream { activity: self.clone(), group: group.clone(), count }
    }

    /// Notes that a worker without a stream has requested messages.
    pub fn polled(&self, group: &GroupId, worker: &WorkerId, is_pinned: bool) {
        let (now, mut groups) = (self.clock.instant(), self.groups.lock());
        let group = groups.entry(group.clone()).or_default();
        group.attend(now);
        if group.pollers.len() >= POLLERS_MAX {
            group.forget_silent_pollers(now);
        }
        if group.pollers.len() < POLLERS_MAX || group.pollers.contains_key(worker) {
            group.pollers.insert(worker.clone(), (now, is_pinned));
        }
    }

    pub fn workers(&self, group: &GroupId) -> WorkerCount {
        let mut groups = self.groups.lock();
        let Some(group) = groups.get_mut(group) else { return WorkerCount::default() };
        group.forget_silent_pollers(self.clock.instant());
        let count = group.pollers.values().fold(group.streams, |count, (_, is_pinned)| count.with(*is_pinned));
        let holders = group.load.map_or(0, |load| u32::try_from(load.holders).unwrap_or(u32::MAX));
        WorkerCount { all: count.all.max(holders), ..count }
    }

    /// Returns the number of workers that have streams. Unlike that of the pollers, it is exact.
    pub fn streams(&self, group: &GroupId) -> u32 {
        self.groups.lock().get(group).map_or(0, |group| group.streams.all)
    }

    /// Returns the queue groups that have tenants, deliverable messages and workers.
    pub fn with_waiting_tenants(&self) -> Vec<GroupId> {
        let groups = self.groups.lock();
        let waiting = groups.iter().filter(|(_, group)| group.load.is_some_and(|load| load.has_waiting_tenants));
        let mut names: Vec<GroupId> = waiting.map(|(name, _)| name.clone()).collect();
        drop(groups);
        names.retain(|name| self.is_attended(name));
        names
    }

    /// Returns the load of a queue group; `None` if it has had no request in this term, and so has no lease table.
    pub fn load(&self, group: &GroupId) -> Option<Load> {
        self.groups.lock().get(group)?.load
    }

    /// Returns whether a limit on rate or concurrency holds back the deliverable messages of a queue group.
    pub fn is_limited(&self, group: &GroupId) -> bool {
        self.groups.lock().get(group).is_some_and(|group| group.load.is_some() && group.watch.is_limited)
    }

    pub(super) fn set_load(&self, group: &GroupId, load: Load, has_message: bool) {
        let mut groups = self.groups.lock();
        match groups.get_mut(group) {
            Some(known) => known.set_load(Some(load), !has_message),
            None => drop(groups.insert(group.clone(), Group { load: Some(load), ..Group::default() })),
        }
    }

    /// Notes the flow of a queue group that has workers or a load.
    pub fn observe(&self, group: &GroupId, flow: Flow, now: Instant) {
        if let Some(group) = self.groups.lock().get_mut(group) {
            group.watch.observe(flow, now);
        }
    }

    /// Notes a request for messages, and whether it has failed because their records could not be read.
    pub fn asked(&self, group: &GroupId, is_unreadable: bool) {
        if let Some(group) = self.groups.lock().get_mut(group) {
            group.asked_at = Some(self.clock.instant());
            group.watch.set_unreadable(group.asked_at.filter(|_| is_unreadable));
        }
    }

    /// Returns whether a queue group has workers, including those that are not counted, such as users of `basic.get`.
    pub(crate) fn is_attended(&self, group: &GroupId) -> bool {
        let asked_at = self.groups.lock().get(group).and_then(|group| group.asked_at);
        asked_at.is_some_and(|at| self.clock.instant().duration_since(at) < POLLER_TIMEOUT)
            || self.workers(group).all > 0
    }

    /// Returns the queue groups that have workers and cannot deliver, each with the cause and its duration.
    pub(crate) fn stalls(&self) -> Vec<(GroupId, Cause, Duration)> {
        let now = self.clock.instant();
        let stall = |(name, group): (&GroupId, &Group)| {
            group.watch.stall(now).map(|(cause, lasted)| (name.clone(), cause, lasted))
        };
        let mut stalls: Vec<_> = self.groups.lock().iter().filter_map(stall).collect();
        stalls.retain(|(group, ..)| self.is_attended(group));
        stalls
    }

    /// Returns the end of the log and the time at which this node began to decide. Earlier messages may have been leased
    /// without a trace.
    pub fn term_start(&self) -> Option<(Offset, Instant)> {
        *self.term_start.lock()
    }

    /// Notes the start of a term, and forgets the lease tables of the earlier one.
    pub(super) fn begin_term(&self, log_end: Offset) {
        let now = self.clock.instant();
        *self.term_start.lock() = Some((log_end, now));
        self.groups.lock().retain(|_, group| {
            group.set_load(None, false);
            group.watch = StallWatch::default();
            group.forget_silent_pollers(now);
            !group.is_unused()
        });
    }

    /// Forgets a queue group that was deleted. Its streams count until they end.
    pub(super) fn deleted(&self, name: &GroupId) {
        let mut groups = self.groups.lock();
        if let Some(Group { streams, .. }) = groups.remove(name).filter(|group| group.streams.all > 0) {
            groups.insert(name.clone(), Group { streams, ..Group::default() });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_stream_counts_while_it_is_open_and_a_poller_while_it_polls_or_has_a_message() {
        let (activity, group) = (Activity::new(Clock::system()), GroupId::new("mail").unwrap());
        let stream = activity.open_streams(&group, WorkerCount { all: 1, pinned: 1 });
        for name in ["a", "b", "a"] {
            activity.polled(&group, &WorkerId::new(name).unwrap(), false);
        }
        assert_eq!(activity.workers(&group), WorkerCount { all: 3, pinned: 1 });
        drop(stream);
        tokio::time::advance(POLLER_TIMEOUT).await;
        assert_eq!(activity.workers(&group).all, 0);
        activity.set_load(&group, Load { holders: 1, leased: 1, ..Load::default() }, false);
        assert_eq!(activity.workers(&group).all, 1);
        activity.begin_term(Offset::ZERO);
        assert!(activity.groups.lock().is_empty());
    }

    #[test]
    fn a_worker_of_all_partitions_counts_once() {
        let counts = [(3, 1), (2, 0), (4, 2)].map(|(all, pinned)| WorkerCount { all, pinned });
        assert_eq!(WorkerCount::total(counts), 5);
    }
}
