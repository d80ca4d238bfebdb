//! The window against a server that follows the rules of idempotent producing, over an unreliable network.

#[path = "../../../tests/scripted/log.rs"]
#[allow(dead_code, missing_docs, unreachable_pub)]
mod log;
mod simulation;

use std::collections::VecDeque;
use std::sync::Arc;

use highwater_types::batch::{BatchHeader, Compression, ValidBatch, records};
use highwater_types::{ProducerEpoch, ProducerId, Timestamp, limits};

use super::*;
use crate::error::ConnectionError;
use crate::producer::accumulator::{Accumulator, Batching, NextBatch};
use crate::producer::delivery::{Delivery, MemoryLimit, RecordMetadata};
use crate::record::Record;
use crate::telemetry::SendSpan;
use crate::testing::{error, name};

const DELIVERY_TIMEOUT: Duration = Duration::from_secs(120);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

fn options() -> WindowOptions {
    WindowOptions {
        batches_max: limits::PRODUCER_BATCHES_IN_FLIGHT_MAX,
        is_idempotent: true,
        is_transactional: false,
        repeats_unknown: true,
        delivery_timeout: DELIVERY_TIMEOUT,
        answer_timeout: ANSWER_TIMEOUT,
    }
}

fn identity() -> Identity {
    Identity { id: ProducerId::new(7), epoch: ProducerEpoch::new(0) }
}

fn broken() -> Failure {
    Failure::broken("server:1", "cut")
}

/// A window with its accumulator, and a clock that the test controls.
struct Fixture {
    accumulator: Accumulator,
    window: Window,
    now: Instant,
    deliveries: VecDeque<(u64, Delivery)>,
    next_record: u64,
}

impl Fixture {
    fn new(options: WindowOptions) -> Self {
        let memory = Arc::new(MemoryLimit::new(1 << 20));
        let batching =
            Batching { compression: Compression::None, batch_bytes: 1 << 16, grows: false, linger: Duration::ZERO };
        let mut window = Window::new(options);
        if options.is_idempotent {
            assert!(window.needs_identity() && !window.has_room());
            window.set_identity(identity());
        }
        Self {
            accumulator: Accumulator::new(name(0), batching, &memory),
            window,
            now: crate::clock::now(),
            deliveries: VecDeque::new(),
            next_record: 0,
        }
    }

    /// Creates a window with this many batches, each with this many records.
    fn with_batches(batches: usize, records: u64) -> Self {
        let mut test = Self::new(options());
        (0..batches).for_each(|_| test.push(records));
        test
    }

    /// Pushes one batch with this many numbered records.
    fn push(&mut self, record_count: u64) {
        for _ in 0..record_count {
            let mut record = Record::new(self.next_record.to_be_bytes().to_vec());
            let span = SendSpan::start("t", &mut record);
            let appended = self.accumulator.append(&record, Timestamp::from_ms(1), 0, &span, || self.now).unwrap();
            self.deliveries.push_back((self.next_record, appended.delivery));
            self.next_record += 1;
        }
        let NextBatch::Batch(batch) = self.accumulator.take(0, self.now) else { panic!("a batch was appended") };
        self.window.push(batch);
    }

    /// Sends this many batches, and returns their correlations and bytes.
    fn send(&mut self, count: usize) -> Vec<(u64, Bytes)> {
        (0..count).map(|_| self.window.next_request(self.now).expect("a batch is ready")).collect()
    }

    /// Refuses these requests.
    fn refuse(&mut self, requests: &[(u64, Bytes)], code: ErrorCode) {
        for (correlation, _) in requests {
            self.window.on_answer(*correlation, Err(error(code))).unwrap();
        }
    }

    /// Returns the error of the first settled record.
    fn error(&mut self) -> ProduceError {
        self.settled()[0].1.clone().unwrap_err()
    }

    /// Returns the settled deliveries in order, with their record numbers.
    fn settled(&mut self) -> Vec<(u64, Result<RecordMetadata, ProduceError>)> {
        self.window.release(|_| {});
        let mut settled = Vec::new();
        while let Some((number, mut delivery)) = self.deliveries.pop_front() {
            match futures_util::FutureExt::now_or_never(&mut delivery) {
                Some(result) => settled.push((number, result)),
                None => {
                    self.deliveries.push_front((number, delivery));
                    break;
                }
            }
        }
        settled
    }
}

/// Returns the numbers of the records in a batch.
fn numbers(batch: &Bytes) -> Vec<u64> {
    let values = records(batch.clone()).unwrap().map(|record| record.unwrap().value.unwrap());
    values.map(|value| u64::from_be_bytes(value.as_ref().try_into().unwrap())).collect()
}

