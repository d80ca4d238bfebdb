//! Brings back a cluster or a deleted topic from the bucket.
//!
//! | files | |
//! |---|---|
//! | `archive`, `copies` | stores the metadata, the groups and the ends of partitions |
//! | `uploaded_until`, `pending` | how the positions of groups and queues wait for the records before them |
//! | `urgency` | how a stop makes these and the records go to the bucket at once |
//! | `plan` | finds how far each partition comes back |
//! | `queue_groups` | gives all partitions of a topic the same queue groups |
//! | `seed` | what the first replicas of a restored partition begin their logs with |
//! | `cluster` | prepares the data directory of a new cluster's first node |
//! | `deleted` | restores a deleted topic, or removes its objects after the grace period |
//!
//! Invariants:
//! - A restore deletes no object, so it may be repeated. It copies only the records of compacted topics.
//! - A restored log continues after a gap, in a term above all that the bucket knows. Keys contain the term, so a late
//!   upload of the old leader replaces nothing.

mod archive;
mod cluster;
mod copies;
mod deleted;
mod error;
mod pending;
mod plan;
mod queue_groups;
mod seed;
mod uploaded_until;
mod urgency;

pub(crate) use self::archive::Archive;
pub use self::cluster::{ClusterPlan, RestoreOptions};
pub(crate) use self::copies::is_stored_by;
pub use self::deleted::DeletedTopics;
pub(crate) use self::deleted::LastRecords;
pub use self::error::RestoreError;
pub(crate) use self::pending::Pending;
pub use self::plan::{PartitionPlan, SKIPPED_OFFSETS, TopicPlan};
pub(crate) use self::queue_groups::QueueGroups;
pub(crate) use self::seed::Seeding;
pub(crate) use self::uploaded_until::UploadedUntil;
pub(crate) use self::urgency::Urgency;

type Result<T, E = RestoreError> = std::result::Result<T, E>;

/// The most partitions of a topic, or topics of a cluster, that wait for the bucket at a time.
const CONCURRENT_MAX: usize = 16;
