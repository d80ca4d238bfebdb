//! The lifecycle of the Raft groups on this node: one task for each, which owns the group from its opening to its
//! closing.
//!
//! Owns: the regular maintenance of a group (closing old segments, checkpoints, retention), the detection that it
//! failed, and closing it.
//!
//! Never: handles a record. Failed maintenance is repeated the next time; a disk that fails poisons the data directory
//! by itself.

use std::sync::Arc;
use std::time::Duration;

use highwater_metadata::{MetadataImage, TopicSettings};
use highwater_storage::{Flusher, Log, RetentionPolicy};
use highwater_types::{EntryId, NodeId, Offset, TopicPartition};
use tokio::sync::{oneshot, watch};
use tokio::time::{Interval, MissedTickBehavior, interval};

use super::contact::NodeContact;
use super::error::GroupName;
use super::idle_partitions::{Maintained, Place};
use super::partitions::{SettledMark, Withdrawals};
use super::supervise::{Failures, NodeFailure};
use crate::clock::Clock;
use crate::coordinator::Coordinator;
use crate::pace::{Pace, VISITS_PER_CHECK};
use crate::partition::Partition;
use crate::planted::{self, Site};
use crate::raft::{PeerNetwork, Replica, ReplicaError, ReplicaFailure};
use crate::router::Router;

/// The size above which the metadata's log is purged, in bytes. The image replaces the purged entries.
const METADATA_BYTES_MAX: u64 = 32 << 20;

/// The number of maintenances for which the election of one of many partitions gets no checkpoint of its own. All are
/// elected at a start, and [`share_checkpoints`] needs this time to write theirs together.
const CHECKPOINT_DEFERRALS: u8 = 2;

/// A Raft group that runs on this node until it is closed.
pub(super) trait OpenGroup: Send + Sync + 'static {
    fn replica(&self) -> &Replica;

    /// Gives the Raft group its first members, unless it has some.
    fn bootstrap(&self, voters: &[NodeId]) -> impl Future<Output = Result<(), ReplicaError>> + Send;

    /// Does the regular maintenance.
    fn maintain(&self, round: Maintenance) -> impl Future<Output = Result<(), ReplicaError>> + Send;

    /// Returns whether the next maintenance leaves nothing to do until the log or the settings change, or segments expire.
    fn may_become_idle(&self) -> bool;

    /// Resolves when the Raft group fails.
    fn failed(&self) -> impl Future<Output = ReplicaFailure> + Send;

    /// Finishes accepted work, and closes the Raft group.
    fn shutdown(self) -> impl Future<Output = ()> + Send;
}

/// What one round of maintenance is based on.
pub(super) struct Maintenance {
    /// The settings of the topic; `None` if it does not exist any more.
    settings: Option<TopicSettings>,
    /// Unless the settings are current, no records are deleted.
    has_current_settings: bool,
    defers_checkpoint: bool,
}

impl OpenGroup for Partition {
    fn replica(&self) -> &Replica {
        Self::replica(self)
    }

    async fn bootstrap(&self, voters: &[NodeId]) -> Result<(), ReplicaError> {
        self.begin(voters).await
    }

    async fn maintain(&self, round: Maintenance) -> Result<(), ReplicaError> {
        if round.defers_checkpoint {
            self.replica().maintain_log().await?;
        } else {
            Self::maintain(self).await?;
        }
        planted::pass(Site::Retention, self.replica().group());
        let Some(settings) = round.settings else { return Ok(()) };
        if !round.has_current_settings {
            self.limit_timestamps(&settings);
            return Ok(());
        }
        self.apply_settings(&settings).await
    }

    fn may_become_idle(&self) -> bool {
        // An entry that is applied later needs a checkpoint, although the log does not change.
        let status = self.replica().status();
        status.applied_index == status.last_index && !self.has_space_to_free()
    }

    async fn failed(&self) -> ReplicaFailure {
        Self::failed(self).await
    }

    async fn shutdown(self) {
        Self::shutdown(self).await;
    }
}

impl OpenGroup for Coordinator {
    fn replica(&self) -> &Replica {
        Self::replica(self)
    }

    async fn bootstrap(&self, voters: &[NodeId]) -> Result<(), ReplicaError> {
        self.begin(voters).await
    }

    /// Ignores the settings of the topic: a coordinator purges its entries once they are in its image.
    async fn maintain(&self, _: Maintenance) -> Result<(), ReplicaError> {
        Self::maintain(self).await
    }

    /// A node has few coordinators.
    fn may_become_idle(&self) -> bool {
        false
    }

