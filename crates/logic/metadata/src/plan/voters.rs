//! Selects the voters of the metadata group. All other nodes are learners in it.

use std::collections::BTreeSet;

use highwater_types::{FeatureLevel, NodeId};

use crate::image::MetadataImage;
use crate::node::{Member, NodeState, Standing};
use crate::racks::rack_mates;

/// The number of ready nodes from which five vote.
const LARGE_CLUSTER: usize = 7;

/// Returns the nodes that should vote, given the current voters.
///
/// Three nodes vote. Five do so in a large cluster, and then for as long as it has five nodes. With two nodes the voters stay
/// as they are: a second voter would make the cluster depend on both nodes. A voter that does not answer remains one,
/// because it usually returns soon, unless it is lost.
pub fn metadata_voters(image: &MetadataImage, voters: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
    let may: Vec<&Member> = image.members().filter(|member| member.state != NodeState::Decommissioning).collect();
    let mut chosen: Vec<&Member> = may.iter().copied().filter(|member| voters.contains(&member.node())).collect();
    // Any version may be the controller, and an older one would not agree.
    let may_improve = image.feature_level() >= FeatureLevel::AUTOPILOT;
    let is_large = may_improve && may.iter().filter(|member| member.is_ready()).count() >= LARGE_CLUSTER;
    let count = match may.len() {
        5.. if voters.len() >= 5 || is_large => 5,
        3.. => 3,
        _ => chosen.len().max(1),
    };
    while chosen.len() > count {
        let gone = chosen.iter().map(|member| (member.is_fenced, mates(member, &chosen), member.node())).max();
        chosen.retain(|member| gone.is_none_or(|(_, _, gone)| member.node() != gone));
    }
    while chosen.len() < count {
        match best_addition(&may, &chosen) {
            Some(next) => chosen.push(next),
            None => break,
        }
    }
    while may_improve && let Some(better) = improved(&may, &chosen) {
        chosen = better;
    }
    match chosen.is_empty() {
        true => voters.clone(),
        false => chosen.into_iter().map(Member::node).collect(),
    }
}

/// Replaces a lost voter, or one that shares its rack although another node need not.
fn improved<'a>(may: &[&'a Member], chosen: &[&'a Member]) -> Option<Vec<&'a Member>> {
    let is_lost = |member: &Member| member.standing == Standing::Lost;
    let worst = chosen.iter().max_by_key(|member| (is_lost(member), mates(member, chosen), member.node()))?;
    let mut better: Vec<&Member> = chosen.iter().copied().filter(|member| member.node() != worst.node()).collect();
    let next = best_addition(may, &better)?;
    // While a voter is down, a change could leave the new voters without a majority.
    let spreads = mates(next, &better) < mates(worst, &better) && chosen.iter().all(|member| !member.is_fenced);
    better.push(next);
    (is_lost(worst) || spreads).then_some(better)
}

fn best_addition<'a>(may: &[&'a Member], chosen: &[&Member]) -> Option<&'a Member> {
    let is_new = |member: &&Member| member.is_ready() && !chosen.iter().any(|chosen| chosen.node() == member.node());
    may.iter().copied().filter(is_new).min_by_key(|member| (mates(member, chosen), member.node()))
}

/// Returns how many other voters are in the rack of a node.
fn mates(member: &Member, voters: &[&Member]) -> usize {
    let others = voters.iter().filter(|other| other.node() != member.node());
    rack_mates(&member.registration.rack, others.map(|other| other.registration.rack.as_str()))
}
