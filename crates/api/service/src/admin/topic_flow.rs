//! The routes by which the cluster itself brings messages into a topic, and takes dead letters out of it.

use std::collections::BTreeMap;

use highwater_api_queues::Declared;
use highwater_metadata::{Access, MetadataImage};
use highwater_proto::v1;
use highwater_routing::topology::Queue;
use highwater_types::{Operation, TopicName};

use crate::{AdminService, Result};

/// A queue group, by its topic and its name.
pub type QueueKey = (TopicName, String);

/// The routes of a topic, as far as the client may see their other ends.
#[derive(Debug, Default)]
pub struct TopicFlow {
    /// The bindings and the subscriptions that lead to the topic, or to a queue in it.
    pub bindings: Vec<v1::Binding>,
    /// The queues whose dead letters can arrive in it.
    pub dying_queues: Vec<QueueKey>,
    /// The queues that the dead letters of each of its queue groups can reach.
    pub dead_letter_queues: BTreeMap<String, Vec<QueueKey>>,
    /// The name of the AMQP stream that it stores.
    pub stream: Option<String>,
    /// The mirror that copies it from another cluster.
    pub mirror: Option<String>,
}

impl AdminService {
    pub(crate) async fn topic_flow(&self, name: &str) -> Result<TopicFlow> {
        let image = self.router.image();
        let topic = self.router.topic(&TopicName::new(name)?)?;
        let mut flow = TopicFlow { mirror: topic.as_copy().map(|copy| copy.mirror.clone()), ..TopicFlow::default() };
        let leads_here = |binding: &v1::Binding| match binding.destination_kind.as_str() {
            "queue" if !binding.source.is_empty() => {
                let queue = image.topology().queue(&binding.vhost, &binding.destination);
                queue.and_then(|queue| queue.topic()) == Some(topic.id)
            }
            "topic" => binding.destination == name,
            _ => false,
        };
        flow.bindings = self.amqp().select_bindings(None, &leads_here).await?;
        let is_its_stream = |queue: &v1::NamedQueue| queue.kind == "stream" && queue.topic() == name;
        flow.stream = self.amqp().queue_outlines().await?.into_iter().find(is_its_stream).map(|queue| queue.name);
        // A large exchange for dead letters makes this slow, and many queues usually share it.
        let mut known_targets = BTreeMap::new();
        for queue in queues_with_dead_letter_rules(&image) {
            let Some(source) = self.visible_key(&image, &queue) else { continue };
            let targets: &Vec<QueueKey> = known_targets.entry(rule_of(&queue)).or_insert_with(|| {
                let targets = match &queue {
                    Declared::Amqp(queue) => {
                        image.topology().dead_letter_queues(queue).into_iter().map(Declared::Amqp).collect()
                    }
                    Declared::Sqs(_) => queue.dead_letter_queues(&image),
                };
                targets.iter().filter_map(|target| self.visible_key(&image, target)).collect()
            });
            if source.0 == topic.name {
                flow.dead_letter_queues.insert(source.1, targets.clone());
            } else if targets.iter().any(|(target, _)| *target == topic.name) {
                flow.dying_queues.push(source);
            }
            tokio::task::coop::consume_budget().await;
        }
        Ok(flow)
    }

    fn visible_key(&self, image: &MetadataImage, queue: &Declared) -> Option<QueueKey> {
        let topic = queue.topic(image)?;
        let is_visible =
            self.may(&Access::topic(Operation::Describe, topic.as_str())) && self.sees_group(queue.group());
        is_visible.then(|| (topic.clone(), queue.group().to_owned()))
    }
}

fn queues_with_dead_letter_rules(image: &MetadataImage) -> Vec<Declared> {
    let topology = image.topology();
    let governed = topology.queues().map(|queue| topology.governed(queue));
    let of_amqp = governed.filter(|queue| queue.options.dead_letter_exchange.is_some() && !queue.is_defined_by_sqs());
    let of_sqs = image.sqs_queues().filter(|queue| queue.redrive.is_some()).cloned();
    of_amqp.map(Declared::Amqp).chain(of_sqs.map(Declared::Sqs)).collect()
}

/// Returns what decides where the dead letters of a queue go: for AMQP the virtual host, the exchange and the routing key.
fn rule_of(queue: &Declared) -> [Option<String>; 3] {
    match queue {
        Declared::Amqp(queue) => {
            let Queue { vhost, options, .. } = &**queue;
            [Some(vhost.clone()), options.dead_letter_exchange.clone(), options.dead_letter_routing_key.clone()]
        }
        Declared::Sqs(queue) => [None, None, queue.redrive.as_ref().map(|redrive| redrive.target.to_string())],
    }
}
