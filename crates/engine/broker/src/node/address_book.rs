//! Passes the addresses and identities of the other nodes from the image to the links.
//!
//! Owns: the updates of [`Peers`] from the image, and the detection that this node was removed from the cluster.
//!
//! Invariant: a node that `cluster.addresses` lists is never dialed at another address that the metadata has for it. This
//! directory may be a copy, whose original still runs there.

use std::collections::BTreeMap;
use std::sync::Arc;

use highwater_metadata::MetadataImage;
use highwater_storage::Identity;
use highwater_types::NodeId;
use tokio::sync::watch;

use super::StartError;
use super::formation::{ClusterOptions, FormationError};
use super::long_wait::LongWait;
use super::supervise::{Failures, NodeFailure};
use crate::clock::Clock;
use crate::peer::Peers;

/// Returns the addresses of the first voters, which apply until the image has some.
pub(super) fn of_first_voters(options: &ClusterOptions) -> BTreeMap<NodeId, String> {
    (1..).map(NodeId::new).zip(options.first_voters.iter().cloned()).chain(options.addresses.clone()).collect()
}

/// Checks that the new addresses of a cluster, if there are any, fit this node.
pub(super) fn check_listed(options: &ClusterOptions, identity: Option<Identity>) -> Result<(), FormationError> {
    match identity {
        _ if options.addresses.is_empty() => Ok(()),
        None => Err(FormationError::NothingToMove),
        Some(Identity { node, .. }) if options.addresses.get(&node) == Some(&options.peer_address) => Ok(()),
        Some(Identity { node, .. }) => Err(FormationError::NotListed { node, own: options.peer_address.clone() }),
    }
}

/// Waits until the image has the new address of every node that has moved. Before that, clients and forwarded requests
/// would be sent to the former addresses.
pub(super) async fn until_moved(
    options: &ClusterOptions,
    mut images: watch::Receiver<Arc<MetadataImage>>,
    clock: &Clock,
) -> Result<(), StartError> {
    let has_moved = |image: &Arc<MetadataImage>| {
        image.nodes().all(|node| options.addresses.get(&node.node).is_none_or(|address| *address == node.peer_address))
    };
    let mut wait = LongWait::new(clock);
    loop {
        if let Ok(moved) = tokio::time::timeout(wait.until_next(), images.wait_for(has_moved)).await {
            return moved.map(drop).map_err(|_| StartError::Interrupted);
        }
        let advice = "start every node that it lists, at the listed address, or take a lost one out of the list";
        wait.log("for the other nodes of cluster.addresses", advice);
    }
}

/// Follows the image until `stop`.
pub(super) async fn keep(
    own: NodeId,
    options: ClusterOptions,
    mut images: watch::Receiver<Arc<MetadataImage>>,
    peers: Peers,
    failures: Failures,
    stop: impl Future<Output = ()>,
) {
    tokio::pin!(stop);
    loop {
        let image = Arc::clone(&images.borrow_and_update());
        peers.set_addresses(of_nodes(&image, &options));
        let directories = image.nodes().map(|node| (node.node, node.uuid)).collect();
        peers.set_known(directories, image.removed().map(|(node, _)| node).collect());
        // An old image may lack a removal, but never contains a false one.
        if image.is_removed(own) {
            failures.report(NodeFailure::Removed { node: own });
        }
        tokio::select! {
            () = &mut stop => return,
            changed = images.changed() => if changed.is_err() { return },
        }
    }
}

/// Returns the nodes of an image with their addresses for other nodes; while it is empty, the first voters.
pub(super) fn of_nodes(image: &MetadataImage, options: &ClusterOptions) -> BTreeMap<NodeId, String> {
    if image.cluster().is_none() {
        return of_first_voters(options);
    }
    let known = image.nodes().filter(|node| !node.peer_address.is_empty());
    known.map(|node| (node.node, options.addresses.get(&node.node).unwrap_or(&node.peer_address).clone())).collect()
}
