//! Locks records in the partitions of a share session, and waits while they have none.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};
use highwater_api_core::Rejection;
use highwater_api_core::traces::Delivered;
use highwater_api_log::local_replica::LocalReplica;
use highwater_api_queues::{Batches, LocalQueue, Taking, share_queue};
use highwater_groups::queue::{Batching, Lease, Stall, Terms};
use highwater_metadata::GroupConfig;
use highwater_types::{OffsetRange, limits};
use tokio::sync::watch;
use tokio::time::sleep;

use super::request::{LockedRecords, ShareAnswer, ShareFetch, SharePartition};
use super::sessions::ShareSession;
use crate::GroupService;

/// The longest wait of a request with an error. Clients repeat such a request at once, so it must not be zero.
pub const ERROR_WAIT: Duration = Duration::from_millis(100);
/// The most partitions whose queues one request creates at the same time.
const PREPARED_MAX: usize = 64;

/// One request for records.
pub struct Fetching<'a> {
    service: &'a GroupService,
    session: &'a ShareSession,
    sources: Vec<Source>,
}

struct Source {
    partition: SharePartition,
    replica: LocalReplica,
    is_drained: watch::Receiver<bool>,
    queue: LocalQueue,
    taking: Taking,
    batches: Batches,
    /// The locks, once the leader is confirmed.
    leases: Vec<Lease>,
    /// True if the request gains nothing by asking this partition again.
    is_complete: bool,
    error: Option<Rejection>,
}

impl<'a> Fetching<'a> {
    pub fn new(
        service: &'a GroupService,
        session: &'a ShareSession,
        replicas: Vec<(SharePartition, LocalReplica)>,
    ) -> Self {
        let source = |(partition, replica): (SharePartition, LocalReplica)| {
            let id = replica.id();
            let queue = session.queue_in(replica.handle.clone());
            let presence = queue.attend(1, 0);
            let (taking, batches, leases, is_complete, error) = Default::default();
            let is_drained = presence.drained();
            (
                Source { partition, replica, is_drained, queue, taking, batches, leases, is_complete, error },
                (id, Some(presence)),
            )
        };
        let (sources, streams) = replicas.into_iter().map(source).unzip();
        session.visit(streams);
        Self { service, session, sources }
    }

    /// Creates the missing queues, and applies changed settings.
    pub async fn prepare(&mut self, settings: &GroupConfig) {
        let service = self.service;
        let mut due: Vec<_> =
            self.sources.iter_mut().filter(|source| !share_queue::is_prepared(&source.queue, settings)).collect();
        for some in due.chunks_mut(PREPARED_MAX) {
            let results = join_all(
                some.iter().map(|source| share_queue::prepare(service, &source.replica, &source.queue, settings)),
            )
            .await;
            for (source, result) in some.iter_mut().zip(results) {
                source.error = result.err().map(Rejection::from);
            }
        }
    }

    /// Returns the shortest duration of a lock in the partitions, in milliseconds.
    pub fn lock_ms(&self) -> Option<u64> {
        self.sources.iter().filter_map(|source| source.queue.config()).map(|config| config.lease_ms).min()
    }

    /// Locks records until they are enough, the wait is over, or `interrupted` resolves.
    pub async fn lock(&mut self, request: &ShareFetch, wait: Duration, interrupted: impl Future<Output = ()>) {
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
        let (mut records, mut bytes) = self
            .sources
            .iter()
            .fold((0, 0), |(records, bytes), source| (records + source.taking.len(), bytes + source.batches.bytes));
        for source in &mut self.sources {
            if !source.is_open() || source.taking.awaited.is_some() || *source.is_drained.borrow() {
                continue;
            }
            (source.batches.room, source.batches.needs_one) = (bytes_max.saturating_sub(bytes), bytes == 0);
            let other_records = records - source.taking.len();
            let other_bytes = bytes - source.batches.bytes;
            source.error = source
                .lock(request.records_max.saturating_sub(records), request.completes_batch)
                .await
                .err()
                .map(Rejection::from);
            (records, bytes) = (other_records + source.taking.len(), other_bytes + source.batches.bytes);
            if source.is_complete && records > 0 {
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
    pub async fn confirm(&mut self) {
        let confirmations: Vec<_> =
            self.sources.iter_mut().filter(|source| source.has_records()).map(Source::confirm).collect();
        join_all(confirmations).await;
    }

    /// Puts the records into the answer if `check` still allows their partition, and returns the others to their queues.
    pub async fn deliver(
        self,
        answer: &mut ShareAnswer,
        mut check: impl FnMut(SharePartition) -> Result<(), Rejection>,
    ) {
        for source in self.sources {
            if source.error.is_none() && source.leases.is_empty() {
                continue;
            }
            let Source { partition, replica, queue, mut batches, leases, error, .. } = source;
            let result = answer.partitions.entry(partition).or_default();
            result.fetch_error = error.or_else(|| check(partition).err());
            if result.fetch_error.is_some() {
                queue.give_back(&leases).await;
                continue;
            }
            (result.batches, result.locked) = (batches.take(), ranges_of(leases));
            let place = (replica.topic.name.as_str(), replica.partition.get());
            self.service.tracer().deliver(
                place,
                Some(self.session.group.as_str()),
                Delivered::Batches(&result.batches),
            );
        }
    }
}

impl Source {
    const fn is_open(&self) -> bool {
        self.error.is_none() && !self.is_complete
    }

    const fn has_records(&self) -> bool {
        !self.taking.is_empty()
    }

    /// With `completes_batch`, the rest of the last batch may exceed `max`, so that it is not sent twice.
    async fn lock(&mut self, max: usize, completes_batch: bool) -> highwater_api_core::Result<()> {
        let Self { queue, taking, batches, .. } = &mut *self;
        let batching = Batching::FewAfterFailures;
        let before = taking.len();
        let terms = Terms { batching, settles_by_offset: true, ..Terms::default() };
        queue.take_more(taking, max, &terms, batches).await?;
        let is_complete =
            matches!(taking.stall, None | Some(Stall::WorkerCap)) && (taking.awaited.is_none() || !taking.is_empty());
        if completes_batch
            && taking.len() - before == max
            && let Some(rest) = batches.rest_of_batch(taking)
        {
            queue.take_more(taking, rest, &terms, batches).await?;
        }
        self.is_complete = is_complete;
        Ok(())
    }

    async fn confirm(&mut self) {
        match self.queue.confirm(std::mem::take(&mut self.taking)).await {
            Ok(taken) => self.leases = taken.leases,
            Err(error) => self.error = Some(error.into()),
        }
    }

    /// Resolves when the partition may have records, or this request can get no more of it.
    async fn changed(&mut self) {
        if let Some(offset) = self.taking.awaited {
            self.queue.download(offset).await;
            self.taking.awaited = None;
        }
        let mut leadership = self.replica.handle.leaderships();
        self.is_complete = tokio::select! {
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
        let first = run.first()?;
        let last = run.last()?;
        Some(LockedRecords {
            offsets: OffsetRange::new(first.offset, last.offset.saturating_add(1)),
            delivery_count: first.attempt,
        })
    };
    runs.filter_map(range).collect()
}
