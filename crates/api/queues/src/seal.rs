//! Keeps all writers out of a queue's topic between the last check and its deletion. Needs feature level 25.
//!
//! Invariant: a deletion begins early enough to be decided before the leaders lift its seals by themselves.

use highwater_api_core::{ApiError, Result};
use highwater_broker::partition::SEAL_TIMEOUT;
use highwater_types::{ErrorCode, TopicId};
use tokio::time::{Instant, timeout_at};

use crate::calls::{Leader, LiftSeal, Seal, SealReply};
use crate::{QueueService, Worker};
use highwater_routing::topology::QueueKind;

/// A seal on all partitions of a topic. Dropping it lets the writers go on.
pub struct TopicSeal {
    worker: Worker,
    id: u64,
    deadline: Instant,
    /// True while a deletion is undecided. The seal then has to end by its timeout.
    is_deleting: bool,
    /// What the sealed partitions hold.
    pub contents: SealReply,
}

impl QueueService {
    /// Returns once no partition of the topic can store another record. `group` is the queue group that is to be deleted.
    pub async fn seal_topic(&self, topic: TopicId, group: &str) -> Result<TopicSeal> {
        let found = self.router.image().topic_by_id(topic).cloned();
        let found =
            found.ok_or_else(|| ApiError::new(ErrorCode::UnknownTopic, "the topic of the queue was deleted"))?;
        let node = self.as_node().into_entry_node();
        let worker = Worker::observer(&node, found.name.as_str(), group, crate::local::NO_NAME, None)?;
        let id = self.clock.unique_id().as_u64_pair().1;
        let deadline = self.clock.instant() + SEAL_TIMEOUT / 3;
        let mut seal = TopicSeal { worker, id, deadline, is_deleting: false, contents: SealReply::default() };
        let replies = timeout_at(deadline, seal.worker.call_all(Seal { id })).await.map_err(|_| too_late())??;
        for reply in replies {
            seal.contents.waiting += reply.waiting;
            seal.contents.dead += reply.dead;
            seal.contents.others_have_messages |= reply.others_have_messages;
        }
        Ok(seal)
    }
}

impl TopicSeal {
    /// Runs the deletion, unless the seal is too old or the topic has new partitions.
    pub async fn delete<E: From<ApiError>>(mut self, deletion: impl Future<Output = Result<(), E>>) -> Result<(), E> {
        let Worker { service, topic, .. } = &self.worker;
        let partitions = service.partitions_of_topic(topic.id).len();
        if service.clock.instant() >= self.deadline || partitions > topic.partition_count() as usize {
            return Err(too_late().into());
        }
        self.is_deleting = true;
        let deleted = deletion.await;
        self.is_deleting = false;
        deleted
    }
}

impl Drop for TopicSeal {
    fn drop(&mut self) {
        if self.is_deleting || self.worker.is_deleted() {
            return;
        }
        let worker = self.worker.clone();
        let id = self.id;
        // One partition without a leader must not keep the others sealed.
        let lift = async move {
            let calls = (0..worker.topic.partition_count()).map(|partition| worker.call(partition, LiftSeal { id }));
            let _or_they_expire = futures_util::future::join_all(calls).await;
        };
        drop(self.worker.service.shutdown.spawn_background(lift));
    }
}

fn too_late() -> ApiError {
    let message = "the partitions of the queue could not be checked in time; nothing was deleted, so try again";
    ApiError::new(ErrorCode::LeaderUnavailable, message)
}

impl Leader<'_> {
    pub(crate) async fn seal(&self, call: &Seal) -> Result<SealReply> {
        self.replica.handle.add_seal(call.id).await?;
        let others_have_messages = self.queue.others_have_messages().await;
        let image = self.service.router.image();
        let named = image.topology().queue_of_topic(self.replica.topic.id);
        // A stream has no queue group, and all its records are messages.
        if named.is_some_and(|queue| queue.options.kind == QueueKind::Stream) {
            return Ok(SealReply { waiting: self.replica.handle.record_count(), dead: 0, others_have_messages });
        }
        let (stats, _) = self.queue.stats().await?;
        Ok(SealReply { waiting: stats.undelivered(), dead: stats.dead as u64, others_have_messages })
    }

    pub(crate) async fn lift_seal(&self, call: &LiftSeal) -> Result<()> {
        Ok(self.replica.handle.lift_seal(Some(call.id), &self.service.controller).await?)
    }
}
