//! Uploads what waits for the bucket when a node stops, so that a restore after an orderly stop lacks nothing.
//!
//! An upload has to be committed, and each stop may be the one that ends a majority. So the node asks the others to upload
//! what they lead, too, and stays until they have. It asks again after a failure or an election, and until its own replicas
//! know that their records are uploaded.
//!
//! Never: delays a stop by more than `bucket.stop_timeout` in all.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use highwater_metadata::TopicSettings;
use highwater_proto::internal::v1::control_request::Kind as Ask;
use highwater_proto::internal::v1::control_response::Kind as Answer;
use highwater_proto::internal::v1::{ControlRequest, UploadNow, Uploaded};
use highwater_types::{NodeId, Offset, Term, TopicPartition};
use tokio::time::{sleep, timeout};

use super::NodeOptions;
use super::contact::{NodeContact, connected_others};
use super::freshness::Freshness;
use super::upload_reports::UploadReports;
use crate::clock::Clock;
use crate::majority::is_majority;
use crate::partition::PartitionHandle;
use crate::peer::{Contact, Peers};
use crate::raft::Replica;
use crate::restore::Urgency;
use crate::router::Router;

/// The time after which a node answers that it is not done. It is shorter than the timeout of a request between nodes.
const ANSWER_WITHIN: Duration = Duration::from_secs(8);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub(super) struct LastUploads {
    /// Asks for the records of partitions.
    pub(super) records: Urgency,
    /// Asks for the metadata, the groups and the ends of partitions.
    pub(super) state: Urgency,
    pub(super) reports: UploadReports,
    router: Router,
    peers: Peers,
    /// The replica of the metadata group.
    metadata: Replica,
    freshness: Freshness,
    /// The nodes that have asked for uploads, and so have made their own, each with the start that ended in this way.
    stopped: Arc<Mutex<BTreeMap<NodeId, Option<u64>>>>,
    time_left: Arc<Mutex<Duration>>,
    clock: Clock,
}

impl LastUploads {
    pub(super) fn new(
        router: &Router,
        peers: &Peers,
        metadata: &Replica,
        freshness: &Freshness,
        contact: &NodeContact,
        options: &NodeOptions,
    ) -> Self {
        let limit = options.tier.as_ref().map_or(Duration::ZERO, |tier| tier.bucket().options().stop_timeout);
        Self {
            records: Urgency::default(),
            state: Urgency::default(),
            reports: UploadReports::new(router.clone(), peers.clone(), contact.clone(), options.clock.clone()),
            router: router.clone(),
            peers: peers.clone(),
            metadata: metadata.clone(),
            freshness: freshness.clone(),
            stopped: Arc::default(),
            time_left: Arc::new(Mutex::new(limit)),
            clock: options.clock.clone(),
        }
    }

    /// Has all nodes upload what waits now.
    pub(super) async fn everywhere(&self) {
        let limit = std::mem::take(&mut *self.time_left.lock().unwrap_or_else(PoisonError::into_inner));
        if limit.is_zero() {
            return;
        }
        let began = self.clock.instant();
        let ends = self.ends_for_upload();
        let mut reason = "the uploads take longer than bucket.stop_timeout".to_owned();
        let attempts = async {
            loop {
                // Before the attempt, which may fail only because the other nodes leave meanwhile.
                let is_last = self.peers.contact() != Contact::Majority;
                let Err(failure) = self.attempt(&ends).await else { return true };
                reason = failure;
                if is_last {
                    return false;
                }
                sleep(RETRY_PAUSE).await;
            }
        };
        let is_complete = timeout(limit, attempts).await.unwrap_or(false);
        let obstacle = || self.lost_partition().or_else(|| self.open_transaction(began.elapsed()));
        let failure = if is_complete { obstacle() } else { Some(reason) };
        if let Some(reason) = failure {
            tracing::warn!(
                reason,
                "the bucket may lack the newest changes until the cluster runs again; the disks have them"
            );
        }
        *self.time_left.lock().unwrap_or_else(PoisonError::into_inner) = limit.saturating_sub(began.elapsed());
    }

    /// Answers another node that stops.
    pub(super) async fn answer(&self, from: NodeId) -> Uploaded {
        let start = self.freshness.last_start_of(from);
        self.stopped.lock().unwrap_or_else(PoisonError::into_inner).insert(from, start);
        let result = timeout(ANSWER_WITHIN, self.here()).await.ok();
        Uploaded { is_over: result.is_some(), failure: result.and_then(Result::err).unwrap_or_default() }
    }

