//! Followers with readers: how soon they learn of commits, and when they count as in sync.

use std::time::Duration;

use highwater_types::FeatureLevel;

use super::cluster::{Cluster, Member, write};
use super::steady::{settled, until};

const WRITES: usize = 10;

/// Returns the leader and a follower of a cluster at this feature level.
async fn at_level(cluster: &Cluster, level: FeatureLevel) -> (&Member, &Member) {
    cluster.members.iter().for_each(|member| member.peers.cluster_level().set(level));
    let leader = settled(cluster).await;
    (leader, cluster.members.iter().find(|member| member.node != leader.node).unwrap())
}

/// Returns the median of the times that a follower needs to learn of a commit.
async fn delay(leader: &Member, follower: &Member) -> Duration {
    let mut delays = Vec::new();
    for _ in 0..WRITES {
        let end = write(leader, 1).await;
        let committed_at = leader.rig.clock.instant();
        follower.replica.committed().wait_for(|committed| committed.get() >= end).await.unwrap();
        delays.push(leader.rig.clock.instant() - committed_at);
    }
    delays.sort_unstable();
    delays[WRITES / 2]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_follower_with_readers_learns_of_commits_before_the_next_heartbeat() {
    let cluster = Cluster::start().await;
    let (leader, follower) = at_level(&cluster, FeatureLevel::TEN).await;
    let without = delay(leader, follower).await;
    until(|| follower.replica.admit_reader()).await;
    let with = delay(leader, follower).await;
    assert!(with * 2 < without, "{with:?} with readers, {without:?} without");
    // The core of a leader takes the same answers.
    let core = leader.replica.leading_core().await.unwrap();
    let end = write(leader, 3).await;
    cluster.until_committed(end, [follower.node]).await;
    until(|| leader.replica.may_send_readers_to(follower.node)).await;
    drop(core);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_is_cut_off_loses_its_readers_until_it_has_caught_up() {
    let cluster = Cluster::start().await;
    let (leader, follower) = at_level(&cluster, FeatureLevel::TEN).await;
    let is_offered = || cluster.members.iter().any(|member| member.replica.may_send_readers_to(follower.node));
    until(|| is_offered() && follower.replica.admit_reader()).await;
    for other in cluster.members.iter().filter(|member| member.node != follower.node) {
        cluster.network.cut(&follower.address, &other.address);
    }
    let end = write(leader, 3).await;
    until(|| !follower.replica.admit_reader()).await;
    assert_eq!(follower.replica.heard_leader(), None);
    assert!(!is_offered());
    cluster.network.heal_all();
    until(|| is_offered() && follower.replica.admit_reader()).await;
    assert_eq!(follower.log.state().log_end.get(), end);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followers_have_no_readers_while_a_node_may_be_older() {
    let cluster = Cluster::start().await;
    let (leader, follower) = at_level(&cluster, FeatureLevel::NINE).await;
    cluster.until_committed(write(leader, 1).await, cluster.nodes()).await;
    assert!(!leader.replica.may_send_readers_to(follower.node) && !follower.replica.admit_reader());
    assert!(!follower.replica.raft_group().readers.are_present(follower.rig.clock.instant()));
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_answers_but_stays_behind_loses_its_readers() {
    let cluster = Cluster::start().await;
    let (leader, follower) = at_level(&cluster, FeatureLevel::TEN).await;
    until(|| follower.replica.admit_reader()).await;
    follower.rig.disk.fill();
    write(leader, 400).await;
    until(|| !follower.replica.admit_reader() && follower.replica.heard_leader().is_some()).await;
    assert!(!leader.replica.may_send_readers_to(follower.node));
    follower.rig.disk.set_capacity(None);
    until(|| follower.replica.admit_reader()).await;
    cluster.shutdown().await;
}
