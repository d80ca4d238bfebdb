//! The leaders of partitions, as clients are told them. For a partition without a replica here, the node remembers what it has
//! asked the replicas, and each new leader announces itself.
//!
//! An announcement can be lost. So a remembered leader is asked for again after some seconds, and at once if it is gone.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use highwater_metadata::MetadataImage;
use highwater_proto::internal::v1::control_request::Kind as Ask;
use highwater_proto::internal::v1::{ControlRequest, LeaderReport, LeaderReportTaken};
use highwater_types::{FeatureLevel, LeaderEpoch, NodeId, Term, TopicPartition};
use tokio::time::{Instant, timeout};

use super::{ANSWER_TIMEOUT, ClusterDescription, wire};
use crate::partition::partition_of;
use crate::raft::PeerNetwork;
use crate::router::Held;

/// The time for which a leader is remembered.
const VALID_FOR: Duration = Duration::from_secs(10);
/// The most partitions in one announcement.
const REPORTED_MAX: usize = 10_000;

/// The leaders of partitions, with their epochs.
pub type Leaders = HashMap<TopicPartition, (NodeId, LeaderEpoch)>;

#[derive(Clone, Copy, Debug)]
struct Remembered {
    leader: NodeId,
    term: Term,
    until: Instant,
}

/// Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub(super) struct RemoteLeaders(Arc<Mutex<HashMap<TopicPartition, Remembered>>>);

impl RemoteLeaders {
    fn lock(&self) -> MutexGuard<'_, HashMap<TopicPartition, Remembered>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// An answer may arrive after the announcement of a later term.
    fn note(&self, leaders: impl Iterator<Item = (TopicPartition, NodeId, Term)>, now: Instant) {
        let mut known = self.lock();
        for (id, leader, term) in leaders {
            if known.len() == known.capacity() {
                known.retain(|_, it| now < it.until);
            }
            if known.get(&id).is_none_or(|it| it.term <= term || it.until <= now) {
                known.insert(id, Remembered { leader, term, until: now + VALID_FOR });
            }
        }
    }
}

impl ClusterDescription {
    /// Returns the leaders of partitions, as far as they are known.
    pub async fn leaders(&self, partitions: impl IntoIterator<Item = TopicPartition>) -> Leaders {
        let (mut leaders, unknown) = self.known_leaders(partitions);
        if unknown.is_empty() {
            return leaders;
        }
        let replicas = self.replicas(Some(unknown.clone())).await;
        let serving = |id: &TopicPartition| replicas.led(*id).map(|(leader, report)| (*id, leader, report.term));
        self.remote_leaders.note(unknown.iter().filter_map(serving), self.clock.instant());
        let image = self.router.image();
        let answered = unknown.into_iter().filter_map(|id| Some((id, replicas.shown_leader(id, &image)?)));
        leaders.extend(answered.filter(|(id, (leader, _))| has_replica(&image, *id, *leader)));
        leaders
    }

    /// Returns the leader of a partition if it is known without asking another node.
    pub fn known_leader(&self, id: TopicPartition) -> Option<NodeId> {
        let (leaders, _) = self.known_leaders([id]);
        leaders.get(&id).map(|(leader, _)| *leader)
    }

    /// Also returns the partitions for which other nodes have to be asked.
    fn known_leaders(&self, partitions: impl IntoIterator<Item = TopicPartition>) -> (Leaders, Vec<TopicPartition>) {
        let image = self.router.image();
        let now = self.clock.instant();
        let is_announced = image.feature_level() >= FeatureLevel::AUTOPILOT;
        let up: Vec<NodeId> = image.nodes().map(|it| it.node).filter(|node| self.is_up(&image, *node)).collect();
        let remembered = self.remote_leaders.lock();
        let mut leaders = Leaders::new();
        let mut unknown = Vec::new();
        for id in partitions {
            if let Some(term) = self.router.dormant_term(id) {
                leaders.insert(id, (self.router.node(), term.into()));
                continue;
            }
            let found = match self.router.held_partition(id).and_then(Held::open) {
                Some(handle) => {
                    let led = handle.leadership();
                    if led.leader.is_none_or(|leader| !up.contains(&leader)) {
                        handle.replica().note_wanted();
                    }
                    led.leader.filter(|leader| image.is_available(*leader)).map(|leader| (leader, led.epoch))
                }
                None => remembered
                    .get(&id)
                    .filter(|it| is_announced && now < it.until && up.contains(&it.leader))
                    .map(|it| (it.leader, it.term.into())),
            };
            match found {
                Some((leader, epoch)) if has_replica(&image, id, leader) => drop(leaders.insert(id, (leader, epoch))),
                _ => unknown.push(id),
            }
        }
        (leaders, unknown)
    }

    fn is_up(&self, image: &MetadataImage, node: NodeId) -> bool {
        self.is_reachable(node) && image.is_available(node)
    }

    pub(crate) fn take_leader_report(&self, from: NodeId, report: &LeaderReport) -> LeaderReportTaken {
        let led = report.keys.iter().zip(&report.terms);
        let led = led.filter_map(|(key, term)| Some((wire::partition(key)?, from, Term::new(*term))));
        self.remote_leaders.note(led, self.clock.instant());
        LeaderReportTaken {}
    }

    /// Announces the elections that this node wins. Those that it wins during one round share the next. Never returns.
    pub(crate) async fn announce_leaders(self, network: PeerNetwork) {
        loop {
            let won = network.won_elections().await;
            let image = self.router.image();
            if image.feature_level() < FeatureLevel::AUTOPILOT {
                continue;
            }
            let others = self.others();
            let mut reports: BTreeMap<NodeId, LeaderReport> = BTreeMap::new();
            for (key, term) in won.into_iter().take(REPORTED_MAX) {
                let id = partition_of(key);
                let Some(held) = image.assignment(id) else { continue };
                // A replica that is about to move away will need it too.
                for node in others.iter().filter(|node| held.is_moving() || !held.holds(**node)) {
                    let report = reports.entry(*node).or_default();
                    report.keys.push(wire::key(id));
                    report.terms.push(term.get());
                }
            }
            let ask = |(node, report)| self.peers.ask(node, ControlRequest { kind: Some(Ask::LeaderReport(report)) });
            let _asked_for_later = timeout(ANSWER_TIMEOUT, join_all(reports.into_iter().map(ask))).await;
        }
    }
}

/// A node that a partition has just left may still be known as its leader.
fn has_replica(image: &MetadataImage, partition: TopicPartition, node: NodeId) -> bool {
    image.assignment(partition).is_some_and(|held| held.holds(node))
}
