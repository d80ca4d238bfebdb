//! Tests of a partition with three replicas whose leader is cut off: no acknowledged record is lost, nothing is stored
//! twice or out of order, and no uncertain outcome is reported as certain.

use std::collections::BTreeMap;

use highwater_types::{ClusterId, NodeUuid};
use tokio::time::timeout;

use super::*;
use crate::peer::{Hello, MemoryNetwork, Peers};

pub(super) const TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Member {
    pub(super) node: NodeId,
    address: String,
    pub(super) peers: Peers,
    pub(super) run: Running,
}

pub(super) struct Three {
    network: MemoryNetwork,
    pub(super) members: Vec<Member>,
}

fn address(node: NodeId) -> String {
    format!("node-{node}")
}

impl Three {
    pub(super) async fn start() -> Self {
        let network = MemoryNetwork::new(Clock::system());
        let nodes: Vec<_> = (1..=3).map(NodeId::new).collect();
        let mut members = Vec::new();
        for node in nodes.iter().copied() {
            let rig = Rig::new();
            let uuid = NodeUuid::from_bytes([u8::try_from(node.get()).unwrap(); 16]);
            let me = Hello { cluster: Some(ClusterId::from_bytes([1; 16])), node: Some(node), ..Hello::new(uuid) };
            let address = address(node);
            let peers = Peers::new(Arc::new(network.transport(&address)), me, rig.clock.clone());
            network.listen(&address, Arc::new(peers.clone()));
            peers.set_addresses(nodes.iter().map(|node| (*node, self::address(*node))).collect::<BTreeMap<_, _>>());
            let peer_network = PeerNetwork::new(peers.clone());
            tokio::spawn(peer_network.clone().run_timers(rig.clock.clone(), std::future::pending()));
            let spec = PartitionSpec {
                name: "orders-0".to_owned(),
                topic: "orders".into(),
                key: KEY,
                log: rig.log(),
                votes: Arc::clone(rig.data.votes()),
                node,
                first_voters: if node == NODE { nodes.clone() } else { Vec::new() },
                network: peer_network,
                clock: rig.clock.clone(),
                producers: ProducerLimits::default(),
                cold_reads: ColdReads::new(2),
                readers: Default::default(),
                memory: Default::default(),
            };
            let partition = Partition::open(spec).await.unwrap();
            let handle = partition.handle();
            let run = Running { rig, partition, handle, budget: ByteBudget::new(64 << 20) };
            members.push(Member { node, address, peers, run });
        }
        Self { network, members }
    }

    pub(super) async fn leader(&self, except: &[NodeId]) -> &Member {
        let search = async {
            loop {
                let serves = |member: &&Member| member.run.handle.leadership().serves_writes;
                match self.members.iter().filter(|member| !except.contains(&member.node)).find(serves) {
                    Some(member) => return member,
                    None => tokio::time::sleep(Duration::from_millis(5)).await,
                }
            }
        };
        timeout(TIMEOUT, search).await.expect("a leader in time")
    }

    fn cut_off(&self, member: &Member) {
        for other in self.members.iter().filter(|other| other.node != member.node) {
            self.network.cut(&member.address, &other.address);
        }
    }

    /// Cuts every connection.
    pub(super) fn cut_all(&self) {
        self.members.iter().for_each(|member| self.cut_off(member));
    }

    pub(super) fn heal(&self) {
        self.network.heal_all();
    }

    pub(super) async fn until_committed(&self, end: u64) {
        for member in &self.members {
            let mut committed = member.run.handle.committed();
            timeout(TIMEOUT, committed.wait_for(|at| at.get() >= end)).await.expect("in time").unwrap();
        }
    }

    pub(super) async fn shutdown(self) {
        for Member { peers, run, .. } in self.members {
            drop(run.handle);
            timeout(TIMEOUT, run.partition.shutdown()).await.expect("it stops");
            peers.shutdown().await;
        }
    }
}

