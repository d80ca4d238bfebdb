//! What surrounds a queue: its consumers, the ways into it, its declaration, and where its dead letters go.

use std::collections::BTreeMap;

use highwater_api_queues::summary::QueueSummary;
use highwater_api_queues::{Declared, history_of, listing};
use highwater_api_topology::Declarations;
use highwater_metadata::Access;
use highwater_notation::text::count;
use highwater_proto::v1;
use highwater_routing::topology::SNS_VHOST;
use highwater_types::{FeatureLevel, Operation, TopicName};

use crate::{AdminService, Result};

impl AdminService {
    pub(crate) async fn describe_queue_setup(&self, request: v1::DescribeQueueSetupRequest) -> Result<v1::QueueSetup> {
        let v1::DescribeQueueSetupRequest { topic: name, group } = &request;
        let image = self.router.image();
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
                    let unacked = all.unacked + part.unacked;
                    let silent_ms = all.silent_ms.max(part.silent_ms);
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

    /// Leaves out what the client may not see, such as a virtual host that it may not enter.
    async fn describe_declaration(&self, declared: &Declared, topic: &str, setup: &mut v1::QueueSetup) -> Result<()> {
        let vhost = match declared {
            Declared::Amqp(queue) => {
                let vhost = Some(queue.vhost.clone());
                let name = Some(queue.name.clone());
                let listed =
                    self.amqp().list_named_queues(v1::ListNamedQueuesRequest { vhost, name, with_counts: false }).await;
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
        if Declarations::new(self, vhost).may_enter() && self.amqp().managed_host(vhost).is_ok() {
            setup.bindings = self.amqp().select_bindings(Some(vhost.to_owned()), &leads_here).await?;
        }
        Ok(())
    }
}
