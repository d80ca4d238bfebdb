//! A partition with a bucket in memory. The tests run the leader's rounds themselves.

use highwater_bucket::object_store::memory::InMemory;
use highwater_bucket::object_store::throttle::{ThrottleConfig, ThrottledStore};
use highwater_bucket::{Bucket, Operation};
use highwater_metadata::{Setting, TopicSettings};
use highwater_storage::disk::DiskSpace;
use highwater_tier::Tier;
use highwater_types::batch::records;
use highwater_types::{LogIndex, OffsetRange};
use tokio::sync::Semaphore;

use super::transactions::{AT_ONCE, transaction, until_applied};
use super::*;
use crate::disk_gate::DiskGate;
use crate::restore::UploadedUntil;

mod copy;
mod restored_queues;
mod retention;

const HOUR: Duration = Duration::from_hours(1);
const ROOM: DiskSpace = DiskSpace { free_bytes: 1, total_bytes: 1 };

struct Tiered {
    run: Running,
    bucket: Bucket,
    settings: TopicSettings,
    metadata: u64,
    progress: Progress,
    /// Set while another partition of the cluster has records that are not uploaded.
    others_lag: bool,
}

impl Tiered {
    /// Unless the settings say otherwise, it keeps everything, and nothing on disk.
    async fn new(settings: &str) -> Self {
        let mut tiered = Self::on(Rig::new(), Bucket::in_memory(), TopicSettings::default()).await;
        tiered.set(&format!("remote.storage.enable=true retention.ms=-1 local.retention.bytes=0 {settings}"));
        tiered
    }

    async fn on(rig: Rig, bucket: Bucket, settings: TopicSettings) -> Self {
        Self::on_tier(rig, Tier::new(bucket, 1 << 20), settings).await
    }

    async fn on_tier(rig: Rig, tier: Tier, settings: TopicSettings) -> Self {
        let (log, network) = (rig.log(), PeerNetwork::alone().with_disk_gate(DiskGate::new(Some(1), ROOM)));
        let (bucket, cold_reads) = (tier.bucket().clone(), ColdReads::new(2).with_tier(Some(tier)));
        let run = Running::open_with(rig, log, network, cold_reads).await;
        run.partition.wait_until_serving().await.unwrap();
        Self { run, bucket, settings, metadata: 1, progress: Progress::default(), others_lag: false }
    }

    async fn restart(self) -> Self {
        let tier = Tier::new(self.bucket.clone(), 1 << 20);
        self.restart_on(tier).await
    }

    async fn restart_on(self, tier: Tier) -> Self {
        let Running { rig, partition, handle, .. } = self.run;
        drop(handle);
        partition.shutdown().await;
        Self::on_tier(Rig { clock: rig.clock.clone(), ..rig.restart() }, tier, self.settings).await
    }

    fn set(&mut self, settings: &str) {
        for (name, value) in settings.split_whitespace().map(|word| word.split_once('=').unwrap()) {
            let setting = Setting::from_name(name).unwrap();
            self.settings.set(setting, setting.parse(value).unwrap());
        }
    }

    async fn round(&mut self) -> Result<bool, OffloadError> {
        let (memory, metadata) = (&Semaphore::new(UPLOADS_BYTES_MAX), Some(LogIndex::new(self.metadata)));
        let uploaded_until = UploadedUntil(if self.others_lag { None } else { self.run.handle.listed_until() });
        self.run
            .handle
            .offload(Offload {
                settings: &self.settings,
                metadata,
                may_delete: true,
                uploaded_until,
                memory,
                progress: &mut self.progress,
            })
            .await
    }

    /// Closes the segment, does what is due in the bucket, and applies the local retention.
    async fn settle(&mut self) {
        self.run.handle.reader.log.maintain(Timestamp::MAX).unwrap();
        until_applied(&self.run.handle).await;
        // Retention may change the state, whose snapshot is taken in the next round and stored in the one after that.
        for _ in 0..3 {
            while self.round().await.unwrap() {}
        }
        self.run.partition.apply_settings(&self.settings).await.unwrap();
    }

