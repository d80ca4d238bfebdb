//! The tasks that run in the background as long as the node does.

use std::sync::Arc;
use std::time::Duration;

use highwater_proto::internal::v1::NodeHeartbeat;
use highwater_storage::JournalOptions;
use highwater_types::FeatureLevel;
use tokio::sync::mpsc;

use super::disk_shares::DiskShares;
use super::local_replicas::Counts;
use super::metadata::Metadata;
use super::partition_lifecycle::{maintain_metadata, share_checkpoints};
use super::supervise::NodeFailure;
use super::{Node, address_book, compaction, disk_watch, journal, membership};
use crate::clock::Clock;
use crate::controller::HeartbeatSource;
use crate::partition::{ConsumerQuery, lift_overdue_seals};

impl Node {
    /// Starts the tasks that have to run before anything is opened that may have to elect a leader.
    pub(super) fn start_election_tasks(&self, clock: &Clock) {
        let timers = self.network.clone().run_timers(clock.clone(), self.tasks.requested());
        self.failures.spawn_vital(&self.tasks, "pulse", timers);
        let (options, images) = (self.local.options().clone(), self.metadata.image.clone());
        let starts = self.freshness.clone().run(options, images, self.tasks.requested());
        self.failures.spawn_vital(&self.tasks, "starts", starts);
    }

    /// Starts all other tasks.
    pub(super) fn start_tasks(
        &self,
        clock: &Clock,
        maintenance_pause: Duration,
        queries: mpsc::Receiver<ConsumerQuery>,
    ) {
        let (tasks, failures, node) = (&self.tasks, &self.failures, self.identity.node);
        let (images, controller) = (&self.metadata.image, &self.metadata.controller);
        let gate = self.router.disk_gate();
        failures.spawn_vital(tasks, "partitions", Arc::clone(&self.partitions).follow(tasks.requested()));
        failures.spawn_vital(tasks, "place in the cluster", self.join_cluster(clock.clone()));
        failures.spawn_background(tasks, "idle partitions", self.partitions.wake_idle(gate.clone()));
        let (options, peers, stop) = (self.local.options().clone(), self.peers.clone(), tasks.requested());
        let addresses = address_book::keep(node, options, images.clone(), peers, failures.clone(), stop);
        failures.spawn_vital(tasks, "address book", addresses);
        let membership =
            membership::watch(node, images.clone(), self.peers.clone(), failures.clone(), tasks.requested());
        failures.spawn_vital(tasks, "membership", membership);
        let contact =
            self.contact.clone().watch(self.router.clone(), self.replicas.clone(), Arc::clone(&self.metadata));
        failures.spawn_background(tasks, "contact", contact);
        failures.spawn_vital(tasks, "moves", self.cluster_description.follow_moves(images.clone(), tasks.requested()));
        let shares = DiskShares { router: self.router.clone(), description: self.cluster_description.clone() };
        let disk_watch = disk_watch::run(Arc::clone(&self.data), shares, failures.upkeep.clone(), tasks.requested());
        failures.spawn_vital(tasks, "disk watch", disk_watch);
        let reports = super::disk_reports::run(self.router.clone(), self.peers.clone());
        failures.spawn_background(tasks, "disk reports", reports);
        let conditions = self.partitions.conditions(gate.clone(), self.freshness.disk_probe(), self.peers.clone());
        let conditions = conditions.watch(self.cluster_description.clone(), tasks.requested());
        failures.spawn_vital(tasks, "conditions", conditions);
        let Metadata { replica, log, .. } = &*self.metadata;
        let options = JournalOptions::new(clock.unique_id().as_u64_pair().1);
        let journal = journal::run(Arc::clone(&self.data), images.clone(), options, maintenance_pause);
        failures.spawn_background(tasks, "journal", journal);
        let flusher = Arc::clone(self.data.flusher());
        let shared = share_checkpoints(self.router.clone(), self.network.clone(), flusher, maintenance_pause);
        failures.spawn_background(tasks, "checkpoints", shared);
        failures.spawn_background(tasks, "eviction", self.partitions.memory().evict(self.router.clone()));
        let (replica, log, stop) = (replica.clone(), log.clone(), tasks.requested());
        let metadata = maintain_metadata(replica, log, clock.clone(), failures.clone(), maintenance_pause, stop);
        failures.spawn_vital(tasks, "metadata", metadata);
        let compaction = compaction::run(
            self.router.clone(),
            self.contact.clone(),
            self.cluster_description.clone(),
            failures.clone(),
            maintenance_pause,
        );
        failures.spawn_background(tasks, "compaction", compaction);
        let consumers = self.cluster_description.clone().answer_consumer_queries(queries);
        failures.spawn_background(tasks, "slowest consumers", consumers);
        let seals = lift_overdue_seals(self.partitions.overdue_seals(), self.router.clone(), controller.clone());
        failures.spawn_background(tasks, "seals", seals);
        let offload = super::offload::run(
            self.router.clone(),
            self.contact.clone(),
            self.partitions.tier().cloned(),
            failures.clone(),
            maintenance_pause,
            self.last_uploads.records.clone(),
            self.last_uploads.reports.uploaded_until(),
        );
        failures.spawn_background(tasks, "tiered storage", offload);

        self.start_archive(clock, maintenance_pause);
        let orphans = self.transactions.clone().abort_orphans(maintenance_pause);
        failures.spawn_background(tasks, "transactions", orphans);
        self.start_controller_tasks(clock);
    }

