//! A queue group that is in use in this term: its lease table, the replies and inspections that are pending, and the
//! workers that wait for messages.

use std::collections::VecDeque;
use std::time::Duration;

use highwater_groups::queue::outbox::Position;
use highwater_groups::queue::{
    Answer, Change, Command, Context, Decision, GroupId, LeaseTable, Outbox, Queue, QueueRecord, Reply, Supply,
    WorkerId,
};
use highwater_types::queue::TenantHeader;
use highwater_types::{FeatureLevel, Offset, OffsetRange};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::decider::{GroupRequest, QueueGroups};
use super::error::QueueError;
use super::index::Indexed;
use super::scan::{Purpose, Scanned};
use crate::decisions::{Batch, PendingReplies, ReplySender};
use crate::partition::Reader;
use crate::state_memory::QueueCharge;

/// The pause before the log is read again after a scan gave nothing.
const SCAN_PAUSE: Duration = Duration::from_millis(500);

/// The pause after the priority index has reached the end of the log, so that it is not extended for every batch.
const INDEX_PAUSE: Duration = Duration::from_millis(100);
/// The same for a queue with tenants, where a new message is often the next to be delivered.
const INDEX_PAUSE_FOR_TENANTS: Duration = Duration::from_millis(5);
/// The time after which a message wakes the next worker, because the woken one may be busy or frozen.
const WAKE_PAUSE: Duration = Duration::from_millis(2);
/// The interval at which a queue group without memory looks whether other partitions have freed some.
const MEMORY_PAUSE: Duration = Duration::from_secs(1);

/// A read-only function on a queue group's lease table, its queue and the time, or on the reason why it cannot run.
pub(crate) type Inspection = Box<dyn FnOnce(Inspected<'_>) + Send>;
pub(crate) type Inspected<'a> = Result<(&'a LeaseTable, &'a Queue, &'a Context), QueueError>;

pub(super) struct ActiveGroup {
    name: GroupId,
    pub(super) leases: LeaseTable,
    outbox: Outbox,
    replies: PendingReplies<Answer, QueueError>,
    workers: VecDeque<WaitingWorker>,
    wakes_again: Option<Instant>,
    pub(super) death_observer: Option<oneshot::Sender<()>>,
    inspections: Vec<PendingInspection>,
    /// True from the timeout of an inspection until the next read ends. A stalled bucket delays no further inspections.
    is_read_overdue: bool,
    /// The number of offsets that are being read for this queue group.
    scanning: Option<usize>,
    /// The time before which the log is not read again, because the last read gave nothing.
    scans_after: Option<Instant>,
    /// True while the log is being read for the priority index, which is built beside the scans.
    is_indexing: bool,
    indexes_after: Option<Instant>,
    /// The end of the log when the last read for the index began.
    indexing_to: Offset,
    /// The tenant headers with which the last scan and the last read for the index began.
    scanning_with: TenantHeader,
    indexing_with: TenantHeader,
    /// The number of messages lost to retention that the node's log has reported.
    pub(super) trimmed_reported: u64,
    memory: QueueCharge,
    awaits_memory_until: Option<Instant>,
}

struct WaitingWorker {
    worker: WorkerId,
    wake: oneshot::Sender<usize>,
}

/// An [`Inspection`] that waits until the log is read up to the end that it had at the request. A queue group without
/// earlier requests in this term has read nothing yet.
struct PendingInspection {
    inspection: Inspection,
    log_end: Offset,
    until: Instant,
}

impl ActiveGroup {
    pub(super) fn new(name: GroupId, leases: LeaseTable, queue: &Queue, memory: QueueCharge) -> Self {
        Self {
            name,
            leases,
            outbox: Outbox::default(),
            replies: PendingReplies::new(),
            workers: VecDeque::new(),
            wakes_again: None,
            death_observer: None,
            inspections: Vec::new(),
            is_read_overdue: false,
            scanning: None,
            scans_after: None,
            is_indexing: false,
            indexes_after: None,
            indexing_to: Offset::ZERO,
            scanning_with: TenantHeader::DEFAULT,
            indexing_with: TenantHeader::DEFAULT,
            trimmed_reported: queue.counts().2,
            memory,
            awaits_memory_until: None,
        }
    }

