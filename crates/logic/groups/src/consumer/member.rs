//! A member as the records describe it: the values of its last join, and its assignment.
//!
//! Never: holds deadlines or waiting requests. These are volatile and belong to `sessions`.

mod incremental;

use bytes::Bytes;
use highwater_types::wire::{DecodeError, Fields, Raw, Value, malformed, put, put_bytes};
use highwater_types::{TopicId, TopicPartition, message};

use super::columns::{by_topic, topic_ids};
use super::ids::{ClientHost, ClientId, GenerationId, InstanceId, MemberId, ProtocolName};

pub use incremental::{Interest, Progress};

/// An assignment protocol that a member offers, with the member's metadata for the assignor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Protocol {
    /// The name, for which members vote.
    pub name: ProtocolName,
    /// The metadata, opaque to the server.
    pub metadata: Bytes,
}

message! { Protocol { name = 1, metadata = 2 } }

/// The client behind a member, for display.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Client {
    /// The name that it gives itself.
    pub id: ClientId,
    /// The host from which it last sent a request.
    pub host: ClientHost,
}

message! { Client { id = 3, host = 4 } }

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Assignment {
    /// An assignment by the leader of the consumer group; opaque to the server.
    Opaque(Bytes),
    /// An assignment by the server: sorted and without duplicates.
    Partitions(Vec<TopicPartition>),
}

impl Value for Assignment {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Opaque(bytes) => put(10, bytes, out),
            Self::Partitions(partitions) => put_bytes(11, out, |out| by_topic::write(partitions, 1, out)),
        }
    }

    fn decode(raw: Raw<'_>) -> Result<Self, DecodeError> {
        match Fields::of(raw)?.last_of(&[10, 11]) {
            Some((10, bytes)) => Value::decode(bytes).map(Self::Opaque),
            Some((_, partitions)) => by_topic::read(&Fields::of(partitions)?, 1).map(Self::Partitions),
            None => Err(malformed("a member has no assignment, not even an empty one")),
        }
    }
}

impl Default for Assignment {
    fn default() -> Self {
        Self::Opaque(Bytes::new())
    }
}

impl Assignment {
    /// Returns the partitions when the server assigned them, otherwise nothing.
    pub fn partitions(&self) -> &[TopicPartition] {
        match self {
            Self::Opaque(_) => &[],
            Self::Partitions(partitions) => partitions,
        }
    }
}

/// A member of a consumer group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub id: MemberId,
    /// Its instance id, when it is a static member.
    pub instance: Option<InstanceId>,
    /// The client behind it.
    pub client: Client,
    /// Its session timeout, in milliseconds.
    pub session_timeout_ms: u32,
    /// The time in which it has to join again in a rebalance, in milliseconds.
    pub rebalance_timeout_ms: u32,
    /// The protocols that it offers, the preferred one first. A member of the consumer protocol has none.
    pub protocols: Vec<Protocol>,
    /// The topics that it reads, sorted; `None` when the server cannot read its metadata.
    pub subscription: Option<Vec<TopicId>>,
    /// The partitions that it held when it last joined, and may hold until it has released them. Only used where the
    /// server assigns. In an incremental group: those that were revoked from it, and that it has not released.
    pub owned: Vec<TopicPartition>,
    pub assignment: Assignment,
    /// What it asks of an incremental group.
    pub interest: Interest,
    /// How far it has followed an incremental group.
    pub progress: Progress,
}

message! {
    Member {
        id = 1, instance = 2, client, session_timeout_ms = 5, rebalance_timeout_ms = 6, protocols = 7,
        subscription = 8 with topic_ids, owned = 9 with by_topic, assignment, interest = 12, progress = 13,
    }
}

impl Member {
    /// Returns a member that has said nothing about itself but who it is.
    pub fn new(id: MemberId, instance: Option<InstanceId>, client: Client) -> Self {
        Self {
            id,
            instance,
            client,
            session_timeout_ms: 0,
            rebalance_timeout_ms: 0,
            protocols: Vec::new(),
            subscription: None,
            owned: Vec::new(),
            assignment: Assignment::default(),
            interest: Interest::default(),
            progress: Progress::default(),
        }
    }

