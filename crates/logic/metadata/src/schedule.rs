//! Schedules: messages that the cluster stores at recurring times (`docs/adr/193`).
//!
//! Owns: what a schedule is, and when it occurs. How far it has run is stored in the partition of its messages.

mod cron;
mod table;
mod timetable;

use std::sync::Arc;

use bytes::Bytes;
use highwater_types::{PartitionId, Timestamp, TopicName, UserName, message, oneof};

pub use self::table::{Schedules, TopicSchedules};
pub use self::timetable::{Timetable, Timing};

/// The memory of all schedules of a cluster.
pub const SCHEDULES_BYTES_MAX: usize = 32 << 20;
/// The largest message, with its key and its headers. Every node keeps it in memory.
const MESSAGE_BYTES_MAX: usize = 16 << 10;
/// What a schedule takes beside its message: in the metadata, and in the replicas of its partition.
const OVERHEAD_BYTES: usize = 1 << 10;
const NAME_BYTES_MAX: usize = 128;
const HEADERS_MAX: usize = 32;
/// The most missed occurrences that a schedule may store afterwards.
const CATCH_UP_MAX: u32 = 1_000;

/// A schedule. It ends with its topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schedule {
    pub topic: TopicName,
    /// Unique within the topic.
    pub name: String,
    pub timing: Timing,
    pub message: ScheduledMessage,
    /// The number of missed occurrences that are stored afterwards.
    pub catch_up: u32,
    /// True if an occurrence is skipped while the message of the last one is unfinished.
    pub skips_overlap: bool,
    /// The user whose permission each occurrence needs; `None` if it was set without a user.
    pub owner: Option<Owner>,
    /// The partition of its messages. The cluster sets this field and the following ones.
    pub partition: PartitionId,
    pub is_paused: bool,
    pub created_at: Timestamp,
    /// The time after which it occurs: when it was created or resumed, or got another timing or partition.
    pub since: Timestamp,
    /// The last period with occurrences that a pause or another timing has ended. They may not all be stored yet.
    pub earlier: Option<Period>,
}

message! {
    Schedule {
        topic = 1, name = 2, timing = 3, message = 4, catch_up = 5, skips_overlap = 6, owner = 7, partition = 8,
        is_paused = 9, created_at = 10, since = 11, earlier = 12,
    }
}

/// A time in which a schedule has occurred with one timing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Period {
    pub timing: Timing,
    pub since: Timestamp,
    pub until: Timestamp,
}

message! { Period { timing = 1, since = 2, until = 3 } }

impl Period {
    /// Returns the times at which the schedule has occurred.
    ///
    /// # Errors
    /// The reason why its timing is invalid.
    pub fn timetable(&self) -> Result<Timetable, String> {
        Ok(Timetable::new(&self.timing, self.since)?.ending_at(self.until))
    }
}

/// What each occurrence stores.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScheduledMessage {
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<(String, Option<Bytes>)>,
}

message! { ScheduledMessage { key = 1, value = 2, headers = 3 } }

/// The user who has last set a schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner {
    pub user: UserName,
    /// The IP address from which the user did that, because rules can depend on it; empty if there was none.
    pub address: String,
    /// True if a certificate or an identity provider named the user, who then needs no account.
    pub is_external: bool,
}

message! { Owner { user = 1, address = 2, is_external = 3 } }

/// A change to the schedules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScheduleCommand {
    /// Creates or replaces a schedule.
    Set(Arc<Schedule>),
    /// Pauses or resumes one.
    Pause { topic: TopicName, name: String, is_paused: bool },
    /// Removes one if it exists.
    Remove { topic: TopicName, name: String },
}

oneof! {
    ScheduleCommand {
        Set(schedule) = 1,
        Pause { topic = 1, name = 2, is_paused = 3 } = 2,
        Remove { topic = 1, name = 2 } = 3,
    }
}

impl Schedule {
    /// Returns the times at which it occurs.
    ///
    /// # Errors
    /// The reason why its timing is invalid.
    pub fn timetable(&self) -> Result<Timetable, String> {
        Timetable::new(&self.timing, self.since)
    }

    /// Checks everything that does not depend on the cluster.
    ///
    /// # Errors
    /// The reason why the schedule cannot exist.
    pub fn check(&self) -> Result<(), String> {
        if self.name.len() > NAME_BYTES_MAX || TopicName::new(&self.name).is_err() {
            return Err(format!("a name must have 1 to {NAME_BYTES_MAX} letters, digits, '.', '_' and '-'"));
        }
        if self.message.bytes() > MESSAGE_BYTES_MAX || self.message.headers.len() > HEADERS_MAX {
            return Err(format!(
                "its message exceeds the limit of {MESSAGE_BYTES_MAX} bytes or of {HEADERS_MAX} headers; let the message \
                 refer to the data"
            ));
        }
        if self.catch_up > CATCH_UP_MAX {
            return Err(format!("it can catch up at most {CATCH_UP_MAX} occurrences"));
        }
        if self.skips_overlap && self.catch_up > 1 {
            return Err(
                "occurrences that it catches up would overlap; catch up at most 1, or allow overlaps".to_owned()
            );
        }
        if self.timetable()?.next_after(self.since).is_none() {
            return Err(format!("'{}' never occurs, because none of its months has such a day", self.timing.cron));
        }
        Ok(())
    }

    /// Returns what it counts against the limit of all schedules.
    pub fn bytes(&self) -> usize {
        OVERHEAD_BYTES + self.message.bytes()
    }
}

impl ScheduledMessage {
    fn bytes(&self) -> usize {
        let bytes = |part: &Option<Bytes>| part.as_ref().map_or(0, Bytes::len);
        let headers: usize = self.headers.iter().map(|(name, value)| name.len() + bytes(value)).sum();
        bytes(&self.key) + bytes(&self.value) + headers
    }
}
