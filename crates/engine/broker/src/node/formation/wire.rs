//! The encoding of formation's messages.

use bytes::Bytes;
use highwater_metadata::NodeRegistration;
use highwater_proto::internal::v1::{Found, Founded, Identified, Joined, NodeAddress};
use highwater_storage::Identity;
use highwater_types::{ClusterId, FeatureLevel, NodeId, NodeUuid};

use super::decide::{FormationStatus, Offer};
use super::{ClusterOptions, FormationError};

pub(in crate::node) fn bytes(id: [u8; 16]) -> Bytes {
    Bytes::copy_from_slice(&id)
}

pub(super) fn bad_answer(address: &str, what: &'static str) -> FormationError {
    FormationError::BadAnswer { address: address.to_owned(), what }
}

fn id(bytes: &[u8]) -> Option<[u8; 16]> {
    bytes.try_into().ok()
}

pub(super) fn found(offer: &Offer) -> Found {
    let Offer { cluster, place, first_voters } = offer;
    let voter = |(node, address): (u64, &String)| NodeAddress { node, address: address.clone(), uuid: Bytes::new() };
    let voters = (1..).zip(first_voters).map(voter).collect();
    Found { cluster: bytes(cluster.to_bytes()), node: place.get(), voters }
}

/// Decodes an offer; `None` if it is incomplete.
pub(in crate::node) fn offer(found: Found) -> Option<Offer> {
    let Found { cluster, node, voters } = found;
    let first_voters = voters.into_iter().map(|voter| voter.address).collect();
    Some(Offer { cluster: ClusterId::from_bytes(id(&cluster)?), place: NodeId::new(node), first_voters })
}

/// Encodes the message that this node has accepted a place.
pub(in crate::node) fn founded(
    identity: Identity,
    status: &FormationStatus,
    options: &ClusterOptions,
    address: &str,
) -> Founded {
    let uuid = bytes(identity.uuid.to_bytes());
    let (grpc_address, rack) = (address.to_owned(), options.rack.clone());
    let feature_level = FeatureLevel::NEWEST.get();
    Founded { uuid, grpc_address, rack, is_formed: status.formed.is_some(), feature_level }
}

pub(super) fn registration(node: NodeId, address: &str, founded: Founded) -> Result<NodeRegistration, FormationError> {
    let Founded { uuid, grpc_address, rack, .. } = founded;
    let uuid = id(&uuid).ok_or_else(|| bad_answer(address, "its UUID"))?;
    let uuid = NodeUuid::from_bytes(uuid);
    // Each node registers its other addresses itself when it starts.
    let (address, peer_address) = (grpc_address, address.to_owned());
    Ok(NodeRegistration { address, peer_address, rack, ..NodeRegistration::new(node, uuid) })
}

/// Encodes the answer to the question for this node's identity.
pub(in crate::node) fn identified(status: &FormationStatus) -> Identified {
    let FormationStatus { identity, formed, first_voters } = status;
    let address = |(node, uuid): (&NodeId, &NodeUuid)| NodeAddress {
        node: node.get(),
        address: String::new(),
        uuid: bytes(uuid.to_bytes()),
    };
    Identified {
        cluster: identity.map(|identity| bytes(identity.cluster.to_bytes())).unwrap_or_default(),
        node: identity.map_or(0, |identity| identity.node.get()),
        uuid: identity.map(|identity| bytes(identity.uuid.to_bytes())).unwrap_or_default(),
        is_formed: formed.is_some(),
        nodes: formed.iter().flatten().map(address).collect(),
        first_voters: first_voters.clone(),
        ..Identified::default()
    }
}

pub(super) fn status(address: &str, identified: Identified) -> Result<FormationStatus, FormationError> {
    let Identified { cluster, node, uuid, is_formed, nodes, first_voters, .. } = identified;
    let identity = match (id(&cluster), id(&uuid)) {
        (Some(cluster), Some(uuid)) => Some(Identity {
            cluster: ClusterId::from_bytes(cluster),
            node: NodeId::new(node),
            uuid: NodeUuid::from_bytes(uuid),
        }),
        _ if cluster.is_empty() => None,
        _ => return Err(bad_answer(address, "a complete identity")),
    };
    let known = |known: NodeAddress| {
        let uuid = id(&known.uuid).ok_or_else(|| bad_answer(address, "the UUID of a node"))?;
        Ok::<_, FormationError>((NodeId::new(known.node), NodeUuid::from_bytes(uuid)))
    };
    let formed = is_formed.then(|| nodes.into_iter().map(known).collect()).transpose()?;
    Ok(FormationStatus { identity, formed, first_voters })
}

pub(super) fn joined(address: &str, joined: &Joined, uuid: NodeUuid) -> Result<Identity, FormationError> {
    let cluster = id(&joined.cluster).ok_or_else(|| bad_answer(address, "its cluster"))?;
    if joined.node == 0 {
        return Err(bad_answer(address, "a place"));
    }
    Ok(Identity { cluster: ClusterId::from_bytes(cluster), node: NodeId::new(joined.node), uuid })
}