    /// Returns about how many bytes it takes in a record.
    pub fn record_bytes(&self) -> usize {
        self.weight_bytes() + self.progress.held_since.len() * 32
    }

    /// Returns the size in bytes that counts towards the caps on members.
    pub fn weight_bytes(&self) -> usize {
        let protocols = self.protocols.iter().map(|protocol| protocol.name.as_str().len() + protocol.metadata.len());
        let topics = self.subscription.as_ref().map_or(0, Vec::len) * size_of::<TopicId>();
        let texts = [self.id.as_str().len(), self.client.id.as_str().len(), self.client.host.as_str().len()];
        protocols.sum::<usize>()
            + topics
            + self.interest.weight_bytes()
            + self.owned.len() * size_of::<TopicPartition>()
            + texts.into_iter().sum::<usize>()
            + self.instance.as_ref().map_or(0, |instance| instance.as_str().len())
    }

    /// Returns whether it reads a topic, as far as the server can tell.
    pub fn may_read(&self, topic: TopicId) -> bool {
        self.subscription.as_ref().is_none_or(|topics| topics.binary_search(&topic).is_ok())
    }

    /// Returns its metadata for a protocol; empty when it does not offer the protocol.
    pub fn metadata(&self, name: &ProtocolName) -> Bytes {
        let offered = self.protocols.iter().find(|protocol| protocol.name == *name);
        offered.map_or_else(Bytes::new, |protocol| protocol.metadata.clone())
    }

    pub fn offers(&self, name: &ProtocolName) -> bool {
        self.protocols.iter().any(|protocol| protocol.name == *name)
    }

    /// Returns whether it joins and syncs, unlike a member of the consumer protocol.
    pub(crate) fn is_classic(&self) -> bool {
        !self.protocols.is_empty()
    }

    pub(crate) fn is_away(&self) -> bool {
        self.progress.epoch == Some(GenerationId::AWAY)
    }

    /// Returns whether it is in a generation of an incremental group, and has nothing to release.
    pub(crate) fn has_reached(&self, generation: GenerationId) -> bool {
        self.progress.epoch == Some(generation) && self.owned.is_empty()
    }

    /// Returns the topics that it is known to read, sorted.
    pub(crate) fn topics(&self) -> &[TopicId] {
        self.subscription.as_deref().unwrap_or_default()
    }

    /// Forgets its assignment, and all that remains from the time when its group was incremental.
    pub(crate) fn await_leader(&mut self) {
        (self.assignment, self.owned, self.interest, self.progress) = Default::default();
    }

    /// Returns whether the server assigned a partition to it.
    pub(crate) fn is_assigned(&self, partition: TopicPartition) -> bool {
        self.assignment.partitions().binary_search(&partition).is_ok()
    }

    /// Returns the partitions that it may be reading, as far as the server knows: those assigned to it, and those that
    /// it has not released. Sorted.
    pub(crate) fn may_own(&self) -> Vec<TopicPartition> {
        let mut held = [self.assignment.partitions(), &self.owned].concat();
        held.sort_unstable();
        held.dedup();
        held
    }

    /// Returns whether it has released some of the partitions that were no longer assigned to it.
    pub(crate) fn has_revoked(&self, owned: &[TopicPartition]) -> bool {
        self.owned.iter().any(|at| !self.is_assigned(*at) && !owned.contains(at))
    }

    /// Takes over the values of a new join. Of the partitions that it claims to hold, only those count that the server
    /// knows it may hold, so that it cannot claim a partition that was assigned to another member in the meantime.
    pub(crate) fn update(&mut self, joined: Self) {
        let may_own = self.may_own();
        let Self { client, session_timeout_ms, rebalance_timeout_ms, protocols, subscription, mut owned, .. } = joined;
        owned.retain(|at| may_own.binary_search(at).is_ok());
        (self.client, self.session_timeout_ms, self.rebalance_timeout_ms) =
            (client, session_timeout_ms, rebalance_timeout_ms);
        (self.protocols, self.subscription, self.owned) = (protocols, subscription, owned);
    }
}
