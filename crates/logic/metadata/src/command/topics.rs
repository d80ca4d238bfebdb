//! The arguments of the commands that create and change topics.

use highwater_types::wire::{DecodeError, Field, Fields, Raw, Value};
use highwater_types::{NodeId, TopicName, message};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateTopic {
    pub name: TopicName,
    /// The number of partitions; 0 selects the default.
    pub partitions: u32,
    /// The number of replicas of each partition; 0 selects the default, or fewer while the cluster has fewer nodes.
    pub replicas: u32,
    /// The names and values of its settings, unparsed.
    pub settings: Vec<(String, String)>,
    /// `true` to check the request without creating the topic.
    pub is_validate_only: bool,
}

message! { CreateTopic { name = 1, partitions = 2, replicas = 3, settings = 4, is_validate_only = 5 } }

/// The changes of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlterTopic {
    pub name: TopicName,
    /// The names and values of the settings to set, unparsed.
    pub set: Vec<(String, String)>,
    /// Settings to return to their defaults, by name.
    pub unset: Vec<String>,
    /// The new number of partitions; `None` leaves it unchanged.
    pub partitions: Option<u32>,
}

message! { AlterTopic { name = 1, set = 2, unset = 3, partitions = 4 } }

/// A command, with the nodes of each partition that it adds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OnNodes<C> {
    pub command: C,
    /// The nodes of each new partition in order, the preferred leader first.
    pub nodes: Vec<Vec<NodeId>>,
}

struct Replicas {
    nodes: Vec<NodeId>,
}

message! { Replicas { nodes = 1 } }

impl<C: Value> Value for OnNodes<C> {
    fn encode(&self, out: &mut Vec<u8>) {
        self.command.write(1, out);
        self.nodes.iter().map(|nodes| Replicas { nodes: nodes.clone() }).collect::<Vec<_>>().write(2, out);
    }

    fn decode(raw: Raw<'_>) -> Result<Self, DecodeError> {
        let fields = Fields::of(raw)?;
        let nodes = Vec::<Replicas>::read(&fields, 2)?.into_iter().map(|replicas| replicas.nodes).collect();
        Ok(Self { command: C::read(&fields, 1)?, nodes })
    }
}
