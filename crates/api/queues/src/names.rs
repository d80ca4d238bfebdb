//! The names by which clients know their queues, and the list of all queues with their counts.

use highwater_api_core::{ApiError, Result};
use highwater_api_log::stream_topics::{NAME_BYTES_MAX, key_of, topic_of_key};
use highwater_api_topology::Declarations;
use highwater_broker::router::Held;
use highwater_metadata::{Access, MetadataImage, SQS_GROUP, Topic};
use highwater_notation::shown::{printable, shell_word};
use highwater_notation::text::count;
use highwater_proto::v1;
use highwater_routing::topology::Queue;
use highwater_types::{ErrorCode, Operation, PartitionId, TopicName, TopicPartition};

use crate::summary::Summary;
use crate::{Declared, QueueService};

/// The kinds of queues in a [`v1::QueueListing`].
pub const AMQP_KIND: &str = "amqp";
pub const SQS_KIND: &str = "sqs";
pub const REDIS_KIND: &str = "redis";
pub const ATTACHED_KIND: &str = "attached";
pub const OWN_KIND: &str = "highwater";

/// The most queues that an error names.
const NAMED_MAX: usize = 8;

/// Returns a queue group with its name, and without counts.
pub fn listing(image: &MetadataImage, topic: &Topic, group: &str) -> v1::QueueListing {
    let declared = Declared::of(image, topic.id, group);
    let stream = key_of(topic).unwrap_or_default().to_owned();
    let (kind, vhost, ttl_ms) = match &declared {
        Some(Declared::Amqp(queue)) => {
            let kind = if queue.is_attached() { ATTACHED_KIND } else { AMQP_KIND };
            (kind, queue.vhost.clone(), queue.options.message_ttl_ms)
        }
        Some(Declared::Sqs(queue)) => (SQS_KIND, String::new(), Some(u64::from(queue.retention_s) * 1_000)),
        None if !stream.is_empty() => (REDIS_KIND, String::new(), None),
        None => (OWN_KIND, String::new(), None),
    };
    let name = declared.as_ref().map_or(group, Declared::name).to_owned();
    let topic = topic.name.to_string();
    let group = group.to_owned();
    let kind = kind.to_owned();
    v1::QueueListing { topic, group, name, kind, vhost, ttl_ms, counts: None, stream }
}

/// Returns whether the queues of a kind are declared under names of their own.
pub fn is_declared_kind(kind: &str) -> bool {
    [AMQP_KIND, SQS_KIND, ATTACHED_KIND].contains(&kind)
}

impl QueueService {
    /// Lists the queues of one topic or of all with their counts, with two calls to each node.
    pub(crate) async fn count_queues(&self, topic: &str) -> Result<v1::ListQueuesResponse> {
        if !topic.is_empty() {
            self.router.topic(&TopicName::new(topic)?)?;
        }
        let mut summary = self.summary_for_lists(false, false).await;
        summary.topics.retain(|name, _| topic.is_empty() || name.as_str() == topic);
        summary.queues.retain(|(name, _), _| summary.topics.contains_key(name));
        Ok(v1::ListQueuesResponse { queues: self.queues_of(&summary), omissions: summary.omissions() })
    }

    /// Returns the queues of a summary, and those without a leader that this node knows of.
    fn queues_of(&self, summary: &Summary) -> Vec<v1::QueueListing> {
        let image = self.router.image();
        let mut queues: Vec<_> = summary
            .queues
            .values()
            .map(|it| v1::QueueListing { counts: Some(it.overview()), ..it.listing.clone() })
            .collect();
        let leaderless = summary.topics.iter().filter(|(_, counts)| counts.leaderless > 0);
        for topic in leaderless.filter_map(|(name, _)| image.topic(name)) {
            let here = self.router.held_partition(TopicPartition { topic: topic.id, partition: PartitionId::new(0) });
            let here = here.and_then(Held::open).map(|partition| partition.queues().image());
            let stored = here.iter().flat_map(|it| it.queues()).map(|(group, _)| group.as_str());
            let named = image.topology().queues_on(topic.id).map(|queue| queue.group());
            let declared = named.chain([SQS_GROUP]).filter(|it| Declared::of(&image, topic.id, it).is_some());
            let groups = stored.chain(declared).filter(|group| self.sees_group(group));
            queues.extend(groups.map(|group| listing(&image, topic, group)));
        }
        queues.sort_by(|one, other| (&one.topic, &one.group).cmp(&(&other.topic, &other.group)));
        queues.dedup_by(|next, first| (&next.topic, &next.group) == (&first.topic, &first.group));
        queues
    }

