//! The state of a consumer, step by step, and with random events in `simulation`.

mod fixture;
mod simulation;

use std::task::Poll;

use highwater_proto::v1::session_request::Kind;
use highwater_types::{ErrorCode, Timestamp};

use self::fixture::{SECOND, Test, batch, short};
use super::*;
use crate::consumer::rebalance::AssignedPartition;
use crate::position::Position;
use crate::testing::{error, name, offset};

#[test]
fn a_record_is_done_when_the_program_requests_the_next_one() {
    let mut test = Test::new(true);
    assert_eq!(test.assign(&[(0, 5), (1, 0)]), (vec![0, 1], vec![]));
    test.receive(0, 5..8);
    test.receive(1, 0..2);
    assert_eq!(test.record(), Some((0, 5)));
    assert_eq!(test.commit_done(), ["commit 1 [(0, 5), (1, 0)]"], "the start offset is committed too");
    test.committed(1);
    assert_eq!(test.record(), Some((0, 6)));
    assert_eq!(test.commit_done(), ["commit 2 [(0, 6)]"]);
    test.committed(2);
    assert_eq!(test.commit_done(), [""; 0], "nothing new is done");
    assert_eq!(test.records(), [(0, 7), (1, 0), (1, 1)]);
    assert_eq!(test.state.position(&name(1)), Some(offset(2)));
    assert_eq!(test.commit_done(), ["commit 3 [(0, 8), (1, 2)]"], "the program asked for more records than exist");
}

#[test]
fn a_manual_commit_contains_every_returned_record_with_its_epoch() {
    let mut test = Test::new(false);
    test.assign(&[(0, 0)]);
    test.receive(0, 0..10);
    assert_eq!(test.record(), Some((0, 0)));
    let mut answer = test.state.commit_delivered();
    let Some(Kind::Commit(commit)) = test.state.next_request(test.now) else { panic!("no commit") };
    assert_eq!((commit.offsets[0].offset, commit.offsets[0].leader_epoch), (1, Some(3)));
    assert!(answer.try_recv().is_err());
    test.state.on_committed(commit.request, vec![(name(0), error(ErrorCode::NotAssigned))], None);
    assert_eq!(answer.try_recv().unwrap().unwrap_err().code(), Some(ErrorCode::NotAssigned));
    let mut again = test.state.commit_delivered();
    assert_eq!(test.sent(), ["commit 2 [(0, 1)]"], "refused offsets are committed again");
    test.committed(2);
    assert_eq!(again.try_recv().unwrap(), Ok(()));
    assert_eq!(test.state.commit_delivered().try_recv().unwrap(), Ok(()), "nothing to do");
}

#[test]
fn a_revocation_waits_until_the_program_is_done_with_its_record() {
    let mut test = Test::reading(&[0, 1], 3);
    test.revoke(&[0]);
    assert_eq!(test.revoked(), None, "the program is busy with a record of it");
    assert_eq!(test.state.assignment(), [name(1)]);
    assert_eq!(test.record(), Some((1, 0)), "its waiting records are dropped");
    assert!(test.state.take_wakes().0);
    assert_eq!(test.revoked(), Some(vec![0]));
    assert_eq!(test.sent(), ["commit 1 [(0, 1)]"], "released only after the answer");
    test.committed(1);
    assert_eq!(test.sent(), ["released [0]"]);
    test.receive(0, 3..6);
    assert_eq!(test.records(), [(1, 1), (1, 2)]);
}

#[test]
fn a_revocation_stops_waiting_after_a_timeout() {
    let mut test = Test::assigned(&[(0, 0)]);
    test.receive(0, 0..3);
    assert_eq!(test.records(), [(0, 0), (0, 1), (0, 2)]);
    test.receive(0, 3..4);
    assert_eq!(test.record(), Some((0, 3)));
    test.revoke(&[0, 7]);
    assert_eq!(test.state.revocation_deadline(), Some(test.now + 30 * SECOND));
    test.now += 30 * SECOND;
    assert_eq!(test.revoked(), Some(vec![0]));
    assert_eq!(test.sent(), ["commit 1 [(0, 3)]"], "without the unfinished record");
    test.now += 15 * SECOND;
    assert_eq!(test.sent(), ["released [0, 7]"], "the release does not wait forever for the answer");
    assert_eq!(test.revoked(), None);
}

