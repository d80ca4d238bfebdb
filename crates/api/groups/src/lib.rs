//! Consumer groups and share groups: the sessions of their members, and the requests of operators.
//!
//! Owns: the mapping between names and ids, and finding the coordinator of a consumer group. A member's stream is in
//! `session`; Kafka's two protocols are in `classic` and `consumers`, and `coordinator` sends their requests.
//!
//! Never: decides about a consumer group; its coordinator does.

// The operations await each other, and the compiler computes the size of each future from those inside it.
#![recursion_limit = "256"]

mod classic;
mod consumers;
mod coordinator;
mod describe;
mod lag;
mod list;
mod offsets;
pub mod patterns;
mod requests;
mod seek;
mod service;
mod session;
pub mod share;
mod transactions;

pub use self::classic::{
    Generation, GroupMember, GroupMembers, GroupOverview, JoinGroup, JoinOutcome, MemberAssignment, MemberIds,
    Membership, SyncGroup,
};
pub use self::consumers::{ConsumerGroup, ConsumerHeartbeat, ConsumerMember, ConsumerState, NamedPartitions};
pub use self::coordinator::CoordinatedGroup;
pub use self::lag::GroupLag;
pub(crate) use self::requests::{delete_at, mismatched};
pub use self::service::GroupService;
pub use self::share::members::ShareHeartbeat;
pub use self::share::offsets::ShareOffset;
pub use self::share::request::{
    AckBatch, AckKind, LockedRecords, ShareAnswer, ShareEpoch, ShareFetch, SharePartition, ShareRequest, ShareResult,
};
pub use self::share::sessions::ShareSessions;
