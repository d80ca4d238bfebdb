//! Finds the problems of the network between nodes: nodes that are cut off, and links that lead through other nodes.

use std::collections::BTreeMap;

use highwater_proto::internal::v1::NodeDescription;
use highwater_types::NodeId;

use super::{Checks, Critical, Warning};

/// The report of a node about its links.
#[derive(Clone, Debug, Default)]
pub struct Links {
    is_isolated: bool,
    /// The nodes that it reaches only through another one, each with the first relay.
    relays: BTreeMap<u64, u64>,
}

impl Links {
    /// Returns the links in the description of a node.
    pub fn of(node: &NodeDescription) -> Self {
        Self { is_isolated: node.is_isolated, relays: node.relays.clone().into_iter().collect() }
    }
}

impl Checks<'_> {
    pub(super) fn links(&mut self, node: NodeId) {
        let Some(Links { is_isolated, relays }) = self.reports.get(&node).map(|report| &report.links) else { return };
        if *is_isolated {
            let text = format!("node {node} is cut off from a majority of the cluster, and refuses clients");
            let advice = "start the nodes that are down, or repair the network in both directions";
            self.note(Critical, "node-isolated", text, advice);
        }
        for (other, relay) in relays {
            let text = format!("node {node} reaches node {other} only through node {relay}");
            let advice = "repair the network between the two nodes; until then they depend on the node in between";
            self.note(Warning, "link-relayed", text, advice);
        }
    }
}
