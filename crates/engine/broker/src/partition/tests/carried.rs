//! The size of a queue's log follows its unfinished messages.

use highwater_groups::queue::{Command, GroupId, QueueConfig};
use highwater_metadata::{Setting, TopicSettings};
use highwater_storage::disk::sim::CrashMode;
use highwater_types::FeatureLevel;
use highwater_types::batch::records;

use super::cluster::Three;
use super::transactions::{transaction, until_applied};
use super::*;

const RECORDS: u64 = 24;

fn settings(retention: &str) -> TopicSettings {
    let mut settings = TopicSettings::default();
    settings.set(Setting::RetentionQueues, Setting::RetentionQueues.parse(retention).unwrap());
    settings
}

impl Running {
    async fn write_queue(&self) {
        for _ in 0..RECORDS / 3 {
            self.append(batch(3, 10_000, None)).await.unwrap();
        }
    }

    /// Creates a queue group if it is new, and cancels all its messages except some.
    async fn finish_except(&self, group: &str, kept: &[u64]) {
        let (queues, group) = (self.handle.queues(), GroupId::new(group).unwrap());
        queues.create(&group, QueueConfig::default(), false).await.unwrap();
        for at in (0..self.handle.last_stable().get()).filter(|at| !kept.contains(at)) {
            queues.ask(&group, Command::Cancel { offset: offset(at), ends_lease: false }).await.unwrap();
        }
        until_applied(&self.handle).await;
    }

    /// Maintains the partition until it has nothing left to free.
    async fn free(&self, retention: &str) -> Result<(), ReplicaError> {
        for _ in 0..20 {
            self.partition.maintain().await?;
            self.partition.apply_settings(&settings(retention)).await?;
            if !self.partition.has_space_to_free() {
                return Ok(());
            }
        }
        panic!("the partition never becomes idle");
    }

    async fn offsets(&self) -> Vec<u64> {
        let (mut found, mut from) = (Vec::new(), self.handle.watermarks().log_start);
        while from < self.handle.last_stable() {
            let read = self.read(from.get()).await.unwrap();
            found.extend(
                read.batches.into_iter().flat_map(|batch| records(batch).unwrap()).map(|it| it.unwrap().offset.get()),
            );
            from = read.next_offset;
        }
        found
    }
}

#[tokio::test]
async fn only_what_every_group_has_finished_goes_and_only_if_the_settings_say_so() {
    let running = Running::new().await;
    running.write_queue().await;
    running.finish_except("mail", &[0, 7]).await;
    running.finish_except("audit", &[7, 8, 12, 13, 14]).await;
    for keeps_all in ["none", "ack:mail,missing"] {
        running.free(keeps_all).await.unwrap();
        assert!(running.offsets().await.into_iter().eq(0..RECORDS), "{keeps_all}");
    }
    running.free("ack:mail").await.unwrap();
    assert_eq!((running.offsets().await, running.handle.record_count()), (vec![0, 7, 8, 12, 13, 14, 23], 7));
    running.finish_except("audit", &[]).await;
    let running = running.crash().await;
    running.free("ack:mail").await.unwrap();
    assert_eq!((running.offsets().await, running.handle.record_count()), (vec![0, 7, 23], 3));
    running.finish_except("mail", &[]).await;
    running.free("ack:mail").await.unwrap();
    assert!(running.offsets().await.is_empty() && running.handle.size_bytes() < 4_096);
}

#[tokio::test]
async fn segments_stay_few_and_transactions_keep_their_outcomes() {
    let running = Running::new().await;
    for (number, is_commit) in [(1, true), (2, false)] {
        running.write("a=1", Some(&transaction(1, number))).await.unwrap();
        running.handle.end_transaction(&transaction(1, number), is_commit).await.unwrap();
    }
    for _ in 0..4 {
        running.write_queue().await;
        running.finish_except("mail", &[0]).await;
        running.free("interest").await.unwrap();
    }
    let running = running.crash().await;
    assert_eq!(running.offsets().await, [0, 3 + 4 * RECORDS]);
    assert_eq!(running.handle.reader.log.rewritable(Timestamp::MAX).len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_carried_beside_older_nodes() {
    let three = Three::start().await;
    let leader = three.leader(&[]).await;
    leader.run.write_queue().await;
    leader.run.finish_except("mail", &[0]).await;
    for (level, left) in [(FeatureLevel::FOURTEEN, RECORDS as usize), (FeatureLevel::FIFTEEN, 2)] {
        leader.peers.cluster_level().set(level);
        leader.run.free("interest").await.unwrap();
        assert_eq!(leader.run.offsets().await.len(), left);
    }
    three.shutdown().await;
}

#[tokio::test]
async fn a_crash_at_any_call_to_the_disk_loses_no_message_and_no_ending() {
    for mode in CrashMode::ALL {
        for nth in 1.. {
            let running = Running::new().await;
            running.write_queue().await;
            running.finish_except("mail", &[1, 9]).await;
            let image = running.handle.queues().image();
            running.rig.disk.crash_at(nth, mode);
            let _may_have_crashed = running.free("interest").await;
            let was_cut = running.rig.disk.is_crashed();
            let running = running.crash().await;
            assert_eq!(running.handle.queues().image(), image, "{mode:?} at {nth}");
            running.free("interest").await.unwrap();
            assert_eq!(running.offsets().await, [1, 9, 23], "{mode:?} at {nth}");
            if !was_cut {
                assert!(nth > 15);
                break;
            }
        }
    }
}
