//! The definition of a named queue, and the checks of its declaration.

use std::fmt;

use highwater_types::wire::{self, DecodeError, Raw};
use highwater_types::{NodeId, TopicId, message, oneof};

use super::arguments::{self, Arguments, QueueKind, QueueOptions, TopicOptions};
use super::equivalence::Comparison;
use super::{Creator, RESERVED_PREFIX, check_unreserved, failed, limits, named};
use crate::extensions::QUEUE_TOPIC;
use crate::refusal::{Refusal, RefusalKind};
use crate::table::Table;

/// The id of a queue. A queue that is deleted and declared again gets another id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct QueueId([u8; 16]);

impl QueueId {
    /// Creates the id from its stored form.
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    /// Returns the stored form.
    pub const fn to_bytes(self) -> [u8; 16] {
        self.0
    }

    /// Returns the id of the topic that is created with a durable queue.
    const fn own_topic(self) -> TopicId {
        TopicId::from_bytes(self.0)
    }
}

impl fmt::Display for QueueId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.own_topic().fmt(f)
    }
}

impl wire::Value for QueueId {
    fn encode(&self, out: &mut Vec<u8>) {
        self.own_topic().encode(out);
    }

    fn decode(raw: Raw<'_>) -> Result<Self, DecodeError> {
        TopicId::decode(raw).map(|id| Self(id.to_bytes()))
    }
}

/// The id of a client's connection, which is unique in the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId {
    /// The node that the client is connected to.
    pub node: NodeId,
    /// A random number for each start of that node.
    pub incarnation: u64,
    /// The number of the connection since that start.
    pub number: u64,
}

message! { ConnectionId { node = 1, incarnation = 2, number = 3 } }

/// The place of a queue's messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Home {
    Topic(TopicId),
    /// The memory of one node, until that node stops.
    Memory {
        node: NodeId,
        /// The random number of the node's start.
        incarnation: u64,
    },
}

oneof! { Home { Topic(topic) = 1, Memory { node = 1, incarnation = 2 } = 2 } }

/// A named queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Queue {
    /// Its id. A topic that was created with the queue has the same one.
    pub id: QueueId,
    /// Its virtual host.
    pub vhost: String,
    pub name: String,
    /// Whether it survives its node. An exclusive queue never does.
    pub is_durable: bool,
    /// Whether it is deleted when its last consumer has left.
    pub is_auto_delete: bool,
    /// The connection that an exclusive queue belongs to.
    pub owner: Option<ConnectionId>,
    /// The arguments of its declaration, including unknown ones.
    pub arguments: Table,
    /// The meaning of the arguments, together with the policies that govern the queue.
    pub options: QueueOptions,
    /// The place of its messages.
    pub home: Home,
    /// The user who has declared it.
    pub creator: Creator,
    /// Its queue group, unless that is the usual one; see [`Queue::group`]. Needs feature level 25.
    pub other_group: Option<String>,
}

message! {
    Queue {
        id = 1, vhost = 2, name = 3, is_durable = 4, is_auto_delete = 5, owner = 6, arguments = 7, options = 8, home = 9,
        creator = 10, other_group = 11,
    }
}

impl fmt::Display for Queue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&named("queue", &self.vhost, &self.name))
    }
}

impl Queue {
    /// Returns the topic of a durable queue.
    pub const fn topic(&self) -> Option<TopicId> {
        match self.home {
            Home::Topic(topic) => Some(topic),
            Home::Memory { .. } => None,
        }
    }

    /// Returns whether its topic existed before the queue. Such a topic is not deleted with the queue.
    pub fn is_adopted(&self) -> bool {
        self.topic().is_some_and(|topic| topic != self.id.own_topic())
    }

    /// Returns what the arguments ask of the queue's topic.
    ///
    /// # Errors
    /// When one of these arguments is invalid.
    pub fn topic_options(&self) -> Result<TopicOptions, Refusal> {
        Arguments { table: &self.arguments, of: &self.to_string() }.topic_options(self.options.kind)
    }

