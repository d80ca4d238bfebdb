//! Tests of the rule, in which the right time is the uptime plus a constant.

use super::*;

const DAY_MS: i64 = 24 * HOUR_MS;
const START_MS: i64 = 1_800_000_000_000;

/// Returns the reading after some minutes, of a clock that is ahead by `ahead_ms`.
fn at(minutes: i64, ahead_ms: i64) -> Reading {
    let uptime = minutes * MINUTE_MS;
    Reading { system: START_MS + uptime + ahead_ms, uptime }
}

fn time_of(reading: Reading) -> Timestamp {
    Timestamp::from_ms(reading.system)
}

/// Returns how far the node's time is ahead of the right one.
fn error_ms(node: &mut NodeTime, minutes: i64, ahead_ms: i64) -> i64 {
    node.times(at(minutes, ahead_ms)).now.as_ms() - at(minutes, 0).system
}

/// Lets a node hear others, whose clocks are ahead by `theirs`.
fn hear(node: &mut NodeTime, now: Reading, theirs: &[i64]) {
    for (number, ahead_ms) in (2..).zip(theirs) {
        node.hear(now, NodeId::new(number), Timestamp::from_ms(START_MS + now.uptime + ahead_ms), now.uptime);
    }
}

#[test]
fn a_step_is_followed_only_after_it_has_lasted() {
    for (step_ms, minutes) in [(30 * DAY_MS, 60), (6 * MINUTE_MS, 60), (4 * MINUTE_MS, 1), (-HOUR_MS, 1), (-DAY_MS, 1)]
    {
        let mut node = NodeTime::new(at(0, 0));
        assert_eq!(error_ms(&mut node, 1, step_ms), 0, "{step_ms}");
        assert_eq!(error_ms(&mut node, minutes, step_ms), 0, "{step_ms}");
        assert_eq!(error_ms(&mut node, minutes + 1, step_ms), step_ms);
    }
}

fn single_node() -> NodeTime {
    let mut node = NodeTime::new(at(0, 0));
    node.begin_alone();
    node
}

#[test]
fn a_single_node_follows_a_step_ahead_at_once_and_deletes_by_it_after_an_hour() {
    let mut node = single_node();
    let woke_at = time_of(at(1, DAY_MS));
    for minutes in [1, 60] {
        let times = node.times(at(minutes, DAY_MS));
        assert_eq!(times.now, time_of(at(minutes, DAY_MS)));
        assert_eq!(times.for_expiry(woke_at), times.now);
        assert_eq!(times.for_expiry(time_of(at(0, 0))), time_of(at(minutes, 0)));
    }
    assert_eq!(node.times(at(61, DAY_MS)), Times::agreed(time_of(at(61, DAY_MS))));
}

#[test]
fn a_single_node_follows_the_correction_of_a_step_at_once_but_no_other_step_back() {
    let mut node = single_node();
    assert_eq!(error_ms(&mut node, 1, DAY_MS), DAY_MS);
    assert_eq!(node.times(at(2, 0)), Times::agreed(time_of(at(2, 0))));
    assert_eq!(node.times(at(3, DAY_MS)).trusted, time_of(at(3, 0)), "a repeated step is no more credible");
    assert_eq!(error_ms(&mut node, 4, -DAY_MS), 0);
}

#[test]
fn a_node_that_another_has_joined_ignores_a_step_ahead() {
    let mut node = single_node();
    hear(&mut node, at(0, 0), &[0]);
    assert_eq!(error_ms(&mut node, 1, DAY_MS), 0);
}

#[test]
fn small_steps_are_followed_without_going_back() {
    let mut node = NodeTime::new(at(0, 0));
    assert_eq!(error_ms(&mut node, 1, 1_500), 1_500);
    assert_eq!(error_ms(&mut node, 1, 0), 1_500);
    assert_eq!(error_ms(&mut node, 2, 0), 0);
}

