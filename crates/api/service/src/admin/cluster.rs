//! The requests of operators about the cluster and its nodes.
//!
//! Never: carries out a change. Each request becomes a command of the controller, which records the desired state in
//! the metadata image; the current controller acts on it.

use highwater_api_core::error::{ApiError, Result};
use highwater_api_log::topics::{ClusterView, reassignments};
use highwater_broker::cluster_description::{NodeReport, survey_of};
use highwater_broker::controller::ControllerError;
use highwater_broker::controller::health::{
    Disk, Links, NodeReport as Report, Severity, problems, problems_of_racks, problems_without, risks, risks_without,
};
use highwater_metadata::{Assignment, Command, CommandError, Member, MetadataImage, NodeState, Standing};
use highwater_proto::internal::v1::{DescribeReplicas, ReplicasDescribed};
use highwater_proto::v1;
use highwater_types::{ErrorCode, NodeId, PartitionId, TopicName, TopicPartition};

use crate::AdminService;
use highwater_api_core::error::unknown;

impl AdminService {
    /// Describes the cluster and its nodes.
    pub(crate) async fn describe_cluster(&self, _: v1::DescribeClusterRequest) -> Result<v1::DescribeClusterResponse> {
        let image = self.router.image();
        // A node that did not report, this one included, is listed without its report.
        let reports = self.cluster_description.nodes().await.unwrap_or_default();
        let voters = self.cluster_description.metadata_members().voters;
        let view = ClusterView::of(self);
        let node = |member: &Member| {
            let report = reports.get(&member.node());
            v1::Node {
                address: member.registration.address_for(self.listener()).to_owned(),
                is_metadata_voter: Some(voters.contains(&member.node())),
                ..node_of(member, &image, report)
            }
        };
        Ok(v1::DescribeClusterResponse {
            cluster_id: view.id().unwrap_or_default(),
            nodes: image.members().map(node).collect(),
            controller: view.controller.map(NodeId::get),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            feature_level: Some(image.feature_level().get()),
            has_autopilot: image.has_autopilot(),
        })
    }

    /// Lists the problems of the cluster, or those that it would have without one of its nodes.
    pub(crate) async fn cluster_health(&self, request: v1::ClusterHealthRequest) -> Result<v1::ClusterHealthResponse> {
        let without = request.without_node.map(NodeId::new);
        let asks_for_itself = without == Some(self.router.node());
        if asks_for_itself {
            // Before the others are asked, so that two nodes never leave because each counts on the other.
            self.cluster_description.announce_stop();
        }
        let image = self.router.image();
        // A mistyped id would pass every check.
        if let Some(node) = without.filter(|node| image.member(*node).is_none() && !image.is_removed(*node))
            && !asks_for_itself
        {
            return Err(ControllerError::Refused(CommandError::UnknownNode { node }).into());
        }
        let parts =
            DescribeReplicas { with_queue_findings: without.is_none(), with_unopened: true, ..Default::default() };
        let described = self.cluster_description.described_with(None, parts).await;
        let queues = self.queue_health(&described);
        let mirrors =
            if without.is_none() { self.as_node().mirrors().mirror_health().await } else { Default::default() };
        let transactions = if without.is_none() { self.transaction_problems(&described) } else { Vec::new() };
        let schedules = if without.is_none() { self.schedules().schedule_problems() } else { Vec::new() };
        let audit = if without.is_none() { self.audit_problem(&image) } else { None };
        let survey = survey_of(&described);
        let reports = described.into_iter().map(|(node, described)| (node, health_report(described))).collect();
        let mut found = match without {
            Some(node) => problems_without(node, &image, &reports),
            None => problems(&image, &reports, &self.cluster_description.move_ages(), self.listener()),
        };
        if without.is_none() {
            found.extend(problems_of_racks(&image, &self.controller.policy(), &survey));
        }
        if asks_for_itself && !found.is_empty() {
            self.cluster_description.withdraw_stop();
        }
        // The notices about nodes and partitions are about changes that are wanted or under way, not about problems.
        let found = found.into_iter().filter_map(|problem| {
            let severity = match problem.severity {
                Severity::Notice => return None,
                Severity::Warning => v1::Severity::Warning,
                Severity::Critical => v1::Severity::Critical,
            };
            let advice = problem.advice.to_owned();
            let caused_by = problem.caused_by.unwrap_or_default();
            Some(v1::Problem { severity: severity.into(), text: problem.text, advice, caused_by })
        });
        // A shortage must not keep an operator from restarting a node with more memory.
        let memory = if without.is_none() { self.memory_problems() } else { Vec::new() };
        let risks = match without {
            Some(node) => risks_without(node, &image),
            None => risks(&image, &self.cluster_description.metadata_members().voters, &survey),
        };
        let risks = risks.into_iter().map(|risk| v1::Notice { text: risk.text, advice: risk.advice.to_owned() });
        Ok(v1::ClusterHealthResponse {
            problems: found
                .chain(memory)
                .chain(audit)
                .chain(transactions)
                .chain(queues.problems)
                .chain(schedules)
                .chain(mirrors.problems)
                .collect(),
            notices: [queues.notices, mirrors.notices, risks.collect()].concat(),
        })
    }

    /// Returns the resource usage of a node.
    pub(crate) async fn node_usage(&self, request: v1::NodeUsageRequest) -> Result<v1::NodeUsageResponse> {
        let cluster_description = &self.cluster_description;
        let own = self.router.node();
        let node = request.node.map_or(own, NodeId::new);
        if node != own && self.router.image().node(node).is_none() {
            return Err(unknown(format!("there is no node {node}; 'highwater cluster status' lists the nodes")));
        }
        let report = if node == own {
            Some(cluster_description.own()?)
        } else {
            cluster_description.nodes().await?.remove(&node)
        };
        let silent = || ApiError::new(ErrorCode::LeaderUnavailable, format!("node {node} does not answer; try again"));
        let report = report.ok_or_else(silent)?;
        Ok(v1::NodeUsageResponse {
            node: node.get(),
            cpu_seconds: report.usage.cpu_seconds,
            rss_bytes: report.usage.rss_bytes,
            rss_peak_bytes: report.usage.rss_peak_bytes,
            uptime_seconds: report.uptime_seconds,
            data_free_bytes: report.data_free_bytes,
            process: report.process,
        })
    }

