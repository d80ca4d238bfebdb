//! Decisions about the subscriptions of SNS topics, as far as they concern queues and webhooks.
//!
//! Invariants:
//! - The subscription of an HTTP endpoint, its topic, its queue and its webhook are created in one entry, and deleted in one
//!   entry. That topic has no other subscription.
//! - The subscription of an SQS queue outlives that queue, and serves the next one with its name.

use std::sync::Arc;

use highwater_routing::refusal::{Refusal, RefusalKind};
use highwater_routing::topology::{Binding, Change, FIFO_SUFFIX, Request, SNS_VHOST, SUBSCRIPTION_ID};
use highwater_types::FeatureLevel;

use super::{sqs, topics, unchanged, webhooks};
use crate::{CommandError, Context, Decision, MetadataImage, MetadataRecord, Reply, SqsQueue, Topic, Webhook};

pub(super) fn add_endpoint(
    image: &MetadataImage,
    binding: &Binding,
    webhook: &Webhook,
    context: &Context,
) -> Result<Decision, CommandError> {
    context.require(image, FeatureLevel::SEVENTEEN, "the subscription of an HTTP endpoint")?;
    if image.subscription_like(&binding.source, webhook).is_some() {
        return unchanged();
    }
    webhooks::check(image, webhook)?;
    let request = Request::SetBinding { vhost: SNS_VHOST.to_owned(), binding: binding.clone(), is_bound: true };
    let changes = match image.topology().decide(&request) {
        Ok(changes) => changes,
        Err(refusal) => return Ok(Decision { records: Vec::new(), reply: Reply::Refused(refusal) }),
    };
    let queue = SqsQueue { is_for_endpoint: true, ..SqsQueue::new(webhook.topic.clone(), context.now) };
    let mut decision = sqs::create(image, &queue, context)?;
    if decision.reply != Reply::Outdated {
        decision.records.push(MetadataRecord::WebhookSet(webhook.clone()));
        decision.records.extend(changes.into_iter().map(MetadataRecord::Topology));
    }
    Ok(decision)
}

/// Checks the queue of a subscription that is created or changed.
pub(super) fn check_queue(image: &MetadataImage, binding: &Binding) -> Result<(), Refusal> {
    let name = binding.destination.name();
    let fault = match image.sqs_queue(name) {
        Some(queue) if queue.is_for_endpoint && image.topology().subscription(&binding.source, name).is_none() => {
            "belongs to the subscription of an HTTP endpoint"
        }
        Some(queue) if queue.is_attached() && binding.text(SUBSCRIPTION_ID).is_none() => {
            "is attached to a topic, and cannot be subscribed; subscribe a queue with a topic of its own"
        }
        // No client can create a queue with a dot in its name, such as that of an endpoint in another cluster.
        None if binding.text(SUBSCRIPTION_ID).is_none() || name.trim_end_matches(FIFO_SUFFIX).contains('.') => {
            "does not exist; create it first"
        }
        _ => return Ok(()),
    };
    Err(Refusal::new(RefusalKind::PreconditionFailed, format!("Endpoint Reason: The SQS queue {name} {fault}")))
}

/// Returns the records that delete the topics of those endpoints whose subscriptions a request ends.
pub(super) fn ended_by(image: &MetadataImage, request: &Request) -> Vec<MetadataRecord> {
    let topology = image.topology();
    let ended: Vec<&Binding> = match request {
        Request::DeleteVhost(vhost) if vhost == SNS_VHOST => topology.bindings(vhost).collect(),
        Request::DeleteExchange { vhost, name, .. } if vhost == SNS_VHOST => {
            topology.subscriptions(name).map(Arc::as_ref).collect()
        }
        Request::SetBinding { vhost, binding, is_bound: false } if vhost == SNS_VHOST => {
            Vec::from_iter(topology.subscription(&binding.source, binding.destination.name()).map(Arc::as_ref))
        }
        _ => Vec::new(),
    };
    let subscribed = ended.into_iter().filter(|binding| topology.sns_topic(&binding.source).is_some());
    subscribed.flat_map(|binding| endpoint_deletion(image, binding.destination.name())).collect()
}

/// Returns the records that delete the subscription of an endpoint, if it has the topic and the webhook with this name.
pub(super) fn endpoint_deletion(image: &MetadataImage, name: &str) -> Vec<MetadataRecord> {
    let topic = image.sqs_queue(name).filter(|it| it.is_for_endpoint).and_then(|it| image.topic_by_id(it.topic));
    topic.map(|topic| topics::deletion(image, topic)).unwrap_or_default()
}

/// Returns the records that restore the subscriptions which outlive a deleted topic.
pub(super) fn kept_without(image: &MetadataImage, topic: &Topic) -> Vec<MetadataRecord> {
    let name = topic.name.as_str();
    // Older nodes know no subscription without a topic.
    if image.is_for_endpoint(name) || image.feature_level() < FeatureLevel::SEVENTEEN {
        return Vec::new();
    }
    let bound = |binding: &Arc<Binding>| {
        let mut binding = Binding::clone(binding);
        // Until now, its id was that of the topic.
        if binding.text(SUBSCRIPTION_ID).is_none() {
            binding.arguments.insert(SUBSCRIPTION_ID, topic.id.to_string().as_str().into());
        }
        MetadataRecord::Topology(Change::Bound { vhost: SNS_VHOST.to_owned(), binding })
    };
    image.topology().subscriptions_of(name).map(bound).collect()
}
