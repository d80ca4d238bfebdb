//! The description of the cluster: the reports of all nodes about themselves and their replicas, collected by the node
//! that needs them.
//!
//! Owns: the report of this node, the requests for those of the other nodes, and (in `replicas`) the conclusions from
//! several reports about one partition.
//!
//! Never: makes up a missing answer: it stays missing. Never waits long for a node: that it does not answer is a
//! result, too.

mod consumers;
mod counts;
mod departure;
mod group_counts;
mod known_counts;
mod lag_reports;
mod lagging;
mod leaders;
mod queues;
mod replicas;
mod stopped;
mod survey;
pub(crate) mod wire;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{self, StreamExt};
use highwater_metadata::{Assignment, MetadataImage};
use highwater_proto::internal::v1::control_request::Kind as Ask;
use highwater_proto::internal::v1::control_response::Kind as Answer;
use highwater_proto::internal::v1::{
    ControlRequest, DescribeReplicas, ReplicaDescription, ReplicasDescribed, ReportedProblem,
};
use highwater_types::{FeatureLevel, NodeId, TopicId, TopicPartition};
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

use self::departure::Departure;
use self::known_counts::LastAnswers;
use self::queues::MemoryQueues;
use crate::clock::Clock;
use crate::controller::METADATA_LOG;
use crate::controller::health::{MoveAges, Moves, NodeProblem};
use crate::node::LocalReplicas;
use crate::peer::{Contact, Peers};
use crate::raft::Members;
use crate::router::Router;
use crate::runtime::blocking;
use crate::usage::{self, Usage, UsageError};
use highwater_net::Tls;

pub use consumers::OtherReaders;
pub use counts::PartitionCounts;
pub use group_counts::GroupCounts;
pub use lagging::LaggingReplicas;
pub use leaders::Leaders;
pub use queues::WatchedQueue;
pub use replicas::{ReplicaHealth, ReplicaReport, Replicas, Role};
pub use survey::{Surveyed, is_upgrading, survey_of};
pub use wire::open_transactions;

/// The age in milliseconds from which health reports an open transaction, and the queues that wait for it.
pub const TRANSACTION_OVERDUE_MS: u64 = 10_000;

/// The time in which a node has to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// The part of that time for which it waits for its disk.
const DISK_TIMEOUT: Duration = Duration::from_millis(700);
/// The maximum number of concurrent requests.
const REQUESTS_MAX: usize = 16;
/// The age from which a relayed link is reported. A node that has just started may be reached through another one first.
pub const RELAY_AGE_MIN: Duration = Duration::from_secs(2);

/// Describes the cluster from the reports of its nodes. Cheap to clone; clones share state.
#[derive(Clone)]
pub struct ClusterDescription {
    router: Router,
    local: LocalReplicas,
    peers: Peers,
    clock: Clock,
    tls: Tls,
    started_at: Instant,
    moves: Moves,
    departure: Departure,
    audit_failure: Arc<Mutex<Option<String>>>,
    problems: watch::Sender<Vec<ReportedProblem>>,
    memory_queues: MemoryQueues,
    baseline: survey::SharedBaseline,
    remote_leaders: leaders::RemoteLeaders,
    known_lags: lagging::KnownLags,
    known_counts: LastAnswers<known_counts::Known>,
    known_groups: LastAnswers<group_counts::KnownGroups>,
    /// Has one permit, so that a disk that hangs holds only one thread.
    disk_turn: Arc<Semaphore>,
}

/// The report of a node about itself.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeReport {
    pub node: NodeId,
    pub version: String,
    /// The highest feature level that it supports.
    pub feature_level: FeatureLevel,
    /// The free space of the filesystem that its data is on, in bytes.
    pub data_free_bytes: u64,
    /// The size of the filesystem that its data is on, in bytes.
    pub data_total_bytes: u64,
    /// The free space below which it refuses records, unless it runs an earlier release.
    pub data_floor_bytes: Option<u64>,
    /// Set while it refuses records because its disk is too full.
    pub is_disk_full: bool,
    /// The topics whose share of its disk is used up.
    pub full_topics: Vec<TopicId>,
    /// The number of partitions that it leads.
    pub leaders: u32,
    /// The resources that its process has used.
    pub usage: Usage,
    /// Time since it started, in seconds.
    pub uptime_seconds: f64,
    /// The name of its process.
    pub process: String,
    /// The time until its certificate expires, in seconds, if it has one.
    pub certificate_seconds_left: Option<i64>,
    /// Set while it has no contact with a majority, and refuses clients.
    pub is_isolated: bool,
    /// The nodes that it reaches only through another one, each with the first relay.
    pub relays: BTreeMap<NodeId, NodeId>,
    /// The reason why it could not store its latest audit event.
    pub audit_failure: Option<String>,
    /// The problems that it has found by itself.
    pub problems: Vec<ReportedProblem>,
    /// The time since the reporting node last received anything from it, in milliseconds.
    pub heard_ms: u64,
}

