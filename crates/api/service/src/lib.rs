//! The entrance to the service for all fronts: one operation for each thing that a client can ask for, whichever protocol it
//! speaks.
//!
//! ```text
//!   listener ──► Guest ──login──► Session ──request──► Client ──operation──► a subject ──► the node
//! ```
//!
//! A front gets a [`Guest`] with each connection, and can reach the operations only along this path, because it depends on no
//! crate of a subject. Each operation of a [`Client`] checks the permission, charges the quota, writes the audit, and ends when
//! its login or rule is withdrawn. Requests and answers are mostly the messages of `highwater.v1`, because nodes forward them to
//! each other in that form. Futures are boxed, so that an operation is compiled here and not again in each front.
//!
//! Owns: the start of the subjects, and what needs several of them, such as the health of the cluster.
//!
//! Never: names a protocol's codes or encodings; those belong to the fronts.

// The operations await each other, and the compiler computes the size of each future from those inside it.
#![recursion_limit = "256"]

mod admin;
mod client;
mod exports;
pub mod front;
mod guest;
mod host;
pub mod metrics;
mod session;
mod subjects;
#[cfg(test)]
mod topology_tests;

pub use highwater_api_core::{
    Answer, ApiError, Budget, Budgets, ByTopic, COORDINATORS, COPIED_BELOW_BYTES, ConnectionMemory, Decoded, Origin,
    PartitionResults, ProcessMemory, Proxied, ProxyHeaders, ReaderMemory, Registration, Rejection, RequestHead,
    Requests, Result, RuleFilter, ServiceOptions, Sizes, Subject, TRACEPARENT, TrustedProxies, Waiting, cancelled,
    connection_broke, holding, shorten,
};
pub use highwater_api_groups::{
    AckBatch, AckKind, ConsumerGroup, ConsumerHeartbeat, ConsumerMember, ConsumerState, Generation, GroupMember,
    GroupMembers, GroupOverview, JoinGroup, JoinOutcome, LockedRecords, MemberAssignment, MemberIds, Membership,
    NamedPartitions, ShareAnswer, ShareEpoch, ShareFetch, ShareHeartbeat, ShareOffset, SharePartition, ShareRequest,
    ShareResult, ShareSessions, SyncGroup,
};
pub use highwater_api_log::{
    Fetch, FetchPartition, FetchSession, FetchTopic, Fetched, FetchedPartition, OffsetSpec, ProduceCall, Producer,
    Publish, Published, ReaderRack,
};
pub use highwater_api_queues::default_queue_settings;
pub use highwater_broker::queues::check_header;

pub use self::client::{
    Append, Client, FoundOffset, GroupCommit, GroupFetch, GroupOffset, GroupOffsets, InTransaction, KnownProducer,
    LedPartition, LeftMembers, LogStart, OffsetTopics, PendingBatch, Queued, ReadableTopic, Received, StoredBatch,
};
pub use self::exports::*;
pub use self::guest::{Guest, ScramLogin};
pub use self::host::{Host, Running};
pub use self::session::Session;
use self::subjects::AdminService;
