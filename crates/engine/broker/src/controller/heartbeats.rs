//! Heartbeats of the nodes: every node sends one to the controller twice a second.
//!
//! Owns: the last heartbeat of each node with its time, and the loop that sends those of this node. While this node
//! leads the metadata group, the same loop fences silent nodes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use highwater_metadata::MetadataImage;
use highwater_metadata::plan::Disk;
use highwater_proto::internal::v1::NodeHeartbeat;
use highwater_proto::internal::v1::control_request::Kind as Ask;
use highwater_proto::internal::v1::control_response::Kind as Answer;
use highwater_types::{FeatureLevel, NodeId, Timestamp};
use tokio::time::{Instant, MissedTickBehavior};

use super::ControllerHandle;
use super::failure_detector::{FRESH, FailureDetector, SILENCE_MAX};
use crate::cluster_description::is_upgrading;
use crate::peer::Contact;

/// The interval of the heartbeats, and of the controller's checks.
pub(super) const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);

const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(1);

/// A function that returns the content of this node's heartbeats.
pub(crate) type HeartbeatSource = Arc<dyn Fn() -> NodeHeartbeat + Send + Sync>;

/// The last heartbeats of the nodes, and when they arrived. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub(super) struct Heartbeats(Arc<Mutex<BTreeMap<NodeId, (Instant, NodeHeartbeat)>>>);

impl Heartbeats {
    pub(super) fn note(&self, node: NodeId, heartbeat: NodeHeartbeat, at: Instant) {
        self.lock().insert(node, (at, heartbeat));
    }

    /// Returns the last heartbeat of each node, and its age.
    pub(super) fn all(&self, now: Instant) -> BTreeMap<NodeId, (Duration, NodeHeartbeat)> {
        let aged = |(at, heartbeat): &(Instant, NodeHeartbeat)| (now.saturating_duration_since(*at), heartbeat.clone());
        self.lock().iter().map(|(node, received)| (*node, aged(received))).collect()
    }

    /// Returns the highest feature level that each node supports, of those with a recent heartbeat.
    pub(super) fn levels(&self, now: Instant) -> BTreeMap<NodeId, FeatureLevel> {
        let recent = self.all(now).into_iter().filter(|(_, (age, _))| *age < FRESH);
        recent.map(|(node, (_, heartbeat))| (node, FeatureLevel::new(heartbeat.feature_level))).collect()
    }

    /// Returns the disks of the nodes that have reported theirs.
    pub(super) fn disks(&self) -> BTreeMap<NodeId, Disk> {
        let disk = |heard: &NodeHeartbeat| Some(Disk::new(heard.stored_bytes?, heard.free_bytes, heard.floor_bytes));
        self.lock().iter().filter_map(|(node, (_, heard))| Some((*node, disk(heard)?))).collect()
    }

    /// Returns whether the nodes that are not fenced run different versions.
    pub(super) fn is_upgrading(&self, image: &MetadataImage) -> bool {
        let heard = self.lock();
        let alive = image.members().filter(|member| !member.is_fenced).filter_map(|member| heard.get(&member.node()));
        is_upgrading(alive.map(|(_, heard)| (heard.version.as_str(), heard.feature_level)))
    }

    /// Returns the median clock of the nodes that are alive; of two, the earlier one. `None` if there is no second
    /// clock to compare with. Only nodes of older versions, which do not compare clocks themselves, use it.
    pub(super) fn median_clock(&self, now: Instant) -> Option<Timestamp> {
        let heard = self.all(now).into_values().filter(|(age, heard)| *age < SILENCE_MAX && heard.clock_ms != 0);
        let clock = |(age, heard): (Duration, NodeHeartbeat)| {
            Timestamp::from_ms(heard.clock_ms).plus_ms(u64::try_from(age.as_millis()).unwrap_or(0))
        };
        let mut clocks: Vec<Timestamp> = heard.map(clock).collect();
        clocks.sort_unstable();
        clocks.get(clocks.len().checked_sub(1)? / 2).copied().filter(|_| clocks.len() > 1)
    }

    /// Forgets nodes that are not part of the cluster.
    pub(super) fn keep_members(&self, image: &MetadataImage) {
        self.lock().retain(|node, _| image.member(*node).is_some());
    }

    pub(super) fn heard_at(&self, node: NodeId) -> Option<Instant> {
        self.lock().get(&node).map(|(at, _)| *at)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, (Instant, NodeHeartbeat)>> {
        // Each change is a single step, so a panic elsewhere leaves the map intact.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Sends heartbeats to the leader of the metadata group. While this node is the leader, decides which nodes are alive.
pub(super) async fn run(controller: &ControllerHandle, facts: HeartbeatSource, stop: impl Future<Output = ()>) {
    tokio::pin!(stop);
    let mut ticks = tokio::time::interval(HEARTBEAT_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut detector = FailureDetector::default();
    loop {
        tokio::select! {
            biased;
            () = &mut stop => return,
            _ = ticks.tick() => {}
        }
        // A node that only reaches others, and is not reached by them, must be fenced, and must not fence them instead.
        if controller.peers.get().is_some_and(|peers| peers.contact() != Contact::Majority) {
            detector.reset();
            continue;
        }
        let leadership = *controller.replica.leadership().borrow();
        if leadership.is_leader && leadership.serves_writes {
            let now = controller.clock.instant();
            controller.heartbeats.note(controller.replica.node(), facts(), now);
            let image = Arc::clone(&controller.image().borrow());
            for command in detector.check(&image, &controller.heartbeats, leadership.term, now) {
                let _failed = controller.submit_own(command).await;
            }
            continue;
        }
        if let Some(leader) = leadership.other_leader() {
            send(controller, leader, facts()).await;
        }
        detector.reset();
    }
}

async fn send(controller: &ControllerHandle, leader: NodeId, heartbeat: NodeHeartbeat) {
    let asked = controller.ask(leader, Ask::NodeHeartbeat(heartbeat));
    match tokio::time::timeout(HEARTBEAT_TIMEOUT, asked).await {
        Ok(Ok(Some(Answer::Error(error)))) => {
            tracing::debug!(%leader, message = error.message, "the controller refused a heartbeat");
        }
        Ok(Ok(_)) => {}
        Ok(Err(error)) => tracing::debug!(%leader, %error, "a heartbeat did not reach the controller"),
        Err(_) => tracing::debug!(%leader, "the controller did not answer a heartbeat in time"),
    }
}
