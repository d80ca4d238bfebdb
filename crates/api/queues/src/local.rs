//! A queue whose engine runs on this node: the operations that every protocol's requests come down to.

mod annotations;
mod assigned;
mod batches;
mod excerpt;
mod inspect;
mod memory;
mod records;
mod settle;
mod take;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use highwater_api_core::Result;
use highwater_api_core::forward::done_in_part;
use highwater_broker::partition::PartitionHandle;
pub use highwater_broker::queues::OpenStream as Presence;
use highwater_broker::queues::{Lent, QueueError, QueueHandle, WorkerCount, received};
use highwater_groups::queue::{Answer, Command, GroupId, OnExpiry, QueueConfig, TenantChange, WorkerId};
use highwater_routing::topology::{QUEUE_GROUP, SQS_GROUP};
use highwater_types::{Offset, OffsetRange};
use tokio::sync::oneshot::Receiver;

pub(crate) use self::assigned::NO_NAME;
pub use self::batches::Batches;
pub use self::excerpt::Excerpt;
pub use self::memory::MemoryQueue;
pub use self::records::{Body, Records};
pub use self::take::{Taken, Taking};
use crate::outcomes::mismatched;

/// Resolves when a change is stored.
pub type Pending<T = ()> = BoxFuture<'static, Result<T>>;

/// Resolves when a message has arrived from the bucket, or with false when it is time for another attempt.
pub type Download = BoxFuture<'static, bool>;

/// A queue as one worker uses it. Cheap to clone; clones share state.
#[derive(Clone)]
pub struct LocalQueue {
    medium: Medium,
    pub group: GroupId,
    pub worker: WorkerId,
}

#[derive(Clone)]
enum Medium {
    Log(PartitionHandle),
    Memory(MemoryQueue),
}

impl LocalQueue {
    pub fn new(partition: PartitionHandle, group: GroupId, worker: WorkerId) -> Self {
        Self { medium: Medium::Log(partition), group, worker }
    }

    /// Returns the queue for the node itself, which is a worker with the name of the group.
    pub fn of_node(partition: PartitionHandle, group: &str) -> Result<Self> {
        Ok(Self::new(partition, GroupId::new(group)?, crate::worker::own_name(group)?))
    }

    /// Returns the queue for the host of a named queue, which is one worker for all its consumers.
    pub fn of_host(partition: PartitionHandle, group: &str) -> Result<Self> {
        Ok(Self::new(partition, GroupId::new(group)?, host_name()?))
    }

    /// Returns whether a worker has a message of any queue of a partition.
    pub fn any_has_leases(partition: &PartitionHandle) -> bool {
        let image = partition.queues().image();
        let activity = partition.queues().activity();
        image.queues().filter_map(|(group, _)| activity.load(group)).any(|load| load.leased > 0)
    }

    fn partition(&self) -> Option<&PartitionHandle> {
        if let Medium::Log(partition) = &self.medium { Some(partition) } else { None }
    }

    /// Fails for a queue in memory.
    fn engine(&self) -> Result<&QueueHandle> {
        Ok(self.partition().ok_or(QueueError::Stopped)?.queues())
    }

    async fn ask(&self, command: Command) -> Result<Answer> {
        match &self.medium {
            Medium::Log(partition) => Ok(partition.queues().ask(&self.group, command).await?),
            Medium::Memory(memory) => memory.lock().decide(command),
        }
    }

    /// Has a command decided before all later ones, without waiting for its records.
    async fn send(&self, command: Command) -> Result<Pending<Answer>> {
        let Some(partition) = self.partition() else { return Ok(std::future::ready(self.ask(command).await).boxed()) };
        let reply = partition.queues().send(&self.group, command).await?;
        Ok(Box::pin(async { Ok(received(reply).await?) }))
    }

    /// Creates the queue so that it begins at `start`, unless it exists.
    pub(crate) async fn create(&self, config: QueueConfig, tenants: Vec<TenantChange>, start: Offset) -> Result<()> {
        Ok(self.engine()?.create_at(&self.group, config, tenants, start).await.map(drop)?)
    }

    /// Creates the queue with the limits of these tenants, or changes its settings. `configure` gets those that it has.
    pub(crate) async fn declare(
        &self,
        tenants: Vec<TenantChange>,
        configure: impl FnOnce(Option<QueueConfig>) -> QueueConfig,
    ) -> Result<()> {
        let Some(old) = self.config() else { return self.create(configure(None), tenants, Offset::ZERO).await };
        let config = configure(Some(old));
        if old.on_expiry == OnExpiry::Drop && config.on_expiry == OnExpiry::Dead && self.group.as_str() == QUEUE_GROUP {
            // The queue gets a dead-letter exchange, and its mover may not have seen all earlier deaths. An attached
            // queue has kept its dead letters, so they move.
            self.discard_dead().await?;
        }
        if config != old {
            self.configure(config).await?;
        }
        if config.retries_without_limit && !old.retries_without_limit && self.group.as_str() == SQS_GROUP {
            // The dead-letter target was removed, so nothing would move the dead letters that are still here.
            self.change_dead(|| Command::Redrive { ranges: vec![from(Offset::ZERO)] }).await?;
        }
        Ok(())
    }

