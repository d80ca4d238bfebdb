//! The replicas of this node, as it describes them to others.
//!
//! Never: contacts other nodes. Only the answer of a leader has the progress of its followers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use highwater_proto::internal::v1::{OldestTransaction, PeerDescription, ReplicaDescription, ReplicasDescribed};
use highwater_storage::Log;
use highwater_storage::log_key::LOG_KEY_BYTES;
use highwater_types::{LogIndex, NodeId, TopicPartition};
use tokio::sync::watch;

use crate::cluster_description::wire;
use crate::controller::METADATA_LOG;
use crate::pace::Pace;
use crate::partition::log_key;
use crate::planted::{self, Site};
use crate::raft::{Members, PeerProgress, Replica, ReplicaStatus};
use crate::router::{Dormant, Open, PartitionTable};

/// What the replicas of a node add up to.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    pub(crate) replicas: u32,
    pub(crate) leaders: u32,
    pub(crate) stored_bytes: u64,
}

#[derive(Clone, Debug)]
pub(crate) struct LocalReplicas {
    metadata: Replica,
    partitions: watch::Receiver<PartitionTable>,
    /// The last count that [`LocalReplicas::recent_counts`] has made.
    counted: Arc<Mutex<(Pace, Counts)>>,
}

impl LocalReplicas {
    pub(super) fn new(metadata: Replica, partitions: watch::Receiver<PartitionTable>) -> Self {
        Self { metadata, partitions, counted: Arc::default() }
    }

    /// Describes the replicas of this node with these keys; without keys, all of them.
    pub(crate) fn describe(&self, keys: &[bytes::Bytes]) -> ReplicasDescribed {
        let mut replicas = BTreeMap::new();
        let key = METADATA_LOG.to_bytes();
        if keys.is_empty() || keys.iter().any(|requested| **requested == key) {
            replicas.insert(key, describe(key, &self.metadata.status()));
        }
        let partitions = self.partitions.borrow();
        // Each new topic is asked for, so a request with keys must not visit the other partitions.
        let mut ids: Vec<TopicPartition> = keys.iter().filter_map(|key| wire::partition(key)).collect();
        if keys.is_empty() {
            ids.extend(partitions.open.keys().chain(partitions.dormant.keys()));
        }
        for id in ids {
            let key = log_key(id).to_bytes();
            let description = if let Some(open) = partitions.open.get(&id) {
                if !keys.is_empty() {
                    open.replica().note_wanted();
                }
                open.replica().scope().call(|| description_of(id, open))
            } else {
                partitions.dormant.get(&id).and_then(|it| it.summary.as_ref()).map(|it| it.description.clone())
            };
            replicas.extend(description.map(|description| (key, description)));
        }
        ReplicasDescribed { replicas: replicas.into_values().collect(), ..Default::default() }
    }

    /// Describes the replicas whose logs have not been open since the node started, as far as that is possible.
    pub(crate) fn describe_unopened(&self) -> Vec<ReplicaDescription> {
        let node = self.metadata.node().get();
        let describe = |(id, dormant): (&TopicPartition, &Dormant)| ReplicaDescription {
            key: bytes::Bytes::copy_from_slice(&log_key(*id).to_bytes()),
            leader: node,
            term: dormant.term.get(),
            is_leader: true,
            serves: true,
            voters: vec![node],
            size_bytes: dormant.size_bytes(),
            ..ReplicaDescription::default()
        };
        self.partitions.borrow().dormant.iter().filter(|(_, it)| it.summary.is_none()).map(describe).collect()
    }

    /// Returns the logs of the partitions with these keys; without keys, those of all.
    pub(crate) fn logs(&self, keys: &[bytes::Bytes]) -> Vec<Log> {
        let keys: BTreeSet<&[u8]> = keys.iter().map(|key| &key[..]).collect();
        let is_requested = |log: &&Log| keys.is_empty() || keys.contains(&log.key().to_bytes()[..]);
        self.partitions.borrow().open.values().map(Open::log).filter(is_requested).cloned().collect()
    }

    /// Returns the members of the metadata group, as this node knows them.
    pub(crate) fn metadata_members(&self) -> Members {
        self.metadata.members()
    }

