//! Carries out what a coordinator has decided: asks the queues, or writes the markers. Tries until it succeeds.

use std::sync::Arc;

use futures_util::{StreamExt, stream};
use highwater_groups::transaction::{Command, Phase, QueueAck, Status};
use highwater_proto::internal::v1::control_request::Kind as Ask;
use highwater_proto::internal::v1::control_response::Kind as Answer;
use highwater_proto::internal::v1::{ConfirmRevision, ControlRequest};
use highwater_runtime::Backoff;
use highwater_types::TopicPartition;

use super::{Call, Reply, Transactions};
use crate::planted::{Bug, is_planted};

/// The most markers of one transaction that are under way at once.
const MARKERS_MAX: usize = 64;
const BACKOFF: Backoff = Backoff::from_millis(10, 250);

impl Transactions {
    /// Takes a transaction in the phase `Acking` or `Ending` one step further, and returns the report of that.
    pub(crate) async fn complete(self, status: Arc<Status>) -> Command {
        let transaction = status.transaction.clone();
        if let Phase::Acking(ack) = &status.phase {
            let is_taken = self.take_acks(&status, ack).await;
            return Command::Acked { transaction, is_taken };
        }
        let is_commit = status.phase == Phase::Ending { is_commit: true };
        let participants = status.participants.iter().skip(is_planted(Bug::MarkerLost).into());
        let markers = participants.map(|at| (*at, Call::Mark { transaction: transaction.clone(), is_commit }));
        let ends = status.reserved.iter().map(|ack| {
            (ack.at, Call::EndReservation { transaction: transaction.clone(), group: ack.group.clone(), is_commit })
        });
        self.insist_on_all(markers.chain(ends).collect()).await;
        Command::Marked(transaction)
    }

    /// Returns whether all queues have taken their acks. Each that reserves is asked, whatever the others answer, so that the
    /// late call of an earlier coordinator finds its leases ended.
    async fn take_acks(&self, status: &Status, deciding: &QueueAck) -> bool {
        let transaction = || status.transaction.clone();
        let is_taken = |reply: &Option<Reply>| matches!(reply, Some(Reply::Acked { is_taken: true }));
        let reserve = |ack: &QueueAck| (ack.at, Call::Reserve { transaction: transaction(), ack: ack.clone() });
        let reserved = self.insist_on_all(status.reserved.iter().map(reserve).collect()).await;
        let decide = Call::Ack { transaction: transaction(), ack: deciding.clone() };
        reserved.iter().all(is_taken) && is_taken(&self.insist(deciding.at, decide).await)
    }

    async fn insist_on_all(&self, calls: Vec<(TopicPartition, Call)>) -> Vec<Option<Reply>> {
        stream::iter(calls).map(|(at, call)| self.insist(at, call)).buffer_unordered(MARKERS_MAX).collect().await
    }

    /// Repeats a call until it is answered. Returns `None` if the topic was deleted.
    async fn insist(&self, at: TopicPartition, call: Call) -> Option<Reply> {
        let mut backoff = BACKOFF;
        loop {
            match self.call(at, call.clone()).await {
                Ok(reply) => return Some(reply),
                Err(error) => tracing::debug!(partition = %at, %error, "cannot end a transaction yet"),
            }
            // This node may not have heard of a new topic yet.
            let is_unknown = || self.router.image().topic_by_id(at.topic).is_none();
            if is_unknown() && self.is_metadata_current().await && is_unknown() {
                return None;
            }
            backoff.wait().await;
        }
    }

    /// Returns whether this node has all changes of the metadata that were made before the call.
    pub(super) async fn is_metadata_current(&self) -> bool {
        let Some(peers) = &self.peers else { return true };
        let nodes: Vec<_> = self.router.image().nodes().map(|node| node.node).collect();
        for node in nodes.into_iter().filter(|node| *node == self.router.node() || peers.is_connected(*node)) {
            let request = ControlRequest { kind: Some(Ask::ConfirmRevision(ConfirmRevision {})) };
            if let Ok(Some(Answer::RevisionConfirmed(newest))) =
                peers.ask(node, request).await.map(|answer| answer.kind)
            {
                return self.router.image().revision().is_some_and(|known| known.get() >= newest.revision);
            }
        }
        false
    }
}