    /// Returns the one queue that a name stands for.
    pub async fn lookup_queue(&self, request: v1::LookupQueueRequest) -> Result<v1::QueueListing> {
        let image = self.router.image();
        let name = request.name.as_str();
        let is_wanted = |vhost: &str| request.vhost.as_ref().is_none_or(|wanted| wanted == vhost);
        let named: Vec<_> = image
            .topology()
            .vhosts()
            .filter(|it| is_wanted(it))
            .filter_map(|it| image.topology().queue(it, name))
            .collect();
        let mut all = self.queues_of(&self.summary_of_counts(false).await);
        // A queue gets its group shortly after its declaration. A client that may not see the group learns that from its next call.
        let of_amqp =
            named.iter().filter_map(|&it| Some((image.topic(Declared::Amqp(it.clone()).topic(&image)?)?, it.group())));
        let of_sqs = image.sqs_queue(name).and_then(|it| Some((image.topic_by_id(it.topic)?, it.group())));
        let declared = of_amqp.chain(of_sqs);
        for (topic, group) in declared.filter(|(it, _)| self.may(&Access::topic(Operation::Describe, it.name.as_str())))
        {
            if !all.iter().any(|it| it.topic == topic.name.as_str() && it.group == group) {
                all.push(listing(&image, topic, group));
            }
        }
        all.retain(|it| request.vhost.is_none() || !it.vhost.is_empty() && is_wanted(&it.vhost));
        let has_name = all.iter().any(|it| it.name == name);
        let stream_topic = if name.len() <= NAME_BYTES_MAX { topic_of_key(name) } else { String::new() };
        let is_on_topic = |it: &v1::QueueListing| it.topic == name || !it.stream.is_empty() && it.topic == stream_topic;
        all.retain(|it| if has_name { it.name == name } else { is_on_topic(it) });
        match all.as_slice() {
            [only] => Ok(v1::QueueListing { counts: None, ..only.clone() }),
            [] => Err(self.no_such_queue(&request, named.into_iter().map(|it| &**it))),
            several => Err(ambiguous(name, several)),
        }
    }

    fn no_such_queue<'a>(
        &self,
        request: &v1::LookupQueueRequest,
        mut named: impl Iterator<Item = &'a Queue>,
    ) -> ApiError {
        let name = &request.name;
        let within = request.vhost.as_ref().map(|it| format!(" in the virtual host '{it}'")).unwrap_or_default();
        let is_visible = |queue: &&Queue| {
            let vhost = Declarations::new(self, &queue.vhost);
            vhost.may_enter() && vhost.queue_access(Operation::Describe, name).is_none_or(|it| self.may(&it))
        };
        let image = self.router.image();
        let text =
            match named.find(is_visible).filter(|it| Declared::Amqp((*it).clone().into()).topic(&image).is_none()) {
                Some(queue) if queue.topic().is_none() => {
                    format!("AMQP {queue} is not durable, so it has no log; 'highwater amqp queues' shows its counts")
                }
                Some(queue) => format!("AMQP {queue} is a stream; read its topic with 'highwater consume'"),
                None => format!("there is no queue '{name}'{within}; 'highwater queue list' shows all"),
            };
        ApiError::new(ErrorCode::UnknownResource, printable(&text))
    }
}

fn ambiguous(name: &str, queues: &[v1::QueueListing]) -> ApiError {
    let option = |it: &v1::QueueListing| {
        let topic = if it.stream.is_empty() { &it.topic } else { &it.stream };
        format!("'{} --group {}'", shell_word(topic), shell_word(&it.group))
    };
    let options = queues.iter().take(NAMED_MAX).map(option);
    let options = options.collect::<Vec<_>>().join(", ");
    let more = if queues.len() > NAMED_MAX { ", …" } else { "" };
    let vhost = if queues.iter().any(|it| it.kind == AMQP_KIND) { "the virtual host, or " } else { "" };
    let text = format!(
        "'{name}' stands for {}; name {vhost}the topic and the group: {options}{more}",
        count(queues.len(), "queue")
    );
    ApiError::invalid(printable(&text))
}
