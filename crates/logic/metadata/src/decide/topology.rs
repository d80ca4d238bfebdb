//! Decisions about exchanges, named queues and bindings, as far as they concern topics and nodes.
//!
//! Invariants:
//! - A durable queue and its own topic are created in one entry, and deleted in one entry. An adopted topic is neither changed
//!   nor deleted.
//! - A topic has at most one queue in each queue group.
//! - No queue is in the memory of a node that is fenced or removed.

use std::ops::RangeInclusive;
use std::sync::Arc;

use highwater_routing::refusal::{Refusal, RefusalKind};
use highwater_routing::topology::{
    Binding, Change, Destination, Home, QUEUE_GROUP, Queue, QueueId, QueueKind, Request, SNS_VHOST, TopicOptions,
    Topology,
};
use highwater_types::{FeatureLevel, NodeId, TopicName, limits};

use super::sharing::Circumstances;
use super::{sharing, subscriptions, topics};
use crate::{
    AlterTopic, CommandError, Context, CreateTopic, Decision, MetadataImage, MetadataRecord, PlacementError, Reply,
    Setting, Topic, queue_names,
};

/// The size of a queue's segments. Acked messages free their space a segment at a time.
pub(super) const SEGMENT_BYTES: u64 = 16 << 20;
/// The sizes of segments that a topic allows. A stream gets the nearest one, which only changes the steps of its retention.
const STREAM_SEGMENT_BYTES: RangeInclusive<u64> = 1 << 20..=1 << 30;

pub(super) fn decide(image: &MetadataImage, request: &Request, context: &Context) -> Result<Decision, CommandError> {
    let (level, what) = request.needed_level();
    context.require(image, level, what)?;
    if let Request::SetPolicy { policy, .. } = request
        && image.feature_level() < FeatureLevel::PERMISSIONS
        && policy.has_newer_pattern()
    {
        context.require(image, FeatureLevel::PERMISSIONS, "this pattern of a policy")?;
    }
    let refused = |refusal| Decision { records: Vec::new(), reply: Reply::Refused(refusal) };
    Ok(carry_out(image, request, context).unwrap_or_else(refused))
}

fn carry_out(image: &MetadataImage, request: &Request, context: &Context) -> Result<Decision, Refusal> {
    let topology = image.topology();
    let changes = topology.decide(request)?;
    if let Request::DeclareQueue { queue, may_adopt } = request {
        return match topology.queue(&queue.vhost, &queue.name).cloned() {
            Some(queue) => Ok(Decision { records: Vec::new(), reply: Reply::Queue { queue, is_new: false } }),
            None => create_queue(image, queue, *may_adopt, context),
        };
    }
    let mut records = Vec::new();
    let belongings = |queue: &Arc<Queue>| sharing::deleted_with(image, queue);
    for change in changes {
        match &change {
            Change::QueueDeleted(id) => records.extend(topology.queue_by_id(*id).into_iter().flat_map(belongings)),
            Change::VhostDeleted(name) => records.extend(topology.queues_in(name).flat_map(belongings)),
            Change::Bound { vhost, binding }
                if vhost == SNS_VHOST
                    && let Some(topic) = topology.sns_topic(&binding.source) =>
            {
                subscriptions::check_queue(image, binding)?;
                sharing::check_subscription(image, binding, &topic.arguments)?;
            }
            Change::ExchangeAltered { vhost, name, arguments } if vhost == SNS_VHOST => {
                for binding in topology.subscriptions(name) {
                    sharing::check_subscription(image, binding, arguments)?;
                }
            }
            Change::Bound { binding: Binding { destination: Destination::Topic(name), .. }, .. } => {
                check_topic(image, name)?
            }
            Change::PolicySet { vhost, .. } | Change::PolicyDeleted { vhost, .. } => {
                sharing::check_policy(image, vhost, &change)?;
                records.extend(retention_of_streams(image, vhost, &change, context)?);
            }
            _ => {}
        }
        records.push(MetadataRecord::Topology(change));
    }
    records.extend(subscriptions::ended_by(image, request));
    Ok(Decision { records, reply: Reply::Done })
}

