//! Three replicas of one Raft group over an in-memory network.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use highwater_storage::{EntryKind, Log, LogOptions, RetentionPolicy};
use highwater_types::{NodeId, Offset};
use tokio::time::timeout;

use super::replica::{Seen, address, connect};
use super::rig::{KEY, Rig, batch, hand_over};
use crate::peer::{MemoryNetwork, Peers};
use crate::raft::raft_groups::RaftGroups;
use crate::raft::{PeerNetwork, Replica, ReplicaSpec};

pub(super) const TIMEOUT: Duration = Duration::from_secs(30);
const CATCH_UP_BYTES_PER_SECOND: u64 = 1_000_000;

/// A node with one replica.
pub(super) struct Member {
    pub(super) address: String,
    pub(super) node: NodeId,
    pub(super) rig: Rig,
    pub(super) log: Log,
    pub(super) seen: Seen,
    pub(super) peers: Peers,
    pub(super) groups: RaftGroups,
    pub(super) replica: Replica,
}

pub(super) struct Cluster {
    pub(super) network: MemoryNetwork,
    pub(super) members: Vec<Member>,
}

async fn member(network: &MemoryNetwork, number: u64) -> Member {
    let mut rig = Rig::new();
    rig.options = LogOptions { segment_bytes_max: 4_096, ..LogOptions::default() };
    member_on(rig, network, number).await
}

/// Starts a node on an existing disk.
async fn member_on(rig: Rig, network: &MemoryNetwork, number: u64) -> Member {
    let node = NodeId::new(number);
    let (address, peers) = (address(number), connect(network, number, rig.clock.clone()));
    let (log, _) = crate::raft::open_log(&rig.data, KEY, &rig.options, "test", true, &|| false).unwrap();
    let seen = Seen::default();
    let spec = rig.spec(log.clone(), seen.clone());
    let network = PeerNetwork::new(peers.clone()).with_catch_up_rate(CATCH_UP_BYTES_PER_SECOND);
    tokio::spawn(network.clone().run_timers(rig.clock.clone(), std::future::pending()));
    let groups = network.groups().clone();
    let replica = Replica::open(ReplicaSpec { node, network, ..spec }).await.unwrap();
    Member { address, node, rig, log, seen, peers, groups, replica }
}

impl Cluster {
    pub(super) async fn start() -> Self {
        Self::start_with_spare(0).await
    }

    /// Starts three members, and `spare` nodes that can become members.
    pub(super) async fn start_with_spare(spare: u64) -> Self {
        let cluster = Self::without_members(3 + spare).await;
        let voters: Vec<_> = (1..=3).map(NodeId::new).collect();
        cluster.members[0].replica.initialize(&voters).await.unwrap();
        cluster
    }

    /// Starts nodes whose Raft group has not begun.
    pub(super) async fn without_members(nodes: u64) -> Self {
        let network = MemoryNetwork::new(crate::clock::Clock::system());
        let mut cluster = Self { network, members: Vec::new() };
        for number in 1..=nodes {
            let member = member(&cluster.network, number).await;
            cluster.members.push(member);
        }
        cluster.introduce();
        cluster
    }

    fn introduce(&self) {
        let addresses: BTreeMap<_, _> = self.members.iter().map(|m| (m.node, m.address.clone())).collect();
        self.members.iter().for_each(|member| member.peers.set_addresses(addresses.clone()));
    }

    pub(super) fn member(&self, node: NodeId) -> &Member {
        self.members.iter().find(|member| member.node == node).unwrap()
    }

    /// Stops a node, which the other nodes then cannot reach. Returns its disk as a crash or an orderly shutdown leaves
    /// it.
    pub(super) async fn stop(&mut self, node: NodeId, is_crash: bool) -> Rig {
        let index = self.members.iter().position(|member| member.node == node).unwrap();
        let Member { address, rig, log, peers, replica, .. } = self.members.remove(index);
        self.network.vanish(&address);
        if is_crash {
            replica.stop_abruptly().await
        } else {
            replica.shutdown().await
        }
        peers.shutdown().await;
        drop((log, replica));
        if is_crash { rig.crash() } else { rig.restart() }
    }

