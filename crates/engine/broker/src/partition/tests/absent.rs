//! The offsets without records in the copy of a stream.

use highwater_types::OffsetRange;
use highwater_types::batch::{Absent, retain};

use super::*;

fn range(start: u64, end: u64) -> OffsetRange {
    OffsetRange::new(offset(start), offset(end))
}

impl Running {
    async fn copy(&self, batch: ValidBatch) {
        self.handle.append_from(Conditions::default(), batch, Acks::Quorum, None).await.unwrap().await.unwrap();
    }

    async fn copy_hole(&self, offsets: u64) {
        self.copy(ValidBatch::hole(range(0, offsets), self.rig.clock.now(), Absent::Erased).unwrap()).await;
    }

    /// Copies a batch of four offsets that lacks its first and third record.
    pub(super) async fn copy_sparse(&self, record_bytes: usize) {
        let sparse = retain(&batch(4, record_bytes, None), |record| record.offset.get() % 2 == 1).unwrap().unwrap();
        self.copy(ValidBatch::copy_of(sparse, Absent::Erased).unwrap()).await;
    }
}

#[tokio::test]
async fn absent_offsets_are_found_until_they_are_erased_and_a_gap_has_none() {
    let run = Running::new().await;
    run.append(batch(2, 20, None)).await.unwrap();
    run.copy_hole(3).await;
    run.copy_sparse(20).await;
    run.copy(ValidBatch::gap(range(9, 100), run.rig.clock.now()).unwrap()).await;
    transactions::until_applied(&run.handle).await;
    let absent = run.handle.absent_offsets(offset(0)).await.unwrap();
    assert_eq!(absent, [range(2, 6), range(7, 8)]);
    run.handle.follow_erasure(run.handle.leadership().term, &absent).await.unwrap();
    let run = run.restart().await;
    assert_eq!((run.handle.absent_offsets(offset(0)).await.unwrap(), run.handle.record_count()), (vec![], 4));
}

#[tokio::test]
async fn the_last_bytes_include_a_long_hole_or_the_whole_of_a_large_batch() {
    let run = Running::new().await;
    for _ in 0..20 {
        run.append(batch(10, 1_000, None)).await.unwrap();
    }
    run.copy_hole(1_000_000).await;
    run.append(batch(1, 20, None)).await.unwrap();
    let last = async || run.handle.absent_offsets(run.handle.start_of_last_bytes(50_000).await.unwrap()).await;
    assert_eq!(last().await.unwrap(), [range(200, 1_000_200)]);
    run.copy_sparse(100_000).await;
    assert_eq!(last().await.unwrap(), [range(1_000_201, 1_000_202), range(1_000_203, 1_000_204)]);
}
