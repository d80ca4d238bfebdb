//! The partitions of this node: opened, closed and deleted as the image requires.
//!
//! Owns: the table of open partitions that the router reads, and the task of each partition. One task changes them.
//!
//! A node starts with the image on its disk, which may be older than its logs, because the newest changes may not have
//! reached the disk. So until the controller has confirmed that the image is current ([`Partitions::confirm`]),
//! existing logs of the right generation are opened, but none is created or deleted.
//!
//! Invariants:
//! - A partition is in the table only while it runs: it is added after it was opened, and removed before it is closed.
//! - A log is deleted only when a current image no longer places it on this node: its topic was deleted, or the
//!   partition has moved away, even if it has come back since (`replica_generation`). A later topic with the same name
//!   has another ID, and so another log.
//! - If this node has voted with a log and its folder is gone, that is a loss, not a new log.

mod dormancy;
mod free_memory;
mod opening;
mod withdrawals;

use std::collections::{BTreeMap, BTreeSet};
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::{StreamExt, stream};
use highwater_groups::consumer::Config;
use highwater_metadata::MetadataImage;
use highwater_storage::{DataDir, LogKey, LogOptions};
use highwater_types::{LogIndex, NodeId, TopicPartition};
use tokio::sync::{Semaphore, watch};

use self::dormancy::Dormancy;
pub(super) use self::dormancy::SettledMark;
use self::free_memory::FreeMemory;
pub(super) use self::withdrawals::Withdrawals;
use super::bucket_waits::BucketWaits;
use super::conditions::{Conditions, DiskProbe, OPENING, Signs};
use super::contact::NodeContact;
use super::desired_partitions::{DesiredPartition, desired_among, desired_partitions};
use super::error::StartError;
use super::idle_partitions::IdlePartitions;
use super::supervise::Failures;
use super::{on_disk, replica_generation};
use crate::clock::Clock;
use crate::controller::METADATA_LOG;
use crate::decisions::SharedImage;
use crate::disk_gate::DiskGate;
use crate::partition::{ColdReads, TopicReaders, log_key};
use crate::peer::Peers;
use crate::raft::PeerNetwork;
use crate::restore::LastRecords;
use crate::router::{PartitionTable, StoppedReplicas};
use crate::runtime::blocking;
use crate::shutdown::Shutdown;
use crate::state_memory::StateMemory;
use crate::transactions::Transactions;

/// The maximum number of partitions that are opened or closed concurrently. They wait for the same flush rounds, so
/// many cost as much as one.
const CONCURRENT_MAX: usize = 64;

/// The maximum number of concurrent reads that wait for the disk.
const COLD_READS_MAX: usize = 32;

/// The pause before a failed step is repeated.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// The time that closing a partition waits for its task, which has shorter timeouts of its own.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(60);

/// The time that a start waits for the logs of restored partitions. Those that take longer open afterwards.
const SEEDING_TIMEOUT: Duration = Duration::from_secs(2);

/// The pause between two changes of the image that ends a series of them.
const SERIES_PAUSE: Duration = Duration::from_millis(3);

/// A partition that runs on this node.
#[derive(Debug)]
struct Running {
    task: Shutdown,
    /// The layout options of its log.
    options: LogOptions,
    settled: SettledMark,
    /// The number of searches for unused partitions that have found it since its last use.
    unused_searches: u32,
}

/// The reason why the task of the partitions stops waiting.
enum Cause {
    Stop,
    /// The image has changed, or a step is to be repeated.
    Change,
    /// Some partition may be missing although the image is the same.
    Unfinished,
}

/// The parts of the node that its partitions use.
#[derive(Debug)]
pub(super) struct PartitionsSpec {
    pub(super) node: NodeId,
    pub(super) contact: NodeContact,
    pub(super) data: Arc<DataDir>,
    pub(super) clock: Clock,
    pub(super) images: watch::Receiver<Arc<MetadataImage>>,
    /// The table that the router reads.
    pub(super) table: watch::Sender<PartitionTable>,
    pub(super) stopped: StoppedReplicas,
    pub(super) failures: Failures,
    pub(super) maintenance_pause: Duration,
    pub(super) network: PeerNetwork,
    /// The operator's settings about consumer groups.
    pub(super) groups: Config,
    pub(super) memory: StateMemory,
    pub(super) transactions: Transactions,
    pub(super) readers: TopicReaders,
    pub(super) tier: Option<highwater_tier::Tier>,
    pub(super) gate: DiskGate,
    /// The number of open partitions above which unused ones become dormant.
    pub(super) open_max: usize,
}

