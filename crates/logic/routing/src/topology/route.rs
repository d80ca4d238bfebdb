//! Routing: the queues and topics that get a message.
//!
//! Invariant: a message passes each exchange at most once and reaches each target once, whatever cycles the bindings have.

use std::collections::BTreeSet;
use std::sync::Arc;

use highwater_types::TopicName;

use super::effort::{Effort, LOOKUP_STEPS};
use super::equivalence::type_name;
use super::limits::{self, EXTRA_KEYS_MAX};
use super::trie::Trie;
use super::vhost::{Source, Vhost};
use super::{Binding, Destination, ExchangeKind, Queue, Topology, failed, hashing, no_exchange};
use crate::filter::Content;
use crate::message::Properties;
use crate::refusal::Refusal;
use crate::selector::Subject;
use crate::table::{Table, Value};

/// Something that gets a copy of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    Queue(Arc<Queue>),
    /// A topic that is bound to an exchange.
    Topic(TopicName),
}

impl Target {
    fn order(&self) -> (bool, &str) {
        match self {
            Self::Queue(queue) => (false, &queue.name),
            Self::Topic(name) => (true, name.as_str()),
        }
    }
}

/// What routing knows of a message.
#[derive(Clone, Copy)]
pub struct Envelope<'a> {
    pub vhost: &'a str,
    pub exchange: &'a str,
    pub key: &'a str,
    pub headers: Option<&'a Table>,
    /// What selectors read, and an exchange with `hash-property`.
    pub properties: Option<&'a Properties>,
}

/// The result of routing a message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Routed {
    /// The queues and then the topics, each once and sorted by name.
    pub targets: Vec<Target>,
    /// Whether the message has passed an exchange of the type `x-delayed-message`.
    pub is_delayed: bool,
    /// If it has, the targets that it also reaches without passing one.
    pub undelayed: Vec<Target>,
}

/// Returns the routing key of a message, and the further ones in its headers `CC` and `BCC`.
///
/// # Errors
/// When one of these headers is not a list, or exceeds a limit.
pub fn routing_keys<'a>(
    key: &'a str,
    headers: Option<&'a Table>,
) -> Result<impl Iterator<Item = &'a str> + Clone, Refusal> {
    let listed = |name: &str| match headers.and_then(|headers| headers.get(name)) {
        None => Ok(&[][..]),
        Some(Value::Array(keys)) if keys.len() <= EXTRA_KEYS_MAX => Ok(&keys[..]),
        Some(Value::Array(_)) => Err(failed(format!("invalid message: {name} has more than {EXTRA_KEYS_MAX} keys"))),
        Some(other) => {
            Err(failed(format!("invalid message: {{unacceptable_type_in_header,\"{name}\",{}}}", type_name(other))))
        }
    };
    let keys = std::iter::once(key).chain(listed("CC")?.iter().chain(listed("BCC")?).filter_map(Value::as_str));
    keys.clone().try_for_each(|key| limits::check_name("routing key", key))?;
    Ok(keys)
}

impl Topology {
    /// Returns where a message goes that is published to an exchange.
    ///
    /// # Errors
    /// When the exchange does not exist, or as [`routing_keys`].
    pub fn route(&self, vhost: &str, exchange: &str, key: &str, headers: Option<&Table>) -> Result<Routed, Refusal> {
        let envelope = Envelope { vhost, exchange, key, headers, properties: None };
        self.route_by(&envelope, &mut Effort::unlimited()).map(Option::unwrap_or_default)
    }

    /// Does the same for a message whose body may count too. Returns `None` if that takes too much effort.
    pub fn route_by(&self, envelope: &Envelope<'_>, effort: &mut Effort) -> Result<Option<Routed>, Refusal> {
        let Envelope { vhost, exchange, key, headers, .. } = *envelope;
        let contents = self.vhost(vhost)?;
        let first = contents.source(exchange).ok_or_else(|| no_exchange(vhost, exchange))?;
        let keys = routing_keys(key, headers)?;
        let mut walk = Walk {
            vhost: contents,
            first: exchange,
            seen: BTreeSet::new(),
            waiting: Vec::new(),
            delayed: Vec::new(),
            routed: Routed::default(),
        };
        let mut next = Some(first);
        while let Some(source) = next {
            if walk.pass(source, keys.clone(), envelope, effort).is_none() {
                return Ok(None);
            }
            next = walk.waiting.pop().or_else(|| walk.delayed.pop());
        }
        let mut routed = walk.routed;
        routed.targets.sort_unstable_by(|one, other| one.order().cmp(&other.order()));
        routed.targets.dedup_by(|one, other| one.order() == other.order());
        Ok(Some(routed))
    }
}

