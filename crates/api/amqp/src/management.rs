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

use highwater_api_core::ApiError;
pub use highwater_api_core::error::unknown;
pub use highwater_api_topology::Intent;
pub use highwater_metadata::{Permission, Scope};
pub use highwater_notation::shown::printable;
use highwater_routing::topology::named;

pub use self::admission::{Demand, Reach, Tag};
pub use self::changes::check_message;
pub use self::definitions::{Definitions, ReadFile, Rehearsal};
pub use self::json::{table_of, text_of};
pub use self::lists::BindingFilter;
pub use self::permissions::{LimitChange, about_permission, about_scope};
pub use self::room::ListRoom;
pub(crate) use self::users::IMPERSONATOR;
pub use self::users::{TaggedUser, UserChange};

/// Returns that error for a queue or an exchange.
pub fn missing(kind: &str, name: &str, vhost: &str) -> ApiError {
    unknown(format!("no {}", named(kind, vhost, name)))
}
