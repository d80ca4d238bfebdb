//! `Metadata`: lists the nodes, the topics, and the leaders of their partitions.
//!
//! Creates missing topics that a client names, if the server and the client both allow it.

use highwater_service::topics::{ClusterView, Leaders, TopicView};
use highwater_types::{NodeId, TopicId, TopicPartition};

use super::call::Call;
use super::context::{Broker, Context, node_number, partition_number};
use super::error::{KafkaCode, Refusal, code_of};
use super::fault::topic_id_refusal;
use super::operations::{of_cluster, of_topic};
use super::repeated::distinct;
use super::wire::{Malformed, Reader, Writer};

/// Kafka's internal topics. They are never created automatically: tools request them, and would take an empty topic for
/// Kafka's own.
const OF_KAFKA: [&str; 4] = ["__cluster_metadata", "__consumer_offsets", "__share_group_state", "__transaction_state"];
/// The id that stands for none: the request names the topic by its name.
const NO_ID: TopicId = TopicId::from_bytes([0; 16]);

/// A topic in the request.
#[derive(Clone, PartialEq, Eq, Hash)]
struct TopicKey {
    id: TopicId,
    name: Option<String>,
}

struct MetadataRequest {
    /// The requested topics; `None` means all.
    topics: Option<Vec<TopicKey>>,
    may_create: bool,
    /// Whether the client wants to know its operations on the cluster and on each topic.
    has_operations: (bool, bool),
}

struct TopicResult {
    key: TopicKey,
    found: Result<TopicView, Refusal>,
}

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let request = read(&mut call.body, call.version)?;
    let has_operations = request.has_operations;
    let results = find(request, context).await;
    let view = View::of(partitions_of(&results), call.listener.as_deref(), context).await;
    let page = Page { version: call.version, view, has_operations, context };
    Ok(page.write(call.writer(), results).await)
}

/// Answers for a node that is cut off from its cluster: lists the other nodes, so that a client that knew only this one
/// can go there, and says nothing about topics. A request for all topics gets no answer, because clients would take an
/// empty list to mean that their topics were deleted.
pub(super) async fn directions(mut call: Call, context: &Context) -> Result<Option<Writer>, Malformed> {
    let Some(keys) = read(&mut call.body, call.version)?.topics else { return Ok(None) };
    let unknown = |key| TopicResult { key, found: Err(Refusal::new(KafkaCode::LEADER_NOT_AVAILABLE, "")) };
    let results: Vec<TopicResult> = keys.into_iter().map(unknown).collect();
    let mut cluster = context.client.cluster_view();
    cluster.controller = None;
    let mut brokers = Broker::all_of(&cluster, call.listener.as_deref());
    brokers.retain(|broker| broker.node != cluster.own);
    // Which nodes were fenced is out of date, too.
    brokers.iter_mut().for_each(|broker| broker.is_fenced = false);
    let view = View { brokers, cluster, leaders: Leaders::new() };
    let page = Page { version: call.version, view, has_operations: (false, false), context };
    Ok(Some(page.write(call.writer(), results).await))
}

fn partitions_of(results: &[TopicResult]) -> Vec<TopicPartition> {
    let topics = results.iter().filter_map(|result| result.found.as_ref().ok());
    topics.flat_map(TopicView::partitions).map(|(at, _)| at).collect()
}

fn read(body: &mut Reader, version: i16) -> Result<MetadataRequest, Malformed> {
    let topics = body.nullable_array(|body| {
        let id = if version >= 10 { body.topic_id()? } else { NO_ID };
        let name = if version >= 10 { body.nullable_text()? } else { Some(body.text()?) };
        body.tags()?;
        Ok(TopicKey { id, name })
    })?;
    let may_create = if version >= 4 { body.bool()? } else { true };
    let cluster = if (8..=10).contains(&version) { body.bool()? } else { false };
    let topics_too = if version >= 8 { body.bool()? } else { false };
    body.tags()?;
    // The first version has no null array; an empty one means all topics.
    let topics = topics.filter(|topics| version > 0 || !topics.is_empty());
    Ok(MetadataRequest { topics, may_create, has_operations: (cluster, topics_too) })
}

async fn find(request: MetadataRequest, context: &Context) -> Vec<TopicResult> {
    let client = &context.client;
    let Some(mut keys) = request.topics else {
        let result = |topic: TopicView| TopicResult { key: TopicKey { id: topic.id(), name: None }, found: Ok(topic) };
        return client.topic_views().into_iter().map(result).collect();
    };
    // With an id, the name in the request is meaningless.
    keys.iter_mut().filter(|key| key.id != NO_ID).for_each(|key| key.name = None);
    let keys = distinct(keys);
    let may_create = request.may_create && context.front.options.auto_create_topics;
    let is_creatable = |name: &String| may_create && !OF_KAFKA.contains(&name.as_str());
    let creatable =
        keys.iter().filter_map(|key| key.name.as_ref()).filter(|name| is_creatable(name)).cloned().collect();
    let mut created = client.find_or_create_topics(creatable).await.into_iter();
    let result = |key: TopicKey| {
        let found = match &key.name {
            None => client.topic_view_by_id(key.id).map_err(topic_id_refusal),
            Some(name) => {
                let found = if is_creatable(name) { created.next() } else { None };
                found.unwrap_or_else(|| client.topic_view(name)).map_err(Refusal::from)
            }
        };
        TopicResult { key, found }
    };
    keys.into_iter().map(result).collect()
}