/// Returns the epochs and first sequences of requests.
fn sequences(requests: &[(u64, Bytes)]) -> Vec<(i16, i32)> {
    let producers = requests.iter().map(|(_, batch)| BatchHeader::read(batch).unwrap().producer.unwrap());
    producers.map(|producer| (producer.epoch.get(), producer.first_sequence.get())).collect()
}

#[test]
fn sequences_count_records_and_answers_settle_in_order() {
    let mut test = Fixture::new(options());
    test.push(3);
    test.push(2);
    let sent = test.send(2);
    assert_eq!(sequences(&sent), [(0, 0), (0, 3)]);
    assert_eq!(test.window.next_request(test.now), None);
    test.window.on_answer(sent[0].0, Ok(Offset::new(10))).unwrap();
    test.window.on_answer(sent[1].0, Ok(Offset::new(13))).unwrap();
    let offsets: Vec<u64> = test.settled().into_iter().map(|(_, r)| r.unwrap().offset.unwrap().get()).collect();
    assert_eq!(offsets, [10, 11, 12, 13, 14]);
    assert!(test.window.is_empty());
}

#[test]
fn a_window_is_full_with_five_batches() {
    let mut test = Fixture::with_batches(5, 1);
    assert!(!test.window.has_room());
    let sent = test.send(1);
    test.window.on_answer(sent[0].0, Ok(None)).unwrap();
    test.settled();
    assert!(test.window.has_room());
}

#[test]
fn after_a_temporary_refusal_all_batches_are_resent_with_the_same_sequences() {
    let mut test = Fixture::with_batches(4, 2);
    let sent = test.send(3);
    test.refuse(&sent[..1], ErrorCode::Overloaded);
    assert_eq!(test.window.recover(), None, "two are in flight");
    assert!(!test.window.has_room());
    assert_eq!(test.window.next_request(test.now), None, "nothing new before they are answered");
    test.refuse(&sent[1..], ErrorCode::OutOfOrderSequence);
    assert!(test.window.recover().is_some());
    assert_eq!(sequences(&test.send(4)), [(0, 0), (0, 2), (0, 4), (0, 6)]);
}

#[test]
fn a_batch_without_an_answer_is_resent_and_the_duplicate_is_a_success() {
    let mut test = Fixture::with_batches(1, 1);
    test.send(1);
    test.window.on_break(&broken());
    let resent = test.send(1);
    assert_eq!(sequences(&resent), [(0, 0)]);
    test.refuse(&resent, ErrorCode::DuplicateSequence);
    assert_eq!(test.settled()[0].1.as_ref().unwrap().offset, None);
}

#[test]
fn after_a_definite_failure_the_other_batches_get_a_new_epoch_and_new_sequences() {
    let mut test = Fixture::with_batches(3, 2);
    let sent = test.send(3);
    test.refuse(&sent[..1], ErrorCode::InvalidBatch);
    test.refuse(&sent[1..], ErrorCode::OutOfOrderSequence);
    assert_eq!(test.window.recover(), None);
    test.push(1);
    let resent = test.send(3);
    assert_eq!(sequences(&resent), [(1, 0), (1, 2), (1, 4)]);
    assert!(resent.iter().all(|(_, batch)| ValidBatch::check(batch.clone(), batch.len()).is_ok()));
    let error = test.error();
    assert_eq!((error.outcome(), error.is_retryable()), (Outcome::NotDone, false));
}

#[test]
fn a_batch_that_may_be_stored_keeps_its_sequence_until_the_server_has_checked_it() {
    let mut test = Fixture::with_batches(2, 1);
    test.send(2);
    test.window.on_break(&broken());
    // The first batch expires; the second does not.
    test.window.entries[1].deadline += DELIVERY_TIMEOUT;
    test.now += DELIVERY_TIMEOUT;
    test.window.expire(test.now);
    assert_eq!(test.window.recover(), None);
    let resent = test.send(1);
    assert_eq!(sequences(&resent), [(0, 1)]);
    test.refuse(&resent, ErrorCode::OutOfOrderSequence);
    assert_eq!(test.window.recover(), None);
    assert_eq!(sequences(&test.send(1)), [(1, 0)]);
    let error = test.error();
    assert!(matches!(&error, ProduceError::TimedOut { last: Some(last), .. } if last.contains("cut")), "{error}");
    assert_eq!(error.outcome(), Outcome::Unknown);
}

#[test]
fn a_batch_that_was_never_sent_expires_as_certainly_not_stored() {
    let mut test = Fixture::with_batches(1, 1);
    test.window.on_break(&Failure::unsent("server:1", "refused"));
    test.now += DELIVERY_TIMEOUT;
    test.window.expire(test.now);
    let error = test.error();
    assert_eq!((error.outcome(), error.is_retryable()), (Outcome::NotDone, true));
}

