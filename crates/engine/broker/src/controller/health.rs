//! Finds the problems of a cluster: a pure function of the image and of the nodes' reports about their replicas.
//!
//! Owns: the kinds of problems, their severities, and their texts: what is wrong, with which object, and what to do.
//!
//! Never: takes a missing answer for good news. A node that did not answer is a problem, and what only that node knows
//! is reported as unknown.

mod causes;
mod links;
mod moves;
mod racks;
mod reported;
mod risks;
mod stop;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use highwater_metadata::{Assignment, Member, MetadataImage, NodeState, Standing};
use highwater_proto::internal::v1::{NodeDescription, PeerDescription, ReplicaDescription, ReportedProblem};
use highwater_storage::LogKey;
use highwater_types::NodeId;

use self::Severity::{Critical, Notice, Warning};
use super::METADATA_LOG;
use crate::disk_gate::DiskGate;
use crate::majority::is_majority;
use crate::partition::log_key;
use crate::raft::Following;

pub use self::links::Links;
pub use self::moves::MoveAges;
pub(crate) use self::moves::Moves;
pub use self::racks::problems_of_racks;
pub(crate) use self::reported::{NodeProblem, has_stopped_for_good};
pub use self::risks::{risks, risks_without};
pub use self::stop::problems_without;

/// The time at the same step after which a move is stuck, unless a replica is still being filled.
const MOVE_AGE_MAX: Duration = Duration::from_secs(60);

/// A disk is reported as low within this many percent of its size from the floor at which records are refused. The margin
/// is small, so that a cluster that has used its disks for years is not reported for that alone.
const DISK_LOW_PERCENT: u64 = 1;

/// The time before the end of a certificate from which on it is a problem, in seconds.
const CERTIFICATE_SECONDS_MIN: i64 = 14 * DAY_SECONDS;
const DAY_SECONDS: i64 = 24 * 60 * 60;

/// The maximum number of problems of one kind that are listed. The rest is counted.
const LISTED_MAX: usize = 20;

/// The severity of a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Something is in progress or intended; no action is needed.
    Notice,
    /// Everything works, but one more failure may change that.
    Warning,
    /// Something does not work.
    Critical,
}

/// A problem of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub severity: Severity,
    /// A short, stable name of its kind, for programs.
    pub kind: &'static str,
    /// The description, which names the affected object.
    pub text: String,
    /// The recommended action.
    pub advice: &'static str,
    /// The text of the problem from which this one follows.
    pub caused_by: Option<String>,
}

/// The filesystem that holds the data of a node.
#[derive(Clone, Copy, Debug)]
pub struct Disk {
    free_bytes: u64,
    total_bytes: u64,
    /// The free space below which the node refuses records.
    floor_bytes: u64,
    is_full: bool,
}

impl Disk {
    pub fn of(node: &NodeDescription) -> Self {
        let (free_bytes, total_bytes) = (node.data_free_bytes, node.data_total_bytes);
        let floor_bytes = node.data_floor_bytes.unwrap_or_else(|| DiskGate::default_floor_bytes(total_bytes));
        Self { free_bytes, total_bytes, floor_bytes, is_full: node.is_disk_full }
    }
}

#[derive(Clone, Debug, Default)]
pub struct NodeReport {
    /// Its replicas, each with the key of its log; `None` if the node did not answer.
    pub replicas: Option<Vec<ReplicaDescription>>,
    /// The state of its disk, if it has reported that.
    pub disk: Option<Disk>,
    /// Whether it is stopping, or may do so within seconds.
    pub is_leaving: bool,
    /// The time until its certificate expires, in seconds, if it has one.
    pub certificate_seconds_left: Option<i64>,
    /// Its links to the other nodes.
    pub links: Links,
    /// The reason why it could not store its latest audit event.
    pub audit_failure: Option<String>,
    /// The problems that it has found by itself.
    pub problems: Vec<ReportedProblem>,
}