    /// Names a partition that nobody could upload, because most of its nodes have ended without an orderly stop.
    fn lost_partition(&self) -> Option<String> {
        let stopped = self.stopped.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let has_uploaded = |node: NodeId| {
            let has_stopped = stopped.get(&node) == Some(&self.freshness.last_start_of(node));
            node == self.router.node() || self.peers.is_connected(node) || has_stopped
        };
        for (id, topic, assignment) in self.router.image().partitions() {
            let is_stored = topic.is_internal() || topic.settings.uses_bucket();
            if is_stored && !is_majority(&assignment.replicas, has_uploaded) {
                return Some(format!("most nodes of partition {} of topic '{}' are down", id.partition, topic.name));
            }
        }
        None
    }

    /// Names a partition whose uploads end at a transaction that has been open for at least this time.
    fn open_transaction(&self, age: Duration) -> Option<String> {
        for (_, handle) in self.partitions_with(TopicSettings::is_uploaded) {
            let Some(open) = handle.oldest_transaction() else { continue };
            if u128::from(open.open_ms) >= age.as_millis() {
                return Some(format!(
                    "{} has an open transaction at offset {}",
                    handle.replica().group(),
                    open.first_offset
                ));
            }
        }
        None
    }

    /// Returns the offsets below which the records of this node's replicas belong in the bucket.
    fn ends_for_upload(&self) -> Vec<(TopicPartition, Offset)> {
        let partitions = self.partitions_with(TopicSettings::uploads_history);
        partitions.into_iter().map(|(id, handle)| (id, handle.end_for_upload())).collect()
    }

    /// Fails if records below `ends` still wait afterwards.
    async fn attempt(&self, ends: &[(TopicPartition, Offset)]) -> Result<(), String> {
        self.ask_each_node().await?;
        // The positions that the nodes have read for the first request may be stored now that the records are.
        self.ask_each_node().await?;
        for (id, end) in ends {
            let Some(handle) = self.router.open_partition(*id) else { continue };
            if handle.remote_part().offsets.end < *end {
                return Err(format!("{} has records that are not uploaded", handle.replica().group()));
            }
        }
        Ok(())
    }

    async fn ask_each_node(&self) -> Result<(), String> {
        let others = connected_others(&self.router, &self.peers).into_iter().map(|node| there(&self.peers, node));
        let (own, others) = tokio::join!(self.here(), join_all(others));
        own?;
        others.into_iter().collect()
    }

    /// Uploads what this node leads. That counts only if no leader has changed, because nobody uploads between two leaders.
    async fn here(&self) -> Result<(), String> {
        let before = self.terms();
        self.reports.refresh().await;
        let (records, state) = tokio::join!(self.records.ask(), self.state.ask());
        records?;
        state?;
        if before? != self.terms()? {
            return Err("a leader has changed during the uploads".to_owned());
        }
        Ok(())
    }

    /// Returns the terms of the Raft groups whose leaders upload, or fails while one of them elects its leader.
    fn terms(&self) -> Result<Vec<Term>, String> {
        let partitions = self.partitions_with(TopicSettings::uses_bucket);
        let coordinators = self.router.open_coordinators();
        let mut replicas = vec![&self.metadata];
        replicas.extend(partitions.iter().map(|(_, handle)| handle.replica()));
        replicas.extend(coordinators.iter().map(|(_, handle)| handle.replica()));
        if let Some(electing) = replicas.iter().find(|replica| self.is_electing(replica)) {
            return Err(format!("{} has no leader", electing.group()));
        }
        Ok(replicas.iter().map(|replica| replica.current_leadership().term).collect())
    }

    /// Returns whether a Raft group lacks a leader that can upload, although it has the voters to elect one.
    fn is_electing(&self, replica: &Replica) -> bool {
        let led = replica.current_leadership();
        let has_leader = if led.is_leader {
            led.serves_writes && replica.is_in_touch()
        } else {
            led.leader.is_some_and(|leader| self.peers.is_connected(leader))
        };
        if has_leader {
            return false;
        }
        let voters = replica.members().voters;
        let is_reached = |node: NodeId| node == replica.node() || self.peers.is_connected(node);
        voters.contains(&replica.node()) && is_majority(&voters, is_reached)
    }

    fn partitions_with(&self, is_wanted: impl Fn(&TopicSettings) -> bool) -> Vec<(TopicPartition, PartitionHandle)> {
        let image = self.router.image();
        self.router.open_partitions_where(|id, _| image.topic_by_id(id.topic).is_some_and(|it| is_wanted(&it.settings)))
    }
}

async fn there(peers: &Peers, node: NodeId) -> Result<(), String> {
    loop {
        let answer = peers.ask(node, ControlRequest { kind: Some(Ask::UploadNow(UploadNow {})) }).await;
        match answer.ok().and_then(|answer| answer.kind) {
            Some(Answer::Uploaded(Uploaded { is_over: false, .. })) => {}
            Some(Answer::Uploaded(Uploaded { failure, .. })) if !failure.is_empty() => {
                return Err(format!("node {node}: {failure}"));
            }
            // A node that has stopped has made its own uploads, and an older version keeps to the interval.
            _ => return Ok(()),
        }
    }
}