/// The partitions of this node, which follow the image.
#[derive(Debug)]
pub(super) struct Partitions {
    spec: PartitionsSpec,
    running: Mutex<BTreeMap<TopicPartition, Running>>,
    cold_reads: ColdReads,
    /// A permit for each log that is being opened, which takes a thread and several descriptors.
    log_openings: Semaphore,
    idle: Arc<IdlePartitions>,
    /// Set once the image is known to include everything that this node had ever received.
    is_current: watch::Sender<bool>,
    /// Set while the only node of a cluster opens its partitions, and so acknowledges nothing.
    is_starting_alone: watch::Sender<bool>,
    withdrawals: Withdrawals,
    bucket_waits: BucketWaits,
    dormancy: SharedImage<Dormancy>,
}

impl Partitions {
    pub(super) fn overdue_seals(&self) -> Arc<tokio::sync::Notify> {
        self.spec.readers.overdue_seals()
    }

    pub(super) fn memory(&self) -> StateMemory {
        self.spec.memory.clone()
    }

    pub(super) const fn tier(&self) -> Option<&highwater_tier::Tier> {
        self.spec.tier.as_ref()
    }

    pub(super) fn new(spec: PartitionsSpec) -> Self {
        let cold_reads = ColdReads::new(COLD_READS_MAX);
        let withdrawals = Withdrawals {
            data: Arc::clone(&spec.data),
            to_close: watch::Sender::default(),
            stopped: spec.stopped.clone(),
        };
        Self {
            spec,
            running: Mutex::default(),
            cold_reads,
            log_openings: Semaphore::new(CONCURRENT_MAX),
            idle: Arc::default(),
            is_current: watch::Sender::new(false),
            is_starting_alone: watch::Sender::new(false),
            withdrawals,
            bucket_waits: BucketWaits::new(),
            dormancy: SharedImage::default(),
        }
    }

    /// Returns the conditions of the node that are logged once and not for each partition.
    pub(super) fn conditions(&self, gate: DiskGate, probe: DiskProbe, peers: Peers) -> Conditions {
        let PartitionsSpec { data, clock, table, failures, .. } = &self.spec;
        Conditions::new(Signs {
            clock: clock.clone(),
            data: Arc::clone(data),
            gate,
            probe,
            partitions: table.subscribe(),
            peers,
            upkeep: failures.upkeep.clone(),
        })
    }

    /// Returns the task that wakes idle partitions for their maintenance. It never ends.
    pub(super) fn wake_idle(&self, gate: DiskGate) -> impl Future<Output = ()> + Send + use<> {
        Arc::clone(&self.idle).run(self.spec.images.clone(), gate, self.spec.maintenance_pause)
    }

    pub(super) const fn group_config(&self) -> Config {
        self.spec.groups
    }

    /// Notes that the image is current from now on.
    pub(super) fn confirm(&self) {
        self.is_current.send_replace(true);
    }

    /// Opens the partitions of the image at the start of the node. A damaged or missing log stops the start. A full disk
    /// does not, because only a running node can delete topics: [`Self::follow`] opens the partitions that did not fit.
    pub(super) async fn start(&self) -> Result<(), StartError> {
        let image = Arc::clone(&self.spec.images.borrow());
        self.is_starting_alone.send_replace(*self.is_current.borrow());
        self.postpone_opening(&image).await?;
        let mut failed = self.reconcile(&image).await;
        if failed.is_none() && self.bucket_waits.has_work() {
            let _is_too_slow = tokio::time::timeout(SEEDING_TIMEOUT, self.bucket_waits.until_idle()).await;
            failed = self.reconcile(&image).await;
        }
        self.is_starting_alone.send_replace(false);
        failed.filter(|error| !error.is_disk_full()).map_or(Ok(()), Err)
    }

