//! What the groups that read one topic were promised, and what they got. A message is a number, which is published only once.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Keeping {
    /// A message was confirmed while this group was among its readers.
    Confirmed { group: String, message: u32 },
    /// A message was discarded before this group became one of its readers.
    Discarded { group: String, message: u32 },
    /// A group has finished a message, or has found it waiting or dead.
    Found { group: String, message: u32 },
    /// The test has chosen a reason for which a group may lose messages.
    Chosen {
        group: String,
        reason: String,
        /// The messages that the cluster has counted for that reason; `None` for a consumer group, which has no counts.
        counted: Option<u64>,
    },
}