/// Returns all problems, the worst first. Nodes are named with their addresses for clients of this gRPC listener.
pub fn problems(
    image: &MetadataImage,
    reports: &BTreeMap<NodeId, NodeReport>,
    moves: &MoveAges,
    listener: Option<&str>,
) -> Vec<Problem> {
    let mut checks = Checks::new(image, reports, listener);
    image.members().for_each(|member| checks.node(member));
    checks.metadata_group();
    let nodes = image.nodes().len();
    // Only `highwater recover cluster` leaves a cluster like this.
    for topic in image.topics().filter(|topic| topic.replicas as usize > nodes) {
        let text = format!(
            "topic '{}' needs {} nodes for its replicas, and the cluster has {nodes}",
            topic.name, topic.replicas
        );
        checks.note(Warning, "nodes-missing", text, "let new nodes join; the replicas are then added automatically");
    }
    for (id, topic, assignment) in image.partitions() {
        let name = format!("partition {} of topic '{}'", id.partition, topic.name);
        let leader = checks.partition(log_key(id), &name, assignment);
        if let Some(leader) = leader.filter(|_| assignment.is_moving()) {
            checks.moving(&name, assignment, leader, moves.get(&id).copied());
        }
    }
    checks.finish()
}

/// The state of the cluster, and the problems found so far.
struct Checks<'a> {
    image: &'a MetadataImage,
    reports: &'a BTreeMap<NodeId, NodeReport>,
    listener: Option<&'a str>,
    /// The replicas of each Raft group, by the key of its log.
    replicas: BTreeMap<&'a [u8], Vec<(NodeId, &'a ReplicaDescription)>>,
    /// The nodes on which a replica has stopped, by the same key.
    stopped: BTreeMap<&'a [u8], Vec<NodeId>>,
    problems: Vec<Problem>,
    /// The text of the problem of each node that is down or full.
    causes: BTreeMap<NodeId, String>,
    /// The number and the advice of the problems that are only counted, by their severity, kind and cause.
    unlisted: BTreeMap<(Severity, &'static str, Option<String>), (usize, &'static str)>,
}

impl<'a> Checks<'a> {
    fn new(image: &'a MetadataImage, reports: &'a BTreeMap<NodeId, NodeReport>, listener: Option<&'a str>) -> Self {
        let mut replicas: BTreeMap<&[u8], Vec<(NodeId, &ReplicaDescription)>> = BTreeMap::new();
        let mut stopped: BTreeMap<&[u8], Vec<NodeId>> = BTreeMap::new();
        for (node, report) in reports {
            for problem in report.problems.iter().filter(|problem| !problem.stopped_key.is_empty()) {
                stopped.entry(&problem.stopped_key).or_default().push(*node);
            }
            for replica in report.replicas.iter().flatten() {
                replicas.entry(&replica.key).or_default().push((*node, replica));
            }
        }
        Self {
            image,
            reports,
            listener,
            replicas,
            stopped,
            problems: Vec::new(),
            causes: BTreeMap::new(),
            unlisted: BTreeMap::new(),
        }
    }

    fn answers(&self, node: NodeId) -> bool {
        self.reports.get(&node).is_some_and(|report| report.replicas.is_some())
    }

    /// Returns whether a node is fenced, or not part of the cluster.
    fn is_fenced(&self, node: NodeId) -> bool {
        self.image.member(node).is_none_or(|member| member.is_fenced)
    }

    fn replicas(&self, key: LogKey) -> Vec<(NodeId, &'a ReplicaDescription)> {
        self.replicas.get(&key.to_bytes()[..]).cloned().unwrap_or_default()
    }

    /// Returns the replica that leads; of two that claim to, the one with the later term.
    fn leader(&self, key: LogKey) -> Option<(NodeId, &'a ReplicaDescription)> {
        self.replicas(key).into_iter().filter(|(_, replica)| replica.is_leader).max_by_key(|(_, replica)| replica.term)
    }