    /// Follows the image until `stop`.
    pub(super) async fn follow(self: Arc<Self>, stop: impl Future<Output = ()>) {
        tokio::pin!(stop);
        let (mut images, mut is_current) = (self.spec.images.clone(), self.is_current.subscribe());
        let mut free_memory = FreeMemory::default();
        let mut to_close = self.withdrawals.to_close.subscribe();
        // The revision of the last current image that was carried out completely.
        let (mut reached, mut is_in_series) = (None, false);
        loop {
            if let Some(reached) = reached.filter(|_| is_in_series) {
                gather_changes(&mut images, reached).await;
            }
            let withdrawn = self.withdrawals.to_close.send_replace(Vec::new());
            if !withdrawn.is_empty() {
                reached = None;
            }
            stream::iter(withdrawn).for_each_concurrent(CONCURRENT_MAX, |id| self.close(id)).await;

            let was_current = *is_current.borrow_and_update();
            let image = Arc::clone(&images.borrow_and_update());
            let created = image.only_created_since(reached).map(|topics| desired_among(topics, &image, self.spec.node));
            is_in_series = created.as_ref().is_some_and(|created| created.len() > 1);
            let failed = match created {
                Some(created) => self.open_all(created).await,
                None => self.reconcile(&image).await,
            };
            let is_failed = failed.is_some();
            reached = image.revision().filter(|_| was_current && !is_failed);
            self.spec.failures.upkeep.note(OPENING, failed.map_or(Ok(()), Err));
            let mut next_cause = pin!(async {
                tokio::select! {
                    () = &mut stop => Cause::Stop,
                    changed = images.changed() => if changed.is_ok() { Cause::Change } else { Cause::Stop },
                    _confirmed = is_current.changed() => Cause::Change,
                    () = self.bucket_waits.ended.notified() => Cause::Unfinished,
                    _asked = to_close.wait_for(|ids| !ids.is_empty()).map(drop) => Cause::Change,
                    () = tokio::time::sleep(RETRY_PAUSE), if is_failed => Cause::Change,
                }
            });
            match self.tend_until(next_cause.as_mut(), &image, &mut free_memory).await {
                Cause::Stop => return,
                Cause::Change => {}
                Cause::Unfinished => reached = None,
            }
        }
    }

    /// Opens dormant partitions, closes unused ones and returns free memory, until the image has to be looked at again.
    async fn tend_until(
        &self,
        mut next_cause: Pin<&mut impl Future<Output = Cause>>,
        image: &MetadataImage,
        free_memory: &mut FreeMemory,
    ) -> Cause {
        let wanted = self.spec.table.borrow().wanted.clone();
        loop {
            if self.tend_dormant(image).await.is_some() {
                return Cause::Unfinished;
            }
            let due = free_memory.note(self.running().len(), self.spec.clock.instant());
            let next_step = self.next_dormancy_step();
            tokio::select! {
                biased;
                cause = &mut next_cause => return cause,
                () = wanted.until_added() => {}
                () = tokio::time::sleep(due.unwrap_or_default()), if due.is_some() => free_memory.give_back().await,
                () = tokio::time::sleep(next_step.unwrap_or_default()), if next_step.is_some() => {}
            }
        }
    }

    /// Closes all partitions, after they have finished accepted work.
    pub(super) async fn close_all(&self) {
        self.bucket_waits.stop(CLOSE_TIMEOUT).await;
        let all: Vec<TopicPartition> = self.running().keys().copied().collect();
        stream::iter(all).for_each_concurrent(CONCURRENT_MAX, |id| self.close(id)).await;
    }

