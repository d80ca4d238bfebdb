//! The worker of one webhook: a stream of work inside the node, with one call for each message.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, FuturesUnordered, StreamExt};
use highwater_proto::v1::work_request::Kind as Request;
use highwater_proto::v1::{self, work_response};
use highwater_runtime::admission::BytePermit;
use highwater_runtime::shutdown::Shutdown;
use highwater_service::webhooks::Webhook;
use highwater_service::{Answer, Client};
use highwater_types::TopicId;
use tokio::sync::mpsc;

use super::call::{Call, Sender};

pub(super) struct Worker {
    pub(super) node: Client,
    pub(super) sender: Arc<Sender>,
    pub(super) topic_id: TopicId,
    pub(super) webhook: Webhook,
}

impl Worker {
    /// Works until the stream ends: after `drain` once all calls are settled, or by an error.
    pub(super) async fn run(self, drain: Shutdown) {
        // Room for an outcome and a credit for each call, and for the first and the last request.
        let (requests, mut waiting) = mpsc::channel(2 * self.webhook.parallel as usize + 2);
        let (connection, answers) = mpsc::channel(1);
        let incoming = stream::poll_fn(move |context| waiting.poll_recv(context))
            .map(|kind| Ok(v1::WorkRequest { kind: Some(kind) }))
            .boxed();
        let session = self.node.clone().work(incoming, connection);
        if let (Err(error), _) = tokio::join!(session, self.work(requests, answers, drain)) {
            tracing::debug!(webhook = self.webhook.name, %error, "the worker of a webhook ended");
        }
    }

    async fn work(
        &self,
        requests: mpsc::Sender<Request>,
        mut answers: mpsc::Receiver<Answer<v1::WorkResponse>>,
        drain: Shutdown,
    ) -> Option<()> {
        let Webhook { name, topic, group, parallel, .. } = &self.webhook;
        let (topic, group, worker) = (topic.to_string(), group.clone(), format!("webhook:{name}"));
        let open = v1::WorkOpen { topic, group, worker, credit: *parallel, ..Default::default() };
        requests.send(Request::Open(open)).await.ok()?;
        let (mut calls, mut drain, mut is_draining) = (FuturesUnordered::new(), pin!(drain.requested()), false);
        loop {
            tokio::select! {
                answer = answers.recv() => {
                    let Answer { message, permit, .. } = answer?;
                    if let Some(work_response::Kind::Messages(batch)) = message.kind {
                        let permit = Arc::new(permit);
                        calls.extend(batch.messages.into_iter().map(|message| self.deliver(message, Arc::clone(&permit))));
                    }
                }
                Some(outcome) = calls.next() => {
                    requests.send(Request::Settle(v1::SettleBatch { request: 0, outcomes: vec![outcome] })).await.ok()?;
                    if !is_draining {
                        requests.send(Request::Credit(v1::MessageCredit { messages: 1, bytes_max: 0 })).await.ok()?;
                    }
                }
                () = &mut drain, if !is_draining => {
                    is_draining = true;
                    requests.send(Request::Drain(v1::WorkDrain {})).await.ok()?;
                }
            }
        }
    }

    /// The messages of an answer count as memory of readers until the last of their calls has ended.
    async fn deliver(&self, message: v1::QueueMessage, _memory: Arc<Option<BytePermit>>) -> v1::Outcome {
        let record = message.record.unwrap_or_default();
        let call = Call {
            webhook: &self.webhook,
            id: format!("msg_{}_{}_{}", self.topic_id, message.partition, record.offset),
            now: self.node.clock().now(),
            partition: message.partition,
            attempt: message.attempt,
            // The outcome has to arrive while the lease lasts.
            limit: Duration::from_millis(self.webhook.timeout_ms.min(message.lease_ms / 10 * 8)),
            patience: Duration::from_millis(message.lease_ms / 10),
            record,
        };
        v1::Outcome { token: message.token, kind: Some(self.sender.send(call).await) }
    }
}
