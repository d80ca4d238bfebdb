//! A new replica and an earlier one on the same node are never taken for each other.

use highwater_storage::Generation;
use highwater_types::{EntryId, NodeId};
use openraft::raft::{AppendEntriesRequest, VoteRequest};

use super::cluster::{Cluster, write};
use super::replica::Seen;
use super::rig::{KEY, NODE, Rig};
use crate::raft::Replica;
use crate::raft::types::{Vote, log_id};
use crate::raft::wire::{Reply, Request};

const ADMITTED_AT: EntryId = EntryId::new(5, 40);

async fn open(rig: &Rig) -> Replica {
    Replica::open(rig.spec(rig.log(), Seen::default())).await.unwrap()
}

async fn ask(replica: &Replica, request: Request) -> Result<Reply, String> {
    replica.raft_group().answer(NodeId::new(2), request).await
}

fn heartbeat(term: u64) -> Request {
    let vote = Vote::new_committed(term, 2);
    Request::Append(AppendEntriesRequest { vote, prev_log_id: None, entries: Vec::new(), leader_commit: None })
}

fn candidate(last: EntryId) -> VoteRequest<crate::raft::types::TypeConfig> {
    VoteRequest::new(Vote::new(9, 2), Some(log_id(last)))
}

#[tokio::test]
async fn a_new_replica_answers_only_those_who_know_of_its_admission() {
    let rig = Rig::new();
    rig.data.begin_generation(KEY, 3).unwrap();
    let replica = open(&rig).await;
    for request in [heartbeat(5), Request::Vote(candidate(ADMITTED_AT)), Request::LogEnd] {
        assert!(ask(&replica, request).await.unwrap_err().contains("not admitted yet"));
    }
    let admit = |generation| Request::Admit { generation, committed: ADMITTED_AT };
    assert_eq!(ask(&replica, admit(1)).await, Err("its replica has generation 3".to_owned()));
    assert_eq!(ask(&replica, admit(3)).await, Ok(Reply::Admitted));
    replica.stop_abruptly().await;
    drop(replica);

    let rig = rig.crash();
    let replica = open(&rig).await;
    let earlier = EntryId::new(5, 39);
    for request in [heartbeat(4), Request::Vote(candidate(earlier)), Request::PreVote(candidate(earlier))] {
        assert!(ask(&replica, request).await.unwrap_err().contains("admitted after"));
    }
    let vote = ask(&replica, Request::Vote(candidate(ADMITTED_AT))).await;
    assert!(matches!(&vote, Ok(Reply::Vote(vote)) if vote.vote_granted), "{vote:?}");
    assert!(matches!(ask(&replica, heartbeat(9)).await, Ok(Reply::Append(_))));
    replica.shutdown().await;
}

/// The partition began on this node alone, so the first entries that the new replica gets name it as the only voter.
#[tokio::test]
async fn a_new_replica_does_not_campaign_with_the_members_of_an_earlier_one() {
    let rig = Rig::new();
    rig.data.begin_generation(KEY, 3).unwrap();
    let replica = open(&rig).await;
    replica.initialize(&[NODE]).await.unwrap();
    replica.wait_until_serving().await.unwrap();
    ask(&replica, Request::Admit { generation: 3, committed: ADMITTED_AT }).await.unwrap();
    replica.shutdown().await;
    drop(replica);

    let rig = rig.restart();
    let replica = open(&rig).await;
    assert!(!replica.raft_group().is_able_to_lead());
    rig.data.adopt_generation(KEY, 3).unwrap();
    assert!(replica.raft_group().is_able_to_lead());
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_admits_a_node_only_when_it_has_replaced_its_earlier_replica() {
    let mut cluster = Cluster::start_with_spare(1).await;
    let (newcomer, leader) = (NodeId::new(4), cluster.leader(&[]).await.node);
    write(cluster.member(leader), 3).await;
    let leader = cluster.member(leader).replica.clone();
    let refused = leader.group_network().admit(newcomer, 3, ADMITTED_AT).await.unwrap_err();
    assert!(refused.contains("its replica has generation 0"), "{refused}");
    assert_eq!(cluster.member(newcomer).log.generation(), Generation::default());

    let rig = cluster.stop(newcomer, false).await;
    rig.data.begin_generation(KEY, 3).unwrap();
    cluster.restart(rig, newcomer).await;
    let leader = cluster.leader(&[]).await;
    let end = write(leader, 1).await;
    let written = leader.log.state().last;
    leader.replica.admit(newcomer, 3).await.unwrap();
    assert_eq!(cluster.member(newcomer).log.generation(), Generation { number: 3, admitted_at: written });
    leader.replica.change_members(&cluster.nodes().into_iter().collect()).await.unwrap();
    cluster.until_committed(end, [newcomer]).await;
    cluster.shutdown().await;
}