    fn node(&mut self, member: &Member) {
        let (node, address) = (member.node(), member.registration.address_for(self.listener));
        if member.standing == Standing::Lost && member.state != NodeState::Decommissioning {
            let advice = "restart it, or remove it with `highwater cluster decommission`; its replicas are rebuilt \
                          where another node has room, and a majority of their partition is up";
            let left = self.image.replica_count(node);
            let text = format!("node {node} ({address}) is fenced and counts as lost; it still has {left} replicas");
            self.note_cause(node, if left > 0 { Critical } else { Warning }, "node-lost", text, advice);
        } else if member.is_fenced {
            let advice = "restart it; if its data is lost, add a new node and run `highwater cluster replace`";
            let text = format!("node {node} ({address}) does not answer the controller and is fenced");
            self.note_cause(node, Critical, "node-fenced", text, advice);
        } else if !self.answers(node) {
            let advice = "check that it is running, and that the network between the nodes works";
            let text = format!("node {node} ({address}) does not answer this node");
            self.note_cause(node, Critical, "node-silent", text, advice);
        }
        self.links(node);
        self.reported(node);
        match member.state {
            NodeState::Active => {}
            NodeState::Draining => {
                let advice = "undo it with `highwater cluster drain --undo` when the maintenance is done";
                self.note(Notice, "node-draining", format!("node {node} is being drained"), advice);
            }
            NodeState::Decommissioning => self.decommissioning(node),
        }
        if let Some(disk) = self.reports.get(&node).and_then(|report| report.disk) {
            self.disk(node, disk);
        }
        if let Some(seconds) = self.reports.get(&node).and_then(|report| report.certificate_seconds_left) {
            self.certificate(node, seconds);
        }
        if let Some(failure) = self.reports.get(&node).and_then(|report| report.audit_failure.as_ref()) {
            let text = format!("node {node} cannot write the audit log: {failure}");
            let advice = "make the audit topic writable; the node keeps 1,000 events meanwhile, and counts the rest";
            self.note(Warning, "audit-failing", text, advice);
        }
    }

    fn decommissioning(&mut self, node: NodeId) {
        let assignments = self.image.partitions().map(|(_, _, assignment)| assignment);
        let held: Vec<&Assignment> = assignments.filter(|assignment| assignment.holds(node)).collect();
        let text = format!("node {node} is being decommissioned and holds {} replicas", held.len());
        let answers = |node| self.answers(node);
        let stranded = held.iter().filter(|assignment| !is_majority(&assignment.replicas, answers)).count();
        if stranded > 0 {
            let text = format!("{text}, {stranded} of which cannot move: most nodes of their partitions do not answer");
            let advice =
                "bring these nodes back; if their data is lost, delete the topics, or see `highwater recover cluster`";
            self.note(Warning, "decommission-stuck", text, advice);
        } else if held.is_empty() || held.iter().any(|assignment| assignment.is_moving()) {
            self.note(Notice, "node-decommissioning", text, "wait until it is done");
        } else {
            let text = format!("{text}, none of which is moving: no other node can take them now");
            let advice = "add a node; if one is drained or does not answer, bring it back or decommission it too: \
                          replicas wait for a successor, and for a node that keeps them spread over racks";
            self.note(Warning, "decommission-stuck", text, advice);
        }
    }

    fn certificate(&mut self, node: NodeId, seconds_left: i64) {
        let advice = "replace the files of tls.certificate and tls.key; the node reloads them automatically";
        if seconds_left <= 0 {
            let text = format!("the certificate of node {node} has expired: nobody can connect to it");
            self.note(Critical, "certificate-expired", text, advice);
        } else if seconds_left < CERTIFICATE_SECONDS_MIN {
            let text = format!("the certificate of node {node} expires in {} days", seconds_left / DAY_SECONDS);
            self.note(Warning, "certificate-expires", text, advice);
        }
    }

    fn disk(&mut self, node: NodeId, disk: Disk) {
        let advice = match disk.free_bytes {
            0 => "free some space, or delete a topic; without a free byte, retention may be unable to delete records",
            _ => "add disk space, delete topics, or shorten their retention; a full node refuses records",
        };
        let gib = |bytes: u64| format!("{:.1} GiB", bytes as f64 / f64::from(1 << 30));
        let (free, total) = (gib(disk.free_bytes), gib(disk.total_bytes));
        let is_low = disk.free_bytes < disk.floor_bytes.saturating_add(disk.total_bytes / 100 * DISK_LOW_PERCENT);
        if disk.is_full {
            let text = format!("the disk of node {node} is full ({free} of {total} free): it refuses records");
            self.note_cause(node, Critical, "disk-full", text, advice);
        } else if disk.total_bytes > 0 && is_low {
            let text = format!("the disk of node {node} is nearly full: {free} of {total} free");
            self.note(Warning, "disk-low", text, advice);
        }
    }