/// Returns the first sequence of each batch that a member has; followers answer too.
pub(super) async fn sequences(member: &Member) -> Vec<i32> {
    let all = ReadFrom { bytes_max: 8 << 20, may_follow: true, ..from_offset(0) };
    let result = member.run.handle.read(all).await.unwrap();
    let first = |bytes: &Bytes| BatchHeader::read(bytes).unwrap().producer.unwrap().first_sequence.get();
    result.batches.iter().map(first).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_cut_off_leaves_no_producer_waiting() {
    let three = Three::start().await;
    let old = three.leader(&[]).await;
    for n in 0..3 {
        old.run.append(stamped(5, 0, n, 1)).await.unwrap();
    }
    three.cut_off(old);
    let mut lost = Vec::new();
    for n in 3..8 {
        lost.push(old.run.send(stamped(5, 0, n, 1), Acks::Quorum).await);
    }
    let wait = Duration::from_secs(5);
    for ticket in lost {
        let error = timeout(wait, ticket).await.expect("in bounded time").unwrap_err();
        assert!(matches!(error, AppendError::OutcomeUnknown), "the batches are in its log: {error}");
    }
    let later = timeout(wait, old.run.append(stamped(5, 0, 8, 1))).await.expect("in bounded time").unwrap_err();
    assert_eq!(later, AppendError::OutOfTurn, "a definite refusal");

    // The producer resends its undecided batches to the new leader.
    let new = three.leader(&[old.node]).await;
    let mut retried = Vec::new();
    for n in 3..8 {
        retried.push(new.run.send(stamped(5, 0, n, 1), Acks::Quorum).await);
    }
    for (n, ticket) in (3..).zip(retried) {
        assert_eq!(base(&timeout(wait, ticket).await.unwrap().unwrap()), n);
    }
    let ended = old.run.handle.resolve(Position::End).await;
    assert!(matches!(ended, Err(ReadError::NotLeader { .. })), "a deposed leader does not know the end: {ended:?}");
    assert!(old.run.read(3).await.is_err(), "nor whether more records exist");
    assert_eq!(new.run.handle.resolve(Position::End).await.unwrap().offset, offset(8));

    three.network.heal_all();
    three.until_committed(8).await;
    for member in &three.members {
        assert_eq!(sequences(member).await, (0..8).collect::<Vec<_>>(), "once each and in order, on {}", member.node);
    }
    let again = three.leader(&[]).await;
    let ack = again.run.append(stamped(5, 0, 7, 1)).await.unwrap();
    assert!(ack.duplicate && base(&ack) == 7, "the new leader knows the batches stored under the old one: {ack:?}");
    three.shutdown().await;
}

/// A leader that was cut off does not know what the next one has stored. Clients give up after a sequence error, so it
/// must not report one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_was_cut_off_reports_no_sequence_error() {
    let three = Three::start().await;
    let old = three.leader(&[]).await;
    old.run.append(stamped(5, 0, 0, 1)).await.unwrap();
    three.until_committed(1).await;
    three.cut_off(old);
    let new = three.leader(&[old.node]).await;
    new.run.append(stamped(5, 0, 1, 1)).await.unwrap();
    let refused = old.run.append(stamped(5, 0, 2, 1)).await.unwrap_err();
    assert!(refused.is_retryable(), "{refused}");
    assert_eq!(base(&new.run.append(stamped(5, 0, 2, 1)).await.unwrap()), 2);
    three.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_cut_off_is_not_counted_as_one() {
    let three = Three::start().await;
    let old = three.leader(&[]).await;
    assert!(old.run.handle.leads());
    three.cut_off(old);
    let new = three.leader(&[old.node]).await;
    let counted = async {
        while old.run.handle.leads() || !new.run.handle.leads() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(TIMEOUT, counted).await.expect("only the new leader counts");
    three.shutdown().await;
}

/// Repeatedly cuts off the leader, so briefly that it only loses its lease. Batches behind a refused one must never be
/// stored before it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_flickers_keeps_the_order() {
    let three = Three::start().await;
    three.leader(&[]).await;
    let flicker = async {
        for round in 0..6_u64 {
            tokio::time::sleep(Duration::from_millis(150)).await;
            let leader = three.leader(&[]).await;
            three.cut_off(leader);
            tokio::time::sleep(Duration::from_millis(500 + 200 * (round % 4))).await;
            three.network.heal_all();
        }
    };
    let produce = async {
        let mut next = 0_i32;
        while next < 200 {
            let Ok(leader) = timeout(TIMEOUT, three.leader(&[])).await else { panic!("no leader") };
            // Five batches in flight to the apparent leader; those not acknowledged are sent again.
            let mut sent = Vec::new();
            for n in next..next + 5 {
                sent.push(leader.run.send(stamped(7, 0, n, 1), Acks::Quorum).await);
            }
            for ticket in sent {
                match timeout(TIMEOUT, ticket).await.expect("in bounded time") {
                    Ok(_) => next += 1,
                    Err(error) => {
                        assert!(error.is_retryable() || error.code() == ErrorCode::OutcomeUnknown, "{error}");
                        tokio::time::sleep(Duration::from_millis(20)).await;
                        break;
                    }
                }
            }
        }
    };
    tokio::join!(flicker, produce);
    let leader = three.leader(&[]).await;
    let end = leader.run.handle.resolve(Position::End).await.unwrap().offset.get();
    three.until_committed(end).await;
    for member in &three.members {
        let stored = sequences(member).await;
        let expected: Vec<i32> = (0..i32::try_from(stored.len()).unwrap()).collect();
        assert_eq!(stored, expected, "once each and in order, on {}", member.node);
        assert!(stored.len() >= 200);
    }
    three.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_answers_only_who_may_follow() {
    let three = Three::start().await;
    let leader = three.leader(&[]).await;
    leader.run.append(batch(4, 20, None)).await.unwrap();
    three.until_committed(4).await;
    let follower = three.members.iter().find(|member| member.node != leader.node).unwrap();
    assert!(matches!(follower.run.read(0).await, Err(ReadError::NotLeader { leader: Some(at) }) if at == leader.node));
    let waiting = ReadFrom { wait: Duration::from_secs(20), may_follow: true, ..from_offset(4) };
    let (result, _) = tokio::join!(follower.run.handle.read(waiting), leader.run.append(batch(1, 20, None)));
    assert_eq!(result.unwrap().next_offset, offset(5), "a waiting read at a follower returns new records");
    three.shutdown().await;
}

/// A reader may have read more from another replica, or from this one before its restart.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_sends_nobody_away_for_an_offset_that_it_does_not_have_yet() {
    let three = Three::start().await;
    let leader = three.leader(&[]).await;
    leader.run.append(batch(4, 20, None)).await.unwrap();
    three.until_committed(4).await;
    let follower = three.members.iter().find(|member| member.node != leader.node).unwrap();
    let beyond = ReadFrom { may_follow: true, ..from_offset(9) };
    let there = follower.run.handle.read(beyond).await;
    assert!(matches!(there, Err(ReadError::NotLeader { leader: Some(at) }) if at == leader.node), "{there:?}");
    let there = leader.run.handle.read(beyond).await;
    assert!(matches!(there, Err(ReadError::OffsetOutOfRange { .. })), "the leader knows the end: {there:?}");
    three.shutdown().await;
}