#[test]
fn a_new_stream_continues_after_the_received_records() {
    let mut test = Test::assigned(&[(0, 0), (1, 0), (2, 0)]);
    test.receive(0, 0..5);
    test.receive(1, 0..5);
    assert_eq!(test.record(), Some((0, 0)));
    test.state.commit_done(|_| true);
    assert_eq!(test.sent().len(), 1);
    assert_eq!(test.record(), Some((0, 1)));
    test.state.commit_done(|partition| *partition == name(0));
    assert_eq!(test.reopen(), [(0, 5), (1, 5), (2, 0)]);
    assert_eq!(test.sent(), ["commit 2 [(0, 1), (1, 0), (2, 0)]"], "resent, with newer offsets if any");
    assert_eq!(test.assign(&[(0, 5), (1, 5), (3, 9)]), (vec![3], vec![2]));
    test.receive(0, 5..6);
    test.receive(0, 5..6);
    let rest: Vec<_> = (2..5).map(|at| (0, at)).chain((0..5).map(|at| (1, at))).chain([(0, 5)]).collect();
    assert_eq!(test.records(), rest, "no record is repeated or skipped");
    assert_eq!(test.assign(&[(4, 0)]), (vec![4], vec![]), "only the first list is complete");
}

#[test]
fn a_partition_continues_at_the_offset_of_the_server() {
    let mut test = Test::reading(&[0, 1], 5);
    test.reopen();
    assert_eq!(test.assign(&[(0, 100), (1, 5)]), (vec![], vec![]));
    assert_eq!(test.state.position(&name(0)), Some(offset(100)));
    test.receive(0, 100..101);
    assert_eq!(test.records(), [(1, 0), (1, 1), (1, 2), (1, 3), (1, 4), (0, 100)]);
}

#[test]
fn a_revocation_that_a_broken_stream_interrupts_is_repeated_or_cancelled() {
    let mut test = Test::assigned(&[(0, 0), (1, 0)]);
    test.revoke(&[0, 1]);
    assert_eq!(test.revoked(), Some(vec![0, 1]));
    assert_eq!(test.sent().len(), 1, "the commit");
    assert_eq!(test.reopen(), [(0, 0), (1, 0)]);
    assert_eq!(test.assign(&[(0, 0)]), (vec![0], vec![]), "the listener considered only this one gone");
    assert_eq!(test.state.assignment(), [name(0)]);
    test.revoke(&[0]);
    assert_eq!(test.revoked(), Some(vec![0]));
}

#[test]
fn a_member_that_lost_its_membership_drops_all_partitions() {
    let mut test = Test::assigned(&[(0, 0), (1, 0)]);
    test.receive(0, 0..5);
    assert_eq!(test.record(), Some((0, 0)));
    let mut answer = test.state.commit_delivered();
    let mut seek = test.state.seek(&name(1), Position::End).unwrap();
    assert_eq!(test.state.on_lost(), [name(0), name(1)]);
    let lost = ConsumeError::MembershipLost { group: "g".to_owned() };
    assert_eq!((answer.try_recv().unwrap(), seek.try_recv().unwrap()), (Err(lost.clone()), Err(lost)));
    assert!(test.state.member.is_none() && test.state.assignment().is_empty());
    assert_eq!(test.record(), None);
    let open = test.state.begin(v1::SessionOpen::default());
    assert_eq!((open.member_id.as_str(), open.held.len(), open.credit_bytes), ("", 0, 100_000));
    test.join();
    assert_eq!(test.sent(), [""; 0], "no old offset is committed");
    assert_eq!(test.assign(&[(0, 0)]), (vec![0], vec![]));
}

#[test]
fn a_seek_drops_the_records_from_before_it() {
    let mut test = Test::reading(&[0], 5);
    let mut answer = test.state.seek(&name(0), Position::Offset(offset(50))).unwrap();
    assert_eq!(test.sent(), ["seek 1 0 Offset(50)"]);
    test.receive(0, 5..10);
    assert_eq!(test.record(), None);
    test.state.on_sought(&name(0), 1, Ok(offset(50)));
    assert_eq!(answer.try_recv().unwrap(), Ok(offset(50)));
    test.receive(0, 50..51);
    assert_eq!(test.records(), [(0, 50)]);
    assert!(test.state.seek(&name(9), Position::Start).is_err());
}

#[test]
fn a_seek_that_fails_leaves_no_gap() {
    let mut test = Test::reading(&[0], 5);
    let mut answer = test.state.seek(&name(0), Position::Timestamp(Timestamp::from_ms(5))).unwrap();
    assert_eq!(test.sent().len(), 1);
    test.receive(0, 5..10);
    test.state.on_sought(&name(0), 1, Err(error(ErrorCode::LeaderUnavailable)));
    assert!(answer.try_recv().unwrap().unwrap_err().is_retryable());
    test.receive(0, 10..15);
    assert_eq!(test.sent(), ["seek 2 0 Offset(1)"], "dropped records are read again");
    test.state.on_sought(&name(0), 2, Ok(offset(1)));
    test.receive(0, 1..3);
    assert_eq!(test.records(), [(0, 1), (0, 2)]);
}