    pub(super) async fn restart(&mut self, rig: Rig, node: NodeId) {
        let member = member_on(rig, &self.network, node.get()).await;
        self.members.push(member);
        self.introduce();
    }

    /// Waits for a member that leads and serves, and is not among `except`.
    pub(super) async fn leader(&self, except: &[NodeId]) -> &Member {
        let search = async {
            loop {
                let serves = |member: &&Member| member.replica.leadership().borrow().serves_writes;
                let found = self.members.iter().filter(|member| !except.contains(&member.node)).find(serves);
                match found {
                    Some(member) => return member,
                    None => tokio::time::sleep(Duration::from_millis(5)).await,
                }
            }
        };
        timeout(TIMEOUT, search).await.expect("a leader in time")
    }

    pub(super) async fn until_committed(&self, offset: u64, nodes: impl IntoIterator<Item = NodeId>) {
        for node in nodes {
            let member = self.members.iter().find(|member| member.node == node).unwrap();
            let mut committed = member.replica.committed();
            let reached = timeout(TIMEOUT, committed.wait_for(|at| at.get() >= offset)).await;
            reached.unwrap_or_else(|_| panic!("node {node} is at {:?}", member.replica)).unwrap();
        }
    }

    pub(super) fn nodes(&self) -> Vec<NodeId> {
        self.members.iter().map(|member| member.node).collect()
    }

    pub(super) async fn shutdown(self) {
        for member in &self.members {
            member.replica.shutdown().await;
            member.peers.shutdown().await;
        }
    }
}

