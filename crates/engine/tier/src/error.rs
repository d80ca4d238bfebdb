//! The errors of reading and writing objects.

use highwater_bucket::BucketError;
use highwater_types::Offset;

/// The reason why records were not read from the bucket, or not written to it.
#[derive(Clone, Debug, thiserror::Error)]
pub enum TierError {
    /// The node was started without a bucket.
    #[error("the topic uses tiered storage, and this node has no bucket: set bucket.url and restart the node")]
    NoBucket,
    /// A request failed.
    #[error(transparent)]
    Bucket(#[from] BucketError),
    /// An object that the catalog lists does not exist.
    #[error("the object {key} is missing from the bucket: put a copy back, or delete the records up to its end")]
    Missing {
        /// The object.
        key: String,
    },
    /// An object is not what was written.
    #[error(
        "the object {key} in the bucket is damaged ({reason}): put a copy back, or delete the records up to its end"
    )]
    Damaged {
        /// The object.
        key: String,
        /// What is wrong with it.
        reason: String,
    },
    /// An object was different when it was read back.
    #[error(
        "the bucket returned other bytes for {key} than were uploaded; the records stay on disk: check the bucket's server"
    )]
    NotVerified {
        /// The object.
        key: String,
    },
    /// The bucket has a manifest from a later state of the partition.
    #[error(
        "the object {key} is newer than the cluster, as after a start from a backup: restore the cluster from the \
         bucket, or delete that object to continue from the backup"
    )]
    Superseded {
        /// That manifest.
        key: String,
    },
    /// The catalog of this replica has no object for an offset below its log.
    #[error("this replica knows no object with offset {0} yet: retry")]
    NotListed(Offset),
    /// A task ended before its work was done.
    #[error("the node is stopping")]
    Stopped,
}

impl TierError {
    pub(crate) fn damaged(key: &str, reason: impl ToString) -> Self {
        Self::Damaged { key: key.to_owned(), reason: reason.to_string() }
    }

    /// Returns whether repeating the request cannot help.
    pub const fn is_damage(&self) -> bool {
        matches!(self, Self::Missing { .. } | Self::Damaged { .. })
    }
}
