//! Consumer groups: the members of a group share the partitions of topics, and the group keeps a committed offset for
//! each.
//!
//! One engine serves three protocols: Kafka's classic protocol, where the leader of the consumer group assigns partitions;
//! the session of our own API, where the server does; and Kafka's consumer protocol, where the server does so without join
//! rounds. A group with members of the third is called incremental.
//!
//! Owns two parts that must not be confused:
//! - the durable [`GroupsImage`]: the state that the committed [records](record) build, on every replica of a
//!   coordinator;
//! - the volatile [`Sessions`]: the members with their waiting requests and deadlines, on the leader only, rebuilt from
//!   the image after each election.
//!
//! ```text
//!   command ──► sessions.decide(image, …) ──► Decision { records, then, now }
//!                  ▲          ▲                    │       │      └── answers to send at once
//!                  │          │                    │       └───────── answers held in the Outbox ──┐
//!                sessions   image ◄── replay ◄── commit ◄── records                                     │
//!                                                  └──────────────── released when committed ◄──────────┘
//! ```
//!
//! Invariants:
//! - The generation of a consumer group never decreases, even when the group is deleted and created again.
//! - A committed offset changes only by a record; a record carries absolute values.
//! - Sessions run ahead of the image by the decisions that are not committed yet. When one of them cannot be committed,
//!   `Outbox::fail` discards the sessions: they are never repaired, only rebuilt.
//! - In a consumer group whose partitions the server assigns, a partition has at most one owner in each generation.

pub mod assignor;
mod columns;
pub mod command;
pub mod consumer_protocol;
pub mod ids;
pub mod image;
pub mod limits;
pub mod member;
pub mod offsets;
pub mod outbox;
mod positions;
pub mod record;
pub mod sessions;

pub use assignor::{Assignor, ServerAssignor};
pub use command::{Answer, Command, Context, Decision, Reply};
pub use ids::{
    ClientHost, ClientId, GenerationId, GroupId, IdError, InstanceId, MemberId, Moment, ProtocolName, ProtocolType,
    RackId, Ticket,
};
pub use image::{Group, GroupsImage};
pub use member::{Assignment, Client, Interest, Member, Progress, Protocol};
pub use offsets::{CommittedOffset, OffsetTable};
pub use outbox::Outbox;
pub use record::{DecodeError, GroupRecord};
pub use sessions::{Config, Sessions};
