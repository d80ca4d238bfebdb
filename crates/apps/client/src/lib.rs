#![doc = include_str!("../README.md")]
//!
//! # Where to start
//!
//! | start here | to |
//! |---|---|
//! | [`Client`] | connect to a cluster |
//! | [`Producer`], [`Record`] | write records to topics: batched, in order, stored once |
//! | [`Consumer`] | read topics as a member of a consumer group, which shares partitions and stores committed offsets |
//! | [`Reader`], [`ReadRecord`] | read partitions from any position, live or as a replay |
//! | [`Broadcast`] | follow several topics without a consumer group: every process gets every record |
//! | [`Worker`], [`Queue`] | process a topic as a queue: each message is leased to one worker until acked or dead |
//! | [`Jobs`] | submit a job and await its result, or send a request and await the reply |
//! | [`typed`], [`Encoder`], [`Decoder`] | send and receive values of your own types |
//! | [`TestMessage`] | test a handler without a server |
//! | [`Admin`] | manage topics, offsets, consumer groups, queue groups and the cluster |
//!
//! Every builder ends with `build`, which is awaited if it asks the server something.
//!
//! Every operation has its own error type. `is_retryable` tells whether a retry may succeed, and [`Outcome`] tells
//! whether the failed operation certainly had no effect or may have taken effect.
//!
//! # For contributors
//!
//! Owns: connections, batching, retries, partitioning and flow control. It must run inside a tokio runtime.
//!
//! Never: depends on the server's crates. Everything that client and server must agree on is in `highwater-types` and
//! `highwater-proto`.
#![deny(missing_docs)]

/// The examples of the guide, which must compile too.
#[cfg(doctest)]
#[doc = include_str!("../guide.md")]
mod guide {}

mod admin;
mod authorization;
mod backoff;
mod broadcast;
mod channel;
mod client;
mod clock;
mod codec;
mod connection;
mod consumer;
mod credit;
mod error;
mod event;
mod health;
mod jobs;
mod leader_locator;
mod leaderless;
mod offset_lookup;
mod port_protocol;
mod position;
mod producer;
mod queue;
mod reader;
mod record;
mod request;
mod shutdown;
mod stream;
mod table;
#[cfg_attr(not(feature = "opentelemetry"), path = "telemetry/off.rs")]
mod telemetry;
#[cfg(test)]
mod testing;
mod tls;
mod topic_metadata;
mod topic_partition;
mod unknown_topic;
mod wire;
mod worker;

pub use admin::{
    AccessKey, AccessKeyCredentials, Admin, BalancePlan, Cluster, ClusterHealth, ConfigValue, DeadFilter, DeadMessage,
    DeadPage, DeadPages, DeadPass, Death, DeathCause, Gap, GroupDescription, GroupGeneration, GroupListing,
    GroupMember, GroupOffset, GroupState, LocateBy, LocatedMessage, MessageState, MessageStatus, MovedDead, NewTopic,
    Node, NodeState, NodeUsage, Notice, OnExpiry, Partition, PartitionOffset, PausedBy, PeekQueue, PeekedMessage,
    PermissionPattern, PlannedMove, Problem, QueueAttempt, QueueBackoff, QueueBreaker, QueueDescription, QueueListing,
    QueueOrder, QueuePartition, QueuePause, QueueSettings, QueueStart, Quota, RefusedOffset, RemotePart, ReplicaRole,
    ReplicaStatus, SeekChange, SeekGroup, SeekTo, Severity, Token, Topic, TopicChange, TopicDescription,
    TransactionDescription, TransactionPartition, User,
};
pub use admin::{
    AmqpConnection, AmqpConnections, AmqpConsumer, Binding, Exchange, ImportedDefinitions, NamedQueue,
    NamedQueueCounts, Policy, Route, SkippedDefinition, VirtualHost,
};
pub use admin::{
    ClientConnection, ClientConnections, Ending, MessageSearch, QueueConsumer, QueueCounts, QueueOverviews, QueueSetup,
    Replay, ReplayPass, Replayed,
};
pub use admin::{DeletedTopic, RestoreTopic, RestoredPartition, RestoredTopic};
pub use admin::{Mirror, MirrorAction, MirrorComparison, MirrorLogin, MirrorOmission, MirrorPatterns, MirrorPlan};
pub use admin::{MirrorSettings, MirroredGroup, MirroredPartition, MirroredTopic, PlannedTopic, PromotionCheck};
pub use admin::{
    NewSchedule, RunOutcome, SavedSchedule, Schedule, ScheduleDescription, ScheduleRun, ScheduleTime, ScheduledMessage,
};
pub use admin::{NewWebhook, RotatedSecret, SavedWebhook, Webhook, WebhookCall, WebhookDescription, WebhookQueue};
pub use admin::{QueueLimit, TenantLimits};
pub use broadcast::{Broadcast, BroadcastBuilder};
pub use client::{Client, ClientBuilder, ConnectError};
#[cfg(feature = "json")]
pub use codec::Json;
pub use codec::{CodecError, Decoder, Encoder};
pub use consumer::{
    AssignedPartition, Assignor, Commit, CommitOffset, ConsumeError, Consumer, ConsumerBuilder, OffsetReset,
    PendingCommit, RebalanceListener,
};
pub use error::{ConnectionError, Outcome, ServerError};
pub use event::ClientEvent;
pub use health::{HealthError, check_health, check_health_with_tls};
pub use highwater_types::open_transaction::OpenTransaction;
pub use jobs::{Job, JobError, JobId, JobResult, Jobs};
pub use port_protocol::{PortProtocol, identify_protocol};
pub use position::Position;
pub use producer::{
    Acks, Delivery, ProduceError, Producer, ProducerBuilder, ProducerSink, RecordMetadata, SendAndWaitError, SendError,
};
pub use producer::{
    ConsumerTransaction, Transaction, TransactionError, TransactionalProducer, TransactionalProducerBuilder,
};
pub use queue::{IntoOutcome, MessageOutcome, MessageToken, Queue, QueueMessage, Settle, Settled};
pub use reader::{OutOfRange, ReadBatch, ReadError, ReadRecord, ReadRecords, Reader, ReaderBuilder};
pub use record::Record;
pub use request::RequestError;
pub use shutdown::shutdown_signal;
pub use table::Table;
pub use tls::Tls;
pub use topic_partition::TopicPartitionName;
#[cfg(feature = "tower")]
pub use worker::service_handler;
pub use worker::{SettledMessage, TestMessage, WorkError, Worker, WorkerBuilder, WorkerHandle, WorkerStats, typed};

pub use bytes::Bytes;
pub use highwater_types::batch::{BatchError, Compression, HeaderName, RecordHeader};
pub use highwater_types::queue::{InvalidRate, InvalidTenantHeader, QueueRate, TenantHeader};
pub use highwater_types::{
    AccessRule, ErrorCode, LeaderEpoch, NodeId, Offset, OffsetRange, Operation, PartitionId, QuotaEntity, QuotaKind,
    ResourceKind, Timestamp, TopicId, TopicName, TopicNameError, limits,
};
