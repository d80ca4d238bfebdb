//! The errors with which a server closes a channel or a connection.

use highwater_routing::refusal::{Refusal, RefusalKind};

use crate::{Method, MethodId};

/// A reply code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Code {
    /// The node ends the connection, and the client should connect again.
    ConnectionForced = 320,
    /// The login failed, or a permission is missing.
    AccessRefused = 403,
    /// The exchange or the queue does not exist.
    NotFound = 404,
    /// The queue is exclusive to another connection.
    ResourceLocked = 405,
    /// An argument is invalid, or contradicts what exists.
    PreconditionFailed = 406,
    /// A frame cannot be decoded.
    FrameError = 501,
    /// A client may not send this method.
    CommandInvalid = 503,
    /// The channel is not in the state that the method needs.
    ChannelError = 504,
    /// The frames of a message are out of order.
    UnexpectedFrame = 505,
    /// A limit is reached.
    ResourceError = 506,
    /// The connection may not do this.
    NotAllowed = 530,
    /// The feature is not supported.
    NotImplemented = 540,
    /// The node failed.
    InternalError = 541,
}

impl Code {
    /// Returns whether an error in a channel closes only that channel.
    pub const fn spares_connection(self) -> bool {
        matches!(self, Self::AccessRefused | Self::NotFound | Self::ResourceLocked | Self::PreconditionFailed)
    }

    const fn name(self) -> &'static str {
        match self {
            Self::ConnectionForced => "CONNECTION_FORCED",
            Self::AccessRefused => "ACCESS_REFUSED",
            Self::NotFound => "NOT_FOUND",
            Self::ResourceLocked => "RESOURCE_LOCKED",
            Self::PreconditionFailed => "PRECONDITION_FAILED",
            Self::FrameError => "FRAME_ERROR",
            Self::CommandInvalid => "COMMAND_INVALID",
            Self::ChannelError => "CHANNEL_ERROR",
            Self::UnexpectedFrame => "UNEXPECTED_FRAME",
            Self::ResourceError => "RESOURCE_ERROR",
            Self::NotAllowed => "NOT_ALLOWED",
            Self::NotImplemented => "NOT_IMPLEMENTED",
            Self::InternalError => "INTERNAL_ERROR",
        }
    }
}

/// An error that closes a channel or a connection.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{} - {text}", code.name())]
pub struct Exception {
    /// The reply code.
    pub code: Code,
    /// The explanation, without the name of the code.
    pub text: String,
    /// The method that caused the error, or zeros.
    pub cause: MethodId,
}

impl Exception {
    /// Creates an error that no method caused.
    pub fn new(code: Code, text: impl Into<String>) -> Self {
        Self { code, text: text.into(), cause: MethodId::default() }
    }

    /// Names the method that caused the error.
    #[must_use]
    pub fn caused_by(self, cause: MethodId) -> Self {
        Self { cause, ..self }
    }

    /// Returns the method that closes a channel with this error.
    pub fn close_channel(&self) -> Method {
        Method::ChannelClose { code: self.code as u16, text: self.to_string(), cause: self.cause }
    }

    /// Returns the method that closes a connection with this error.
    pub fn close_connection(&self) -> Method {
        Method::ConnectionClose { code: self.code as u16, text: self.to_string(), cause: self.cause }
    }
}

impl From<Refusal> for Exception {
    fn from(refusal: Refusal) -> Self {
        let code = match refusal.kind {
            RefusalKind::AccessRefused => Code::AccessRefused,
            RefusalKind::NotFound => Code::NotFound,
            RefusalKind::Locked => Code::ResourceLocked,
            RefusalKind::PreconditionFailed => Code::PreconditionFailed,
            RefusalKind::NotAllowed => Code::NotAllowed,
            RefusalKind::NotImplemented => Code::NotImplemented,
            RefusalKind::ResourceLimit => Code::ResourceError,
            RefusalKind::Unavailable => Code::ConnectionForced,
            RefusalKind::Internal => Code::InternalError,
        };
        Self::new(code, refusal.text)
    }
}
