//! Finds the partitions whose replicas share a rack although they need not.

use std::collections::BTreeMap;

use highwater_metadata::plan::{Survey, poorly_spread};
use highwater_metadata::{MetadataImage, Policy};
use highwater_types::NodeId;

use super::{Checks, Problem, Warning, node_list};

/// Returns the partitions that balancing would spread better over racks, each as a warning.
pub fn problems_of_racks(image: &MetadataImage, policy: &Policy, survey: &Survey) -> Vec<Problem> {
    let no_reports = BTreeMap::new();
    let mut checks = Checks::new(image, &no_reports, None);
    for (id, better) in poorly_spread(image, policy, survey) {
        let Some((topic, assignment)) = image.topic_by_id(id.topic).zip(image.assignment(id)) else { continue };
        let (now, possible) = (racks(image, &assignment.replicas), racks(image, &better));
        let text = format!(
            "partition {} of topic '{}' has replicas that share a rack: nodes [{}] are in racks [{now}], and \
             [{possible}] is possible",
            id.partition,
            topic.name,
            node_list(&assignment.replicas),
        );
        let advice = "run `highwater cluster balance`, so that the failure of one rack takes fewer replicas";
        checks.note(Warning, "rack-shared", text, advice);
    }
    checks.finish()
}

/// Returns the racks of these nodes for a message, with `-` for a node without one.
fn racks(image: &MetadataImage, nodes: &[NodeId]) -> String {
    let rack = |node: &NodeId| image.node(*node).map(|node| node.rack.as_str()).filter(|rack| !rack.is_empty());
    nodes.iter().map(|node| rack(node).unwrap_or("-")).collect::<Vec<_>>().join(",")
}