    fn metadata_group(&mut self) {
        let Some((_, leader)) = self.leader(METADATA_LOG) else {
            let text = "the cluster's metadata has no leader: topics and nodes cannot be changed".to_owned();
            let advice =
                "bring back a majority of the metadata voters; if they are lost, see `highwater recover cluster`";
            let silent: Vec<NodeId> = self.image.members().map(Member::node).filter(|it| !self.answers(*it)).collect();
            let caused_by = self.cause_among(&silent);
            return self.add(Problem { severity: Critical, kind: "controller-missing", text, advice, caused_by });
        };
        let voters: BTreeSet<NodeId> = leader.voters.iter().copied().map(NodeId::new).collect();
        let staying = self.image.members().filter(|member| member.state != NodeState::Decommissioning);
        let (all, members) = (voters.len(), staying.count());
        let down: Vec<&NodeId> = voters.iter().filter(|node| self.is_fenced(**node) || !self.answers(**node)).collect();
        let up = all - down.len();
        if all > 1 && up <= all / 2 + 1 && up < all {
            let text = format!("{up} of the {all} metadata voters are up; if one more fails, the quorum is lost");
            let advice = "bring the others back, or replace them";
            let caused_by = self.cause_among(down);
            self.add(Problem { severity: Warning, kind: "controller-at-risk", text, advice, caused_by });
        }
        if all < 3 && members >= 3 {
            let advice = "wait: the controller raises the number of voters to three when enough nodes are up";
            let text = format!("{all} of {members} nodes are metadata voters");
            self.note(Warning, "controller-few-voters", text, advice);
        }
        self.recovering(METADATA_LOG, "the cluster's metadata");
    }

