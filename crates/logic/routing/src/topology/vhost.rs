//! The contents of one virtual host, and what else goes when one of them is deleted.

use std::sync::Arc;

use super::policy::{Compiled, Policies, Policy};
use super::subscription::Subscription;
use super::trie::{self, Bindings, Trie};
use super::usage::{Accounts, Usage};
use super::{Binding, Creator, Destination, Exchange, ExchangeKind, Map, Queue, VhostSettings};
use crate::selector::Selector;
use crate::table::Table;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Vhost {
    sources: Map<String, Source>,
    queues: Map<String, Arc<Queue>>,
    /// The same bindings as in `sources`. No set is empty.
    by_destination: Map<Destination, Bindings>,
    pub(super) accounts: Accounts,
    pub(super) policies: Policies,
    pub(super) settings: VhostSettings,
}

/// An exchange with the bindings of which it is the source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Source {
    pub(super) exchange: Arc<Exchange>,
    pub(super) bindings: Bindings,
    pub(super) trie: Trie,
    /// The same bindings, if the exchange is a topic of SNS.
    pub(super) subscriptions: Map<Destination, Subscription>,
    /// Those of the bindings that have selectors.
    pub(super) selectors: Map<Arc<Binding>, Selector>,
    /// How often the bindings together search the headers of a message.
    pub(super) searches: usize,
    /// The alternate exchange, by an argument or a policy.
    pub(super) alternate: Option<String>,
}

impl Vhost {
    pub(super) fn new() -> Self {
        let mut vhost = Self::default();
        Exchange::built_in().for_each(|exchange| vhost.add_exchange(exchange));
        vhost
    }

    pub(super) fn source(&self, name: &str) -> Option<&Source> {
        self.sources.get(name)
    }

    pub(super) fn sources(&self) -> impl Iterator<Item = &Source> {
        self.sources.values()
    }

    pub(super) fn queue(&self, name: &str) -> Option<&Arc<Queue>> {
        self.queues.get(name)
    }

    pub(super) fn queues(&self) -> impl Iterator<Item = &Arc<Queue>> {
        self.queues.values()
    }

    pub(super) fn queue_count(&self) -> usize {
        self.queues.size()
    }

    /// Returns the names that policies are compared with, and who has declared each.
    pub(super) fn names(&self) -> impl Iterator<Item = (&str, &Creator)> {
        let exchanges = self.sources().map(|it| (it.exchange.name.as_str(), &it.exchange.creator));
        exchanges.chain(self.queues().map(|it| (it.name.as_str(), &it.creator)))
    }

    /// Sets or removes a policy. Returns the old and the new one, which tell what may have changed.
    pub(super) fn replace_policy(
        &mut self,
        is_operator: bool,
        name: &str,
        policy: Option<&Policy>,
    ) -> Vec<Arc<Compiled>> {
        let [old, new] = self.policies.replace(is_operator, name, policy);
        let mut accounts = std::mem::take(&mut self.accounts);
        for (name, creator) in self.names() {
            if let Some(old) = &old {
                accounts.remove(creator, Usage::of_steps(old.steps_for(name)));
            }
            if let Some(new) = &new {
                accounts.add(creator, Usage::of_steps(new.steps_for(name)));
            }
        }
        self.accounts = accounts;
        old.into_iter().chain(new).collect()
    }

    pub(super) fn has_binding(&self, binding: &Binding) -> bool {
        self.source(&binding.source).is_some_and(|source| source.bindings.contains(binding))
    }

    pub(super) fn is_bound(&self, destination: &Destination) -> bool {
        self.by_destination.contains_key(destination)
    }

    pub(super) fn bindings_to(&self, destination: &Destination) -> Option<&Bindings> {
        self.by_destination.get(destination)
    }

    pub(super) fn add_exchange(&mut self, exchange: Exchange) {
        if !self.sources.contains_key(&exchange.name) {
            self.accounts.add(&exchange.creator, Usage::of_exchange(&exchange));
            self.accounts.add(&exchange.creator, self.policies.usage_of(&exchange.name));
            let (name, alternate) = (exchange.name.clone(), self.policies.alternate_of(&exchange));
            self.sources.insert_mut(name, Source { exchange: Arc::new(exchange), alternate, ..Source::default() });
        }
    }

    pub(super) fn renew_alternate(&mut self, name: &str) {
        if let Some(source) = self.sources.get_mut(name) {
            source.alternate = self.policies.alternate_of(&source.exchange);
        }
    }

