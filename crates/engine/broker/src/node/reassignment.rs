//! The reassignment executor: makes the members and leaders of the Raft groups that this node leads match the image.
//!
//! Owns: one task per node. For every partition that this node leads, it makes the nodes that the image assigns the
//! members of the Raft group, reports that to the controller, and hands the leadership to a node that should have it:
//! the preferred one, or any with room for records when the disk here is full. Before the node stops, it hands over
//! everything.
//! Never: decides where a partition should be; the image does. Never changes members by an outdated image, because a
//! node may by now have deleted what an older image assigned to it.
//!
//! ```text
//!   image: 1,2,3 > 1,2,4     members 1,2,3 ─► admit and fill 4 ─► joint change ─► members 1,2,4 ─► FinishMove
//! ```
//!
//! Invariants:
//! - `FinishMove` is sent only after the members were committed as exactly the target, and names the generation of the
//!   assignment that was carried out. A majority has confirmed the leadership since the move began: a deposed leader
//!   may have the target as its members because the partition is moving back to where it was.
//! - A node becomes a member only after it has confirmed the generation of its new replica.
//! - An only replica gets another member only after its log was verified.
//! - The number of concurrent steps is limited, and each Raft group has at most one.

mod disk_space;
mod steps;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::stream::FuturesUnordered;
use futures_util::{StreamExt, stream};
use highwater_metadata::{Assignment, Command, Leading, Member, MetadataImage, NodeState, better_leader};
use highwater_types::{NodeId, TopicId, TopicPartition};
use tokio::sync::watch;

use crate::clock::Clock;
use crate::controller::ControllerHandle;
use crate::controller::health::node_list;
use crate::disk_gate::DiskGate;
use crate::pace::{Pace, calm_pause};
use crate::peer::Peers;
use crate::planted::{Bug, is_planted};
use crate::raft::{MembershipError, PeerProgress, Replica, ReplicaStatus, TransferError};
use crate::router::{Open, PartitionTable};

use disk_space::DiskSpace;
use steps::{Action, History, METADATA, Step, find_steps};

/// The pause between two checks of all Raft groups, unless something changes before.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The number of checks in a row without a change or a finding after which a node with many partitions checks less often.
/// The elections that follow a change are over by then.
const CALM_CHECKS: u32 = 5;

/// The minimum pause between two checks.
const CHECK_PAUSE: Duration = Duration::from_millis(50);

/// The maximum number of concurrent steps.
const STEPS_MAX: usize = 8;

/// The maximum number of concurrent hand-overs when the node stops.
const HAND_OVERS_MAX: usize = 32;

/// Carries out reassignments of the partitions that this node leads.
#[derive(Debug)]
pub(super) struct ReassignmentExecutor {
    node: NodeId,
    controller: ControllerHandle,
    /// The metadata group.
    metadata: Replica,
    partitions: watch::Receiver<PartitionTable>,
    clock: Clock,
    disk_space: DiskSpace,
    is_stopping: AtomicBool,
}

impl ReassignmentExecutor {
    pub(super) fn new(
        controller: ControllerHandle,
        metadata: Replica,
        partitions: watch::Receiver<PartitionTable>,
        clock: Clock,
        disk_gate: DiskGate,
        peers: Peers,
    ) -> Arc<Self> {
        let (node, is_stopping) = (metadata.node(), AtomicBool::new(false));
        let disk_space = DiskSpace::new(disk_gate, peers, clock.clone());
        Arc::new(Self { node, controller, metadata, partitions, clock, disk_space, is_stopping })
    }

    /// Checks the Raft groups, and carries out the steps that they need, until `stop`.
    pub(super) async fn run(self: Arc<Self>, stop: impl Future<Output = ()>) {
        tokio::pin!(stop);
        let (mut images, mut partitions) = (self.controller.image(), self.partitions.clone());
        let (mut history, mut busy) = (History::default(), BTreeSet::new());
        let mut in_progress = FuturesUnordered::new();
        let (mut pace, mut calm_checks) = (Pace::default(), 0_u32);
        loop {
            // A change may also have come while the loop was not waiting for one.
            calm_checks = if images.has_changed().unwrap_or(false) { 0 } else { calm_checks };
            let image = Arc::clone(&images.borrow_and_update());
            let count = partitions.borrow_and_update().open.len();
            if pace.is_due(count, calm_checks < CALM_CHECKS || self.disk_space.is_scarce_here()) {
                for step in find_steps(&self, &image, &mut history, &busy, STEPS_MAX - in_progress.len()) {
                    busy.insert(step.partition);
                    let partition = step.partition;
                    let scope = step.replica.scope().clone();
                    in_progress.push(scope.run(self.carry_out(step)).map(move |_| partition));
                }
                let is_calm = busy.is_empty() && !history.is_waiting();
                calm_checks = if is_calm { calm_checks.saturating_add(1) } else { 0 };
            }
            let is_at_its_limit = in_progress.len() == STEPS_MAX;
            let rest = if calm_checks == 1 { CHECK_PAUSE.max(calm_pause(count)) } else { CHECK_PAUSE };
            let change = async {
                tokio::time::sleep(rest).await;
                // A closed channel means that the node is stopping, which `stop` reports.
                tokio::select! {
                    _ = images.changed() => true,
                    _ = partitions.changed() => true,
                    () = tokio::time::sleep(CHECK_INTERVAL) => false,
                }
            };
            tokio::pin!(change);
            // At the limit, more work may be left: then the next check follows as soon as the steps are done.
            let pause = tokio::time::sleep(CHECK_PAUSE);
            tokio::pin!(pause);
            loop {
                tokio::select! {
                    biased;
                    () = &mut stop => return,
                    Some(done) = in_progress.next(), if !in_progress.is_empty() => drop(busy.remove(&done)),
                    () = &mut pause, if is_at_its_limit && in_progress.is_empty() => break,
                    has_changed = &mut change => {
                        calm_checks = if has_changed { 0 } else { calm_checks };
                        break;
                    }
                }
            }
        }
    }

