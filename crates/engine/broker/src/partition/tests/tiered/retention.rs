//! What retention and deletions leave in the bucket and on disk.

use highwater_groups::queue::erased::Erasure;
use highwater_groups::queue::{Command, GroupId, Outcome, QueueConfig, QueuesImage, WorkerId};

use super::*;

/// More messages than a queue group copies to let retention pass.
const BACKLOG: u64 = 10_001;

fn group() -> GroupId {
    GroupId::new("mail").unwrap()
}

impl Tiered {
    /// Creates a queue group with a backlog in one object.
    async fn with_backlog(settings: &str) -> Self {
        let mut tiered = Self::new(settings).await;
        tiered.run.handle.queues().create(&group(), QueueConfig::default(), false).await.unwrap();
        tiered.run.append(batch(BACKLOG as usize, 1, None)).await.unwrap();
        tiered.settle().await;
        tiered.restart().await
    }

    /// Acks the first messages one after another, and returns their number.
    async fn work_off(&self, below: u64) -> u64 {
        let (queues, worker, mut acked) = (self.run.handle.queues(), WorkerId::new("w").unwrap(), 0);
        while let Some(left @ 1..) = below.checked_sub(queues.start(&group()).unwrap().get()) {
            let leases = queues
                .acquire(&group(), worker.clone(), left.min(1_000) as usize, Default::default())
                .await
                .unwrap()
                .leases;
            let outcomes = leases.iter().map(|lease| (lease.token, Outcome::Ack)).collect();
            queues.ask(&group(), Command::Settle { worker: worker.clone(), outcomes }).await.unwrap();
            acked += leases.len() as u64;
        }
        acked
    }

    /// Returns the offsets of the records that a restore would have.
    async fn restored(&self) -> [u64; 2] {
        let manifest = self.manifest().await;
        let records = restored::records(&manifest);
        [records.start, records.end].map(Offset::get)
    }

    /// Returns the first message that a restore would deliver.
    async fn stored_start(&self) -> u64 {
        let manifest = self.manifest().await;
        QueuesImage::from_bytes(&manifest.queues).unwrap().queue(&group()).unwrap().start().get()
    }
}

#[tokio::test]
async fn the_bucket_keeps_a_week_and_the_disk_a_day() {
    let mut tiered = Tiered::new("retention.ms=604800000 local.retention.ms=86400000 local.retention.bytes=-2").await;
    for written in 1..=130_u64 {
        tiered.fill(1, 2 * HOUR).await;
        assert_eq!(tiered.marks(), [written.saturating_sub(7 * 12 + 1), written.saturating_sub(12 + 1), written]);
    }
    assert_eq!(tiered.offsets(View::Committed).await, Vec::from_iter(45..130));
    assert_eq!(tiered.run.read(44).await.unwrap_err().code(), ErrorCode::OffsetOutOfRange);
    tiered.run.rig.clock.advance(7 * 24 * HOUR);
    tiered.settle().await;
    assert_eq!((tiered.marks(), tiered.objects().await), ([130; 3], Vec::new()));
}

#[tokio::test]
async fn retention_by_size_counts_a_record_once_wherever_it_is() {
    for settings in ["", "local.retention.bytes=-2", "local.retention.bytes=-2 remote.log.copy.disable=true"] {
        let mut tiered = Tiered::new("retention.bytes=45000").await;
        for written in 1..=12_u64 {
            tiered.run.append(batch(1, 10_000, None)).await.unwrap();
            tiered.settle().await;
            assert_eq!(
                tiered.offsets(View::Committed).await,
                Vec::from_iter(written.saturating_sub(5)..written),
                "{settings}"
            );
            let [start, _, uploaded] = tiered.marks();
            assert_eq!(tiered.objects().await.len() as u64, uploaded - start);
            tiered.set(settings);
        }
    }
}