impl std::fmt::Debug for ClusterDescription {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ClusterDescription").field("node", &self.router.node()).finish_non_exhaustive()
    }
}

impl ClusterDescription {
    pub(crate) fn new(router: Router, local: LocalReplicas, peers: Peers, clock: Clock, tls: Tls) -> Self {
        let started_at = clock.instant();
        let (moves, departure) = (Moves::default(), Departure::default());
        let (audit_failure, problems) = (Arc::default(), watch::Sender::default());
        let (memory_queues, disk_turn) = (MemoryQueues::default(), Arc::new(Semaphore::new(1)));
        Self {
            router,
            local,
            peers,
            clock,
            tls,
            started_at,
            moves,
            departure,
            audit_failure,
            problems,
            memory_queues,
            baseline: Arc::default(),
            remote_leaders: leaders::RemoteLeaders::default(),
            known_lags: lagging::KnownLags::default(),
            known_counts: LastAnswers::default(),
            known_groups: LastAnswers::default(),
            disk_turn,
        }
    }

    /// Notes since when partitions have been moving, until `stop`.
    pub(crate) fn follow_moves(
        &self,
        images: watch::Receiver<Arc<MetadataImage>>,
        stop: impl Future<Output = ()> + Send + 'static,
    ) -> impl Future<Output = ()> + Send + 'static {
        let following = self.moves.clone().follow(images, self.clock.clone());
        async move {
            tokio::select! {
                () = stop => {}
                () = following => {}
            }
        }
    }

    /// Returns how long each moving partition has been at its current step.
    pub fn move_ages(&self) -> MoveAges {
        self.moves.ages(self.clock.instant())
    }

    /// Returns the time since this node has started.
    pub fn uptime(&self) -> Duration {
        self.clock.instant().duration_since(self.started_at)
    }

    pub fn own(&self) -> Result<NodeReport, UsageError> {
        let gate = self.router.disk_gate();
        Ok(NodeReport {
            node: self.router.node(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            feature_level: FeatureLevel::NEWEST,
            data_free_bytes: gate.free_bytes(),
            data_total_bytes: gate.total_bytes(),
            data_floor_bytes: Some(gate.floor_bytes()),
            is_disk_full: gate.check().is_err(),
            full_topics: gate.full_topics().iter().copied().collect(),
            leaders: self.local.counts().leaders,
            usage: Usage::read()?,
            uptime_seconds: self.uptime().as_secs_f64(),
            process: usage::process_name(&self.clock).to_owned(),
            certificate_seconds_left: self.tls.seconds_left(self.clock.real().now.as_ms() / 1_000),
            is_isolated: self.peers.contact() == Contact::Isolated,
            relays: self.peers.relays(RELAY_AGE_MIN),
            audit_failure: self.audit_failure().clone(),
            problems: [self.stopped_replicas(), self.problems.borrow().clone()].concat(),
            heard_ms: 0,
        })
    }

    /// Replaces the problems of one kind that this node reports.
    pub(crate) fn set_problems(&self, NodeProblem { kind, .. }: &NodeProblem, texts: Vec<String>) {
        self.problems.send_modify(|problems| {
            problems.retain(|problem| problem.kind != *kind);
            problems.extend(texts.into_iter().map(|text| ReportedProblem {
                kind: (*kind).to_owned(),
                text,
                ..Default::default()
            }));
        });
    }

    /// Replaces the reports about queues in this node's memory that are full.
    pub fn set_full_queues(&self, texts: Vec<String>) {
        self.set_problems(&NodeProblem::MEMORY_QUEUE_FULL, texts);
    }

    /// Notes why this node could not store an audit event, or that it could. Returns the previous failure.
    pub fn set_audit_failure(&self, failure: Option<String>) -> Option<String> {
        std::mem::replace(&mut self.audit_failure(), failure)
    }

    fn audit_failure(&self) -> MutexGuard<'_, Option<String>> {
        self.audit_failure.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes that this node stops.
    pub(crate) fn note_stop(&self) {
        self.departure.begin();
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.departure.has_begun()
    }

    /// Tells the other nodes that this one may stop soon, until [`ClusterDescription::withdraw_stop`] or for some seconds.
    pub fn announce_stop(&self) {
        self.departure.announce(self.clock.instant());
    }

    /// Tells the other nodes that this one stays.
    pub fn withdraw_stop(&self) {
        self.departure.withdraw();
    }

    /// Returns the members of the metadata group, as this node knows them.
    pub fn metadata_members(&self) -> Members {
        self.local.metadata_members()
    }

    /// Runs work that may wait for the disk. Returns `None` if it is late, because the node must not seem silent.
    async fn ask_disk<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        let in_turn = async {
            let turn = Arc::clone(&self.disk_turn).acquire_owned().await.ok()?;
            blocking(move || (work(), turn)).await.ok().map(|(result, _)| result)
        };
        tokio::time::timeout(DISK_TIMEOUT, in_turn).await.ok()?
    }

    /// Answers the request of another node.
    pub(crate) async fn answer(&self, request: &DescribeReplicas) -> ReplicasDescribed {
        self.router.wake_unknown(request.keys.iter().filter_map(|key| wire::partition(key))).await;
        if request.with_disk_use {
            let (logs, now) = (self.local.logs(&request.keys), self.clock.now());
            self.ask_disk(move || logs.into_iter().for_each(|log| log.measure_disk(now))).await;
        }
        let queue_findings = if request.with_queue_findings { self.queue_findings().await } else { Vec::new() };
        let coordinator_offsets =
            if request.with_lowest_offsets { self.coordinator_offsets(&request.keys).await } else { Vec::new() };
        // These come first, so that a replica that is opened meanwhile is not missing.
        let mut replicas = if request.with_unopened { self.local.describe_unopened() } else { Vec::new() };
        if !request.only_node {
            replicas.extend(self.local.describe(&request.keys).replicas);
        }
        if request.with_holes {
            self.add_holes(&mut replicas);
        }
        // The report of the node visits all its partitions. A question about a few of them, or for counts, has no use for it.
        let is_for_counts = request.with_led_partitions || request.with_led_groups || request.with_read_topics;
        let node = if request.keys.is_empty() && !is_for_counts { self.own().ok() } else { None };
        let is_leaving = self.departure.is_near(self.clock.instant());
        let mut led_partitions = Vec::new();
        let mut led_digests = Vec::new();
        if request.with_led_partitions {
            led_partitions = self.led_partitions(request.with_holes);
            led_digests = known_counts::keep_changed(&mut led_partitions, &request.known_digests);
        }
        ReplicasDescribed {
            replicas,
            node: node.as_ref().map(wire::node),
            is_leaving,
            queue_findings,
            coordinator_offsets,
            led_partitions,
            led_digests,
            ..self.describe_groups(request)
        }
    }

    /// Returns the reports of all nodes about themselves, except those that do not answer.
    pub fn nodes(&self) -> BoxFuture<'_, Result<BTreeMap<NodeId, NodeReport>, UsageError>> {
        Box::pin(async move {
            let own = self.own()?;
            let mut reports = BTreeMap::from([(own.node, own)]);
            let request = DescribeReplicas { only_node: true, ..Default::default() };
            for (node, answer) in self.ask(self.others(), &request).await {
                if let Some(described) = answer.node {
                    reports.insert(node, wire::node_report(node, described, self.heard_ms(node)));
                }
            }
            Ok(reports)
        })
    }

    /// Returns the reports about these partitions, or about all, from the nodes that hold them.
    pub fn replicas(&self, keys: Option<Vec<TopicPartition>>) -> BoxFuture<'_, Replicas> {
        self.replicas_with(keys, DescribeReplicas::default())
    }

    /// Returns the same, after the nodes have measured what these replicas take on their disks.
    pub fn measured_replicas(&self, keys: Option<Vec<TopicPartition>>) -> BoxFuture<'_, Replicas> {
        self.replicas_with(keys, DescribeReplicas { with_disk_use: true, ..Default::default() })
    }

    fn replicas_with(&self, keys: Option<Vec<TopicPartition>>, parts: DescribeReplicas) -> BoxFuture<'_, Replicas> {
        Box::pin(async move {
            let mut replicas = Replicas::default();
            if keys.as_ref().is_some_and(Vec::is_empty) {
                return replicas;
            }
            for (node, described) in self.described_with(keys, parts).await {
                replicas.add(node, described.replicas.into_iter().filter_map(wire::replica_report));
            }
            replicas
        })
    }

    /// Returns the same reports as the nodes sent them, except those of nodes that do not answer.
    pub fn described(&self, keys: Option<Vec<TopicPartition>>) -> BoxFuture<'_, Vec<(NodeId, ReplicasDescribed)>> {
        self.described_with(keys, DescribeReplicas::default())
    }

    /// Returns the same, with the optional parts of a report that `parts` requests.
    pub fn described_with(
        &self,
        keys: Option<Vec<TopicPartition>>,
        parts: DescribeReplicas,
    ) -> BoxFuture<'_, Vec<(NodeId, ReplicasDescribed)>> {
        Box::pin(async move {
            let others = keys.as_deref().map_or_else(|| self.others(), |keys| self.other_holders(keys));
            let keys = keys.map(|keys| keys.into_iter().map(wire::key).collect());
            let request = DescribeReplicas { keys: keys.unwrap_or_default(), ..parts };
            let mut answers = self.ask(others, &request).await;
            answers.push((self.router.node(), self.answer(&request).await));
            answers
        })
    }

    /// Returns the report of a node about its replica of the metadata.
    pub async fn metadata_replica(&self, node: NodeId) -> Option<ReplicaDescription> {
        let request = DescribeReplicas { keys: vec![METADATA_LOG.to_bytes().to_vec().into()], ..Default::default() };
        self.ask_one(node, request).await?.replicas.pop()
    }

    /// Returns whether a node is this one, or connected to it.
    pub fn is_reachable(&self, node: NodeId) -> bool {
        node == self.router.node() || self.peers.is_connected(node)
    }

    /// Returns the other nodes that this node is connected to. Waiting for unreachable ones would be useless.
    fn others(&self) -> BTreeSet<NodeId> {
        self.router.other_nodes().into_iter().filter(|node| self.peers.is_connected(*node)).collect()
    }

    /// Returns those of the [others](Self::others) that hold a replica of one of these partitions.
    fn other_holders(&self, keys: &[TopicPartition]) -> BTreeSet<NodeId> {
        let image = self.router.image();
        let held = keys.iter().filter_map(|key| image.assignment(*key));
        let holders: BTreeSet<NodeId> = held.flat_map(Assignment::holders).collect();
        self.others().intersection(&holders).copied().collect()
    }

    async fn ask(&self, nodes: BTreeSet<NodeId>, request: &DescribeReplicas) -> Vec<(NodeId, ReplicasDescribed)> {
        of_each(nodes, |node| async move { Some((node, self.ask_one(node, request.clone()).await?)) }).await
    }

    async fn ask_one(&self, node: NodeId, request: DescribeReplicas) -> Option<ReplicasDescribed> {
        let request = ControlRequest { kind: Some(Ask::DescribeReplicas(request)) };
        let answer = tokio::time::timeout(ANSWER_TIMEOUT, self.peers.ask(node, request)).await;
        match answer.ok()?.ok()?.kind? {
            Answer::ReplicasDescribed(described) => Some(described),
            _ => None,
        }
    }

    fn heard_ms(&self, node: NodeId) -> u64 {
        let heard = self.peers.heard(node).unwrap_or_default();
        u64::try_from(heard.as_millis()).unwrap_or(u64::MAX)
    }
}

/// Asks some nodes, a limited number at a time, and returns the answers that have come.
async fn of_each<T, F: Future<Output = Option<T>>>(nodes: BTreeSet<NodeId>, ask: impl FnMut(NodeId) -> F) -> Vec<T> {
    let answers = stream::iter(nodes).map(ask).buffer_unordered(REQUESTS_MAX);
    answers.filter_map(std::future::ready).collect().await
}