    pub async fn configure(&self, config: QueueConfig) -> Result<()> {
        if let Answer::Configure(result) = self.ask(Command::Configure { config: Box::new(config) }).await? {
            result?;
        }
        Ok(())
    }

    /// Confirms that no other node had taken over the queue when the result was first polled.
    pub fn confirm_leader(&self) -> Pending {
        let Medium::Log(partition) = self.medium.clone() else { return Box::pin(async { Ok(()) }) };
        Box::pin(async move { Ok(partition.queues().confirm_leader().await?) })
    }

    /// The result resolves with the number of deliverable messages, and with an error when the term or the queue ends.
    pub async fn next_ready(&self) -> Result<Receiver<usize>> {
        Ok(self.engine()?.available(&self.group, &self.worker).await?)
    }

    /// Does the same for the next death of a message, which has only one observer.
    pub async fn next_death(&self) -> Result<Receiver<()>> {
        Ok(self.engine()?.next_death(&self.group).await?)
    }

    pub fn download(&self, offset: Offset) -> Download {
        self.partition().map_or_else(|| async { true }.boxed(), |partition| partition.download(offset))
    }

    /// Has workers counted for as long as the result is kept. The `pinned` ones among them use no other partition.
    pub fn attend(&self, all: u32, pinned: u32) -> Presence {
        let count = WorkerCount { all, pinned };
        match &self.medium {
            Medium::Log(partition) => partition.queues().activity().open_streams(&self.group, count),
            Medium::Memory(memory) => memory.lock().activity.open_streams(&self.group, count),
        }
    }

    /// Has this worker counted for a while, although it has no stream. It is pinned if it uses no other partition.
    pub fn note_poll(&self, is_pinned: bool) {
        if let Some(partition) = self.partition() {
            partition.queues().activity().polled(&self.group, &self.worker, is_pinned);
        }
    }

    /// Returns the list for the messages that this worker passes on to a client, in which operators see who has them.
    pub fn lend_to(&self, client: String) -> Lent {
        let lent = Lent::new(client);
        self.partition().into_iter().for_each(|it| it.queues().activity().add_borrower(&self.group, &lent));
        lent
    }

    /// Cancels the messages that wait at the call, and returns their number.
    pub async fn purge(&self) -> Result<u64> {
        let end = self.inspect(|_, _, context| context.log_end).await?;
        self.purge_with(|| Command::Purge { end, holes: self.holes() }).await
    }

    /// Also cancels those that workers have, and drops the dead ones.
    pub(crate) async fn purge_all(&self) -> Result<u64> {
        let mut purged = 0;
        // Twice, because a message can pass from a worker back to the queue between the two steps.
        for _ in 0..2 {
            purged += self.purge().await? + self.purge_with(|| Command::PurgeLeased).await?;
        }
        purged += self.dead_count() as u64;
        self.change_dead(|| Command::DropDead { ranges: vec![from(Offset::ZERO)] }).await.map(|()| purged)
    }

    async fn purge_with(&self, command: impl Fn() -> Command) -> Result<u64> {
        let mut purged = 0;
        let mut has_more = true;
        while has_more {
            (purged, has_more) = match self.ask(command()).await {
                Ok(Answer::Purge(step)) => (purged + step.messages as u64, step.has_more),
                Ok(other) => return Err(mismatched(&other)),
                Err(error) if purged > 0 => return Err(done_in_part(&format!("{purged} messages are purged"), &error)),
                Err(error) => return Err(error),
            };
        }
        Ok(purged)
    }

    /// Repeats a command about dead letters until it has covered them all.
    async fn change_dead(&self, command: impl Fn() -> Command) -> Result<()> {
        while self.dead_count() > 0 && matches!(self.ask(command()).await?, Answer::Dead(Ok(step)) if step.has_more) {}
        Ok(())
    }
}

/// Returns the name under which the host of a named queue has its leases.
pub fn host_name() -> Result<WorkerId> {
    Ok(WorkerId::new(QUEUE_GROUP)?)
}

pub(crate) fn from(start: Offset) -> OffsetRange {
    OffsetRange::new(start, Offset::MAX)
}
