//! Transactions and compaction in one partition.

use highwater_groups::transaction::{Producer, Transaction, TransactionalId};
use highwater_metadata::CompactionPolicy;
use highwater_types::batch::{BatchBuilder, Compression, NO_HEADERS, records};

use super::*;

mod counts;

pub(super) const AT_ONCE: CompactionPolicy = CompactionPolicy {
    dirty_ratio_min: 0.0,
    lag_ms_min: 0,
    lag_ms_max: u64::MAX,
    tombstone_ms: 0,
    merged_bytes_max: 1 << 20,
};

pub(super) fn transaction(producer: i64, number: u64) -> Transaction {
    let producer = Producer { id: ProducerId::new(producer), epoch: ProducerEpoch::new(number as i16) };
    Transaction { id: TransactionalId::new("t").unwrap(), producer, number }
}

impl Running {
    /// Begins a batch with `KEY=VALUE` words; a key alone is a tombstone.
    pub(super) fn builder(&self, words: &str) -> BatchBuilder {
        let mut builder = BatchBuilder::new(Compression::Lz4);
        for word in words.split(' ') {
            let mut parts = word.split('=').map(str::as_bytes);
            builder.append(self.rig.clock.now(), parts.next(), parts.next(), NO_HEADERS).unwrap();
        }
        builder
    }

    /// Stores one batch of such words.
    pub(super) async fn write(&self, words: &str, within: Option<&Transaction>) -> Result<AppendAck, AppendError> {
        let mut batch = ValidBatch::check(self.builder(words).finish().unwrap(), usize::MAX).unwrap();
        if let Some(Producer { id, epoch }) = within.map(|open| open.producer) {
            batch = batch.in_transaction(ProducerStamp { id, epoch, first_sequence: Sequence::new(0) });
        }
        let conditions = Conditions { transaction: within.cloned(), ..Conditions::default() };
        self.handle.append_from(conditions, batch, Acks::Quorum, None).await?.await
    }

    /// Returns what one read has at or after an offset, as `OFFSET:KEY=VALUE` words, without markers.
    async fn seen_by(&self, view: View, request: ReadFrom) -> String {
        let batches = self.handle.read_now(view, request).await.unwrap().batches;
        let decoded =
            batches.into_iter().map(|batch| records(batch).unwrap()).filter(|batch| !batch.header().is_control);
        let words =
            decoded.flatten().map(Result::unwrap).filter(|record| record.offset >= request.from).map(|record| {
                let parts: Vec<_> = [record.key, record.value].into_iter().flatten().collect();
                format!("{}:{}", record.offset, parts.join(&b'=').escape_ascii())
            });
        words.collect::<Vec<_>>().join(" ")
    }

    pub(super) async fn seen(&self, view: View) -> String {
        self.seen_by(view, from_offset(0)).await
    }

    /// Closes the active segment, and compacts until nothing is due.
    pub(super) async fn compact(&self, policy: CompactionPolicy, everywhere_below: Offset) {
        self.handle.reader.log.maintain(Timestamp::MAX).unwrap();
        until_applied(&self.handle).await;
        while self.handle.compact(policy, everywhere_below).await.unwrap() {}
    }
}