    fn start_controller_tasks(&self, clock: &Clock) {
        let Self { tasks, failures, .. } = self;
        let controller = &self.metadata.controller;
        let announcements = self.cluster_description.clone().announce_leaders(self.network.clone());
        failures.spawn_background(tasks, "new leaders", announcements);
        let lags = self.cluster_description.clone().report_lags(self.network.clone());
        failures.spawn_background(tasks, "lag reports", lags);
        let heartbeats = controller.clone().send_heartbeats(self.heartbeat(clock.clone()), tasks.requested());
        failures.spawn_vital(tasks, "heartbeats", heartbeats);
        let plans = controller.clone().reconcile(self.cluster_description.clone(), tasks.requested());
        failures.spawn_vital(tasks, "controller", plans);
        failures.spawn_vital(tasks, "reassignment", Arc::clone(&self.reassignment).run(tasks.requested()));
    }

    /// Returns a task that takes the node's place among the others, and then runs until the node stops.
    fn join_cluster(&self, clock: Clock) -> impl Future<Output = ()> + Send + 'static {
        let metadata = Arc::clone(&self.metadata);
        let local = Arc::clone(&self.local);
        let partitions = Arc::clone(&self.partitions);
        let failures = self.failures.clone();
        let is_ready = self.contact.is_ready.clone();
        let stop = self.tasks.requested();
        let identity = self.identity;
        async move {
            tokio::pin!(stop);
            if !*is_ready.borrow() {
                let join = async {
                    metadata.join_cluster(&local, identity).await?;
                    address_book::until_moved(local.options(), metadata.image.clone(), &clock).await
                };
                tokio::select! {
                    () = &mut stop => return,
                    joined = join => match joined {
                        Ok(()) => {
                            // The only voter of a cluster needs no other node for that.
                            clock.confirm();
                            partitions.confirm();
                            is_ready.send_replace(true);
                            tracing::info!(node = %identity.node, "the cluster knows this node, and its metadata is current");
                        }
                        Err(error) => {
                            failures.report(NodeFailure::Refused { reason: error.to_string() });
                            return stop.await;
                        }
                    },
                }
            }
            tokio::select! {
                () = &mut stop => {}
                kept = metadata.keep_registered(&local, identity) => {
                    if let Err(error) = kept {
                        tracing::warn!(%error, "the cluster does not accept the addresses of this node");
                    }
                    stop.await;
                }
            }
        }
    }

    /// Returns a function that creates the content of this node's heartbeats.
    fn heartbeat(&self, clock: Clock) -> HeartbeatSource {
        let (identity, gate, replicas) = (self.identity, self.router.disk_gate().clone(), self.replicas.clone());
        Arc::new(move || {
            let Counts { replicas, leaders, stored_bytes } = replicas.recent_counts();
            NodeHeartbeat {
                node: identity.node.get(),
                uuid: bytes::Bytes::copy_from_slice(&identity.uuid.to_bytes()),
                free_bytes: gate.free_bytes(),
                total_bytes: gate.total_bytes(),
                is_disk_full: gate.check().is_err(),
                replicas,
                leaders,
                version: env!("CARGO_PKG_VERSION").to_owned(),
                feature_level: FeatureLevel::NEWEST.get(),
                clock_ms: clock.machine().as_ms(),
                stored_bytes: Some(stored_bytes),
                floor_bytes: gate.floor_bytes(),
            }
        })
    }
}