fn create_queue(image: &MetadataImage, asked: &Queue, may_adopt: bool, context: &Context) -> Result<Decision, Refusal> {
    // The id of the request would be used twice if the request were repeated after the queue's deletion.
    let mut queue = Queue { id: QueueId::from_bytes(context.topic_id.to_bytes()), ..asked.clone() };
    let mut records = Vec::new();
    if let Home::Memory { node, .. } = queue.home {
        if image.member(node).is_none_or(|member| member.is_fenced) {
            let reason = format!("the cluster gets no heartbeats from node {node}; use another node");
            return Err(not_declared(RefusalKind::Unavailable, &queue, reason));
        }
    } else if let Some(topic) = asked.attached_to() {
        let topic = sharing::topic_to_attach(image, &queue, topic)?;
        check_adoption(image, &queue, topic, may_adopt, context)?;
        queue.home = Home::Topic(topic.id);
        records.push(sharing::for_sqs(&queue, topic, context)?);
    } else {
        let name = TopicName::new(&queue_names::of_queue(&queue.vhost, &queue.name));
        let name = name.map_err(|error| not_declared(RefusalKind::Internal, &queue, error))?;
        let existing = image.topic(&name);
        match existing {
            Some(topic) => {
                if queue.options.kind != QueueKind::Stream && image.sqs_queue_of_topic(topic.id).is_some() {
                    queue = queue.as_defined_by_sqs()?;
                }
                check_adoption(image, &queue, topic, may_adopt, context)?;
            }
            None => records = create_topic(image, &queue, name, context)?,
        }
        queue.home = Home::Topic(existing.map_or(context.topic_id, |topic| topic.id));
    }
    let queue = Arc::new(queue);
    records.push(MetadataRecord::Topology(Change::QueueDeclared(Arc::clone(&queue))));
    Ok(Decision { records, reply: Reply::Queue { queue: image.topology().governed(&queue), is_new: true } })
}

/// Returns the settings of a topic that the arguments and policies of its stream decide.
fn stream_settings(options: TopicOptions) -> [(Setting, Option<String>); 3] {
    let (min, max) = STREAM_SEGMENT_BYTES.into_inner();
    [
        (Setting::RetentionBytes, options.retention_bytes.map(|bytes| bytes.to_string())),
        (Setting::RetentionMs, Some(options.retention_ms.map_or_else(|| "unlimited".to_owned(), |ms| ms.to_string()))),
        (Setting::SegmentBytes, options.segment_bytes.map(|bytes| bytes.clamp(min, max).to_string())),
    ]
}

/// Returns the records that carry the change of a policy over to the topics of streams. Other settings stay as they are.
fn retention_of_streams(
    image: &MetadataImage,
    vhost: &str,
    change: &Change,
    context: &Context,
) -> Result<Vec<MetadataRecord>, Refusal> {
    let is_stream = |queue: &&Arc<Queue>| queue.options.kind == QueueKind::Stream && !queue.is_adopted();
    let (mut records, mut after): (_, Option<Topology>) = (Vec::new(), None);
    for queue in image.topology().queues_in(vhost).filter(is_stream) {
        let Some(topic) = queue.topic().and_then(|id| image.topic_by_id(id)) else { continue };
        let after = after.get_or_insert_with(|| {
            let mut after = image.topology().clone();
            after.apply(change);
            after
        });
        let old = stream_settings(image.topology().topic_options(queue)?);
        let mut alter = AlterTopic { name: topic.name.clone(), set: Vec::new(), unset: Vec::new(), partitions: None };
        for (setting, value) in stream_settings(after.topic_options(queue)?).into_iter().filter(|it| !old.contains(it))
        {
            match value {
                Some(value) => alter.set.push((setting.to_string(), value)),
                None => alter.unset.push(setting.to_string()),
            }
        }
        if !alter.set.is_empty() || !alter.unset.is_empty() {
            let refused =
                |error| Refusal::new(RefusalKind::PreconditionFailed, format!("cannot change {queue}: {error}"));
            records.extend(topics::alter(image, &alter, None, context).map_err(refused)?.records);
        }
    }
    Ok(records)
}

/// Refuses the change of a topic if it would undo what a policy says about its stream.
pub(super) fn within_policies(image: &MetadataImage, decision: Decision) -> Result<Decision, CommandError> {
    const KEYS: [(Setting, &str); 3] = [
        (Setting::RetentionBytes, "max-length-bytes"),
        (Setting::RetentionMs, "max-age"),
        (Setting::SegmentBytes, "stream-max-segment-size-bytes"),
    ];
    for record in &decision.records {
        if let MetadataRecord::TopicConfigured { topic, settings } = record
            && let Some((topic, queue)) = image.topic_by_id(*topic).zip(image.topology().queue_of_topic(*topic))
            && queue.options.kind == QueueKind::Stream
            && !queue.is_adopted()
        {
            let governed = image.topology().applied(&queue.vhost, &queue.name, Some(QueueKind::Stream)).definition();
            let is_undone = |(setting, key): &(Setting, &str)| {
                governed.get(key).is_some() && settings.get(*setting) != topic.settings.get(*setting)
            };
            if let Some((setting, _)) = KEYS.into_iter().find(is_undone) {
                return Err(CommandError::SettingOfPolicy { name: topic.name.clone(), setting });
            }
        }
    }
    Ok(decision)
}