    async fn failed(&self) -> ReplicaFailure {
        Self::failed(self).await
    }

    async fn shutdown(self) {
        Self::shutdown(self).await;
    }
}

/// The task that owns one partition.
pub(super) struct PartitionLifecycle<G> {
    pub(super) partition: G,
    pub(super) log: Log,
    /// The last entry of the log when it was opened.
    pub(super) opened_at: Option<EntryId>,
    pub(super) place: Place,
    pub(super) settled: SettledMark,
    /// Set while maintenance is skipped, because it would only delay the opening of other partitions.
    pub(super) is_postponed: watch::Receiver<bool>,
    pub(super) id: TopicPartition,
    pub(super) name: GroupName,
    pub(super) images: watch::Receiver<Arc<MetadataImage>>,
    pub(super) contact: NodeContact,
    pub(super) failures: Failures,
    /// The pause between two rounds of maintenance.
    pub(super) pause: Duration,
    pub(super) clock: Clock,
    /// Set if this replica bootstraps the Raft group when no other one does.
    pub(super) fallback: Option<FallbackBootstrap>,
    pub(super) withdrawals: Withdrawals,
}

/// The plan of a replica to bootstrap a Raft group when no other one does.
#[derive(Clone, Debug)]
pub(super) struct FallbackBootstrap {
    /// Its first members.
    pub(super) voters: Vec<NodeId>,
    /// The time to wait for the other replicas.
    pub(super) after: Duration,
}

impl<G: OpenGroup> PartitionLifecycle<G> {
    /// Maintains the partition until `closing`, then finishes accepted work and closes it.
    pub(super) async fn run(self, closing: impl Future<Output = ()>) {
        tokio::pin!(closing);
        let replica = self.partition.replica().clone();
        let scope = replica.scope();
        let is_closing = tokio::select! {
            biased;
            () = &mut closing => true,
            _ = scope.failed() => false,
            _ = scope.run(self.maintain_until_failure()) => false,
        };
        if let Some(reason) = scope.failure() {
            self.withdrawals.stop(self.id, &self.name, reason);
            // Its state may be half changed, so it records no leases and writes no last checkpoint.
            replica.stop_abruptly().await;
        }
        if !is_closing {
            closing.await;
        }
        drop((self.place, self.log));
        self.failures.upkeep.forget(&self.name);
        if scope.run(Box::pin(self.partition.shutdown())).await.is_none() {
            replica.stop_abruptly().await;
            scope.run(replica.shutdown()).await;
        }
    }

    async fn maintain_until_failure(&self) {
        let Self { partition, log, place, is_postponed, name, images, failures, .. } = self;
        let topic = self.id.topic;
        let mut ticks = ticks(self.pause);
        let bootstrap = bootstrap_late(name, partition, failures, self.fallback.clone());
        tokio::pin!(bootstrap);
        let mut is_bootstrapped = false;
        let mut woken = None;
        let mut deferrals = CHECKPOINT_DEFERRALS;
        let mut advances = self.clock.advances();
        loop {
            let maintenance = async {
                let catch_up = tokio::select! {
                    biased;
                    catch_up = advances.next() => Some(catch_up),
                    () = until_due(&mut ticks, &mut woken) => None,
                };
                if *is_postponed.borrow() {
                    return Ok(());
                }
                let is_current = self.contact.has_current_metadata();
                let definition = images.borrow().topic_by_id(topic).cloned();
                let settings = definition.as_ref().map(|topic| topic.settings.clone());
                let state = log.state();
                let defers = deferrals > 0 && place.is_among_many() && is_only_elected(self.opened_at, state.last);
                // The test that has moved the clock waits for retention, and needs no checkpoint.
                let defers = defers || catch_up.is_some();
                let is_settled = is_current && !defers && log.is_at_rest() && partition.may_become_idle();
                deferrals = deferrals.saturating_sub(1);
                let round = Maintenance {
                    settings: settings.clone(),
                    has_current_settings: is_current,
                    defers_checkpoint: defers,
                };
                // On the heap, like the shutdown, so that an idle partition does not hold its memory.
                Box::pin(partition.maintain(round)).await?;
                let is_settled = is_settled && partition.may_become_idle();
                self.settled.set(self.id, if is_settled { definition } else { None }, state);
                let is_idle = is_settled && place.is_among_many();
                woken = is_idle.then(|| place.become_idle(Maintained { log: log.clone(), state, topic, settings }));
                Ok::<(), ReplicaError>(())
            };
            tokio::select! {
                biased;
                failure = partition.failed() => return self.report(failure),
                () = &mut bootstrap, if !is_bootstrapped => is_bootstrapped = true,
                result = maintenance => failures.upkeep.note(name, result),
            }
        }
    }

