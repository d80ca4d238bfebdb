//! The conclusions from the reports of several nodes about the replicas of one partition.

use std::collections::BTreeMap;

use highwater_metadata::MetadataImage;
use highwater_types::open_transaction::OpenTransaction;
use highwater_types::{LeaderEpoch, LogIndex, NodeId, Offset, OffsetRange, Term, TopicPartition};

use crate::partition::RemotePart;
use crate::raft::{Members, PeerProgress};

/// The report of a node about one of its replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaReport {
    /// The leader, as far as the replica knows.
    pub leader: Option<NodeId>,
    /// The term of that leader.
    pub term: Term,
    /// Set if the replica itself leads, and serves.
    pub serves: bool,
    /// The members of its Raft group.
    pub members: Members,
    /// The last entry of its log.
    pub last_index: Option<LogIndex>,
    /// The first offset that its log still holds.
    pub log_start: Offset,
    /// Its high watermark: the first offset that it does not know to be committed.
    pub high_watermark: Offset,
    /// The offset after its last record.
    pub log_end: Offset,
    /// The offsets that it skipped after power losses.
    pub gaps: Vec<OffsetRange>,
    /// The number of committed records that it holds.
    pub records: u64,
    /// The transaction at which its readers wait.
    pub oldest_transaction: Option<OpenTransaction>,
    /// Its size on disk.
    pub size_bytes: u64,
    /// The space that all its files took when they were last measured.
    pub disk_bytes: Option<u64>,
    /// Its part in the bucket.
    pub remote: RemotePart,
    /// Set while it is being rebuilt after damage.
    pub is_recovering: bool,
    /// The progress of the other replicas, if this one leads.
    pub peers: Vec<PeerProgress>,
}

#[derive(Clone, Debug, Default)]
pub struct Replicas(BTreeMap<TopicPartition, BTreeMap<NodeId, ReplicaReport>>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It leads the partition.
    Leader,
    /// It follows, and has a vote.
    Follower,
    /// It has no vote, and catches up.
    Learner,
}

/// The state of one replica, compared with the others of its partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaHealth {
    pub role: Option<Role>,
    /// `true` if it has a vote.
    pub is_voter: Option<bool>,
    /// `true` if it has all entries, or nearly all.
    pub is_in_sync: Option<bool>,
    /// The number of entries that it lacks.
    pub lag_entries: Option<u64>,
    /// The number of records that it lacks, including markers and aborted records, which are replicated too.
    pub lag_records: Option<u64>,
    /// Its size on disk.
    pub size_bytes: Option<u64>,
    /// `true` while it is being rebuilt after damage.
    pub is_recovering: Option<bool>,
}

impl Replicas {
    pub fn add(&mut self, node: NodeId, reports: impl IntoIterator<Item = (TopicPartition, ReplicaReport)>) {
        for (key, report) in reports {
            self.0.entry(key).or_default().insert(node, report);
        }
    }

    /// Returns whether a node reported that it leads and serves a partition.
    pub fn is_served(&self, key: TopicPartition) -> bool {
        self.led(key).is_some()
    }

    /// Returns the report of the node that leads a partition: of several that claim to, the one with the newest term.
    pub fn led(&self, key: TopicPartition) -> Option<(NodeId, &ReplicaReport)> {
        let reports = self.0.get(&key)?.iter();
        let leading = reports.filter(|(_, report)| report.serves).max_by_key(|(_, report)| report.term)?;
        Some((*leading.0, leading.1))
    }

    /// Returns the leader of a partition: the node that claims to lead it, or else the one that the newest report
    /// names.
    pub fn leader(&self, key: TopicPartition) -> Option<(NodeId, LeaderEpoch)> {
        if let Some((leader, report)) = self.led(key) {
            return Some((leader, report.term.into()));
        }
        let newest = self.0.get(&key)?.values().max_by_key(|report| report.term)?;
        Some((newest.leader?, newest.term.into()))
    }

    /// Returns the leader to show to clients. Without a majority no election takes place, so the last replicas go on naming a
    /// leader whose node is gone.
    pub fn shown_leader(&self, key: TopicPartition, image: &MetadataImage) -> Option<(NodeId, LeaderEpoch)> {
        self.leader(key).filter(|(leader, _)| self.is_served(key) || image.is_available(*leader))
    }

    /// Returns the report that is most up to date about a partition.
    pub fn best(&self, key: TopicPartition) -> Option<&ReplicaReport> {
        let furthest = || self.0.get(&key)?.values().max_by_key(|report| report.high_watermark);
        self.led(key).map(|(_, report)| report).or_else(furthest)
    }

