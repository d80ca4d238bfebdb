//! Attaches the links on which a client receives: to a queue, to a topic, or to a subscription that it names.

use std::collections::VecDeque;
use std::sync::Arc;

use highwater_amqp_wire::amqp10::{Attach, Error, SettleMode, Terminus, condition};
use highwater_routing::amqp10::{Value, address};
use highwater_routing::extensions::{CONSUMER_PRIORITY, CONSUMER_TIMEOUT, REPLY_TO, STREAM_OFFSET};
use highwater_routing::selector::Dialect;
use highwater_routing::table::{self, Table};
use highwater_service::messaging::{Consume, LinkTerms, Settlement, Sharing, TopicSubscription};
use highwater_types::Operation;

use super::Session;
use super::attach::Refused;
use super::links::{Consumer, Link, Outbound, Source};
use super::settle::settlement_of;
use crate::amqp10::address::{Kind, MANAGEMENT, Node};
use crate::amqp10::filters::{self, Filters};

/// The capability of a dynamic source for RabbitMQ's direct replies.
const VOLATILE: &str = "rabbitmq:volatile-queue";

/// The queue that a link consumes.
#[derive(Default)]
struct Origin {
    queue: String,
    /// True if the link follows the habits of JMS brokers, and not those of RabbitMQ.
    is_jms: bool,
    is_topic: bool,
    is_exclusive: bool,
    /// True if the queue is deleted with the link.
    is_own: bool,
    is_durable_subscription: bool,
}

impl Session {
    pub(super) async fn attach_outbound(&mut self, asked: &Attach, answer: &mut Attach) -> Result<Link, Refused> {
        let link = match &mut answer.source {
            None => self.find_subscription(asked, answer)?,
            Some(source) if source.address.as_deref() == Some(MANAGEMENT) => {
                let name = asked.name.as_str().into();
                let source =
                    Source::Management { name, responses: VecDeque::new(), _place: self.channel.take_place()? };
                Outbound {
                    sends_settled: asked.settle_mode != SettleMode::Unsettled,
                    ..Outbound::new(asked.handle, source)
                }
            }
            Some(source) => self.attach_consumer(asked, source).await?,
        };
        if asked.desired_capabilities.iter().any(|capability| capability == "SHARED-SUBS") {
            answer.offered_capabilities.push("SHARED-SUBS".to_owned());
        }
        Ok(Link::Outbound(Box::new(link)))
    }

    /// A client that wants to delete a durable subscription attaches without a source, and then closes the link.
    fn find_subscription(&self, asked: &Attach, answer: &mut Attach) -> Result<Outbound, Refused> {
        let is_desired = |name| asked.desired_capabilities.iter().any(|capability| capability == name);
        let sharing = self.sharing(&asked.name, true, is_desired("shared"), is_desired("global"));
        let found = self.channel.find_subscription(&sharing)?;
        let mut capabilities = vec!["topic".to_owned()];
        capabilities.extend(found.sharing.as_ref().filter(|it| it.is_shared).map(|_| "shared".to_owned()));
        capabilities.extend(sharing.client.is_empty().then(|| "global".to_owned()));
        answer.source = Some(Terminus {
            filter: filters::of_subscription(&found),
            address: Some(found.topic),
            durable: 2,
            expiry_policy: Some("never".to_owned()),
            capabilities,
            ..Terminus::default()
        });
        let source = Source::Found { _place: self.channel.take_place()? };
        Ok(Outbound { subscription: Some(sharing.queue()), ..Outbound::new(asked.handle, source) })
    }

    fn sharing(&self, link_name: &str, is_durable: bool, is_shared: bool, is_global: bool) -> Sharing {
        // The links of a shared subscription differ by what follows its name.
        let name = if is_shared { link_name.split('|').next().unwrap_or_default() } else { link_name };
        let client = if is_shared && is_global { String::new() } else { self.shared.terms.container.clone() };
        Sharing { client, name: name.to_owned(), is_durable, is_shared }
    }

