//! The Kafka front, for clients that speak Kafka's wire protocol.
//!
//! Owns: the protocol, which consists of frames, both encodings, the table of APIs and versions (`api`), the table of
//! error codes (`error`), and one file per API.
//!
//! Never: decides anything, or changes a batch. Batches are stored as they arrive, and sent as they are stored.
//!
//! ```text
//!   socket ─► frame (bounds, admission) ─► call (head) ─► dispatch ─► module of the API ─► broker::service
//!   socket ◄─ connection (in order)     ◄─ envelope    ◄─ writer: small fields, and slices of the log's maps
//! ```
//!
//! Invariants: answers leave in the order of the requests; memory for a request is acquired before it is read; an
//! invalid request ends its own connection and has no other effect.

// The compiler lays out the future of a whole request at once, and that nests deeper than its default limit.
#![recursion_limit = "256"]

mod acls;
mod alter_configs;
mod alter_partition_reassignments;
pub mod api;
mod api_versions;
mod assignments;
mod call;
mod connection;
mod context;
mod create_partitions;
mod create_topics;
mod delete_records;
mod delete_topics;
mod describe_cluster;
mod describe_configs;
mod describe_for_standby;
mod describe_log_dirs;
mod describe_producers;
mod describe_quorum;
mod describe_topic_partitions;
mod dispatch;
mod elect_leaders;
mod error;
mod fault;
mod fetch;
mod frame;
mod front;
mod group_configs;
mod groups;
mod incremental_alter_configs;
mod init_producer_id;
mod list_config_resources;
mod list_offsets;
mod list_partition_reassignments;
mod metadata;
mod node_settings;
mod offset_for_leader_epoch;
mod operations;
mod oversized;
mod produce;
mod quotas;
mod rejection;
mod repeated;
mod sasl;
mod scram_credentials;
mod share;
mod source;
mod transactions;
mod unset;
mod wire;

pub use front::{Options, TopicDefaults, front};
