//! What every subject of the service builds on: the client of a request, and the ways to the other nodes.
//!
//! Owns: logins, permissions, quotas, budgets, the audit and spans; finding the node that has to answer, and forwarding the
//! request to it; the one table from errors to the failures that a client sees.
//!
//! Never: stores or reads a record, or knows a subject. Those add their state and their methods with [`subject!`].

pub mod answer_places;
pub mod answers;
pub mod audit;
mod budgets;
pub mod connections;
pub mod convert;
pub mod coordinators;
pub mod error;
pub mod forward;
pub mod identity;
mod isolation;
pub mod login;
pub mod matching;
pub mod metrics;
pub mod permissions;
pub mod problem;
mod process_memory;
pub mod protocol;
mod proxies;
pub mod quotas;
pub mod reader_memory;
pub mod reasons;
mod rejection;
pub mod service;
mod shortage;
pub mod subject;
mod topic_identity;
pub mod traces;
mod turns;
mod waiting;

pub use self::answers::{Answer, COPIED_BELOW_BYTES, Requests, cancelled, connection_broke, holding};
pub use self::budgets::{Budget, Budgets, Sizes};
pub use self::connections::{ConnectionMemory, Registration};
pub use self::coordinators::COORDINATORS;
pub use self::error::{ApiError, Decoded, Result, shorten};
pub use self::identity::{Origin, RequestHead};
pub use self::permissions::RuleFilter;
pub use self::process_memory::ProcessMemory;
pub use self::proxies::{Proxied, ProxyHeaders, TrustedProxies};
pub use self::reader_memory::ReaderMemory;
pub use self::rejection::{ByTopic, PartitionResults, Rejection, Subject};
pub use self::service::{Service, ServiceOptions};
pub use self::traces::TRACEPARENT;
pub use self::waiting::Waiting;

/// Takes a lock, even if a thread has panicked with it.
pub fn locked<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
