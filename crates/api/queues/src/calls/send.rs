//! Brings a call to the leader of its partition.

use futures_util::future::BoxFuture;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use highwater_api_core::forward::{Leader, Target};
use highwater_api_core::{ApiError, Result};
use highwater_types::{ErrorCode, FeatureLevel, PartitionId, TopicPartition};

use super::leader::{AtLeader, Head, LeaderCall, answer};
use super::older::OlderLeader;
use crate::partitions::change_all;
use crate::{CALLS_MAX, Worker};

impl Worker {
    /// Has the leader answer a call, on this node or on another one.
    pub fn call<C: LeaderCall>(&self, partition: u32, call: C) -> BoxFuture<'_, Result<C::Reply>> {
        let head = self.head(PartitionId::new(partition), C::IS_POLL);
        let call = AtLeader(call);
        Box::pin(async move {
            let mut search = self.service.search(TopicPartition { topic: head.topic, partition: head.partition }, true);
            if !C::AWAITS_ELECTION {
                search.forbid_pauses();
            }
            loop {
                let result = match search.next().await? {
                    Target::Local if self.is_deleted() => Err(self.deleted()),
                    Target::Local => answer(&self.service, &head, &call.0).await,
                    Target::Leader(leader) => self.forward(&leader, &head, &call).await,
                };
                if let Some(reply) = search.result(result)? {
                    return Ok(reply);
                }
            }
        })
    }

    /// Makes a call in every partition, and returns the replies in their order.
    pub fn call_all<C: LeaderCall + Clone>(&self, call: C) -> BoxFuture<'_, Result<Vec<C::Reply>>> {
        let calls =
            stream::iter(0..self.topic.partition_count()).map(move |partition| self.call(partition, call.clone()));
        Box::pin(calls.buffered(CALLS_MAX).try_collect())
    }

    /// Does the same for a change. Its error says if some partitions have made it.
    pub fn change_all<C: LeaderCall + Clone>(&self, call: C) -> BoxFuture<'_, Result<Vec<C::Reply>>> {
        Box::pin(change_all(self.topic.partition_count(), move |partition| self.call(partition, call.clone())))
    }

    fn head(&self, partition: PartitionId, is_poll: bool) -> Head {
        Head {
            topic: self.topic.id,
            partition,
            names: Some((self.group.clone(), self.name.clone())),
            poller: (is_poll && self.is_polling).then_some(self.is_pinned),
        }
    }

    /// Resolves when the node stops, or the topic is deleted.
    pub(crate) async fn until_ended(&self) -> ApiError {
        tokio::select! {
            biased;
            () = self.service.shutdown.requested() => ApiError::shutting_down(),
            () = self.service.router.until(|image| image.topic_by_id(self.topic.id).is_none()) => self.deleted(),
        }
    }

    pub(crate) fn is_deleted(&self) -> bool {
        self.service.router.image().topic_by_id(self.topic.id).is_none()
    }

    fn deleted(&self) -> ApiError {
        ApiError::new(ErrorCode::UnknownTopic, format!("topic '{}' was deleted", self.topic.name))
    }

    async fn forward<C: LeaderCall>(&self, leader: &Leader, head: &Head, call: &AtLeader<C>) -> Result<C::Reply> {
        if let Some(reply) = call.0.reply_unless_local() {
            return Ok(reply);
        }
        if !self.service.peers.is_connected(leader.node) {
            return Err(unreachable(leader));
        }
        if !self.service.peers.understands(leader.node, FeatureLevel::FOURTEEN) {
            return call.0.ask_older(OlderLeader { worker: self, leader, head }).await;
        }
        let manner = call.0.manner();
        self.service.relay().ask_at(leader.node, head, call, manner.effect(), manner.time_limit()).await
    }
}

pub(super) fn unreachable(leader: &Leader) -> ApiError {
    leader.unavailable("cannot be reached from this node")
}
