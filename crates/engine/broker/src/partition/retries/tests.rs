#![allow(clippy::unwrap_used, clippy::indexing_slicing, clippy::panic, clippy::expect_used)]
//! Tests of the order in which refused batches may return.

use highwater_types::batch::ProducerStamp;
use highwater_types::{Offset, Timestamp};

use super::*;
use crate::partition::producers::Place;

/// Creates a batch of ten records.
fn ten(epoch: i16, first: i32) -> Stamped {
    let (id, epoch) = (ProducerId::new(4), ProducerEpoch::new(epoch));
    let first_sequence = Sequence::new(first);
    Stamped { stamp: ProducerStamp { id, epoch, first_sequence }, last: first_sequence.wrapping_add(9) }
}

/// Creates the state of a producer whose newest batch is this one.
fn stored(batch: Stamped) -> Producer {
    Producer::starting(batch, Place::Stored(Offset::ZERO), Timestamp::from_ms(0))
}

fn now() -> Instant {
    crate::clock::Clock::system().instant()
}

#[tokio::test]
async fn what_follows_a_refused_batch_waits_for_it() {
    let (mut retries, now, before) = (Retries::default(), now(), stored(ten(0, 0)));
    assert_eq!(retries.turn(ten(0, 20), Some(&before), now), Turn::Free);
    retries.expect(ten(0, 10), now);
    retries.expect(ten(0, 20), now);
    assert_eq!(retries.turn(ten(0, 30), Some(&before), now), Turn::NotYet);
    assert_eq!(retries.turn(ten(0, 20), Some(&before), now), Turn::NotYet);
    assert_eq!(retries.turn(ten(0, 10), Some(&before), now), Turn::Again);
    let ahead = stored(ten(0, 10));
    assert_eq!(retries.turn(ten(0, 30), Some(&ahead), now), Turn::NotYet, "one of them is still missing");
    assert_eq!(retries.turn(ten(0, 20), Some(&ahead), now), Turn::Again);
    assert_eq!(retries.turn(ten(0, 30), Some(&stored(ten(0, 20))), now), Turn::Free);
    assert!(retries.by_id.is_empty(), "nothing is left of it");
}

#[tokio::test]
async fn what_was_given_up_and_is_stored_is_not_waited_for() {
    let (mut retries, now) = (Retries::default(), now());
    retries.expect(ten(0, 0), now);
    retries.expect(ten(0, 10), now);
    // The first one turns out to be in the log; the second one was definitely refused.
    let known = stored(ten(0, 0));
    assert_eq!(retries.turn(ten(0, 20), Some(&known), now), Turn::NotYet);
    assert_eq!(retries.turn(ten(0, 10), Some(&known), now), Turn::Again);
    assert_eq!(retries.turn(ten(0, 0), Some(&known), now), Turn::Again, "so that it is answered as a duplicate");
}

#[tokio::test]
async fn a_new_epoch_and_time_end_the_wait() {
    let (mut retries, now) = (Retries::default(), now());
    retries.expect(ten(1, 50), now);
    assert_eq!(retries.turn(ten(0, 90), None, now), Turn::Free, "an old epoch is judged at once");
    assert_eq!(retries.turn(ten(1, 60), None, now), Turn::NotYet);
    assert_eq!(retries.turn(ten(2, 0), None, now), Turn::Free);
    retries.expect(ten(2, 10), now);
    retries.expect(ten(1, 0), now);
    assert_eq!(retries.turn(ten(2, 20), None, now + RESEND_TIMEOUT / 2), Turn::NotYet);
    assert_eq!(retries.turn(ten(2, 20), None, now + RESEND_TIMEOUT), Turn::Free);
    retries.expect(ten(3, i32::MAX - 9), now);
    assert_eq!(retries.turn(ten(3, 0), None, now), Turn::NotYet, "sequences wrap to 0");
}

#[tokio::test]
async fn there_is_a_limit() {
    let (mut retries, start) = (Retries::default(), now());
    for number in 0..=PRODUCERS_MAX {
        let mut batch = ten(0, 10);
        batch.stamp.id = ProducerId::new(i64::try_from(number).unwrap());
        retries.expect(batch, start + Duration::from_micros(number as u64));
    }
    assert_eq!(retries.by_id.len(), PRODUCERS_MAX);
    assert!(!retries.by_id.contains_key(&ProducerId::new(0)), "the oldest is dropped");
}
