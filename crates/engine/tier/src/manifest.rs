//! The manifest of a partition: what a restore needs to know about it.
//!
//! Each manifest has a key of its own: the term, the revision of the catalog, and a running number. So neither a deposed
//! leader, nor an upload that arrives late or damaged, replaces the manifest that a restore would use.

use bytes::Bytes;
use highwater_bucket::Bucket;
use highwater_types::wire::DecodeError;
use highwater_types::{Offset, Timestamp, message};

use crate::{Catalog, Folder, TierError, sealed};

const FORMAT: u8 = 1;
const DIRECTORY: &str = "manifests";
/// How often a reader lists the manifests if a running leader keeps replacing them.
const LISTINGS_MAX: usize = 8;

/// The state of a partition, as its leader stored it in the bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Manifest {
    /// The term of the leader.
    pub term: u64,
    /// The time at which the state was taken.
    pub taken: Timestamp,
    /// The objects.
    pub catalog: Catalog,
    /// The first offset that was readable.
    pub log_start: Offset,
    /// The high watermark, which may be beyond the objects.
    pub committed: Offset,
    /// The image of the queues; empty if there never was one.
    pub queues: Bytes,
    /// The table of transactions; empty if there never was one.
    pub transactions: Bytes,
    /// The start and the end of each gap.
    pub gaps: Vec<(Offset, Offset)>,
}

message! { Manifest {
    term = 1, taken = 2, catalog = 3, log_start = 4, committed = 5, queues = 6, transactions = 7, gaps = 8,
} }

impl Folder {
    /// Stores a manifest, verifies it, and then deletes all earlier ones.
    pub async fn store_manifest(&self, manifest: Manifest) -> Result<(), TierError> {
        let (bucket, directory) = (self.bucket().clone(), self.directory(DIRECTORY));
        let store = async move {
            let earlier = manifest_keys(&bucket, &directory).await?;
            let number = earlier.last().and_then(|key| number_of(key)).map_or(0, |last| last.saturating_add(1));
            let key = format!("{directory}/{:020}-{:020}-{number:020}", manifest.term, manifest.catalog.revision);
            if let Some(newer) = earlier.last().filter(|last| **last >= key) {
                return Err(TierError::Superseded { key: newer.clone() });
            }
            sealed::store(&bucket, &key, sealed::encode(FORMAT, &manifest)).await?;
            for key in earlier {
                bucket.delete(&key).await?;
            }
            Ok(())
        };
        self.bucket().spawn(store).await.map_err(|_| TierError::Stopped)?
    }

    /// Returns the newest manifest; `None` if the partition has stored none.
    ///
    /// A damaged one is passed over if an earlier one is left: its leader stopped before it could verify the upload, and so
    /// has deleted nothing since.
    pub async fn newest_manifest(&self) -> Result<Option<Manifest>, TierError> {
        let directory = self.directory(DIRECTORY);
        let (mut keys, mut listings) = (manifest_keys(self.bucket(), &directory).await?, 1);
        while let Some(key) = keys.pop() {
            match self.bucket().get(&key).await {
                Err(error) if error.is_missing() && listings < LISTINGS_MAX => {
                    (keys, listings) = (manifest_keys(self.bucket(), &directory).await?, listings + 1);
                }
                object => match sealed::decode(FORMAT, &object?) {
                    Err(DecodeError::Empty | DecodeError::Malformed { .. }) if !keys.is_empty() => {}
                    manifest => return manifest.map(Some).map_err(|error| TierError::damaged(&key, error)),
                },
            }
        }
        Ok(None)
    }
}

/// Returns the keys from the oldest to the newest, without files that other programs have left there.
async fn manifest_keys(bucket: &Bucket, directory: &str) -> Result<Vec<String>, TierError> {
    Ok(bucket.list(directory).await?.into_iter().filter(|key| number_of(key).is_some()).collect())
}

fn number_of(key: &str) -> Option<u64> {
    key.rsplit_once('-')?.1.parse().ok()
}
