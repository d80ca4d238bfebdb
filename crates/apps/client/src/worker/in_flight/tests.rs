//! Credit, outcomes and leases, without a server.

use bytes::Bytes;
use highwater_types::ErrorCode;
use v1::outcome::Kind;

use super::*;
use crate::clock;
use crate::testing::wire_error;

const LEASE: Duration = Duration::from_secs(30);
const POSITION: MessagePosition = MessagePosition { partition: PartitionId::new(3), offset: Offset::ZERO };

/// Starts the first stream of a worker, and returns its first credit.
fn start(concurrency: usize, extends_leases: bool) -> (InFlightMessages, Instant, u32) {
    let (mut messages, now) = (InFlightMessages::new(concurrency, extends_leases), clock::now());
    let credit = messages.begin(now);
    (messages, now, credit)
}

fn take(messages: &mut InFlightMessages, token: &'static str, now: Instant) -> Option<Serial> {
    messages.take(POSITION, MessageToken(Bytes::from_static(token.as_bytes())), LEASE, now)
}

/// Receives a message whose handler ends at once.
fn take_and_ack(messages: &mut InFlightMessages, now: Instant) {
    let serial = take(messages, "a", now).unwrap();
    messages.finish(serial, MessageOutcome::Ack);
}

/// Returns the results of messages, without their partitions and offsets.
fn results(answers: Vec<Answer>) -> Vec<Result<Settled, ErrorCode>> {
    let result = |answer| match answer {
        Answer::Settled(settled) => settled.result.map_err(|error| error.code),
        other => panic!("{other:?}"),
    };
    answers.into_iter().map(result).collect()
}

fn state(state: v1::SettledState) -> v1::Settled {
    v1::Settled { state: state.into(), lease_ms: 30_000, ..v1::Settled::default() }
}

fn refused(code: ErrorCode) -> v1::Settled {
    v1::Settled { error: Some(wire_error(code)), ..v1::Settled::default() }
}

fn settled(request: u64, results: impl IntoIterator<Item = v1::Settled>) -> v1::SettledBatch {
    v1::SettledBatch { request, results: results.into_iter().collect() }
}

#[test]
fn credit_is_the_concurrency_without_running_handlers_and_unused_credit() {
    let (mut messages, now, credit) = start(3, true);
    assert_eq!((credit, messages.next_credit(now)), (3, None));
    let first = take(&mut messages, "a", now).unwrap();
    take(&mut messages, "b", now).unwrap();
    assert_eq!(messages.next_credit(now), None, "one credit is unused, two handlers run");
    messages.finish(first, MessageOutcome::Ack);
    assert_eq!((messages.next_credit(now), messages.next_credit(now)), (Some(1), None));
    messages.on_break();
    assert_eq!(messages.begin(now), 2, "one handler still runs");
}

#[test]
fn a_little_credit_waits_a_moment_for_more() {
    let (mut messages, now, _) = start(80, false);
    let serials: Vec<_> = (0..80).map(|_| take(&mut messages, "a", now).unwrap()).collect();
    messages.finish(serials[0], MessageOutcome::Ack);
    assert_eq!(messages.next_credit(now), None);
    let later = messages.next_deadline().unwrap();
    assert_eq!((later, messages.next_credit(later), messages.next_deadline()), (now + CREDIT_PAUSE, Some(1), None));
    serials[1..=10].iter().for_each(|serial| messages.finish(*serial, MessageOutcome::Ack));
    assert_eq!(messages.next_credit(later), Some(10), "this much credit is granted at once");
}

#[test]
fn no_credit_is_granted_while_too_many_outcomes_are_unanswered() {
    let (mut messages, now, mut credit) = start(1, false);
    let mut taken = 0;
    while credit > 0 {
        take_and_ack(&mut messages, now);
        taken += 1;
        credit = messages.next_credit(now).unwrap_or(0);
    }
    assert_eq!(taken, UNANSWERED_LIMIT);
    let batch = messages.next_batch(now).unwrap();
    let acked = batch.outcomes.iter().map(|_| state(v1::SettledState::Acked));
    assert_eq!(messages.on_settled(settled(batch.request, acked), now).len(), BATCH_OUTCOMES_MAX);
    assert_eq!(messages.next_credit(now), Some(1));
}