#[test]
fn a_refused_batch_is_not_resent_if_no_answer_can_come_in_time() {
    let mut test = Fixture::with_batches(1, 1);
    test.now += Duration::from_millis(1);
    test.push(1);
    let sent = test.send(1);
    test.refuse(&sent, ErrorCode::DiskFull);
    test.window.recover().unwrap();
    // The first batch is given up, and the second has a millisecond left.
    test.now += DELIVERY_TIMEOUT - Duration::from_millis(1);
    test.window.expire(test.now);
    assert_eq!(test.window.recover(), None);
    assert_eq!(test.window.next_request(test.now), None, "it could only become unknown");
    test.now += Duration::from_millis(1);
    assert!(!test.window.is_stalled(test.now), "the stream is not stalled");
    test.window.expire(test.now);
    let outcomes: Vec<_> = test.settled().into_iter().map(|(_, result)| result.unwrap_err().outcome()).collect();
    assert_eq!(outcomes, [Outcome::NotDone, Outcome::NotDone]);
}

#[test]
fn a_fenced_identity_is_dropped_and_nothing_is_sent_without_one() {
    let mut test = Fixture::with_batches(1, 1);
    let sent = test.send(1);
    test.refuse(&sent, ErrorCode::ProducerFenced);
    assert_eq!(test.window.recover(), None);
    assert!(test.window.needs_identity() && !test.window.has_room());
    test.window.set_identity(Identity { id: ProducerId::new(8), epoch: ProducerEpoch::new(0) });
    test.push(1);
    assert_eq!(sequences(&test.send(1)), [(0, 0)]);
}

#[test]
fn an_answer_out_of_order_is_an_error() {
    let mut test = Fixture::new(options());
    assert_eq!(test.window.on_answer(1, Ok(None)), Err(UnexpectedAnswer { correlation: 1 }));
    (0..2).for_each(|_| test.push(1));
    let correlation = test.send(2)[1].0;
    assert_eq!(test.window.on_answer(correlation, Ok(None)), Err(UnexpectedAnswer { correlation }));
}

#[test]
fn a_stream_with_an_overdue_answer_is_stalled() {
    let mut test = Fixture::with_batches(1, 1);
    test.send(1);
    assert!(!test.window.is_stalled(test.now));
    assert_eq!(test.window.next_deadline(), Some(test.now + ANSWER_TIMEOUT));
    assert!(test.window.is_stalled(test.now + ANSWER_TIMEOUT));
}

#[test]
fn without_acks_a_batch_that_may_have_arrived_is_not_resent() {
    let mut test = Fixture::new(WindowOptions { is_idempotent: false, repeats_unknown: false, ..options() });
    (0..2).for_each(|_| test.push(1));
    test.send(1);
    test.window.on_break(&broken());
    test.send(1);
    assert_eq!(test.window.next_request(test.now), None, "only the second batch was never sent");
    let settled = test.settled();
    assert_eq!(settled.len(), 1);
    assert_eq!(settled[0].1.as_ref().unwrap_err().outcome(), Outcome::Unknown);
}

#[test]
fn a_wrong_server_fails_all_batches_at_once() {
    let mut test = Fixture::with_batches(2, 1);
    test.window.on_break(&Failure::Rejected(ConnectionError::new("server:1", "unimplemented")));
    let settled = test.settled();
    assert_eq!(settled.len(), 2);
    assert!(settled.iter().all(|(_, result)| result.as_ref().unwrap_err().outcome() == Outcome::NotDone));
}

#[test]
fn a_forgotten_producer_continues_with_the_batches_that_are_not_stored() {
    let mut test = Fixture::with_batches(1, 2);
    let stored = test.send(1)[0].0;
    test.window.on_answer(stored, Ok(Offset::new(0))).unwrap();
    test.settled();
    (0..2).for_each(|_| test.push(1));
    test.send(1);
    test.window.on_break(&broken());
    let sent = test.send(2);
    test.refuse(&sent, ErrorCode::UnknownProducer);
    assert_eq!(test.window.recover(), None);
    assert_eq!(test.error().outcome(), Outcome::Unknown, "the server cannot tell whether it stored the first attempt");
    assert_eq!(sequences(&test.send(1)), [(1, 0)], "the second was never sent before");
}

#[test]
fn a_batch_after_a_refused_first_one_is_resent_with_its_sequence() {
    let mut test = Fixture::with_batches(2, 1);
    test.send(2);
    test.window.on_break(&broken());
    let sent = test.send(2);
    test.refuse(&sent[..1], ErrorCode::LeaderUnavailable);
    test.refuse(&sent[1..], ErrorCode::UnknownProducer);
    assert!(test.window.recover().is_some());
    assert_eq!(sequences(&test.send(2)), [(0, 0), (0, 1)]);
}
