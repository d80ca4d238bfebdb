//! The steps of formation that use the disk and the network.

use std::time::Duration;

use highwater_metadata::NodeRegistration;
use highwater_proto::internal::v1::control_request::Kind as Ask;
use highwater_proto::internal::v1::control_response::Kind as Answer;
use highwater_proto::internal::v1::error::Reason;
use highwater_proto::internal::v1::{ControlRequest, Join, WhoAreYou};
use highwater_storage::Identity;
use highwater_types::{ClusterId, FeatureLevel, NodeId, NodeUuid};

use super::decide::{FormationStatus, Offer, check_may_form, check_may_wait, role};
use super::{ClusterOptions, FOUNDER, FormationError, Role, wire};
use crate::clock::Clock;
use crate::node::local_node::LocalNode;
use crate::node::long_wait::LongWait;
use crate::node::{StartError, on_disk};
use crate::peer::Peers;
use crate::planted::{Bug, is_planted};

/// The pause before a node that did not answer is contacted again.
const PAUSE: Duration = Duration::from_millis(200);

/// The advice when other first voters do not answer for long.
const START_VOTERS: &str = "start the nodes of cluster.first_voters, or correct the setting";

/// Returns the identity in the data directory. If it has none, gets a place in a cluster first.
pub(in crate::node) async fn establish_identity(
    local: &LocalNode,
    peers: &Peers,
    clock: &Clock,
) -> Result<Identity, StartError> {
    if let Some(identity) = local.identity() {
        return Ok(identity);
    }
    let uuid = local.hello().uuid;
    let made = Identity { cluster: ClusterId::new(clock.unique_id()), node: FOUNDER, uuid };
    let identity = match role(local.options())? {
        Role::Alone => local.set_identity(made).await?,
        Role::Founder { others } => {
            wait_until_all_are_new(local.options(), peers, &others, clock).await?;
            local.set_identity(made).await?
        }
        Role::Member { place } => {
            let identity = wait_for_offer(local, peers, place, clock).await?;
            if is_planted(Bug::ReusedNodeId) { local.set_identity(identity).await? } else { identity }
        }
        Role::Joiner => {
            let data = local.data();
            let uuid = on_disk(move || Ok(data.joining_uuid(uuid)?)).await?;
            let identity = join_cluster(local, peers, uuid, clock).await?;
            local.set_identity(identity).await?
        }
    };
    tracing::info!(cluster = %identity.cluster, node = %identity.node, "first start: this node has received its id");
    Ok(identity)
}

/// Offers the other first voters their places until all have accepted. Returns their registrations and the highest
/// feature level that all support, or `None` if one of them reports that the cluster was formed already.
pub(in crate::node) async fn offer_places(
    options: &ClusterOptions,
    peers: &Peers,
    cluster: ClusterId,
    others: &[(NodeId, String)],
    clock: &Clock,
) -> Result<Option<(Vec<NodeRegistration>, FeatureLevel)>, FormationError> {
    let (mut taken, mut level) = (Vec::new(), FeatureLevel::NEWEST);
    let mut wait = Wait::new(clock, "until the other first voters have accepted their node ids", START_VOTERS);
    for (place, address) in others {
        let offer = Offer { cluster, place: *place, first_voters: options.first_voters.clone() };
        let node = loop {
            match ask(peers, address, Ask::Found(wire::found(&offer))).await? {
                Some(Answer::Founded(founded)) if founded.is_formed => return Ok(None),
                Some(Answer::Founded(founded)) => {
                    level = level.min(FeatureLevel::new(founded.feature_level));
                    break wire::registration(*place, address, founded)?;
                }
                Some(_) => return Err(wire::bad_answer(address, "a decision on the offered node id")),
                None => wait.pause(address).await,
            }
        };
        taken.push(node);
    }
    Ok(Some((taken, level)))
}

/// Contacts all other first voters until each has reported that it belongs to no cluster.
async fn wait_until_all_are_new(
    options: &ClusterOptions,
    peers: &Peers,
    others: &[(NodeId, String)],
    clock: &Clock,
) -> Result<(), FormationError> {
    let mut wait = Wait::new(clock, "until all first voters answer", START_VOTERS);
    for (_, address) in others {
        let status = loop {
            match status_of(peers, address).await? {
                Some(status) => break status,
                None => wait.pause(address).await,
            }
        };
        check_may_form(options, address, &status)?;
    }
    Ok(())
}