fn check_adoption(
    image: &MetadataImage,
    queue: &Queue,
    topic: &Topic,
    may_adopt: bool,
    context: &Context,
) -> Result<(), Refusal> {
    let name = &topic.name;
    if !may_adopt {
        let reason = format!("topic '{name}' exists, and the user has no permission to make it a queue");
        return Err(not_declared(RefusalKind::AccessRefused, queue, reason));
    }
    let refusal = |reason: String| not_declared(RefusalKind::PreconditionFailed, queue, reason);
    if image.topology().queue_at(topic.id, queue.group()).is_some() {
        return Err(refusal(format!("topic '{name}' belongs to another queue; choose another name")));
    }
    if queue.is_defined_by_sqs() {
        if image.is_for_endpoint(name.as_str()) {
            return Err(refusal(format!("topic '{name}' belongs to the subscription of an HTTP endpoint")));
        }
        let level = context.require(image, FeatureLevel::SHARED_QUEUES, "sharing an SQS queue");
        level.map_err(|error| refusal(error.to_string()))?;
    }
    if queue.options.kind != QueueKind::Stream && topic.partition_count() > 1 {
        sharing::require_partitions(image, context).map_err(|error| refusal(error.to_string()))?;
    }
    if queue.topic_options()? != TopicOptions::default() {
        return Err(refusal(format!(
            "topic '{name}' exists and keeps its settings; remove the arguments about retention, segments, partitions and \
             replicas"
        )));
    }
    check_settings(image, queue, Circumstances::of(image, queue, topic))
}

/// Refuses a new queue that would get a setting, from its arguments or from a policy, that it cannot have.
fn check_settings(image: &MetadataImage, queue: &Queue, circumstances: Circumstances) -> Result<(), Refusal> {
    if circumstances.allow_everything() {
        return Ok(());
    }
    let governed = image.topology().governed(&Arc::new(queue.clone()));
    let Some(reason) = circumstances.conflict(&governed) else { return Ok(()) };
    let reason = format!("{reason}; remove that setting from its arguments or its policy");
    Err(not_declared(RefusalKind::PreconditionFailed, queue, reason))
}

fn create_topic(
    image: &MetadataImage,
    queue: &Queue,
    name: TopicName,
    context: &Context,
) -> Result<Vec<MetadataRecord>, Refusal> {
    let (options, is_stream) = (image.topology().topic_options(queue)?, queue.options.kind == QueueKind::Stream);
    let partitions = u32::try_from(options.partitions.unwrap_or(1)).unwrap_or(u32::MAX);
    check_settings(image, queue, Circumstances::of_new_topic(partitions))?;
    let segment_bytes = if is_stream { options.segment_bytes } else { Some(SEGMENT_BYTES) };
    let own = [
        (Setting::MaxMessageBytes, Some(limits::BATCH_BYTES_MAX.to_string())),
        (Setting::RetentionQueues, (!is_stream).then(|| format!("ack:{QUEUE_GROUP}"))),
    ];
    let settings = own.into_iter().chain(stream_settings(TopicOptions { segment_bytes, ..options }));
    let settings = settings.filter_map(|(setting, value)| Some((setting.to_string(), value?))).collect();
    let wanted = u32::try_from(options.replicas.unwrap_or(0)).unwrap_or(u32::MAX);
    let replicas = wanted.min(topics::staying_count(image));
    let created = match replicas {
        asked if asked > limits::REPLICAS_MAX => Err(CommandError::InvalidReplicas { asked }),
        _ => topics::create(
            image,
            &CreateTopic { name, partitions, replicas, settings, is_validate_only: false },
            None,
            context,
        ),
    };
    let with_wanted = |mut decision: Decision| {
        if let Some(MetadataRecord::TopicCreated(topic)) = decision.records.first_mut() {
            topic.wanted_replicas = topics::still_wanted(image, wanted, topic.replicas).or(topic.wanted_replicas);
        }
        decision.records
    };
    created.map(with_wanted).map_err(|error| match error {
        CommandError::Placement(PlacementError::TooFewAlive { .. }) => {
            not_declared(RefusalKind::Unavailable, queue, error)
        }
        _ => not_declared(RefusalKind::PreconditionFailed, queue, error),
    })
}

pub(super) fn not_declared(kind: RefusalKind, queue: &Queue, reason: impl std::fmt::Display) -> Refusal {
    Refusal::new(kind, format!("cannot declare {queue}: {reason}"))
}

fn check_topic(image: &MetadataImage, name: &str) -> Result<(), Refusal> {
    match TopicName::new(name).ok().and_then(|name| image.topic(&name)) {
        Some(topic) if !topic.is_internal() => Ok(()),
        _ => Err(Refusal::new(RefusalKind::NotFound, format!("no topic '{name}'"))),
    }
}

/// Returns the records that delete the queues in a node's memory, so that their clients can declare them at another node.
pub(super) fn lost_with(image: &MetadataImage, node: NodeId) -> impl Iterator<Item = MetadataRecord> {
    image.topology().memory_queues(node).map(|queue| MetadataRecord::Topology(Change::QueueDeleted(queue.id)))
}
