//! Decides for the queue groups of a partition, with the engine of crate `groups`.
//!
//! A queue group gets its lease table with its first request or the first new record in a term, so an idle partition
//! costs nothing, also after an election. The exception is a backlog that has to be read even if nobody asks for it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use highwater_groups::queue::amendment::{Amended, Amendment, Amendments};
use highwater_groups::queue::outbox::Position;
use highwater_groups::queue::usage::{Starts, Usage};
use highwater_groups::queue::{
    Answer, Change, Command, Context, GroupId, LeaseTable, Moment, Queue, QueueConfig, QueueRecord, QueuesImage,
    Supply, TenantChange, WorkerId,
};
use highwater_types::Offset;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use super::active::{ActiveGroup, Inspection};
use super::activity::Activity;
use super::error::QueueError;
use super::handover::HandoverRequest;
use super::headers::ScannedGroup;
use super::retained::{scan_holes, scan_retained};
use super::scan::{Purpose, Scanned, scan};
use crate::clock::Clock;
use crate::decisions::{Batch, Decider, DecisionTask, Limits, Refusable, Refusal, ReplySender, SharedImage, TaskClock};
use crate::partition::{Reader, Space, Writes};
use crate::planted::{self, Site};

/// The capacity of the request queue; at this limit, senders wait.
pub(crate) const REQUESTS_WAITING_MAX: usize = 256;

/// The size of an entry with leases at which no further queue group adds its own.
const HANDOVER_ENTRY_BYTES: usize = 1 << 20;

/// The longest time that an [`Inspection`] waits for more of the log to be read.
const INSPECTION_TIMEOUT: Duration = Duration::from_millis(500);

/// The longest wait for a deadline. Deadlines with a date are checked again after it, because the wall clock may be
/// changed.
const TICK_WAIT_MAX: Duration = Duration::from_secs(1);

/// The image of a partition's queue groups.
pub(crate) type SharedQueues = SharedImage<QueuesImage>;

/// A request to the queues of a partition. Large parts are boxed, because an empty channel holds the memory of 32.
pub(crate) enum Request {
    /// A request about one queue group.
    Group(GroupId, GroupRequest),
    Create {
        group: GroupId,
        config: Box<QueueConfig>,
        tenants: Vec<TenantChange>,
        start: QueueStart,
        reply: ReplySender<bool, QueueError>,
    },
    Amend(Box<Amendment>, ReplySender<Amended, QueueError>),
    /// Reports that the log's start has moved.
    Trimmed,
    /// Announces a planned change of leader. No further request is taken until it is over.
    PrepareHandover(HandoverRequest),
    /// Records the leases for the announced change, after all requests that were taken before it.
    HandOver(oneshot::Sender<()>),
}

/// Where a new queue group begins.
#[derive(Clone, Copy)]
pub(crate) enum QueueStart {
    /// At this offset, or at the start of the log if that is later.
    At(Offset),
    /// After the last committed record.
    End,
}

/// A request about one queue group.
pub(crate) enum GroupRequest {
    /// A command, and the recipient of its answer, if there is one.
    Command(Command, Option<ReplySender<Answer, QueueError>>),
    /// Runs a read-only function on the queue group.
    Inspect(Inspection),
    /// Asks about a leased message. Unlike an inspection, it waits for no read of the log.
    IsFromSource(Offset, ReplySender<bool, QueueError>),
    /// Asks how the tenants use the workers.
    Usage(ReplySender<Usage, QueueError>),
    /// Replaces the tenants that are held back for those in other partitions.
    HoldBack(Starts),
    /// Registers a worker that waits for messages.
    Wait(WorkerId, oneshot::Sender<usize>),
    /// Registers the one observer of the next death of a message.
    WatchDeaths(oneshot::Sender<()>),
    /// Reports a part of the log that was read for the queue group.
    Scanned(Purpose, Scanned),
}

impl Refusable for Request {
    fn may_write(&self) -> bool {
        matches!(
            self,
            Self::Group(_, GroupRequest::Command(..))
                | Self::Create { .. }
                | Self::Amend(..)
                | Self::Trimmed
                | Self::HandOver(_)
        )
    }

