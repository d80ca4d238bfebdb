//! The decisions of formation: pure functions of the settings and of the answers of other nodes.

use std::collections::BTreeMap;

use highwater_storage::Identity;
use highwater_types::{ClusterId, NodeId, NodeUuid};

use super::{ClusterOptions, FOUNDER, FormationError, Role};

/// The answer of a node to the question for its identity.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::node) struct FormationStatus {
    /// Its place; `None` while its data directory is empty.
    pub(in crate::node) identity: Option<Identity>,
    /// The nodes of its cluster, once that was formed.
    pub(in crate::node) formed: Option<BTreeMap<NodeId, NodeUuid>>,
    /// Its list of first voters.
    pub(in crate::node) first_voters: Vec<String>,
}

/// The offer of a place in a new cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::node) struct Offer {
    pub(in crate::node) cluster: ClusterId,
    pub(in crate::node) place: NodeId,
    /// The first voters as the founder has them.
    pub(in crate::node) first_voters: Vec<String>,
}

/// Returns the role of a node with an empty data directory.
pub(in crate::node) fn role(options: &ClusterOptions) -> Result<Role, FormationError> {
    let ClusterOptions { peer_address, first_voters, join, .. } = options;
    if first_voters.is_empty() {
        return Ok(if join.is_empty() { Role::Alone } else { Role::Joiner });
    }
    let places = (1..).map(NodeId::new).zip(first_voters.iter().cloned());
    let Some((place, _)) = places.clone().find(|(_, address)| address == peer_address) else {
        return Err(FormationError::NotNamed { voters: first_voters.clone(), own: peer_address.clone() });
    };
    if place != FOUNDER {
        return Ok(Role::Member { place });
    }
    let others: Vec<(NodeId, String)> = places.filter(|(other, _)| *other != place).collect();
    Ok(if others.is_empty() { Role::Alone } else { Role::Founder { others } })
}

/// Checks whether the answer of another first voter allows this node to form a new cluster.
pub(super) fn check_may_form(
    options: &ClusterOptions,
    address: &str,
    status: &FormationStatus,
) -> Result<(), FormationError> {
    check_may_wait(options, FOUNDER, address, status)?;
    match status.identity {
        None => Ok(()),
        Some(Identity { cluster, node, .. }) => {
            Err(FormationError::Abandoned { address: address.to_owned(), node, cluster })
        }
    }
}

/// Checks whether an offer of `place` can still come, by the answer of another first voter.
pub(super) fn check_may_wait(
    options: &ClusterOptions,
    place: NodeId,
    address: &str,
    status: &FormationStatus,
) -> Result<(), FormationError> {
    if let (Some(identity), Some(nodes)) = (status.identity, &status.formed) {
        let cluster = identity.cluster;
        return Err(match nodes.contains_key(&place) {
            true => FormationError::PlaceTaken { cluster, place },
            false => FormationError::FormedWithout { address: address.to_owned(), cluster },
        });
    }
    if status.first_voters != options.first_voters {
        return Err(FormationError::OtherList {
            address: address.to_owned(),
            theirs: status.first_voters.clone(),
            ours: options.first_voters.clone(),
        });
    }
    Ok(())
}

/// Accepts an offer, or refuses it. `new` is the UUID for a data directory that has none.
pub(in crate::node) fn accept_offer(
    options: &ClusterOptions,
    present: Option<Identity>,
    offer: &Offer,
    new: NodeUuid,
) -> Result<Identity, FormationError> {
    let Offer { cluster, place, first_voters } = offer;
    match present {
        Some(present) if present.cluster == *cluster && present.node == *place => return Ok(present),
        Some(present) => return Err(FormationError::HasAnother { present, offered: *place, cluster: *cluster }),
        None => {}
    }
    match role(options)? {
        Role::Member { place: own } if *first_voters == options.first_voters && own == *place => {
            Ok(Identity { cluster: *cluster, node: *place, uuid: new })
        }
        Role::Member { .. } => Err(FormationError::OtherList {
            address: first_voters.first().cloned().unwrap_or_default(),
            theirs: first_voters.clone(),
            ours: options.first_voters.clone(),
        }),
        Role::Alone => Err(FormationError::NotExpected { instead: "form a single-node cluster" }),
        Role::Founder { .. } => Err(FormationError::NotExpected { instead: "form the cluster itself" }),
        Role::Joiner => Err(FormationError::NotExpected { instead: "join a cluster" }),
    }
}
