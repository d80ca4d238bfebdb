//! The state with which a partition comes back while its stored queues are older than its records.

use highwater_groups::queue::erased::Erasure;
use highwater_groups::queue::{Command, GroupId, QueueConfig, QueuesImage, TenantChange, TenantLimits};
use highwater_tier::Manifest;
use highwater_types::RecordId;

use super::*;
use crate::partition::restored::Role;
use crate::restore::QueueGroups;

impl Tiered {
    pub(super) async fn manifest(&self) -> Manifest {
        self.run.handle.reader.folder().unwrap().newest_manifest().await.unwrap().unwrap()
    }

    async fn restored_queues(&self, role: Role) -> QueuesImage {
        let outline = self.run.handle.outline();
        restored::continued_queues(&self.manifest().await, &outline, &QueueGroups::default(), offset(100), role)
            .unwrap()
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
    assert_eq!(tiered.restored_queues(Role::Copy).await.source_end(), Some(offset(1)));
    let opened = tiered.restored_queues(Role::Open).await;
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
        let queues = tiered.restored_queues(Role::Open).await;
        assert_eq!(Vec::from_iter(queues.erased().ranges().iter()), [2, 4].map(single));
        assert_eq!(queues.erased().last_id(), last_id);
        tiered = Tiered { others_lag: true, ..tiered.restart().await };
    }
}

#[tokio::test]
async fn settings_and_new_groups_do_not_wait_for_other_partitions_and_are_not_taken_from_an_older_outline() {
    let mut tiered = Tiered::new("").await;
    let handle = tiered.run.handle.clone();
    let [old, new] = ["old", "new"].map(|name| GroupId::new(name).unwrap());
    let config = |ttl_ms| QueueConfig { ttl_ms: Some(ttl_ms), ..QueueConfig::default() };
    handle.queues().create(&old, config(60_000), false).await.unwrap();
    handle.write_notes(vec![], vec![(EXPIRY_NOTE, Some("soon".into()))], false).await.unwrap();
    tiered.fill(1, Duration::ZERO).await;
    let older = handle.outline();
    tiered.others_lag = true;
    handle.queues().ask(&old, Command::Delete).await.unwrap();
    for group in [&old, &new] {
        handle.queues().create(group, config(900_000), false).await.unwrap();
    }
    handle.write_notes(vec![], vec![(EXPIRY_NOTE, None)], false).await.unwrap();
    tiered.fill(1, Duration::ZERO).await;
    let check = |queues: QueuesImage| {
        let settings = |group| queues.queue(group).map(|queue| (queue.config().ttl_ms, queue.start()));
        assert_eq!([&old, &new].map(settings), [Some((Some(900_000), offset(0))); 2]);
        assert_eq!(queues.notes().get(&EXPIRY_NOTE), None);
    };
    check(tiered.restored_queues(Role::Open).await);
    tiered.others_lag = false;
    tiered.settle().await;
    check(
        restored::continued_queues(&tiered.manifest().await, &older, &QueueGroups::default(), offset(100), Role::Open)
            .unwrap(),
    );
}

#[tokio::test]
async fn a_group_that_was_created_again_has_no_old_position_and_a_removed_limit_stays_away() {
    let mut tiered = Tiered::new("").await;
    let handle = tiered.run.handle.clone();
    let [again, kept] = ["again", "kept"].map(|name| GroupId::new(name).unwrap());
    let limit = |concurrency| {
        vec![TenantChange { tenant: "a".into(), resets: true, limits: TenantLimits { rate: None, concurrency } }]
    };
    tiered.fill(1, Duration::ZERO).await;
    for group in [&again, &kept] {
        handle.queues().create_at(group, QueueConfig::default(), limit(Some(1)), offset(1)).await.unwrap();
    }
    tiered.fill(1, Duration::ZERO).await;
    tiered.others_lag = true;
    handle.queues().ask(&again, Command::Delete).await.unwrap();
    handle.queues().create(&again, QueueConfig::default(), false).await.unwrap();
    handle.queues().ask(&kept, Command::LimitTenants { changes: limit(None) }).await.unwrap();
    tiered.fill(1, Duration::ZERO).await;
    assert_eq!(restored::queues(&tiered.manifest().await).unwrap().queue(&kept).unwrap().tenant_limits().len(), 1);
    let queues = tiered.restored_queues(Role::Open).await;
    let state = |group| queues.queue(group).map(|queue| (queue.start(), queue.tenant_limits().len()));
    assert_eq!([&again, &kept].map(state), [Some((offset(0), 0)), Some((offset(1), 0))]);
}

#[tokio::test]
async fn notes_count_as_stored_only_after_the_uploads_of_the_other_partitions() {
    let mut tiered = Tiered::new("stream.name=jobs").await;
    let handle = tiered.run.handle.clone();
    for (others_lag, value) in [(false, "first"), (true, "second"), (false, "third")] {
        tiered.others_lag = others_lag;
        handle.write_notes(vec![], vec![(EXPIRY_NOTE, Some(value.into()))], false).await.unwrap();
        assert!(!handle.has_stored_queues());
        tiered.fill(2, Duration::ZERO).await;
        assert_eq!(handle.has_stored_queues(), !others_lag, "{value}");
    }
}

#[tokio::test]
async fn a_deleted_stream_comes_back_without_its_expiry() {
    let mut tiered = Tiered::new("stream.name=jobs").await;
    let notes = Vec::from([EXPIRY_NOTE, EXPIRED_NOTE].map(|key| (key, Some("set".into()))));
    tiered.run.handle.write_notes(vec![], notes.clone(), false).await.unwrap();
    tiered.fill(1, HOUR).await;
    assert_eq!(tiered.restored_queues(Role::Open).await.notes().to_changes(), notes);
    assert_eq!(tiered.restored_queues(Role::Deleted).await.notes().to_changes(), []);
}
