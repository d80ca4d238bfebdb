//! Batches close when they are full, due or flushed, and the sender is woken exactly when it has something to do.

use futures_util::FutureExt;
use highwater_types::batch::records;
use proptest::prelude::*;

use super::*;
use crate::clock;
use crate::testing::name;

fn accumulator(batch_bytes: usize, linger: Duration) -> Accumulator {
    let batching = Batching { compression: Compression::None, batch_bytes, grows: true, linger };
    let memory = Arc::new(MemoryLimit::new(1 << 20));
    Accumulator::new(name(0), batching, &memory)
}

fn append(accumulator: &Accumulator, bytes: usize, now: Instant) -> Result<Appended, AppendError> {
    append_value(accumulator, vec![b'x'; bytes], now)
}

fn append_value(accumulator: &Accumulator, value: Vec<u8>, now: Instant) -> Result<Appended, AppendError> {
    let mut record = Record::new(value);
    let span = SendSpan::start("t", &mut record);
    accumulator.append(&record, Timestamp::from_ms(1), 0, &span, || now)
}

fn is_woken(accumulator: &Accumulator) -> bool {
    accumulator.wait().now_or_never().is_some()
}

#[test]
fn an_idle_sender_is_woken_by_any_record_and_only_once() {
    let (accumulator, now) = (accumulator(1_000, Duration::ZERO), clock::now());
    assert!(matches!(accumulator.take(0, now), NextBatch::Nothing));
    append(&accumulator, 10, now).unwrap();
    assert!(is_woken(&accumulator));
    append(&accumulator, 10, now).unwrap();
    assert!(!is_woken(&accumulator), "it is awake");
    let NextBatch::Batch(batch) = accumulator.take(0, now) else { panic!("a batch is ready") };
    assert_eq!(batch.builder.record_count(), 2);
}

#[test]
fn a_busy_sender_is_woken_only_by_a_full_batch() {
    let (accumulator, now) = (accumulator(200, Duration::ZERO), clock::now());
    append(&accumulator, 60, now).unwrap();
    assert!(matches!(accumulator.take(usize::MAX, now), NextBatch::Nothing));
    assert!(!append(&accumulator, 20, now).unwrap().sealed);
    assert!(!is_woken(&accumulator));
    assert!(append(&accumulator, 60, now).unwrap().sealed);
    assert!(is_woken(&accumulator));
    assert!(matches!(accumulator.take(usize::MAX, now), NextBatch::Batch(batch) if batch.builder.record_count() == 2));
}

#[test]
fn a_sender_with_bytes_in_flight_is_woken_by_as_many() {
    let (accumulator, now) = (accumulator(1_000, Duration::ZERO), clock::now());
    append(&accumulator, 60, now).unwrap();
    assert!(matches!(accumulator.take(250, now), NextBatch::Nothing));
    append(&accumulator, 60, now).unwrap();
    assert!(!is_woken(&accumulator));
    append(&accumulator, 60, now).unwrap();
    assert!(is_woken(&accumulator));
    assert!(matches!(accumulator.take(250, now), NextBatch::Batch(batch) if batch.builder.record_count() == 3));
}

#[test]
fn a_batch_lingers_until_it_is_due_or_flushed() {
    let linger = Duration::from_millis(5);
    let (accumulator, now) = (accumulator(1_000, linger), clock::now());
    append(&accumulator, 10, now).unwrap();
    assert!(matches!(accumulator.take(0, now), NextBatch::NotBefore(due) if due == now + linger));
    append(&accumulator, 10, now).unwrap();
    assert!(!is_woken(&accumulator), "the sender waits for the linger time");
    assert!(matches!(accumulator.take(0, now + linger), NextBatch::Batch(_)));
    append(&accumulator, 10, now).unwrap();
    assert!(matches!(accumulator.take(0, now), NextBatch::NotBefore(_)));
    assert!(accumulator.flush().is_some());
    assert!(is_woken(&accumulator));
    assert!(matches!(accumulator.take(0, now), NextBatch::Batch(_)));
    append(&accumulator, 10, now).unwrap();
    assert!(matches!(accumulator.take(0, now), NextBatch::NotBefore(_)), "the flush is over");
}