#[tokio::test]
async fn a_queue_that_lags_keeps_objects_but_no_segments_even_on_a_full_disk() {
    let mut tiered = Tiered::with_backlog("retention.ms=604800000 local.retention.bytes=-2").await;
    tiered.fill(10, 24 * HOUR).await;
    tiered.run.handle.disk_gate.observe(DiskSpace { free_bytes: 0, ..ROOM });
    tiered.settle().await;
    assert_eq!(tiered.marks(), [0, BACKLOG + 10, BACKLOG + 10]);
    tiered.run.handle.disk_gate.observe(ROOM);
    assert_eq!(tiered.work_off(BACKLOG).await, BACKLOG);
    tiered.settle().await;
    assert_eq!((tiered.marks()[0], tiered.objects().await.len()), (BACKLOG + 3, 7));
    assert_eq!(tiered.work_off(BACKLOG + 10).await, 10, "the few that retention has passed were copied");
}

#[tokio::test]
async fn objects_go_once_a_queue_has_acked_their_messages() {
    let mut tiered = Tiered::with_backlog("retention.queues=ack:mail").await;
    tiered.fill(2, HOUR).await;
    for (acked, start, objects) in [(BACKLOG - 1, 0, 3), (BACKLOG + 1, BACKLOG + 1, 1)] {
        tiered.work_off(acked).await;
        tiered.settle().await;
        assert_eq!((tiered.marks()[0], tiered.objects().await.len()), (start, objects));
    }
}

#[tokio::test]
async fn acks_free_the_disk_at_once_but_the_bucket_only_after_the_uploads_of_the_other_partitions() {
    let mut tiered = Tiered::with_backlog("retention.queues=ack:mail local.retention.bytes=-2").await;
    tiered.work_off(5).await;
    tiered.settle().await;
    tiered.others_lag = true;
    tiered.work_off(BACKLOG).await;
    tiered.fill(1, HOUR).await;
    assert_eq!(tiered.run.handle.reader.log.state().log_start, offset(BACKLOG));
    assert_eq!((tiered.restored().await[0], tiered.stored_start().await), (0, 5));

    let mut tiered = Tiered { others_lag: true, ..tiered.restart().await };
    tiered.fill(1, HOUR).await;
    assert_eq!(
        (tiered.restored().await[0], tiered.stored_start().await),
        (0, 5),
        "a new leader keeps the stored state"
    );
    tiered.others_lag = false;
    tiered.settle().await;
    assert_eq!((tiered.restored().await[0], tiered.stored_start().await), (BACKLOG, BACKLOG));
}

#[tokio::test]
async fn acks_that_the_bucket_cannot_get_free_a_full_disk_only_if_uploads_are_turned_off() {
    let tiered = Tiered::with_backlog("retention.queues=ack:mail local.retention.bytes=-2").await;
    // The cluster has not claimed it, so every write is refused.
    let refusing = Bucket::on(Arc::new(InMemory::new()), highwater_bucket::BucketOptions::default());
    let mut tiered = tiered.restart_on(Tier::new(refusing, 1 << 20)).await;
    tiered.run.write("key=value", None).await.unwrap();
    tiered.work_off(BACKLOG + 1).await;
    tiered.run.handle.reader.log.maintain(Timestamp::MAX).unwrap();
    tiered.run.handle.disk_gate.observe(DiskSpace { free_bytes: 0, ..ROOM });
    for (settings, start) in [("", BACKLOG), ("remote.log.copy.disable=true", BACKLOG + 1)] {
        tiered.set(settings);
        assert!(tiered.round().await.is_err());
        tiered.run.partition.apply_settings(&tiered.settings).await.unwrap();
        assert_eq!(tiered.run.handle.reader.log.state().log_start, offset(start));
    }
}

