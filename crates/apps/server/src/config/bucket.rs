//! The settings of the bucket, and how a node or a command opens it.

use highwater_bucket::{Bucket, BucketError, BucketOptions, Location};
use highwater_tier::Tier;
use highwater_types::BucketId;

/// The bucket for tiered storage and restores.
#[derive(Clone, Debug)]
pub struct BucketConfig {
    /// Its place; `None` if the node has no bucket.
    pub location: Option<Location>,
    /// Its times.
    pub options: BucketOptions,
    /// The memory for records that were read from it, in bytes.
    pub cache_bytes: usize,
    /// A lost bucket whose place it takes.
    pub replaces: Option<BucketId>,
}

impl BucketConfig {
    /// Opens the bucket, without a request to it.
    ///
    /// # Errors
    /// If there are no credentials, or the variables and files of AWS are invalid.
    pub fn open(&self) -> Result<Option<Bucket>, BucketError> {
        self.location.as_ref().map(|location| Bucket::open(location, self.options)).transpose()
    }

    /// Opens the bucket with its cache.
    ///
    /// # Errors
    /// As [`BucketConfig::open`].
    pub fn open_tier(&self) -> Result<Option<Tier>, BucketError> {
        Ok(self.open()?.map(|bucket| Tier::new(bucket, self.cache_bytes).replacing(self.replaces)))
    }
}