    fn refuse(self, refusal: Refusal) {
        self.fail(refusal.into());
    }
}

impl Request {
    pub(super) fn fail(self, error: QueueError) {
        match self {
            Self::Group(_, request) => request.refuse(error),
            Self::Create { reply, .. } => drop(reply.send(Err(error))),
            Self::Amend(_, reply) => drop(reply.send(Err(error))),
            Self::Trimmed | Self::PrepareHandover(_) | Self::HandOver(_) => {}
        }
    }
}

impl GroupRequest {
    pub(super) fn refuse(self, error: QueueError) {
        match self {
            Self::Command(_, Some(reply)) => drop(reply.send(Err(error))),
            Self::IsFromSource(_, reply) => drop(reply.send(Err(error))),
            Self::Usage(reply) => drop(reply.send(Err(error))),
            Self::Inspect(inspection) => inspection(Err(error)),
            Self::HoldBack(_) => {}
            // A waiting worker wakes up, sends a command and gets the reason in the answer.
            Self::Command(_, None) | Self::Wait(..) | Self::WatchDeaths(_) | Self::Scanned(..) => {}
        }
    }
}

/// The decider of a partition's queues.
pub(crate) struct QueueGroups {
    topic: Arc<str>,
    pub(super) reader: Reader,
    space: Space,
    pub(super) image: SharedQueues,
    pub(super) time: TaskClock,
    pub(super) committed: watch::Receiver<Offset>,
    activity: Activity,
}

/// The state of a term: the queue groups in use, and the reads of the log for them.
#[derive(Default)]
pub(crate) struct State {
    groups: BTreeMap<GroupId, ActiveGroup>,
    scans: FuturesUnordered<BoxFuture<'static, (GroupId, Purpose, Scanned)>>,
    /// The creators of the queue groups that are decided and not committed.
    pub(super) creating: BTreeMap<GroupId, Option<u64>>,
    pub(super) amendments: Option<Box<Amendments>>,
    /// The end of the log when the term began.
    first_log_end: Offset,
    began: Moment,
    /// True if the queues followed those of another cluster at the last look.
    was_following: bool,
    /// The recipient of the news that the leases are recorded, until they are proposed.
    handover_due: Option<oneshot::Sender<()>>,
    /// Resolves when the planned change of leader has failed.
    handover_over: Option<oneshot::Receiver<()>>,
}

/// Everything that has to happen once an entry is committed.
#[derive(Default)]
pub(crate) struct OnCommit {
    /// The last decision of each queue group.
    pub(super) positions: BTreeMap<GroupId, Position>,
    created: Vec<ReplySender<bool, QueueError>>,
    pub(super) amended: Vec<(ReplySender<Amended, QueueError>, Amended)>,
    handed_over: Option<oneshot::Sender<()>>,
}

impl Decider for QueueGroups {
    type Request = Request;
    type Record = QueueRecord;
    type State = State;
    type OnCommit = OnCommit;

    const LIMITS: Limits = Limits { entry_bytes: 256 << 10, in_flight_bytes: 8 << 20, headroom_bytes: 8 << 10 };

    fn begin(&mut self) -> (State, Vec<Request>) {
        self.activity.begin_term(self.reader.last_stable());
        // Any request reserves disk space for decisions, which an idle partition should not hold.
        let is_behind = self.image.lock().behind(self.reader.log_start()).next().is_some();
        (self.new_state(), is_behind.then_some(Request::Trimmed).into_iter().collect())
    }