    /// Checks a partition, and returns the report of its leader.
    fn partition(&mut self, key: LogKey, name: &str, assignment: &Assignment) -> Option<&'a ReplicaDescription> {
        self.recovering(key, name);
        let (replicas, all) = (&assignment.replicas, assignment.replicas.len());
        let Some((node, leader)) = self.leader(key) else {
            self.without_leader(key, name, assignment);
            return None;
        };
        let in_sync = |node: &NodeId| {
            let peer = leader.peers.iter().find(|peer| peer.node == node.get());
            peer.is_some_and(|peer| following(peer).is_in_sync())
        };
        let behind: Vec<&NodeId> = replicas.iter().filter(|other| **other != node && !in_sync(other)).collect();
        if !behind.is_empty() {
            let count = all - behind.len();
            let severity = if count <= all / 2 { Critical } else { Warning };
            // A replica that is behind on a healthy node has a reason of its own.
            let is_explained = behind.iter().all(|node| self.causes.contains_key(node));
            let caused_by = if is_explained { self.cause_among(behind.iter().copied()) } else { None };
            let text = format!("{name} has {count} of {all} replicas in sync; behind: [{}]", node_list(behind));
            let advice = "bring back the nodes that are behind, or wait while they catch up";
            self.add(Problem { severity, kind: "replicas-behind", text, advice, caused_by });
        }
        Some(leader)
    }

    fn without_leader(&mut self, key: LogKey, name: &str, assignment: &Assignment) {
        let replicas = &assignment.replicas;
        let silent = replicas.iter().filter(|node| !self.answers(**node)).count();
        let disk = |node: &NodeId| self.reports.get(node).and_then(|report| report.disk);
        let full: Vec<&NodeId> = replicas.iter().filter(|node| disk(node).is_some_and(|disk| disk.is_full)).collect();
        let rebuilt = self.replicas(key).iter().filter(|(_, replica)| replica.is_recovering).count();
        let stopped = self.stopped_on(key);
        let has_stopped = has_stopped_for_good(assignment, stopped.len());
        let caused_by = if has_stopped { None } else { self.cause_among(replicas) };
        let (cause, advice) = if has_stopped {
            (
                format!(": it has stopped on its nodes [{}]", node_list(stopped)),
                self.advice_for_stopped(&key.to_bytes()),
            )
        } else if 2 * silent >= replicas.len() {
            (
                format!(": {silent} of its nodes [{assignment}] do not answer"),
                "bring back a majority of its nodes; until then it accepts no records. If they are lost, see \
                 `highwater recover cluster`",
            )
        } else if !full.is_empty() && 2 * (silent + full.len()) >= replicas.len() {
            (
                format!(": the disk is full on its nodes [{}]", node_list(full)),
                "add disk space, or delete topics; the partition opens once there is space",
            )
        } else if 2 * rebuilt >= replicas.len() {
            (
                format!(": {rebuilt} of its replicas are being rebuilt, and do not vote"),
                "after a power loss, start all its nodes and wait a minute; after damage, see `highwater recover cluster`",
            )
        } else {
            (String::new(), "wait a few seconds; if it still has none, check the logs of its nodes")
        };
        let text = format!("{name} has no leader{cause}");
        self.add(Problem { severity: Critical, kind: "leader-missing", text, advice, caused_by });
    }

    /// Checks the move of a partition that has a leader. `age` is the time that the move has been at the same step.
    fn moving(&mut self, name: &str, assignment: &Assignment, leader: &ReplicaDescription, age: Option<Duration>) {
        let dead: Vec<&NodeId> = assignment.target_replicas().iter().filter(|node| self.is_fenced(**node)).collect();
        if !dead.is_empty() {
            let caused_by = self.cause_among(dead.iter().copied());
            let text =
                format!("{name} is moving ({assignment}), and cannot continue: [{}] do not answer", node_list(dead));
            let advice = "bring them back, or cancel the move with `highwater cluster move --cancel`";
            return self.add(Problem { severity: Warning, kind: "move-stuck", text, advice, caused_by });
        }
        let age = age.filter(|age| *age >= MOVE_AGE_MAX);
        match age.and_then(|age| Some((stall_reason(assignment, leader)?, age.as_secs()))) {
            Some((reason, age)) => {
                let text = format!("{name} has been moving for {age} s ({assignment}) and makes no progress: {reason}");
                let advice = "check the logs of its leader and of the new nodes; `highwater cluster move --cancel` \
                              cancels a move that adds replicas";
                self.note(Warning, "move-stuck", text, advice);
            }
            None => {
                let advice = "wait until it is done; if the lag in `highwater topic describe` does not fall, raise \
                              limits.catch_up_bytes_per_second";
                self.note(Notice, "moving", format!("{name} is moving: {assignment}"), advice);
            }
        }
    }

    fn recovering(&mut self, key: LogKey, name: &str) {
        for (node, _) in self.replicas(key).into_iter().filter(|(_, replica)| replica.is_recovering) {
            let text = format!("the replica of {name} on node {node} was damaged or lost power, and is being rebuilt");
            let advice = "wait until it is done; damaged files are kept in `quarantine` in the node's data directory";
            self.note(Warning, "replica-recovering", text, advice);
        }
    }
}

/// Returns why a slow move makes no progress, as its leader sees it; `None` while a new replica is being filled.
fn stall_reason(assignment: &Assignment, leader: &ReplicaDescription) -> Option<String> {
    for node in assignment.added() {
        match leader.peers.iter().find(|peer| peer.node == node.get()) {
            None => return Some(format!("its leader has not started replicating to node {node}")),
            Some(peer) if following(peer).is_silent() => {
                return Some(format!("node {node} does not answer its leader"));
            }
            Some(peer) if peer.waits_for_repair => {
                return Some(format!("node {node} waits for the repair of a damaged segment of its leader"));
            }
            Some(peer) if following(peer).lags() => return None,
            Some(_) => {}
        }
    }
    let stays = |peer: &&PeerDescription| assignment.target_replicas().contains(&NodeId::new(peer.node));
    if let Some(peer) = leader.peers.iter().filter(stays).find(|peer| following(peer).lags()) {
        return Some(format!("node {} is to keep its replica, and is not in sync", peer.node));
    }
    Some("the new replicas have caught up, but the membership has not changed yet".to_owned())
}

const fn following(peer: &PeerDescription) -> Following {
    Following { lag: peer.lag, is_far_behind: peer.is_far_behind, heard_ms: peer.heard_ms }
}

/// Returns the ids of nodes for a message.
pub(crate) fn node_list<'a>(nodes: impl IntoIterator<Item = &'a NodeId>) -> String {
    nodes.into_iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests;
