//! A Raft group whose nodes were restored from copies of different times.

use highwater_storage::DataDir;
use highwater_types::{LogIndex, NodeId, Term};
use tokio::time::timeout;

use super::cluster::{Cluster, TIMEOUT, write};
use super::rig::{KEY, Rig};
use crate::raft::vote_in;

/// Lets a stopped node be as if it was restored from a copy that ends after `entries` entries, in a cluster that
/// continues in `term`.
async fn restore(rig: &Rig, node: NodeId, entries: u64, term: Term) {
    let (log, _) = rig.data.open_log(KEY, rig.options.clone()).unwrap();
    log.truncate_from(LogIndex::new(entries)).unwrap();
    log.close().unwrap();
    raise_term(&rig.data, node, term).await;
}

async fn raise_term(data: &DataDir, node: NodeId, term: Term) {
    let (saved, is_saved) = tokio::sync::oneshot::channel();
    let vote = vote_in(data.votes().get(KEY).unwrap(), term, node).unwrap();
    data.votes().save(KEY, vote, Box::new(move |outcome| saved.send(outcome).unwrap()));
    is_saved.await.unwrap().unwrap();
}

/// The leader that the others elect lacks what one node has committed. That node must neither keep its entries, nor take
/// the leader's for them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_is_ahead_of_its_leader_copies_the_leaders_log() {
    for kept in [3, 10, 25, 39] {
        let mut cluster = Cluster::start().await;
        let ahead = cluster.leader(&[]).await.node;
        let end = write(cluster.member(ahead), 40).await;
        cluster.until_committed(end, cluster.nodes()).await;
        let behind: Vec<_> = cluster.nodes().into_iter().filter(|node| *node != ahead).collect();
        let term = Term::new(1_000);
        let newest = cluster.stop(ahead, false).await;
        raise_term(&newest.data, ahead, term).await;
        let mut restored = Vec::new();
        for node in &behind {
            restored.push((cluster.stop(*node, true).await, *node));
        }
        for (rig, node) in restored {
            restore(&rig, node, kept, term).await;
            cluster.restart(rig, node).await;
        }
        let leader = cluster.leader(&[]).await.node;
        let end = write(cluster.member(leader), 2).await;

        cluster.restart(newest, ahead).await;
        let failure = timeout(TIMEOUT, cluster.member(ahead).replica.failed()).await.expect("it stops");
        let reason = failure.reason;
        assert!(reason.contains("does not have what was committed here"), "{kept}: {reason}");
        let newest = cluster.stop(ahead, true).await;
        cluster.restart(newest, ahead).await;
        cluster.until_committed(end, [ahead]).await;
        assert_eq!(cluster.member(ahead).seen.entries(), cluster.member(leader).seen.entries(), "{kept}");
        cluster.shutdown().await;
    }
}
