//! Makes an object of batches in the log.

use highwater_tier::{ObjectBuilder, Stored};
use highwater_types::batch::{self, BatchHeader};
use highwater_types::{Offset, OffsetRange, Timestamp};
use tokio_util::task::AbortOnDropHandle;

use super::{OffloadError, Result};
use crate::partition::absent::absent_in;
use crate::partition::{ReadError, Reader};
use crate::runtime::{PanicScope, blocking};

/// The size at which an object is complete.
pub(super) const OBJECT_BYTES: u32 = 64 << 20;
/// The size of each read of the log.
const READ_BYTES: usize = 1 << 20;

/// The batches that an object gets.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Content {
    All,
    /// Those with committed records. An empty batch takes the offsets between them, so no state is needed to read them.
    Records,
}

pub(super) struct Built {
    pub(super) object: ObjectBuilder,
    /// Set if compaction has removed something from its range.
    pub(super) is_compacted: bool,
    /// With [`Content::All`], the offsets that its batches have no record for, without gaps.
    pub(super) absent: Vec<OffsetRange>,
}

impl Reader {
    /// Returns an object with the first batches of a range.
    pub(super) async fn object_of(&self, range: OffsetRange, content: Content, now: Timestamp) -> Result<Built> {
        let reader = self.clone();
        let building = blocking(move || reader.build_object(range, content, now));
        // The checksums of an object take tens of milliseconds, and the threads of the bucket give way to producers.
        let scope = PanicScope::current().unwrap_or_default();
        let task = AbortOnDropHandle::new(self.folder()?.bucket().spawn(scope.run(building)));
        let Ok(Some(Ok(built))) = task.await else { return Err(ReadError::Stopped.into()) };
        match &built {
            Err(OffloadError::Read(ReadError::Storage(highwater_storage::ReadError::Corrupt(damage)))) => {
                crate::scrub::report(&self.replica, damage).await;
            }
            Err(damage @ OffloadError::Damaged(_)) => self.replica.report_damage(&damage.to_string()).await,
            _ => {}
        }
        built
    }

    fn build_object(&self, range: OffsetRange, content: Content, now: Timestamp) -> Result<Built> {
        let (mut object, mut is_compacted) = (ObjectBuilder::new(range.start), false);
        let mut absent = Vec::new();
        // Retention removed these before this replica knew that the topic uses the bucket.
        skip_to(&mut object, self.log.state().log_start, now);
        let mut next = object.end();
        while next < range.end && object.bytes() < OBJECT_BYTES.into() {
            let from = next;
            self.log.populate(from, READ_BYTES);
            for stored in self.read_local(OffsetRange::new(from, range.end), READ_BYTES).map_err(ReadError::Storage)? {
                // The batch may have been damaged before it got its frame, and this copy will outlive all others.
                if !batch::verify_crc(&stored.batch) {
                    return Err(OffloadError::Damaged(next));
                }
                let header = stored.header;
                next = header.next_offset();
                let is_sparse = header.is_compacted() && !header.is_gap();
                is_compacted |= is_sparse;
                if is_sparse && content == Content::All {
                    absent.extend(absent_in(&header, &stored.batch));
                }
                let has_records = header.record_count > 0 && !header.is_control && stored.aborted_from.is_none();
                if has_records || content == Content::All {
                    skip_to(&mut object, header.base_offset, header.max_timestamp);
                    object.push(stored);
                }
            }
            if next == from || self.stop.is_cancelled() {
                return Err(ReadError::Stopped.into());
            }
        }
        skip_to(&mut object, next, Timestamp::default());
        Ok(Built { object, is_compacted, absent })
    }
}

/// Adds batches without records up to an offset.
fn skip_to(object: &mut ObjectBuilder, end: Offset, time: Timestamp) {
    while let Some(empty) = empty_batch(OffsetRange::new(object.end(), end), time) {
        object.push(empty);
    }
}

/// Returns a batch without records for as many of these offsets as a batch can take.
fn empty_batch(offsets: OffsetRange, time: Timestamp) -> Option<Stored> {
    let batch = batch::empty_batch(BatchHeader {
        base_offset: offsets.start,
        ..BatchHeader::read(&batch::gap(offsets, time)?).ok()?
    })?;
    Some(Stored { header: BatchHeader::read(&batch).ok()?, batch, aborted_from: None })
}