pub(super) async fn write(leader: &Member, batches: usize) -> u64 {
    let mut end = 0;
    for _ in 0..batches {
        let ack = leader.replica.propose(EntryKind::Data, batch(2, 250, None)).await.unwrap();
        end = ack.base_offset.get() + 2;
    }
    end
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_replicas_elect_and_replicate() {
    let cluster = Cluster::start().await;
    let leader = cluster.leader(&[]).await;
    let end = write(leader, 20).await;
    assert_eq!(end, 40);
    cluster.until_committed(end, cluster.nodes()).await;
    let expected = leader.seen.entries();
    assert_eq!(expected.len(), 20);
    assert!(cluster.members.iter().all(|member| member.seen.entries() == expected), "the same entries everywhere");
    for member in &cluster.members {
        for other in cluster.nodes().into_iter().filter(|node| *node != member.node) {
            assert!(member.peers.heard(other).is_some_and(|ago| ago < Duration::from_secs(5)), "{other}");
        }
    }
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cut_leader_is_replaced_and_catches_up() {
    let cluster = Cluster::start().await;
    let old = cluster.leader(&[]).await;
    let end = write(old, 5).await;
    for other in cluster.members.iter().filter(|member| member.node != old.node) {
        cluster.network.cut(&old.address, &other.address);
    }
    let new = cluster.leader(&[old.node]).await;
    assert_ne!(new.node, old.node);
    let end = end.max(write(new, 5).await);
    assert_eq!(end, 20, "nothing acknowledged was lost, and nothing was counted twice");
    cluster.network.heal_all();
    cluster.until_committed(end, [old.node]).await;
    assert_eq!(old.seen.entries(), new.seen.entries());
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_that_is_far_behind_starts_from_a_snapshot() {
    let cluster = Cluster::start().await;
    let leader = cluster.leader(&[]).await;
    let behind = cluster.members.iter().find(|member| member.node != leader.node).unwrap();
    let others: Vec<_> = cluster.nodes().into_iter().filter(|node| *node != behind.node).collect();
    cluster.network.vanish(&behind.address);
    for other in &others {
        cluster.network.cut(&behind.address, &address(other.get()));
    }
    let leader = cluster.leader(&[behind.node]).await;
    let end = write(leader, 60).await;
    cluster.until_committed(end, others).await;
    leader.replica.maintain().await.unwrap();
    let policy = RetentionPolicy { age_ms_max: None, bytes_max: Some(8_192) };
    let committed = *leader.replica.committed().borrow();
    let boundary = leader.log.retention_boundary(&policy, leader.rig.clock.now(), committed).unwrap();
    assert!(boundary.next_offset > Offset::ZERO);
    timeout(TIMEOUT, leader.replica.trim(boundary.clone())).await.expect("a peer that is away blocks no trim").unwrap();

    cluster.network.listen(&behind.address, Arc::new(behind.peers.clone()));
    cluster.network.heal_all();
    cluster.until_committed(end, [behind.node]).await;
    assert!(behind.log.state().log_start >= boundary.next_offset, "it begins where the leader's log does");
    assert_eq!(behind.seen.entries(), leader.seen.entries(), "what the snapshot brought is in its state");
    let leader = cluster.leader(&[]).await;
    let end = write(leader, 3).await;
    cluster.until_committed(end, cluster.nodes()).await;
    cluster.shutdown().await;
}

/// To the leader, a frozen peer looks like a slow one: no call fails by itself.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hanging_peer_blocks_no_trim() {
    let cluster = Cluster::start().await;
    let leader = cluster.leader(&[]).await;
    let hanging = cluster.members.iter().find(|member| member.node != leader.node).unwrap();
    write(leader, 5).await;
    for other in cluster.members.iter().filter(|member| member.node != hanging.node) {
        cluster.network.cut(&hanging.address, &other.address);
    }
    let end = write(leader, 60).await;
    leader.replica.maintain().await.unwrap();
    let policy = RetentionPolicy { age_ms_max: None, bytes_max: Some(8_192) };
    let committed = *leader.replica.committed().borrow();
    let boundary = leader.log.retention_boundary(&policy, leader.rig.clock.now(), committed).unwrap();
    timeout(Duration::from_secs(8), leader.replica.trim(boundary)).await.expect("noticed by its silence").unwrap();
    cluster.network.heal_all();
    cluster.until_committed(end, [hanging.node]).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_is_handed_over_between_nodes() {
    let cluster = Cluster::start().await;
    let old = cluster.leader(&[]).await;
    let end = write(old, 5).await;
    cluster.until_committed(end, cluster.nodes()).await;
    let to = cluster.members.iter().find(|member| member.node != old.node).unwrap();
    hand_over(&old.replica, to.node).await;
    let serves = |leadership: &crate::raft::Leadership| leadership.serves_writes;
    timeout(TIMEOUT, to.replica.leadership().wait_for(serves)).await.unwrap().unwrap();
    assert_eq!(write(to, 1).await, end + 2);
    cluster.shutdown().await;
}

/// A search that asks the other replica about every probe sends 8 entries of 600 bytes in each of 7 round trips.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_leader_sends_a_voter_little_that_it_has() {
    const ENTRIES: u64 = 2_000;
    const SENT_BYTES_MAX: u64 = 15_000;
    for lacking in [0, 3] {
        let mut cluster = Cluster::start().await;
        let leader = cluster.leader(&[]).await;
        let entry = batch(2, 250, None);
        let writes = stream::iter(0..ENTRIES).map(|_| leader.replica.propose(EntryKind::Data, entry.clone()));
        writes.buffered(500).for_each(async |ack| assert!(ack.is_ok(), "{ack:?}")).await;
        cluster.until_committed(2 * ENTRIES, cluster.nodes()).await;
        let old = leader.node;
        let behind = cluster.nodes().into_iter().find(|node| *node != old).unwrap();
        let rig = cluster.stop(behind, false).await;
        let end = write(cluster.member(old), lacking).await;
        cluster.until_committed(end, cluster.nodes()).await;
        cluster.stop(old, true).await;
        let sent_bytes =
            |cluster: &Cluster| cluster.members.iter().map(|member| member.peers.sent().bytes).sum::<u64>();
        let before = sent_bytes(&cluster);

        cluster.restart(rig, behind).await;
        let end = write(cluster.leader(&[]).await, 1).await;
        let sent = sent_bytes(&cluster) - before;
        assert!(sent < SENT_BYTES_MAX, "{sent} bytes to a replica that lacks {lacking} entries");
        cluster.until_committed(end, cluster.nodes()).await;
        assert_eq!(cluster.members[0].seen.entries(), cluster.members[1].seen.entries());
        cluster.shutdown().await;
    }
}
