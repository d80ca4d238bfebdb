//! The steady state of replicas, and the changes between it and openraft's core.

use std::time::Duration;

use futures_util::{StreamExt, stream};
use highwater_storage::{EntryKind, RetentionPolicy};
use highwater_types::{EntryId, NodeId};
use openraft::raft::VoteRequest;
use tokio::time::{sleep, timeout};

use super::cluster::{Cluster, Member, TIMEOUT, write};
use super::replica::Seen;
use super::rig::{Rig, batch, hand_over};
use crate::raft::types::{Vote, log_id};
use crate::raft::{Proposal, ProposeError, ProposeTicket, ReadBarrierError, Replica};

pub(super) async fn until(condition: impl Fn() -> bool) {
    let waiting = async {
        while !condition() {
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(TIMEOUT, waiting).await.expect("the condition holds in time");
}

/// Waits until no member runs a core, and returns the leader.
pub(super) async fn settled(cluster: &Cluster) -> &Member {
    until(|| cluster.members.iter().all(|member| member.replica.is_steady())).await;
    cluster.leader(&[]).await
}

async fn submit(replica: &Replica) -> ProposeTicket {
    replica
        .submit(Proposal {
            kind: EntryKind::Data,
            payload: batch(1, 10, None),
            term: None,
            on_append: None,
            guard: None,
        })
        .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cores_come_and_go_under_load_without_a_refusal_or_an_election() {
    let cluster = Cluster::start().await;
    let leader = settled(&cluster).await;
    let term = leader.replica.current_leadership().term;
    let resuming = async {
        for member in cluster.members.iter().chain([leader]) {
            let core = member.replica.core().await.unwrap();
            assert!(!member.replica.is_steady());
            assert!(leader.replica.status().peers.iter().all(|peer| peer.matched.is_some()), "progress is remembered");
            drop(core);
            settled(&cluster).await;
        }
    };
    let tickets = stream::repeat(()).take_until(resuming).then(|()| submit(&leader.replica));
    let offsets: Vec<u64> = tickets.buffered(8).map(|ack| ack.unwrap().base_offset.get()).collect().await;
    assert!(offsets.iter().copied().eq(0..offsets.len() as u64));
    cluster.until_committed(offsets.len() as u64, cluster.nodes()).await;
    assert!(cluster.members.iter().all(|member| member.seen.entries() == leader.seen.entries()));
    assert_eq!(leader.replica.current_leadership().term, term);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_is_down_needs_no_core_and_catches_up() {
    let mut cluster = Cluster::start().await;
    let leader = settled(&cluster).await.node;
    let down = cluster.nodes().into_iter().find(|node| *node != leader).unwrap();
    let rig = cluster.stop(down, true).await;
    let end = write(cluster.member(leader), 400).await;
    assert!(cluster.member(leader).replica.is_steady());
    cluster.restart(rig, down).await;
    cluster.until_committed(end, [down]).await;
    assert_eq!(cluster.member(down).seen.entries(), settled(&cluster).await.seen.entries());
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_newcomer_is_filled_without_the_core_of_its_leader() {
    let cluster = Cluster::start_with_spare(1).await;
    let leader = cluster.leader(&[]).await;
    let newcomer = cluster.member(NodeId::new(4));
    // Four seconds at the rate of catching up.
    for _ in 0..80 {
        leader.replica.propose(EntryKind::Data, batch(1, 50_000, None)).await.unwrap();
    }
    let voters = cluster.nodes().into_iter().collect();
    let watching = async {
        let is_filling = || newcomer.log.state().last.is_some() && newcomer.log.state().last < leader.log.state().last;
        until(|| is_filling() && leader.replica.is_steady() && leader.replica.status().members.voters.len() == 3).await;
        write(leader, 10).await
    };
    let (changed, end) = tokio::join!(leader.replica.change_members(&voters), watching);
    changed.unwrap();
    cluster.until_committed(end, cluster.nodes()).await;
    assert_eq!(newcomer.seen.entries(), leader.seen.entries());
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_cut_off_confirms_nothing_and_gives_up_its_entry() {
    let cluster = Cluster::start().await;
    let old = settled(&cluster).await;
    write(old, 1).await;
    for other in cluster.members.iter().filter(|member| member.node != old.node) {
        cluster.network.cut(&old.address, &other.address);
    }
    let appended = submit(&old.replica).await;
    assert_eq!(old.replica.read_barrier().await, Err(ReadBarrierError::NoQuorum));
    assert_eq!(submit(&old.replica).await.await, Err(ProposeError::NotLeader { leader: None }), "its lease is over");
    let end = write(cluster.leader(&[old.node]).await, 2).await;
    cluster.network.heal_all();
    assert_eq!(timeout(TIMEOUT, appended).await.unwrap(), Err(ProposeError::OutcomeUnknown));
    cluster.until_committed(end, cluster.nodes()).await;
    assert_eq!(old.seen.entries(), settled(&cluster).await.seen.entries());
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_steady_follower_takes_over() {
    let cluster = Cluster::start().await;
    let old = settled(&cluster).await;
    write(old, 100).await;
    let to = cluster.members.iter().find(|member| member.node != old.node).unwrap();
    hand_over(&old.replica, to.node).await;
    assert_eq!(settled(&cluster).await.node, to.node);
    assert_eq!(write(to, 1).await, 202);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_resumed_leader_that_is_deposed_keeps_the_entries_that_it_inherited() {
    let cluster = Cluster::start().await;
    let old = settled(&cluster).await;
    let end = write(old, 5).await;
    cluster.until_committed(end, cluster.nodes()).await;
    let inherited = old.log.state().last.unwrap();
    for other in cluster.members.iter().filter(|member| member.node != old.node) {
        cluster.network.cut(&old.address, &other.address);
    }
    // The same core leads, loses its blank entry, and follows.
    let core = old.replica.core().await.unwrap();
    let end = write(cluster.leader(&[old.node]).await, 2).await;
    cluster.network.heal_all();
    cluster.until_committed(end, cluster.nodes()).await;
    assert_eq!(old.log.id_at(inherited.index).unwrap(), Some(inherited));
    drop(core);
    assert_eq!(old.seen.entries(), settled(&cluster).await.seen.entries());
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resuming_a_follower_gives_its_leader_no_new_lease() {
    let cluster = Cluster::start().await;
    let leader = settled(&cluster).await.node;
    let follower = cluster.members.iter().find(|member| member.node != leader).unwrap();
    follower.peers.shutdown().await;
    let core = follower.replica.core().await.unwrap();
    assert_eq!(follower.replica.raft_group().view.get().leader, Some(leader));
    let request = VoteRequest::new(Vote::new(100, 9), Some(log_id(EntryId::new(99, 100))));
    assert!(core.pre_vote(request).await.unwrap().vote_granted);
    drop(core);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_trim_needs_no_core_and_writes_no_entry() {
    let cluster = Cluster::start().await;
    let end = write(settled(&cluster).await, 60).await;
    cluster.until_committed(end, cluster.nodes()).await;
    let policy = RetentionPolicy { age_ms_max: None, bytes_max: Some(8_192) };
    for member in &cluster.members {
        let last = member.log.state().last;
        let committed = *member.replica.committed().borrow();
        let boundary = member.log.retention_boundary(&policy, member.rig.clock.now(), committed).unwrap();
        member.replica.trim(boundary.clone()).await.unwrap();
        assert!(member.replica.is_steady());
        assert_eq!((member.log.state().purged, member.log.state().last), (Some(boundary.id), last));
    }
    // A core has to accept the purged log.
    let leader = settled(&cluster).await;
    drop(leader.replica.core().await.unwrap());
    cluster.until_committed(write(leader, 1).await, cluster.nodes()).await;
    cluster.shutdown().await;
}

#[cfg(debug_assertions)]
#[tokio::test]
async fn a_core_is_not_resumed_on_entries_that_wait_for_their_sync() {
    use crate::planted::{Bug, plant};
    for bug in [Some(Bug::ResumedBeforeSync), None] {
        plant(bug);
        let rig = Rig::new();
        let (replica, _log) = rig.replica(Seen::default()).await.unwrap();
        until(|| replica.is_steady()).await;
        rig.data.flusher().stop();
        let mut ticket = submit(&replica).await;
        // The timeout passes as soon as no task has anything left to do.
        tokio::time::pause();
        let early = timeout(TIMEOUT, async { replica.core().await.is_ok() }).await;
        assert!(timeout(TIMEOUT, &mut ticket).await.is_err(), "the entry is not durable");
        tokio::time::resume();
        assert_eq!(early.is_ok(), bug.is_some(), "{early:?}");
        rig.data.flusher().start_thread().unwrap();
        assert!(ticket.await.is_ok());
        replica.shutdown().await;
    }
}
