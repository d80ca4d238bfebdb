//! Locks records in the partitions of a share session, and waits while they have none.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};
use highwater_broker::partition::{LockError, LockLimits, Locked};
use highwater_groups::queue::{Lease, Outcome};
use highwater_metadata::GroupConfig;
use highwater_types::{OffsetRange, limits};
use tokio::sync::watch;
use tokio::time::sleep;

use super::queue;
use super::request::{LockedRecords, ShareAnswer, ShareFetch, SharePartition};
use super::sessions::ShareSession;
use crate::local_replica::LocalReplica;
use crate::traces::Delivered;
use crate::{ApiError, Rejection, Service};

/// The longest wait of a request with an error. Clients repeat such a request at once, so it must not be zero.
pub(crate) const ERROR_WAIT: Duration = Duration::from_millis(100);
/// The most partitions whose queues one request creates at the same time.
const PREPARED_MAX: usize = 64;

/// One request for records.
pub(crate) struct Fetching<'a> {
    service: &'a Service,
    session: &'a ShareSession,
    sources: Vec<Source>,
}

struct Source {
    partition: SharePartition,
    replica: LocalReplica,
    is_drained: watch::Receiver<bool>,
    locked: Locked,
    error: Option<Rejection>,
}

impl<'a> Fetching<'a> {
    pub(crate) fn new(
        service: &'a Service,
        session: &'a ShareSession,
        replicas: Vec<(SharePartition, LocalReplica)>,
    ) -> Self {
        let source = |(partition, replica): (SharePartition, LocalReplica)| {
            let (id, stream) = (replica.id(), replica.handle.queues().activity().open_stream(&session.group, false));
            (
                Source { partition, replica, is_drained: stream.drained(), locked: Locked::default(), error: None },
                (id, stream),
            )
        };
        let (sources, streams) = replicas.into_iter().map(source).unzip();
        session.visit(streams);
        Self { service, session, sources }
    }

    /// Creates the missing queues, and applies changed settings.
    pub(crate) async fn prepare(&mut self, settings: &GroupConfig) {
        let (service, group) = (self.service, &self.session.group);
        let mut due: Vec<_> =
            self.sources.iter_mut().filter(|source| !queue::is_prepared(&source.replica, group, settings)).collect();
        for some in due.chunks_mut(PREPARED_MAX) {
            let results =
                join_all(some.iter().map(|source| queue::prepare(service, &source.replica, group, settings))).await;
            for (source, result) in some.iter_mut().zip(results) {
                source.error = result.err().map(Rejection::from);
            }
        }
    }

    /// Returns the shortest duration of a lock in the partitions, in milliseconds.
    pub(crate) fn lock_ms(&self) -> Option<u64> {
        self.sources
            .iter()
            .filter_map(|source| source.replica.handle.queues().config(&self.session.group))
            .map(|config| config.lease_ms)
            .min()
    }

    /// Locks records until they are enough, the wait is over, or `interrupted` resolves.
    pub(crate) async fn lock(&mut self, request: &ShareFetch, wait: Duration, interrupted: impl Future<Output = ()>) {
        let allowed = self.service.answer_bytes_max().unwrap_or(usize::MAX);
        let bytes_max = request.bytes_max.min(allowed).min(limits::READ_BYTES_MAX);
        let mut deadline = pin!(sleep(wait.min(Duration::from_millis(limits::READ_WAIT_MS_MAX))));
        let mut interrupted = pin!(interrupted);
        while allowed > 0 && !self.lock_available(request, bytes_max).await {
            if let Some(left) = self.longest_wait() {
                let sooner = deadline.deadline().min(self.service.clock.instant() + left);
                deadline.as_mut().reset(sooner);
            }
            let mut changes: FuturesUnordered<_> =
                self.sources.iter_mut().filter(|source| source.is_open()).map(Source::changed).collect();
            tokio::select! {
                biased;
                () = &mut deadline => return,
                () = &mut interrupted => return,
                Some(()) = changes.next() => {}
            }
        }
    }