#[test]
fn a_record_larger_than_a_batch_is_sent_alone() {
    let (accumulator, now) = (accumulator(100, Duration::ZERO), clock::now());
    append(&accumulator, 10, now).unwrap();
    append(&accumulator, 500, now).unwrap();
    append(&accumulator, 10, now).unwrap();
    let counts: Vec<u32> = std::iter::from_fn(|| match accumulator.take(0, now) {
        NextBatch::Batch(batch) => Some(batch.builder.record_count()),
        _ => None,
    })
    .collect();
    assert_eq!(counts, [1, 1, 1]);
}

#[test]
fn a_record_that_is_too_large_for_any_batch_is_refused() {
    let (accumulator, now) = (accumulator(100, Duration::ZERO), clock::now());
    let error = append(&accumulator, highwater_types::limits::BATCH_BYTES_MAX, now).unwrap_err();
    assert!(matches!(error, AppendError::Record(BatchError::TooLarge { .. })));
    assert!(accumulator.is_between_batches());
    assert!(matches!(accumulator.take(0, now), NextBatch::Nothing));
}

#[test]
fn a_closed_accumulator_accepts_nothing_and_is_finished_when_it_is_empty() {
    let (accumulator, now) = (accumulator(100, Duration::from_secs(9)), clock::now());
    append(&accumulator, 10, now).unwrap();
    accumulator.close();
    assert_eq!(append(&accumulator, 10, now).unwrap_err(), AppendError::Closed);
    assert!(!accumulator.is_finished());
    assert!(matches!(accumulator.take(0, now), NextBatch::Batch(_)), "closing flushes");
    assert!(accumulator.is_finished());
}

#[test]
fn expired_batches_are_returned_oldest_first() {
    let (accumulator, now) = (accumulator(100, Duration::ZERO), clock::now());
    let later = now + Duration::from_secs(1);
    append(&accumulator, 60, now).unwrap();
    append(&accumulator, 60, later).unwrap();
    assert_eq!(accumulator.oldest(), Some(now));
    assert_eq!(accumulator.take_expired(now).len(), 1);
    assert_eq!(accumulator.oldest(), Some(later));
    assert!(accumulator.take_expired(now).is_empty());
    assert_eq!(accumulator.take_expired(later).len(), 1);
    assert_eq!(accumulator.oldest(), None);
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    /// The records come out in order and in batches within the size limit, for any order of appends and takes.
    #[test]
    fn records_leave_in_their_order(steps in proptest::collection::vec((0..300_usize, 0..4_u8), 1..200)) {
        let (accumulator, now) = (accumulator(1_000, Duration::ZERO), clock::now());
        let mut taken: Vec<Vec<u8>> = Vec::new();
        let mut take = |bytes_min| {
            while let NextBatch::Batch(batch) = accumulator.take(bytes_min, now) {
                let bytes = batch.builder.finish().unwrap();
                assert!(bytes.len() <= 1_000);
                taken.extend(records(bytes).unwrap().map(|record| record.unwrap().value.unwrap().to_vec()));
            }
        };
        let mut appended = Vec::new();
        for (number, (bytes, action)) in steps.into_iter().enumerate() {
            let mut value = vec![0; bytes];
            value.extend(number.to_be_bytes());
            append_value(&accumulator, value.clone(), now).unwrap();
            appended.push(value);
            match action {
                0 => take(usize::MAX),
                1 => take(0),
                _ => {}
            }
        }
        take(0);
        prop_assert_eq!(taken, appended);
    }
}

#[test]
fn batches_grow_while_others_wait_and_shrink_again() {
    let (accumulator, now) = (accumulator(1 << 20, Duration::ZERO), clock::now());
    for _ in 0..2 {
        (0..28).for_each(|_| drop(append(&accumulator, 100_000, now).unwrap()));
        let counts: Vec<_> = accumulator.take_expired(now).iter().map(|batch| batch.builder.record_count()).collect();
        assert_eq!(counts, [2, 5, 10, 10, 1]);
    }
}
