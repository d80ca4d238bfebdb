//! The faults: each is applied to the cluster for some time and then undone.
//!
//! Invariant: after a fault, all nodes run and all connections work, so the next fault starts from a healthy cluster. A
//! fault affects at most a minority of the nodes, unless its class says otherwise.

use std::time::Duration;

use super::scene::Scene;
use super::{links, members, nodes};
use crate::Dice;
use crate::cluster::{Block, End, damage};

/// The shortest pause or cut, long enough for clients to notice it and switch to another node.
pub(super) const SHORTEST_MS: u64 = 5_000;

macro_rules! classes {
    ($($(#[doc = $doc:literal])+ $name:ident = $word:literal,)+) => {
        /// The classes of faults.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Class { $($(#[doc = $doc])+ $name,)+ }

        impl Class {
            /// All classes.
            pub const ALL: &[Self] = &[$(Self::$name,)+];

            /// Returns the name in histories and reports.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$name => $word,)+ }
            }
        }
    };
}

classes! {
    /// The leader of a partition is killed (`SIGKILL`) and restarted.
    KillLeader = "kill-leader",
    /// A node that does not lead the partition is killed and restarted.
    KillFollower = "kill-follower",
    /// All nodes are killed at the same time and restarted.
    KillAll = "kill-all",
    /// The leader is stopped with `SIGTERM` and restarted.
    StopLeader = "stop-leader",
    /// The leader is frozen (`SIGSTOP`).
    PauseLeader = "pause-leader",
    /// A node is cut off from the other nodes, but not from clients.
    IsolateFromPeers = "isolate-from-peers",
    /// A node is cut off from all other nodes and clients.
    Isolate = "isolate",
    /// Messages from a leader to other nodes are lost; the other direction works.
    CutLeaderOut = "cut-leader-out",
    /// Messages from other nodes to a leader are lost; the other direction works.
    CutLeaderIn = "cut-leader-in",
    /// Two nodes cannot reach each other; both reach the others.
    BrokenLink = "broken-link",
    /// A node cannot open connections to another; the other can open them.
    OneWayLink = "one-way-link",
    /// No other node can open connections to a node; that node can open them.
    NobodyDials = "nobody-dials",
    /// A node can open connections to no other node; the others can open them.
    DialsNobody = "dials-nobody",
    /// Each link of a node works, is broken, or works in one direction.
    MixedLinks = "mixed-links",
    /// Calls between nodes arrive, but their answers are lost.
    LoseAnswers = "lose-answers",
    /// All traffic of a node is delayed.
    Delay = "delay",
    /// The connections of a node are reset repeatedly.
    Reset = "reset",
    /// A bit flips in a follower's log while it is down.
    FlipBit = "flip-bit",
    /// A replica is moved to another node, or leadership is transferred.
    Membership = "membership",
    /// A node joins and replaces another one, which leaves.
    ReplaceNode = "replace-node",
    /// A node is decommissioned; another one joins.
    Decommission = "decommission",
    /// A node is drained of its leaders, restarted, and leads again.
    Drain = "drain",
}

impl Class {
    /// Returns whether only links between nodes fail, so that every client has to make progress meanwhile.
    #[must_use]
    pub const fn is_of_links(self) -> bool {
        matches!(
            self,
            Self::IsolateFromPeers
                | Self::CutLeaderOut
                | Self::CutLeaderIn
                | Self::BrokenLink
                | Self::OneWayLink
                | Self::NobodyDials
                | Self::DialsNobody
                | Self::MixedLinks
        )
    }
}

/// Applies a fault and undoes it.
pub(super) async fn inject(class: Class, scene: &mut Scene, dice: &mut Dice) {
    let leader = scene.leader(dice).await;
    let other = scene.other_than(leader, dice);
    match class {
        Class::Membership => return members::change(scene, dice).await,
        Class::ReplaceNode => return nodes::replace(scene, dice).await,
        Class::Decommission => return nodes::decommission(scene, dice).await,
        Class::Drain => return nodes::drain(scene, dice).await,
        Class::LoseAnswers => return links::lose_answers(scene, dice).await,
        _ if class.is_of_links() => return links::cut(class, scene, dice).await,
        _ => {}
    }
    let victim = match class {
        Class::KillAll => 0,
        Class::KillFollower | Class::FlipBit => other,
        _ => leader,
    };
    scene.begin(class, victim).await;
    match class {
        Class::KillLeader | Class::KillFollower => kill(scene, victim, dice).await,
        Class::KillAll => kill_all(scene).await,
        Class::StopLeader => restart(scene, victim, dice).await,
        Class::PauseLeader => {
            scene.cluster.pause(victim);
            scene.hold_fault(dice.millis(SHORTEST_MS, scene.plan.pause_max_ms)).await;
            scene.cluster.resume(victim);
        }
        Class::FlipBit => flip_bit(scene, victim, dice).await,
        _ => cut(class, scene, leader, dice).await,
    }
    scene.end(class);
}

async fn kill(scene: &mut Scene, node: u64, dice: &mut Dice) {
    scene.cluster.kill(node);
    scene.hold_fault(dice.millis(200, 2_500)).await;
    scene.cluster.start_one(node).await;
}

async fn kill_all(scene: &mut Scene) {
    for node in scene.cluster.ids() {
        scene.cluster.kill(node);
    }
    scene.cluster.start().await;
}

/// Stops a node cleanly, and starts it again.
pub(super) async fn restart(scene: &mut Scene, node: u64, dice: &mut Dice) {
    if let Some(stopped) = scene.cluster.stop(node).await {
        let is_success = stopped.status.is_some_and(|status| status.success());
        assert!(is_success, "node {node} ended with {:?} after {:?}", stopped.status, stopped.after);
    }
    scene.hold_fault(dice.millis(0, 1_000)).await;
    scene.cluster.start_one(node).await;
}

/// Disturbs the connections of a node to the other nodes and to clients.
async fn cut(class: Class, scene: &mut Scene, leader: u64, dice: &mut Dice) {
    let block = if dice.once_in(2) { Block::Drop } else { Block::Hold };
    let network = scene.cluster.network().clone();
    let peers: Vec<u64> = scene.cluster.ids().into_iter().filter(|id| *id != leader).collect();
    let length = dice.millis(SHORTEST_MS, scene.plan.cut_max_ms);
    match class {
        Class::Isolate => {
            peers.iter().for_each(|peer| network.cut(End::Node(leader), End::Node(*peer), block));
            network.cut(End::Node(leader), End::Client, block);
        }
        Class::Delay => {
            let delay = dice.millis(20, 150);
            peers.iter().for_each(|peer| network.delay(End::Node(leader), End::Node(*peer), delay));
            network.delay(End::Node(leader), End::Client, delay);
        }
        Class::Reset => {
            for _ in 0..5 {
                peers.iter().for_each(|peer| network.cut(End::Node(leader), End::Node(*peer), Block::Reset));
                network.cut(End::Node(leader), End::Client, Block::Reset);
                tokio::time::sleep(dice.millis(10, 100)).await;
                network.heal();
                tokio::time::sleep(dice.millis(100, 500)).await;
            }
        }
        _ => {}
    }
    if class != Class::Reset {
        scene.hold_fault(length).await;
    }
    network.heal();
}

/// Damages the log of a stopped node, which must recover completely. If the damage is detected only later, when a
/// sealed segment is read, the node stops and names the file, and [`Scene::repair`] restarts it.
async fn flip_bit(scene: &mut Scene, node: u64, dice: &mut Dice) {
    scene.cluster.kill(node);
    let folder = scene.cluster.data(node).join("logs");
    let logs = damage::files(&folder).into_iter().filter(|(path, _)| scene.is_of_topic(path) && is_segment(path));
    let logs: Vec<_> = logs.collect();
    if let Some((path, _)) = dice.choose(&logs) {
        // Choose a byte inside a frame, not in the preallocated space after the frames.
        if let Some(byte) = scene.some_byte_of_a_frame(path, dice) {
            damage::flip_bit(path, byte, u8::try_from(dice.below(8)).unwrap_or(0));
            scene.history.remark(format!("flipped a bit of byte {byte} of {}", path.display()));
        }
    }
    scene.hold_fault(Duration::ZERO).await;
    scene.cluster.spawn(node);
    // The start reads a sealed segment if it has to apply entries from it.
    if let Err(why) = scene.cluster.try_ready(node).await {
        assert!(!scene.cluster.is_alive(node), "node {node} {why}; its log: {}", scene.cluster.log_tail(node));
        scene.revive().await;
    }
    // Raft cannot survive two damaged replicas out of three, so each is repaired before the next fault.
    scene.repair().await;
}

fn is_segment(path: &std::path::Path) -> bool {
    path.extension().is_some_and(|extension| extension == "segment")
}

/// Returns the time until the next fault.
pub(super) fn calm(dice: &mut Dice, longest: Duration) -> Duration {
    dice.millis(300, u64::try_from(longest.as_millis()).unwrap_or(300).max(300))
}
