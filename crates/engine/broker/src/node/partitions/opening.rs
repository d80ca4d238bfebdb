//! Opens partitions: their logs, their Raft groups and their tasks.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::BoxStream;
use futures_util::{StreamExt, stream};
use highwater_metadata::Topic;
use highwater_storage::Log;
use highwater_types::{EntryId, NodeId, TopicPartition};

use super::{CONCURRENT_MAX, Partitions, Running, SettledMark};
use crate::coordinator::{Coordinator, CoordinatorSpec};
use crate::node::desired_partitions::{Bootstrap, DesiredPartition};
use crate::node::error::{GroupName, StartError};
use crate::node::partition_lifecycle::{FallbackBootstrap, OpenGroup, PartitionLifecycle};
use crate::node::{open_log, replica_generation};
use crate::partition::{Partition, PartitionSpec, ProducerLimits, log_key};
use crate::raft::{ReplicaError, seed};
use crate::restore::Seeding;
use crate::router::Open;
use crate::runtime::{PanicScope, blocking};
use crate::shutdown::Shutdown;

/// The time without a leader after which another replica than the first bootstraps a Raft group without members.
const FALLBACK_BOOTSTRAP_AFTER: Duration = Duration::from_millis(1_500);

/// The time that a partition waits for a leader before it is shown to clients. After that, the clients wait.
const LEADER_TIMEOUT: Duration = Duration::from_secs(2);

/// The interval at which the progress of a long start is logged.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// The number of partitions that the only node of a cluster starts concurrently. Most of them wait for their elections,
/// and must not keep the next logs from sharing a sync.
const STARTING_MAX: usize = 4 * CONCURRENT_MAX;

impl Partitions {
    /// Opens partitions, several of them concurrently. Returns the first error after all were tried, but that of a
    /// full disk only if there is no other.
    pub(super) async fn open_all(&self, mut desired: BTreeMap<TopicPartition, DesiredPartition>) -> Option<StartError> {
        let ids: Vec<TopicPartition> = desired.keys().copied().collect();
        desired.retain(|id, _| !self.spec.stopped.lock().contains(id));
        let (total, mut opening) = (desired.len(), self.open_each(desired));
        let (mut first_failure, mut done, mut logged_at) = (None, 0, self.spec.clock.instant());
        while let Some(opened) = opening.next().await {
            done += 1;
            if let Err(error) = opened
                && first_failure.as_ref().is_none_or(|first| StartError::is_disk_full(first) && !error.is_disk_full())
            {
                first_failure = Some(error);
            }
            if self.spec.clock.instant().duration_since(logged_at) >= PROGRESS_INTERVAL {
                logged_at = self.spec.clock.instant();
                tracing::info!(done, total, "opening partitions");
            }
        }
        // Those that have failed are no longer promised to their next request.
        self.forget_dormant(&ids);
        first_failure
    }