    pub(super) fn decide(
        &mut self,
        queue: &Queue,
        command: Command,
        reply: Option<ReplySender<Answer, QueueError>>,
        context: &Context,
        batch: &mut Batch<QueueGroups>,
    ) {
        if context.memory == Supply::Exhausted && self.leases.exceeds_allowance(&command) {
            return GroupRequest::Command(command, reply).refuse(QueueError::NoQueueMemory);
        }
        let ticket = self.replies.admit(reply);
        let decision = self.leases.decide(queue, ticket, command, context);
        self.take_in(decision, batch);
        self.count_memory();
    }

    /// A scan counts from its start, because thousands of queue groups may begin one at the same time.
    pub(super) fn count_memory(&mut self) {
        self.memory.set(self.leases.bytes_with(self.scanning.unwrap_or(0)));
    }

    pub(super) fn await_memory(&mut self, is_needed: bool, now: Instant) {
        self.awaits_memory_until = is_needed.then(|| now + MEMORY_PAUSE);
    }

    /// Takes in a decision: its records join the batch, and its answers wait for them.
    pub(super) fn take_in(&mut self, decision: Decision, batch: &mut Batch<QueueGroups>) {
        let outgoing = self.outbox.push(decision);
        self.send(outgoing.replies);
        if let Some((position, records)) = outgoing.records {
            batch.add(records);
            batch.on_commit.positions.insert(self.name.clone(), position);
        }
    }

    /// Releases the answers that waited for a position.
    pub(super) fn release(&mut self, position: Position) {
        let replies = self.outbox.committed(position);
        self.send(replies);
    }

    /// Notifies the observer if the committed records have a death in this queue group.
    pub(super) fn report_deaths(&mut self, records: &[QueueRecord]) {
        let is_death = |record: &QueueRecord| matches!(record.change, Change::Died { .. }) && record.group == self.name;
        if let Some(observer) = self.death_observer.take_if(|_| records.iter().any(is_death)) {
            let _gone = observer.send(());
        }
    }

    fn send(&mut self, replies: Vec<Reply>) {
        replies.into_iter().for_each(|Reply { to, answer }| self.replies.answer(to, answer));
    }

    /// Returns the part of the log that has to be scanned next, if any, and notes that it is being read.
    pub(super) fn next_scan(
        &mut self,
        queue: &Queue,
        context: &Context,
        now: Instant,
    ) -> Option<(Purpose, OffsetRange)> {
        self.scans_after = self.scans_after.filter(|after| now < *after);
        if self.scanning.is_some() || self.scans_after.is_some() {
            return None;
        }
        let in_order = self.leases.next_scan(queue, context).map(|range| (Purpose::InOrder, range));
        let ahead = || self.leases.next_scan_ahead(queue, context).map(|(ahead, range)| (Purpose::Ahead(ahead), range));
        let wanted = in_order.or_else(ahead);
        self.scanning = wanted.map(|(_, range)| usize::try_from(range.len()).unwrap_or_default());
        self.scanning_with = queue.config().tenant_header;
        wanted
    }

    /// Does the same for the priority index.
    pub(super) fn next_to_index(
        &mut self,
        queue: &Queue,
        context: &Context,
        now: Instant,
    ) -> Option<(Purpose, OffsetRange)> {
        let is_awaited = !self.inspections.is_empty() && self.scans_after.is_none();
        self.indexes_after = self.indexes_after.filter(|after| now < *after && !is_awaited);
        if self.is_indexing || self.indexes_after.is_some() || self.scans_after.is_some() {
            return None;
        }
        let wanted = self.leases.next_to_index(queue, context);
        (self.is_indexing, self.indexing_to) = (wanted.is_some(), context.log_end);
        self.indexing_with = queue.config().tenant_header;
        wanted.map(|range| (Purpose::Index, range))
    }

    /// Returns when a pause ends, or an inspection has waited long enough.
    pub(super) fn next_wake(&self) -> Option<Instant> {
        let inspection = self.inspections.first().map(|pending| pending.until);
        [self.scans_after, self.indexes_after, self.wakes_again, self.awaits_memory_until, inspection]
            .into_iter()
            .flatten()
            .min()
    }