    fn decide(&mut self, state: &mut State, batch: &mut Batch<Self>, request: Request) {
        planted::pass(Site::Decider, self.reader.replica.group());
        if self.is_following(state) {
            return self.answer_for_standby(request);
        }
        match request {
            Request::Group(group, request) => self.decide_for(state, batch, group, request),
            Request::Create { group, config, tenants, start, reply } => {
                let config = *config;
                let high_watermark = *self.committed.borrow();
                let start = match start {
                    QueueStart::At(offset) => offset.max(self.reader.log_start()),
                    QueueStart::End => self.reader.start_at_end(high_watermark),
                };
                match self.create(state, &group, config, tenants, start) {
                    Ok(Some(records)) => {
                        state.creating.insert(group, config.creator);
                        batch.add(records);
                        batch.on_commit.created.push(reply);
                    }
                    Ok(None) => drop(reply.send(Ok(false))),
                    Err(error) => drop(reply.send(Err(error))),
                }
            }
            Request::Amend(amendment, reply) => self.amend(state, batch, *amendment, reply),
            // Every queue group drops the messages that retention or a deletion removed from the log, but not the
            // dead ones that it retains.
            Request::Trimmed => {
                let start = self.reader.log_start();
                let cause = self.reader.deleted_below.cause_of(start);
                let behind: Vec<GroupId> = self.image.lock().behind(start).cloned().collect();
                for group in behind {
                    self.decide_for(state, batch, group, GroupRequest::Command(Command::Trim { start, cause }, None));
                }
            }
            Request::PrepareHandover(HandoverRequest { recorded, over }) => {
                (state.handover_due, state.handover_over) = (Some(recorded), Some(over));
            }
            Request::HandOver(recorded) => self.hand_over(state, batch, recorded),
        }
    }

    fn takes_requests(&self, state: &State) -> bool {
        state.handover_over.is_none()
    }

    fn next_tick(&self, state: &State) -> Option<Instant> {
        if state.groups.is_empty() || state.handover_over.is_some() {
            return None;
        }
        let (context, image) = (self.context(), self.image.lock());
        let due = |(name, group): (&GroupId, &ActiveGroup)| {
            let deadline =
                image.queue(name).and_then(|queue| group.leases.next_deadline(queue, &self.seen_by(queue, context)));
            let deadline = deadline.map(|deadline| self.time.instant_without_lead(deadline, TICK_WAIT_MAX));
            deadline.into_iter().chain(group.next_wake()).min()
        };
        state.groups.iter().filter_map(due).min()
    }

    fn tick(&mut self, state: &mut State, batch: &mut Batch<Self>) {
        let (context, image) = (self.context(), self.image.lock());
        for (name, group) in &mut state.groups {
            // The events of all queue groups may not fit into one entry. The next tick is due at once then.
            if batch.bytes >= Self::LIMITS.entry_bytes {
                break;
            }
            if let Some(queue) = image.queue(name) {
                let decision = group.leases.tick(queue, &self.seen_by(queue, context));
                group.take_in(decision, batch);
            }
        }
    }

    fn committed(&mut self, state: &mut State, batch: Batch<Self>) {
        let (context, image) = (self.context(), self.image.lock());
        for (name, position) in batch.on_commit.positions {
            let Some(group) = state.groups.get_mut(&name) else { continue };
            if let Some(queue) = image.queue(&name) {
                group.leases.committed(queue, &batch.records, &self.seen_by(queue, context));
                // A client that trims a stream expects its slow readers to lose messages.
                if !batch.on_commit.amended.is_empty() {
                    group.trimmed_reported = queue.counts().2;
                }
                self.report_trimmed(&name, queue, group);
            }
            group.release(position);
            group.report_deaths(&batch.records);
        }
        for record in batch.records.iter().filter(|record| matches!(record.change, Change::Deleted)) {
            self.activity.deleted(&record.group);
            if let Some(group) = state.groups.remove(&record.group) {
                group.deleted(&QueueError::UnknownGroup { group: record.group.clone() });
            }
        }
        state.creating.retain(|name, _| image.queue(name).is_none());
        for reply in batch.on_commit.created {
            let _gone = reply.send(Ok(true));
        }
        state.amendments.iter_mut().for_each(|leader| leader.committed(batch.on_commit.amended.len(), &image));
        for (reply, answer) in batch.on_commit.amended {
            let _gone = reply.send(Ok(answer));
        }
        if let Some(recorded) = batch.on_commit.handed_over {
            let _gone = recorded.send(());
        }
    }

