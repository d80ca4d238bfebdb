//! Answers the requests of other nodes, before this node has a place in a cluster and after.
//!
//! Never: decides anything about the cluster; `formation` and the controller do.

use std::pin::Pin;
use std::sync::{Arc, OnceLock, Weak};

use highwater_metadata::{Command, JoinNode, MetadataImage, Reply};
use highwater_proto::internal::v1::control_request::Kind as Ask;
use highwater_proto::internal::v1::control_response::Kind as Answer;
use highwater_proto::internal::v1::error::Reason;
use highwater_proto::internal::v1::{
    ControlRequest, ControlResponse, DeliveriesRecorded, Error, Found, Join, Joined, NodeAddress, RevisionConfirmed,
    WhoAreYou,
};
use highwater_types::{ErrorCode, FeatureLevel, LogIndex, NodeId, NodeUuid, Timestamp};
use tokio::sync::watch;

use super::StartError;
use super::formation::{FormationStatus, accept_offer, wire};
use super::freshness::Freshness;
use super::last_uploads::LastUploads;
use super::local_node::LocalNode;
use crate::cluster_description::ClusterDescription;
use crate::controller::{CONFIRM_TIMEOUT, ControllerError, ControllerHandle};
use crate::peer::{ControlService, Refusal};
use crate::raft::Replica;
use crate::router::Router;
use crate::scrub::Logs;
use crate::transactions::Transactions;

const STARTING: &str = "this node is starting; try again";

/// Answers the requests of other nodes.
#[derive(Debug)]
pub(super) struct PeerRequestHandler {
    local: Arc<LocalNode>,
    freshness: OnceLock<Freshness>,
    running: OnceLock<Running>,
}

/// The parts that answer once the node has its place and its metadata.
#[derive(Debug)]
pub(super) struct Running {
    pub(super) replica: Replica,
    pub(super) router: Router,
    pub(super) image: watch::Receiver<Arc<MetadataImage>>,
    pub(super) controller: ControllerHandle,
    pub(super) cluster_description: ClusterDescription,
    pub(super) transactions: Transactions,
    pub(super) last_uploads: LastUploads,
}

/// The handler as the links hold it: weakly, so that they do not keep the data directory open.
pub(super) struct PeerRequestService(Weak<PeerRequestHandler>);

impl PeerRequestService {
    pub(super) fn new(handler: &Arc<PeerRequestHandler>) -> Self {
        Self(Arc::downgrade(handler))
    }
}

impl ControlService for PeerRequestService {
    fn answer(
        &self,
        from: Option<NodeId>,
        request: ControlRequest,
    ) -> Pin<Box<dyn Future<Output = ControlResponse> + Send>> {
        let handler = self.0.upgrade();
        Box::pin(async move {
            let answer = match handler {
                Some(handler) => handler.answer(from, request).await,
                None => Err(error(Reason::Unavailable, "this node has stopped")),
            };
            ControlResponse { kind: Some(answer.unwrap_or_else(Answer::Error)) }
        })
    }
}

impl PeerRequestHandler {
    pub(super) fn new(local: Arc<LocalNode>) -> Self {
        Self { local, freshness: OnceLock::new(), running: OnceLock::new() }
    }

    /// Enables the comparison of starts with other nodes.
    pub(super) fn set_freshness(&self, freshness: Freshness) {
        // Called once, by the start.
        let _again = self.freshness.set(freshness);
    }

    /// Enables the answers of the running node.
    pub(super) fn set_running(&self, running: Running) {
        // Called once, by the start.
        let _again = self.running.set(running);
    }

