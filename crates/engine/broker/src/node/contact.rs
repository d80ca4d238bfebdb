//! Decides whether this node is in contact with its cluster.
//!
//! Why: a node that is cut off cannot learn that others lead its partitions now, or that a user, a rule or a webhook is
//! gone. Its clients would wait at it for as long as the links are down.
//!
//! A node is in contact if it is connected in both directions, directly or through other nodes, to a majority of the
//! metadata voters or to a majority of all nodes. The second case keeps partitions available in a large cluster whose
//! voters are down. After an isolation, the node serves clients only when it has the current metadata, if it reaches the
//! voters that can provide it.
//!
//! Never: judges a node that is still starting. One that has a new address is not dialed until it has registered it, and
//! may have to become the controller for that.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::Fuse;
use highwater_metadata::Member;
use highwater_types::NodeId;
use tokio::sync::watch;
use tokio::time::sleep;

use super::LocalReplicas;
use super::metadata::Metadata;
use crate::peer::{Contact, Peers};
use crate::planted::{Bug, is_planted};
use crate::router::Router;

/// The pause between two checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The number of consecutive checks without a majority after which the node is isolated. Checks are counted instead of
/// time, so that a node that was paused has time to connect again.
const CHECKS_MAX: u32 = 7;

/// The silence after which a node that is cut off has noticed that. Three checks are added, because the two ends of a link
/// last heard each other at different times.
pub(crate) const ISOLATED_AFTER: Duration =
    crate::peer::SILENCE_MAX.saturating_add(CHECK_INTERVAL.saturating_mul(CHECKS_MAX + 3));

/// The check at which an isolation needs a person, ten seconds after it began. The last node of a cluster that is being
/// stopped is isolated, too.
const WARNING_CHECK: u32 = CHECKS_MAX + 40;

/// Keeps the contact in `peers` current, from the moment at which the node is ready.
pub(super) async fn watch(
    router: Router,
    replicas: LocalReplicas,
    metadata: Arc<Metadata>,
    peers: Peers,
    mut is_ready: watch::Receiver<bool>,
) {
    // The node holds the sender for longer than its tasks run.
    let _ = is_ready.wait_for(|is_ready| *is_ready).await;
    let mut failed_checks: u32 = 0;
    let mut catching_up = std::pin::pin!(Fuse::terminated());
    loop {
        let is_current = tokio::select! {
            biased;
            () = &mut catching_up => true,
            () = sleep(CHECK_INTERVAL) => is_planted(Bug::ReturningNodeServes),
        };
        let nodes: BTreeSet<NodeId> = router.image().members().map(Member::node).collect();
        let is_reached = |node: NodeId| node == router.node() || peers.is_connected_both_ways(node);
        let has_voters = is_majority(&replicas.metadata_members().voters, is_reached);
        failed_checks = if has_voters || is_majority(&nodes, is_reached) { 0 } else { failed_checks.saturating_add(1) };
        let old = peers.contact();
        let contact = match failed_checks {
            0 if old.refuses_clients() && has_voters && !is_current => Contact::Returning,
            0 => Contact::Majority,
            _ if old.refuses_clients() => Contact::Isolated,
            CHECKS_MAX.. if !is_planted(Bug::IsolatedNodeServes) => Contact::Isolated,
            _ => Contact::Lost,
        };
        if contact != old {
            let is_returning = contact == Contact::Returning;
            catching_up.set(if is_returning { metadata.wait_until_current().fuse() } else { Fuse::terminated() });
        }
        log(old, contact, failed_checks);
        peers.set_contact(contact);
    }
}

fn is_majority(nodes: &BTreeSet<NodeId>, is_reached: impl Fn(NodeId) -> bool) -> bool {
    2 * nodes.iter().filter(|node| is_reached(**node)).count() > nodes.len()
}

fn log(old: Contact, new: Contact, failed_checks: u32) {
    match (old, new) {
        (Contact::Majority | Contact::Lost, Contact::Isolated) => {
            tracing::info!("this node is not connected to a majority, and refuses clients");
        }
        (Contact::Isolated, Contact::Isolated) if failed_checks == WARNING_CHECK => tracing::warn!(
            "this node is cut off from its cluster, and refuses clients until it is connected to a majority again; \
             check the other nodes, and the network in both directions"
        ),
        (Contact::Isolated | Contact::Returning, Contact::Majority) => {
            tracing::info!("this node is connected to a majority again, and serves clients");
        }
        _ => {}
    }
}

/// Returns the other nodes of the cluster that this one is connected to.
pub(super) fn connected_others(router: &Router, peers: &Peers) -> Vec<NodeId> {
    let is_connected = |node: &NodeId| *node != router.node() && peers.is_connected(*node);
    router.image().nodes().map(|node| node.node).filter(is_connected).collect()
}