    /// Stores objects with one record each, and lets time pass after each.
    async fn fill(&mut self, objects: usize, pause: Duration) {
        for _ in 0..objects {
            self.run.write("key=value", None).await.unwrap();
            self.settle().await;
            self.run.rig.clock.advance(pause);
        }
    }

    /// Returns the first offset, the first one on disk, and the first one that is not uploaded.
    fn marks(&self) -> [u64; 3] {
        let part = self.run.handle.remote_part();
        [part.offsets.start, part.local_start, part.offsets.end].map(Offset::get)
    }

    /// Returns the offsets of all records.
    async fn offsets(&self, view: View) -> Vec<u64> {
        let (mut from, mut found) = (self.marks()[0], Vec::new());
        while offset(from) < self.run.handle.last_stable() {
            let read = self.run.handle.read_now(view, from_offset(from)).await.unwrap();
            let all = read.batches.into_iter().flat_map(|batch| records(batch).unwrap());
            found.extend(all.map(|record| record.unwrap().offset.get()).filter(|at| *at >= from));
            assert!(read.next_offset > offset(from));
            from = read.next_offset.get();
        }
        found
    }

    /// Returns the keys of the objects with records, and of the pages.
    async fn objects(&self) -> Vec<String> {
        self.bucket.list("topics").await.unwrap().into_iter().filter(|key| key.contains("/records/")).collect()
    }

    fn requests(&self) -> [u64; 4] {
        Operation::ALL.map(|(operation, _)| self.bucket.counts(operation).requests)
    }
}

#[tokio::test]
async fn a_history_in_pages_is_read_by_offset_and_time_and_a_restart_reads_none_of_it() {
    let mut tiered = Tiered::new("").await;
    let began = tiered.run.rig.clock.now();
    tiered.fill(70, HOUR).await;
    assert_eq!((tiered.marks(), tiered.run.handle.reader.catalog().spans.len()), ([0, 70, 70], 32 + 1 + 6));
    let [gets, puts, lists, deletes] = tiered.requests();
    let mut tiered = tiered.restart().await;
    for _ in 0..5 {
        tiered.settle().await;
        tiered.run.rig.clock.advance(24 * HOUR);
        assert_eq!(
            tiered.requests(),
            [gets + 2, puts + 1, lists + 2, deletes + 1],
            "one manifest is read and one is stored, and nothing while idle"
        );
    }
    tiered.run.write("key=value", None).await.unwrap();
    assert_eq!(tiered.offsets(View::Committed).await, Vec::from_iter(0..=70));
    for hour in 0..70 {
        let found = tiered.run.handle.resolve(Position::Timestamp(began.plus_ms(hour * 3_600_000 + 1))).await;
        assert_eq!(found.unwrap().offset, offset(hour + 1));
    }
}

#[tokio::test]
async fn an_open_transaction_stays_on_disk_and_an_aborted_one_stays_hidden_across_objects() {
    let (mut tiered, aborted, committed) = (Tiered::new("").await, transaction(1, 1), transaction(2, 1));
    for within in [None, Some(&aborted), Some(&committed)] {
        tiered.run.write("key=value", within).await.unwrap();
        tiered.settle().await;
        assert_eq!(tiered.marks(), [0, 1, 1]);
    }
    let stamp =
        ProducerStamp { id: aborted.producer.id, epoch: aborted.producer.epoch, first_sequence: Sequence::new(1) };
    let second = ValidBatch::check(batch(1, 20, None), usize::MAX).unwrap().in_transaction(stamp);
    let within = Conditions { transaction: Some(aborted.clone()), ..Conditions::default() };
    tiered.run.handle.append_from(within, second, Acks::Quorum, None).await.unwrap().await.unwrap();
    for (open, is_commit, uploaded) in [(&aborted, false, 2), (&committed, true, 6)] {
        tiered.run.handle.end_transaction(open, is_commit).await.unwrap();
        tiered.settle().await;
        assert_eq!(tiered.marks(), [0, uploaded, uploaded]);
    }
    let tiered = tiered.restart().await;
    assert_eq!(tiered.offsets(View::Committed).await, [0, 2]);
    assert_eq!(tiered.offsets(View::Records).await, [0, 1, 2, 3]);
    for from in [1, 3] {
        let read = tiered.run.handle.read_now(View::Stable, from_offset(from)).await.unwrap();
        assert_eq!(read.aborted, [Aborted { first_offset: offset(1), producer: aborted.producer.id }]);
    }
}

