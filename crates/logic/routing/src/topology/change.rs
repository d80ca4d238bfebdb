//! The changes of a topology, which are also its stored form.
//!
//! Invariant: applying a change twice in a row has the same effect as applying it once.

use std::fmt;
use std::sync::Arc;

use highwater_types::{TopicId, TopicName, oneof};

use super::vhost::Vhost;
use super::{Binding, DEFAULT_VHOST, Destination, Exchange, Home, Policy, Queue, QueueId, Topology, VhostSettings};
use crate::table::Table;

/// A decided change. A deletion includes the bindings of what is deleted, and the auto-delete exchanges that lose their last
/// binding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// The virtual host with this name exists.
    VhostCreated(String),
    /// The virtual host with this name is deleted with everything in it.
    VhostDeleted(String),
    /// An exchange exists.
    ExchangeDeclared {
        /// Its virtual host.
        vhost: String,
        exchange: Exchange,
    },
    /// An exchange has other arguments, and keeps its bindings.
    ExchangeAltered {
        /// Its virtual host.
        vhost: String,
        name: String,
        /// All of its arguments.
        arguments: Table,
    },
    ExchangeDeleted {
        /// Its virtual host.
        vhost: String,
        name: String,
    },
    /// A queue exists.
    QueueDeclared(Arc<Queue>),
    QueueDeleted(QueueId),
    /// A binding exists.
    Bound {
        /// Its virtual host.
        vhost: String,
        binding: Binding,
    },
    /// A binding is deleted.
    Unbound {
        /// Its virtual host.
        vhost: String,
        binding: Binding,
    },
    /// A policy exists with this definition. Needs feature level 17, as do the following.
    PolicySet {
        vhost: String,
        policy: Policy,
    },
    PolicyDeleted {
        vhost: String,
        is_operator: bool,
        name: String,
    },
    VhostConfigured {
        name: String,
        settings: VhostSettings,
    },
}

oneof! {
    Change {
        VhostCreated(name) = 1,
        VhostDeleted(name) = 2,
        ExchangeDeclared { vhost = 1, exchange = 2 } = 3,
        ExchangeDeleted { vhost = 1, name = 2 } = 4,
        QueueDeclared(queue) = 5,
        QueueDeleted(id) = 6,
        Bound { vhost = 1, binding = 2 } = 7,
        Unbound { vhost = 1, binding = 2 } = 8,
        ExchangeAltered { vhost = 1, name = 2, arguments = 3 } = 9,
        PolicySet { vhost = 1, policy = 2 } = 10,
        PolicyDeleted { vhost = 1, is_operator = 2, name = 3 } = 11,
        VhostConfigured { name = 1, settings = 2 } = 12,
    }
}

impl Change {
    /// Returns whether it comes from a request that [is slow](super::Request::is_slow).
    pub const fn is_slow(&self) -> bool {
        matches!(self, Self::PolicySet { .. } | Self::PolicyDeleted { .. })
    }

