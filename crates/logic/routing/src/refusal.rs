//! The reasons for which an operation on exchanges and queues is refused.

use highwater_types::{codes, message};

/// A refused operation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct Refusal {
    /// The kind, which decides the code that a client gets.
    pub kind: RefusalKind,
    /// The explanation. Programs match on RabbitMQ's texts, so it begins with that text where there is one.
    pub text: String,
}

message! { Refusal { kind = 1, text = 2 } }

impl Refusal {
    /// Creates a refusal. The text does not include the name of the code.
    pub fn new(kind: RefusalKind, text: impl Into<String>) -> Self {
        Self { kind, text: text.into() }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalKind {
    /// The user lacks a permission, or the name is reserved.
    AccessRefused,
    /// The exchange or the queue does not exist.
    NotFound,
    /// The queue is exclusive to another connection.
    Locked,
    /// An argument is invalid, or contradicts what exists.
    PreconditionFailed,
    /// The connection may not do this, and is closed.
    NotAllowed,
    /// The feature is not supported.
    NotImplemented,
    /// A limit of the node or of the cluster is reached.
    ResourceLimit,
    /// The node cannot serve the client now. The client should connect again.
    Unavailable,
    /// The node failed.
    Internal,
}

codes! {
    RefusalKind {
        Internal = 0, AccessRefused = 1, NotFound = 2, Locked = 3, PreconditionFailed = 4, NotAllowed = 5,
        NotImplemented = 6, ResourceLimit = 7, Unavailable = 8
    }
}