#[test]
fn outcomes_gather_while_batches_are_in_flight() {
    let (mut messages, now, _) = start(10, false);
    let mut sent = 0;
    for _ in 0..10 {
        take_and_ack(&mut messages, now);
        sent += messages.next_batch(now).map_or(0, |batch| batch.outcomes.len());
    }
    assert_eq!(sent, BATCHES_MAX);
    messages.on_settled(settled(2, [state(v1::SettledState::Acked)]), now);
    assert_eq!(messages.next_batch(now).unwrap().outcomes.len(), 10 - BATCHES_MAX);
    assert_eq!(messages.unanswered_since(), Some(now));
}

#[test]
fn a_lease_is_extended_at_its_half_until_the_handler_ends() {
    let (mut messages, now, _) = start(1, true);
    let serial = take(&mut messages, "a", now).unwrap();
    assert_eq!(messages.next_deadline(), Some(now + LEASE / 2));
    assert!(messages.next_batch(now + LEASE / 2 - Duration::from_millis(1)).is_none());
    let now = now + LEASE / 2;
    let batch = messages.next_batch(now).unwrap();
    assert_eq!(batch.outcomes[0].kind, Some(Kind::Extend(v1::Extend { lease_ms: 30_000 })));
    assert_eq!(messages.next_deadline(), None, "not again before the answer");
    assert!(messages.on_settled(settled(1, [state(v1::SettledState::Extended)]), now).is_empty());
    assert_eq!(messages.next_deadline(), Some(now + LEASE / 2));
    messages.finish(serial, MessageOutcome::Ack);
    let batch = messages.next_batch(now + LEASE).unwrap();
    assert_eq!(batch.outcomes.len(), 1, "the ack alone");
    let answers = messages.on_settled(settled(2, [state(v1::SettledState::Acked)]), now + LEASE);
    let (MessagePosition { partition, offset }, took) = (POSITION, LEASE + LEASE / 2);
    let done = SettledMessage { partition, offset, took, result: Ok(Settled::Acked) };
    assert_eq!((answers, messages.is_empty()), (vec![Answer::Settled(done)], true));
}

#[test]
fn a_lease_that_cannot_be_extended_is_reported_once() {
    let (mut messages, now, _) = start(1, true);
    take(&mut messages, "a", now).unwrap();
    messages.next_batch(now + LEASE).unwrap();
    let answers = messages.on_settled(settled(1, [refused(ErrorCode::InvalidRequest)]), now + LEASE);
    assert!(matches!(&answers[..], [Answer::NotExtended(error)] if error.code == ErrorCode::InvalidRequest));
    assert_eq!((messages.next_deadline(), messages.has_handlers()), (None, true));
}

#[test]
fn a_lease_runs_out_as_counted_from_its_last_confirmed_extension() {
    let (mut messages, now, _) = start(1, true);
    let serial = take(&mut messages, "a", now).unwrap();
    let sent_at = now + LEASE / 2;
    messages.next_batch(sent_at).unwrap();
    messages.on_settled(settled(1, [state(v1::SettledState::Extended)]), sent_at + LEASE / 4);
    assert!(messages.take_expired(now + LEASE).is_empty());
    assert_eq!(messages.next_expiry(), Some(sent_at + LEASE));
    assert!(matches!(messages.take_expired(sent_at + LEASE)[..], [Answer::Lost(lost, _)] if lost == serial));
    messages.finish(serial, MessageOutcome::Ack);
    let batch = messages.next_batch(sent_at + LEASE).unwrap();
    assert!(matches!(&batch.outcomes[..], [v1::Outcome { kind: Some(Kind::Fail(_)), .. }]), "the ack is too late");
    assert!(messages.on_settled(settled(2, [refused(ErrorCode::LeaseLost)]), now).is_empty(), "it is reported once");
    assert_eq!((messages.is_empty(), messages.next_expiry()), (true, None));
}