    async fn attach_consumer(&mut self, asked: &Attach, source: &mut Terminus) -> Result<Outbound, Refused> {
        let mut filters = Filters::of(&source.filter)?;
        let origin = self.find_origin(asked, source, &mut filters).await?;
        // Clients also ask for copies of the messages of a topic.
        let is_browser = !origin.is_topic && source.distribution_mode.as_deref() == Some("copy");
        let needs_ack = asked.settle_mode != SettleMode::Settled && !is_browser;
        let consume = Consume {
            queue: origin.queue.clone(),
            tag: format!("{}:{:.200}", asked.handle, asked.name),
            needs_ack,
            is_exclusive: origin.is_exclusive,
            arguments: arguments_of(asked, filters.offset)?,
            link: Some(LinkTerms { selector: filters.selector, is_browser, keeps_groups: origin.is_jms }),
        };
        let consumed = self.channel.consume(consume).await;
        if consumed.is_err() && origin.is_own {
            let _or_with_the_connection = self.channel.delete_queue(&origin.queue, false, false).await;
        }
        let tag = consumed?;
        let id = self.channel.find(&tag).unwrap_or_default();
        if let Some(replies) = self.channel.replies_of(id) {
            source.address = Some(address::of_queue(&replies));
        }
        self.consumers.insert(Arc::clone(&tag), asked.handle);
        let default_outcome = source.default_outcome.as_ref().and_then(settlement_of).unwrap_or(Settlement::Requeue);
        // A client of JMS reports the messages that its program has seen, and leaves those that it has only prefetched.
        let last_outcome = if origin.is_jms { Settlement::Release } else { default_outcome };
        Ok(Outbound {
            sends_settled: asked.settle_mode == SettleMode::Settled,
            message_bytes_max: asked.max_message_size.filter(|size| *size > 0),
            own_queue: origin.is_own.then(|| origin.queue.clone()),
            subscription: origin.is_durable_subscription.then_some(origin.queue),
            ..Outbound::new(
                asked.handle,
                Source::Consumer(Consumer { id, tag, needs_ack, default_outcome, last_outcome }),
            )
        })
    }

    async fn find_origin(
        &mut self,
        asked: &Attach,
        source: &mut Terminus,
        filters: &mut Filters,
    ) -> Result<Origin, Refused> {
        if source.is_dynamic && source.has_capability(VOLATILE) {
            return Ok(Origin { queue: REPLY_TO.to_owned(), ..Origin::default() });
        }
        if source.is_dynamic
            && let Some(queue) = self.make_node(source).await?
        {
            return Ok(Origin { queue, is_own: true, ..Origin::default() });
        }
        match Node::parse(source.address.as_deref().unwrap_or_default(), Kind::of(source))? {
            Node::Queue(name) => Ok(Origin { queue: name.to_string(), ..Origin::default() }),
            Node::JmsQueue(name) => {
                self.channel.make_queue(&name, Operation::Read).await?;
                Ok(Origin { queue: name.to_string(), is_jms: true, ..Origin::default() })
            }
            Node::JmsTopic(topic) => self.subscribe(&topic, asked, source, filters).await,
            Node::Exchange { .. } => {
                let text = "an exchange is no source; bind a queue to it, and receive from /queues/NAME";
                Err(Error::new(condition::INVALID_FIELD, text).into())
            }
        }
    }

    /// Takes the filters that the subscription applies.
    async fn subscribe(
        &mut self,
        topic: &str,
        asked: &Attach,
        source: &Terminus,
        filters: &mut Filters,
    ) -> Result<Origin, Refused> {
        if filters.offset.is_some() || matches!(filters.selector, Some((_, Dialect::Streams))) {
            return Err(
                Error::new(condition::NOT_IMPLEMENTED, "a topic takes no filter of streams; use a selector").into()
            );
        }
        let is_durable = source.durable > 0;
        let is_shared = source.has_capability("shared");
        let sharing = self.sharing(&asked.name, is_durable, is_shared, source.has_capability("global"));
        let subscription = TopicSubscription {
            topic: topic.to_owned(),
            selector: filters.selector.take().map(|(text, _)| text),
            no_local: filters.is_no_local.then(|| self.shared.terms.container.clone()),
            sharing: (is_durable || is_shared).then_some(sharing),
        };
        Ok(Origin {
            queue: self.channel.subscribe_to_topic(&subscription).await?,
            is_jms: true,
            is_topic: true,
            is_exclusive: !is_shared,
            is_own: subscription.sharing.is_none(),
            is_durable_subscription: is_durable,
        })
    }
}

/// Returns the arguments that a consumer of AMQP 0-9-1 would have.
fn arguments_of(asked: &Attach, offset: Option<table::Value>) -> Result<Table, Error> {
    let mut arguments: Table = offset.map(|offset| (STREAM_OFFSET.to_owned(), offset)).into_iter().collect();
    for (property, argument) in
        [("rabbitmq:priority", CONSUMER_PRIORITY), ("rabbitmq:consumer-timeout", CONSUMER_TIMEOUT)]
    {
        if let Some(number) = asked.properties.items().get(property).map(Value::as_i64) {
            let invalid =
                || Error::new(condition::INVALID_FIELD, format!("the property {property} must be an integer"));
            arguments.insert(argument, table::Value::I64(number.ok_or_else(invalid)?));
        }
    }
    Ok(arguments)
}
