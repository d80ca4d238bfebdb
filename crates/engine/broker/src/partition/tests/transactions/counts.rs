//! Starts, counts and shifts where offsets are not records.

use highwater_types::OffsetRange;

use super::*;

impl Running {
    /// Stores `count` records as the next batch of a transaction, which has `before` records here.
    async fn add(&self, within: &Transaction, before: i32, count: usize) {
        let Producer { id, epoch } = within.producer;
        let stamp = ProducerStamp { id, epoch, first_sequence: Sequence::new(before) };
        let batch = ValidBatch::check(batch(count, 4, Some(stamp)), usize::MAX).unwrap().in_transaction(stamp);
        let conditions = Conditions { transaction: Some(within.clone()), ..Conditions::default() };
        self.handle.append_from(conditions, batch, Acks::Quorum, None).await.unwrap().await.unwrap();
    }

    async fn end(&self, transaction: &Transaction, is_commit: bool) {
        self.handle.end_transaction(transaction, is_commit).await.unwrap();
    }

    /// Returns where readers start at the end, which is also where they start at a time after every record.
    async fn start(&self) -> u64 {
        let start = self.handle.start_of(Position::End).await.unwrap();
        let late = self.handle.start_of(Position::Timestamp(Timestamp::from_ms(i64::MAX / 2))).await.unwrap();
        assert_eq!((late, start.position.offset), (start, self.handle.watermarks().committed));
        start.offset.get()
    }

    /// Compares counts and shifts from every offset with the records that a reader gets. Returns their number.
    async fn check_counts(&self, is_compacted: bool) -> usize {
        let seen = self.seen(View::Committed).await;
        let offsets: Vec<u64> =
            seen.split_whitespace().map(|word| word.split(':').next().unwrap().parse().unwrap()).collect();
        let (holes, end) = (self.handle.holes(), self.handle.watermarks().committed);
        assert_eq!(self.handle.record_count(), offsets.len() as u64);
        for from in 0..=end.get() {
            let (before, after) = offsets.split_at(offsets.partition_point(|offset| *offset < from));
            let lag = holes.records(OffsetRange::new(offset(from), end));
            assert!(lag >= after.len() as u64 && (lag == 0) == after.is_empty(), "lag {lag} from {from}: {after:?}");
            for count in [1, 2, 7, 1_000] {
                let shift = async |by: i64| self.handle.shift(offset(from), by, is_compacted).await.unwrap().get();
                assert_eq!(shift(count as i64).await, after.get(count - 1).map_or(end.get(), |last| last + 1));
                assert_eq!(
                    shift(-(count as i64)).await,
                    before.len().checked_sub(count).map_or(0, |first| before[first])
                );
            }
        }
        offsets.len()
    }
}

#[tokio::test]
async fn the_end_is_before_open_transactions_and_the_committed_ones_that_overlap_them_also_after_a_restart() {
    let (running, [first, second, third, aborted]) = (Running::new().await, [1, 2, 3, 4].map(|id| transaction(id, 1)));
    running.add(&aborted, 0, 1).await;
    for (within, before) in [(&first, 0), (&second, 0), (&first, 1), (&third, 0), (&second, 1), (&aborted, 1)] {
        running.add(within, before, 1).await;
        assert_eq!(running.start().await, 0);
    }
    running.end(&aborted, false).await;
    running.end(&second, true).await;
    let running = running.restart().await;
    running.end(&first, true).await;
    let running = running.crash().await;
    assert_eq!((running.handle.last_stable(), running.start().await), (offset(4), 1));
    assert_eq!(running.handle.oldest_transaction().unwrap().first_offset, offset(4));
    // Only the marker of the third transaction follows the start of the next one.
    let next = transaction(1, 2);
    running.add(&next, 0, 1).await;
    running.end(&third, true).await;
    assert_eq!(running.start().await, 10);
    running.end(&next, false).await;
    assert_eq!((running.start().await, running.handle.oldest_transaction()), (13, None));
}

#[tokio::test]
async fn transactions_that_overlap_for_ever_do_not_lead_back_for_ever() {
    let (running, [first, second, third]) = (Running::new().await, [1, 2, 3].map(|id| transaction(id, 1)));
    running.add(&first, 0, 60_000).await;
    running.add(&second, 0, 60_000).await;
    running.add(&first, 60_000, 1).await;
    running.end(&first, true).await;
    assert_eq!(running.start().await, 0);
    running.add(&third, 0, 1).await;
    running.add(&second, 60_000, 1).await;
    running.end(&second, true).await;
    assert_eq!(running.start().await, 120_002);
}

#[tokio::test]
async fn markers_and_aborted_records_are_neither_counted_nor_taken() {
    let running = Running::new().await;
    for number in 1..=40 {
        let (one, other) = (transaction(1, number), transaction(2, number));
        running.add(&one, 0, 2).await;
        running.add(&other, 0, 1).await;
        running.add(&one, 2, 1).await;
        running.end(&one, number % 4 == 1).await;
        running.end(&other, number < 35).await;
    }
    let running = running.restart().await;
    assert_eq!(running.check_counts(false).await, 10 * 3 + 34);
    let open = transaction(1, 41);
    running.add(&open, 0, 5).await;
    running.write("behind=1", None).await.unwrap();
    assert_eq!((running.handle.record_count(), running.handle.written_count()), (65, 65));
    running.end(&open, true).await;
    assert_eq!((running.handle.record_count(), running.handle.written_count()), (70, 70));
}

#[tokio::test]
async fn compacted_records_are_neither_counted_nor_taken() {
    let (running, aborted) = (Running::new().await, transaction(1, 1));
    for number in 0..30 {
        running.write(&format!("a={number} {}=1 b={number}", number / 3), None).await.unwrap();
    }
    running.write("a=aborted", Some(&aborted)).await.unwrap();
    running.end(&aborted, false).await;
    running.compact(AT_ONCE, Offset::MAX).await;
    running.handle.recount().await.unwrap();
    running.write("a=dirty", None).await.unwrap();
    assert_eq!((running.check_counts(true).await, running.handle.written_count()), (13, 91));
}
