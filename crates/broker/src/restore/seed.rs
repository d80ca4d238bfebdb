//! The beginning of a restored log. It is an object that never changes, so that a replica which starts late begins like
//! the others.
//!
//! Invariant: the vote is written last. A replica without one has taken no part in its Raft group, and begins anew.

use std::sync::Arc;

use bytes::Bytes;
use highwater_bucket::Bucket;
use highwater_metadata::Origin;
use highwater_storage::{DataDir, EntryKind, LogKey, LogOptions, NewEntry};
use highwater_tier::{Tier, TierError, sealed, topic_prefix};
use highwater_types::{EntryId, NodeId, Offset, OffsetRange, PartitionId, Timestamp, message};

use super::Result;
use super::copies::{FORMAT, get_sealed};
use crate::raft::{offline, seed};
use crate::recover::gaps;
use crate::runtime::blocking;

#[derive(Clone, Debug, Default)]
pub(super) struct Seed {
    /// The last entry that the state includes.
    pub(super) index: u64,
    pub(super) state: Bytes,
    /// The offset after the restored records.
    pub(super) end: Offset,
    /// The offset after the gap that follows them.
    pub(super) continues_at: Offset,
    pub(super) made: Timestamp,
}

message! { Seed { index = 1, state = 2, end = 3, continues_at = 4, made = 5 } }

fn object_key(origin: &Origin, partition: PartitionId) -> String {
    format!("{}/{partition}/seeds/{:016x}", topic_prefix(origin.home), origin.attempt)
}

impl Seed {
    pub(super) async fn store(&self, bucket: &Bucket, origin: &Origin, partition: PartitionId) -> Result<()> {
        Ok(sealed::store(bucket, &object_key(origin, partition), sealed::encode(FORMAT, self)).await?)
    }

    /// Writes the log of one of the first voters. Blocks.
    pub(super) fn write(self, data: &DataDir, key: LogKey, term: u64, node: NodeId, voters: &[NodeId]) -> Result<()> {
        if data.has_log(key)? {
            data.delete_log(key)?;
        }
        let (log, _) = data.open_log(key, LogOptions::default())?;
        let mut id = EntryId::new(term, self.index);
        seed::begin_after(&log, id, self.end, voters, self.state)?;
        for (payload, _) in gaps(OffsetRange::new(self.end, self.continues_at), self.made) {
            id.index = id.index.next();
            log.append(
                &[NewEntry { id, kind: EntryKind::Data, payload, expected_base_offset: None }],
                self.made,
                None,
            )?;
        }
        log.close()?;
        // The next attempt must not take a vote that is only in memory for the end of this one.
        Ok(offline::begin_term(data, key, id.term, node).inspect_err(|_| data.votes().remove(key))?)
    }
}

/// Writes the log of a restored partition, if this node is one of its first voters and has not done so before.
pub(crate) async fn seed_replica(
    data: &Arc<DataDir>,
    tier: Option<&Tier>,
    origin: &Origin,
    key: LogKey,
    node: NodeId,
) -> Result<()> {
    let partition = PartitionId::new(key.number());
    let voters = origin.voters(partition).unwrap_or_default().to_vec();
    if !voters.contains(&node) || data.generation(key).number > 0 || data.votes().get(key).is_some() {
        return Ok(());
    }
    let seed: Seed = get_sealed(tier.ok_or(TierError::NoBucket)?.bucket(), &object_key(origin, partition)).await?;
    let (data, term) = (Arc::clone(data), origin.term);
    blocking(move || seed.write(&data, key, term, node, &voters)).await.map_err(|_| TierError::Stopped)?
}
