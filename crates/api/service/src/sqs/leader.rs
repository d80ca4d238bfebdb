//! What the leader of a queue does for a call. All clients together are one worker of the queue group.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_broker::queues::QueueHandle;
use highwater_groups::queue::command::{MoveError, SettleError};
use highwater_groups::queue::{
    AckToken, Answer, Backoff, Command, GroupId, OnExpiry, Order, Outcome, QueueConfig, Reason, WorkerId,
};
use highwater_metadata::{SQS_GROUP, SqsQueue};
use highwater_proto::v1;
use highwater_types::{ErrorCode, Offset, OffsetRange, PartitionId, TopicId};

use super::calls::{Call, Counts, Reply, Verdict};
use crate::local_replica::LocalReplica;
use crate::queues::mismatched;
use crate::{ApiError, Result, Service};

mod take;

/// Amazon's limit of messages in flight.
const IN_FLIGHT_MAX: usize = 120_000;
/// The most attempts to delete a message about which other records are in flight.
const DELETE_ROUNDS_MAX: usize = 20;

/// A queue that this node leads.
pub(super) struct Leader<'a> {
    pub(super) service: &'a Service,
    pub(super) queue: Arc<SqsQueue>,
    pub(super) replica: LocalReplica,
    pub(super) group: GroupId,
    pub(super) worker: WorkerId,
}

impl<'a> Leader<'a> {
    pub(super) fn answer(service: &'a Service, topic: TopicId, call: &'a Call) -> BoxFuture<'a, Result<Reply>> {
        Box::pin(async move {
            let (leader, mut reply) = (Self::find(service, topic)?, Reply::default());
            leader.prepare().await?;
            match call {
                Call::Store { records } => reply.offsets = Box::pin(leader.store_once(records)).await?,
                Call::Take { max, visibility_ms } => reply = Box::pin(leader.receive(*max, *visibility_ms)).await?,
                Call::Wait { wait_ms } => leader.wait(Duration::from_millis(*wait_ms)).await?,
                Call::Delete { tokens } => reply.verdicts = leader.delete(tokens).await?,
                Call::Hide { timeouts } => reply.verdicts = leader.hide(timeouts).await?,
                Call::Count => reply.counts = Some(leader.count().await?),
                Call::Purge => Box::pin(leader.purge()).await?,
            }
            Ok(reply)
        })
    }

    /// Fails unless this node leads the queue.
    pub(super) fn find(service: &'a Service, topic: TopicId) -> Result<Self> {
        let image = service.router.image();
        let queue = image.sqs_queue_of_topic(topic).cloned();
        let queue = queue.ok_or_else(|| ApiError::new(ErrorCode::UnknownTopic, "the queue was deleted"))?;
        let replica = LocalReplica::find(service, &queue.name, PartitionId::new(0))?;
        replica.check_leader()?;
        Ok(Self { service, queue, replica, group: GroupId::new(SQS_GROUP)?, worker: WorkerId::new(SQS_GROUP)? })
    }

    pub(super) fn queues(&self) -> &QueueHandle {
        self.replica.handle.queues()
    }

    pub(super) async fn ask(&self, command: Command) -> Result<Answer> {
        Ok(self.queues().ask(&self.group, command).await?)
    }

    /// Creates the queue group, or makes its settings agree with the attributes of the queue.
    pub(super) async fn prepare(&self) -> Result<()> {
        let existing = self.queues().config(&self.group);
        let config = configured(existing, &self.queue);
        if existing.is_none() {
            self.queues().create(&self.group, config, false).await?;
        } else if existing != Some(config)
            && let Answer::Configure(result) = self.ask(Command::Configure { config: Box::new(config) }).await?
        {
            result?;
            if config.retries_without_limit && existing.is_some_and(|old| !old.retries_without_limit) {
                // The redrive policy was removed, so nothing would move the dead letters that are still here.
                self.change_dead_letters(|| Command::Redrive { ranges: vec![all_offsets()] }).await?;
            }
        }
        Ok(())
    }

    /// Repeats a command about the dead letters that have not been moved yet, until it has covered them all.
    async fn change_dead_letters(&self, command: impl Fn() -> Command) -> Result<()> {
        while self.queues().dead_count(&self.group) > 0
            && matches!(self.ask(command()).await?, Answer::Dead(Ok(step)) if step.has_more)
        {}
        Ok(())
    }

    async fn wait(&self, wait: Duration) -> Result<()> {
        let available = self.queues().available(&self.group, &self.worker).await?;
        tokio::select! {
            biased;
            () = self.service.shutdown.requested() => Err(ApiError::shutting_down()),
            _ = tokio::time::timeout(wait, available) => Ok(()),
        }
    }

    pub(super) async fn delete(&self, tokens: &[AckToken]) -> Result<Vec<Verdict>> {
        for _ in 0..DELETE_ROUNDS_MAX {
            let results = match self.ask(Command::Remove { tokens: tokens.to_vec() }).await? {
                Answer::Remove(results) => results,
                other => return Err(mismatched(&other)),
            };
            // The answer has waited for the record that kept a message busy.
            if !results.contains(&Err(MoveError::Busy)) {
                let ranges = || tokens.iter().map(|token| only(token.offset)).collect();
                self.change_dead_letters(|| Command::DropDead { ranges: ranges() }).await?;
                let verdict = |result| match result {
                    Ok(()) => Verdict::Done,
                    Err(MoveError::Leased) => Verdict::Superseded,
                    Err(_) => Verdict::Unknown,
                };
                return Ok(results.into_iter().map(verdict).collect());
            }
        }
        Err(MoveError::Busy.into())
    }

    async fn hide(&self, timeouts: &[(AckToken, u64)]) -> Result<Vec<Verdict>> {
        let outcome = |lease_ms| match lease_ms {
            0 => Outcome::Lost { reason: Reason::new("the visibility timeout was set to 0") },
            _ => Outcome::Extend { lease_ms },
        };
        let outcomes = timeouts.iter().map(|(token, ms)| (*token, outcome(*ms))).collect();
        let verdict = |result| match result {
            Ok(_) => Verdict::Done,
            Err(SettleError::Stale | SettleError::Foreign) => Verdict::NotInFlight,
            Err(SettleError::Done | SettleError::Dead) => Verdict::Gone,
            Err(SettleError::TooLong { .. }) => Verdict::TooLong,
        };
        match self.ask(Command::Settle { worker: self.worker.clone(), outcomes }).await? {
            Answer::Settle(results) => Ok(results?.into_iter().map(verdict).collect()),
            other => Err(mismatched(&other)),
        }
    }

    async fn count(&self) -> Result<Counts> {
        let handle = self.replica.handle.clone();
        let stats = self
            .queues()
            .inspect(&self.group, move |leases, queue, context| leases.stats(queue, context, &handle.holes()))
            .await?;
        Ok(Counts {
            visible: stats.unseen + (stats.ready + stats.blocked) as u64,
            in_flight: (stats.leased + stats.settling + stats.resting) as u64,
            delayed: stats.delayed as u64,
        })
    }

    async fn purge(&self) -> Result<()> {
        let (topic, group) = (self.queue.name.to_string(), self.group.to_string());
        let request = v1::PurgeQueueRequest { topic, group, partition: Some(0), ..Default::default() };
        // Twice, because a message can pass from a receiver back to the queue between the two steps.
        for _ in 0..2 {
            self.service.purge_queue(request.clone()).await?;
            while matches!(self.ask(Command::PurgeLeased).await?, Answer::Purge(step) if step.has_more) {}
        }
        self.change_dead_letters(|| Command::DropDead { ranges: vec![all_offsets()] }).await
    }
}