    /// Sets the state of a node: active, draining or decommissioning.
    pub(crate) async fn set_node_state(&self, request: v1::SetNodeStateRequest) -> Result<v1::SetNodeStateResponse> {
        let state = match request.state() {
            v1::NodeState::Unspecified => return Err(ApiError::invalid("the request must specify a state")),
            v1::NodeState::Active => NodeState::Active,
            v1::NodeState::Draining => NodeState::Draining,
            v1::NodeState::Decommissioning => NodeState::Decommissioning,
        };
        self.submit(Command::SetNodeState { node: NodeId::new(request.node), state }).await?;
        Ok(v1::SetNodeStateResponse {})
    }

    /// Moves all replicas of a node to another one.
    pub(crate) async fn replace_node(&self, request: v1::ReplaceNodeRequest) -> Result<v1::ReplaceNodeResponse> {
        let node = NodeId::new(request.node);
        let by = NodeId::new(request.by);
        self.submit(Command::ReplaceNode { node, by }).await?;
        Ok(v1::ReplaceNodeResponse {})
    }

    /// Removes a node that holds no replicas.
    pub(crate) async fn remove_node(&self, request: v1::RemoveNodeRequest) -> Result<v1::RemoveNodeResponse> {
        self.submit(Command::RemoveNode { node: NodeId::new(request.node) }).await?;
        Ok(v1::RemoveNodeResponse {})
    }

    /// Changes the preferred leader of a partition.
    pub(crate) async fn transfer_leader(
        &self,
        request: v1::TransferLeaderRequest,
    ) -> Result<v1::TransferLeaderResponse> {
        let partition = self.existing_partition(&request.topic, request.partition)?;
        self.submit(Command::PreferLeader { partition, node: NodeId::new(request.to) }).await?;
        Ok(v1::TransferLeaderResponse {})
    }

    /// Moves the replicas of a partition to other nodes.
    pub(crate) async fn move_replicas(&self, request: v1::MoveReplicasRequest) -> Result<v1::MoveReplicasResponse> {
        let partition = self.existing_partition(&request.topic, request.partition)?;
        let target = request.replicas.iter().copied().map(NodeId::new).collect();
        let sizes = reassignments::Sizes::default();
        reassignments::reassign(self, partition, target, false, &sizes).await.map_err(|error| error.failure)?;
        Ok(v1::MoveReplicasResponse {})
    }

    /// Cancels the move of a partition.
    pub(crate) async fn cancel_move(&self, request: v1::CancelMoveRequest) -> Result<v1::CancelMoveResponse> {
        let partition = self.existing_partition(&request.topic, request.partition)?;
        reassignments::cancel(self, partition).await.map_err(|error| error.failure)?;
        Ok(v1::CancelMoveResponse {})
    }

    fn existing_partition(&self, topic: &str, partition: u32) -> Result<TopicPartition> {
        let partition = PartitionId::new(partition);
        let topic = self.router.topic(&TopicName::new(topic)?)?;
        if topic.partition(partition).is_none() {
            let name = &topic.name;
            let count = topic.partition_count();
            let message = format!("topic '{name}' has no partition {partition}; it has {count}, numbered from 0");
            return Err(ApiError::new(ErrorCode::UnknownPartition, message));
        }
        Ok(TopicPartition { topic: topic.id, partition })
    }

    async fn submit(&self, command: Command) -> Result<()> {
        self.controller.submit(command).await?;
        Ok(())
    }
}

fn health_report(described: ReplicasDescribed) -> Report {
    let node = described.node.as_ref();
    Report {
        disk: node.map(Disk::of),
        is_leaving: described.is_leaving,
        certificate_seconds_left: node.and_then(|node| node.certificate_seconds_left),
        links: node.map(Links::of).unwrap_or_default(),
        audit_failure: node.and_then(|node| node.audit_failure.clone()),
        problems: node.map(|node| node.problems.clone()).unwrap_or_default(),
        replicas: Some(described.replicas),
    }
}

fn node_of(member: &Member, image: &MetadataImage, report: Option<&NodeReport>) -> v1::Node {
    let node = member.node();
    let count = |which: &dyn Fn(&Assignment) -> bool| {
        u32::try_from(image.partitions().filter(|(_, _, held)| which(held)).count()).unwrap_or(u32::MAX)
    };
    let state = match member.state {
        NodeState::Active => v1::NodeState::Active,
        NodeState::Draining => v1::NodeState::Draining,
        NodeState::Decommissioning => v1::NodeState::Decommissioning,
    };
    v1::Node {
        id: node.get(),
        peer_address: member.registration.peer_address.clone(),
        rack: member.registration.rack.clone(),
        state: state.into(),
        is_fenced: member.is_fenced,
        is_lost: member.standing == Standing::Lost,
        replicas: count(&|held| held.holds(node)),
        preferred_leaders: count(&|held| held.preferred_leader() == Some(node)),
        version: report.map(|report| report.version.clone()),
        data_free_bytes: report.map(|report| report.data_free_bytes),
        leaders: report.map(|report| report.leaders),
        heard_ms: report.map(|report| report.heard_ms),
        feature_level: report.map(|report| report.feature_level.get()),
        ..v1::Node::default()
    }
}
