//! The errors with which a peer ends a link, a session or a connection, or rejects a message.

use highwater_routing::amqp10::{Invalid, Value, put_composite};
use highwater_routing::refusal::Refusal;

use super::fields::{Fields, Map, Read, code};
use crate::{Code, Exception};

/// The longest description that is sent, so that its frame fits the smallest limit of a client.
const DESCRIPTION_BYTES_MAX: usize = 400;

pub mod condition {
    pub const INTERNAL_ERROR: &str = "amqp:internal-error";
    pub const NOT_FOUND: &str = "amqp:not-found";
    pub const UNAUTHORIZED_ACCESS: &str = "amqp:unauthorized-access";
    pub const DECODE_ERROR: &str = "amqp:decode-error";
    pub const RESOURCE_LIMIT_EXCEEDED: &str = "amqp:resource-limit-exceeded";
    pub const NOT_ALLOWED: &str = "amqp:not-allowed";
    pub const INVALID_FIELD: &str = "amqp:invalid-field";
    pub const NOT_IMPLEMENTED: &str = "amqp:not-implemented";
    pub const RESOURCE_LOCKED: &str = "amqp:resource-locked";
    pub const PRECONDITION_FAILED: &str = "amqp:precondition-failed";
    pub const RESOURCE_DELETED: &str = "amqp:resource-deleted";
    pub const ILLEGAL_STATE: &str = "amqp:illegal-state";
    pub const CONNECTION_FORCED: &str = "amqp:connection:forced";
    pub const FRAMING_ERROR: &str = "amqp:connection:framing-error";
    pub const HANDLE_IN_USE: &str = "amqp:session:handle-in-use";
    pub const UNATTACHED_HANDLE: &str = "amqp:session:unattached-handle";
    pub const TRANSFER_LIMIT_EXCEEDED: &str = "amqp:link:transfer-limit-exceeded";
    pub const MESSAGE_SIZE_EXCEEDED: &str = "amqp:link:message-size-exceeded";
    pub const UNKNOWN_TRANSACTION: &str = "amqp:transaction:unknown-id";
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Error {
    /// One of the [`condition`]s.
    pub condition: String,
    pub description: String,
    pub info: Map,
}

impl Error {
    pub fn new(condition: &str, description: impl Into<String>) -> Self {
        Self { condition: condition.to_owned(), description: description.into(), info: Map::default() }
    }

    pub(super) fn read(value: Value<'_>) -> Read<Option<Self>> {
        let Some((_, mut fields)) = Fields::of(value, "error")? else { return Ok(None) };
        Ok(Some(Self {
            condition: fields.text("condition")?.unwrap_or_default(),
            description: fields.text("description")?.unwrap_or_default(),
            info: fields.map("info")?,
        }))
    }

    pub(super) fn put(&self, out: &mut Vec<u8>) {
        let (description, _) = self.description.split_at(self.description.floor_char_boundary(DESCRIPTION_BYTES_MAX));
        put_composite(out, code::ERROR, |fields| {
            fields.add(Value::Symbol(&self.condition)).add(description).add(self.info.value());
        });
    }
}

impl From<Exception> for Error {
    fn from(exception: Exception) -> Self {
        let condition = match exception.code {
            Code::ConnectionForced => condition::CONNECTION_FORCED,
            Code::AccessRefused => condition::UNAUTHORIZED_ACCESS,
            Code::NotFound => condition::NOT_FOUND,
            Code::ResourceLocked => condition::RESOURCE_LOCKED,
            Code::PreconditionFailed => condition::PRECONDITION_FAILED,
            Code::FrameError => condition::FRAMING_ERROR,
            Code::CommandInvalid | Code::ChannelError | Code::UnexpectedFrame => condition::ILLEGAL_STATE,
            Code::ResourceError => condition::RESOURCE_LIMIT_EXCEEDED,
            Code::NotAllowed => condition::NOT_ALLOWED,
            Code::NotImplemented => condition::NOT_IMPLEMENTED,
            Code::InternalError => condition::INTERNAL_ERROR,
        };
        Self::new(condition, exception.text)
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        Exception::from(refusal).into()
    }
}

impl From<Invalid> for Error {
    fn from(invalid: Invalid) -> Self {
        Self::new(condition::DECODE_ERROR, format!("the message is refused: {invalid}"))
    }
}