    /// Checks that a connection may use the queue.
    ///
    /// # Errors
    /// When the queue is exclusive to another connection.
    pub fn check_owner(&self, connection: Option<ConnectionId>) -> Result<(), Refusal> {
        if self.owner.is_none() || self.owner == connection { Ok(()) } else { Err(self.locked()) }
    }

    fn locked(&self) -> Refusal {
        let text = format!(
            "cannot obtain exclusive access to locked {self}. It could be originally declared on another connection \
             or the exclusive property value does not match that of the original declaration."
        );
        Refusal::new(RefusalKind::Locked, text)
    }

    /// Refuses a second declaration that differs from this one.
    pub(super) fn check_equivalent(&self, received: &Self) -> Result<(), Refusal> {
        if self.owner != received.owner {
            return Err(self.locked());
        }
        let comparison = Comparison(self.to_string());
        comparison.property("durable", received.is_durable, self.is_durable)?;
        comparison.property("auto_delete", received.is_auto_delete, self.is_auto_delete)?;
        comparison.property("x-queue-type", received.options.kind.name(), self.options.kind.name())?;
        // Workers declare an attached queue without knowing its topic.
        if received.arguments.get(QUEUE_TOPIC).is_some() {
            comparison.argument(QUEUE_TOPIC, &received.arguments, &self.arguments)?;
        }
        arguments::known().try_for_each(|name| comparison.argument(name, &received.arguments, &self.arguments))
    }
}

/// The declaration of a queue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeclareQueue {
    /// The name. If it is empty, the server generates one.
    pub name: String,
    /// `true` only asks for an existing queue.
    pub is_passive: bool,
    /// Whether the queue survives its node.
    pub is_durable: bool,
    /// Whether the queue belongs to the declaring connection, and ends with it.
    pub is_exclusive: bool,
    /// Whether the queue is deleted when its last consumer has left.
    pub is_auto_delete: bool,
    pub arguments: Table,
}

impl DeclareQueue {
    /// Returns the queue that a connection declares. A generated name is made of `id`.
    ///
    /// # Errors
    /// When the name, an argument, or a combination of properties is invalid.
    pub fn into_queue(self, vhost: &str, id: QueueId, by: ConnectionId) -> Result<Queue, Refusal> {
        limits::check_name("name of the queue", &self.name)?;
        limits::check_arguments(&self.arguments, limits::ARGUMENTS_BYTES_MAX)?;
        check_unreserved("queue", &self.name)?;
        let name = match self.name.as_str() {
            "" => format!("{RESERVED_PREFIX}gen-{:032x}", u128::from_be_bytes(id.0)),
            name => name.to_owned(),
        };
        let of = named("queue", vhost, &name);
        let options = Arguments { table: &self.arguments, of: &of }.queue_options()?;
        if options.kind != QueueKind::Classic {
            self.check_replicated(options.kind, &of)?;
        }
        let is_durable = self.is_durable && !self.is_exclusive;
        let home = match is_durable {
            true => Home::Topic(id.own_topic()),
            false => Home::Memory { node: by.node, incarnation: by.incarnation },
        };
        let Self { is_auto_delete, is_exclusive, arguments, .. } = self;
        let (vhost, owner) = (vhost.to_owned(), is_exclusive.then_some(by));
        let queue = Queue {
            id,
            vhost,
            name,
            is_durable,
            is_auto_delete,
            owner,
            arguments,
            options,
            home,
            creator: Creator::default(),
            other_group: None,
        };
        queue.attached_as_declared()
    }

    /// Refuses the properties that quorum queues and streams cannot have.
    pub(super) fn check_replicated(&self, kind: QueueKind, of: &str) -> Result<(), Refusal> {
        if self.name.is_empty() {
            return Err(failed(format!("Cannot declare a server-named queue for type rabbit_{}_queue", kind.name())));
        }
        let properties = [
            ("auto-delete", self.is_auto_delete),
            ("exclusive-owner", self.is_exclusive),
            ("non-durable", !self.is_durable),
        ];
        match properties.into_iter().find(|(_, is_set)| *is_set) {
            Some((property, _)) => Err(failed(format!("invalid property '{property}' for {of}"))),
            None => Ok(()),
        }
    }
}
