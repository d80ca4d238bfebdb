//! The size of a compacted partition follows its live keys: what is joined, and what survives that.

use highwater_groups::queue::{Command, GroupId, Outcome, QueueConfig, WorkerId};
use highwater_metadata::CompactionPolicy;
use highwater_storage::EntryKind::{self, Blank, Data, Joined, Membership};
use highwater_types::batch::records;
use highwater_types::{FeatureLevel, LogIndex};

use super::cluster::Three;
use super::transactions::{AT_ONCE, transaction};
use super::*;

impl Running {
    /// Returns the kinds of the frames in the log, without those of elections.
    fn frames(&self) -> Vec<EntryKind> {
        let entries = self.handle.reader.log.read_entries(LogIndex::new(0), LogIndex::new(u64::MAX), usize::MAX);
        entries.unwrap().iter().map(|entry| entry.kind).filter(|kind| ![Blank, Membership].contains(kind)).collect()
    }

    fn close_segment(&self) {
        self.handle.reader.log.maintain(Timestamp::MAX).unwrap();
    }

    fn segments(&self) -> usize {
        self.handle.reader.log.rewritable(Timestamp::MAX).len()
    }
}

#[tokio::test]
async fn emptied_batches_become_one_frame_and_producers_and_idempotency_keys_survive_a_crash() {
    let running = Running::new().await;
    let key = || Conditions { key: Some(IdempotencyKey { digest: [1; 16], fingerprint: 2 }), ..Conditions::default() };
    let of_producer = |running: &Running| {
        let (id, epoch, first_sequence) = (ProducerId::new(7), ProducerEpoch::new(0), Sequence::new(0));
        let mut builder = running.builder("a=producer");
        builder.set_producer(ProducerStamp { id, epoch, first_sequence });
        builder.finish().unwrap()
    };
    let with_key = async |running: &Running| {
        let batch = ValidBatch::check(running.builder("a=key").finish().unwrap(), usize::MAX).unwrap();
        running.handle.append_from(key(), batch, Acks::Quorum, None).await.unwrap().await.unwrap()
    };
    running.append(of_producer(&running)).await.unwrap();
    with_key(&running).await;
    for number in 0..200 {
        running.write(&format!("a={number}"), None).await.unwrap();
    }
    running.compact(AT_ONCE, Offset::MAX).await;
    let running = running.crash().await;
    assert_eq!((running.frames(), running.seen(View::Committed).await), (vec![Joined, Data], "201:a=199".to_owned()));
    let retries = [running.append(of_producer(&running)).await.unwrap(), with_key(&running).await];
    assert_eq!(retries.map(|ack| (ack.duplicate, base(&ack))), [(true, 0), (true, 1)]);
}

#[tokio::test]
async fn the_marker_of_an_abort_stays_until_no_replica_has_its_records() {
    let running = Running::new().await;
    for number in 1..=40 {
        running.write("a=value", Some(&transaction(1, number))).await.unwrap();
        running.handle.end_transaction(&transaction(1, number), number % 2 == 0).await.unwrap();
    }
    let by_ratio = CompactionPolicy { dirty_ratio_min: 0.5, ..AT_ONCE };
    running.compact(by_ratio, Offset::ZERO).await;
    assert_eq!(running.frames(), [[Joined, Data].repeat(21), vec![Data]].concat(), "20 markers, a record, its marker");
    running.compact(by_ratio, Offset::MAX).await;
    let running = running.crash().await;
    assert_eq!((running.frames(), running.seen(View::Stable).await), (vec![Joined, Data, Data], "78:a=value".into()));
    let newest = running.handle.reader.transactions.lock().newest(ProducerId::new(1));
    assert_eq!((newest.number, newest.is_open), (40, false));
}

#[tokio::test]
async fn outcomes_of_a_queue_are_joined_although_no_record_follows_them() {
    let (running, group, worker) = (Running::new().await, GroupId::new("mail").unwrap(), WorkerId::new("w").unwrap());
    running.write("a=1 b=2 c=3", None).await.unwrap();
    running.compact(AT_ONCE, Offset::MAX).await;
    let queues = running.handle.queues();
    queues.create(&group, QueueConfig::default(), false).await.unwrap();
    while !queues.is_done(&group, offset(1)) {
        let leases = queues.acquire(&group, worker.clone(), 1, Default::default()).await.unwrap().leases;
        let outcomes = leases.iter().map(|lease| (lease.token, Outcome::Ack)).collect();
        queues.ask(&group, Command::Settle { worker: worker.clone(), outcomes }).await.unwrap();
    }
    let image = queues.image();
    running.compact(AT_ONCE, Offset::MAX).await;
    let running = running.crash().await;
    assert_eq!((running.frames(), running.handle.queues().image()), (vec![Data, Joined], image));
}

