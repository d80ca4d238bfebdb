//! Policies: settings for all queues or exchanges of a virtual host whose names match a pattern.
//!
//! The options of a queue follow from its arguments and the policies whenever one of them changes, so a policy is one small
//! record however many queues it governs.
//!
//! Invariant: a pattern that was accepted once keeps its meaning, because stored policies are compiled again at each start.

mod keys;
mod pattern;

use std::sync::Arc;

use highwater_types::{codes, message};

pub(super) use self::keys::INITIAL_PARTITIONS_KEY;
pub use self::keys::is_policy_key;
use self::pattern::Stored;
use super::arguments::{Arguments, TopicOptions};
use super::exchange::ALTERNATE;
use super::limits::{self, POLICIES_MAX, TEXT_BYTES_MAX, check_room, check_size};
use super::{Change, Exchange, Map, Queue, QueueKind, Topology, failed};
use crate::refusal::Refusal;
use crate::table::{Table, Value};

/// The things that a policy is for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ApplyTo {
    #[default]
    All,
    Exchanges,
    Queues,
    ClassicQueues,
    QuorumQueues,
    Streams,
}

codes! { ApplyTo { All = 0, Exchanges = 1, Queues = 2, ClassicQueues = 3, QuorumQueues = 4, Streams = 5 } }

impl ApplyTo {
    const ALL: [Self; 6] =
        [Self::All, Self::Exchanges, Self::Queues, Self::ClassicQueues, Self::QuorumQueues, Self::Streams];

    /// Returns the value of `apply-to`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::All => "all",
            Self::Exchanges => "exchanges",
            Self::Queues => "queues",
            Self::ClassicQueues => "classic_queues",
            Self::QuorumQueues => "quorum_queues",
            Self::Streams => "streams",
        }
    }

    /// Reads that value. An empty one stands for `all`.
    pub fn from_name(name: &str) -> Result<Self, Refusal> {
        Self::ALL.into_iter().find(|it| it.name() == name || name.is_empty()).ok_or_else(|| {
            failed(format!(
                "apply-to '{name}' unrecognised; should be one of: {}",
                Self::ALL.map(Self::name).join(", ")
            ))
        })
    }

    /// `None` stands for an exchange.
    const fn covers(self, kind: Option<QueueKind>) -> bool {
        matches!(
            (self, kind),
            (Self::All, _)
                | (Self::Exchanges, None)
                | (Self::Queues, Some(_))
                | (Self::ClassicQueues, Some(QueueKind::Classic))
                | (Self::QuorumQueues, Some(QueueKind::Quorum))
                | (Self::Streams, Some(QueueKind::Stream))
        )
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Policy {
    pub name: String,
    /// True for an operator policy. Its limits apply in addition to those of the ordinary policy of a queue.
    pub is_operator: bool,
    /// A regular expression, which may match any part of a name.
    pub pattern: String,
    pub apply_to: ApplyTo,
    /// Of the policies that match, only the one with the highest priority applies.
    pub priority: i64,
    /// The settings, which have the names of the arguments without `x-`.
    pub definition: Table,
}

message! { Policy { name = 1, is_operator = 2, pattern = 3, apply_to = 4, priority = 5, definition = 6 } }

impl Policy {
    /// Returns the exchanges to which the policy passes messages on, each with the routing key that they get.
    pub fn forwardings(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        let text = |name| self.definition.get(name).and_then(Value::as_str);
        let dead = text("dead-letter-exchange").map(|exchange| (exchange, text("dead-letter-routing-key")));
        // The key also applies with the exchange that a queue has declared, which may be the default one.
        let by_key = text("dead-letter-routing-key").map(|key| ("", Some(key)));
        dead.into_iter().chain(by_key).chain(text(ALTERNATE).map(|exchange| (exchange, None)))
    }

    fn invalid(&self, why: &str) -> Refusal {
        failed(format!("Validation failed for policy '{}': {why}", self.name))
    }

    fn check(&self) -> Result<(), Refusal> {
        if self.name.is_empty() {
            return Err(failed("the name of a policy cannot be empty"));
        }
        limits::check_name("name of the policy", &self.name)?;
        check_size("pattern", self.pattern.len(), TEXT_BYTES_MAX)?;
        keys::check(&self.definition, self.is_operator).map_err(|why| self.invalid(&why))
    }
}

/// A policy with its compiled pattern.
#[derive(Debug)]
pub(super) struct Compiled {
    policy: Arc<Policy>,
    pattern: Stored,
}

impl PartialEq for Compiled {
    fn eq(&self, other: &Self) -> bool {
        self.policy == other.policy
    }
}

impl Eq for Compiled {}

impl Compiled {
    pub(super) fn steps_for(&self, name: &str) -> usize {
        self.pattern.steps_for(name)
    }

    /// As in RabbitMQ, a policy passes over a queue whose kind lacks one of its settings.
    pub(super) fn matches(&self, name: &str, kind: Option<QueueKind>) -> bool {
        self.policy.apply_to.covers(kind)
            && self.pattern.is_match(name)
            && kind.is_none_or(|kind| keys::fit(&self.policy.definition, kind))
    }
}

/// The policies that govern one queue or exchange.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    pub policy: Option<Arc<Policy>>,
    pub operator_policy: Option<Arc<Policy>>,
}

