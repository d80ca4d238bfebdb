//! Publishing: the checks of each message, and its copy for a queue.
//!
//! Invariant: the messages of a FIFO topic are deduplicated at each queue. So a repeated publish reaches exactly the queues
//! that the first attempt has missed.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use highwater_proto::v1;
use highwater_routing::table::Table;
use highwater_service::sqs::record::{header, text_of};
use highwater_service::sqs::{NewRecord, Routed, SnsTopic, SqsQueue, Subscription};
use highwater_types::protocol_headers::SNS_MESSAGE_ID;
use highwater_types::{Operation, Timestamp};
use uuid::Uuid;

use super::attributes::{Holder, RAW};
use super::endpoints::{self, Call};
use super::notification::{Notification, Publication, Topic};
use super::subscriptions::{Protocol, subscription_arn};
use crate::operations::receipt::FIRST_SEQUENCE;
use crate::operations::record::to_new;
use crate::operations::{ErrorKind, NewMessage, Result, Sent, Sqs, SqsError};

/// The header with the sequence number that a FIFO topic gave to a message, a space, and its scope of deduplication.
const SEQUENCE: &str = "sqs.sns-sequence";
const SEQUENCES_PER_MS: u64 = 1_000_000;

/// Sequence numbers follow the clock, so they also rise across restarts.
fn next_sequence(now: Timestamp) -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    NEXT.fetch_max(now.as_ms().unsigned_abs().saturating_mul(SEQUENCES_PER_MS), Ordering::Relaxed);
    FIRST_SEQUENCE.saturating_add(NEXT.fetch_add(1, Ordering::Relaxed))
}

impl Sqs {
    /// Publishes messages, unless one of them is invalid. The caller holds the permit for their bytes. After an error of
    /// the whole request, some queues may have their copies.
    pub(crate) async fn publish(&self, topic: &str, publications: Vec<Publication>) -> Result<Vec<Sent>> {
        let found = self.permitted_topic("publish", Operation::Write, topic)?;
        let topic = Topic::of(&found.exchange, &self.account);
        let bytes: usize = publications.iter().map(|it| it.message.size()).sum();
        if publications.len() > 1 && bytes > topic.bytes_max {
            let text = "The length of all the messages put together is more than the limit.";
            return Err(SqsError::new(ErrorKind::BatchRequestTooLong, text));
        }
        let (now, mut accepted) = (self.clock.now(), Vec::new());
        let accept = |publication| {
            let sent = Sent { id: self.clock.unique_id(), sequence: topic.is_fifo.then(|| next_sequence(now)) };
            accepted.push(Arc::new(topic.accept(publication, sent, now)?));
            Ok(sent)
        };
        let mut sent: Vec<Sent> = publications.into_iter().map(accept).collect::<Result<_>>()?;
        let routed = route(&found, &accepted, bytes).await?;
        let routed = if topic.is_fifo { routed } else { self.signed(&topic, routed).await? };
        let copy = |message: &Notification, subscription: &Subscription, queue: &SqsQueue| {
            self.copy_for((&topic, &found.exchange.arguments), message, subscription, queue)
        };
        for (duplicate, original) in self.service.publish(&found, (routed, bytes), &copy).await? {
            let answer = sent.iter_mut().find(|sent| sent.id == duplicate.sent.id);
            answer
                .zip(sent_as(&original, &topic.scope_of(&duplicate.message)))
                .into_iter()
                .for_each(|(answer, original)| *answer = original);
        }
        Ok(sent)
    }

    /// Signs each message that some subscription gets in an envelope.
    async fn signed(&self, topic: &Topic, routed: Routed<Notification>) -> Result<Routed<Notification>> {
        let needs_signature = self.issuer.signs_for_queues;
        let is_signed = move |it: &Subscription| !is_raw(it) && (needs_signature || it.is_of_endpoint());
        if !routed.iter().any(|(subscription, _)| is_signed(subscription)) {
            return Ok(routed);
        }
        let Some(signer) = self.issuer.signer(&self.service.endpoints()).await? else { return Ok(routed) };
        let topic = topic.clone();
        signer
            .run(move |signer| {
                for (subscription, messages) in routed.iter().filter(|(subscription, _)| is_signed(subscription)) {
                    messages.iter().try_for_each(|message| message.sign(&topic, Protocol::of(subscription), signer))?;
                }
                Ok(routed)
            })
            .await
    }

    fn copy_for(
        &self,
        (topic, attributes): (&Topic, &Table),
        notification: &Notification,
        subscription: &Subscription,
        queue: &SqsQueue,
    ) -> NewRecord {
        let (protocol, is_raw) = (Protocol::of(subscription), is_raw(subscription));
        let arn = subscription_arn(&self.account, subscription);
        let message = match is_raw {
            true => notification.raw(protocol),
            false => notification.wrapped(topic, protocol, endpoints::base_url(subscription, &self.issuer), &arn),
        };
        let is_covered_by_queue = queue.is_fifo && (topic.deduplicates_by_group || !queue.deduplicates_by_group);
        let scope = (topic.is_fifo && !is_covered_by_queue).then(|| topic.scope_of(&message));
        let (mut copy, Sent { id, sequence }) =
            (to_new(queue, NewMessage { message, delay_s: None }, scope), notification.sent);
        copy.record.headers.push(header(SNS_MESSAGE_ID, id.to_string()));
        let numbered = sequence.map(|number| format!("{number} {}", topic.scope_of(&notification.message)));
        copy.record.headers.extend(numbered.map(|text| header(SEQUENCE, text)));
        if subscription.is_of_endpoint() {
            let trace = notification.message.trace_header.as_deref();
            let call =
                Call { kind: "Notification", id, topic_arn: &topic.arn, subscription_arn: Some(&arn), is_raw, trace };
            call.terms(attributes, subscription).add_to(&mut copy.record);
        }
        copy
    }
}

/// Selects the subscriptions for messages. Each filter policy reads the body that its subscription would get.
async fn route(topic: &SnsTopic, messages: &[Arc<Notification>], bytes: usize) -> Result<Routed<Notification>> {
    let mut routed = Vec::new();
    for protocol in Protocol::ALL {
        let selected = topic.route((messages, bytes), move |message| message.content(protocol)).await?;
        if messages.iter().all(|message| message.has_one_body()) {
            return Ok(selected);
        }
        routed.extend(selected.into_iter().filter(|(subscription, _)| Protocol::of(subscription) == protocol));
    }
    Ok(routed)
}

fn is_raw(subscription: &Subscription) -> bool {
    Holder::Subscription.get(&subscription.binding.arguments, RAW) == "true"
}

/// Returns what the publisher of a stored copy was told. A queue may deduplicate in a wider scope than the topic.
fn sent_as(copy: &v1::Record, scope: &str) -> Option<Sent> {
    let id = Uuid::try_parse(text_of(copy, SNS_MESSAGE_ID)?).ok()?;
    let (sequence, _) = text_of(copy, SEQUENCE)?.split_once(' ').filter(|(_, its_scope)| *its_scope == scope)?;
    Some(Sent { id, sequence: Some(sequence.parse().ok()?) })
}