#[tokio::test]
async fn gaps_and_what_compaction_has_left_are_uploaded() {
    let mut tiered = Tiered::new("").await;
    for words in ["a=1", "a=2", "a=3 b=1", "a=4"] {
        tiered.run.write(words, None).await.unwrap();
    }
    tiered.run.compact(AT_ONCE, Offset::MAX).await;
    let (handle, gap) = (tiered.run.handle.clone(), OffsetRange::new(offset(5), offset(1_000_000)));
    let payload = highwater_types::batch::gap(gap, tiered.run.rig.clock.now()).unwrap();
    handle
        .own_entries
        .commit(&handle.reader, handle.leadership().term, highwater_storage::EntryKind::Data, payload)
        .await
        .unwrap();
    tiered.fill(1, HOUR).await;
    assert_eq!((tiered.marks(), handle.gaps()), ([0, 1_000_001, 1_000_001], vec![gap]));
    assert_eq!(tiered.offsets(View::Committed).await, [3, 4, 1_000_000]);
    assert_eq!(tiered.run.read(500).await.unwrap().next_offset, offset(1_000_001));
}

#[tokio::test]
async fn records_wait_for_the_interval_unless_their_segment_is_to_leave_the_disk() {
    let objects = Arc::new(InMemory::new());
    let bucket = Bucket::on(objects, highwater_bucket::BucketOptions::default());
    bucket.take_over(highwater_types::ClusterId::from_bytes([1; 16])).await.unwrap();
    let mut tiered = Tiered::on(Rig::new(), bucket, TopicSettings::default()).await;
    tiered.set("remote.storage.enable=true");
    tiered.progress.pause = Duration::from_mins(1);
    tiered.settle().await;
    tiered.fill(3, Duration::ZERO).await;
    assert_eq!(tiered.marks(), [0, 0, 0]);
    tokio::time::pause();
    // The round after this one would be too late.
    tokio::time::advance(Duration::from_mins(4)).await;
    tokio::time::resume();
    tiered.fill(3, Duration::ZERO).await;
    assert_eq!(tiered.marks(), [0, 0, 4]);
    tiered.set("local.retention.bytes=0");
    tiered.settle().await;
    assert_eq!((tiered.marks(), tiered.objects().await.len()), ([0, 6, 6], 2));

    tiered.set("local.retention.bytes=-2");
    tiered.fill(1, Duration::ZERO).await;
    let mut tiered = tiered.restart().await;
    tiered.settle().await;
    assert_eq!(tiered.marks(), [0, 6, 7], "a new leader does not know how long records have waited");
}

#[tokio::test]
async fn turning_it_off_deletes_what_only_the_bucket_has_but_not_by_outdated_settings() {
    let mut tiered = Tiered::new("").await;
    tiered.fill(3, HOUR).await;
    tiered.set("local.retention.bytes=-2");
    tiered.fill(2, HOUR).await;
    tiered.set("remote.log.copy.disable=true");
    tiered.fill(1, HOUR).await;
    tiered.set("remote.storage.enable=false remote.log.delete.on.disable=true");
    for (metadata, marks, objects) in [(0, [0, 3, 5], 5), (2, [3, 3, 3], 0)] {
        tiered.metadata = metadata;
        tiered.settle().await;
        assert_eq!((tiered.marks(), tiered.objects().await.len()), (marks, objects));
    }
    assert!(!tiered.run.handle.has_objects());
    tiered.set("remote.storage.enable=true remote.log.copy.disable=false local.retention.bytes=0");
    tiered.settle().await;
    assert_eq!((tiered.marks(), tiered.offsets(View::Committed).await), ([3, 6, 6], vec![3, 4, 5]));
}