impl Applied {
    /// Returns the settings of both together.
    pub fn definition(&self) -> Table {
        let of = |policy: &Option<Arc<Policy>>| policy.as_ref().map(|it| it.definition.clone()).unwrap_or_default();
        keys::with_operator(of(&self.policy), &of(&self.operator_policy))
    }
}

/// The policies of a virtual host, by whether they are an operator's, and by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Policies(Map<(bool, String), Arc<Compiled>>);

impl Policies {
    /// Sets or removes a policy. Returns the old and the new one.
    pub(super) fn replace(
        &mut self,
        is_operator: bool,
        name: &str,
        policy: Option<&Policy>,
    ) -> [Option<Arc<Compiled>>; 2] {
        let key = (is_operator, name.to_owned());
        let new =
            policy.map(|it| Arc::new(Compiled { pattern: Stored::new(&it.pattern), policy: Arc::new(it.clone()) }));
        let old = self.0.get(&key).cloned();
        match new.clone() {
            Some(new) => self.0.insert_mut(key, new),
            None => _ = self.0.remove_mut(&key),
        }
        [old, new]
    }

    /// Among equal priorities the first name wins, so that every node chooses the same.
    fn applied(&self, name: &str, kind: Option<QueueKind>) -> Applied {
        let mut applied = Applied::default();
        for candidate in self.0.values() {
            let best = if candidate.policy.is_operator { &mut applied.operator_policy } else { &mut applied.policy };
            if best.as_ref().is_none_or(|best| candidate.policy.priority > best.priority)
                && candidate.matches(name, kind)
            {
                *best = Some(Arc::clone(&candidate.policy));
            }
        }
        applied
    }

    /// Returns the exchange that gets the messages which an exchange cannot route. Its own argument comes first.
    pub(super) fn alternate_of(&self, exchange: &Exchange) -> Option<String> {
        let of_policy = || Some(self.applied(&exchange.name, None).policy?.definition.get(ALTERNATE)?.to_string());
        exchange.alternate().map(str::to_owned).or_else(of_policy)
    }
}

impl Topology {
    /// Returns the policies of a virtual host, and then its operator policies, sorted by name.
    pub fn policies(&self, vhost: &str) -> impl Iterator<Item = &Arc<Policy>> + use<'_> {
        self.vhosts.get(vhost).into_iter().flat_map(|it| it.policies.0.values()).map(|it| &it.policy)
    }

    pub fn policy(&self, vhost: &str, is_operator: bool, name: &str) -> Option<&Arc<Policy>> {
        Some(&self.vhosts.get(vhost)?.policies.0.get(&(is_operator, name.to_owned()))?.policy)
    }

    /// Returns the policies of a queue of this kind; without a kind, those of an exchange.
    pub fn applied(&self, vhost: &str, name: &str, kind: Option<QueueKind>) -> Applied {
        if kind.is_some() && self.queue(vhost, name).is_some_and(|queue| queue.is_defined_by_sqs()) {
            return Applied::default();
        }
        self.vhosts.get(vhost).map(|it| it.policies.applied(name, kind)).unwrap_or_default()
    }

    /// Returns a queue with the options that follow from its arguments and its policies. No policy governs SQS's queues.
    pub fn governed(&self, queue: &Arc<Queue>) -> Arc<Queue> {
        if queue.is_defined_by_sqs() {
            return Arc::clone(queue);
        }
        let table = self.effective_arguments(queue);
        match (Arguments { table: &table, of: "" }).options_of(queue.options.kind) {
            Ok(options) if options != queue.options => Arc::new(Queue { options, ..Queue::clone(queue) }),
            _ => Arc::clone(queue),
        }
    }

    /// Returns what the arguments and the policies of a queue ask of its topic.
    pub fn topic_options(&self, queue: &Queue) -> Result<TopicOptions, Refusal> {
        Arguments { table: &self.effective_arguments(queue), of: &queue.to_string() }.topic_options(queue.options.kind)
    }

    /// Returns whether the dead letters of a queue have to wait until its dead-letter exchange has a route for them.
    pub fn dead_letters_at_least_once(&self, queue: &Queue) -> bool {
        if queue.options.kind != QueueKind::Quorum || queue.options.dead_letter_exchange.is_none() {
            return false;
        }
        Arguments { table: &self.effective_arguments(queue), of: "" }.is_at_least_once().unwrap_or(false)
    }

    fn effective_arguments(&self, queue: &Queue) -> Table {
        let definition = self.applied(&queue.vhost, &queue.name, Some(queue.options.kind)).definition();
        keys::with_arguments(queue.arguments.clone(), &definition, queue.options.kind)
    }

    pub(super) fn set_policy(&self, vhost: &str, policy: &Policy) -> Result<Option<Change>, Refusal> {
        self.vhost(vhost)?;
        policy.check()?;
        self.check_pattern(vhost, policy)?;
        match self.policy(vhost, policy.is_operator, &policy.name) {
            Some(current) if **current == *policy => return Ok(None),
            Some(_) => {}
            None => check_room("policies", self.vhosts.values().map(|it| it.policies.0.size()).sum(), POLICIES_MAX)?,
        }
        Ok(Some(Change::PolicySet { vhost: vhost.to_owned(), policy: policy.clone() }))
    }
}
