//! The worker of one webhook: a stream of work inside the node, with one call for each message.
//!
//! Invariant: a call ends when the lease of its message does, so a message is not in two calls for long.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, FuturesUnordered, StreamExt};
use highwater_proto::v1::work_request::Kind as Request;
use highwater_proto::v1::{self, outcome::Kind, work_response};
use highwater_runtime::admission::BytePermit;
use highwater_runtime::shutdown::Shutdown;
use highwater_service::login::random;
use highwater_service::sqs::calls::CallTerms;
use highwater_service::webhooks::{CallPolicy, Webhook};
use highwater_service::{Answer, Client};
use highwater_types::{TopicId, TopicName};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::lease;
use super::request::{Call, Message};
use super::sender::Sender;
use super::throttle::Throttle;

/// The outcome of a message for which no call was made. It delays the message no further.
const UNSENT: Kind = Kind::Release(v1::Release { unsent: true });

/// The settings that a worker's stream depends on. All others are read for each message, so they change at once.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Assignment {
    name: String,
    topic_id: TopicId,
    topic: TopicName,
    group: String,
    parallel: u32,
}

impl Assignment {
    pub(super) fn of(topic_id: TopicId, webhook: &Webhook) -> Self {
        let Webhook { name, topic, group, parallel, .. } = webhook.clone();
        Self { name, topic_id, topic, group, parallel }
    }

    fn worker(&self) -> String {
        format!("webhook:{}", self.name)
    }
}

/// What the messages of one answer share.
struct Batch {
    /// `None` if the webhook no longer works on this queue group.
    policy: Option<CallPolicy>,
    /// The messages count as memory of readers until the last of their calls has ended.
    _memory: Option<BytePermit>,
}

pub(super) struct Worker {
    node: Client,
    sender: Arc<Sender>,
    assignment: Assignment,
    throttle: Throttle,
}

impl Worker {
    pub(super) fn new(node: Client, sender: Arc<Sender>, assignment: Assignment) -> Self {
        Self { throttle: Throttle::new(node.clock().clone()), node, sender, assignment }
    }

    /// Works until the stream ends: after `drain` once all calls are settled, or by an error, which cancels them.
    pub(super) async fn run(self, drain: Shutdown) {
        // Room for an outcome and a credit for each call, and for the first and the last request.
        let (requests, mut waiting) = mpsc::channel(2 * self.assignment.parallel as usize + 2);
        let (connection, answers) = mpsc::channel(1);
        let incoming = stream::poll_fn(move |context| waiting.poll_recv(context))
            .map(|kind| Ok(v1::WorkRequest { kind: Some(kind) }))
            .boxed();
        let session = async {
            self.node.prepare_webhook(&self.assignment.name).await?;
            self.node.clone().work(incoming, connection).await
        };
        if let (Err(error), _) = tokio::join!(session, self.work(requests, answers, drain)) {
            tracing::debug!(webhook = self.assignment.name, %error, "the worker of a webhook ended");
        }
    }

    async fn work(
        &self,
        requests: mpsc::Sender<Request>,
        mut answers: mpsc::Receiver<Answer<v1::WorkResponse>>,
        drain: Shutdown,
    ) -> Option<()> {
        let Assignment { topic, group, parallel, .. } = &self.assignment;
        let (topic, group, worker) = (topic.to_string(), group.clone(), self.assignment.worker());
        let open = v1::WorkOpen { topic, group, worker, credit: *parallel, ..Default::default() };
        requests.send(Request::Open(open)).await.ok()?;
        let (mut calls, mut draining, mut is_draining) = (FuturesUnordered::new(), pin!(drain.requested()), false);
        // By partition and offset. A message that arrives again replaces its entry, which cancels the earlier call.
        let mut running = BTreeMap::<(u32, i64), oneshot::Sender<()>>::new();
        loop {
            tokio::select! {
                answer = answers.recv() => {
                    let Answer { message, permit, .. } = answer?;
                    let Some(work_response::Kind::Messages(arrived)) = message.kind else { continue };
                    let batch = Arc::new(Batch { policy: self.policy(), _memory: permit });
                    if batch.policy.is_none() {
                        drain.request();
                    }
                    running.retain(|_, call| !call.is_closed());
                    for message in arrived.messages {
                        let (call, replaced) = oneshot::channel();
                        running.insert((message.partition, message.record.as_ref().map_or(0, |it| it.offset)), call);
                        calls.push(self.deliver(message, Arc::clone(&batch), replaced));
                    }
                }
                Some(outcome) = calls.next() => {
                    requests.send(Request::Settle(v1::SettleBatch { request: 0, outcomes: vec![outcome] })).await.ok()?;
                    if !drain.is_requested() {
                        requests.send(Request::Credit(v1::MessageCredit { messages: 1, bytes_max: 0 })).await.ok()?;
                    }
                }
                () = &mut draining, if !is_draining => {
                    is_draining = true;
                    requests.send(Request::Drain(v1::WorkDrain {})).await.ok()?;
                }
            }
        }
    }

    fn policy(&self) -> Option<CallPolicy> {
        let Assignment { name, topic, group, .. } = &self.assignment;
        let policy = self.node.webhook_policy(name).ok();
        policy.filter(|policy| policy.webhook.topic == *topic && policy.webhook.group == *group)
    }

    /// Returns an outcome even for a lost lease, because the stream counts the message until it is settled.
    async fn deliver(
        &self,
        message: v1::QueueMessage,
        batch: Arc<Batch>,
        replaced: oneshot::Receiver<()>,
    ) -> v1::Outcome {
        let (Some(policy), Some(record)) = (&batch.policy, &message.record) else {
            return v1::Outcome { token: message.token, kind: Some(UNSENT) };
        };
        let (worker, attempt) = (self.assignment.worker(), message.attempt);
        let terms = policy.is_of_subscription.then(|| CallTerms::of(record));
        let sent = Message { partition: message.partition, attempt, record, terms: terms.as_ref() };
        let kind = tokio::select! {
            biased;
            kind = self.call(policy, sent) => Some(kind),
            _ = replaced => None,
            () = lease::keep(&self.node, policy, &worker, &message) => None,
        };
        let kind = kind.unwrap_or_else(|| failed(policy, attempt, lease::LOST.to_owned(), 0));
        v1::Outcome { token: message.token, kind: Some(kind) }
    }

    async fn call(&self, policy: &CallPolicy, message: Message<'_>) -> Kind {
        let interval = message.terms.map(CallTerms::interval).unwrap_or_default();
        let turn = async { timeout(Duration::from_millis(policy.patience_ms()), self.sender.turns.acquire()).await };
        let Ok(_turn) = self.throttle.pass(interval, turn).await else {
            return UNSENT;
        };
        let id = format!("msg_{}_{}_{}", self.assignment.topic_id, message.partition, message.record.offset);
        let call = Call { webhook: &policy.webhook, id, message: Some(message), timeout_ms: policy.timeout_ms() };
        let (ended, asked_ms) = self.sender.send(&call).await;
        match (ended.error, message.terms) {
            (None, _) => Kind::Ack(v1::Ack::default()),
            (Some(reason), Some(terms)) => terms.after_failure(message.attempt, ended.status, reason),
            (Some(reason), None) => failed(policy, message.attempt, reason, asked_ms),
        }
    }
}

fn failed(policy: &CallPolicy, attempt: u32, reason: String, asked_ms: u64) -> Kind {
    let pause_ms = policy.pause_ms(attempt, asked_ms, u64::from_le_bytes(random()));
    Kind::Fail(v1::Fail { reason, retry_after_ms: Some(pause_ms) })
}