/// Waits for the offer of the founder, and checks meanwhile that it can still come.
async fn wait_for_offer(
    local: &LocalNode,
    peers: &Peers,
    place: NodeId,
    clock: &Clock,
) -> Result<Identity, FormationError> {
    let options = local.options();
    let look = async {
        let mut wait = Wait::new(clock, "for the first node of cluster.first_voters to assign a node id", START_VOTERS);
        let others: Vec<&String> = options.first_voters.iter().filter(|own| **own != options.peer_address).collect();
        loop {
            for address in &others {
                if let Some(status) = status_of(peers, address).await? {
                    if let Some(old) = old_place(&status, place).filter(|_| is_planted(Bug::ReusedNodeId)) {
                        return Ok(old);
                    }
                    check_may_wait(options, place, address, &status)?;
                }
            }
            wait.pause(options.first_voters.first().map_or("", String::as_str)).await;
        }
    };
    tokio::select! {
        biased;
        identity = local.wait_for_identity() => Ok(identity),
        looked = look => looked,
    }
}

/// Returns the identity that has this place in the cluster of another node.
fn old_place(status: &FormationStatus, place: NodeId) -> Option<Identity> {
    let uuid = *status.formed.as_ref()?.get(&place)?;
    status.identity.map(|theirs| Identity { cluster: theirs.cluster, node: place, uuid })
}

/// Requests a place from one known node after the other until one accepts this node.
async fn join_cluster(
    local: &LocalNode,
    peers: &Peers,
    uuid: NodeUuid,
    clock: &Clock,
) -> Result<Identity, FormationError> {
    let options = local.options();
    let mut wait = Wait::new(
        clock,
        "until a node of the cluster accepts this one",
        "start one of cluster.join, or correct the setting",
    );
    loop {
        for address in &options.join {
            let join = Join {
                uuid: wire::bytes(uuid.to_bytes()),
                peer_address: options.peer_address.clone(),
                grpc_address: local.address().to_owned(),
                rack: options.rack.clone(),
                feature_level: FeatureLevel::NEWEST.get(),
            };
            match ask(peers, address, Ask::Join(join)).await? {
                Some(Answer::Joined(joined)) => return wire::joined(address, &joined, uuid),
                Some(_) => return Err(wire::bad_answer(address, "a place")),
                None => wait.pause(address).await,
            }
        }
    }
}

async fn status_of(peers: &Peers, address: &str) -> Result<Option<FormationStatus>, FormationError> {
    match ask(peers, address, Ask::WhoAreYou(WhoAreYou::default())).await? {
        Some(Answer::Identified(identified)) => wire::status(address, identified).map(Some),
        Some(_) => Err(wire::bad_answer(address, "its identity")),
        None => Ok(None),
    }
}

/// Sends one request. Returns `None` if it has to be repeated later.
async fn ask(peers: &Peers, address: &str, kind: Ask) -> Result<Option<Answer>, FormationError> {
    let answer = match peers.ask_address(address, ControlRequest { kind: Some(kind) }).await {
        Ok(answer) => answer.kind,
        Err(error) => {
            tracing::debug!(address, %error, "no answer yet");
            return Ok(None);
        }
    };
    match answer {
        Some(Answer::Error(error)) if matches!(error.reason(), Reason::Refused | Reason::Invalid) => {
            Err(FormationError::Refused { address: address.to_owned(), reason: error.message })
        }
        Some(Answer::Error(error)) => {
            tracing::debug!(address, reason = error.message, "not yet");
            Ok(None)
        }
        Some(answer) => Ok(Some(answer)),
        None => Err(wire::bad_answer(address, "any content")),
    }
}

/// A wait that is logged from time to time.
struct Wait {
    log: LongWait,
    what: &'static str,
    advice: &'static str,
}

impl Wait {
    fn new(clock: &Clock, what: &'static str, advice: &'static str) -> Self {
        Self { log: LongWait::new(clock), what, advice }
    }

    async fn pause(&mut self, address: &str) {
        self.log.log(format_args!("{} (no answer from {address} yet)", self.what), self.advice);
        tokio::time::sleep(PAUSE).await;
    }
}
