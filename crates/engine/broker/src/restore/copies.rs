//! Copies of a state in the bucket. Each has a key of its own, and the two newest of a directory are kept.

use bytes::Bytes;
use highwater_bucket::Bucket;
use highwater_metadata::MetadataImage;
use highwater_tier::{TierError, sealed, topic_prefix};
use highwater_types::wire::{DecodeError, Value};
use highwater_types::{Timestamp, TopicPartition, message};

use super::{RestoreError, Result};

/// The format of copies and seeds.
pub(super) const FORMAT: u8 = 1;
/// The format of a seed with records. An older version must refuse it, because it would begin another log.
pub(super) const FORMAT_WITH_RECORDS: u8 = 2;
/// The directory of the metadata's copies.
pub(super) const METADATA: &str = "state/metadata";
/// Has a directory for each node, whose copies list the ends of its replicas.
pub(super) const NODES: &str = "state/nodes";

/// Returns the directory of a coordinator's copies.
pub(super) fn of_coordinator(id: TopicPartition) -> String {
    format!("state/groups/{}/{}", id.topic, id.partition)
}

#[derive(Clone, Debug, Default)]
pub(super) struct StateCopy {
    pub(super) term: u64,

    pub(super) taken: Timestamp,
    pub(super) state: Bytes,
}

message! { StateCopy { term = 1, taken = 2, state = 3 } }

impl StateCopy {
    pub(super) async fn store(&self, bucket: &Bucket, directory: &str) -> Result<()> {
        let mut earlier = keys(bucket, directory).await?;
        let number = earlier.last().and_then(|key| number_of(key)).map_or(0, |last| last.saturating_add(1));
        let key = format!("{directory}/{:020}-{number:020}", self.term);
        if let Some(newer) = earlier.pop().filter(|last| *last >= key) {
            return Err(TierError::Superseded { key: newer }.into());
        }
        sealed::store(bucket, &key, sealed::encode(FORMAT, self)).await?;
        for old in earlier {
            bucket.delete(&old).await?;
        }
        Ok(())
    }
}

/// Returns whether the objects in a bucket are those of the cluster with this image, without regard to its claim.
///
/// The topics count only if the metadata is lost too, because a cluster that was restored from the bucket has the same ones.
pub(crate) async fn is_stored_by(bucket: &Bucket, image: &MetadataImage) -> Result<bool> {
    if let Some(key) = keys(bucket, METADATA).await?.pop() {
        let copy: StateCopy = get_sealed(bucket, &key).await?;
        return Ok(MetadataImage::from_bytes(&copy.state)?.cluster() == image.cluster());
    }
    let stored = bucket.directories("topics").await?;
    Ok(image.topics().any(|topic| stored.binary_search(&topic_prefix(topic.home())).is_ok()))
}

/// Returns the keys of the copies from the oldest to the newest.
pub(super) async fn keys(bucket: &Bucket, directory: &str) -> Result<Vec<String>> {
    Ok(bucket.list(directory).await?.into_iter().filter(|key| number_of(key).is_some()).collect())
}

fn number_of(key: &str) -> Option<u64> {
    key.rsplit_once('-')?.1.parse().ok()
}

pub(super) async fn get_sealed<T: Value>(bucket: &Bucket, key: &str) -> Result<T> {
    sealed::decode(FORMAT_WITH_RECORDS, &bucket.get(key).await?).map_err(|error| match error {
        DecodeError::Empty | DecodeError::Malformed { .. } => {
            RestoreError::Damaged { key: key.to_owned(), reason: error.to_string() }
        }
        newer => newer.into(),
    })
}
