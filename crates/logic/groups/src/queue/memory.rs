//! What the parts of a queue take of the memory of a node. The figures include the slack of trees and of the allocator.

/// A queue with its lease table and its allowance.
pub(super) const QUEUE_BYTES: usize = 8 << 10;
/// A scanned message, with its places in the indexes.
pub(super) const SLOT_BYTES: usize = 128;
/// An assignment, or the room for the entry of a leased message: its failure cannot be refused.
pub(super) const LEASE_BYTES: usize = 256;
/// A worker or an assignee, with the longest name.
pub(super) const WORKER_BYTES: usize = 512;
/// A tenant with messages, with its places in the indexes.
pub(super) const TENANT_BYTES: usize = 384;
/// A run of a tenant's messages in the backlog.
pub(super) const RUN_BYTES: usize = 32;
/// The limits of a single tenant, with the longest name.
pub(super) const TENANT_LIMITS_BYTES: usize = 320;
/// An entry without its journal.
pub(super) const ENTRY_BYTES: usize = 128;
/// An attempt without its texts.
pub(super) const ATTEMPT_BYTES: usize = 128;
/// A range of offsets in a set.
pub(super) const RANGE_BYTES: usize = 8;
/// A span of delayed messages in one index.
pub(super) const SPAN_BYTES: usize = 64;
/// A retained record without its bytes.
pub(super) const RECORD_BYTES: usize = 128;
