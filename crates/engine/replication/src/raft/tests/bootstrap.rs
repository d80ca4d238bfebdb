//! The start of a Raft group whose first leader is lost before any other replica has an entry.

use highwater_types::{EntryId, NodeId};
use openraft::raft::VoteRequest;

use super::cluster::{Cluster, write};
use crate::raft::types::{Vote, log_id};

const LOST: NodeId = NodeId::new(1);
const VOTERS: [NodeId; 3] = [LOST, NodeId::new(2), NodeId::new(3)];

/// Returns two replicas that have voted for a third, and have heard nothing from it since.
async fn after_the_first_election() -> Cluster {
    let mut cluster = Cluster::without_members(3).await;
    cluster.stop(LOST, true).await;
    for member in &cluster.members {
        let request = VoteRequest::new(Vote::new(1, LOST.get()), Some(log_id(EntryId::new(0, 0))));
        let response = member.replica.core().await.unwrap().vote(request).await.unwrap();
        assert!(response.vote_granted);
        assert_eq!(member.log.state().last, None);
    }
    cluster
}

async fn assert_it_serves(cluster: Cluster) {
    let end = write(cluster.leader(&[]).await, 2).await;
    assert_eq!(end, 4);
    cluster.until_committed(end, cluster.nodes()).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_that_have_only_voted_begin_the_group() {
    for beginners in [1, 2] {
        let cluster = after_the_first_election().await;
        for member in &cluster.members[..beginners] {
            member.replica.initialize_if_new(&VOTERS).await.unwrap();
        }
        assert_it_serves(cluster).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_that_has_only_voted_begins_the_group_after_a_restart() {
    let mut cluster = after_the_first_election().await;
    let rig = cluster.stop(VOTERS[1], true).await;
    cluster.restart(rig, VOTERS[1]).await;
    cluster.member(VOTERS[1]).replica.initialize_at_open(&VOTERS).await.unwrap();
    assert_it_serves(cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_first_entry_that_comes_late_does_not_keep_a_leader_from_filling_the_log() {
    let mut cluster = Cluster::without_members(3).await;
    let late = cluster.member(VOTERS[2]);
    let request = VoteRequest::new(Vote::new(1, VOTERS[0].get()), Some(log_id(EntryId::new(0, 0))));
    assert!(late.replica.core().await.unwrap().vote(request).await.unwrap().vote_granted);
    let (first, second) =
        tokio::join!(cluster.members[0].replica.initialize(&VOTERS), late.replica.initialize_if_new(&VOTERS));
    first.and(second).unwrap();
    let end = write(cluster.leader(&[]).await, 2).await;
    cluster.until_committed(end, VOTERS).await;

    let rig = cluster.stop(VOTERS[2], true).await;
    cluster.restart(rig, VOTERS[2]).await;
    cluster.until_committed(end, VOTERS).await;
    assert_eq!(cluster.member(VOTERS[2]).seen.entries(), cluster.member(VOTERS[0]).seen.entries());
    cluster.shutdown().await;
}