    /// Returns whether programs make such changes as they run. The others come from operators.
    pub const fn is_frequent(&self) -> bool {
        !matches!(
            self,
            Self::VhostCreated(_)
                | Self::VhostDeleted(_)
                | Self::VhostConfigured { .. }
                | Self::PolicySet { .. }
                | Self::PolicyDeleted { .. }
        )
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::VhostCreated(name) => write!(f, "vhost-created name={name:?}"),
            Self::VhostDeleted(name) => write!(f, "vhost-deleted name={name:?}"),
            Self::ExchangeDeclared { vhost, exchange } => {
                write!(f, "exchange-declared vhost={vhost:?} name={:?} type={}", exchange.name, exchange.type_name())
            }
            Self::ExchangeAltered { vhost, name, .. } => write!(f, "exchange-altered vhost={vhost:?} name={name:?}"),
            Self::ExchangeDeleted { vhost, name } => write!(f, "exchange-deleted vhost={vhost:?} name={name:?}"),
            Self::QueueDeclared(queue) => {
                write!(f, "queue-declared queue={} vhost={:?} name={:?}", queue.id, queue.vhost, queue.name)?;
                match queue.home {
                    Home::Topic(topic) => match &queue.other_group {
                        Some(group) => write!(f, " topic={topic} group={group:?}"),
                        None => write!(f, " topic={topic}"),
                    },
                    Home::Memory { node, .. } => write!(f, " node={node}"),
                }
            }
            Self::QueueDeleted(id) => write!(f, "queue-deleted queue={id}"),
            Self::Bound { vhost, binding } => write!(f, "bound vhost={vhost:?} {binding}"),
            Self::Unbound { vhost, binding } => write!(f, "unbound vhost={vhost:?} {binding}"),
            Self::PolicySet { vhost, policy: Policy { name, is_operator, pattern, definition, .. } } => write!(
                f,
                "policy-set vhost={vhost:?} name={name:?} is_operator={is_operator} pattern={pattern:?} {definition}"
            ),
            Self::PolicyDeleted { vhost, is_operator, name } => {
                write!(f, "policy-deleted vhost={vhost:?} name={name:?} is_operator={is_operator}")
            }
            Self::VhostConfigured { name, settings } => {
                write!(f, "vhost-configured name={name:?} default_queue_type={}", settings.default_kind.name())?;
                settings.limits.iter().try_for_each(|(limit, value)| write!(f, " {}={value}", limit.name()))
            }
        }
    }
}

impl Topology {
    /// Applies a change. One about a virtual host that is gone changes nothing.
    pub fn apply(&mut self, change: &Change) {
        match change {
            Change::VhostCreated(name) if self.has_vhost(name) => {}
            Change::VhostCreated(name) => self.vhosts.insert_mut(name.clone(), Vhost::new()),
            Change::VhostDeleted(name) => {
                let before = self.clone();
                self.vhosts.remove_mut(name);
                before.queues_in(name).for_each(|queue| self.remove_queue(queue.id));
            }
            Change::ExchangeDeclared { vhost, exchange } => self.within(vhost, |it| it.add_exchange(exchange.clone())),
            Change::ExchangeAltered { vhost, name, arguments } => {
                self.within(vhost, |it| it.alter_exchange(name, arguments));
            }
            Change::ExchangeDeleted { vhost, name } => {
                self.within(vhost, |it| it.remove(Destination::Exchange(name.clone())));
            }
            Change::QueueDeclared(queue) => self.add_queue(queue),
            Change::QueueDeleted(id) => self.remove_queue(*id),
            Change::Bound { vhost, binding } => self.within(vhost, |it| it.bind(binding)),
            Change::Unbound { vhost, binding } => self.within(vhost, |it| it.unbind(binding)),
            Change::PolicySet { vhost, policy } => {
                self.replace_policy(vhost, policy.is_operator, &policy.name, Some(policy))
            }
            Change::PolicyDeleted { vhost, is_operator, name } => self.replace_policy(vhost, *is_operator, name, None),
            Change::VhostConfigured { name, settings } => self.within(name, |it| it.settings.clone_from(settings)),
        }
    }

    /// Removes the queues of a deleted topic, and the bindings to that topic.
    pub fn remove_topic(&mut self, id: TopicId, name: &TopicName) {
        let queues: Vec<QueueId> = self.queues_on(id).map(|queue| queue.id).collect();
        for queue in queues {
            self.remove_queue(queue);
        }
        let topic = Destination::Topic(name.to_string());
        for (vhost, _) in self.vhosts.clone().iter().filter(|(_, vhost)| vhost.is_bound(&topic)) {
            self.within(vhost, |it| it.remove(topic.clone()));
        }
    }

