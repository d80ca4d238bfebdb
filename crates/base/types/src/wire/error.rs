//! The reasons for which data is refused.

use crate::{FeatureLevel, TopicId};

/// The reason that bytes cannot be decoded as records, commands or images. Unknown records are never skipped: a node
/// that ignored one would disagree with the other replicas.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The data is empty.
    #[error("the data is empty")]
    Empty,
    /// A newer version wrote the data.
    #[error("the data has format {found}, this version supports formats up to {known}; start a newer version")]
    NewerFormat {
        /// The format of the data.
        found: u8,
        /// The newest format that this version knows.
        known: u8,
    },
    /// The cluster uses a feature level that this version does not know.
    #[error(
        "the cluster is at feature level {found}, this version supports levels up to {}; start a newer version",
        FeatureLevel::NEWEST
    )]
    NewerLevel {
        /// The level of the cluster.
        found: FeatureLevel,
    },
    /// The data has a kind of record that this version does not know.
    #[error("the data has a record of a kind that this version does not know; start a newer version")]
    UnknownRecord,
    /// A topic has a setting, or a value of one, that this version does not know.
    #[error("topic {topic} has the setting {name}={value}, which this version does not know; start a newer version")]
    UnknownSetting {
        /// The topic.
        topic: TopicId,
        /// The setting.
        name: String,
        /// Its value.
        value: String,
    },
    /// The data does not match its format.
    #[error("the data is damaged: {reason}")]
    Malformed {
        /// The reason.
        reason: String,
    },
}

/// Returns [`DecodeError::Malformed`] with a reason.
pub fn malformed(reason: impl ToString) -> DecodeError {
    DecodeError::Malformed { reason: reason.to_string() }
}
