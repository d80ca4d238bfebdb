//! The exchanges of the kind `x-sns`, which are the topics of SNS, and their bindings, which are its subscriptions.
//!
//! Invariant: such an exchange has at most one binding to a destination, which is a topic. So the arguments do not identify
//! that binding, and can change.

use std::sync::Arc;

use super::vhost::Source;
use super::{Binding, Change, Creator, Destination, Exchange, ExchangeKind, Topology, failed, limits, no_exchange};
use crate::filter::{Content, Filter};
use crate::refusal::{Refusal, RefusalKind};
use crate::table::{Table, Value};

/// The virtual host of these exchanges. The first of them creates it.
pub const SNS_VHOST: &str = "sns";
/// The end of the names of FIFO topics and FIFO queues.
pub const FIFO_SUFFIX: &str = ".fifo";
/// One more than AMQP allows, whose clients cannot use these exchanges.
pub const SNS_NAME_BYTES_MAX: usize = 256;
/// The argument with the id of a subscription that can exist without its queue. Any other has the id of that queue's topic.
pub const SUBSCRIPTION_ID: &str = "x-id";
/// The argument with the name of the SQS queue for what a subscription cannot deliver.
pub const DEAD_LETTER_QUEUE: &str = "x-dead-letter-queue";
/// The argument of a FIFO topic that says among which messages a deduplication id counts.
pub const FIFO_SCOPE: &str = "FifoThroughputScope";
/// The value of that argument with which each message group has its own ids.
pub const BY_GROUP: &str = "MessageGroup";

/// Returns whether a FIFO topic with these arguments deduplicates each message group on its own.
pub fn deduplicates_by_group(arguments: &Table) -> bool {
    arguments.get(FIFO_SCOPE).and_then(Value::as_str) == Some(BY_GROUP)
}

impl Binding {
    /// Returns an argument that is a text.
    pub fn text(&self, argument: &str) -> Option<&str> {
        self.arguments.get(argument)?.as_str()
    }
}

/// A binding with its parsed policy.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Subscription {
    binding: Arc<Binding>,
    /// `None` for a policy that only a later release can read, which selects nothing.
    filter: Option<Filter>,
}

impl Subscription {
    pub(super) fn new(binding: Arc<Binding>) -> Self {
        Self { filter: Filter::of(&binding.arguments).ok(), binding }
    }
}

impl Source {
    /// Returns the subscriptions whose policies select a message.
    pub(super) fn selected(&self, content: &Content<'_>) -> Vec<&Arc<Binding>> {
        let is_selected = |it: &&Subscription| it.filter.as_ref().is_some_and(|filter| filter.matches(content));
        self.subscriptions.values().filter(is_selected).map(|it| &it.binding).collect()
    }

    pub(super) fn subscription(&self, destination: &Destination) -> Option<&Arc<Binding>> {
        self.subscriptions.get(destination).map(|it| &it.binding)
    }

    /// Checks a binding that does not exist yet.
    pub(super) fn check_subscription(&self, binding: &Binding) -> Result<(), Refusal> {
        Filter::of(&binding.arguments).map_err(failed)?;
        Err(failed(match &binding.destination {
            Destination::Topic(name) if name.ends_with(FIFO_SUFFIX) && !binding.source.ends_with(FIFO_SUFFIX) => {
                // Amazon has these first words twice.
                "Invalid parameter: Endpoint Reason: FIFO SQS Queues can not be subscribed to standard SNS topics"
            }
            taken if self.subscription(taken).is_some() => {
                "Attributes Reason: Subscription already exists with different attributes"
            }
            Destination::Topic(_) if binding.key.is_empty() => return Ok(()),
            _ => "a binding of an SNS topic has no key, and leads to the topic of an SQS queue",
        }))
    }
}

impl Topology {
    pub fn sns_topic(&self, name: &str) -> Option<&Arc<Exchange>> {
        self.sns_source(name).map(|source| &source.exchange)
    }