pub(super) async fn until_applied(handle: &PartitionHandle) {
    while handle.status().applied_index < handle.reader.log.state().last.map(|last| last.index) {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn readers_stop_before_an_open_transaction_and_skip_an_aborted_one_also_after_a_restart() {
    let (running, aborted, committed) = (Running::new().await, transaction(1, 1), transaction(2, 1));
    for (words, within) in [("a=1", None), ("b=2", Some(&aborted)), ("c=3", Some(&committed)), ("d=4", None)] {
        running.write(words, within).await.unwrap();
    }
    running.handle.end_transaction(&committed, true).await.unwrap();
    let running = running.crash().await;
    assert_eq!(running.seen(View::Stable).await, "0:a=1");
    running.handle.end_transaction(&aborted, false).await.unwrap();
    let running = running.restart().await;
    assert_eq!(running.seen(View::Committed).await, "0:a=1 2:c=3 3:d=4");
    assert_eq!(running.seen(View::Uncommitted).await, "0:a=1 1:b=2 2:c=3 3:d=4");
    let listed = running.handle.read_now(View::Stable, from_offset(0)).await.unwrap().aborted;
    assert_eq!(listed, [Aborted { first_offset: offset(1), producer: aborted.producer.id }]);
}

#[tokio::test]
async fn a_transaction_ends_in_a_topic_that_refuses_records() {
    let (running, open, refused) = (Running::new().await, transaction(1, 1), transaction(2, 1));
    running.write("a=1", Some(&open)).await.unwrap();
    running.write("b=2", None).await.unwrap();
    let topic = TopicId::from_bytes(running.handle.reader.log.key().group());
    running.handle.disk_gate.set_full_topics([topic].into());
    assert_eq!(running.write("c=3", Some(&refused)).await.unwrap_err().code(), ErrorCode::DiskFull);
    running.handle.end_transaction(&refused, false).await.unwrap();
    running.handle.end_transaction(&open, true).await.unwrap();
    assert_eq!(running.seen(View::Committed).await, "0:a=1 1:b=2");
}

#[tokio::test]
async fn a_late_batch_opens_nothing_and_a_late_marker_ends_nothing() {
    let (running, first, second) = (Running::new().await, transaction(1, 1), transaction(1, 2));
    // The marker is still in flight when the batch arrives.
    let (ended, late) = tokio::join!(running.handle.end_transaction(&first, false), running.write("a=1", Some(&first)));
    assert_eq!((ended, late), (Ok(()), Err(AppendError::NoTransaction)));
    assert_eq!(running.write("a=1", Some(&first)).await, Err(AppendError::NoTransaction));
    running.write("b=2", Some(&second)).await.unwrap();
    for (ended, is_commit) in [(&first, false), (&second, true), (&second, false)] {
        running.handle.end_transaction(ended, is_commit).await.unwrap();
    }
    assert_eq!(running.seen(View::Committed).await, "1:b=2");
    assert_eq!(running.handle.last_stable(), offset(3));
}

#[tokio::test]
async fn aborted_and_open_records_supersede_nothing_and_aborted_ones_stay_away() {
    let running = Running::new().await;
    running.write("a=old a=kept", None).await.unwrap();
    for aborted in [transaction(1, 1), transaction(1, 2)] {
        running.write("a=aborted b=aborted", Some(&aborted)).await.unwrap();
        running.handle.end_transaction(&aborted, false).await.unwrap();
    }
    running.compact(AT_ONCE, Offset::ZERO).await;
    assert!(running.handle.waits_for_replicas(), "another replica may still have the aborted records");
    running.write("a=open", Some(&transaction(1, 3))).await.unwrap();
    running.compact(AT_ONCE, Offset::MAX).await;
    assert!(!running.handle.waits_for_replicas());
    assert_eq!(running.crash().await.seen(View::Uncommitted).await, "1:a=kept 8:a=open");
}

#[tokio::test]
async fn records_wait_for_the_lag_and_a_tombstone_for_its_time_and_for_every_replica() {
    let running = Running::new().await;
    running.write("a=1 b=2 a c=3", None).await.unwrap();
    let never_dirty = CompactionPolicy { dirty_ratio_min: 2.0, tombstone_ms: 3_600_000, ..AT_ONCE };
    for (policy, everywhere_below, left) in [
        (CompactionPolicy { lag_ms_min: 3_600_000, ..AT_ONCE }, 4, "0:a=1 1:b=2 2:a 3:c=3"),
        (never_dirty, 4, "0:a=1 1:b=2 2:a 3:c=3"),
        (CompactionPolicy { lag_ms_max: 0, ..never_dirty }, 4, "1:b=2 2:a 3:c=3"),
        (AT_ONCE, 2, "1:b=2 2:a 3:c=3"),
        (AT_ONCE, 3, "1:b=2 3:c=3"),
    ] {
        running.compact(policy, offset(everywhere_below)).await;
        assert_eq!(running.seen(View::Uncommitted).await, left, "{policy:?}");
    }
}

#[tokio::test]
async fn more_keys_than_a_pass_takes_are_compacted_and_the_smallest_fetch_gets_past_the_gap() {
    let running = Running::new().await;
    running.write("first=1 0=old", None).await.unwrap();
    for number in 0..150 {
        running.write(&format!("{}={number}", number % 50), None).await.unwrap();
    }
    running.compact(AT_ONCE, Offset::MAX).await;
    let newest: Vec<_> = (100..150).map(|number| format!("{}:{}={number}", number + 2, number % 50)).collect();
    assert_eq!(running.seen(View::Committed).await, format!("0:first=1 {}", newest.join(" ")));
    for from in [1, 2, 101] {
        assert_eq!(running.seen_by(View::Stable, ReadFrom { bytes_max: 1, ..from_offset(from) }).await, newest[0]);
    }
}

#[tokio::test]
async fn a_log_that_retention_has_left_without_batches_needs_one_pass() {
    let running = Running::new().await;
    running.write("a=1", None).await.unwrap();
    let log = &running.handle.reader.log;
    log.maintain(Timestamp::MAX).unwrap();
    running.handle.delete_below(offset(1)).await.unwrap();
    running.partition.apply_retention(RetentionPolicy::default(), &QueueRetention::None).await.unwrap();
    log.maintain(Timestamp::MAX).unwrap();
    until_applied(&running.handle).await;
    for is_due in [true, false] {
        assert_eq!(running.handle.compact(AT_ONCE, Offset::MAX).await.unwrap(), is_due);
    }
}
