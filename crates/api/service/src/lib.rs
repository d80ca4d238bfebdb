//! The service below all fronts: one operation for each thing that a client can ask for, whichever protocol it speaks.
//!
//! ```text
//!   listener ──► Guest ──login──► Session ──request──► Client ──operation──► the node
//! ```
//!
//! A front gets a [`Guest`] with each connection, and can reach the operations only along this path. Each operation of a
//! [`Client`] checks the permission, charges the quota, writes the audit, and ends when its login or rule is withdrawn.
//! Requests and answers are mostly the messages of `highwater.v1`, because nodes forward them to each other in that form.
//! Futures are boxed, so that an operation is compiled here and not again in each front.
//!
//! Owns: logins, permissions, quotas, the audit and spans; finding the node that has to answer, and forwarding the
//! request to it; the sessions of group members and of queue workers; the one table from errors to the failures that a
//! client sees; the check of incoming batches, and the times that records get.
//!
//! Never: names a protocol's codes or encodings; those belong to the fronts.

// The operations await each other, and the compiler computes the size of each future from those inside it.
#![recursion_limit = "256"]

mod admin;
mod answer_places;
mod answers;
mod append;
mod appender;
mod audit;
pub mod broadcast;
mod budgets;
mod client;
mod connections;
mod convert;
mod coordinators;
mod error;
mod fetch;
mod forward;
pub mod front;
mod groups;
mod guest;
mod host;
mod intake;
mod isolation;
mod local_replica;
pub mod login;
pub mod management;
mod matching;
pub mod messaging;
pub mod metrics;
pub mod mirrors;
mod permissions;
mod process_memory;
mod produce;
mod proxies;
pub mod queues;
pub mod quotas;
mod read;
mod reader_memory;
pub mod reasons;
mod rejection;
mod relay;
mod service;
mod session;
mod share;
mod shortage;
pub mod sqs;
pub mod streams;
pub mod summary;
mod test_clock;
mod timestamps;
mod topic_identity;
pub mod topics;
pub mod topology;
mod traces;
pub mod transactions;
mod trusted_headers;
mod turns;
mod waiting;
pub mod webhooks;

pub use answers::{Answer, COPIED_BELOW_BYTES, Requests, cancelled, connection_broke, holding};
pub use budgets::{Budget, Budgets, Sizes};
pub use client::{
    Append, Client, Decoded, Fetch, FetchPartition, FetchTopic, Fetched, FoundOffset, GroupCommit, GroupFetch,
    GroupOffset, GroupOffsets, InTransaction, KnownProducer, LedPartition, LeftMembers, LogStart, OffsetTopics,
    PendingBatch, Queued, ReadableTopic, Received, StoredBatch,
};
pub use connections::{ConnectionMemory, Registration};
pub use coordinators::COORDINATORS;
pub use error::{ApiError, Result, shorten};
pub use fetch::{FetchSession, FetchedPartition, ReaderRack};
pub use groups::classic::{
    Generation, GroupMember, GroupMembers, GroupOverview, JoinGroup, JoinOutcome, MemberAssignment, MemberIds,
    Membership, SyncGroup,
};
pub use groups::consumers::{ConsumerGroup, ConsumerHeartbeat, ConsumerMember, ConsumerState, NamedPartitions};
pub use guest::{Guest, ScramLogin};
pub use highwater_broker::queues::check_header;
pub use host::{Host, Running, ServiceOptions};
pub use local_replica::OffsetSpec;
pub use permissions::RuleFilter;
pub use process_memory::ProcessMemory;
pub use produce::{ProduceCall, Publish, Published};
pub use proxies::{Proxied, ProxyHeaders, TrustedProxies};
pub use queues::default_queue_settings;
pub use reader_memory::ReaderMemory;
pub use rejection::{ByTopic, PartitionResults, Rejection, Subject};
use service::Service;
pub use session::{Origin, RequestHead, Session};
pub use share::members::ShareHeartbeat;
pub use share::offsets::ShareOffset;
pub use share::request::{
    AckBatch, AckKind, LockedRecords, ShareAnswer, ShareEpoch, ShareFetch, SharePartition, ShareRequest, ShareResult,
};
pub use share::sessions::ShareSessions;
pub use traces::TRACEPARENT;
pub use transactions::Producer;
pub use waiting::Waiting;

/// Takes a lock, even if a thread has panicked with it.
fn locked<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
