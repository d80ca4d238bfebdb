//! Joined entries reach other replicas as runs, together with the state that includes them.

use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use highwater_storage::disk::Disk;
use highwater_storage::{EntryKind, Fate, JOINED_ENTRIES_MAX, Log, RetentionPolicy};
use highwater_types::{LogIndex, NodeId, Offset, Timestamp};
use tokio::time::timeout;

use super::cluster::{Cluster, Member, TIMEOUT, write};
use super::replica::Seen;
use super::rig::{Rig, batch};
use crate::raft::Replica;
use crate::raft::log_store::REPLICATE_ENTRIES_MAX;

/// Joins the entries in the log of an idle replica, up to an index.
async fn join_through(replica: &Replica, log: &Log, index: u64) {
    log.maintain(Timestamp::MAX).unwrap();
    replica.checkpoint_through(log.state().last.unwrap().index).await.unwrap();
    let joins = |kind, at: LogIndex| kind != EntryKind::Blank && at.get() <= index;
    let segments = log.rewritable(Timestamp::MAX);
    let joined = log.rewrite(&segments, |one| if joins(one.kind, one.id.index) { Fate::Join } else { Fate::Keep });
    assert!(joined.unwrap());
}

/// Stops a follower once it has some batches. Returns it and the leader.
async fn one_leaves(cluster: &mut Cluster) -> (Rig, NodeId, NodeId) {
    let leader = cluster.leader(&[]).await.node;
    let end = write(cluster.member(leader), 5).await;
    cluster.until_committed(end, cluster.nodes()).await;
    let away = cluster.nodes().into_iter().find(|node| *node != leader).unwrap();
    (cluster.stop(away, true).await, away, leader)
}

async fn has_caught_up(cluster: &Cluster, node: NodeId) {
    let leader = cluster.leader(&[]).await;
    let end = write(leader, 1).await;
    cluster.until_committed(end, [node]).await;
    let follower = cluster.member(node);
    assert!(follower.seen.entries() == leader.seen.entries(), "each entry is in the state once");
    assert_eq!(follower.log.state().log_end.get(), end);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_stopped_inside_a_run_gets_its_rest_and_keeps_the_state_through_a_crash() {
    let mut cluster = Cluster::start().await;
    let (rig, away, leader) = one_leaves(&mut cluster).await;
    // Several runs, and a state of more than one part.
    let small = batch(1, 1, None);
    for member in &cluster.members {
        member.replica.set_log_options(highwater_storage::LogOptions::default());
        member.log.maintain(Timestamp::MAX).unwrap();
    }
    let Member { replica, log, .. } = cluster.member(leader);
    let writes = stream::iter(0..3 * JOINED_ENTRIES_MAX).map(|_| replica.propose(EntryKind::Data, small.clone()));
    writes.buffered(512).for_each(async |ack| assert!(ack.is_ok(), "{ack:?}")).await;
    join_through(replica, log, u64::MAX).await;

    cluster.restart(rig, away).await;
    has_caught_up(&cluster, away).await;
    // The leader may have read one request before it joined the entries, and sends it when the link is up again. Of the
    // 5 MB that the entries took, the follower then has that request and the runs.
    let bytes_max = 8_192 + REPLICATE_ENTRIES_MAX * 112;
    assert!(cluster.member(away).log.state().size_bytes < bytes_max, "{:?}", cluster.member(away).log);
    let rig = cluster.stop(away, true).await;
    cluster.restart(rig, away).await;
    has_caught_up(&cluster, away).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_drops_entries_that_were_never_committed_for_a_run() {
    let mut cluster = Cluster::start().await;
    let old = cluster.leader(&[]).await.node;
    write(cluster.member(old), 3).await;
    for other in cluster.members.iter().filter(|other| other.node != old) {
        cluster.network.cut(&cluster.member(old).address, &other.address);
    }
    let lost = (0..20).map(|_| cluster.member(old).replica.propose(EntryKind::Data, batch(7, 1, None)));
    let _undecided = timeout(Duration::from_millis(100), futures_util::future::join_all(lost)).await;
    let rig = cluster.stop(old, false).await;
    let new = cluster.leader(&[]).await;
    write(new, 40).await;
    join_through(&new.replica, &new.log, u64::MAX).await;
    cluster.network.heal_all();
    cluster.restart(rig, old).await;
    has_caught_up(&cluster, old).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_may_end_inside_a_run() {
    let mut cluster = Cluster::start().await;
    let (rig, away, leader) = one_leaves(&mut cluster).await;
    write(cluster.member(leader), 40).await;
    let Member { replica, log, .. } = cluster.member(leader);
    let policy = RetentionPolicy { age_ms_max: None, bytes_max: Some(8_192) };
    let boundary = log.retention_boundary(&policy, Timestamp::MAX, Offset::MAX).unwrap();
    join_through(replica, log, boundary.id.index.get() + 3).await;
    replica.trim(boundary.clone()).await.unwrap();
    cluster.restart(rig, away).await;
    has_caught_up(&cluster, away).await;
    assert_eq!(cluster.member(away).log.state().log_start, boundary.next_offset);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_with_joined_entries_stops_without_its_checkpoint() {
    let rig = Rig::new();
    let (replica, log) = rig.replica(Seen::default()).await.unwrap();
    replica.propose(EntryKind::GroupDelta, Bytes::from_static(b"ack")).await.unwrap();
    join_through(&replica, &log, u64::MAX).await;
    replica.shutdown().await;
    rig.disk.remove(&log.checkpoint_path()).unwrap();
    drop((replica, log));
    let rig = rig.restart();
    let reason = match Replica::open(rig.spec(rig.log(), Seen::default())).await {
        Ok(replica) => timeout(TIMEOUT, replica.failed()).await.unwrap().to_string(),
        Err(error) => error.to_string(),
    };
    assert!(reason.contains("checkpoint is missing or older than the log"), "{reason}");
}
