//! Names and ids of topics, partitions, nodes and producers.
//!
//! Names from outside are checked when the value is created; code that holds one need not check it again.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use uuid::Uuid;

use crate::{limits, number, text};

number! {
    /// A partition of a topic, counted from 0.
    PartitionId(u32)
}

number! {
    /// Id of a node in the cluster. The cluster assigns it and never reuses it, even if the node's data was deleted.
    NodeId(u64)
}

number! {
    /// Id of an idempotent producer, as in a record batch.
    ProducerId(i64)
}

number! {
    /// Epoch of a producer; a higher one fences a lower one.
    ProducerEpoch(i16)
}

number! {
    /// Sequence number of a record from one producer in one partition. Wraps from `i32::MAX` to 0.
    Sequence(i32)
}

impl ProducerId {
    /// Stands for "no producer id": the batch is not idempotent.
    pub const NONE: Self = Self::new(-1);
}

impl ProducerEpoch {
    /// Stands for "no epoch"; used with [`ProducerId::NONE`].
    pub const NONE: Self = Self::new(-1);
}

impl Sequence {
    /// Stands for "no sequence"; used with [`ProducerId::NONE`].
    pub const NONE: Self = Self::new(-1);

    /// Returns the sequence `count` records later, wrapping from `i32::MAX` to 0 as Kafka's clients do.
    #[must_use]
    pub fn wrapping_add(self, count: u32) -> Self {
        let wide = (i64::from(self.get()) + i64::from(count)) % (i64::from(i32::MAX) + 1);
        Self::new(i32::try_from(wide).unwrap_or(0))
    }
}

macro_rules! unique {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Uuid);

        impl $name {
            /// Wraps a UUID.
            #[must_use]
            pub const fn new(value: Uuid) -> Self {
                Self(value)
            }

            /// Creates the value from the 16 bytes used on disk and in the protocol.
            #[must_use]
            pub const fn from_bytes(bytes: [u8; 16]) -> Self {
                Self(Uuid::from_bytes(bytes))
            }

            /// Returns the 16 bytes used on disk and in the protocol.
            #[must_use]
            pub const fn to_bytes(self) -> [u8; 16] {
                self.0.into_bytes()
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

unique! {
    /// Id of a topic. A topic that is deleted and created again with the same name gets another id.
    TopicId
}

impl FromStr for TopicId {
    type Err = uuid::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Uuid::try_parse(text).map(Self)
    }
}

unique! {
    /// Id of a cluster.
    ClusterId
}

unique! {
    /// Id of a bucket, or of a prefix in it, generated when a cluster first claims it.
    BucketId
}

unique! {
    /// Id of a data directory, generated when a node first starts on it.
    NodeUuid
}

text! {
    /// Name of a topic: 1 to 249 characters of `a-z A-Z 0-9 . _ -`, but not `.` or `..`, as in Kafka.
    TopicName
}

impl TopicName {
    /// Checks and wraps a name.
    ///
    /// # Errors
    /// When the name is empty, too long, `.` or `..`, or contains another character.
    pub fn new(name: &str) -> Result<Self, TopicNameError> {
        if name.is_empty() {
            return Err(TopicNameError::Empty);
        }
        if name.len() > limits::TOPIC_NAME_BYTES_MAX {
            return Err(TopicNameError::TooLong(name.len()));
        }
        if name == "." || name == ".." {
            return Err(TopicNameError::Dots);
        }
        match name.chars().find(|c| !(c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-'))) {
            Some(character) => Err(TopicNameError::BadCharacter(character)),
            None => Ok(Self(Arc::from(name))),
        }
    }
}

impl FromStr for TopicName {
    type Err = TopicNameError;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Self::new(name)
    }
}

/// Reason why a text is not a valid topic name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TopicNameError {
    /// The name is empty.
    #[error("a topic name cannot be empty")]
    Empty,
    /// The name is too long.
    #[error("topic name of {0} characters exceeds the limit of {max}", max = limits::TOPIC_NAME_BYTES_MAX)]
    TooLong(usize),
    /// The name is `.` or `..`.
    #[error("a topic name cannot be '.' or '..'")]
    Dots,
    /// The name contains a character that is not allowed.
    #[error("a topic name can contain only a-z, A-Z, 0-9, '.', '_' and '-', not {0:?}")]
    BadCharacter(char),
}

/// A partition of a topic, identified by the topic's id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    /// The topic.
    pub topic: TopicId,
    /// The partition.
    pub partition: PartitionId,
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_names_are_checked_once() {
        assert!(TopicName::new("orders.v2_eu-west").is_ok());
        assert_eq!(TopicName::new(""), Err(TopicNameError::Empty));
        assert_eq!(TopicName::new(".."), Err(TopicNameError::Dots));
        assert_eq!(TopicName::new("a/b"), Err(TopicNameError::BadCharacter('/')));
        assert_eq!(TopicName::new(&"x".repeat(250)), Err(TopicNameError::TooLong(250)));
        assert!(TopicName::new(&"x".repeat(249)).is_ok());
    }

    #[test]
    fn a_sequence_wraps_to_zero() {
        assert_eq!(Sequence::new(i32::MAX).wrapping_add(1), Sequence::new(0));
        assert_eq!(Sequence::new(i32::MAX - 1).wrapping_add(3), Sequence::new(1));
        assert_eq!(Sequence::new(7).wrapping_add(0), Sequence::new(7));
    }
}
