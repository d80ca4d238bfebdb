//! RabbitMQ's JSON for declarations, policies, users and messages, which the fronts `http` and `grpc` both serve.
//!
//! Never: decides whether a declaration is valid or allowed; the service does, as for a client of AMQP.

mod export;
mod fields;
mod import;
mod message;
mod operations;
mod skipped;
mod users;

pub use self::export::{binding_json, exchange_json, limits_json, parsed, policy_json, queue_json, vhost_json};
pub use self::fields::Fields;
pub use self::message::{Get, message_json};
pub use self::operations::Definitions;
pub use self::skipped::{SkippedDefinitions, Unsupported};
pub use self::users::no_limit;