pub(super) fn all_offsets() -> OffsetRange {
    OffsetRange::new(Offset::ZERO, Offset::MAX)
}

pub(super) fn only(offset: Offset) -> OffsetRange {
    OffsetRange::new(offset, offset.saturating_add(1))
}

/// Returns the settings of the queue group. Those for which SQS has no attribute stay as an operator has set them.
fn configured(existing: Option<QueueConfig>, queue: &SqsQueue) -> QueueConfig {
    let config = existing.unwrap_or_else(|| QueueConfig {
        backoff: Backoff::None,
        breaker: None,
        in_flight_max: IN_FLIGHT_MAX,
        worker_in_flight_max: IN_FLIGHT_MAX,
        ..QueueConfig::default()
    });
    let lease_ms = u64::from(queue.visibility_s.max(1)) * 1_000;
    QueueConfig {
        lease_ms,
        lease_total_ms_max: config.lease_total_ms_max.max(lease_ms),
        attempts_max: queue.redrive.as_ref().map_or(1_000, |redrive| redrive.receives_max),
        retries_without_limit: queue.redrive.is_none(),
        order: if queue.is_fifo { Order::Key } else { Order::None },
        delays_keep_order: queue.is_fifo,
        on_expiry: OnExpiry::Drop,
        ttl_ms: Some(u64::from(queue.retention_s) * 1_000),
        ..config
    }
}