/// Returns the nodes of a direct or topic exchange that any of the keys leads to, each once.
fn nodes_for<'a>(
    source: &'a Source,
    keys: impl Iterator<Item = &'a str>,
    effort: &mut Effort,
) -> Option<Vec<&'a Trie>> {
    let mut nodes = Vec::new();
    let mut distinct = 1;
    for key in keys {
        effort.spend(LOOKUP_STEPS + key.len())?;
        if source.exchange.kind == ExchangeKind::Direct {
            nodes.extend(source.trie.exact(key));
        } else {
            nodes.extend(source.trie.matching(key, effort)?);
        }
        // Each of many keys may lead to the same many nodes.
        if nodes.len() > 2 * distinct {
            Trie::dedup(&mut nodes);
            distinct = nodes.len();
        }
    }
    Trie::dedup(&mut nodes);
    Some(nodes)
}

/// The way of one message through the exchanges.
struct Walk<'a> {
    vhost: &'a Vhost,
    /// Not in `seen`, so that a message which passes one exchange allocates no set.
    first: &'a str,
    seen: BTreeSet<&'a str>,
    waiting: Vec<&'a Source>,
    /// Delayed exchanges are passed last, so that the targets before the first of them are those without a delay.
    delayed: Vec<&'a Source>,
    routed: Routed,
}

impl<'a> Walk<'a> {
    fn pass(
        &mut self,
        source: &'a Source,
        keys: impl Iterator<Item = &'a str>,
        envelope: &Envelope<'_>,
        effort: &mut Effort,
    ) -> Option<()> {
        let Envelope { headers, .. } = *envelope;
        let Source { exchange, trie, .. } = source;
        if exchange.name.is_empty() {
            keys.for_each(|name| self.reach_queue(name));
            return Some(());
        }
        effort.spend(source.steps(headers))?;
        if exchange.is_delayed && !self.routed.is_delayed {
            (self.routed.is_delayed, self.routed.undelayed) = (true, self.routed.targets.clone());
        }
        match exchange.kind {
            ExchangeKind::Direct | ExchangeKind::Topic => {
                let nodes = nodes_for(source, keys, effort)?;
                effort.spend(nodes.iter().map(|node| node.bindings().size() * LOOKUP_STEPS).sum())?;
                let bindings = || nodes.iter().flat_map(|node| node.bindings());
                if source.selectors.is_empty() {
                    self.follow(source, bindings());
                    return Some(());
                }
                let header_bytes = headers.map_or(0, Table::size);
                let selectors = bindings().filter_map(|binding| source.selectors.get(binding));
                effort.spend(selectors.map(|selector| selector.steps(header_bytes)).sum())?;
                let subject = Subject::new(headers, envelope.properties);
                let selects = |it: &&Arc<Binding>| source.selectors.get(*it).is_none_or(|it| it.matches(&subject));
                self.follow(source, bindings().filter(selects));
            }
            ExchangeKind::Fanout | ExchangeKind::Headers => {
                effort.spend(trie.bindings().size() * LOOKUP_STEPS)?;
                let bindings = trie.bindings().iter();
                self.follow(source, bindings.filter(|it| exchange.kind == ExchangeKind::Fanout || it.matches(headers)));
            }
            ExchangeKind::ConsistentHash | ExchangeKind::ModulusHash => {
                self.follow(source, hashing::chosen(source, envelope).into_iter());
            }
            ExchangeKind::JmsTopic => {
                let subject = Subject::new(headers, None);
                let selected = source.selectors.iter().filter(|(_, selector)| selector.matches(&subject));
                self.follow(source, selected.map(|(binding, _)| binding));
            }
            ExchangeKind::Sns => {
                let selected = source.selected(&Content::of_headers(headers));
                selected.into_iter().for_each(|binding| self.reach(&binding.destination));
            }
        }
        Some(())
    }

    /// Follows the bindings that an exchange has selected; without any, the way to its alternate exchange.
    fn follow(&mut self, source: &'a Source, selected: impl Iterator<Item = &'a Arc<Binding>>) {
        let mut alternate = source.alternate.as_deref();
        for binding in selected {
            alternate = None;
            self.reach(&binding.destination);
        }
        if let Some(name) = alternate {
            self.reach_exchange(name);
        }
    }

    fn reach(&mut self, destination: &'a Destination) {
        match destination {
            Destination::Queue(name) => self.reach_queue(name),
            Destination::Exchange(name) => self.reach_exchange(name),
            Destination::Topic(name) => self.routed.targets.extend(TopicName::new(name).map(Target::Topic)),
        }
    }

    fn reach_queue(&mut self, name: &str) {
        self.routed.targets.extend(self.vhost.queue(name).cloned().map(Target::Queue));
    }

    fn reach_exchange(&mut self, name: &'a str) {
        if name != self.first
            && self.seen.insert(name)
            && let Some(source) = self.vhost.source(name)
        {
            let later = if source.exchange.is_delayed { &mut self.delayed } else { &mut self.waiting };
            later.push(source);
        }
    }
}