#[test]
fn each_step_has_a_wait_of_its_own() {
    let mut node = NodeTime::new(at(0, 0));
    for (minutes, ahead_ms) in [(10, DAY_MS), (20, 0), (75, DAY_MS), (134, 9 * DAY_MS), (193, 9 * DAY_MS)] {
        assert_eq!(error_ms(&mut node, minutes, ahead_ms), 0, "after {minutes} minutes");
    }
}

#[test]
fn a_suspended_machine_continues_at_the_right_time() {
    let mut node = NodeTime::new(at(0, 0));
    assert_eq!(error_ms(&mut node, 3 * 24 * 60, 0), 0);
}

#[test]
fn a_clock_that_was_set_back_by_mistake_returns_at_once() {
    let mut node = NodeTime::new(at(0, 0));
    assert_eq!([1, 2].map(|minutes| error_ms(&mut node, minutes, -DAY_MS)), [0, -DAY_MS]);
    assert_eq!(error_ms(&mut node, 3, 30 * DAY_MS), -DAY_MS, "but not to any other time");
    assert_eq!(error_ms(&mut node, 4, 0), 0);

    // The machine boots without a time, and gets it after the node has started.
    let mut node = NodeTime::new(at(10, -START_MS));
    node.resume(at(10, -START_MS), time_of(at(0, 0)), None);
    node.confirm();
    assert_eq!(error_ms(&mut node, 11, 0), 0);
}

#[test]
fn a_restart_neither_ends_nor_extends_the_wait() {
    let mut before = NodeTime::new(at(0, 0));
    let jump = before.jump(at(10, DAY_MS));
    assert_eq!(jump, before.jump(at(20, DAY_MS)));
    let restart = |now| {
        let mut node = NodeTime::new(now);
        node.resume(now, time_of(at(20, 0)), jump);
        node.confirm();
        node
    };
    let mut node = restart(at(30, DAY_MS));
    assert_eq!([30, 69, 70].map(|minutes| error_ms(&mut node, minutes, DAY_MS)), [0, 0, DAY_MS]);
    assert_eq!(error_ms(&mut restart(at(30, 0)), 30, 0), 0, "it was corrected while the node was down");
}

#[test]
fn a_node_that_starts_with_a_wrong_clock_never_uses_it() {
    let mut node = NodeTime::new(at(10, DAY_MS));
    node.resume(at(10, DAY_MS), time_of(at(5, 0)), None);
    assert_eq!(error_ms(&mut node, 11, DAY_MS), -5 * MINUTE_MS);
    node.hear_late(at(11, DAY_MS), time_of(at(11, 0)));
    assert_eq!(error_ms(&mut node, 11, DAY_MS), 0);
    hear(&mut node, at(11, DAY_MS), &[0]);
    node.confirm();
    assert_eq!(error_ms(&mut node, 12, DAY_MS), SPREAD_MS);
}

#[test]
fn the_other_nodes_outvote_a_clock_until_it_is_corrected() {
    for wrong_ms in [DAY_MS, -DAY_MS] {
        let mut node = NodeTime::new(at(0, wrong_ms));
        hear(&mut node, at(0, wrong_ms), &[0, 0]);
        assert_eq!(error_ms(&mut node, 500, wrong_ms), wrong_ms.signum() * SPREAD_MS);
        assert_eq!(node.own_time(at(501, 0)), time_of(at(501, 0)), "the correction needs no wait");
        assert_eq!(error_ms(&mut node, 501, 0), 0);
    }
    let mut node = NodeTime::new(at(0, 0));
    hear(&mut node, at(0, 0), &[0, DAY_MS]);
    assert_eq!(error_ms(&mut node, 1, 0), 0);
    assert_eq!(error_ms(&mut node, 2, DAY_MS), 0, "one other node does not confirm a step");
}

#[test]
fn answers_that_waited_while_the_node_was_frozen_change_nothing() {
    let mut node = NodeTime::new(at(0, 0));
    for number in [2, 3] {
        node.hear(at(10, 0), NodeId::new(number), time_of(at(1, 0)), at(1, 0).uptime);
    }
    assert_eq!(error_ms(&mut node, 10, 0), 0);
}