    /// Ends the node for a failure of the disk or of the log, which a restart deals with.
    fn report(&self, failure: ReplicaFailure) {
        if self.partition.replica().scope().failure().is_some() {
            return;
        }
        // After a power loss, the other replicas of such a topic may have gone on without this one.
        let deferred = self.images.borrow().topic_by_id(self.id.topic).and_then(|topic| topic.settings.deferred_sync());
        if deferred.is_none() || !self.withdrawals.reopen_if_damaged(self.id) {
            self.failures.report(NodeFailure::GroupStopped { group: self.name.clone(), reason: failure.reason });
        }
    }
}

/// Returns whether a log has gained only the entry with which a leader begins its term.
fn is_only_elected(before: Option<EntryId>, now: Option<EntryId>) -> bool {
    before.zip(now).is_some_and(|(before, now)| now.index == before.index.next() && now.term > before.term)
}

/// Waits for the next tick or, if the partition is idle, until it is woken.
async fn until_due(ticks: &mut Interval, woken: &mut Option<oneshot::Receiver<()>>) {
    if let Some(waiting) = woken {
        let _sender_dropped = waiting.await;
        *woken = None;
        ticks.reset();
    } else {
        ticks.tick().await;
    }
}

/// Bootstraps the Raft group if no other replica has done so for a while.
async fn bootstrap_late(
    name: &GroupName,
    partition: &impl OpenGroup,
    failures: &Failures,
    fallback: Option<FallbackBootstrap>,
) {
    let Some(FallbackBootstrap { voters, after }) = fallback else { return };
    loop {
        tokio::time::sleep(after).await;
        match partition.bootstrap(&voters).await {
            Ok(()) => return,
            failed => failures.upkeep.note(name, failed),
        }
    }
}

/// Writes the checkpoints of all partitions together while many are busy. Never returns.
pub(super) async fn share_checkpoints(router: Router, network: PeerNetwork, flusher: Arc<Flusher>, pause: Duration) {
    let mut ticks = ticks(pause);
    let mut pace = Pace::default();
    let mut last_counts = flusher.counts();
    let mut were_ahead = false;
    loop {
        ticks.tick().await;
        let counts = flusher.counts();
        let has_written = counts != last_counts;
        last_counts = counts;
        // A partition that is missed here writes its own checkpoint.
        if !pace.is_due(router.open_count() / VISITS_PER_CHECK, has_written || were_ahead) {
            continue;
        }
        let ahead = router.open_partitions_where(|_, partition| partition.replica().is_ahead_of_checkpoint());
        were_ahead = !ahead.is_empty();
        let ahead = ahead.into_iter().map(|(_, partition)| partition.replica().clone()).collect();
        network.share_checkpoints(ahead, Arc::clone(&flusher)).await;
    }
}

/// Maintains the metadata group until `closing`. The code that opened it closes it, after its controller.
pub(super) async fn maintain_metadata(
    replica: Replica,
    log: Log,
    clock: Clock,
    failures: Failures,
    pause: Duration,
    closing: impl Future<Output = ()>,
) {
    tokio::pin!(closing);
    let mut ticks = ticks(pause);
    let reason = loop {
        let maintenance = async {
            ticks.tick().await;
            replica.maintain().await?;
            let policy = RetentionPolicy { age_ms_max: None, bytes_max: Some(METADATA_BYTES_MAX) };
            match log.retention_boundary(&policy, clock.now(), Offset::MAX) {
                Some(boundary) => replica.trim(boundary).await,
                None => Ok(()),
            }
        };
        tokio::select! {
            biased;
            () = &mut closing => return,
            failure = replica.failed() => break failure.reason,
            reason = replica.scope().failed() => break reason.to_owned(),
            result = maintenance => failures.upkeep.note(GroupName::Metadata, result),
        }
    };
    failures.report(NodeFailure::GroupStopped { group: GroupName::Metadata, reason });
    closing.await;
}

/// Returns the ticks of the maintenance. The first one comes after one pause, so the ticks of groups that were opened
/// at different times are spread.
fn ticks(pause: Duration) -> Interval {
    let mut ticks = interval(pause);
    ticks.reset();
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checkpoint_of_an_acknowledged_entry_is_never_deferred() {
        let defers = |(term, index)| is_only_elected(Some(EntryId::new(1, 5)), Some(EntryId::new(term, index)));
        assert_eq!([(2, 6), (1, 5), (1, 6), (2, 7)].map(defers), [true, false, false, false]);
    }
}
