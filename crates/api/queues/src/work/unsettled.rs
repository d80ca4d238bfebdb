//! The messages that a stream has sent or asked for, and their return to the queue when it ends.
//!
//! A gRPC client that cannot accept a large message cancels its stream without a reason. So the first such message that is
//! unsettled is assumed to be the cause: only its attempt counts as failed, not those of the worker's other messages.

use std::collections::BTreeMap;

use futures_util::StreamExt;
use futures_util::future::{BoxFuture, join_all};
use futures_util::stream::FuturesUnordered;
use highwater_api_core::Result;
use highwater_groups::queue::AckToken;
use highwater_groups::queue::limits::REQUEST_OUTCOMES_MAX;
use highwater_proto::v1;
use highwater_runtime::admission::BytePermit;
use highwater_types::PartitionId;

use super::leased::LeasedMessages;
use crate::calls::{Abandon, TakeReply};
use crate::limits::ANSWER_BYTES;
use crate::outcomes::has_ended_lease;
use crate::{Worker, token};

/// The answer to a request for messages.
pub(super) struct Granted {
    pub(super) partition: u32,
    pub(super) asked: usize,
    /// The number of settle requests that were answered before it was sent.
    pub(super) settled_before: u64,
    pub(super) result: Result<(TakeReply, Option<BytePermit>)>,
}

/// The valid tokens of a settle request, its answer, and the permit for its memory.
pub(super) type Settled = (Vec<Option<(PartitionId, AckToken)>>, v1::SettledBatch, Option<BytePermit>);

#[derive(Default)]
pub(super) struct Unsettled {
    pub(super) taking: FuturesUnordered<BoxFuture<'static, Granted>>,
    pub(super) settling: FuturesUnordered<BoxFuture<'static, Result<Settled>>>,
    /// Partitions without any are absent.
    leased: BTreeMap<PartitionId, LeasedMessages>,
    /// The large messages with their sizes, in the order in which they were sent.
    oversized: Vec<(AckToken, usize)>,
    /// True if the client has cancelled the stream and kept its connection.
    pub(super) is_cancelled: bool,
    /// True if the messages stay with the worker.
    pub(super) is_kept: bool,
}

impl Unsettled {
    pub(super) fn is_empty(&self) -> bool {
        self.taking.is_empty() && self.settling.is_empty() && self.leased.is_empty()
    }

    pub(super) fn sent(&mut self, reply: &TakeReply) {
        let Some(first) = reply.deliveries.first() else { return };
        let leased = self.leased.entry(first.partition).or_default();
        reply.deliveries.iter().for_each(|delivery| leased.insert(delivery.token));
        self.oversized.extend((reply.bytes > ANSWER_BYTES).then_some((first.token, reply.bytes)));
    }

    pub(super) fn settled(&mut self, (tokens, answer, _): &Settled) {
        for (token, result) in tokens.iter().zip(&answer.results) {
            let Some((partition, token)) = token else { continue };
            self.oversized.retain(|(large, _)| large != token);
            if let Some(leased) = self.leased.get_mut(partition).filter(|_| has_ended_lease(result)) {
                leased.remove(*token);
            }
        }
        self.leased.retain(|_, leased| leased.count() > 0);
    }

    /// Completes the calls in flight, and returns the messages.
    pub(super) async fn finish(mut self, worker: &Worker) {
        let mut taking = std::mem::take(&mut self.taking);
        let unsent = async {
            while let Some(granted) = taking.next().await {
                worker.give_back(&granted.result.unwrap_or_default().0.deliveries).await;
            }
        };
        let sent = async {
            while let Some(settled) = self.settling.next().await {
                if let Ok(settled) = settled {
                    self.settled(&settled);
                }
            }
            let cause = self.oversized.first().copied().filter(|_| self.is_cancelled);
            if cause.is_some() || !self.is_kept {
                join_all(self.leased.into_iter().map(|(partition, leased)| end(worker, partition, leased, cause)))
                    .await;
            }
        };
        tokio::join!(unsent, sent);
    }
}

async fn end(worker: &Worker, partition: PartitionId, leased: LeasedMessages, cause: Option<(AckToken, usize)>) {
    for tokens in leased.tokens().collect::<Vec<_>>().chunks(REQUEST_OUTCOMES_MAX) {
        let Some((large, bytes)) = cause else {
            let _or_they_expire = worker.call(partition.get(), Abandon { tokens: tokens.to_vec() }).await;
            continue;
        };
        let reason = format!(
            "the worker cancelled its stream after this message of {bytes} bytes; gRPC clients accept 4 MiB unless \
             they are configured to accept more"
        );
        let fail = v1::outcome::Kind::Fail(v1::Fail { reason, retry_after_ms: None });
        let kind = |token: AckToken| if token == large { fail.clone() } else { token::UNSENT };
        worker.settle(tokens.iter().map(|it| token::outcome(partition, *it, kind(*it))).collect()).await;
    }
}
