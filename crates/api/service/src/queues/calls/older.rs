//! Translates calls to and from nodes below feature level 14, so that a cluster works while it is upgraded.

use std::time::Duration;

use bytes::Bytes;
use highwater_groups::queue::{Batching, Terms};
use highwater_proto::internal::{SQS_RECEIVE, SQS_STORE};
use highwater_proto::{Method, methods, v1};
use highwater_types::{limits, wire};

use super::send::CALL_TIMEOUT;
use super::{Ask, Call, Delivery, FORMAT, Proto, Reply, Take, decode};
use crate::Result;
use crate::forward::{Leader, Traffic};
use crate::queues::limits::ANSWER_BYTES;
use crate::queues::{Worker, token};

/// Such a node cannot be watched, so it is asked for messages at this interval.
const POLL_MS: u64 = 100;

impl Ask {
    /// Fills in what level 11 leaves out.
    pub(super) fn complete(&mut self) {
        if let (None, Call::Take(take)) = (&self.names, &mut self.call) {
            let (lease_ms, batching) = (Some(take.lease_ms), Batching::WithFollowers);
            take.terms = Terms { lease_ms, batching, tells_first_attempt: true, ..Terms::default() };
            (take.bytes_max, self.poller) = (limits::MESSAGE_BYTES_MAX - 1_024, Some(false));
        }
    }
}

impl Worker {
    pub(super) async fn call_older(&self, leader: &Leader, ask: &Ask) -> Result<Reply> {
        let nodes = self.service.nodes();
        let encoded = async |traffic, method: Method<Bytes, Bytes>| {
            decode(&nodes.call(leader, traffic, method, wire::encode(FORMAT, ask), CALL_TIMEOUT).await?)
        };
        match &ask.call {
            // A stream exists only where every node knows it, so this one has not introduced itself yet.
            Call::Stream(_) => Err(leader.unavailable("cannot be reached from this node")),
            Call::Wait { wait_ms, .. } => {
                tokio::time::sleep(Duration::from_millis(POLL_MS.min(*wait_ms))).await;
                Ok(Reply { ready: 1, ..Reply::default() })
            }
            // The node knows no limit of bytes, so its messages need an answer of their own.
            Call::Attend(_) | Call::Take(Take { is_first: false, .. }) => Ok(Reply::default()),
            Call::Take(take) if take.bytes_max < ANSWER_BYTES => {
                Ok(Reply { next_bytes: ANSWER_BYTES, ..Reply::default() })
            }
            Call::Take(take) => {
                let reply: Reply = match take.terms.tells_first_attempt {
                    true => encoded(Traffic::Other, SQS_RECEIVE).await?,
                    false => self.receive_at(leader, ask, take).await?,
                };
                let ready = reply.deliveries.len();
                let largest = reply.deliveries.iter().map(|it| prost::Message::encoded_len(&it.record.0)).max();
                Ok(Reply {
                    ready,
                    is_drained: ready == 0,
                    bytes: largest.map_or(0, |bytes| bytes.max(ANSWER_BYTES)),
                    ..reply
                })
            }
            Call::Settle { outcomes } => self.settle_at(leader, outcomes.iter().map(|it| it.0.clone()).collect()).await,
            Call::Abandon { tokens } => {
                let fail = v1::outcome::Kind::Fail(v1::Fail {
                    reason: super::answer::ABANDONED.to_owned(),
                    retry_after_ms: Some(0),
                });
                self.settle_at(
                    leader,
                    tokens.iter().map(|it| token::outcome(ask.partition, *it, fail.clone())).collect(),
                )
                .await
            }
            Call::Store { .. } => encoded(Traffic::Batches, SQS_STORE).await,
            Call::Remove { .. } | Call::SetLeases { .. } | Call::Count | Call::Purge => {
                encoded(Traffic::Other, SQS_RECEIVE).await
            }
        }
    }

    async fn receive_at(&self, leader: &Leader, ask: &Ask, take: &Take) -> Result<Reply> {
        let (topic, group, worker) = (self.topic.name.to_string(), self.group.to_string(), self.name.to_string());
        let (partition, messages_max) = (Some(ask.partition.get()), u32::try_from(take.max).unwrap_or(u32::MAX));
        let request = v1::ReceiveRequest { topic, group, worker, partition, messages_max, wait_ms_max: 0 };
        let answer = self.service.nodes().call(leader, Traffic::Other, methods::RECEIVE, request, CALL_TIMEOUT).await?;
        let delivery = |v1::QueueMessage { record, token, attempt, lease_ms, .. }| {
            let ((partition, token), record) = (token::from_wire(&token)?, Proto(record.unwrap_or_default()));
            Ok(Delivery { record, token, attempt, first_attempt_at: None, partition, lease_ms })
        };
        Ok(Reply { deliveries: answer.messages.into_iter().map(delivery).collect::<Result<_>>()?, ..Reply::default() })
    }

    async fn settle_at(&self, leader: &Leader, outcomes: Vec<v1::Outcome>) -> Result<Reply> {
        let (topic, group, worker) = (self.topic.name.to_string(), self.group.to_string(), self.name.to_string());
        let request = v1::SettleRequest { topic, group, worker, outcomes };
        let answer = self.service.nodes().call(leader, Traffic::Other, methods::SETTLE, request, CALL_TIMEOUT).await?;
        Ok(Reply { settled: answer.results.into_iter().map(Proto).collect(), ..Reply::default() })
    }
}
