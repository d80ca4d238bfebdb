//! Selects the voters of the metadata group. All other nodes are learners in it.

use std::collections::BTreeSet;

use highwater_types::NodeId;

use crate::image::MetadataImage;
use crate::node::{Member, NodeState};
use crate::racks::rack_mates;

/// Returns the nodes that should vote, given the current voters.
///
/// Three nodes vote, or five if five vote now and the cluster has as many. With two nodes the voters stay as they are:
/// a second voter would make the cluster depend on both nodes. A voter that does not answer remains one, because it
/// usually returns soon.
pub fn metadata_voters(image: &MetadataImage, voters: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
    let may: Vec<&Member> = image.members().filter(|member| member.state != NodeState::Decommissioning).collect();
    let mut chosen: Vec<&Member> = may.iter().copied().filter(|member| voters.contains(&member.node())).collect();
    let count = match may.len() {
        5.. if voters.len() >= 5 => 5,
        3.. => 3,
        _ => chosen.len().max(1),
    };
    while chosen.len() > count {
        let gone = chosen.iter().map(|member| (member.is_fenced, mates(member, &chosen), member.node())).max();
        chosen.retain(|member| gone.is_none_or(|(_, _, gone)| member.node() != gone));
    }
    while chosen.len() < count {
        let is_new =
            |member: &&Member| member.is_ready() && !chosen.iter().any(|chosen| chosen.node() == member.node());
        let next = may.iter().copied().filter(is_new).min_by_key(|member| (mates(member, &chosen), member.node()));
        match next {
            Some(next) => chosen.push(next),
            None => break,
        }
    }
    match chosen.is_empty() {
        true => voters.clone(),
        false => chosen.into_iter().map(Member::node).collect(),
    }
}

/// Returns how many other voters are in the rack of a node.
fn mates(member: &Member, voters: &[&Member]) -> usize {
    let others = voters.iter().filter(|other| other.node() != member.node());
    rack_mates(&member.registration.rack, others.map(|other| other.registration.rack.as_str()))
}
