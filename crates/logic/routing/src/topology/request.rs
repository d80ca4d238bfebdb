//! The requests to change a topology, and the decision what each of them changes.
//!
//! Never: knows which topics and nodes exist; the metadata adds what follows from them.

use std::sync::Arc;

use highwater_types::shares::MemoryState;
use highwater_types::{FeatureLevel, oneof};

use super::limits::{self, check_room};
use super::policy::INITIAL_PARTITIONS_KEY;
use super::usage::Measure;
use super::vhost::Vhost;
use super::{Binding, Change, Creator, Destination, Exchange, ExchangeKind, Policy, Queue, QueueId, Topology};
use super::{DEFAULT_VHOST, RESERVED_PREFIX, check_unreserved, failed, named, no_exchange, no_queue, no_vhost};
use super::{VhostSettings, hashing};
use crate::extensions::{INITIAL_PARTITIONS, QUEUE_TOPIC};
use crate::refusal::{Refusal, RefusalKind};
use crate::selector::{JMS_SELECTOR, NO_LOCAL};
use crate::table::Table;

/// A request to change a topology. Creating what exists and deleting what does not both succeed without a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Creates the virtual host with this name.
    CreateVhost(String),
    /// Deletes the virtual host with this name.
    DeleteVhost(String),
    /// Creates an exchange, or checks that the existing one is equivalent.
    DeclareExchange {
        /// Its virtual host.
        vhost: String,
        exchange: Exchange,
    },
    DeleteExchange {
        /// Its virtual host.
        vhost: String,
        name: String,
        /// `true` refuses an exchange that is the source of a binding.
        if_unused: bool,
    },
    /// Creates a queue, or checks that the existing one is equivalent.
    DeclareQueue {
        /// The queue. The controller replaces its id and that of its topic.
        queue: Arc<Queue>,
        /// Whether the client may make an existing topic the home of the queue.
        may_adopt: bool,
    },
    DeleteQueues {
        ids: Vec<QueueId>,
    },
    /// Creates or deletes a binding.
    SetBinding {
        /// Its virtual host.
        vhost: String,
        binding: Binding,
        /// `true` creates it.
        is_bound: bool,
    },
    /// Sets some arguments of an SNS topic or of one of its subscriptions, and keeps the others.
    SetArguments {
        /// The name of the topic's exchange.
        exchange: String,
        /// The destination of the subscription; `None` for the topic itself.
        destination: Option<Destination>,
        /// The arguments. One without a value is removed.
        values: Table,
    },
    /// Creates or replaces a policy.
    SetPolicy {
        vhost: String,
        policy: Policy,
    },
    DeletePolicy {
        vhost: String,
        is_operator: bool,
        name: String,
    },
    /// Replaces the settings of a virtual host.
    ConfigureVhost {
        name: String,
        settings: VhostSettings,
    },
}

oneof! {
    Request {
        CreateVhost(name) = 1,
        DeleteVhost(name) = 2,
        DeclareExchange { vhost = 1, exchange = 2 } = 3,
        DeleteExchange { vhost = 1, name = 2, if_unused = 3 } = 4,
        DeclareQueue { queue = 1, may_adopt = 2 } = 5,
        DeleteQueues { ids = 1 } = 6,
        SetBinding { vhost = 1, binding = 2, is_bound = 3 } = 7,
        SetArguments { exchange = 1, destination = 2, values = 3 } = 8,
        SetPolicy { vhost = 1, policy = 2 } = 9,
        DeletePolicy { vhost = 1, is_operator = 2, name = 3 } = 10,
        ConfigureVhost { name = 1, settings = 2 } = 11,
    }
}

impl Request {
    /// Names the user who makes the request, against whose share its definition counts.
    #[must_use]
    pub fn by(mut self, creator: Creator) -> Self {
        match &mut self {
            Self::DeclareExchange { exchange, .. } => exchange.creator = creator,
            Self::DeclareQueue { queue, .. } => Arc::make_mut(queue).creator = creator,
            Self::SetBinding { binding, is_bound: true, .. } => binding.creator = creator,
            _ => {}
        }
        self
    }

    /// Returns whether carrying it out compares patterns with all names of a virtual host, which may take a second.
    pub const fn is_slow(&self) -> bool {
        matches!(self, Self::SetPolicy { .. } | Self::DeletePolicy { .. })
    }

