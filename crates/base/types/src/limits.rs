//! All hard limits, and compile-time checks of the relations between them.
//!
//! No configuration can exceed these limits.

/// Maximum length of a topic name in bytes, as in Kafka.
pub const TOPIC_NAME_BYTES_MAX: usize = 249;

/// Maximum size of a record batch in bytes that can be configured: a value of 16 MiB with its key and headers.
pub const BATCH_BYTES_MAX: usize = 17 * 1024 * 1024;

/// Maximum size of a record batch in bytes that nodes and clients of every version can handle. A topic can allow more
/// from [`FeatureLevel::NINE`](crate::FeatureLevel::NINE) on.
pub const BATCH_BYTES_COMPATIBLE: usize = 8 * 1024 * 1024;

/// Default for the maximum size of a record batch in bytes. The default of Kafka's `max.message.bytes` is 1 MiB + 12.
pub const BATCH_BYTES_DEFAULT: usize = 1024 * 1024 + 12;

/// Maximum number of records in a batch. Limits the memory that is allocated because of one length field.
pub const BATCH_RECORDS_MAX: usize = 1_000_000;

/// Maximum size in bytes of the decompressed records of a batch.
pub const BATCH_DECOMPRESSED_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Maximum number of headers of a record.
pub const RECORD_HEADERS_MAX: usize = 1_024;

/// Maximum size of a record in bytes, as encoded in its decompressed batch. Such a record fits into a message with
/// everything that surrounds it, although headers take slightly more space there than in a batch.
pub const RECORD_BYTES_MAX: usize = MESSAGE_BYTES_MAX - 128 * 1024;

/// Replaces [`RECORD_BYTES_MAX`] in a topic that allows at most [`BATCH_BYTES_COMPATIBLE`], so that clients which
/// accept messages of only 16 MiB can read all of it.
pub const RECORD_BYTES_COMPATIBLE: usize = 16 * 1024 * 1024 - 128 * 1024;

/// Maximum size in bytes of a gRPC message that a server or a client decodes.
pub const MESSAGE_BYTES_MAX: usize = 18 * 1024 * 1024;

/// Maximum size in bytes of the records in one read response. A single larger batch is still sent whole.
pub const READ_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Maximum size in bytes of the records or batches in a response, unless the request sets another limit. The encoded
/// message stays below 4 MiB, which is the default limit of gRPC clients in most languages.
pub const ANSWER_BYTES_DEFAULT: usize = 4_000_000;

/// Maximum time in milliseconds that a read request can wait for records.
pub const READ_WAIT_MS_MAX: u64 = 60_000;

/// Maximum number of partitions of a topic.
pub const TOPIC_PARTITIONS_MAX: u32 = 10_000;

/// Maximum number of replicas of a partition. More would slow down every write without making the data safer.
pub const REPLICAS_MAX: u32 = 9;

/// Maximum number of nodes in a cluster. Every node stores the metadata and connects to every other node.
pub const CLUSTER_NODES_MAX: usize = 256;

/// Maximum number of batches that one producer may have in flight to one partition, as in Kafka.
pub const PRODUCER_BATCHES_IN_FLIGHT_MAX: usize = 5;

// A batch must fit into a message with everything that surrounds it. Otherwise it could be stored but never read.
const _: () = assert!(BATCH_BYTES_MAX + 64 * 1024 <= MESSAGE_BYTES_MAX);
const _: () = assert!(READ_BYTES_MAX <= BATCH_BYTES_COMPATIBLE);
// The smallest batches have 68 bytes and take 2 more bytes each in a message.
const _: () = assert!(ANSWER_BYTES_DEFAULT / 68 * 70 + 16 * 1024 <= 4 * 1024 * 1024);
// Therefore only a compressed batch can contain a record that is too large.
const _: () = assert!(BATCH_BYTES_MAX <= RECORD_BYTES_MAX);
const _: () = assert!(BATCH_BYTES_COMPATIBLE <= RECORD_BYTES_COMPATIBLE);
const _: () = assert!(BATCH_BYTES_DEFAULT <= BATCH_BYTES_COMPATIBLE);
const _: () = assert!(BATCH_BYTES_MAX <= BATCH_DECOMPRESSED_BYTES_MAX);