    /// Answers one request. A removed node may still have an old connection, so it is refused here, too.
    async fn answer(&self, from: Option<NodeId>, request: ControlRequest) -> Result<Answer, Error> {
        let is_removed =
            |node: &NodeId| self.running.get().is_some_and(|running| running.image.borrow().is_removed(*node));
        if let Some(node) = from.filter(is_removed) {
            // The node is about to stop, so a client whose command it has forwarded should try another one.
            let code = ErrorCode::ShuttingDown.number();
            return Err(Error { code, ..error(Reason::Refused, Refusal::Removed { node }) });
        }
        match request.kind {
            Some(Ask::WhoAreYou(asked)) => self.identify(from, asked).await,
            Some(Ask::Found(found)) => self.accept_place(found).await,
            Some(Ask::Join(join)) => self.add_node(join).await,
            Some(Ask::ConfirmRevision(_)) => self.confirm_revision().await,
            Some(Ask::AwaitRevision(asked)) => Ok(self.running(STARTING)?.controller.answer_await(asked).await),
            Some(Ask::DescribeReplicas(request)) => {
                Ok(Answer::ReplicasDescribed(self.running(STARTING)?.cluster_description.answer(&request).await))
            }
            Some(Ask::SubmitCommand(command)) => Ok(self.running(STARTING)?.controller.answer_command(command).await),
            Some(Ask::Transaction(call)) => {
                self.running(STARTING)?.transactions.answer_peer(&call).await.map(Answer::Transaction)
            }
            Some(Ask::CopyEntries(request)) if from.is_some() => {
                let running = self.running(STARTING)?;
                let logs = Logs { metadata: running.replica.clone(), router: running.router.clone() };
                Ok(Answer::EntriesCopied(logs.copy(request).await.unwrap_or_default()))
            }
            Some(Ask::CopyEntries(_)) => Err(error(Reason::Refused, "only the nodes of the cluster get entries")),
            Some(Ask::UploadNow(_)) => {
                let from =
                    from.ok_or_else(|| error(Reason::Refused, "only the nodes of the cluster ask for uploads"))?;
                Ok(Answer::Uploaded(self.running(STARTING)?.last_uploads.answer(from).await))
            }
            Some(Ask::DescribeUploads(_)) => {
                from.ok_or_else(|| error(Reason::Refused, "only the nodes of the cluster ask about uploads"))?;
                Ok(Answer::UploadsDescribed(self.running(STARTING)?.last_uploads.reports.answer()))
            }
            Some(Ask::RecordDeliveries(_)) => {
                let from =
                    from.ok_or_else(|| error(Reason::Refused, "only the nodes of the cluster announce a stop"))?;
                let running = self.running(STARTING)?;
                super::last_deliveries::record(&running.router, from).await;
                let is_stopping = running.cluster_description.is_stopping();
                Ok(Answer::DeliveriesRecorded(DeliveriesRecorded { is_stopping }))
            }
            Some(Ask::DiskReport(report)) => {
                let from = from.ok_or_else(|| error(Reason::Refused, "only the nodes of the cluster report disks"))?;
                let router = &self.running(STARTING)?.router;
                Ok(Answer::DiskReportTaken(super::disk_reports::take(router, from, &report)))
            }
            Some(Ask::LeaderReport(report)) => {
                let from =
                    from.ok_or_else(|| error(Reason::Refused, "only the nodes of the cluster lead partitions"))?;
                Ok(Answer::LeaderReportTaken(
                    self.running(STARTING)?.cluster_description.take_leader_report(from, &report),
                ))
            }
            Some(Ask::LagReport(report)) => {
                let from = from.ok_or_else(|| error(Reason::Refused, "only the nodes of the cluster report lags"))?;
                let description = &self.running(STARTING)?.cluster_description;
                Ok(Answer::LagReportTaken(description.take_lag_report(from, &report)))
            }
            Some(Ask::NodeHeartbeat(beat)) => Ok(self.running(STARTING)?.controller.answer_heartbeat(beat)),
            None => {
                let message = "this version does not support that request; upgrade all nodes";
                Err(error(Reason::Invalid, message))
            }
        }
    }

    /// Returns the parts of the running node, or else an error with this message.
    fn running(&self, otherwise: &str) -> Result<&Running, Error> {
        self.running.get().ok_or_else(|| error(Reason::Unavailable, otherwise))
    }

    async fn identify(&self, from: Option<NodeId>, asked: WhoAreYou) -> Result<Answer, Error> {
        let mut identified = wire::identified(&self.status());
        if let (Some(from), Some(theirs)) = (from, asked.starts) {
            let freshness = self.freshness.get().ok_or_else(|| error(Reason::Unavailable, STARTING))?;
            let ours = freshness.answer(from, &theirs).await.map_err(|failed| error(Reason::Unavailable, failed))?;
            identified.starts = Some(ours);
            let time = freshness.exchange_time(Timestamp::from_ms(asked.time_ms));
            (identified.time_ms, identified.asked_at_ms) = (Some(time.as_ms()), asked.uptime_ms);
        }
        Ok(Answer::Identified(identified))
    }