    /// Returns the feature level from which all nodes know the request, and what needs that level.
    pub fn needed_level(&self) -> (FeatureLevel, &'static str) {
        if let Self::DeclareQueue { queue, .. } = self
            && let Some(name) =
                [QUEUE_TOPIC, INITIAL_PARTITIONS].into_iter().find(|it| queue.arguments.get(it).is_some())
        {
            return (FeatureLevel::SHARED_QUEUES, name);
        }
        if let Self::DeclareQueue { queue, .. } = self
            && let Some(argument) = queue.options.newer_argument()
        {
            return (FeatureLevel::SEVENTEEN, argument);
        }
        if let Self::SetBinding { binding, .. } = self
            && let Some(name) = [JMS_SELECTOR, NO_LOCAL].into_iter().find(|it| binding.arguments.get(it).is_some())
        {
            return (FeatureLevel::AMQP_10, name);
        }
        match self {
            Self::SetPolicy { policy, .. } if policy.definition.get(INITIAL_PARTITIONS_KEY).is_some() => {
                (FeatureLevel::SHARED_QUEUES, INITIAL_PARTITIONS_KEY)
            }
            Self::SetPolicy { .. } | Self::DeletePolicy { .. } => (FeatureLevel::SEVENTEEN, "a policy"),
            Self::ConfigureVhost { .. } => (FeatureLevel::SEVENTEEN, "a setting of a virtual host"),
            Self::DeclareExchange { exchange, .. } if ExchangeKind::NEWER.contains(&exchange.kind) => {
                (FeatureLevel::SEVENTEEN, exchange.kind.name())
            }
            Self::DeclareExchange { exchange: Exchange { kind: ExchangeKind::Sns, .. }, .. }
            | Self::SetArguments { .. } => (FeatureLevel::ELEVEN, "an SNS topic"),
            _ => (FeatureLevel::NINE, "a virtual host, exchange or named queue"),
        }
    }
}

type Decided = Result<Option<Change>, Refusal>;

impl Topology {
    /// Returns the changes that carry out a request.
    ///
    /// # Errors
    /// When the request is invalid, contradicts what exists, or exceeds a limit.
    pub fn decide(&self, request: &Request) -> Result<Vec<Change>, Refusal> {
        let change = match request {
            Request::CreateVhost(name) => self.create_vhost(name)?,
            Request::DeleteVhost(name) if name == DEFAULT_VHOST => {
                return Err(failed("the vhost '/' cannot be deleted; delete its queues and exchanges instead"));
            }
            Request::DeleteVhost(name) => self.has_vhost(name).then(|| Change::VhostDeleted(name.clone())),
            Request::DeclareExchange { vhost, exchange } if exchange.kind == ExchangeKind::Sns => {
                return self.declare_sns_topic(vhost, exchange);
            }
            Request::DeclareExchange { vhost, exchange } => self.declare_exchange(vhost, exchange)?,
            Request::DeleteExchange { vhost, name, if_unused } => self.delete_exchange(vhost, name, *if_unused)?,
            Request::DeclareQueue { queue, .. } => self.declare_queue(queue)?,
            Request::DeleteQueues { ids } => {
                let existing = ids.iter().filter(|id| self.queues.contains_key(id));
                return Ok(existing.copied().map(Change::QueueDeleted).collect());
            }
            Request::SetBinding { vhost, binding, is_bound: true } => self.bind(vhost, binding)?,
            Request::SetBinding { vhost, binding, is_bound: false } => self.unbind(vhost, binding)?,
            Request::SetArguments { exchange, destination, values } => {
                return self.set_arguments(exchange, destination.as_ref(), values);
            }
            Request::SetPolicy { vhost, policy } => self.set_policy(vhost, policy)?,
            Request::DeletePolicy { vhost, is_operator, name } => self
                .policy(vhost, *is_operator, name)
                .map(|_| Change::PolicyDeleted { vhost: vhost.clone(), is_operator: *is_operator, name: name.clone() }),
            Request::ConfigureVhost { name, settings } => self.configure_vhost(name, settings)?,
        };
        Ok(change.into_iter().collect())
    }

    pub(super) fn vhost(&self, name: &str) -> Result<&Vhost, Refusal> {
        self.vhosts.get(name).ok_or_else(|| no_vhost(name))
    }

    pub(super) fn create_vhost(&self, name: &str) -> Decided {
        if self.has_vhost(name) {
            return Ok(None);
        }
        if name.is_empty() {
            return Err(failed("the name of a vhost cannot be empty"));
        }
        limits::check_name("name of the vhost", name)?;
        check_room("vhosts", self.vhosts.size(), limits::VHOSTS_MAX)?;
        self.check_size(&Creator::default())?;
        Ok(Some(Change::VhostCreated(name.to_owned())))
    }