    /// Returns the subscriptions of an SNS topic, sorted by queue.
    pub fn subscriptions(&self, topic: &str) -> impl Iterator<Item = &Arc<Binding>> + use<'_> {
        self.sns_source(topic).into_iter().flat_map(|source| &source.bindings)
    }

    /// Returns the subscription of a queue to an SNS topic.
    pub fn subscription(&self, topic: &str, queue: &str) -> Option<&Arc<Binding>> {
        self.sns_source(topic)?.subscription(&Destination::Topic(queue.to_owned()))
    }

    /// Returns the subscriptions whose policies select a message.
    pub fn selected(&self, topic: &str, content: &Content<'_>) -> Vec<&Arc<Binding>> {
        self.sns_source(topic).map(|source| source.selected(content)).unwrap_or_default()
    }

    /// Returns the subscriptions of a queue to all SNS topics.
    pub fn subscriptions_of(&self, queue: &str) -> impl Iterator<Item = &Arc<Binding>> + use<'_> {
        let bindings = self.vhosts.get(SNS_VHOST).and_then(|it| it.bindings_to(&Destination::Topic(queue.to_owned())));
        bindings.into_iter().flatten().filter(|binding| self.sns_source(&binding.source).is_some())
    }

    fn sns_source(&self, name: &str) -> Option<&Source> {
        self.vhosts.get(SNS_VHOST)?.source(name).filter(|source| source.exchange.kind == ExchangeKind::Sns)
    }

    pub(super) fn declare_sns_topic(&self, vhost: &str, exchange: &Exchange) -> Result<Vec<Change>, Refusal> {
        // A publisher of AMQP would get neither envelopes nor deduplication, so the exchange is internal.
        if vhost != SNS_VHOST || !exchange.is_internal || exchange.is_auto_delete || exchange.alternate().is_some() {
            return Err(failed(format!(
                "an SNS topic is an internal exchange of the vhost '{SNS_VHOST}' without auto-delete or an alternate \
                 exchange; create it with a client of SNS"
            )));
        }
        let (created, mut next) = (self.create_vhost(vhost)?, self.clone());
        created.iter().for_each(|change| next.apply(change));
        Ok(created.into_iter().chain(next.declare_exchange(vhost, exchange)?).collect())
    }

    pub(super) fn set_arguments(
        &self,
        topic: &str,
        destination: Option<&Destination>,
        values: &Table,
    ) -> Result<Vec<Change>, Refusal> {
        let (source, vhost) =
            (self.sns_source(topic).ok_or_else(|| no_exchange(SNS_VHOST, topic))?, SNS_VHOST.to_owned());
        let Some(destination) = destination else {
            let Some(arguments) = self.merged(&source.exchange.arguments, values, &source.exchange.creator)? else {
                return Ok(Vec::new());
            };
            return Ok(vec![Change::ExchangeAltered { vhost, name: topic.to_owned(), arguments }]);
        };
        let old = Binding::clone(source.subscription(destination).ok_or_else(no_subscription)?);
        let Some(arguments) = self.merged(&old.arguments, values, &old.creator)? else { return Ok(Vec::new()) };
        Filter::of(&arguments).map_err(failed)?;
        let new = Binding { arguments, ..old.clone() }.normalized(ExchangeKind::Sns)?;
        Ok(vec![Change::Unbound { vhost: vhost.clone(), binding: old }, Change::Bound { vhost, binding: new }])
    }

    /// Returns arguments with new values; `None` if these change nothing.
    fn merged(&self, old: &Table, values: &Table, creator: &Creator) -> Result<Option<Table>, Refusal> {
        let mut new = old.clone();
        for (name, value) in values.iter() {
            match value {
                Value::Void => drop(new.remove(name)),
                _ => new.insert(name, value.clone()),
            }
        }
        limits::check_arguments(&new, limits::SNS_ARGUMENTS_BYTES_MAX)?;
        if new.size() > old.size() {
            self.check_size(creator)?;
        }
        Ok((new != *old).then_some(new))
    }
}

/// Returns the refusal for a subscription that does not exist.
pub fn no_subscription() -> Refusal {
    Refusal::new(RefusalKind::NotFound, "Subscription does not exist")
}
