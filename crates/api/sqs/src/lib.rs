//! The operations of SQS and SNS, with their permissions. A queue is a topic with the
//! queue group `sqs`, or a named queue, and an SNS topic is an exchange.
//!
//! Never: parses a request or words an answer; the front does.

// The operations await each other, and the compiler computes the size of each future from those inside it.
#![recursion_limit = "256"]

mod endpoints;
mod move_tasks;
mod operations;
mod protections;
mod service;
mod store;
mod topics;

pub use highwater_api_queues::sqs_queues::{Position, calls, record};
pub use highwater_api_topology::ENDPOINT;
pub use highwater_metadata::{MoveStatus, MoveTask, Redrive, SigningKey, SqsQueue};

pub use self::endpoints::{Endpoints, NewEndpoint, Standing};
pub use self::move_tasks::{NO_SOURCE, NO_TARGET};
pub use self::operations::SqsOperations;
pub use self::service::SqsService;
pub use self::store::NewRecord;
pub use self::topics::{Routed, SnsTopic, Subscription};
