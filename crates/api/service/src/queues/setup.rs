//! What surrounds a queue: its consumers, the ways into it, its declaration, and where its dead letters go.

use std::collections::BTreeMap;

use highwater_metadata::{Access, SQS_GROUP};
use highwater_notation::text::{count, rounded_duration};
use highwater_proto::v1;
use highwater_routing::topology::SNS_VHOST;
use highwater_types::{FeatureLevel, Operation, TopicName};

use super::history::history_of;
use super::{Declared, listing};
use crate::summary::QueueSummary;
use crate::topology::VirtualHost;
use crate::{Result, Service};

/// The most addresses in the sentence about a worker.
const ADDRESSES_MAX: usize = 3;

/// Returns the sentence about a worker that is stuck.
pub(crate) fn stuck_text(worker: &v1::QueueConsumer) -> String {
    let others = worker.connections.iter().map(|it| it.address.as_str()).filter(|it| !worker.name.contains(it));
    let addresses: Vec<&str> = others.take(ADDRESSES_MAX).collect();
    let at = if addresses.is_empty() { String::new() } else { format!(" at {}", addresses.join(", ")) };
    let (messages, silence) = (count(worker.unacked, "message"), rounded_duration(worker.silent_ms));
    let name = if worker.name == SQS_GROUP { "a client of SQS" } else { &worker.name };
    format!("{name}{at} holds {messages} and has settled none for {silence}")
}

impl Service {
    pub(crate) async fn describe_queue_setup(&self, request: v1::DescribeQueueSetupRequest) -> Result<v1::QueueSetup> {
        let (v1::DescribeQueueSetupRequest { topic: name, group }, image) = (&request, self.router.image());
        let topic = self.router.topic(&TopicName::new(name)?)?;
        let described = self.describe_queue(v1::DescribeQueueRequest {
            topic: name.clone(),
            group: group.clone(),
            partition: None,
        });
        let mut counts = QueueSummary::of_description(listing(&image, &topic, group), &described.await?);
        let mut holders = BTreeMap::<String, v1::QueueConsumer>::new();
        if image.feature_level() >= FeatureLevel::SIXTEEN {
            let asked = v1::ListQueueConditionsRequest { topic: name.clone(), group: group.clone(), partition: None };
            for condition in self.list_queue_conditions(asked).await?.conditions {
                counts.add_condition(&condition);
                for part in condition.holders {
                    let all = holders.entry(part.name.clone()).or_default();
                    let (unacked, silent_ms) = (all.unacked + part.unacked, all.silent_ms.max(part.silent_ms));
                    *all = v1::QueueConsumer { unacked, silent_ms, is_stuck: all.is_stuck || part.is_stuck, ..part };
                }
            }
        }
        let (consumers, silent_nodes) = self.with_connections(name, group, holders).await?;
        counts.stuck = consumers.iter().find(|consumer| consumer.is_stuck).cloned();
        let (keeps_history, history_ms) = history_of(&topic);
        let queue = Some(v1::QueueListing { counts: Some(counts.overview()), ..counts.listing });
        let role = counts.role.into();
        let mut setup =
            v1::QueueSetup { queue, consumers, keeps_history, history_ms, role, silent_nodes, ..Default::default() };
        if let Some(declared) = Declared::of(&image, topic.id, group) {
            let is_visible = |target: &&Declared| {
                target.topic(&image).is_some_and(|topic| self.may(&Access::topic(Operation::Describe, topic.as_str())))
            };
            let targets = declared.dead_letter_queues(&image);
            setup.dead_letter_queues = targets.iter().filter(is_visible).map(|it| it.name().to_owned()).collect();
            self.describe_declaration(&declared, name, &mut setup).await?;
        }
        Ok(setup)
    }

    /// Adds the connected workers to those that have messages, and the connections that the client may see to both. Also
    /// returns the nodes that did not answer.
    pub(crate) async fn with_connections(
        &self,
        topic: &str,
        group: &str,
        mut workers: BTreeMap<String, v1::QueueConsumer>,
    ) -> Result<(Vec<v1::QueueConsumer>, Vec<u64>)> {
        let request = v1::ListClientsRequest { with_rates: false, topic: topic.to_owned(), group: group.to_owned() };
        let listed = self.as_node().list_clients(request).await?;
        for mut connection in listed.connections {
            let (current, former) =
                (std::mem::take(&mut connection.workers), std::mem::take(&mut connection.former_workers));
            for name in &current {
                workers
                    .entry(name.clone())
                    .or_insert_with(|| v1::QueueConsumer { name: name.clone(), ..Default::default() });
            }
            for name in current.iter().chain(&former).filter(|_| self.sees_connection(connection.user.as_deref())) {
                workers.get_mut(name).into_iter().for_each(|worker| worker.connections.push(connection.clone()));
            }
        }
        let mut workers: Vec<_> = workers.into_values().collect();
        // A connection that has ended has no id, and only stands in for one that has not.
        for worker in workers.iter_mut().filter(|it| it.connections.iter().any(|on| !on.id.is_empty())) {
            worker.connections.retain(|on| !on.id.is_empty());
        }
        workers.sort_by_key(|it| std::cmp::Reverse((it.is_stuck, it.silent_ms, it.unacked)));
        Ok((workers, listed.silent_nodes))
    }

    /// Leaves out what the client may not see, such as a virtual host that it may not enter.
    async fn describe_declaration(&self, declared: &Declared, topic: &str, setup: &mut v1::QueueSetup) -> Result<()> {
        let vhost = match declared {
            Declared::Amqp(queue) => {
                let (vhost, name) = (Some(queue.vhost.clone()), Some(queue.name.clone()));
                let listed =
                    self.list_named_queues(v1::ListNamedQueuesRequest { vhost, name, with_counts: false }).await;
                setup.declaration = listed.ok().and_then(|mut listed| listed.queues.pop());
                let key =
                    queue.options.dead_letter_routing_key.as_ref().map(|key| format!(" with the routing key '{key}'"));
                setup.dead_letter_target = match queue.options.dead_letter_exchange.as_deref() {
                    None => String::new(),
                    Some("") => format!("the default exchange{}", key.unwrap_or_default()),
                    Some(exchange) => format!("the exchange '{exchange}'{}", key.unwrap_or_default()),
                };
                queue.vhost.as_str()
            }
            Declared::Sqs(queue) => {
                let target = queue
                    .redrive
                    .as_ref()
                    .map(|it| format!("the queue '{}' after {}", it.target, count(it.receives_max, "receive")));
                setup.dead_letter_target = target.unwrap_or_default();
                SNS_VHOST
            }
        };
        let leads_here = |it: &v1::Binding| match it.destination_kind.as_str() {
            "queue" => {
                matches!(declared, Declared::Amqp(_)) && it.destination == declared.name() && !it.source.is_empty()
            }
            kind => kind == "topic" && it.destination == topic,
        };
        // Asking for a virtual host that is closed to the client would count as a refusal in the audit.
        if VirtualHost::new(self.clone(), vhost).may_enter() && self.managed_host(vhost).is_ok() {
            setup.bindings = self.select_bindings(Some(vhost.to_owned()), &leads_here).await?;
        }
        Ok(())
    }
}
