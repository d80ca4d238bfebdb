//! The hard caps of queues. The relations between them are checked at compile time.
//!
//! They apply whatever the settings of a queue group say.

pub use highwater_types::queue::REASON_BYTES_MAX;
pub use highwater_types::queue::settings::BACKOFF_MS_MAX;

/// The longest name of a worker, in bytes.
pub const WORKER_ID_BYTES_MAX: usize = 249;

/// The most attempts in the journal of a message; older ones are dropped. The count of attempts is unaffected.
pub const JOURNAL_ATTEMPTS_MAX: usize = 16;

/// The most messages that one acquire hands out.
pub const ACQUIRE_MAX: usize = 10_000;

/// The most outcomes in one request.
pub const REQUEST_OUTCOMES_MAX: usize = 5_000;

/// The most ranges of offsets in one request about dead messages.
pub const REQUEST_RANGES_MAX: usize = 10_000;

/// The most dead messages that one redrive or drop changes; the answer says whether more remain.
pub const REQUEST_DEAD_MAX: usize = 10_000;

/// A replay waits while the queue has this many messages that were replayed, redriven or have failed. Each is in memory and
/// in every snapshot.
pub const REPLAYED_OPEN_MAX: usize = 100_000;

/// The most events that one tick handles. When more are due, the next tick is due at once.
pub const TICK_EVENTS_MAX: usize = 2_000;

/// The most offsets that a queue requests in one scan.
pub const SCAN_OFFSETS_MAX: u64 = 4_096;

/// With room for fewer messages than this the window counts as full, so that the log is not read for one message at a
/// time.
pub const SCAN_OFFSETS_MIN: usize = 256;

/// The number of messages that may always be scanned, regardless of the number of ranges: only acks of scanned messages
/// merge ranges.
pub const SLOTS_MIN: usize = 1_024;

/// The most bytes of records of unfinished messages that one queue keeps after retention deleted them from the log.
/// They are in memory and in every snapshot.
pub const RETAINED_BYTES_MAX: usize = 16 << 20;

/// The most ranges of messages that a queue remembers for each ending other than an ack.
pub const ENDING_RANGES_MAX: usize = 10_000;

/// The most ranges of messages that one purge cancels; the answer says whether more remain.
pub const PURGE_RANGES_MAX: usize = 50_000;

/// The most ranges of one priority in the priority index.
pub const INDEX_RANGES_MAX: usize = 1_024;

/// The priority index is recorded whenever this many offsets were read for it, which bounds what a new leader reads again.
pub const INDEX_RECORD_OFFSETS: u64 = 50_000;

/// The same bound in bytes, for large messages.
pub const INDEX_RECORD_BYTES: u64 = 32 << 20;

/// The most delayed messages that have slots, whatever their times are. The others wait on disk.
pub const DELAYED_SLOTS_MAX: usize = 1_024;
/// The same limit for those that are due within [`DELAYED_SOON_MS`].
pub const DELAYED_SOON_MAX: usize = 65_536;
/// The time within which a delayed message is likely to be worth a slot.
pub const DELAYED_SOON_MS: u64 = 10_000;
/// The most ranges of done messages that lie between delayed ones without counting against the window. Every snapshot has
/// them.
pub const DELAYED_RANGES_MAX: usize = 20_000_000;
/// The index of delayed messages is recorded whenever this much was read for it, which bounds what a new leader reads again.
pub const DELAYS_RECORD_BYTES: u64 = 8 << 20;
/// The most spans in one such record.
pub const DELAYS_RECORD_SPANS_MAX: usize = 8_192;
/// The longest distance between two messages that are scanned again with one read.
pub const RESCAN_GAP_MAX: u64 = 64;

/// The most bytes of leases that a queue passes to the next leader: about 50,000 leases. The others end.
pub const HANDOVER_BYTES_MAX: usize = 4 << 20;

/// The most bytes of results that the queue groups of a partition keep together.
pub const RESULTS_BYTES_MAX: usize = 32 << 20;

/// The most bytes of records in one request to keep them.
pub const REQUEST_RETAINED_BYTES_MAX: usize = 1 << 20;

/// The most assignees of a queue before those without messages are forgotten.
pub const ASSIGNEES_MAX: usize = 10_000;
/// The most assignments whose messages were erased, or have no lease for another reason. The oldest end first.
pub const ASSIGNED_WITHOUT_LEASE_MAX: usize = 100_000;
/// The most separate ranges of erased records in a partition. Every snapshot has them.
pub const ERASED_RANGES_MAX: usize = 1_000_000;
/// The most ranges in one erasure. Each queue group may need a record of them all.
pub const REQUEST_ERASED_MAX: usize = 1_000;
/// The most memory for the notes of a partition.
pub const NOTES_BYTES_MAX: usize = 32 << 20;

/// The most tenants of a queue that have limits of their own. Every description of the queue lists them.
pub const LIMITED_TENANTS_MAX: usize = 1_000;
/// The longest name of such a tenant, in bytes.
pub const TENANT_BYTES_MAX: usize = 128;

// One decision must fit into one log entry, even when every outcome is a failure with a reason of maximum length. An
// attempt holds a worker id, a reason and a few numbers.
const ENTRY_BYTES_MAX: usize = highwater_types::limits::BATCH_BYTES_COMPATIBLE;
const ATTEMPT_BYTES_MAX: usize =
    WORKER_ID_BYTES_MAX + REASON_BYTES_MAX + 64 + crate::consumer::limits::GROUP_ID_BYTES_MAX;
// Every decision also handles the events that are due.
const _: () = assert!((REQUEST_OUTCOMES_MAX + TICK_EVENTS_MAX) * ATTEMPT_BYTES_MAX < ENTRY_BYTES_MAX);
const _: () = assert!(HANDOVER_BYTES_MAX + PURGE_RANGES_MAX * 20 < ENTRY_BYTES_MAX);
const _: () = assert!((REQUEST_RANGES_MAX + REQUEST_DEAD_MAX) * 32 < ENTRY_BYTES_MAX / 8);

/// The most replaced messages of a queue whose successors are known.
pub const REPLACEMENTS_MAX: usize = 10_000;

/// The most bytes of the annotations of one message.
pub const ANNOTATIONS_BYTES_MAX: usize = 8 << 10;
/// A queue whose entries take this much memory takes no further annotations.
pub const ANNOTATED_ENTRIES_BYTES_MAX: usize = 64 << 20;
