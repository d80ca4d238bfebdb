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
//! The other nodes do not wait for ever until this one has a change. So it also stops serving by metadata that it doubts:
//! - After a freeze, the gate of its connections is closed. Requests wait there until the node has the current metadata.
//! - If that takes too long, or the node does not apply a change that another one waits for, it refuses clients.
//!
//! Never: judges a node that is still starting. One that has a new address is not dialed until it has registered it, and
//! may have to become the controller for that.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{Fuse, FusedFuture};
use highwater_metadata::Member;
use highwater_net::Gate;
use highwater_types::NodeId;
use tokio::sync::watch;
use tokio::time::sleep;

use super::metadata::Metadata;
use super::{LocalReplicas, NodeOptions};
use crate::clock::Clock;
use crate::majority::is_majority;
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

/// The time without a check after which the node counts as frozen. The rest of [`ISOLATED_AFTER`] is for a node that was
/// frozen more briefly, in which it connects again.
const FROZEN_AFTER: Duration = Duration::from_millis(2_500);

/// The number of checks for which the node may doubt its metadata before it refuses clients. They take longer than an election,
/// and less than the other nodes wait for a node that applies nothing.
const DOUBTFUL_CHECKS_MAX: u32 = 24;

/// The contact of this node with its cluster. Cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct NodeContact {
    peers: Peers,
    pub(super) gate: Gate,
    clock: Clock,
    /// Set once the cluster has accepted the node.
    pub(super) is_ready: watch::Sender<bool>,
}

/// The reasons for which the metadata of a node that is in contact may be out of date.
#[derive(Debug, Default)]
struct Doubts {
    /// The checks since a freeze.
    after_freeze: Option<u32>,
    /// A revision that another node has waited for and this one lacks, and the checks since then.
    lacking: Option<(u64, u32)>,
}

impl Doubts {
    /// Counts a check, and returns whether a doubt has lasted too long.
    fn count_check(&mut self, is_gate_open: bool, metadata: &Metadata) -> bool {
        if !is_gate_open {
            if self.after_freeze.is_none() {
                tracing::info!("this node was frozen, and lets requests wait until it has the current metadata");
            }
            *self.after_freeze.get_or_insert(0) += 1;
        }
        let controller = &metadata.controller;
        let lacking = self.lacking.filter(|(revision, _)| controller.lacks(*revision));
        let (revision, checks) = lacking.unwrap_or_else(|| (controller.awaited_revision(), 0));
        self.lacking = controller.lacks(revision).then_some((revision, checks.saturating_add(1)));
        self.after_freeze.max(self.lacking.map(|(_, checks)| checks)) >= Some(DOUBTFUL_CHECKS_MAX)
    }
}

/// Leaves the gate open when the checks end, so that a node which stops can finish its requests.
struct OpenAtEnd<'a>(&'a Gate);

impl Drop for OpenAtEnd<'_> {
    fn drop(&mut self) {
        self.0.open();
    }
}

impl NodeContact {
    pub(super) fn new(peers: Peers, options: &NodeOptions) -> Self {
        Self { peers, gate: options.gate.clone(), clock: options.clock.clone(), is_ready: watch::Sender::new(false) }
    }

    /// Returns whether the node has no reason to doubt its metadata. Only then may it delete records by the settings of a topic.
    pub(super) fn has_current_metadata(&self) -> bool {
        *self.is_ready.borrow() && self.peers.contact() == Contact::Majority && self.gate.is_open()
    }

    /// Keeps the contact and the gate current, from the moment at which the node is ready.
    pub(super) async fn watch(self, router: Router, replicas: LocalReplicas, metadata: Arc<Metadata>) {
        // `self` holds the sender, so the channel cannot close.
        let _ = self.is_ready.subscribe().wait_for(|is_ready| *is_ready).await;
        let Self { peers, gate, .. } = &self;
        let _open_at_end = OpenAtEnd(gate);
        let mut failed_checks: u32 = 0;
        let mut doubts = Doubts::default();
        let mut catching_up = std::pin::pin!(Fuse::terminated());
        loop {
            if doubts.after_freeze.is_none() {
                self.keep_gate_open(&router);
            }
            let has_caught_up = tokio::select! {
                biased;
                () = &mut catching_up => true,
                () = sleep(CHECK_INTERVAL) => is_planted(Bug::ReturningNodeServes),
            };
            if has_caught_up && doubts.after_freeze.take().is_some() {
                self.keep_gate_open(&router);
            }

            let has_voters = self.reaches_majority(&router, &replicas.metadata_members().voters);
            let nodes = router.image().members().map(Member::node).collect();
            let has_majority = has_voters || self.reaches_majority(&router, &nodes);
            failed_checks = if has_majority { 0 } else { failed_checks.saturating_add(1) };

            let is_overdue = doubts.count_check(gate.is_open(), &metadata);
            let old = peers.contact();
            let is_returning = old.refuses_clients() && !has_caught_up;
            // Only the voters can provide the current metadata.
            let must_catch_up = has_voters && (is_overdue || is_returning);
            let contact = next_contact(old, failed_checks, must_catch_up);
            log(old, contact, failed_checks);
            peers.set_contact(contact);

            // From here on, requests are refused, or there are no voters to wait for.
            if is_overdue || contact.refuses_clients() {
                doubts.after_freeze = None;
            }
            if contact != Contact::Returning && doubts.after_freeze.is_none() {
                catching_up.set(Fuse::terminated());
            } else if catching_up.is_terminated() {
                catching_up.set(metadata.wait_until_current().fuse());
            }
        }
    }

    fn reaches_majority(&self, router: &Router, nodes: &BTreeSet<NodeId>) -> bool {
        is_majority(nodes, |node| node == router.node() || self.peers.is_connected_both_ways(node))
    }

    fn keep_gate_open(&self, router: &Router) {
        // Nothing can change while the only node of a cluster is frozen.
        if router.image().members().nth(1).is_none() {
            return self.gate.open();
        }
        self.gate.open_for(FROZEN_AFTER, self.clock.instant());
    }
}

fn next_contact(old: Contact, failed_checks: u32, must_catch_up: bool) -> Contact {
    match failed_checks {
        0 if must_catch_up => Contact::Returning,
        0 => Contact::Majority,
        _ if old.refuses_clients() => Contact::Isolated,
        CHECKS_MAX.. if !is_planted(Bug::IsolatedNodeServes) => Contact::Isolated,
        _ => Contact::Lost,
    }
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
        (Contact::Majority | Contact::Lost, Contact::Returning) => tracing::warn!(
            "this node does not get the current metadata, and refuses clients until it has it; check its disk"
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