#[tokio::test]
async fn a_deletion_reaches_the_bucket_only_after_the_uploads_of_the_other_partitions() {
    let mut tiered = Tiered::new("local.retention.bytes=-2").await;
    tiered.fill(2, HOUR).await;
    tiered.others_lag = true;
    tiered.run.write("key=value", None).await.unwrap();
    tiered.run.handle.reader.log.maintain(Timestamp::MAX).unwrap();
    tiered.run.handle.delete_below(offset(3)).await.unwrap();
    tiered.run.partition.apply_settings(&tiered.settings).await.unwrap();
    assert_eq!(tiered.run.handle.reader.log.state().log_start, offset(2), "the last record waits for its upload");
    tiered.settle().await;
    assert_eq!((tiered.marks(), tiered.restored().await), ([3; 3], [0, 3]));
    assert_eq!(tiered.run.handle.reader.log.state().log_start, offset(3));

    let mut tiered = Tiered { others_lag: true, ..tiered.restart().await };
    tiered.fill(1, HOUR).await;
    assert_eq!((tiered.restored().await, tiered.objects().await.len()), ([0, 4], 4), "a new leader waits too");
    tiered.others_lag = false;
    tiered.settle().await;
    assert_eq!((tiered.restored().await, tiered.objects().await.len()), ([3, 4], 1));
}

#[tokio::test]
async fn deleted_records_leave_the_disk_although_their_objects_are_gone_already() {
    let mut tiered = Tiered::new("local.retention.bytes=-2").await;
    tiered.fill(2, HOUR).await;
    tiered.run.handle.delete_below(offset(2)).await.unwrap();
    while !tiered.objects().await.is_empty() {
        tiered.round().await.unwrap();
    }
    let mut tiered = tiered.restart().await;
    tiered.settle().await;
    assert_eq!((tiered.run.handle.reader.log.state().log_start, tiered.objects().await), (offset(2), vec![]));
}

#[tokio::test]
async fn limits_free_the_bucket_without_waiting_for_other_partitions() {
    for limit in ["retention.bytes=1", "retention.ms=5400000"] {
        let mut tiered = Tiered { others_lag: true, ..Tiered::new(limit).await };
        tiered.fill(3, 2 * HOUR).await;
        assert_eq!((tiered.restored().await, tiered.objects().await.len()), ([2, 3], 1), "{limit}");
    }
}

#[tokio::test]
async fn limits_free_the_disk_while_the_bucket_fails_and_leave_no_gap_in_it() {
    let mut tiered = Tiered::new("local.retention.ms=-2 retention.ms=5400000").await;
    tiered.fill(1, 2 * HOUR).await;
    let bucket = tiered.bucket.clone();
    let refusing = Bucket::on(Arc::new(InMemory::new()), highwater_bucket::BucketOptions::default());
    let mut tiered = tiered.restart_on(Tier::new(refusing, 1 << 20)).await;
    tiered.run.write("key=value", None).await.unwrap();
    tiered.run.handle.reader.log.maintain(Timestamp::MAX).unwrap();
    tiered.run.rig.clock.advance(2 * HOUR);
    assert!(tiered.round().await.is_err());
    tiered.run.partition.apply_settings(&tiered.settings).await.unwrap();
    assert_eq!(tiered.run.handle.reader.log.state().log_start, offset(2));

    let mut tiered = Tiered { others_lag: true, ..tiered.restart_on(Tier::new(bucket, 1 << 20)).await };
    tiered.fill(1, HOUR).await;
    assert_eq!((tiered.restored().await, tiered.objects().await.len()), ([2, 3], 1));
}

#[tokio::test]
async fn a_deleted_record_of_an_open_transaction_is_uploaded_with_its_outcome() {
    let mut tiered = Tiered { others_lag: true, ..Tiered::new("").await };
    let open = transaction(1, 1);
    tiered.run.write("key=value", Some(&open)).await.unwrap();
    tiered.run.handle.delete_below(offset(1)).await.unwrap();
    tiered.settle().await;
    assert_eq!(tiered.restored().await, [0, 0]);
    tiered.run.handle.end_transaction(&open, false).await.unwrap();
    tiered.settle().await;
    let reader = &tiered.run.handle.reader;
    let stored = reader.folder().unwrap().read(&reader.catalog(), OffsetRange::new(offset(0), offset(1)), 1).await;
    assert_eq!(stored.unwrap()[0].aborted_from, Some(offset(0)));
}