/// Some clients of Kafka ask for the same offset for ever if an answer has no record at or after it.
#[tokio::test]
async fn a_fetch_from_any_offset_has_a_record_or_a_marker_and_lookups_pass_over_runs() {
    let mut running = Running::new().await;
    let mut epochs = Vec::new();
    for number in 1..=3 {
        for words in ["a=1 b=1", "a=2", &format!("{number}=stays a=3"), "a=4", "b=2"] {
            running.rig.clock.advance(Duration::from_secs(number));
            running.write(words, None).await.unwrap();
        }
        running.write("a=5", Some(&transaction(1, number))).await.unwrap();
        running.handle.end_transaction(&transaction(1, number), number < 3).await.unwrap();
        epochs.extend([running.handle.leadership().epoch; 9]);
        running = running.restart().await;
    }
    running.compact(AT_ONCE, Offset::MAX).await;
    assert_eq!(running.seen(View::Committed).await, "3:1=stays 12:2=stays 21:3=stays 23:a=4 24:b=2");
    for (from, epoch) in (0..).zip(epochs) {
        let fetch = async |view| running.handle.read_now(view, ReadFrom { bytes_max: 1, ..from_offset(from) }).await;
        for view in [View::Stable, View::Uncommitted] {
            let batches = fetch(view).await.unwrap().batches;
            let mut fetched = batches.into_iter().flat_map(|batch| records(batch).unwrap());
            assert!(fetched.any(|record| record.unwrap().offset >= offset(from)), "{view:?} from {from}");
        }
        assert!(fetch(View::Committed).await.unwrap().next_offset > offset(from));
        let stored = BatchHeader::read(&fetch(View::Stored).await.unwrap().batches[0]).unwrap();
        assert!((stored.base_offset..stored.next_offset()).contains(&offset(from)) && stored.leader_epoch == epoch);
    }
    // The clock starts at 1,000 seconds in each term.
    for (seconds, found) in [(0, 3), (1_004, 12), (1_007, 21), (1_013, 24)] {
        let at = Position::Timestamp(Timestamp::from_ms(seconds * 1_000));
        assert_eq!(running.handle.resolve(at).await.unwrap().offset, offset(found), "{seconds}");
    }
}

#[tokio::test]
async fn one_pass_leaves_few_segments_and_those_that_go_by_age_keep_their_records_apart() {
    for (merged_bytes_max, left) in [(3_000, 1), (0, 4)] {
        let running = Running::new().await;
        for number in 0..60 {
            let key = if number == 20 { "b" } else { "a" };
            running.write(&format!("{key}={number}"), None).await.unwrap();
            if number % 3 == 2 {
                running.close_segment();
            }
        }
        running.compact(CompactionPolicy { merged_bytes_max, ..AT_ONCE }, Offset::MAX).await;
        assert_eq!((running.segments(), running.seen(View::Committed).await), (left, "20:b=20 59:a=59".to_owned()));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batches_that_were_emptied_beside_older_nodes_are_joined_once_the_level_rises() {
    let three = Three::start().await;
    let leader = three.leader(&[]).await;
    for number in 0..4 {
        leader.run.write(&format!("a={number}"), None).await.unwrap();
    }
    for (level, frames) in [(FeatureLevel::SIX, vec![Data; 4]), (FeatureLevel::SEVEN, vec![Joined, Data])] {
        leader.peers.cluster_level().set(level);
        leader.run.compact(AT_ONCE, Offset::MAX).await;
        assert_eq!((leader.run.frames(), leader.run.seen(View::Committed).await), (frames, "3:a=3".to_owned()));
    }
    three.shutdown().await;
}

#[tokio::test]
async fn a_replica_does_not_count_as_compacted_during_a_repair() {
    use highwater_storage::log::{Corrupt, CorruptCause, RepairStep};

    let running = Running::new().await;
    running.write("a=1 a=2", None).await.unwrap();
    running.compact(AT_ONCE, Offset::MAX).await;
    let log = &running.handle.reader.log;
    let number = log.rewritable(Timestamp::MAX)[0].number;
    let file = number.segment_path(log.checkpoint_path().parent().unwrap());
    log.note_damage(&Corrupt { file, position: 0, cause: CorruptCause::Unreadable });
    running.handle.forget_compaction();
    running.compact(AT_ONCE, Offset::MAX).await;
    assert_eq!(running.handle.compacted_below(), Offset::ZERO);

    assert_eq!(log.repair(number, Timestamp::MAX).unwrap().unwrap().advance().unwrap(), RepairStep::Done);
    running.compact(AT_ONCE, Offset::MAX).await;
    assert_eq!(running.handle.compacted_below(), offset(2));
}