    async fn next_requests(&mut self, state: &mut State) -> Vec<Request> {
        if let Some(recorded) = state.handover_due.take() {
            return vec![Request::HandOver(recorded)];
        }
        if let Some(over) = &mut state.handover_over {
            let _dropped = over.await;
            state.handover_over = None;
            return Vec::new();
        }
        let has_queues = self.image.lock().queues().len() > 0;
        tokio::select! {
            biased;
            Some((group, purpose, scanned)) = state.scans.next(), if !state.scans.is_empty() => {
                vec![Request::Group(group, GroupRequest::Scanned(purpose, scanned))]
            }
            // More of the log can be read.
            Ok(()) = self.committed.changed(), if has_queues => Vec::new(),
            else => std::future::pending().await,
        }
    }

    /// Wakes waiting workers, reads the log ahead, and runs the inspections for which enough is read.
    fn advance(&mut self, state: &mut State) {
        if self.is_following(state) || self.image.lock().queues().len() == 0 {
            return;
        }
        let (context, now, image) = (self.context(), self.time.clock.instant(), self.image.lock());
        self.activate_unasked(state, &image, &context);
        for (name, group) in &mut state.groups {
            let Some(queue) = image.queue(name) else { continue };
            let context = self.seen_by(queue, context);
            self.activity.set_load(name, group.leases.load(queue), group.leases.has_message(queue, &context));
            let flow = group.leases.flow(queue, &context);
            self.activity.observe(name, flow, now);
            group.await_memory(context.memory == Supply::Exhausted && flow.obstacle.is_some(), now);
            group.wake(queue, &context, now);
            let reads = [group.next_scan(queue, &context, now), group.next_to_index(queue, &context, now)];
            for (purpose, wanted) in reads.into_iter().flatten() {
                let log_start = self.reader.log_start();
                let name = ScannedGroup::new(Arc::clone(&self.topic), name.clone(), queue.config());
                let retained = (wanted.start < log_start).then(|| scan_retained(queue, &name, wanted, log_start));
                let in_holes = scan_holes(queue, &name, wanted, log_start);
                state.scans.push(Box::pin(scan(self.reader.clone(), name, (purpose, wanted), retained, in_holes)));
            }
            group.count_memory();
            group.inspect(queue, &context, now, &self.reader);
        }
    }

    fn claim(&self, bytes: u64) -> u64 {
        self.space.claim(Writes::Queues, bytes)
    }
}

/// The task of a partition's queues; each partition has exactly one.
pub(crate) struct QueueTask(DecisionTask<QueueGroups>);

impl QueueTask {
    pub(crate) fn new(
        topic: Arc<str>,
        reader: Reader,
        space: Space,
        image: SharedQueues,
        clock: Clock,
        requests: mpsc::Receiver<Request>,
        activity: Activity,
    ) -> Self {
        let (replica, log, committed) = (reader.replica.clone(), reader.log.clone(), reader.committed.clone());
        let decider =
            QueueGroups { topic, reader, space, image, time: TaskClock::new(clock.clone()), committed, activity };
        Self(DecisionTask::new(decider, replica, log, clock, requests))
    }

    /// Runs until `stop` resolves.
    pub(crate) async fn run(self, stop: impl Future<Output = ()> + Send) {
        self.0.run(stop).await;
    }
}

impl QueueGroups {
    fn new_state(&self) -> State {
        State { first_log_end: self.reader.last_stable(), began: self.time.moment_with_lead(), ..State::default() }
    }