    pub(super) fn declare_exchange(&self, vhost: &str, exchange: &Exchange) -> Decided {
        Exchange::check_not_default(&exchange.name)?;
        if let Some(current) = self.vhost(vhost)?.source(&exchange.name) {
            return current.exchange.check_equivalent(vhost, exchange).map(|()| None);
        }
        check_unreserved("exchange", &exchange.name)?;
        self.check_room_for(Measure::Exchanges, &exchange.creator)?;
        self.check_steps(vhost, &exchange.name, &exchange.creator)?;
        Ok(Some(Change::ExchangeDeclared { vhost: vhost.to_owned(), exchange: exchange.clone() }))
    }

    fn delete_exchange(&self, vhost: &str, name: &str, if_unused: bool) -> Decided {
        Exchange::check_not_default(name)?;
        let exchange = named("exchange", vhost, name);
        if name.starts_with(RESERVED_PREFIX) {
            return Err(Refusal::new(RefusalKind::AccessRefused, format!("deletion of system {exchange} not allowed")));
        }
        match self.vhost(vhost)?.source(name) {
            None => Ok(None),
            Some(source) if if_unused && !source.bindings.is_empty() => Err(failed(format!("{exchange} in use"))),
            Some(_) => Ok(Some(Change::ExchangeDeleted { vhost: vhost.to_owned(), name: name.to_owned() })),
        }
    }

    fn declare_queue(&self, queue: &Arc<Queue>) -> Decided {
        if let Some(current) = self.vhost(&queue.vhost)?.queue(&queue.name) {
            return current.check_equivalent(queue).map(|()| None);
        }
        self.check_queue_limit(queue)?;
        self.check_room_for(Measure::Queues, &queue.creator)?;
        self.check_steps(&queue.vhost, &queue.name, &queue.creator)?;
        Ok(Some(Change::QueueDeclared(Arc::clone(queue))))
    }

    fn bind(&self, vhost: &str, received: &Binding) -> Decided {
        let (contents, binding) = (self.vhost(vhost)?, self.normalized(vhost, received)?);
        let source = contents.source(&binding.source).ok_or_else(|| no_exchange(vhost, &binding.source))?;
        match &binding.destination {
            Destination::Queue(name) if contents.queue(name).is_none() => return Err(no_queue(vhost, name)),
            Destination::Exchange(name) if contents.source(name).is_none() => return Err(no_exchange(vhost, name)),
            _ if contents.has_binding(&binding) => return Ok(None),
            _ => {}
        }
        match source.exchange.kind {
            ExchangeKind::Headers => received.check_match()?,
            ExchangeKind::Sns => source.check_subscription(&binding)?,
            ExchangeKind::ConsistentHash => hashing::weight_of(&binding.key).map(drop)?,
            kind => binding.selector(kind).map(drop)?,
        }
        self.check_room_for(Measure::Bindings, &binding.creator)?;
        Ok(Some(Change::Bound { vhost: vhost.to_owned(), binding }))
    }

    fn unbind(&self, vhost: &str, received: &Binding) -> Decided {
        let (named, contents) = (self.normalized(vhost, received)?, self.vhost(vhost)?);
        let subscription = contents.source(&named.source).and_then(|source| source.subscription(&named.destination));
        let binding = subscription.map_or(named, |binding| Binding::clone(binding));
        Ok(contents.has_binding(&binding).then(|| Change::Unbound { vhost: vhost.to_owned(), binding }))
    }

    fn normalized(&self, vhost: &str, binding: &Binding) -> Result<Binding, Refusal> {
        binding.normalized(self.exchange(vhost, &binding.source).map(|source| source.kind).unwrap_or_default())
    }

    fn check_room_for(&self, kind: Measure, creator: &Creator) -> Result<(), Refusal> {
        self.check_measure(kind, creator)?;
        self.check_size(creator)
    }

    pub(super) fn check_size(&self, creator: &Creator) -> Result<(), Refusal> {
        [Measure::Bytes, Measure::Memory].into_iter().try_for_each(|measure| self.check_measure(measure, creator))
    }

    fn check_measure(&self, measure: Measure, creator: &Creator) -> Result<(), Refusal> {
        measure.check(creator, |user| self.used(measure, user))
    }

    /// Returns whether the memory of the nodes allows a user to add to its definitions.
    pub fn may_grow(&self, user: &str, memory: MemoryState) -> bool {
        Measure::ALL.into_iter().all(|measure| memory.allows(self.used(measure, Some(user)), measure.share().0))
    }

    fn used(&self, measure: Measure, user: Option<&str>) -> usize {
        self.vhosts.iter().map(|(name, it)| it.accounts.of(user).get(measure, name)).sum()
    }
}
