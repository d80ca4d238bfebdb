//! Translates calls to and from nodes below feature level 14, so that a cluster works while it is upgraded.

use std::time::Duration;

use bytes::Bytes;
use highwater_api_core::forward::{Leader, Traffic};
use highwater_api_core::{ApiError, Result};
use highwater_api_relay::{Proto, decode_reply, encode_call};
use highwater_groups::queue::{Batching, Terms};
use highwater_proto::internal::{SQS_RECEIVE, SQS_STORE};
use highwater_proto::{Method, methods, v1};
use highwater_types::limits;

use super::answer::ABANDONED;
use super::leader::{AtLeader, CALL_TIMEOUT, Head, LeaderCall};
use super::{Abandon, Attend, Delivery, Settle, SettleReply, Store, StoreReply, Take, TakeReply, Wait, WaitReply};
use crate::limits::ANSWER_BYTES;
use crate::{Worker, token};

/// Such a node cannot be watched, so it is asked for messages at this interval.
const POLL_MS: u64 = 100;

impl Take {
    /// Returns the call with what level 11 leaves out.
    pub(super) fn completed(&self) -> Self {
        let terms = Terms {
            lease_ms: Some(self.lease_ms),
            batching: Batching::WithFollowers,
            tells_first_attempt: true,
            ..Terms::default()
        };
        Self { terms, bytes_max: limits::MESSAGE_BYTES_MAX - 1_024, ..self.clone() }
    }
}

/// A leader below feature level 14, as one call sees it.
pub struct OlderLeader<'a> {
    pub(super) worker: &'a Worker,
    pub(super) leader: &'a Leader,
    pub(super) head: &'a Head,
}

impl OlderLeader<'_> {
    pub(super) fn unreachable(&self) -> ApiError {
        super::send::unreachable(self.leader)
    }

    /// Makes a call that level 11 knows.
    pub(super) async fn pass_on<C: LeaderCall + Clone>(self, call: &C) -> Result<C::Reply> {
        self.send(Traffic::Other, SQS_RECEIVE, call).await
    }

    async fn send<C: LeaderCall + Clone>(
        &self,
        traffic: Traffic,
        method: Method<Bytes, Bytes>,
        call: &C,
    ) -> Result<C::Reply> {
        let call = encode_call(self.head, &AtLeader(call.clone()));
        let reply = self.worker.service.nodes().call(self.leader, traffic, method, call, CALL_TIMEOUT).await?;
        decode_reply::<AtLeader<C>>(&reply)
    }

    pub(super) async fn store(self, call: &Store) -> Result<StoreReply> {
        self.send(Traffic::Batches, SQS_STORE, call).await
    }

    pub(super) async fn wait(self, call: &Wait) -> Result<WaitReply> {
        tokio::time::sleep(Duration::from_millis(POLL_MS.min(call.wait_ms))).await;
        Ok(WaitReply { ready: 1 })
    }

    /// Such a node counts no workers.
    pub(super) async fn attend(self, _: &Attend) -> Result<()> {
        Ok(())
    }

    pub(super) async fn take(self, take: &Take) -> Result<TakeReply> {
        // The node knows no limit of bytes, so its messages need an answer of their own.
        if !take.is_first {
            return Ok(TakeReply::default());
        }
        if take.bytes_max < ANSWER_BYTES {
            return Ok(TakeReply { next_bytes: ANSWER_BYTES, ..TakeReply::default() });
        }
        let reply = if take.terms.tells_first_attempt { self.pass_on(take).await? } else { self.receive(take).await? };
        let ready = reply.deliveries.len();
        let largest = reply.deliveries.iter().map(|delivery| prost::Message::encoded_len(&delivery.record.0)).max();
        let bytes = largest.map_or(0, |bytes| bytes.max(ANSWER_BYTES));
        Ok(TakeReply { ready, is_drained: ready == 0, bytes, ..reply })
    }

    async fn receive(&self, take: &Take) -> Result<TakeReply> {
        let partition = self.head.partition;
        let request = v1::ReceiveRequest {
            topic: self.worker.topic.name.to_string(),
            group: self.worker.group.to_string(),
            worker: self.worker.name.to_string(),
            partition: Some(partition.get()),
            messages_max: u32::try_from(take.max).unwrap_or(u32::MAX),
            wait_ms_max: 0,
        };
        let nodes = self.worker.service.nodes();
        let answer = nodes.call(self.leader, Traffic::Other, methods::RECEIVE, request, CALL_TIMEOUT).await?;
        let delivery = |v1::QueueMessage { record, token, attempt, lease_ms, .. }| {
            let (partition, token) = token::from_wire(&token)?;
            let record = Proto(record.unwrap_or_default());
            Ok(Delivery { record, token, attempt, first_attempt_at: None, partition, lease_ms })
        };
        let deliveries = answer.messages.into_iter().map(delivery).collect::<Result<_>>()?;
        Ok(TakeReply { deliveries, ..TakeReply::default() })
    }

    pub(super) async fn settle(self, call: &Settle) -> Result<SettleReply> {
        self.report(call.outcomes.iter().map(|outcome| outcome.0.clone()).collect()).await
    }

    pub(super) async fn abandon(self, call: &Abandon) -> Result<()> {
        let fail = v1::outcome::Kind::Fail(v1::Fail { reason: ABANDONED.to_owned(), retry_after_ms: Some(0) });
        let outcomes = call.tokens.iter().map(|one| token::outcome(self.head.partition, *one, fail.clone()));
        self.report(outcomes.collect()).await.map(drop)
    }

    async fn report(&self, outcomes: Vec<v1::Outcome>) -> Result<SettleReply> {
        let request = v1::SettleRequest {
            topic: self.worker.topic.name.to_string(),
            group: self.worker.group.to_string(),
            worker: self.worker.name.to_string(),
            outcomes,
        };
        let nodes = self.worker.service.nodes();
        let answer = nodes.call(self.leader, Traffic::Other, methods::SETTLE, request, CALL_TIMEOUT).await?;
        Ok(SettleReply { settled: answer.results.into_iter().map(Proto).collect() })
    }
}