    /// Decides a request about one queue group.
    pub(super) fn decide_for(&self, state: &mut State, batch: &mut Batch<Self>, name: GroupId, request: GroupRequest) {
        let (context, now, image) = (self.context(), self.time.clock.instant(), self.image.lock());
        let Some(queue) = image.queue(&name) else {
            return request.refuse(QueueError::UnknownGroup { group: name });
        };
        let context = self.seen_by(queue, context);
        let group = self.activate(state, name, queue, &context);
        match request {
            GroupRequest::Command(command, reply) => group.decide(queue, command, reply, &context, batch),
            GroupRequest::Inspect(inspection) => {
                group.inspect_later(inspection, context.log_end, now + INSPECTION_TIMEOUT);
            }
            GroupRequest::IsFromSource(offset, reply) => {
                drop(reply.send(Ok(group.leases.is_from_source(queue, offset))))
            }
            GroupRequest::Usage(reply) => drop(reply.send(Ok(group.leases.report_usage(queue, &context)))),
            GroupRequest::HoldBack(starts) => group.leases.hold_back(&starts, queue, &context),
            GroupRequest::WatchDeaths(observer) => group.death_observer = Some(observer),
            GroupRequest::Wait(worker, wake) => group.wait(worker, wake),
            GroupRequest::Scanned(purpose, scanned) => {
                group.scanned(queue, (purpose, scanned), &context, now, batch);
                group.record_indexes(queue, purpose, self.reader.replica.feature_level(), &context, batch);
            }
        }
    }

    /// Also a queue group without workers has to pass the jobs of others, to index its backlog, and to let messages expire.
    fn activate_unasked(&self, state: &mut State, image: &QueuesImage, context: &Context) {
        if state.groups.len() >= image.queues().len() {
            return;
        }
        let has_new_records = context.log_end > state.first_log_end;
        let is_shared = image.queues().len() > 1;
        for (name, queue) in image.queues() {
            let has_backlog = queue.start() < context.log_end;
            let reads_backlog = is_shared || queue.config().ttl_ms.is_some() || queue.config().replaces();
            if has_new_records || (has_backlog && reads_backlog) {
                self.activate(state, name.clone(), queue, context);
            }
        }
    }

    /// Returns a queue group, which gets its lease table if it has none.
    fn activate<'a>(
        &self,
        state: &'a mut State,
        name: GroupId,
        queue: &Queue,
        context: &Context,
    ) -> &'a mut ActiveGroup {
        let State { first_log_end, began, .. } = *state;
        state.groups.entry(name).or_insert_with_key(|name| {
            let mut leases = LeaseTable::new(name.clone(), self.nonce(), queue, context);
            leases.lead_from(first_log_end);
            if first_log_end > Offset::ZERO {
                leases.lead_since(began, queue, context);
            }
            ActiveGroup::new(name.clone(), leases, queue, self.reader.memory.for_queue(queue.config().creator))
        })
    }

    /// Records the leases of all queue groups. Without records, `recorded` is dropped, which ends the wait as well.
    fn hand_over(&self, state: &mut State, batch: &mut Batch<Self>, recorded: oneshot::Sender<()>) {
        for name in state.groups.keys().cloned().collect::<Vec<_>>() {
            // The leases share one entry. Those that do not fit end with the term.
            if batch.bytes < HANDOVER_ENTRY_BYTES {
                self.decide_for(state, batch, name, GroupRequest::Command(Command::HandOver, None));
            }
        }
        batch.on_commit.handed_over = Some(recorded).filter(|_| !batch.records.is_empty());
    }

    /// Logs the unfinished messages that a queue group has lost since the last report.
    fn report_trimmed(&self, name: &GroupId, queue: &Queue, group: &mut ActiveGroup) {
        let (.., trimmed) = queue.counts();
        let messages = trimmed.saturating_sub(std::mem::replace(&mut group.trimmed_reported, trimmed));
        if messages > 0 {
            tracing::warn!(partition = self.reader.replica.group(), group = %name, messages, "messages were deleted \
                before the queue group had finished them, by retention, by compaction, or by a request to delete \
                records; add workers, or raise the limit");
        }
    }

    /// Returns whether the queues follow those of another cluster. They then change without this task, which keeps no leases.
    fn is_following(&self, state: &mut State) -> bool {
        let is_following = self.image.lock().source_end().is_some();
        if is_following || state.was_following {
            *state = State { was_following: is_following, ..self.new_state() };
        }
        is_following
    }
}
