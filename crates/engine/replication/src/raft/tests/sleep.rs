//! An idle Raft group sleeps, and whatever needs it wakes it.

use std::time::Duration;

use highwater_types::{FeatureLevel, NodeId};
use tokio::time::timeout;

use super::cluster::{Cluster, Member, TIMEOUT, write};

impl Member {
    fn is_checked(&self) -> bool {
        let mut is_checked = false;
        self.groups.for_each_timed(|_, _| is_checked = true);
        is_checked
    }
}

impl Cluster {
    /// Returns a cluster that sleeps after one write, and its leader.
    async fn asleep() -> (Self, NodeId) {
        let cluster = Self::start().await;
        write(cluster.leader(&[]).await, 1).await;
        cluster.until_asleep().await;
        let leader = cluster.leader(&[]).await.node;
        (cluster, leader)
    }

    async fn until_asleep(&self) {
        self.members.iter().for_each(|member| member.peers.cluster_level().set(FeatureLevel::AUTOPILOT));
        let is_asleep = async {
            while self.members.iter().any(Member::is_checked) {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        timeout(TIMEOUT * 2, is_asleep).await.expect("no replica is checked any more");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_wakes_a_group_and_it_sleeps_again() {
    let (cluster, _) = Cluster::asleep().await;
    let end = write(cluster.leader(&[]).await, 1).await;
    cluster.until_committed(end, cluster.nodes()).await;
    assert!(cluster.members.iter().any(Member::is_checked));
    cluster.until_asleep().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sleeping_leader_that_is_cut_off_is_replaced_and_steps_down() {
    let (cluster, old) = Cluster::asleep().await;
    let old = cluster.member(old);
    for other in cluster.members.iter().filter(|member| member.node != old.node) {
        cluster.network.cut(&old.address, &other.address);
    }
    let end = write(cluster.leader(&[old.node]).await, 1).await;
    cluster.network.heal_all();
    cluster.until_committed(end, [old.node]).await;
    cluster.until_asleep().await;
    let leaders = cluster.members.iter().filter(|member| member.replica.leadership().borrow().is_leader);
    assert_eq!(leaders.count(), 1);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_closes_its_replica_is_replaced_although_its_node_runs() {
    let (cluster, old) = Cluster::asleep().await;
    cluster.member(old).replica.stop_abruptly().await;
    assert_eq!(write(cluster.leader(&[old]).await, 1).await, 4);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_sleeps_without_a_node_that_is_down_which_catches_up_when_it_returns() {
    let (mut cluster, leader) = Cluster::asleep().await;
    let follower = cluster.nodes().into_iter().find(|node| *node != leader).unwrap();
    let disk = cluster.stop(follower, true).await;
    let end = write(cluster.leader(&[]).await, 3).await;
    cluster.until_asleep().await;
    cluster.restart(disk, follower).await;
    cluster.until_committed(end, [follower]).await;
    cluster.until_asleep().await;
    cluster.shutdown().await;
}