    pub(crate) fn counts(&self) -> Counts {
        let partitions = self.partitions.borrow();
        let leads = partitions.open.values().filter(|open| open.replica().current_leadership().is_leader).count();
        let count = |number: usize| u32::try_from(number + partitions.dormant.len()).unwrap_or(u32::MAX);
        let dormant_bytes = partitions.dormant.values().map(Dormant::size_bytes);
        let stored_bytes = partitions.open.values().map(Open::size_bytes).chain(dormant_bytes).sum();
        Counts { replicas: count(partitions.open.len()), leaders: count(leads), stored_bytes }
    }

    /// Like [`LocalReplicas::counts`], for a periodic caller. With many partitions they are not visited each time.
    pub(super) fn recent_counts(&self) -> Counts {
        let table = self.partitions.borrow();
        let partitions = table.open.len() + table.dormant.len();
        drop(table);
        let (pace, counts) = &mut *self.counted.lock().unwrap_or_else(PoisonError::into_inner);
        let held = u32::try_from(partitions).unwrap_or(u32::MAX);
        if pace.is_due(partitions, counts.replicas.abs_diff(held) > held / 4) {
            *counts = self.counts();
        }
        Counts { replicas: held, leaders: counts.leaders.min(held), ..*counts }
    }
}

pub(super) fn description_of(id: TopicPartition, open: &Open) -> ReplicaDescription {
    with_records(describe(log_key(id).to_bytes(), &open.replica().status()), open)
}

fn describe(key: [u8; LOG_KEY_BYTES], status: &ReplicaStatus) -> ReplicaDescription {
    let nodes = |nodes: &BTreeSet<NodeId>| nodes.iter().map(|node| node.get()).collect();
    let end = |index: Option<LogIndex>| index.map_or(0, LogIndex::get);
    let led = status.leadership;
    ReplicaDescription {
        key: bytes::Bytes::copy_from_slice(&key),
        leader: led.leader.map_or(0, NodeId::get),
        term: led.term.get(),
        is_leader: led.is_leader,
        serves: led.serves_writes,
        voters: nodes(&status.members.voters),
        learners: nodes(&status.members.learners),
        incoming: status.members.incoming.as_ref().map(nodes).unwrap_or_default(),
        last_index: end(status.last_index),
        committed_index: end(status.committed_index),
        applied_index: end(status.applied_index),
        is_recovering: status.is_recovering,
        peers: status.peers.iter().map(|peer| describe_peer(status, peer)).collect(),
        ..ReplicaDescription::default()
    }
}

fn describe_peer(status: &ReplicaStatus, peer: &PeerProgress) -> PeerDescription {
    PeerDescription {
        node: peer.node.get(),
        is_voter: peer.is_voter,
        matched_index: peer.matched.map(LogIndex::get),
        lag: status.lag_of(peer),
        heard_ms: peer.heard_ms,
        waits_for_repair: peer.waits_for_repair,
        is_far_behind: peer.is_far_behind,
    }
}

fn with_records(description: ReplicaDescription, open: &Open) -> ReplicaDescription {
    planted::pass(Site::Description, open.replica().group());
    let size_bytes = open.size_bytes();
    let description = ReplicaDescription { disk_bytes: open.log().disk_bytes(), ..description };
    let Some(handle) = open.partition() else { return ReplicaDescription { size_bytes, ..description } };
    let (watermarks, remote) = (handle.watermarks(), handle.remote_part());
    ReplicaDescription {
        uploaded_end: remote.offsets.end.get(),
        local_start: remote.local_start.get(),
        remote_bytes: remote.bytes,
        waiting_records: remote.waiting_records,
        log_start: watermarks.log_start.get(),
        high_watermark: watermarks.committed.get(),
        log_end: watermarks.log_end.get(),
        gaps: handle.gaps().iter().flat_map(|gap| [gap.start.get(), gap.end.get()]).collect(),
        records: Some(handle.record_count()),
        oldest_transaction: handle.oldest_transaction().map(|open| OldestTransaction {
            transactional_id: open.transactional_id.unwrap_or_default(),
            first_offset: open.first_offset.get(),
            open_ms: open.open_ms,
        }),
        compacted_below: handle.compacted_below().get(),
        size_bytes,
        ..description
    }
}
