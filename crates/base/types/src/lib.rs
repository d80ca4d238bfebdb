//! Basic types of Highwater that two or more crates share.
//!
//! Owns: ids, offsets, log positions, watermarks, timestamps, the Kafka v2 record batch (used between client, disk and
//! client without conversion), hard limits, the shared parts of queues, permissions, quotas, and the stable error codes from
//! which every protocol maps its own.
//!
//! Never: reads a clock, accesses a disk or a socket, spawns a thread, or awaits.
//!
//! | term | meaning |
//! |---|---|
//! | topic, partition | a topic consists of partitions; a partition is one ordered log |
//! | offset | permanent position of a record in its partition |
//! | index, term | position of an *entry* in the underlying Raft log, and its leader's term; not visible to users |
//! | batch | one or more records with a common checksum and optional compression, stored as one entry of the log |
//! | high watermark | the first offset that is not yet committed; readers stop before it |
#![deny(missing_docs)]

pub mod access;
pub mod batch;
pub mod error_code;
pub mod feature_level;
pub mod holes;
pub mod ids;
pub mod limits;
pub mod offset;
pub mod open_transaction;
pub mod partitioner;
pub mod position;
pub mod protocol_headers;
pub mod queue;
pub mod quota;
pub mod record_id;
pub mod shares;
mod text;
pub mod text_file;
pub mod timestamp;
pub mod watermark;
pub mod wire;
pub mod xml;

pub use access::{AccessRule, Operation, ResourceKind};
pub use error_code::ErrorCode;
pub use feature_level::FeatureLevel;
pub use holes::Holes;
pub use ids::{
    BucketId, ClusterId, NodeId, NodeUuid, PartitionId, ProducerEpoch, ProducerId, Sequence, TopicId, TopicName,
    TopicNameError, TopicPartition,
};
pub use offset::{Offset, OffsetRange};
pub use position::{EntryId, LeaderEpoch, LogIndex, Term};
pub use quota::{QuotaEntity, QuotaKind};
pub use record_id::RecordId;
pub use shares::UserName;
pub use timestamp::Timestamp;
pub use watermark::{Watermark, Watermarks};
