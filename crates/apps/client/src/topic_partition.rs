//! The name of a partition.

use std::fmt;

use highwater_proto::v1;
use highwater_types::{PartitionId, TopicName};

/// A partition, identified by the name of its topic and its number.
///
/// ```
/// use highwater_client::{PartitionId, TopicName, TopicPartitionName};
/// # fn example() -> Result<(), highwater_client::TopicNameError> {
/// let partition = TopicPartitionName::new(TopicName::new("orders")?, PartitionId::new(3));
/// assert_eq!(partition.to_string(), "orders-3");
/// # Ok(())
/// # }
/// # example().unwrap();
/// ```
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartitionName {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionId,
}

impl TopicPartitionName {
    /// Creates the name of a partition.
    #[must_use]
    pub fn new(topic: TopicName, partition: PartitionId) -> Self {
        Self { topic, partition }
    }

    /// Converts a name from the server; returns `None` if the topic name is invalid.
    pub(crate) fn from_wire(topic: &str, partition: u32) -> Option<Self> {
        Some(Self::new(TopicName::new(topic).ok()?, PartitionId::new(partition)))
    }

    pub(crate) fn to_wire(&self) -> v1::PartitionName {
        v1::PartitionName { topic: self.topic.as_str().to_owned(), partition: self.partition.get() }
    }
}

impl fmt::Display for TopicPartitionName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}