    /// Returns the state of one replica.
    pub fn health(&self, key: TopicPartition, node: NodeId) -> ReplicaHealth {
        let own = self.0.get(&key).and_then(|reports| reports.get(&node));
        let mut health = ReplicaHealth {
            size_bytes: own.map(|report| report.size_bytes),
            is_recovering: own.map(|report| report.is_recovering),
            ..ReplicaHealth::default()
        };
        let Some((leader, report)) = self.led(key) else { return health };
        let is_voter = report.members.voters.contains(&node)
            || report.members.incoming.as_ref().is_some_and(|incoming| incoming.contains(&node));
        health.is_voter = Some(is_voter);
        if node == leader {
            health.role = Some(Role::Leader);
            health.is_in_sync = Some(true);
            (health.lag_entries, health.lag_records) = (Some(0), Some(0));
            return health;
        }
        if report.members.all().contains(&node) {
            health.role = Some(if is_voter { Role::Follower } else { Role::Learner });
        }
        health.lag_records = own.map(|own| OffsetRange::new(own.log_end, report.log_end).records(&report.gaps));
        let Some(progress) = report.peers.iter().find(|peer| peer.node == node) else {
            health.is_in_sync = Some(false);
            return health;
        };
        let following = progress.following(report.last_index);
        health.lag_entries = following.lag;
        health.is_in_sync = Some(following.is_in_sync());
        health
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use highwater_types::{PartitionId, TopicId};

    use super::*;

    const KEY: TopicPartition =
        TopicPartition { topic: TopicId::new(uuid::Uuid::nil()), partition: PartitionId::new(0) };

    fn node(number: u64) -> NodeId {
        NodeId::new(number)
    }

    fn report(leader: u64, term: u64, end: u64) -> ReplicaReport {
        ReplicaReport {
            leader: Some(node(leader)),
            term: Term::new(term),
            serves: false,
            members: Members { voters: BTreeSet::from([node(1), node(2), node(3)]), ..Members::default() },
            last_index: Some(LogIndex::new(end)),
            log_start: Offset::ZERO,
            high_watermark: Offset::ZERO.saturating_add(end),
            log_end: Offset::ZERO.saturating_add(end),
            size_bytes: 10,
            disk_bytes: None,
            remote: RemotePart::default(),
            is_recovering: false,
            gaps: Vec::new(),
            records: end,
            oldest_transaction: None,
            peers: Vec::new(),
        }
    }

    fn of_leader(end: u64, peers: &[(u64, u64, u64)]) -> ReplicaReport {
        let peers = peers.iter().map(|(number, matched, heard_ms)| PeerProgress {
            waits_for_repair: false,
            is_far_behind: false,
            node: node(*number),
            is_voter: true,
            matched: Some(LogIndex::new(*matched)),
            heard_ms: Some(*heard_ms),
        });
        ReplicaReport { serves: true, peers: peers.collect(), ..report(1, 5, end) }
    }

    #[test]
    fn the_newest_leader_speaks_for_the_partition() {
        let mut replicas = Replicas::default();
        assert_eq!(replicas.leader(KEY), None);
        replicas.add(node(2), [(KEY, report(2, 4, 7))]);
        assert_eq!(replicas.leader(KEY).map(|(leader, _)| leader), Some(node(2)), "by another report");
        assert!(!replicas.is_served(KEY));
        replicas.add(node(2), [(KEY, ReplicaReport { serves: true, ..report(2, 4, 7) })]);
        replicas.add(node(1), [(KEY, of_leader(900, &[]))]);
        assert_eq!(replicas.leader(KEY).map(|(leader, _)| leader), Some(node(1)), "the other was deposed");
        assert_eq!(replicas.best(KEY).unwrap().high_watermark.get(), 900);
    }

    #[test]
    fn a_replica_is_in_sync_while_it_is_heard_of_and_lacks_little() {
        let mut replicas = Replicas::default();
        replicas.add(node(1), [(KEY, of_leader(1_000, &[(2, 990, 50), (3, 990, 60_000)]))]);
        replicas.add(node(2), [(KEY, report(1, 5, 990))]);
        let two = replicas.health(KEY, node(2));
        assert_eq!((two.role, two.is_in_sync, two.lag_entries), (Some(Role::Follower), Some(true), Some(10)));
        assert_eq!((two.lag_records, two.size_bytes), (Some(10), Some(10)));
        let three = replicas.health(KEY, node(3));
        assert_eq!((three.is_in_sync, three.lag_records, three.size_bytes), (Some(false), None, None));
        let four = replicas.health(KEY, node(4));
        assert_eq!((four.role, four.is_voter, four.is_in_sync), (None, Some(false), Some(false)));
        let silent = Replicas::default().health(KEY, node(1));
        assert_eq!(silent, ReplicaHealth::default(), "nothing is known, and nothing is made up");
    }
}