#[tokio::test]
async fn turning_it_on_again_before_the_bucket_is_empty_loses_nothing_that_the_disk_has() {
    let mut tiered = Tiered::new("local.retention.bytes=-2").await;
    tiered.fill(130, HOUR).await;
    tiered.set("remote.storage.enable=false remote.log.delete.on.disable=true");
    assert!(tiered.round().await.unwrap() && tiered.run.handle.has_objects());
    tiered.set("remote.storage.enable=true local.retention.bytes=0");
    tiered.run.partition.apply_settings(&tiered.settings).await.unwrap();
    tiered.settle().await;
    assert_eq!((tiered.marks(), tiered.offsets(View::Committed).await), ([0, 130, 130], Vec::from_iter(0..130)));
    assert_eq!(tiered.objects().await.len(), 1);
}

#[tokio::test]
async fn a_stalled_bucket_is_awaited_once_and_not_by_each_limited_read_or_lookup() {
    let store = Arc::new(ThrottledStore::new(InMemory::new(), ThrottleConfig::default()));
    let bucket = Bucket::on(store.clone(), highwater_bucket::BucketOptions::default());
    bucket.take_over(highwater_types::ClusterId::from_bytes([1; 16])).await.unwrap();
    let mut tiered = Tiered::on(Rig::new(), bucket, TopicSettings::default()).await;
    tiered.set("remote.storage.enable=true retention.ms=-1 local.retention.bytes=0");
    tiered.fill(2, HOUR).await;
    store.config_mut(|config| config.wait_get_per_call = Duration::from_secs(5));
    let (handle, limit) = (&tiered.run.handle, Duration::from_millis(500));
    let by_time = || handle.resolve(Position::Timestamp(Timestamp::default()));
    tokio::time::pause();
    let began = highwater_bucket::now();
    for _ in 0..3 {
        assert!(handle.records_within(&[offset(1)], 1, limit).await.is_err());
    }
    assert!((limit..2 * limit).contains(&began.elapsed()), "{:?}", began.elapsed());
    for _ in 0..3 {
        assert!(matches!(by_time().await, Err(ReadError::Downloading)));
    }
    assert_eq!(began.elapsed().as_secs(), 3);
    while !handle.download(offset(0)).await {}
    assert_eq!(by_time().await.unwrap().offset, offset(0));
}

#[tokio::test]
async fn records_that_went_to_a_lost_bucket_stay_on_disk_until_they_are_uploaded_again() {
    let mut tiered = Tiered::new("local.retention.bytes=-2").await;
    tiered.fill(2, HOUR).await;
    let lost = highwater_types::BucketId::from_bytes([1; 16]);
    let mut tiered = tiered.restart_on(Tier::new(Bucket::in_memory(), 1 << 20).replacing(Some(lost))).await;
    tiered.set("local.retention.bytes=0");
    tiered.fill(1, HOUR).await;
    assert_eq!(tiered.marks(), [0, 0, 3]);
    for is_on in [false, true] {
        tiered.set(&format!("remote.storage.enable={is_on} remote.log.delete.on.disable=true"));
        tiered.settle().await;
    }
    assert_eq!((tiered.marks(), tiered.offsets(View::Records).await), ([0, 3, 3], vec![0, 1, 2]));
}

#[tokio::test]
async fn missing_objects_are_found_also_in_pages() {
    let mut tiered = Tiered::new("").await;
    tiered.fill(70, HOUR).await;
    let (objects, reader) = (tiered.objects().await, &tiered.run.handle.reader);
    for number in [0, 3, 4, 40] {
        tiered.bucket.delete(&objects[number]).await.unwrap();
    }
    let lost = reader.folder().unwrap().lost(&reader.catalog(), offset(1)).await.unwrap();
    assert_eq!(Vec::from_iter(lost.iter().map(|it| (it.start.get(), it.end.get()))), [(3, 5), (40, 41)]);
}
