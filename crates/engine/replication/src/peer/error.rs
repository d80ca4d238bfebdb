//! The errors of requests to other nodes.

use highwater_types::NodeId;

use super::frame::Malformed;
use super::hello::Refusal;
use crate::planted::{Bug, is_planted};

/// An error of a request to another node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PeerError {
    /// This node does not know the address of the other one.
    #[error("node {node} has no known address")]
    UnknownNode { node: NodeId },
    /// There is no connection, so the request was not sent.
    #[error("{address} cannot be reached: {reason}")]
    Unreachable { address: String, reason: String },
    /// One side refused the other in the greeting, so the request was not sent.
    #[error("{address}: {refusal}")]
    Refused {
        address: String,
        /// The reason.
        refusal: Refusal,
    },
    /// The connection broke after the request was sent. The request may have been carried out.
    #[error("the connection to {address} was lost: {reason}")]
    Lost { address: String, reason: String },
    /// There was no answer in time. The request may have been carried out.
    #[error("no answer from {address} in time")]
    TimedOut { address: String },
    /// The other node answered with a failure.
    #[error("{address} answered: {reason}")]
    Answered {
        address: String,
        /// The message of the other node.
        reason: String,
    },
    /// The answer cannot be decoded.
    #[error("{address} answered with a {malformed}")]
    Malformed {
        address: String,
        /// The kind of data that is malformed.
        malformed: Malformed,
    },
    /// The message is larger than a link carries.
    #[error("a message of {bytes} bytes exceeds the limit of {bytes_max} bytes between nodes")]
    TooLarge {
        /// Its size.
        bytes: usize,
        /// The limit.
        bytes_max: usize,
    },
    #[error("this node is stopping")]
    Stopped,
}

impl PeerError {
    pub(super) fn unreachable(address: &str, reason: impl Into<String>) -> Self {
        Self::Unreachable { address: address.to_owned(), reason: reason.into() }
    }

    pub(super) fn refused(address: &str, refusal: Refusal) -> Self {
        Self::Refused { address: address.to_owned(), refusal }
    }

    pub(super) fn lost(address: &str, reason: impl Into<String>) -> Self {
        Self::Lost { address: address.to_owned(), reason: reason.into() }
    }

    /// Returns whether the other node has certainly not carried out the request.
    pub fn is_definite(&self) -> bool {
        match self {
            Self::UnknownNode { .. }
            | Self::Unreachable { .. }
            | Self::Refused { .. }
            | Self::TooLarge { .. }
            | Self::Stopped => true,
            Self::Lost { .. } => is_planted(Bug::LostAnswerIsRefusal),
            Self::TimedOut { .. } | Self::Answered { .. } | Self::Malformed { .. } => false,
        }
    }
}