/// The leaders of partitions and the available nodes, as known to this node at one moment.
pub(super) struct View {
    brokers: Vec<Broker>,
    cluster: ClusterView,
    leaders: Leaders,
}

impl View {
    pub(super) async fn of(partitions: Vec<TopicPartition>, listener: Option<&str>, context: &Context) -> Self {
        let leaders = context.client.partition_leaders(partitions).await;
        let cluster = context.client.cluster_view();
        Self { brokers: Broker::all_of(&cluster, listener), cluster, leaders }
    }

    /// Writes the fields with which partitions begin in all answers: the error code, the number, the leader and its
    /// epoch.
    pub(super) fn write_leader(&self, body: &mut Writer, at: TopicPartition, has_epoch: bool) {
        let leader =
            self.leaders.get(&at).filter(|(leader, _)| self.brokers.iter().any(|broker| broker.node == *leader));
        let code = if leader.is_some() { KafkaCode::NONE } else { KafkaCode::LEADER_NOT_AVAILABLE };
        body.i16(code.number());
        body.i32(partition_number(at.partition));
        body.i32(leader.map_or(-1, |(leader, _)| node_number(*leader)));
        if has_epoch {
            body.i32(leader.map_or(-1, |(_, epoch)| epoch.get()));
        }
    }

    /// Writes the replicas, and those of them that are in sync.
    pub(super) fn write_replicas(&self, body: &mut Writer, at: TopicPartition, assigned: &[NodeId]) {
        let leader = self.leaders.get(&at).map(|(leader, _)| *leader);
        let mut nodes = assigned.to_vec();
        // The target of a move leads a moment before the move is done.
        if let Some(leader) = leader
            && !assigned.contains(&leader)
        {
            nodes.push(leader);
        }
        write_nodes(body, &nodes);
        nodes.retain(|node| self.cluster.is_in_sync(at, leader, *node));
        write_nodes(body, &nodes);
    }

    pub(super) fn offline(&self, replicas: &[NodeId]) -> Vec<NodeId> {
        replicas.iter().copied().filter(|node| !self.cluster.is_available(*node)).collect()
    }
}

pub(super) fn write_nodes(body: &mut Writer, nodes: &[NodeId]) {
    body.array(nodes, |body, node| body.i32(node_number(*node)));
}

/// The parameters of the answer that all topics share.
struct Page<'a> {
    version: i16,
    view: View,
    /// Whether the client wants to know its operations on the cluster and on each topic.
    has_operations: (bool, bool),
    context: &'a Context,
}

impl Page<'_> {
    async fn write(&self, mut body: Writer, results: Vec<TopicResult>) -> Writer {
        let version = self.version;
        if version >= 3 {
            body.i32(0);
        }
        let brokers: Vec<_> = self.view.brokers.iter().filter(|broker| !broker.is_fenced).collect();
        body.structs(brokers, |body, broker| {
            body.i32(node_number(broker.node));
            body.text(&broker.host);
            body.i32(broker.port);
            if version >= 1 {
                body.nullable_text(broker.rack.as_deref());
            }
        });
        if version >= 2 {
            body.nullable_text(self.view.cluster.id().as_deref());
        }
        if version >= 1 {
            body.i32(self.view.cluster.controller.map_or(-1, node_number));
        }
        body.structs_in_turns(results, |body, result| self.write_topic(body, &result)).await;
        if (8..=10).contains(&version) {
            body.i32(of_cluster(self.has_operations.0, self.context));
        }
        if version >= 13 {
            body.i16(KafkaCode::NONE.number());
        }
        body.tags();
        body
    }

    fn write_topic(&self, body: &mut Writer, result: &TopicResult) {
        let version = self.version;
        body.i16(code_of(&result.found));
        let (id, name) = match &result.found {
            Ok(topic) => (topic.id(), Some(topic.name())),
            Err(_) => (result.key.id, result.key.name.as_deref()),
        };
        match version >= 12 {
            true => body.nullable_text(name),
            false => body.text(name.unwrap_or_default()),
        }
        if version >= 10 {
            body.topic_id(id);
        }
        if version >= 1 {
            body.bool(false);
        }
        let partitions = result.found.iter().flat_map(TopicView::partitions).collect::<Vec<_>>();
        body.structs(partitions, |body, (at, replicas)| self.write_partition(body, at, replicas));
        if version >= 8 {
            body.i32(of_topic(self.has_operations.1, name.unwrap_or_default(), self.context));
        }
    }

    fn write_partition(&self, body: &mut Writer, at: TopicPartition, replicas: &[NodeId]) {
        let version = self.version;
        self.view.write_leader(body, at, version >= 7);
        self.view.write_replicas(body, at, replicas);
        if version >= 5 {
            write_nodes(body, &self.view.offline(replicas));
        }
    }
}