#[test]
fn a_new_stream_asks_for_the_rest_of_a_lease_that_is_not_to_be_extended() {
    let (mut messages, now, _) = start(1, false);
    take(&mut messages, "a", now).unwrap();
    messages.on_break();
    messages.begin(now + LEASE / 3);
    let batch = messages.next_batch(now + LEASE / 3).unwrap();
    assert_eq!(batch.outcomes[0].kind, Some(Kind::Extend(v1::Extend { lease_ms: 20_000 })));
    messages.on_settled(settled(1, [state(v1::SettledState::Extended)]), now + LEASE / 3);
    assert_eq!(messages.take_expired(now + LEASE).len(), 1);
}

#[test]
fn an_outcome_that_is_refused_temporarily_is_sent_again() {
    let (mut messages, mut now, _) = start(1, false);
    let serial = take(&mut messages, "a", now).unwrap();
    messages.finish(serial, MessageOutcome::fail("no"));
    for request in 1..=u64::from(RETRIES_MAX) {
        assert_eq!(messages.next_batch(now).unwrap().request, request);
        assert!(messages.on_settled(settled(request, [refused(ErrorCode::LeaderUnavailable)]), now).is_empty());
        assert!(messages.next_batch(now).is_none(), "not at once");
        now = messages.next_deadline().unwrap();
    }
    let last = messages.next_batch(now).unwrap();
    let answers = messages.on_settled(settled(last.request, [refused(ErrorCode::LeaderUnavailable)]), now);
    assert_eq!((results(answers), messages.is_empty()), (vec![Err(ErrorCode::LeaderUnavailable)], true));
}

#[test]
fn after_a_break_outcomes_are_sent_again_without_old_extensions() {
    let (mut messages, now, _) = start(4, true);
    let serials = ["a", "b", "c", "d"].map(|token| take(&mut messages, token, now).unwrap());
    messages.finish(serials[0], MessageOutcome::Ack);
    messages.next_batch(now).unwrap();
    messages.next_batch(now + LEASE).unwrap();
    messages.finish(serials[1], MessageOutcome::Ack);
    messages.on_break();
    assert_eq!((messages.next_deadline(), messages.unanswered_since()), (None, None));
    let batch = messages.next_batch(now).unwrap();
    let tokens: Vec<_> = batch.outcomes.iter().map(|outcome| outcome.token.clone()).collect();
    assert_eq!(tokens, ["a", "b"]);
    let answers = messages.on_settled(settled(batch.request, [state(v1::SettledState::AlreadyDone)]), now);
    let expected = [Ok(Settled::AlreadyDone), Err(ErrorCode::Internal)];
    assert_eq!(results(answers), expected, "a result is missing");
    assert_eq!(messages.remaining(), 2);
}

#[test]
fn a_stopped_worker_returns_new_and_unfinished_messages() {
    let (mut messages, now, _) = start(2, false);
    let serial = take(&mut messages, "a", now).unwrap();
    messages.stop();
    assert_eq!(take(&mut messages, "b", now), None);
    assert_eq!(messages.next_credit(now), None);
    messages.release_all();
    messages.finish(serial, MessageOutcome::Ack);
    let batch = messages.next_batch(now).unwrap();
    let kinds: Vec<_> = batch.outcomes.into_iter().filter_map(|outcome| outcome.kind).collect();
    assert_eq!(
        kinds,
        [Kind::Release(v1::Release::default()), Kind::Release(v1::Release::default())],
        "and no ack after it"
    );
    assert!(messages.on_settled(settled(9, []), now).is_empty(), "an answer to nothing");
}

#[test]
fn no_request_is_larger_than_a_node_takes() {
    let (mut messages, now, _) = start(3, false);
    for kibibytes in [150, 150, 300] {
        let serial = take(&mut messages, "a", now).unwrap();
        messages.finish(serial, MessageOutcome::ack_and_publish("t", [crate::Record::new(vec![0; kibibytes << 10])]));
    }
    let mut next = || {
        messages.next_batch(now).unwrap().outcomes.into_iter().filter_map(|outcome| outcome.kind).collect::<Vec<_>>()
    };
    assert!(matches!(next()[..], [Kind::AckAndPublish(_)]));
    assert!(matches!(next()[..], [Kind::AckAndPublish(_), Kind::Reject(_)]));
}