#[test]
fn a_seek_survives_a_new_stream() {
    let mut test = Test::assigned(&[(0, 0)]);
    let mut answer = test.state.seek(&name(0), Position::Offset(offset(7))).unwrap();
    assert_eq!(test.sent(), ["seek 1 0 Offset(7)"]);
    test.reopen();
    assert_eq!(test.assign(&[(0, 0)]), (vec![], vec![]));
    assert_eq!(test.sent(), ["seek 2 0 Offset(7)"]);
    test.state.on_sought(&name(0), 1, Ok(offset(3)));
    assert!(answer.try_recv().is_err(), "an answer of another stream");
    test.state.on_sought(&name(0), 2, Ok(offset(7)));
    assert_eq!(answer.try_recv().unwrap(), Ok(offset(7)));
}

#[test]
fn a_paused_partition_holds_no_credit_and_loses_no_record() {
    let mut test = Test::assigned(&[(0, 0), (1, 0)]);
    test.receive(0, 0..3);
    test.receive(1, 0..1);
    assert_eq!(test.record(), Some((0, 0)));
    test.state.set_paused(&[name(0)], true).unwrap();
    assert_eq!(test.sent(), ["pause [0]"]);
    test.receive(0, 3..6);
    assert_eq!(test.records(), [(1, 0)]);
    test.state.set_paused(&[name(0)], false).unwrap();
    assert_eq!(test.sent(), ["seek 1 0 Offset(1)", "resume [0]"]);
    test.receive(0, 6..9);
    test.state.on_sought(&name(0), 1, Ok(offset(1)));
    test.receive(0, 1..3);
    assert_eq!(test.records(), [(0, 1), (0, 2)]);
    assert!(test.state.set_paused(&[name(0), name(9)], true).is_err());
    assert_eq!(test.sent(), [""; 0], "all or none");
    test.state.set_paused(&[name(1)], true).unwrap();
    assert_eq!(test.sent(), ["pause [1]"]);
    test.state.set_paused(&[name(1)], false).unwrap();
    assert_eq!(test.sent(), ["resume [1]"], "nothing was dropped");
    test.state.set_paused(&[name(1)], true).unwrap();
    test.reopen();
    test.assign(&[(0, 3), (1, 1)]);
    assert_eq!(test.sent(), ["pause [1]"], "the pause is repeated on a new stream");
}

#[test]
fn credit_is_returned_for_taken_and_for_dropped_records() {
    let mut test = Test::new(true);
    test.state.credit = Credit::new(1_000);
    test.assign(&[(0, 0), (1, 0)]);
    let half = batch(0..70);
    assert!(half.len() >= 500 && half.len() < 1_000);
    test.receive(0, 0..70);
    test.receive(1, 0..70);
    assert_eq!(test.sent(), [""; 0], "it waits");
    test.record();
    assert_eq!(test.sent(), [format!("credit {}", half.len())]);
    test.revoke(&[1]);
    assert_eq!(test.state.next_request(test.now).map(|kind| short(&kind)), Some(format!("credit {}", half.len())));
    test.receive(1, 70..140);
    assert!(test.sent()[0].starts_with("credit"), "unneeded records give their credit back");
}

#[test]
fn the_error_of_a_partition_comes_after_its_records() {
    let mut test = Test::assigned(&[(0, 0), (1, 0)]);
    test.receive(0, 0..1);
    test.state.on_failed(name(0), error(ErrorCode::OffsetOutOfRange));
    let mut damaged = batch(0..1).to_vec();
    *damaged.last_mut().unwrap() ^= 1;
    test.receive_bytes(1, 1, damaged.into());
    assert_eq!(test.record(), Some((0, 0)));
    let ConsumeError::Partition { partition, source } = test.error() else { panic!() };
    assert_eq!((partition, source.code), (name(0), ErrorCode::OffsetOutOfRange));
    let error = test.error();
    assert!(matches!(error, ConsumeError::Unreadable { .. }) && error.to_string().contains("t-1"), "{error}");
    assert_eq!(test.record(), None, "each error is returned once");
    assert_eq!(test.sent(), ["pause [1]"], "the server can stop sending it");
    let _answer = test.state.seek(&name(1), Position::Offset(offset(1))).unwrap();
    assert_eq!(test.sent(), ["seek 1 1 Offset(1)", "resume [1]"]);
    test.state.on_sought(&name(1), 1, Ok(offset(1)));
    test.receive(1, 1..2);
    assert_eq!(test.records(), [(1, 1)]);
}

