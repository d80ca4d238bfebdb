//! The encoding of the reports between nodes.
//!
//! Never: fails. A part that cannot be decoded is left out, as if the node had not reported it.

use std::collections::BTreeMap;

use bytes::Bytes;
use highwater_proto::internal::v1::{
    NodeDescription, OldestTransaction, PeerDescription, ReplicaDescription, ReplicasDescribed,
};
use highwater_storage::LogKey;
use highwater_types::open_transaction::OpenTransaction;
use highwater_types::{FeatureLevel, Holes, LogIndex, NodeId, Offset, OffsetRange, Term, TopicId, TopicPartition};

use super::{NodeReport, ReplicaReport};
use crate::partition::{log_key, partition_of};
use crate::raft::{Members, PeerProgress};
use crate::usage::Usage;

pub(crate) fn key(partition: TopicPartition) -> Bytes {
    Bytes::copy_from_slice(&log_key(partition).to_bytes())
}

pub(crate) fn partition(key: &[u8]) -> Option<TopicPartition> {
    Some(partition_of(LogKey::from_bytes(key.try_into().ok()?)))
}

pub(crate) fn topic_key(topic: TopicId) -> Bytes {
    Bytes::copy_from_slice(&topic.to_bytes())
}

pub(crate) fn topic(key: &[u8]) -> Option<TopicId> {
    Some(TopicId::from_bytes(key.try_into().ok()?))
}

pub(super) fn node(report: &NodeReport) -> NodeDescription {
    NodeDescription {
        version: report.version.clone(),
        feature_level: report.feature_level.get(),
        data_free_bytes: report.data_free_bytes,
        data_total_bytes: report.data_total_bytes,
        data_floor_bytes: report.data_floor_bytes,
        is_disk_full: report.is_disk_full,
        full_topics: report.full_topics.iter().copied().map(topic_key).collect(),
        leaders: report.leaders,
        cpu_seconds: report.usage.cpu_seconds,
        rss_bytes: report.usage.rss_bytes,
        rss_peak_bytes: report.usage.rss_peak_bytes,
        uptime_seconds: report.uptime_seconds,
        process: report.process.clone(),
        certificate_seconds_left: report.certificate_seconds_left,
        is_isolated: report.is_isolated,
        audit_failure: report.audit_failure.clone(),
        problems: report.problems.clone(),
        relays: report.relays.iter().map(|(node, relay)| (node.get(), relay.get())).collect(),
    }
}

pub(super) fn node_report(node: NodeId, described: NodeDescription, heard_ms: u64) -> NodeReport {
    NodeReport {
        node,
        version: described.version,
        feature_level: FeatureLevel::new(described.feature_level),
        data_free_bytes: described.data_free_bytes,
        data_total_bytes: described.data_total_bytes,
        data_floor_bytes: described.data_floor_bytes,
        is_disk_full: described.is_disk_full,
        full_topics: described.full_topics.iter().filter_map(|key| topic(key)).collect(),
        leaders: described.leaders,
        usage: Usage {
            cpu_seconds: described.cpu_seconds,
            rss_bytes: described.rss_bytes,
            rss_peak_bytes: described.rss_peak_bytes,
        },
        uptime_seconds: described.uptime_seconds,
        process: described.process,
        certificate_seconds_left: described.certificate_seconds_left,
        is_isolated: described.is_isolated,
        audit_failure: described.audit_failure,
        problems: described.problems,
        relays: described.relays.into_iter().map(|(node, relay)| (NodeId::new(node), NodeId::new(relay))).collect(),
        heard_ms,
    }
}

pub(super) fn replica_report(described: ReplicaDescription) -> Option<(TopicPartition, ReplicaReport)> {
    let nodes = |numbers: &[u64]| numbers.iter().copied().map(NodeId::new).collect();
    let offset = |records: u64| Offset::ZERO.saturating_add(records);
    let peer = |peer: PeerDescription| PeerProgress {
        node: NodeId::new(peer.node),
        is_voter: peer.is_voter,
        matched: peer.matched_index.map(LogIndex::new),
        waits_for_repair: peer.waits_for_repair,
        is_far_behind: peer.is_far_behind,
        heard_ms: peer.heard_ms,
    };
    let incoming = &described.incoming;
    let held = OffsetRange::new(offset(described.log_start), offset(described.high_watermark));
    let report = ReplicaReport {
        leader: (described.leader != 0).then(|| NodeId::new(described.leader)),
        term: Term::new(described.term),
        serves: described.serves,
        members: Members {
            voters: nodes(&described.voters),
            incoming: (!incoming.is_empty()).then(|| nodes(incoming)),
            learners: nodes(&described.learners),
        },
        last_index: Some(LogIndex::new(described.last_index)),
        log_start: offset(described.log_start),
        high_watermark: offset(described.high_watermark),
        log_end: offset(described.log_end),
        gaps: gaps(&described.gaps),
        records: described.records.unwrap_or_else(|| holes(&[], &described.gaps).records(held)),
        oldest_transaction: described.oldest_transaction.map(open_transaction),
        size_bytes: described.size_bytes,
        disk_bytes: described.disk_bytes,
        remote: crate::partition::RemotePart {
            offsets: OffsetRange::new(held.start, offset(described.uploaded_end).max(held.start)),
            bytes: described.remote_bytes,
            local_start: offset(described.local_start),
            waiting_records: described.waiting_records,
        },
        is_recovering: described.is_recovering,
        peers: described.peers.into_iter().map(peer).collect(),
    };
    Some((partition(&described.key)?, report))
}

fn open_transaction(oldest: OldestTransaction) -> OpenTransaction {
    OpenTransaction::new(oldest.transactional_id, Offset::ZERO.saturating_add(oldest.first_offset), oldest.open_ms)
}

/// Returns the transactions at which the readers of partitions wait, as their leaders report them.
pub fn open_transactions(described: &[(NodeId, ReplicasDescribed)]) -> BTreeMap<TopicPartition, OpenTransaction> {
    let leaders = described.iter().flat_map(|(_, node)| &node.replicas).filter(|replica| replica.serves);
    let open = |replica: &ReplicaDescription| {
        Some((partition(&replica.key)?, open_transaction(replica.oldest_transaction.clone()?)))
    };
    leaders.filter_map(open).collect()
}

/// Decodes the holes of a partition. An older node reports only its gaps.
pub(super) fn holes(numbers: &[u64], gap_ends: &[u64]) -> Holes {
    if numbers.is_empty() { gaps(gap_ends).into_iter().collect() } else { Holes::from_numbers(numbers) }
}

/// Decodes the start and the end of each gap.
pub(super) fn gaps(ends: &[u64]) -> Vec<OffsetRange> {
    let gap = |&[start, end]: &[u64; 2]| Some(OffsetRange::new(Offset::new(start)?, Offset::new(end)?));
    ends.as_chunks().0.iter().filter_map(gap).collect()
}
