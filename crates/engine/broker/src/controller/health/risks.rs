//! Finds what the failure of one node or of one rack would take down. That may be intended, so these are notices.

use std::collections::{BTreeMap, BTreeSet};

use highwater_metadata::plan::{Survey, pause_of};
use highwater_metadata::{MetadataImage, NodeState, Standing, Topic};
use highwater_types::NodeId;

use super::{Checks, Notice, Problem};

/// The number of replicas from which a partition can go on without one of them.
const REPLICAS_MIN: usize = 3;

const MORE_REPLICAS: &str = "give it three replicas with `highwater topic alter --replicas 3`";

/// Returns the risks of a cluster, given the voters of its metadata.
pub fn risks(image: &MetadataImage, voters: &BTreeSet<NodeId>, survey: &Survey) -> Vec<Problem> {
    let no_reports = BTreeMap::new();
    let mut checks = Checks::new(image, &no_reports, None);
    checks.few_replicas(None);
    checks.racks(voters);
    let has_work = image.members().any(|member| member.is_fenced || member.standing == Standing::New);
    if let Some(pause) = pause_of(image, survey).filter(|_| has_work) {
        let advice = "it continues by itself; `highwater cluster balance` and `decommission` work meanwhile";
        checks.note(Notice, "autopilot-paused", format!("the autopilot pauses, because {pause}"), advice);
    }
    checks.finish()
}

/// Returns the topics that are unavailable while a node is stopped, however long one waits before.
pub fn risks_without(node: NodeId, image: &MetadataImage) -> Vec<Problem> {
    let no_reports = BTreeMap::new();
    let mut checks = Checks::new(image, &no_reports, None);
    checks.few_replicas(Some(node));
    checks.finish()
}

impl Checks<'_> {
    fn few_replicas(&mut self, on: Option<NodeId>) {
        let image = self.image;
        if image.members().filter(|member| member.state != NodeState::Decommissioning).count() < REPLICAS_MIN {
            return;
        }
        for topic in image.topics() {
            let Some(replicas) = fewest_replicas(topic, on).filter(|replicas| *replicas < REPLICAS_MIN) else {
                continue;
            };
            let has = if replicas == 1 { "only one replica" } else { "only two replicas" };
            let node = on.map_or_else(|| "one of its nodes".to_owned(), |node| format!("node {node}"));
            let text = format!("topic '{}' has {has}, so it is unavailable while {node} is down", topic.name);
            self.note(Notice, "few-replicas", text, MORE_REPLICAS);
        }
    }

    /// A cluster in one rack is meant to be there.
    fn racks(&mut self, voters: &BTreeSet<NodeId>) {
        let image = self.image;
        let racks: BTreeSet<&str> = image.nodes().map(|node| node.rack.as_str()).collect();
        if racks.len() < 2 {
            return;
        }
        let mut partitions: BTreeMap<&str, usize> = BTreeMap::new();
        for (_, _, held) in image.partitions().filter(|(_, _, held)| held.target_replicas().len() >= REPLICAS_MIN) {
            for rack in decisive_racks(image, held.target_replicas()) {
                *partitions.entry(rack).or_default() += 1;
            }
        }
        let advice = "have nodes in at least three racks, and run `highwater cluster balance`";
        for rack in decisive_racks(image, &Vec::from_iter(voters.iter().copied())) {
            let text = format!("the whole cluster is unavailable without rack '{rack}', which has most of its voters");
            self.note(Notice, "rack-decisive", text, advice);
        }
        for (rack, count) in partitions {
            let text =
                format!("{count} partitions are unavailable without rack '{rack}', which has most of their replicas");
            self.note(Notice, "rack-decisive", text, advice);
        }
    }
}

/// Returns the fewest replicas that a partition of a topic is to have, of all partitions or of those on one node.
fn fewest_replicas(topic: &Topic, on: Option<NodeId>) -> Option<usize> {
    let concerned = topic.partitions.iter().filter(|held| on.is_none_or(|node| held.holds(node)));
    concerned.map(|held| held.replicas.len().max(topic.replicas_of(held) as usize)).min()
}

/// Returns the racks without which these nodes have no majority.
fn decisive_racks<'a>(image: &'a MetadataImage, nodes: &[NodeId]) -> BTreeSet<&'a str> {
    let racks = || nodes.iter().filter_map(|node| image.node(*node)).map(|node| node.rack.as_str());
    let is_decisive =
        |rack: &&str| !rack.is_empty() && 2 * racks().filter(|other| other == rack).count() >= nodes.len();
    racks().filter(is_decisive).collect()
}