#[tokio::test]
async fn a_deletion_may_end_inside_an_object_or_beyond_the_last_one() {
    let mut tiered = Tiered::new("").await;
    for (below, objects) in [(0, 1), (1, 2), (4, 2), (10, 1), (15, 0), (15, 1)] {
        let end = base(&tiered.run.append(batch(3, 20, None)).await.unwrap()) + 3;
        tiered.run.handle.delete_below(offset(below)).await.unwrap();
        tiered.settle().await;
        assert_eq!((tiered.marks(), tiered.objects().await.len()), ([below, end, end], objects));
        assert_eq!(tiered.offsets(View::Committed).await, Vec::from_iter(below..end));
    }
}

#[tokio::test]
async fn a_lost_page_is_reported_and_a_deletion_up_to_its_end_removes_its_objects() {
    let mut tiered = Tiered::new("").await;
    tiered.fill(66, HOUR).await;
    let page = tiered.run.handle.reader.catalog().spans[32];
    tiered.run.handle.reader.folder().unwrap().delete(page.name).await.unwrap();
    assert!(tiered.run.read(40).await.unwrap_err().to_string().contains("is missing"));
    assert!(tiered.bucket.damage().concat().contains("offset 64 of orders-0"), "{:?}", tiered.bucket.damage());
    tiered.run.handle.delete_below(offset(64)).await.unwrap();
    tiered.settle().await;
    assert_eq!((tiered.offsets(View::Committed).await, tiered.objects().await.len()), (vec![64, 65], 2));
    assert_eq!(tiered.bucket.damage(), [""; 0]);
}

#[tokio::test]
async fn the_marker_of_a_transaction_does_not_keep_the_erased_entries_behind_it() {
    let mut tiered = Tiered::new("stream.name=jobs local.retention.bytes=-2").await;
    let committed = transaction(1, 1);
    tiered.run.write("key=value", Some(&committed)).await.unwrap();
    tiered.run.handle.end_transaction(&committed, true).await.unwrap();
    tiered.fill(4, HOUR).await;
    for (erased, start, kept) in [([0, 3], 1, vec![2, 4, 5]), ([2, 5], 4, vec![4])] {
        let ranges = Vec::from(erased.map(|at| OffsetRange::new(offset(at), offset(at + 1))));
        tiered.run.handle.erase(Erasure { ranges, ..Erasure::default() }).await.unwrap();
        tiered.settle().await;
        assert_eq!((tiered.restored().await[0], tiered.offsets(View::Committed).await), (start, kept));
    }
}

#[tokio::test]
async fn absent_offsets_are_erased_beyond_the_limit_and_a_later_start_makes_room() {
    let tiered = Tiered::new("stream.name=jobs").await;
    let handle = &tiered.run.handle;
    let max = highwater_groups::queue::limits::ERASED_RANGES_MAX;
    let odd = |number: u64| OffsetRange::new(offset(2 * number + 1), offset(2 * number + 2));
    assert_eq!(handle.reached_limit_of_erasures(offset(0)), None);
    let ranges = Vec::from_iter((0..).map(odd).take(max + 1));
    handle.erase_absent(&ranges).await.unwrap();
    assert_eq!(handle.erased().ranges().len(), max + 1);
    assert_eq!([0, 2, 4].map(|from| handle.reached_limit_of_erasures(offset(from))), [Some(max), Some(max), None]);
}

#[tokio::test]
async fn uploads_go_on_when_a_damaged_record_is_deleted() {
    let mut tiered = Tiered { others_lag: true, ..Tiered::new("").await };
    let mut damaged = batch(1, 20, None).to_vec();
    *damaged.last_mut().unwrap() ^= 1;
    let handle = tiered.run.handle.clone();
    let kind = highwater_storage::EntryKind::Data;
    handle.own_entries.commit(&handle.reader, handle.leadership().term, kind, damaged.into()).await.unwrap();
    assert!(matches!(tiered.round().await, Err(OffloadError::Damaged(_))));
    handle.delete_below(offset(1)).await.unwrap();
    assert!(matches!(tiered.round().await, Err(OffloadError::Damaged(_))), "it is tried once more");
    tiered.fill(1, HOUR).await;
    assert_eq!(tiered.restored().await, [1, 2]);
}