    /// Hands over the leadership of every Raft group that another node can lead, and accepts none afterwards. Returns
    /// the number of groups that this node still leads although others could have taken them.
    pub(super) async fn hand_over_all(&self, timeout: Duration, leaving: &BTreeSet<NodeId>) -> usize {
        self.is_stopping.store(true, Ordering::Relaxed);
        let deadline = self.clock.instant() + timeout;
        loop {
            let image = Arc::clone(&self.controller.image().borrow());
            let left = self.to_hand_over(&image, leaving);
            if left.is_empty() || self.clock.instant() >= deadline {
                return left.len();
            }
            let transfers = stream::iter(left).for_each_concurrent(HAND_OVERS_MAX, |(id, replica, to)| async move {
                if let Err(error) = self.transfer_leader(id, &replica, to).await {
                    tracing::debug!(group = replica.group(), %to, %error, "leadership was not transferred");
                }
            });
            let _counted_by_the_next_round = tokio::time::timeout_at(deadline, transfers).await;
            tokio::time::sleep(CHECK_PAUSE).await;
        }
    }

    /// Transfers the leadership of a Raft group, with the leases of its queues if it is a partition.
    async fn transfer_leader(
        &self,
        id: Option<TopicPartition>,
        replica: &Replica,
        to: NodeId,
    ) -> Result<(), TransferError> {
        let open = id.and_then(|id| self.partitions.borrow().open.get(&id).cloned());
        match open {
            Some(Open::Partition(handle)) => handle.queues().keeping_leases(replica.transfer_leader(to)).await,
            Some(Open::Coordinator(_)) | None => replica.transfer_leader(to).await,
        }
    }

    /// Returns the Raft groups that this node leads and another one could lead. The metadata group comes last, because
    /// the others need it for their moves. Nodes that are `leaving` or have left get none.
    fn to_hand_over(
        &self,
        image: &MetadataImage,
        leaving: &BTreeSet<NodeId>,
    ) -> Vec<(Option<TopicPartition>, Replica, NodeId)> {
        let mut left = Vec::new();
        for (id, handle) in self.partitions.borrow().open.iter() {
            let replica = handle.replica();
            if let Some(assignment) = image.assignment(*id).filter(|_| replica.leadership().borrow().is_leader)
                && let Some(to) = self.better_partition_leader(image, id.topic, assignment, &replica.status(), leaving)
            {
                left.push((Some(*id), replica.clone(), to));
            }
        }
        left.extend(self.better_metadata_leader(image, leaving).map(|to| (None, self.metadata.clone(), to)));
        left
    }

    /// Returns the node that should lead the partition instead of this one.
    fn better_partition_leader(
        &self,
        image: &MetadataImage,
        topic: TopicId,
        assignment: &Assignment,
        status: &ReplicaStatus,
        leaving: &BTreeSet<NodeId>,
    ) -> Option<NodeId> {
        let mut in_sync = &in_sync(status) - leaving;
        self.disk_space.remove_full(&mut in_sync, topic);
        let is_stopping = self.is_stopping.load(Ordering::Relaxed) || self.disk_space.is_full_here(topic);
        better_leader(image, assignment, Leading { leader: self.node, in_sync: &in_sync, is_stopping })
    }

    /// Returns the node that should lead the metadata group instead of this one, if this node leads it and is being
    /// drained, is stopping, or has no room for records.
    fn better_metadata_leader(&self, image: &MetadataImage, leaving: &BTreeSet<NodeId>) -> Option<NodeId> {
        if !self.metadata.leadership().borrow().is_leader {
            return None;
        }
        let is_relieved = image.member(self.node).is_some_and(|member| member.state != NodeState::Active);
        if !is_relieved && !self.is_stopping.load(Ordering::Relaxed) && !self.disk_space.is_full_here(METADATA.topic) {
            return None;
        }
        let is_ready = |node: &NodeId| *node != self.node && image.member(*node).is_some_and(Member::is_ready);
        let mut in_sync = &in_sync(&self.metadata.status()) - leaving;
        self.disk_space.remove_full(&mut in_sync, METADATA.topic);
        in_sync.into_iter().find(is_ready)
    }

