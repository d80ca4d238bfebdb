//! The hard caps of consumer groups. The relations between them are checked at compile time.
//!
//! They apply whatever the configuration says.

/// The longest group id, in bytes. Kafka has no maximum; consumer groups are often named after a topic, so a topic's
/// maximum applies.
pub const GROUP_ID_BYTES_MAX: usize = 249;

/// The longest instance id, client id and host, in bytes.
pub const CLIENT_TEXT_BYTES_MAX: usize = 249;

/// The longest member id, in bytes: a client id or an instance id, a hyphen, and 32 hexadecimal digits, with a reserve.
pub const MEMBER_ID_BYTES_MAX: usize = 320;

/// The longest name of a protocol or of a protocol type, in bytes.
pub const PROTOCOL_NAME_BYTES_MAX: usize = 64;

/// The most protocols that one member may offer.
pub const MEMBER_PROTOCOLS_MAX: usize = 16;

/// The most bytes that one member may add to a consumer group: metadata of its protocols, subscription and owned
/// partitions.
pub const MEMBER_BYTES_MAX: usize = 256 * 1024;

/// The most bytes that the members of one consumer group may add together.
pub const GROUP_MEMBERS_BYTES_MAX: usize = 3 * 1024 * 1024;

/// The most members of one consumer group.
pub const GROUP_MEMBERS_MAX: usize = 5_000;

/// The most bytes of the assignments of one generation.
pub const GROUP_ASSIGNMENTS_BYTES_MAX: usize = 3 * 1024 * 1024;

/// The most partitions that the server assigns in one consumer group.
pub const GROUP_PARTITIONS_MAX: usize = 100_000;

/// The most consumer groups of one coordinator.
pub const COORDINATOR_GROUPS_MAX: usize = 55_000;

/// The most partitions in one request about offsets.
pub const REQUEST_PARTITIONS_MAX: usize = 20_000;

/// The most bytes of text in one commit.
pub const COMMIT_METADATA_BYTES_MAX: usize = 1024 * 1024;

/// The longest text of one offset, in bytes (Kafka's limit).
pub const OFFSET_METADATA_BYTES_MAX: usize = 4_096;

/// The most offsets of one consumer group.
pub const GROUP_OFFSETS_MAX: usize = 100_000;

/// The most bytes of text in the offsets of one consumer group.
pub const GROUP_METADATA_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The longest session timeout, in milliseconds.
pub const SESSION_TIMEOUT_MS_MAX: u32 = 30 * 60 * 1_000;

/// The shortest rebalance timeout, in milliseconds; a shorter one in a request is raised to it.
pub const REBALANCE_TIMEOUT_MS_MIN: u32 = 1_000;

/// The time that a new member may wait in one join round, in milliseconds (Kafka's value): its client may be gone by
/// then.
pub const NEW_MEMBER_WAIT_MS: u64 = 5 * 60 * 1_000;

/// The shortest heartbeat interval of a member that waits for partitions, in milliseconds.
pub const WAITING_INTERVAL_MS_MIN: u32 = 100;

/// An incremental group pauses between two assignments: one millisecond for this many partitions and subscribed topics.
pub const ASSIGNED_PER_MS: usize = 200;

/// The time that sessions keep a consumer group without members, in milliseconds. Within this time the image usually
/// catches up.
pub const SETTLE_MS: u64 = 1_000;

/// The most consumer groups that one part of a sweep examines.
pub const SWEEP_GROUPS_MAX: usize = 1_000;

/// The most offsets in one record of expired offsets.
pub const EXPIRY_PARTITIONS_MAX: usize = 10_000;

/// The most consumer groups whose deadlines one tick handles. When more are due, the next tick is due at once.
pub const TICK_GROUPS_MAX: usize = 256;

/// The size of the records after which a tick stops, in bytes. The next tick is then due at once.
pub const TICK_BYTES_MAX: usize = 512 * 1024;

/// The pause between two parts of a sweep, in milliseconds.
pub const SWEEP_PAUSE_MS: u64 = 50;

// The records of one decision must fit into one log entry.
const ENTRY_BYTES_MAX: usize = highwater_types::limits::BATCH_BYTES_COMPATIBLE;
const _: () = assert!(
    TICK_BYTES_MAX + GROUP_MEMBERS_BYTES_MAX + GROUP_ASSIGNMENTS_BYTES_MAX + GROUP_PARTITIONS_MAX * 8 < ENTRY_BYTES_MAX
);
const _: () = assert!(COMMIT_METADATA_BYTES_MAX + REQUEST_PARTITIONS_MAX * 64 < ENTRY_BYTES_MAX);
const _: () = assert!(CLIENT_TEXT_BYTES_MAX + 1 + 32 <= MEMBER_ID_BYTES_MAX);
