//! What operators and their tools ask about AMQP's virtual hosts: lists, changes without a connection, and definitions.
//!
//! Owns: RabbitMQ's JSON for exchanges, queues and bindings, and what an import does with each part of a file.
//!
//! Never: decides whether a declaration is valid or allowed; `topology` does, as for a client of AMQP.

mod changes;
mod connections;
mod counts;
mod export;
mod fields;
mod import;
mod json;
mod lists;
mod skipped;

use highwater_routing::refusal::{Refusal, RefusalKind};
use highwater_routing::topology::named;
use highwater_types::ErrorCode;

pub use self::fields::Fields;
pub use self::json::{binding_json, exchange_json, queue_json};
pub use self::skipped::{SkippedDefinitions, Unsupported};
use crate::ApiError;

/// The version of RabbitMQ whose formats are served. Its tools choose their requests by it.
pub const RABBITMQ_VERSION: &str = "4.2.0";

/// Returns the error about a virtual host, exchange, queue, binding or connection that does not exist.
pub fn unknown(text: impl AsRef<str>) -> ApiError {
    ApiError::new(ErrorCode::UnknownResource, printable(text.as_ref()))
}

/// Returns that error for a queue or an exchange.
#[must_use]
pub fn missing(kind: &str, name: &str, vhost: &str) -> ApiError {
    unknown(format!("no {}", named(kind, vhost, name)))
}

impl From<Refusal> for ApiError {
    fn from(Refusal { kind, text }: Refusal) -> Self {
        let code = match kind {
            RefusalKind::AccessRefused => ErrorCode::PermissionDenied,
            // Without a connection, only a missing virtual host is "not allowed".
            RefusalKind::NotFound | RefusalKind::NotAllowed => ErrorCode::UnknownResource,
            RefusalKind::Locked | RefusalKind::PreconditionFailed | RefusalKind::ResourceLimit => {
                ErrorCode::InvalidRequest
            }
            RefusalKind::NotImplemented => ErrorCode::Unsupported,
            // A refusal does not tell whether the change had reached the controller.
            RefusalKind::Unavailable => ErrorCode::OutcomeUnknown,
            RefusalKind::Internal => ErrorCode::Internal,
        };
        Self::new(code, printable(&text))
    }
}

/// Escapes control characters, because names may contain any, and errors end up on terminals.
fn printable(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { c.escape_default().to_string() } else { c.to_string() }).collect()
}