    /// Deletes the partitions that the image no longer places here, opens the new ones, and gives the others their
    /// current settings. No partition that serves is closed for a setting. Returns the first error of opening, after
    /// all were tried.
    async fn reconcile(&self, image: &MetadataImage) -> Option<StartError> {
        // Before the logs are listed, because this work creates some.
        let (is_current, busy) = (*self.is_current.borrow(), self.bucket_waits.running());
        let logs = match self.logs().await {
            Ok(logs) => logs,
            Err(error) => return Some(error),
        };
        let mut to_open = desired_partitions(image, self.spec.node);
        let desired: BTreeSet<LogKey> = to_open.keys().map(|id| log_key(*id)).collect();
        let is_prepared =
            |partition: &DesiredPartition| replica_generation::is_prepared(&self.spec.data, partition, self.spec.node);
        let (mut gone, mut outdated) = (Vec::new(), Vec::new());
        for (id, running) in &mut *self.running() {
            match to_open.get(id) {
                None => gone.push(*id),
                Some(desired) if !is_prepared(desired) => outdated.push(*id),
                Some(desired) => {
                    self.set_options(*id, running, desired.log_options());
                    to_open.remove(id);
                }
            }
        }
        stream::iter(outdated).for_each_concurrent(CONCURRENT_MAX, |id| self.close(id)).await;
        // A partition that has moved away and back gets a new log, and with it another chance.
        self.spec
            .stopped
            .lock()
            .retain(|id| self.running().contains_key(id) || to_open.get(id).is_some_and(is_prepared));
        self.forget_moved_dormant(&to_open);
        to_open.retain(|id, _| !busy.contains(&log_key(*id)));
        if is_current {
            gone.retain(|id| self.bucket_waits.upload(log_key(*id), || self.last_records(image, *id)));
            stream::iter(gone).for_each_concurrent(CONCURRENT_MAX, |id| self.close(id)).await;
            let stored: BTreeSet<LogKey> = logs.iter().copied().chain(self.spec.data.keys_with_generations()).collect();
            let in_use: BTreeSet<LogKey> = self.running().keys().map(|id| log_key(*id)).chain(desired).collect();
            self.bucket_waits.keep_only(&in_use);
            let obsolete = stored.difference(&in_use).copied().filter(|key| !busy.contains(key));
            stream::iter(obsolete).for_each_concurrent(CONCURRENT_MAX, |key| self.delete_log(key)).await;
        } else {
            to_open.retain(|id, partition| logs.contains(&log_key(*id)) && is_prepared(partition));
        }
        // If the partition has other replicas, they have the lost data.
        let is_lost = |_: &TopicPartition, partition: &mut DesiredPartition| {
            let key = partition.key();
            partition.assignment.is_only_source(self.spec.node) && !logs.contains(&key) && self.has_voted(key)
        };
        let lost = (1..).zip(to_open.extract_if(.., is_lost)).last();
        let missing = lost.map(|(count, (_, lost))| StartError::LogMissing {
            count,
            of: lost.name(),
            folder: self.spec.data.log_path(lost.key()),
        });
        // That ends the start of a single node. A node of a cluster continues, and needs its other partitions.
        if missing.is_some() && *self.is_starting_alone.borrow() {
            return missing;
        }
        self.leave_dormant(&mut to_open);
        missing.or(self.open_all(to_open).await)
    }

    fn last_records(&self, image: &MetadataImage, id: TopicPartition) -> Option<LastRecords> {
        LastRecords::of(image, id, self.spec.table.borrow().open.get(&id)?.partition()?, &self.spec.clock)
    }

    fn set_options(&self, id: TopicPartition, running: &mut Running, options: LogOptions) {
        if running.options != options
            && let Some(open) = self.spec.table.borrow().open.get(&id)
        {
            open.replica().set_log_options(options.clone());
            running.options = options;
        }
    }

    /// Returns the logs of partitions in the data directory.
    async fn logs(&self) -> Result<BTreeSet<LogKey>, StartError> {
        let data = Arc::clone(&self.spec.data);
        let logs = on_disk(move || Ok(data.logs()?)).await?;
        Ok(logs.into_iter().filter(|key| *key != METADATA_LOG).collect())
    }

    fn has_voted(&self, key: LogKey) -> bool {
        self.spec.data.votes().get(key).is_some()
    }

    async fn close(&self, id: TopicPartition) {
        self.spec.table.send_modify(|table| drop(table.open.remove(&id)));
        let closing = self.running().remove(&id);
        if let Some(Running { task, .. }) = closing
            && let Err(still_running) = task.finish(CLOSE_TIMEOUT).await
        {
            tracing::error!(log = %log_key(id), %still_running, "a partition did not close");
        }
    }

    async fn delete_log(&self, key: LogKey) {
        let data = Arc::clone(&self.spec.data);
        match blocking(move || data.delete_log(key)).await {
            Ok(Ok(())) => tracing::info!(log = %key, "deleted the log of a partition that is no longer here"),
            // The next start deletes what is left.
            Ok(Err(error)) => tracing::error!(log = %key, %error, "a log was not deleted; the next start tries again"),
            Err(error) => tracing::error!(log = %key, %error, "a log was not deleted; the next start tries again"),
        }
    }

    fn running(&self) -> std::sync::MutexGuard<'_, BTreeMap<TopicPartition, Running>> {
        // Each change is a single step, so a panic elsewhere leaves the map intact.
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Waits while changes follow each other closely, until there are enough for a batch. Each batch of new partitions takes
/// several syncs, which would delay the next changes.
async fn gather_changes(images: &mut watch::Receiver<Arc<MetadataImage>>, reached: LogIndex) {
    let enough = Some(LogIndex::new(reached.get() + CONCURRENT_MAX as u64));
    while images.borrow_and_update().revision() < enough
        && matches!(tokio::time::timeout(SERIES_PAUSE, images.changed()).await, Ok(Ok(())))
    {}
}
