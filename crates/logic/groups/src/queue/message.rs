//! The messages and scans that the caller passes to a queue: the interface between the log and the queue.
//!
//! The caller reads the log ahead of the workers, one part after the other, and offers what the queue needs from each
//! message's headers. [`LeaseTable::next_scan`](super::LeaseTable::next_scan) returns the part that the queue needs next:
//! after everything scanned so far, without messages that are done, and once more for messages that were dead and are
//! redriven. The queue keeps nothing about messages that are done.

use highwater_types::{Offset, OffsetRange, Timestamp};

use super::ids::{KeyHash, Priority, Reason, Tenant};

/// The header of a record that is the copy of a message which the source of a mirror may have delivered.
pub const FROM_SOURCE: &str = "highwater-redelivered";

/// The properties of a message that a queue uses. Times are absolute: the caller adds a delay to the timestamp of the
/// record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Message {
    pub offset: Offset,
    pub key: Option<KeyHash>,
    pub priority: Priority,
    /// The tenant that it belongs to.
    pub tenant: Tenant,
    /// The timestamp of its record.
    pub timestamp: Timestamp,
    /// The earliest delivery time.
    pub deliver_at: Option<Timestamp>,
    /// The end of its time to live.
    pub expires_at: Option<Timestamp>,
    /// Whether it has the header [`FROM_SOURCE`].
    pub is_from_source: bool,
    /// False if its key does not make it a newer version of another message, or an older one.
    pub is_version: bool,
}

impl Message {
    /// Returns a message without any of these headers.
    pub fn plain(offset: Offset) -> Self {
        Self {
            offset,
            key: None,
            priority: Priority::DEFAULT,
            tenant: Tenant::default(),
            timestamp: Timestamp::default(),
            deliver_at: None,
            expires_at: None,
            is_from_source: false,
            is_version: true,
        }
    }
}

/// A part of the log that was read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scan {
    /// The range that was read. It starts where the wanted range starts and may be shorter.
    pub range: OffsetRange,
    /// The messages in the range, by offset.
    pub messages: Vec<Message>,
    /// The messages in the range whose records cannot be read. An offset that is in neither list holds no message.
    pub unreadable: Vec<Unreadable>,
    /// The average size of the records that were read.
    pub record_bytes: u64,
}

/// A message whose record is permanently unreadable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unreadable {
    pub offset: Offset,
    /// The reason, for people.
    pub reason: Reason,
}