    /// Carries out one step.
    async fn carry_out(&self, step: Step) {
        let Step { partition, replica, generation, action } = step;
        let group = replica.group().to_owned();
        match action {
            Action::TransferLeadership { to } if !self.disk_space.is_available_at(to, partition.topic).await => {
                tracing::debug!(group, %to, "leadership is not transferred to a node whose disk is full");
            }
            Action::TransferLeadership { to } => self.hand_over(partition, &replica, to).await,
            Action::MatchMembers => self.match_members(partition, &replica, generation).await,
        }
    }

    /// Gives the Raft group the members that this generation of its assignment requires, and reports a finished move.
    async fn match_members(&self, partition: TopicPartition, replica: &Replica, generation: u32) {
        let group = replica.group();
        if !self.controller.has_newest_image().await {
            tracing::debug!(
                group,
                "the controller has not confirmed that this node's metadata is current; trying again"
            );
            return;
        }
        let mut images = self.controller.image();
        let assignment_in =
            |image: &MetadataImage| image.assignment(partition).filter(|found| found.generation == generation).cloned();
        let Some(assignment) = assignment_in(&images.borrow()) else { return };
        let changed = tokio::select! {
            changed = change_members(replica, &assignment) => changed,
            _ = images.wait_for(|image| assignment_in(image).is_none()) => return,
        };
        let voters = node_list(assignment.target_replicas());
        match changed {
            // Health names the damage.
            Ok(false) => tracing::debug!(group, voters, "the only replica cannot be read, so it is not copied"),
            Ok(true) if assignment.is_moving() => {
                self.hand_over_if_removed(partition, replica, &assignment).await;
                self.report_moved(partition, generation, group).await;
            }
            Ok(true) => tracing::info!(group, voters, "changed the membership"),
            Err(error) => tracing::info!(group, voters, %error, "the membership is not changed yet"),
        }
    }

    /// The end of a move closes a replica that has left. If it still led then, writes would wait for an election.
    async fn hand_over_if_removed(&self, partition: TopicPartition, replica: &Replica, assignment: &Assignment) {
        if assignment.target_replicas().contains(&self.node) {
            return;
        }
        let image = Arc::clone(&self.controller.image().borrow());
        let next =
            self.better_partition_leader(&image, partition.topic, assignment, &replica.status(), &BTreeSet::new());
        if let Some(to) = next {
            self.hand_over(partition, replica, to).await;
        }
    }

    async fn hand_over(&self, partition: TopicPartition, replica: &Replica, to: NodeId) {
        match self.transfer_leader(Some(partition), replica, to).await {
            Ok(()) => tracing::info!(group = replica.group(), %to, "transferred leadership"),
            Err(error) => tracing::debug!(group = replica.group(), %to, %error, "leadership was not transferred"),
        }
    }

    async fn report_moved(&self, partition: TopicPartition, generation: u32, group: &str) {
        match self.controller.submit(Command::FinishMove { partition, generation }).await {
            Ok(_) => tracing::info!(group, "moved"),
            Err(error) => tracing::info!(group, %error, "the controller does not know yet that the move is done"),
        }
    }
}

/// Makes the target of the assignment the committed members of the Raft group, unless it is already. Returns false if the
/// only replica is damaged: `highwater recover logs` must not rewrite a log of which another node has a part.
async fn change_members(replica: &Replica, assignment: &Assignment) -> Result<bool, MembershipError> {
    if !is_planted(Bug::MoveReportedByOldLeader) {
        replica.read_barrier().await?;
    }
    let voters = replica.members().all_voters();
    for node in assignment.added().filter(|node| assignment.is_joining(*node) && !voters.contains(node)) {
        replica.admit(node, assignment.replica_generation(node)).await?;
    }
    let present = replica.members().all();
    let target = assignment.target_replicas().iter().copied().collect();
    if present.len() == 1 && present != target && !crate::scrub::is_readable(replica).await {
        return Ok(false);
    }
    replica.change_members(&target).await.map(|()| true)
}

/// Returns the voters that are in sync, without the leader itself.
fn in_sync(status: &ReplicaStatus) -> BTreeSet<NodeId> {
    let is_in_sync = |peer: &&PeerProgress| peer.is_voter && peer.following(status.last_index).is_in_sync();
    status.peers.iter().filter(is_in_sync).map(|peer| peer.node).collect()
}

/// Returns the Raft groups that are open here, by partition.
fn by_id(partitions: &PartitionTable) -> BTreeMap<TopicPartition, Replica> {
    partitions.open.iter().map(|(id, handle)| (*id, handle.replica().clone())).collect()
}
