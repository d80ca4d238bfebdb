//! What the HTTP API and the console share: the client of a request, bodies, problems, and the forms of messages.
//!
//! Never: has a route, or accepts a connection.

pub mod body;
pub mod client;
pub mod console;
pub mod dead_letters;
pub mod form;
pub mod groups;
pub mod message;
pub mod problem;
pub mod reading;
pub mod replaying;
pub mod schedules;
pub mod value;
pub mod webhooks;

use highwater_service::front::{Resources, SignedFront};

/// What all requests of the HTTP port share.
pub struct Context {
    pub resources: Resources,
    /// The front for SQS and SNS.
    pub signed: Box<dyn SignedFront>,
}