    /// Passes once over the partitions. Returns whether the answer is due.
    async fn lock_available(&mut self, request: &ShareFetch, bytes_max: usize) -> bool {
        let (mut records, mut bytes) = self.sources.iter().fold((0, 0), |(records, bytes), source| {
            (records + source.locked.leases.len(), bytes + source.locked.bytes)
        });
        for source in &mut self.sources {
            if !source.is_open() || source.locked.awaited.is_some() || *source.is_drained.borrow() {
                continue;
            }
            let limits = LockLimits {
                messages: request.records_max.saturating_sub(records),
                completes_batch: request.completes_batch,
                bytes: bytes_max.saturating_sub(bytes),
                needs_one: bytes == 0,
            };
            let (other_records, other_bytes) = (records - source.locked.leases.len(), bytes - source.locked.bytes);
            source.lock(self.session, limits).await;
            (records, bytes) = (other_records + source.locked.leases.len(), other_bytes + source.locked.bytes);
            if source.locked.is_complete && records > 0 {
                return true;
            }
        }
        bytes >= request.bytes_min.max(1)
    }

    /// Returns the limit that errors and running locks set for the rest of the wait.
    fn longest_wait(&self) -> Option<Duration> {
        if self.sources.iter().any(|source| source.error.is_some()) {
            return Some(ERROR_WAIT);
        }
        self.sources.iter().find(|source| source.has_records())?;
        self.lock_ms().map(|lock_ms| Duration::from_millis(lock_ms / 4))
    }

    /// Confirms the leadership of all partitions with records at the same time.
    pub(crate) async fn confirm(&mut self) {
        let confirmations: Vec<_> =
            self.sources.iter_mut().filter(|source| source.has_records()).map(Source::confirm).collect();
        join_all(confirmations).await;
    }

    /// Puts the records into the answer if `check` still allows their partition, and returns the others to their queues.
    pub(crate) async fn deliver(
        self,
        answer: &mut ShareAnswer,
        mut check: impl FnMut(SharePartition) -> Result<(), Rejection>,
    ) {
        let ShareSession { group, worker, .. } = self.session;
        for source in self.sources {
            if source.error.is_none() && !source.has_records() {
                continue;
            }
            let Source { partition, replica, mut locked, error, .. } = source;
            let result = answer.partitions.entry(partition).or_default();
            result.fetch_error = error.or_else(|| check(partition).err());
            if result.fetch_error.is_some() {
                replica.handle.queues().settle_unsent(group, worker.clone(), &locked.leases, &Outcome::Unsent).await;
                continue;
            }
            (result.batches, result.locked) = (locked.take_batches(), ranges_of(locked.leases));
            let place = (replica.topic.name.as_str(), replica.partition.get());
            self.service.tracer().deliver(place, Some(group.as_str()), Delivered::Batches(&result.batches));
        }
    }
}

impl Source {
    const fn is_open(&self) -> bool {
        self.error.is_none() && !self.locked.is_complete
    }

    const fn has_records(&self) -> bool {
        !self.locked.leases.is_empty()
    }

    async fn lock(&mut self, session: &ShareSession, limits: LockLimits) {
        self.error = match self.replica.handle.lock(&session.group, &session.worker, limits, &mut self.locked).await {
            Ok(()) => None,
            Err(LockError::Queue(error)) => Some(ApiError::from(error).into()),
            Err(LockError::Read(error)) => Some(ApiError::from(error).into()),
        };
    }

    async fn confirm(&mut self) {
        if let Err(error) = self.replica.handle.queues().confirm_leader().await {
            self.error = Some(ApiError::from(error).into());
        }
    }

    /// Resolves when the partition may have records, or this request can get no more of it.
    async fn changed(&mut self) {
        if let Some(offset) = self.locked.awaited {
            self.replica.handle.download(offset).await;
            self.locked.awaited = None;
        }
        let mut leadership = self.replica.handle.leaderships();
        self.locked.is_complete = tokio::select! {
            biased;
            // The watch ends when the queue is deleted.
            refilled = self.is_drained.wait_for(|is_drained| !is_drained) => refilled.is_err(),
            _ = leadership.wait_for(|led| !led.serves_writes) => true,
        };
        self.error = self.replica.check_leader().err().map(Rejection::from);
    }
}

fn ranges_of(mut leases: Vec<Lease>) -> Vec<LockedRecords> {
    leases.sort_unstable_by_key(|lease| lease.offset);
    let runs = leases.chunk_by(|one, next| one.attempt == next.attempt && one.offset.saturating_add(1) == next.offset);
    let range = |run: &[Lease]| {
        let (first, last) = (run.first()?, run.last()?);
        Some(LockedRecords {
            offsets: OffsetRange::new(first.offset, last.offset.saturating_add(1)),
            delivery_count: first.attempt,
        })
    };
    runs.filter_map(range).collect()
}
