//! What the members of one group with `group.protocol=consumer` did with the permanent topic. That protocol has no
//! generations, so these members are judged by the order of their events.

use serde::{Deserialize, Serialize};

/// An event of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Member {
    /// It is about to send its first heartbeat.
    Started { member: u32 },
    /// It was given a partition.
    Took {
        member: u32,
        /// The number of the partition.
        partition: u32,
    },
    /// It received a record.
    Read {
        member: u32,
        /// The number of the partition.
        partition: u32,
        /// The offset of the record.
        offset: u64,
    },
    /// It has stopped reading a partition, and has not yet told the coordinator.
    #[serde(alias = "lost")]
    GaveUp {
        member: u32,
        /// The number of the partition.
        partition: u32,
    },
}
