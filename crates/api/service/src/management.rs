//! What operators and their tools ask about AMQP's virtual hosts: lists, changes without a connection, and definitions.
//!
//! Never: decides whether a declaration is valid or allowed; `topology` does, as for a client of AMQP.

mod admission;
mod changes;
mod connections;
mod counts;
mod definitions;
mod json;
mod lists;
mod permission_rules;
mod permissions;
mod policies;
mod room;
mod users;

pub use highwater_metadata::{Permission, Scope};
pub use highwater_notation::shown::printable;
use highwater_routing::refusal::{Refusal, RefusalKind};
use highwater_routing::topology::named;
use highwater_types::ErrorCode;

pub use self::admission::{Demand, Intent, Reach, Tag};
pub use self::changes::check_message;
pub(crate) use self::definitions::ReadFile;
pub use self::definitions::{Definitions, Rehearsal};
pub use self::json::{table_of, text_of};
pub use self::lists::BindingFilter;
pub use self::permissions::LimitChange;
pub(crate) use self::permissions::{about_permission, about_scope};
pub use self::room::ListRoom;
pub(crate) use self::users::IMPERSONATOR;
pub use self::users::{TaggedUser, UserChange};
use crate::ApiError;

/// Returns the error about a virtual host, exchange, queue, binding or connection that does not exist.
pub fn unknown(text: impl AsRef<str>) -> ApiError {
    ApiError::new(ErrorCode::UnknownResource, printable(text.as_ref()))
}

/// Returns that error for a queue or an exchange.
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