    fn status(&self) -> FormationStatus {
        let identity = self.local.identity();
        let formed = self.running.get().map(|running| Arc::clone(&running.image.borrow()));
        let formed = formed.filter(|image| image.cluster().is_some());
        let nodes = |image: Arc<MetadataImage>| image.nodes().map(|node| (node.node, node.uuid)).collect();
        let first_voters = self.local.options().first_voters.clone();
        FormationStatus { identity, formed: formed.map(nodes), first_voters }
    }

    /// Accepts the place that the founder offers.
    async fn accept_place(&self, found: Found) -> Result<Answer, Error> {
        let offer = wire::offer(found).ok_or_else(|| error(Reason::Invalid, "the offer is incomplete"))?;
        let local = &self.local;
        let accepted = match accept_offer(local.options(), local.identity(), &offer, local.new_uuid()) {
            Ok(identity) => local.set_identity(identity).await,
            Err(refused) => Err(refused.into()),
        };
        match accepted {
            Ok(identity) => {
                Ok(Answer::Founded(wire::founded(identity, &self.status(), local.options(), local.address())))
            }
            Err(StartError::Formation(refused)) => {
                tracing::warn!(%refused, "refused the offer of a node id in a cluster");
                Err(error(Reason::Refused, refused))
            }
            Err(failed) => Err(error(Reason::Unavailable, failed)),
        }
    }

    /// Requests a place for another node from the controller.
    async fn add_node(&self, join: Join) -> Result<Answer, Error> {
        const NO_CLUSTER: &str = "this node does not belong to a cluster yet";
        let identity = self.local.identity().ok_or_else(|| error(Reason::Unavailable, NO_CLUSTER))?;
        let running = self.running(NO_CLUSTER)?;
        let uuid = <[u8; 16]>::try_from(&join.uuid[..])
            .map_err(|_| error(Reason::Invalid, "the UUID of the data directory must be 16 bytes long"))?;
        let Join { peer_address, grpc_address: address, rack, feature_level, .. } = join;
        let feature_level = FeatureLevel::new(feature_level);
        let join = JoinNode { uuid: NodeUuid::from_bytes(uuid), address, peer_address, rack, feature_level };
        match running.controller.submit(Command::JoinNode(join)).await {
            Ok(Reply::Node { node }) => {
                let image = Arc::clone(&running.image.borrow());
                let peers = image.nodes().map(|peer| NodeAddress {
                    node: peer.node.get(),
                    address: peer.peer_address.clone(),
                    uuid: wire::bytes(peer.uuid.to_bytes()),
                });
                let cluster = wire::bytes(identity.cluster.to_bytes());
                Ok(Answer::Joined(Joined { cluster, node: node.get(), peers: peers.collect() }))
            }
            Ok(_) => Err(controller_error(&ControllerError::WrongReply)),
            Err(failed) => Err(controller_error(&failed)),
        }
    }

    /// Returns the newest entry of the metadata that any node may have seen, if this node leads the metadata group.
    async fn confirm_revision(&self) -> Result<Answer, Error> {
        let running = self.running("this node has no metadata yet")?;
        match tokio::time::timeout(CONFIRM_TIMEOUT, running.replica.read_barrier()).await {
            Ok(Ok(_)) => {
                let revision = running.image.borrow().revision().map_or(0, LogIndex::get);
                Ok(Answer::RevisionConfirmed(RevisionConfirmed { revision }))
            }
            Ok(Err(not_now)) => Err(error(Reason::NotLeader, not_now)),
            Err(_) => Err(error(Reason::Unavailable, "a majority did not answer in time")),
        }
    }
}

fn error(reason: Reason, message: impl ToString) -> Error {
    Error { reason: reason.into(), message: message.to_string(), ..Error::default() }
}

fn controller_error(failed: &ControllerError) -> Error {
    let reason = match failed.code() {
        ErrorCode::NotLeader => Reason::NotLeader,
        ErrorCode::OutcomeUnknown => Reason::OutcomeUnknown,
        _ if failed.is_retryable() => Reason::Unavailable,
        _ => Reason::Refused,
    };
    error(reason, failed)
}
