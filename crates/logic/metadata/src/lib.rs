//! The metadata of a Highwater cluster: its nodes, its topics with their settings and replicas, its producer ids, its
//! webhooks and schedules, its mirrors, its exchanges and named queues, its SQS queues, and its users with their permissions
//! and quotas.
//!
//! Owns: the persisted records ([`record`]), the image that the replayed records build ([`image`]), the decisions that
//! produce records ([`decide()`]), placement, planning ([`plan`]), and the table of topic settings.
//!
//! Never: reads a clock, draws a random number, touches a disk, or awaits. Time and randomness are arguments.
//!
//! ```text
//!   command ──► decide(image, command, context) ──► records + reply, or a refusal
//!                  ▲                                   │ committed
//!                image ◄──── replay(record) ◄──────────┘
//! ```

pub mod access;
pub mod access_key;
pub mod assignment;
pub mod command;
pub mod decide;
pub mod group_config;
pub mod image;
pub mod known_names;
pub mod mirror;
pub mod nearest;
pub mod node;
pub mod permission;
pub mod placement;
pub mod plan;
pub mod queue_names;
pub mod quota;
mod racks;
pub mod record;
mod restore;
pub mod schedule;
pub mod settings;
mod shared_bucket;
pub mod sqs;
pub mod stream_names;
pub mod token;
pub mod topic;
pub mod units;
pub mod user;
pub mod webhook;

pub use access::{Access, Thing};
pub use access_key::AccessKey;
pub use assignment::Assignment;
pub use command::{
    AlterTopic, Command, CommandError, Context, CreateTopic, Decision, JoinNode, OnNodes, Policy, Reply, SetUserMode,
};
pub use decide::decide;
pub use group_config::{GroupConfig, GroupConfigChange, ShareReset};
pub use image::MetadataImage;
pub use nearest::nearest;
pub use node::{Member, NodeRegistration, NodeState, Standing};
pub use permission::{AccountCommand, Permission, Scope};
pub use placement::PlacementError;
pub use plan::{Leading, PlanLimits, better_leader, metadata_voters, next_steps};
pub use quota::{Quota, QuotaChange};
pub use record::{DecodeError, MetadataRecord};
pub use restore::{Origin, Remains, RemainsCommand};
pub use settings::{
    CompactionPolicy, QueueRetention, Setting, SettingError, SettingValue, Tiering, TimestampRules, TimestampType,
    TopicSettings,
};
pub use shared_bucket::{BucketFound, SharedBucket};
pub use sqs::{MoveProgress, MoveStatus, MoveTask, Redrive, SQS_GROUP, SigningKey, SqsCommand, SqsQueue};
pub use token::Token;
pub use topic::{GROUPS_TOPIC, Topic, TopicHolder, is_internal};
pub use user::{ROLES_MAX, User, Verifier};
pub use webhook::Webhook;