    pub(super) fn alter_exchange(&mut self, name: &str, arguments: &Table) {
        if let Some(Source { exchange, .. }) = self.sources.get_mut(name) {
            self.accounts.remove(&exchange.creator, Usage::of_exchange(exchange));
            Arc::make_mut(exchange).arguments.clone_from(arguments);
            self.accounts.add(&exchange.creator, Usage::of_exchange(exchange));
        }
    }

    /// Adds a queue, or replaces it.
    pub(super) fn put_queue(&mut self, queue: &Arc<Queue>) {
        if let Some(old) = self.queues.get(&queue.name) {
            self.accounts.remove(&old.creator, Usage::of_queue(old));
        } else {
            self.accounts.add(&queue.creator, self.policies.usage_of(&queue.name));
        }
        self.accounts.add(&queue.creator, Usage::of_queue(queue));
        self.queues.insert_mut(queue.name.clone(), Arc::clone(queue));
    }

    pub(super) fn bind(&mut self, binding: &Binding) {
        if !self.has_binding(binding) {
            let binding = Arc::new(binding.clone());
            if let Some(usage) = self.change_sets(&binding, &|set| set.insert_mut(Arc::clone(&binding))) {
                self.accounts.add(&binding.creator, usage);
            }
        }
    }

    pub(super) fn unbind(&mut self, binding: &Binding) {
        if let Some(unused) = self.take_binding(binding) {
            self.remove(unused);
        }
    }

    /// Removes a queue, an exchange or a topic with its bindings, and the auto-delete exchanges that this leaves unused.
    pub(super) fn remove(&mut self, destination: Destination) {
        // A chain of auto-delete exchanges can be too long for recursion.
        let mut gone = vec![destination];
        while let Some(destination) = gone.pop() {
            let incoming = self.by_destination.get(&destination).cloned().unwrap_or_default();
            gone.extend(incoming.iter().filter_map(|binding| self.take_binding(binding)));
            match &destination {
                Destination::Queue(name) => {
                    if let Some(queue) = self.queues.get(name) {
                        self.accounts.remove(&queue.creator, Usage::of_queue(queue));
                        self.accounts.remove(&queue.creator, self.policies.usage_of(name));
                    }
                    self.queues.remove_mut(name);
                }
                Destination::Exchange(name) => self.take_exchange(name),
                Destination::Topic(_) => {}
            }
        }
    }

    fn take_exchange(&mut self, name: &str) {
        let Some(Source { exchange, bindings, .. }) = self.source(name).cloned() else { return };
        for binding in &bindings {
            self.take_binding(binding);
        }
        self.accounts.remove(&exchange.creator, Usage::of_exchange(&exchange));
        self.accounts.remove(&exchange.creator, self.policies.usage_of(name));
        self.sources.remove_mut(name);
    }

    /// Removes a binding. Returns its source if that has to be deleted now.
    fn take_binding(&mut self, binding: &Binding) -> Option<Destination> {
        // Only the stored binding knows its creator.
        let binding = Arc::clone(self.source(&binding.source)?.bindings.get(binding)?);
        let usage = self.change_sets(&binding, &|set| _ = set.remove_mut(&binding))?;
        self.accounts.remove(&binding.creator, usage);
        let Source { exchange, bindings, .. } = self.source(&binding.source)?;
        (exchange.is_auto_delete && bindings.is_empty()).then(|| Destination::Exchange(exchange.name.clone()))
    }

    /// Changes each set that a binding belongs in, if its source exists. Returns what the binding uses.
    fn change_sets(&mut self, binding: &Binding, change: &dyn Fn(&mut Bindings)) -> Option<Usage> {
        let source = self.sources.get_mut(&binding.source)?;
        let path = trie::path(source.exchange.kind, &binding.key);
        source.searches -= source.searches_of(binding);
        change(&mut source.bindings);
        source.trie.change(&path, change);
        if source.exchange.kind == ExchangeKind::Sns {
            match source.bindings.get(binding).cloned().map(Subscription::new) {
                Some(added) => source.subscriptions.insert_mut(binding.destination.clone(), added),
                None => _ = source.subscriptions.remove_mut(&binding.destination),
            }
        }
        let stored = source.bindings.get(binding).cloned();
        match stored.and_then(|added| Some((added, binding.selector(source.exchange.kind).ok()??))) {
            Some((added, selector)) => source.selectors.insert_mut(added, selector),
            None => _ = source.selectors.remove_mut(binding),
        }
        source.searches += source.searches_of(binding);
        let mut incoming = self.by_destination.get(&binding.destination).cloned().unwrap_or_default();
        change(&mut incoming);
        if incoming.is_empty() {
            self.by_destination.remove_mut(&binding.destination);
        } else {
            self.by_destination.insert_mut(binding.destination.clone(), incoming);
        }
        Some(Usage::of_binding(binding, path.len()))
    }
}
