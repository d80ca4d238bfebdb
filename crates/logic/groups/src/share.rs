//! The members of Kafka's share groups, and the partitions from which each of them fetches.
//!
//! A coordinator decides for its share groups along with its consumer groups, so that a name belongs to only one of them.
//!
//! Never: knows offsets or locks. Those are in the [queue group](crate::queue) of the same name in each partition, and
//! they do not depend on assignments, so several members may have the same partition.

mod assignor;
mod command;
mod image;
mod memory;
mod record;
mod sessions;
#[cfg(test)]
mod tests;

pub use assignor::{ASSIGNOR, Assignment};
pub use command::{Answer, Command, Description, Heartbeat, MemberDescription, Request, ShareError};
pub(crate) use image::ShareImage;
pub use record::{Member, Rack, Record};
pub(crate) use sessions::ShareSessions;

/// The most members of one share group (Kafka's default).
pub const MEMBERS_MAX: usize = 200;
/// The longest member id, in bytes (Kafka's limit). The client chooses the id.
pub const MEMBER_ID_BYTES_MAX: usize = 36;
/// The most topics in a subscription, or in a request that changes offsets.
pub const TOPICS_MAX: usize = 1_000;
