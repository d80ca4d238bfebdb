//! The state with which a partition comes back while its stored queues are older than its records.

use highwater_groups::queue::QueuesImage;
use highwater_groups::queue::erased::Erasure;
use highwater_tier::Manifest;
use highwater_types::RecordId;

use super::*;

impl Tiered {
    pub(super) async fn manifest(&self) -> Manifest {
        self.run.handle.reader.folder().unwrap().newest_manifest().await.unwrap().unwrap()
    }

    async fn restored_queues(&self, is_copy: bool) -> QueuesImage {
        let outline = self.run.handle.outline();
        restored::continued_queues(&self.manifest().await, &outline, offset(100), is_copy).unwrap()
    }
}

fn single(at: u64) -> OffsetRange {
    OffsetRange::new(offset(at), offset(at + 1))
}

#[tokio::test]
async fn the_queues_of_a_standby_follow_it_again_only_if_their_topic_is_still_a_copy() {
    let mut tiered = Tiered::new("").await;
    let term = tiered.run.handle.leadership().term;
    tiered.run.handle.follow_queues(term, QueuesImage::default(), offset(1)).await.unwrap();
    tiered.fill(1, HOUR).await;
    assert_eq!(tiered.restored_queues(true).await.source_end(), Some(offset(1)));
    let opened = tiered.restored_queues(false).await;
    assert_eq!((opened.source_end(), opened.copied_below()), (None, offset(1)));
}

#[tokio::test]
async fn an_erasure_does_not_wait_if_the_bucket_has_no_record_for_it() {
    let mut tiered = Tiered { others_lag: true, ..Tiered::new("stream.name=jobs").await };
    tiered.run.append(batch(2, 20, None)).await.unwrap();
    tiered.run.copy_sparse(20).await;
    let last_id = RecordId { ms: 7, ..RecordId::MIN };
    let erasure = Erasure { ranges: [1, 2, 4].map(single).to_vec(), last_id, ..Erasure::default() };
    tiered.run.handle.erase(erasure).await.unwrap();
    for _ in 0..2 {
        tiered.fill(1, HOUR).await;
        let queues = tiered.restored_queues(false).await;
        assert_eq!(Vec::from_iter(queues.erased().ranges().iter()), [2, 4].map(single));
        assert_eq!(queues.erased().last_id(), last_id);
        tiered = Tiered { others_lag: true, ..tiered.restart().await };
    }
}