#[test]
fn a_close_commits_done_records_and_then_leaves() {
    let mut test = Test::assigned(&[(0, 0), (1, 0)]);
    test.receive(0, 0..5);
    assert_eq!(test.record(), Some((0, 0)));
    test.state.close(test.now);
    assert_eq!(test.revoked(), Some(vec![0, 1]));
    assert_eq!(test.sent(), ["commit 1 [(0, 1), (1, 0)]"], "closing the consumer marks the last record as done");
    assert!(matches!(test.state.next_record(), Poll::Ready(None)));
    test.committed(1);
    assert_eq!(test.sent(), ["leave"]);
    assert_eq!((test.sent().len(), test.state.phase), (0, Phase::Leaving));

    let mut manual = Test::new(false);
    manual.assign(&[(0, 0)]);
    manual.state.close(manual.now);
    manual.revoked();
    assert_eq!(manual.sent(), ["leave"]);

    let mut dropped = Test::assigned(&[(0, 0)]);
    dropped.state.abandon();
    assert_eq!(dropped.sent(), ["leave"], "and commits nothing");

    let mut fixed = Test::assigned(&[(0, 4)]);
    fixed.state.options.is_static = true;
    fixed.state.close(fixed.now);
    fixed.revoked();
    assert_eq!(fixed.sent(), ["commit 1 [(0, 4)]"]);
    fixed.committed(1);
    assert_eq!(fixed.sent(), [""; 0], "a static member sends no leave message");
    assert_eq!(fixed.state.phase, Phase::Leaving);
}

#[test]
fn a_close_continues_on_a_new_stream() {
    let mut test = Test::assigned(&[(0, 0)]);
    test.receive(0, 0..2);
    assert_eq!(test.records(), [(0, 0), (0, 1)]);
    test.state.close(test.now);
    test.revoked();
    assert_eq!(test.sent(), ["commit 1 [(0, 2)]"]);
    assert_eq!(test.reopen(), [(0, 2)]);
    test.assign(&[(0, 2)]);
    assert_eq!(test.sent(), ["commit 2 [(0, 2)]"]);
    test.committed(2);
    assert_eq!(test.sent(), ["leave"]);
}

#[test]
fn an_unreachable_group_fails_all_waiting_callers_and_is_retried() {
    let mut test = Test::assigned(&[(0, 0)]);
    let mut answer = test.state.commit_delivered();
    let unavailable = ConsumeError::Unavailable { group: "g".to_owned(), after: SECOND, last: "reset".to_owned() };
    test.state.on_break();
    test.state.on_unavailable(unavailable.clone());
    assert_eq!(answer.try_recv().unwrap(), Err(unavailable.clone()));
    assert_eq!(test.error(), unavailable);
    assert!(test.state.next_record().is_pending());
    test.state.end(None);
    assert!(matches!(test.state.next_record(), Poll::Ready(None)));
    assert!(
        matches!(test.state.seek(&name(0), Position::Start), Err(ConsumeError::Ended { .. })),
        "no answer will come"
    );
    assert!(test.state.assignment().is_empty());
}

#[test]
fn a_returned_batch_is_done_as_a_whole() {
    let mut test = Test::assigned(&[(0, 0)]);
    test.receive(0, 0..5);
    test.receive(0, 5..9);
    assert_eq!(test.record(), Some((0, 0)));
    let Poll::Ready(Some(Ok(rest))) = test.state.next_batch() else { panic!() };
    assert_eq!(rest.records().unwrap().count(), 4, "the rest of the batch");
    assert_eq!(test.commit_done(), ["commit 1 [(0, 1)]"]);
    test.committed(1);
    assert!(matches!(test.state.next_batch(), Poll::Ready(Some(Ok(_)))));
    test.revoke(&[0]);
    assert_eq!(test.revoked(), None);
    assert!(test.state.next_batch().is_pending());
    assert_eq!(test.revoked(), Some(vec![0]));
    assert_eq!(test.sent(), ["commit 2 [(0, 9)]"]);
}

#[test]
fn a_partition_without_a_position_is_reported_and_not_committed_before_a_seek() {
    let mut test = Test::new(true);
    let unplaced = AssignedPartition { partition: name(0), offset: None };
    assert_eq!(test.state.on_assigned(vec![unplaced]).assigned.len(), 1);
    test.state.on_failed(name(0), error(ErrorCode::OffsetOutOfRange));
    assert!(matches!(test.error(), ConsumeError::Partition { .. }));
    let _answer = test.state.commit_delivered();
    assert!(test.sent().iter().all(|sent| !sent.contains("commit")), "without a position nothing is committed");
    assert!(test.state.begin(v1::SessionOpen::default()).held.is_empty(), "nor listed on a new stream");
}