    /// Takes the result of a scan.
    pub(super) fn scanned(
        &mut self,
        queue: &Queue,
        (purpose, scanned): (Purpose, Scanned),
        context: &Context,
        now: Instant,
        batch: &mut Batch<QueueGroups>,
    ) {
        let read_with = if purpose == Purpose::Index {
            self.is_indexing = false;
            self.indexing_with
        } else {
            self.scanning = None;
            self.scanning_with
        };
        self.is_read_overdue = false;
        if read_with != queue.config().tenant_header {
            return;
        }
        match (scanned, purpose) {
            (Scanned::Read(scan), Purpose::Ahead(ahead)) => {
                let decision = self.leases.offer_ahead(queue, ahead, &scan, context);
                self.take_in(decision, batch);
            }
            (Scanned::Read(scan), _) => {
                let decision = self.leases.offer(queue, &scan, context);
                self.take_in(decision, batch);
            }
            (Scanned::Indexed(Indexed { index, tenants, foreign }, bytes), _) => {
                self.leases.offer_index(queue, &index, &tenants, bytes, context);
                self.leases.offer_foreign(queue, &foreign, context);
                let pause = if self.leases.has_tenants() { INDEX_PAUSE_FOR_TENANTS } else { INDEX_PAUSE };
                self.indexes_after = (index.end() >= self.indexing_to).then(|| now + pause);
            }
            (Scanned::Trimmed(start, cause), _) => {
                self.decide(queue, Command::Trim { start, cause }, None, context, batch)
            }
            // An immediate retry might repeat without end.
            (Scanned::Nothing, _) => self.scans_after = Some(now + SCAN_PAUSE),
        }
    }

    /// Records what the next leader would otherwise have to read again.
    pub(super) fn record_indexes(
        &mut self,
        queue: &Queue,
        purpose: Purpose,
        level: FeatureLevel,
        context: &Context,
        batch: &mut Batch<QueueGroups>,
    ) {
        if purpose != Purpose::InOrder && level >= FeatureLevel::SEVEN {
            let decision = self.leases.record_index(queue, context);
            self.take_in(decision, batch);
        }
        if self.leases.has_delays_to_record() && level >= FeatureLevel::FIFTEEN {
            let decision = self.leases.record_delays(queue, context);
            self.take_in(decision, batch);
        }
    }

    pub(super) fn inspect_later(&mut self, inspection: Inspection, log_end: Offset, until: Instant) {
        self.inspections.push(PendingInspection { inspection, log_end, until });
    }

    /// Runs every pending inspection for which enough is read, or whose time is over.
    pub(super) fn inspect(&mut self, queue: &Queue, context: &Context, now: Instant, reader: &Reader) {
        if self.inspections.is_empty() {
            return;
        }
        let leases = &self.leases;
        let is_scanned = leases.next_scan(queue, context).is_none() && leases.next_scan_ahead(queue, context).is_none();
        let indexed_to = leases.next_to_index(queue, context).map_or(Offset::MAX, |range| range.start);
        let is_due = |pending: &mut PendingInspection| {
            let is_read = is_scanned && indexed_to >= pending.log_end || leases.has_scanned_to(queue, pending.log_end);
            let is_late = now >= pending.until;
            self.is_read_overdue |=
                is_late && (self.scanning.is_some() || self.is_indexing) && reader.is_remote(queue.first_in_log());
            is_read || is_late || self.is_read_overdue || self.scans_after.is_some()
        };
        for pending in self.inspections.extract_if(.., is_due) {
            (pending.inspection)(Ok((&self.leases, queue, context)));
        }
    }

    pub(super) fn wait(&mut self, worker: WorkerId, wake: oneshot::Sender<usize>) {
        if self.workers.len() == self.workers.capacity() {
            self.workers.retain(|waiting| !waiting.wake.is_closed());
        }
        self.workers.push_back(WaitingWorker { worker, wake });
    }

    /// Wakes as many workers as messages are available, the longest waiting first.
    pub(super) fn wake(&mut self, queue: &Queue, context: &Context, now: Instant) {
        self.wakes_again = None;
        let available = if self.workers.is_empty() { 0 } else { self.leases.available_count(queue, context) };
        if available == 0 {
            return;
        }
        let mut ready = available;
        let mut passed_over = VecDeque::new();
        while let Some(waiting) = self.workers.pop_front() {
            if waiting.wake.is_closed() {
                continue;
            }
            if ready > 0 && self.leases.has_message_for(queue, &waiting.worker, context) {
                ready -= 1;
                let _gone = waiting.wake.send(available);
                self.wakes_again = (ready == 0 && !self.workers.is_empty()).then(|| now + WAKE_PAUSE);
            } else {
                passed_over.push_back(waiting);
                if ready == 0 {
                    break;
                }
            }
        }
        passed_over.append(&mut self.workers);
        self.workers = passed_over;
    }

    /// Answers all pending requests after the queue group was deleted.
    pub(super) fn deleted(self, error: &QueueError) {
        self.replies.fail(error);
        for pending in self.inspections {
            (pending.inspection)(Err(error.clone()));
        }
    }
}
