//! What the calls about AMQP's exchanges, queues and connections take and return.

use highwater_types::{NodeId, Timestamp};

use crate::wire::wire_structs;

/// A virtual host, with the numbers of what the client may see in it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct VirtualHost {
    /// The name.
    pub name: String,
    /// The number of exchanges.
    pub exchanges: u64,
    /// The number of queues.
    pub queues: u64,
    /// The number of bindings.
    pub bindings: u64,
}

/// Settings for all queues or exchanges of a virtual host whose names match a pattern.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Policy {
    /// The virtual host.
    pub vhost: String,
    /// The name.
    pub name: String,
    /// True for an operator policy, which sets limits in addition to the ordinary policy of a queue.
    pub operator: bool,
    /// A regular expression, which may match any part of a name.
    pub pattern: String,
    /// `all` (or empty), `exchanges`, `queues`, `classic_queues`, `quorum_queues` or `streams`.
    pub apply_to: String,
    /// Of the policies that match, only the one with the highest priority applies.
    pub priority: i64,
    /// The settings, as a JSON object.
    pub definition: String,
}

/// An exchange, which routes messages by its bindings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exchange {
    /// The virtual host.
    pub vhost: String,
    /// The name; empty for the default exchange.
    pub name: String,
    /// `direct`, `fanout`, `topic`, `headers`, or a further type such as `x-consistent-hash`.
    pub kind: String,
    /// True if it is declared as durable.
    pub durable: bool,
    /// True if it is deleted with its last binding.
    pub auto_delete: bool,
    /// True if only other exchanges can send to it.
    pub internal: bool,
    /// The arguments, as a JSON object.
    pub arguments: String,
}

/// A rule by which an exchange passes messages on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Binding {
    /// The virtual host.
    pub vhost: String,
    /// The exchange from which messages come.
    pub source: String,
    /// `queue`, `exchange` or `topic`.
    pub destination_kind: String,
    /// The name of the destination.
    pub destination: String,
    /// The routing key, or its pattern.
    pub routing_key: String,
    /// The arguments, as a JSON object.
    pub arguments: String,
}

/// The places that would get a copy of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Route {
    /// The queues, without their counts.
    pub queues: Vec<NamedQueue>,
    /// The topics that are bound directly.
    pub topics: Vec<String>,
}

/// A queue of AMQP.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NamedQueue {
    /// The virtual host.
    pub vhost: String,
    /// The name.
    pub name: String,
    /// `classic`, `quorum` or `stream`.
    pub kind: String,
    /// True if it is declared as durable.
    pub durable: bool,
    /// True if it is deleted when its last consumer leaves.
    pub auto_delete: bool,
    /// True if it belongs to one connection.
    pub exclusive: bool,
    /// The arguments, as a JSON object.
    pub arguments: String,
    /// The topic that stores its messages, unless they are in memory.
    pub topic: Option<String>,
    /// The node that has its messages in memory, unless a topic stores them.
    pub node: Option<NodeId>,
    /// `None` if the node that serves it did not answer.
    pub counts: Option<NamedQueueCounts>,
    /// The name of the policy that governs it.
    pub policy: Option<String>,
    /// The name of the operator policy that does.
    pub operator_policy: Option<String>,
}

/// The messages and consumers of a [`NamedQueue`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NamedQueueCounts {
    /// The messages that wait for a consumer.
    pub ready: u64,
    /// The messages that consumers have.
    pub unacked: u64,
    /// The number of consumers.
    pub consumers: u32,
}

/// The AMQP connections of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AmqpConnections {
    /// The connections, by node.
    pub connections: Vec<AmqpConnection>,
    /// The nodes that did not answer, and whose connections are missing.
    pub silent_nodes: Vec<NodeId>,
}

/// The connection of an AMQP client.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AmqpConnection {
    /// The node that serves it.
    pub node: NodeId,
    /// The virtual host.
    pub vhost: String,
    /// The user; `None` in a cluster without logins.
    pub user: Option<String>,
    /// The address of the client, `HOST:PORT`.
    pub address: String,
    /// The name that the client has given it.
    pub name: Option<String>,
    /// The client's library.
    pub product: Option<String>,
    /// True if it uses TLS.
    pub encrypted: bool,
    /// The time at which it was opened.
    pub connected_at: Timestamp,
    /// The number of open channels.
    pub channels: u64,
    /// The consumers on these channels.
    pub consumers: Vec<AmqpConsumer>,
    /// Why its publishers are held back, if they are.
    pub blocked_by: Option<String>,
}

/// A consumer on an [`AmqpConnection`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AmqpConsumer {
    /// The number of its channel.
    pub channel: u32,
    /// Its name on that channel.
    pub tag: String,
    /// The name of its queue.
    pub queue: String,
    /// The most messages that it may have unacknowledged; 0 for no limit.
    pub prefetch: u32,
    /// True if it acknowledges its messages.
    pub needs_ack: bool,
    /// True if the queue takes no other consumer.
    pub exclusive: bool,
    /// The messages that it has not acknowledged; `None` if its node is too old to count them.
    pub unacked: Option<u64>,
}

/// The result of an import of definitions.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ImportedDefinitions {
    /// The number of new virtual hosts.
    pub virtual_hosts: u64,
    /// The number of new exchanges.
    pub exchanges: u64,
    /// The number of new queues.
    pub queues: u64,
    /// The number of new bindings.
    pub bindings: u64,
    /// The number of definitions that existed already.
    pub existing: u64,
    /// The number of policies that were created or replaced.
    pub policies: u64,
    /// The number of new users.
    pub users: u64,
    /// The number of permissions and topic permissions that were created or replaced.
    pub permissions: u64,
    /// The number of limits that were changed.
    pub limits: u64,
    /// What cannot be carried over.
    pub skipped: Vec<SkippedDefinition>,
}

/// A part of a file of definitions that was not imported.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SkippedDefinition {
    /// Its kind and its name.
    pub what: String,
    /// What to do instead.
    pub advice: String,
}

wire_structs! {
    VirtualHost => VirtualHost { name, exchanges, queues, bindings }
    Policy => Policy { vhost, name, operator, pattern, apply_to, priority, definition }
    Exchange => Exchange { vhost, name, kind, durable, auto_delete, internal, arguments }
    Binding => Binding { vhost, source, destination_kind, destination, routing_key, arguments }
    LookupRouteResponse => Route { queues, topics }
    NamedQueue => NamedQueue {
        vhost, name, kind, durable, auto_delete, exclusive, arguments, topic, node, counts, policy, operator_policy
    }
    NamedQueueCounts => NamedQueueCounts { ready, unacked, consumers }
    ListConnectionsResponse => AmqpConnections { connections, silent_nodes }
    AmqpConnection => AmqpConnection {
        node, vhost, user, address, name, product, encrypted, connected_at = connected_at_ms, channels, consumers,
        blocked_by
    }
    AmqpConsumer => AmqpConsumer { channel, tag, queue, prefetch, needs_ack, exclusive, unacked }
    ImportDefinitionsResponse => ImportedDefinitions {
        virtual_hosts, exchanges, queues, bindings, existing, policies, users, permissions, limits, skipped
    }
    SkippedDefinition => SkippedDefinition { what, advice }
}
