//! Faults of links between nodes that all keep running, and that all clients still reach. Bytes vanish silently, on the
//! replication port and on the client port to which calls are forwarded.
//!
//! Invariant: all nodes but one can reach each other. So every client has to make progress, from the start of the fault
//! until the cluster has recovered from its end. `/readyz` counts as a client: it has to be 503 on a node that is cut
//! off, and 200 on the majority.

use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;

use super::fault::{Class, SHORTEST_MS};
use super::progress::Progress;
use super::run::say;
use super::scene::Scene;
use super::{aim, fronts, stalls};
use crate::Dice;
use crate::cluster::{Block, End, Network};

/// The shortest fault after which the limit of ten seconds without progress is clearly exceeded.
const JUDGED_MS: u64 = 15_000;
/// The longest wait for clients to recover from an earlier fault. One that has not is then reported for this one.
const BEFORE_MAX: Duration = Duration::from_secs(90);
/// The longest wait for progress after the fault; by then, a client that has made none is reported anyway.
const AFTER_MAX: Duration = Duration::from_secs(20);
/// The pause between two requests for `/readyz`.
const READINESS_EVERY: Duration = Duration::from_millis(400);

/// Cuts links of one node, and heals them.
pub(super) async fn cut(class: Class, scene: &mut Scene, dice: &mut Dice) {
    let progress = scene.progress.clone();
    progress.set_watched(true);
    let mut clients = progress.regular();
    progress.until_all_advance(&clients, BEFORE_MAX).await;
    let ([victim, other], shortest_ms) = match class {
        Class::CutLeaderOut | Class::CutLeaderIn => {
            let leader = scene.leader(dice).await;
            ([leader, scene.other_than(leader, dice)], SHORTEST_MS)
        }
        _ => (aim::two_nodes(scene, dice).await, JUDGED_MS),
    };
    if let Some(fronts) = &scene.fronts {
        fronts.steer_to([victim, other]);
    }
    let (stop, mut probes) = probe(scene);
    scene.begin(class, victim).await;

    let peers: Vec<u64> = scene.cluster.ids().into_iter().filter(|id| *id != victim).collect();
    clients.extend(peers.iter().map(|peer| readiness(*peer, 200)));
    let of_victim = Vec::from_iter(status_of_victim(class).map(|status| readiness(victim, status)));
    apply(class, scene.cluster.network(), [victim, other], &peers, dice);
    progress.require(&clients);
    progress.require(&of_victim);
    scene.hold_fault(dice.millis(shortest_ms, scene.plan.cut_max_ms)).await;
    let mut standstills = progress.excuse(&of_victim);
    scene.cluster.network().heal();
    scene.end(class);

    let is_back = [readiness(victim, 200)];
    progress.require(&is_back);
    clients.extend(is_back);
    progress.until_all_advance(&clients, AFTER_MAX).await;
    stop.send_replace(true);
    let stalled: Duration = probes.machine.join_all().await.into_iter().sum();
    probes.readiness.shutdown().await;
    standstills.extend(progress.excuse(&clients));
    progress.set_watched(false);
    standstills.sort_unstable_by(|one, other| other.cmp(one));
    let longest: Vec<String> = standstills.iter().take(4).map(|(time, name)| format!("{time:.1?} {name}")).collect();
    say(&format!("chaos:   nodes {victim} and {other}; the machine stalled for {stalled:.1?}"));
    say(&format!("chaos:   longest without progress: {}", longest.join("; ")));
}

fn apply(class: Class, network: &Network, [victim, other]: [u64; 2], peers: &[u64], dice: &mut Dice) {
    let block = if dice.once_in(2) { Block::Drop } else { Block::Hold };
    let dice = &mut dice.part();
    let (victim, other) = (End::Node(victim), End::Node(other));
    for peer in peers.iter().copied().map(End::Node) {
        match class {
            Class::BrokenLink if peer == other => network.cut(victim, peer, block),
            Class::OneWayLink if peer == other => network.cut_dialing(victim, peer, block),
            Class::NobodyDials => network.cut_dialing(peer, victim, block),
            Class::DialsNobody => network.cut_dialing(victim, peer, block),
            Class::IsolateFromPeers => network.cut(victim, peer, block),
            Class::CutLeaderOut => network.cut_one_way(victim, peer, block),
            Class::CutLeaderIn => network.cut_one_way(peer, victim, block),
            Class::MixedLinks => match dice.below(if peer == other { 3 } else { 4 }) {
                0 => network.cut(victim, peer, block),
                1 => network.cut_dialing(victim, peer, block),
                2 => network.cut_dialing(peer, victim, block),
                _ => {}
            },
            _ => {}
        }
    }
}

/// Returns the status that `/readyz` of the affected node must have; `None` if it may serve clients or send them away.
const fn status_of_victim(class: Class) -> Option<u16> {
    match class {
        Class::BrokenLink | Class::OneWayLink => Some(200),
        Class::IsolateFromPeers | Class::CutLeaderOut | Class::CutLeaderIn => Some(503),
        _ => None,
    }
}

/// The tasks that observe the machine and the nodes during a fault.
struct Probes {
    machine: JoinSet<Duration>,
    readiness: JoinSet<()>,
}

/// Starts the probes, and returns them with the signal that ends the one of the machine.
fn probe(scene: &Scene) -> (watch::Sender<bool>, Probes) {
    let (stop, stopped) = watch::channel(false);
    let mut probes = Probes { machine: JoinSet::new(), readiness: JoinSet::new() };
    let pids = scene.cluster.ids().into_iter().map(|node| scene.cluster.pid(node)).collect();
    probes.machine.spawn(stalls::record(scene.history.clone(), scene.files.join("probe"), pids, stopped));
    for node in scene.cluster.ids() {
        let address = scene.cluster.http_address(node).to_owned();
        probes.readiness.spawn(watch_readiness(scene.progress.clone(), node, address));
    }
    (stop, probes)
}

async fn watch_readiness(progress: Progress, node: u64, address: String) {
    loop {
        if let Some(status) = fronts::readiness(&address).await {
            progress.made(&readiness(node, status));
        }
        tokio::time::sleep(READINESS_EVERY).await;
    }
}

/// Returns the name of the client whose progress is an answer with this status.
fn readiness(node: u64, status: u16) -> String {
    format!("/readyz of node {node} is {status}")
}

/// Lets each node in turn get the calls of the others, but loses its answers and then resets the connections. The nodes
/// that forwarded changes cannot know whether they were made, and most of them were.
pub(super) async fn lose_answers(scene: &mut Scene, dice: &mut Dice) {
    scene.begin(Class::LoseAnswers, 0).await;
    let (network, nodes) = (scene.cluster.network().clone(), scene.cluster.ids());
    let dice = &mut dice.part();
    for victim in &nodes {
        for peer in nodes.iter().filter(|peer| *peer != victim) {
            network.cut_answers(End::Node(*peer), End::Node(*victim), Block::Drop);
        }
        tokio::time::sleep(dice.millis(400, 700)).await;
        network.heal();
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
    scene.hold_fault(Duration::ZERO).await;
    scene.end(Class::LoseAnswers);
}
