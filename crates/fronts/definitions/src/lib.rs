//! RabbitMQ's JSON for exchanges, queues and bindings, which the fronts `http` and `grpc` both serve.
//!
//! Never: decides whether a declaration is valid or allowed; the service does, as for a client of AMQP.

mod export;
mod fields;
mod import;
mod skipped;

pub use self::export::{binding_json, exchange_json, export, queue_json};
pub use self::fields::Fields;
pub use self::import::import;
pub use self::skipped::{SkippedDefinitions, Unsupported};

/// The version of RabbitMQ whose formats are served. Its tools choose their requests by it.
pub const RABBITMQ_VERSION: &str = "4.2.0";
