//! Brings a call to the leader of its partition.

use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_types::{ErrorCode, FeatureLevel, PartitionId, TopicPartition, wire};

use super::answer::answer;
use super::{Ask, Call, FORMAT, Reply, decode};
use crate::forward::{Effect, Leader, Target};
use crate::queues::Worker;
use crate::{ApiError, Result};

pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(30);

impl Worker {
    /// Has the leader answer a call, on this node or on another one. A `Take` holds memory, so it does not wait for an election.
    pub(crate) fn call(&self, partition: u32, call: Call) -> BoxFuture<'_, Result<Reply>> {
        let (topic, partition) = (self.topic.id, PartitionId::new(partition));
        let poller = self
            .is_polling
            .then_some(self.is_pinned)
            .filter(|_| matches!(call, Call::Take(_) | Call::Wait { .. } | Call::Stream(_)));
        let ask = Ask { topic, call, partition, names: Some((self.group.clone(), self.name.clone())), poller };
        Box::pin(async move {
            let mut search = self.service.search(TopicPartition { topic, partition }, true);
            if matches!(ask.call, Call::Take(_)) {
                search.forbid_pauses();
            }
            loop {
                let result = match search.next().await? {
                    Target::Local if self.service.router.image().topic_by_id(topic).is_none() => Err(self.deleted()),
                    Target::Local => answer(&self.service, &ask).await,
                    Target::Leader(leader) => self.forward(&leader, &ask).await,
                };
                if let Some(reply) = search.result(result)? {
                    return Ok(reply);
                }
            }
        })
    }

    /// Resolves when the node stops, or the topic is deleted.
    pub(in crate::queues) async fn until_ended(&self) -> ApiError {
        tokio::select! {
            biased;
            () = self.service.shutdown.requested() => ApiError::shutting_down(),
            () = self.service.router.until(|image| image.topic_by_id(self.topic.id).is_none()) => self.deleted(),
        }
    }

    fn deleted(&self) -> ApiError {
        ApiError::new(ErrorCode::UnknownTopic, format!("topic '{}' was deleted", self.topic.name))
    }

    async fn forward(&self, leader: &Leader, ask: &Ask) -> Result<Reply> {
        // Such leases end with the leader's term, so they are only for workers on its own node: see `beside_leader`.
        if matches!(&ask.call, Call::Take(take) if take.terms.settles_by_offset) {
            return Ok(Reply::default());
        }
        if !self.service.peers.is_connected(leader.node) {
            return Err(leader.unavailable("cannot be reached from this node"));
        }
        if !self.service.peers.understands(leader.node, FeatureLevel::FOURTEEN) {
            return Box::pin(self.call_older(leader, ask)).await;
        }
        let (effect, limit) = match &ask.call {
            Call::Stream(call) if call.only_waits() => (Effect::None, None),
            Call::Stream(call) if !call.only_reads() => (Effect::Change, Some(CALL_TIMEOUT)),
            Call::Wait { wait_ms: 1.., .. } | Call::Attend(_) => (Effect::None, None),
            Call::Store { .. } | Call::Settle { .. } => (Effect::Change, Some(CALL_TIMEOUT)),
            _ => (Effect::None, Some(CALL_TIMEOUT)),
        };
        decode(&self.service.ask_at(leader.node, wire::encode(FORMAT, ask), effect, limit).await?)
    }
}
