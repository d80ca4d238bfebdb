//! The last uploads of a deleted topic. Its other replicas may be closed already, so only the manifest lists them.
//!
//! Never: deletes records from the bucket.

use highwater_types::Term;

use super::{Offload, Result, Round};
use crate::partition::PartitionHandle;

/// Keeps the keys apart from those of a round that is still running, here or at a newer leader.
const TERMS_AHEAD: u64 = 100;

impl PartitionHandle {
    /// Uploads all decided records and the state of the queues.
    pub(crate) async fn offload_last(&self, given: Offload<'_>) -> Result<()> {
        let (led, folder) = (self.leadership(), self.reader.folder()?);
        if !led.serves_writes || folder.newest_manifest().await?.is_some_and(|newest| newest.term > led.term.get()) {
            return Ok(());
        }
        let term = Term::new(led.term.get() + TERMS_AHEAD);
        let mut round = Round { handle: self, given, term, catalog: self.reader.catalog(), is_last: true };
        loop {
            let has_more = round.upload().await?;
            round.store_manifest(&folder).await?;
            if !has_more {
                return Ok(());
            }
        }
    }
}