    fn open_each(&self, desired: BTreeMap<TopicPartition, DesiredPartition>) -> BoxStream<'_, Result<(), StartError>> {
        let batches = stream::iter(desired.into_values()).chunks(CONCURRENT_MAX);
        let with_logs = batches.then(|some| self.create_logs(some)).flat_map(stream::iter);
        let open = |(partition, log)| self.open(partition, log);
        let concurrent = if *self.is_starting_alone.borrow() { STARTING_MAX } else { CONCURRENT_MAX };
        with_logs.map(open).buffer_unordered(concurrent).boxed()
    }

    /// Creates the logs of the new partitions that have no other replica, with their first entries and with shared syncs.
    /// Returns all partitions, and these with their logs.
    async fn create_logs(&self, partitions: Vec<DesiredPartition>) -> Vec<(DesiredPartition, Option<Log>)> {
        let new = partitions.iter().filter(|partition| partition.begins_alone() && !self.has_voted(partition.key()));
        let new: Vec<_> = new.map(|partition| (partition.key(), partition.log_options())).collect();
        let mut logs = BTreeMap::new();
        if !new.is_empty() {
            let (data, first, now) =
                (Arc::clone(&self.spec.data), seed::first_entry(&[self.spec.node]), self.spec.clock.now());
            match blocking(move || data.has_room_for_new_logs().then(|| data.create_logs(new, &first, now))).await {
                Ok(Some(Ok(created))) => logs.extend(created.into_iter().map(|log| (log.key(), log))),
                // The disk may have room for some of them, and each of the others reports its own error.
                failed => tracing::debug!(?failed, "new logs are created one by one"),
            }
        }
        let with_log = |partition: DesiredPartition| {
            let log = logs.remove(&partition.key());
            (partition, log)
        };
        partitions.into_iter().map(with_log).collect()
    }

    /// Opens a partition. The start of its Raft group is the first to read sealed segments. If it finds damage, the log
    /// is set aside, and the partition is filled again by its other replicas, if they have a copy. A restored partition is
    /// left for a later call while its log is begun.
    async fn open(&self, desired: DesiredPartition, created: Option<Log>) -> Result<(), StartError> {
        let (name, key, is_alone) = (desired.name(), desired.key(), desired.is_alone());
        replica_generation::prepare(&self.spec.data, &desired, self.spec.node).await?;
        if let Some(origin) = desired.topic.origin.clone() {
            let (data, tier, node) = (Arc::clone(&self.spec.data), self.tier().cloned(), self.spec.node);
            let seeding = Seeding { data, tier, origin, key, node, floor_bytes: self.spec.gate.floor_bytes() };
            if !self.bucket_waits.seed(
                seeding,
                name.clone(),
                self.spec.failures.upkeep.clone(),
                self.withdrawals.clone(),
            ) {
                return Ok(());
            }
        }
        match self.open_or_stop(desired.clone(), created).await {
            Err(error) if !is_alone && self.spec.data.is_marked_damaged(key) => {
                tracing::error!(partition = %name, error = &error as &dyn Error, "its log is damaged; opening it again");
                self.open_or_stop(desired, None).await
            }
            opened => opened,
        }
    }

    /// Makes one attempt. If the logic of the partition fails at what is stored, it stays closed, and the node goes on.
    async fn open_or_stop(&self, desired: DesiredPartition, created: Option<Log>) -> Result<(), StartError> {
        let id = desired.id;
        let name = desired.name();
        let scope = PanicScope::default();
        let opened = scope.run(self.try_open(desired, created)).await;
        if let Some(reason) = scope.failure() {
            self.withdrawals.stop(id, &name, reason);
            return Ok(());
        }
        opened.unwrap_or(Ok(()))
    }

    async fn try_open(&self, desired: DesiredPartition, created: Option<Log>) -> Result<(), StartError> {
        let began = self.spec.clock.instant();
        let (id, name, options, is_alone) = (desired.id, desired.name(), desired.log_options(), desired.is_alone());
        let log = match created {
            Some(log) => log,
            None => {
                let _permit = self.log_openings.acquire().await;
                let only_source = Some(self.spec.node).filter(|node| desired.assignment.is_only_source(*node));
                open_log(&self.spec.data, desired.key(), options.clone(), name.clone(), !is_alone, only_source).await?
            }
        };
        let (is_coordinator, opened_at) = (desired.is_coordinator(), log.state().last);
        let (first_voters, fallback) = match desired.bootstrap {
            Bootstrap::Now(voters) => (voters, None),
            Bootstrap::Fallback(voters) => {
                (Vec::new(), Some(FallbackBootstrap { voters, after: FALLBACK_BOOTSTRAP_AFTER }))
            }
            Bootstrap::Wait => (Vec::new(), None),
        };
        let running = Running { task: Shutdown::new(), options, settled: SettledMark::default(), unused_searches: 0 };
        let opened = match is_coordinator {
            true => self.open_coordinator(&name, id, log.clone(), first_voters).await.map(|coordinator| {
                let open = Open::Coordinator(coordinator.handle());
                self.start_task(coordinator, (log, opened_at), &name, id, fallback, &running);
                open
            }),
            false => self.open_partition(&name, &desired.topic, id, log.clone(), first_voters).await.map(|partition| {
                let open = Open::Partition(partition.handle());
                self.start_task(partition, (log, opened_at), &name, id, fallback, &running);
                open
            }),
        };
        let open = opened.map_err(|cause| StartError::Group { of: name.clone(), cause: Box::new(cause) })?;
        if is_alone {
            // A partition that does not serve by then is shown anyway: clients receive a retryable error.
            let _served = tokio::time::timeout(LEADER_TIMEOUT, open.replica().wait_until_serving()).await;
        }
        self.running().insert(id, running);
        self.spec.table.send_modify(|table| {
            if let Some(dormant) = table.dormant.remove(&id)
                && is_alone
                && let Some(handle) = open.partition()
            {
                handle.note_led_since(dormant.led_since);
            }
            table.open.insert(id, open);
        });
        let took_ms = self.spec.clock.instant().duration_since(began).as_millis();
        tracing::debug!(partition = %name, log = %log_key(id), took_ms, "opened");
        Ok(())
    }

    async fn open_partition(
        &self,
        name: &GroupName,
        topic: &Topic,
        id: TopicPartition,
        log: Log,
        first_voters: Vec<NodeId>,
    ) -> Result<Partition, ReplicaError> {
        let tier = self.tier().map(|tier| tier.with_home(Some(topic.home())));
        Partition::open(PartitionSpec {
            name: name.to_string(),
            topic: topic.name.as_str().into(),
            key: log_key(id),
            log,
            votes: Arc::clone(self.spec.data.votes()),
            node: self.spec.node,
            first_voters,
            clock: self.spec.clock.clone(),
            producers: ProducerLimits::default(),
            cold_reads: self.cold_reads.clone().with_tier(tier),
            readers: self.spec.readers.clone(),
            memory: self.spec.memory.account(topic.holder()),
            network: self.spec.network.clone(),
        })
        .await
    }

    async fn open_coordinator(
        &self,
        name: &GroupName,
        id: TopicPartition,
        log: Log,
        first_voters: Vec<NodeId>,
    ) -> Result<Coordinator, ReplicaError> {
        Coordinator::open(CoordinatorSpec {
            name: name.to_string(),
            key: log_key(id),
            log,
            votes: Arc::clone(self.spec.data.votes()),
            node: self.spec.node,
            first_voters,
            network: self.spec.network.clone(),
            clock: self.spec.clock.clone(),
            images: self.spec.images.clone(),
            config: self.spec.groups,
            calls: self.spec.transactions.clone(),
            shortage: self.spec.memory.shortage().clone(),
        })
        .await
    }

    /// Starts the task that owns a partition until it is closed.
    fn start_task(
        &self,
        partition: impl OpenGroup,
        (log, opened_at): (Log, Option<EntryId>),
        name: &GroupName,
        id: TopicPartition,
        fallback: Option<FallbackBootstrap>,
        Running { task, settled, .. }: &Running,
    ) {
        let lifecycle = PartitionLifecycle {
            withdrawals: self.withdrawals.clone(),
            partition,
            log,
            opened_at,
            place: self.idle.place(),
            settled: settled.clone(),
            is_postponed: self.is_starting_alone.subscribe(),
            id,
            name: name.clone(),
            images: self.spec.images.clone(),
            contact: self.spec.contact.clone(),
            failures: self.spec.failures.clone(),
            pause: self.spec.maintenance_pause,
            clock: self.spec.clock.clone(),
            fallback,
        };
        self.spec.failures.spawn_vital(task, "partition", lifecycle.run(task.requested()));
    }
}