    /// Returns the changes that lead from the default topology to this one. Equal topologies return equal lists.
    pub fn to_changes(&self) -> Vec<Change> {
        let mut changes = Vec::new();
        for name in self.vhosts() {
            let vhost = || name.to_owned();
            changes.extend((name != DEFAULT_VHOST).then(|| Change::VhostCreated(vhost())));
            let settings = Some(self.vhost_settings(name)).filter(|it| *it != VhostSettings::default());
            changes.extend(settings.map(|settings| Change::VhostConfigured { name: vhost(), settings }));
            changes
                .extend(self.policies(name).map(|it| Change::PolicySet { vhost: vhost(), policy: Policy::clone(it) }));
            let declared = self.exchanges(name).filter(|exchange| !exchange.is_built_in()).cloned();
            changes.extend(declared.map(|exchange| Change::ExchangeDeclared { vhost: vhost(), exchange }));
            changes.extend(self.queues_in(name).cloned().map(Change::QueueDeclared));
            changes.extend(self.bindings(name).cloned().map(|binding| Change::Bound { vhost: vhost(), binding }));
        }
        changes
    }

    fn within(&mut self, vhost: &str, change: impl FnOnce(&mut Vhost)) {
        if let Some(vhost) = self.vhosts.get_mut(vhost) {
            change(vhost);
        }
    }

    fn add_queue(&mut self, queue: &Arc<Queue>) {
        if !self.has_vhost(&queue.vhost) || self.queue(&queue.vhost, &queue.name).is_some() {
            return;
        }
        // Without policies, a queue has the options that its record says, whichever release wrote that.
        let has_policies = self.policies(&queue.vhost).next().is_some();
        self.store_queue(&if has_policies { self.governed(queue) } else { Arc::clone(queue) });
    }

    /// Sets or removes a policy, and renews what it has governed or governs now.
    fn replace_policy(&mut self, vhost: &str, is_operator: bool, name: &str, policy: Option<&Policy>) {
        let Some(contents) = self.vhosts.get_mut(vhost) else { return };
        let changed = contents.replace_policy(is_operator, name, policy);
        let is_affected = |name: &str, kind| changed.iter().any(|policy| policy.matches(name, kind));
        let before = contents.clone();
        let exchanges = before.sources().map(|source| &source.exchange.name);
        exchanges.filter(|name| is_affected(name, None)).for_each(|name| contents.renew_alternate(name));
        for queue in before.queues().filter(|queue| is_affected(&queue.name, Some(queue.options.kind))) {
            let governed = self.governed(queue);
            if !Arc::ptr_eq(&governed, queue) {
                self.store_queue(&governed);
            }
        }
    }

    /// Adds a queue, or replaces the one with its id.
    fn store_queue(&mut self, queue: &Arc<Queue>) {
        self.within(&queue.vhost, |it| it.put_queue(queue));
        self.queues.insert_mut(queue.id, Arc::clone(queue));
        match queue.home {
            Home::Topic(topic) => {
                let mut groups = self.by_topic.get(&topic).cloned().unwrap_or_default();
                groups.insert_mut(queue.group().to_owned(), Arc::clone(queue));
                self.by_topic.insert_mut(topic, groups);
            }
            Home::Memory { node, .. } => self.in_memory.insert_mut((node, queue.owner, queue.id), Arc::clone(queue)),
        }
    }

    fn remove_queue(&mut self, id: QueueId) {
        let Some(queue) = self.queue_by_id(id).cloned() else { return };
        self.within(&queue.vhost, |it| it.remove(Destination::Queue(queue.name.clone())));
        self.queues.remove_mut(&id);
        match queue.home {
            Home::Topic(topic) => {
                let Some(groups) = self.by_topic.get_mut(&topic) else { return };
                groups.remove_mut(queue.group());
                if groups.is_empty() {
                    self.by_topic.remove_mut(&topic);
                }
            }
            Home::Memory { node, .. } => {
                self.in_memory.remove_mut(&(node, queue.owner, id));
            }
        }
    }
}
