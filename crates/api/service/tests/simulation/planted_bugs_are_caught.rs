//! Each bug that can be planted is found by the invariant that it breaks.

use highwater_broker::planted::{Bug as InBroker, Site};
use highwater_groups::planted::Bug as InGroups;
use highwater_storage::planted::Bug as InStorage;

use super::*;
use crate::world::Bug;

const WITHOUT_GROUPS: Plan = Plan { has_groups: false, ..ONE };

/// Checks that random runs of one node catch a bug, by violating one of these invariants.
fn caught(bug: Bug, plan: Plan, invariants: &[&str]) {
    caught_in(run, bug, plan, invariants);
}

/// Checks that a bug loses acknowledged records. The seed decides which client notices first, so the same seed has
/// to pass without the bug.
fn caught_as_a_loss(bug: InStorage, plan: Plan) {
    let symptoms = [
        "acked_is_kept",
        "one_value_an_offset",
        "no_duplicates",
        "no_stale_end",
        "producers_are_not_forgotten",
        "readers_are_not_sent_away",
    ];
    let seed = caught_in(run, Bug::Storage(bug), plan, &symptoms);
    assert_clean(seed, &run(seed, plan));
}

/// Returns the first seed in which one of the invariants catches the bug. A bug has more than one symptom, and any change of
/// timing changes which seed shows which. So a seed with another symptom is passed over, if it is clean without the bug.
fn caught_in(run: impl Fn(u64, Plan) -> Report, bug: Bug, plan: Plan, invariants: &[&str]) -> u64 {
    for seed in 1..=50 {
        let Some(violation) = run(seed, Plan { bug: Some(bug), ..plan }).violations.into_iter().next() else {
            continue;
        };
        eprintln!("{bug:?} is caught by seed {seed}: {violation:?}");
        if invariants.contains(&violation.invariant) {
            return seed;
        }
        assert_clean(seed, &run(seed, plan));
    }
    panic!("{bug:?} was planted, but in 50 seeds none of {invariants:?} caught it");
}

fn assert_clean(seed: u64, report: &Report) {
    assert!(report.violations.is_empty(), "seed {seed}, without the bug: {:#?}", report.violations);
}

#[test]
fn faults_of_transactions_and_compaction() {
    for (bug, invariant) in [
        (InBroker::AbortedRead, "no_aborted_reads"),
        (InBroker::MarkerLost, "no_torn_transactions"),
        (InBroker::TombstoneLost, "no_lost_tombstones"),
        (InBroker::JoinedWithoutState, "joined_state_agrees"),
        (InBroker::TimeoutIgnored, "no_stuck_readers"),
    ] {
        caught_in(|seed, plan| run_life(seed, plan, transactions::live), Bug::Broker(bug), THREE, &[invariant]);
    }
}

#[test]
fn a_start_inside_a_transaction() {
    for bug in [InBroker::StartAtHighWatermark, InBroker::StartInsideCommitted] {
        let run = |seed, plan| run_life(seed, plan, transactions::starts::live);
        caught_in(run, Bug::Broker(bug), THREE, &["no_torn_starts"]);
    }
}

#[test]
fn the_only_copy_is_deleted_before_the_bucket_has_it() {
    caught_in(
        |seed, plan| run_life(seed, plan, tiered::random_faults),
        Bug::Broker(InBroker::OnlyCopyDeleted),
        THREE,
        &["acked_is_kept"],
    );
}

#[test]
fn positions_that_reach_the_bucket_before_the_records() {
    let run = |seed, plan| run_life(seed, plan, tiered::results::positions_follow_results);
    let invariants = ["old_jobs_survive_a_restore", "offsets_wait_for_results"];
    caught_in(run, Bug::Broker(InBroker::PositionsBeforeRecords), ONE, &invariants);
}

#[test]
fn logs_that_are_opened_before_a_restored_cluster_is_formed() {
    let run = |seed, plan| run_life(seed, plan, restore::first_start_is_interrupted);
    let invariants = ["nodes_start", "nodes_go_on", "nothing_panics", "restores_are_whole", "it_heals"];
    caught_in(run, Bug::Broker(InBroker::OpenedBeforeFormed), THREE, &invariants);
}

#[test]
fn a_standby_that_finishes_a_job_before_it_has_the_dead_letter() {
    let run = |seed, plan| run_life(seed, plan, mirror::moves::failed_over);
    caught_in(run, Bug::Broker(InBroker::OutcomeBeforeItsRecords), ONE, &["old_jobs_survive_a_failover"]);
}

#[test]
fn a_standby_that_stores_an_offset_before_it_has_the_results() {
    let run = |seed, plan| run_life(seed, plan, mirror::moves::failed_over);
    caught_in(run, Bug::Broker(InBroker::PositionBeforeItsResults), ONE, &["offsets_wait_for_results"]);
}

#[test]
fn a_panic_that_stops_only_its_partition() {
    caught(Bug::Broker(InBroker::Panic(Site::Apply, "topic")), WITHOUT_GROUPS, &["nothing_panics"]);
}

#[test]
fn an_ack_before_the_flush() {
    caught_as_a_loss(InStorage::AckBeforeSync, WITHOUT_GROUPS);
}

#[test]
fn a_journal_that_is_emptied_before_its_segments_are_synced() {
    let plan = Plan { faults: &[Kind::PowerLoss], ..ONE };
    caught_as_a_loss(InStorage::JournalEmptiedBeforeSync, plan);
}

#[test]
fn a_steady_leader_that_commits_without_a_majority() {
    let plan = Plan { faults: &[Kind::Isolate], has_groups: false, ..THREE };
    // A replica stops when its leader lacks what it has applied.
    caught(Bug::Broker(InBroker::MinorityCommits), plan, &["nodes_go_on", "acked_is_kept", "one_value_an_offset"]);
}

#[test]
fn a_window_too_small_for_what_is_in_flight() {
    let invariants = ["producers_are_not_forgotten", "no_duplicates"];
    caught(Bug::Broker(InBroker::SmallWindow), WITHOUT_GROUPS, &invariants);
}

#[test]
fn an_answer_of_a_coordinator_before_the_commit() {
    let invariants = ["commits_never_go_back", "old_generations_are_refused", "one_holder_a_partition"];
    caught(Bug::Broker(InBroker::AnswerBeforeCommit), ONE, &invariants);
}

#[test]
fn a_commit_of_an_old_generation() {
    caught(Bug::Groups(InGroups::CommitOfOldGeneration), ONE, &["old_generations_are_refused"]);
}

#[test]
fn a_partition_that_is_given_before_it_is_released() {
    caught(Bug::Groups(InGroups::GivenBeforeReleased), ONE, &["one_holder_a_partition"]);
}

#[test]
fn a_seek_that_fences_nobody() {
    caught(Bug::Groups(InGroups::SeekWithoutFence), ONE, &["seeks_are_not_undone"]);
}

#[test]
fn a_token_of_a_lease_that_is_over() {
    // Both invariants notice an old token that counts an attempt.
    caught(Bug::Groups(InGroups::OldTokenTaken), ONE, &["old_tokens_do_nothing", "attempts_are_counted"]);
}

#[test]
fn attempts_that_a_new_leader_forgets() {
    caught(Bug::Groups(InGroups::AttemptsForgotten), ONE, &["attempts_are_counted"]);
}

#[test]
fn acks_that_a_snapshot_leaves_out() {
    let invariants = ["done_is_not_delivered", "attempts_are_counted", "every_message_ends", "queues_agree"];
    caught(Bug::Groups(InGroups::AcksNotInSnapshot), ONE, &invariants);
}

/// Runs a schedule that aims at the bug: with the bug, each of these seeds violates an invariant; without it, none
/// does.
fn directed(bug: Bug, schedule: fn(&mut World), invariants: &[&str]) {
    directed_on(THREE, bug, schedule, invariants);
}

fn directed_on(plan: Plan, bug: Bug, schedule: fn(&mut World), invariants: &[&str]) {
    for seed in 1..=share_of(3) {
        let clean = run_life(seed, Plan { shows: shows(), ..plan }, schedule);
        assert!(clean.violations.is_empty(), "seed {seed}, without the bug: {:#?}", clean.violations);
        let report = run_life(seed, Plan { bug: Some(bug), shows: shows(), ..plan }, schedule);
        let Some(violation) = report.violations.first() else {
            panic!("{bug:?} was planted, but seed {seed} did not catch it")
        };
        eprintln!("{bug:?} is caught by seed {seed}: {violation:?}");
        assert!(invariants.contains(&violation.invariant), "caught for another reason: {violation:?}");
    }
}

#[test]
fn faults_with_broken_links() {
    for (bug, schedule, invariant) in [
        (InBroker::IsolatedNodeServes, links::isolated_leader as fn(&mut World), "clients_make_progress"),
        (InBroker::ReturningNodeServes, links::return_from_isolation, "no_stale_metadata"),
        (InBroker::NoRelay, links::one_broken_link, "clients_make_progress"),
        (InBroker::OneWayIsContact, links::node_that_nobody_reaches, "no_stale_metadata"),
        (InBroker::LostAnswerIsRefusal, links::lost_answer, "definite_errors_are_definite"),
    ] {
        let clean = run_life(1, Plan { shows: shows(), ..THREE }, schedule);
        assert!(clean.violations.is_empty(), "without {bug:?}: {:#?}", clean.violations);
        let report = run_life(1, Plan { bug: Some(Bug::Broker(bug)), shows: shows(), ..THREE }, schedule);
        let found = &report.violations;
        assert!(found.iter().any(|violation| violation.invariant == invariant), "{bug:?}: {found:#?}");
    }
}

#[test]
fn a_log_that_is_cut_at_any_bad_frame() {
    let invariants = ["one_value_an_offset", "acked_is_kept"];
    directed(Bug::Storage(InStorage::CutAtAnyBadFrame), directed::damage_in_the_middle, &invariants);
}

#[test]
fn a_vote_at_once_after_a_power_loss() {
    directed(Bug::Broker(InBroker::VoteAfterPowerLoss), power_loss::one_of_three, &["a_majority_loses_nothing"]);
}

#[test]
fn a_vote_at_once_after_a_tail_was_dropped() {
    let invariants = ["one_value_an_offset", "acked_is_kept", "nodes_go_on"];
    directed(Bug::Broker(InBroker::VoteAfterPowerLoss), directed::damage_at_the_end, &invariants);
}

#[test]
fn offsets_that_are_given_again_after_a_power_loss() {
    let run = |seed, plan| run_life(seed, plan, power_loss::random_faults);
    caught_in(run, Bug::Broker(InBroker::OffsetsReused), ONE, &["one_value_an_offset"]);
}

#[test]
fn a_gap_that_is_reported_as_a_truncation() {
    let schedule = directed::gaps::consumer_that_fetched_ahead;
    directed(Bug::Broker(InBroker::GapTruncates), schedule, &["nothing_is_skipped"]);
}

#[test]
fn a_stale_end_of_a_transaction_that_is_forwarded() {
    directed(Bug::Broker(InBroker::EndForwarded), directed::transactions::stale_end, &["no_torn_transactions"]);
}

#[test]
fn a_duplicate_of_an_ended_transaction() {
    let schedule = directed::transactions::sequence_after_abort;
    directed(Bug::Broker(InBroker::EndedDuplicate), schedule, &["no_torn_transactions"]);
}

#[test]
fn a_duplicate_that_an_old_leader_acknowledges() {
    let schedule = directed::transactions::sequence_at_old_leader;
    directed(Bug::Broker(InBroker::DuplicateByOldLeader), schedule, &["no_torn_transactions"]);
}

#[test]
fn a_vote_that_is_not_synced() {
    directed(Bug::Broker(InBroker::VoteNotSynced), directed::forgotten_vote, &["one_leader_a_term"]);
}

#[test]
fn a_node_id_that_is_used_again() {
    let invariants = ["one_value_an_offset", "acked_is_kept"];
    directed(Bug::Broker(InBroker::ReusedNodeId), directed::wiped_voter, &invariants);
}

#[test]
fn an_older_copy_of_a_data_directory_that_is_taken() {
    let invariants = ["one_value_an_offset", "acked_is_kept"];
    directed(Bug::Broker(InBroker::OlderCopyTaken), directed::older_copy, &invariants);
}

/// Runs a schedule with moves. Only some seeds catch the bug, because a node may hear of a change a moment too early.
fn with_moves(bug: InBroker, schedule: fn(&mut World), invariants: &[&str]) {
    let plan = Plan { nodes: 5, ..THREE };
    run_seeds(plan, schedule, 1);
    caught_in(|seed, plan| run_life(seed, plan, schedule), Bug::Broker(bug), plan, invariants);
}

#[test]
fn the_log_of_an_earlier_replica_that_is_continued() {
    use directed::moves::*;
    for schedule in [back_to_a_node_that_was_down, back_to_a_node_that_was_cut_off, back_to_a_node_that_was_paused] {
        with_moves(InBroker::EarlierLogContinued, schedule, &["no_lost_tombstones"]);
    }
}

#[test]
fn a_new_replica_that_is_taken_for_the_earlier_one() {
    let invariants = ["one_value_an_offset", "one_leader_a_term", "acked_is_kept"];
    with_moves(InBroker::NewReplicaTakenForOld, directed::moves::back_with_a_member_that_missed_it, &invariants);
}

#[test]
fn a_move_that_a_deposed_leader_reports() {
    let schedule = directed::moves::back_with_a_leader_that_missed_it;
    with_moves(InBroker::MoveReportedByOldLeader, schedule, &["moves_are_carried_out"]);
}

#[test]
fn a_lag_that_only_the_leader_knows() {
    with_moves(InBroker::LagNotReported, directed::moves::follower_that_lags, &["lags_are_known"]);
}

#[test]
fn a_stale_end_after_a_pause() {
    directed(Bug::Broker(InBroker::StaleEnd), directed::leader_that_was_held, &["no_stale_end"]);
}

#[test]
fn a_leader_whose_disk_is_full() {
    let schedule = directed::producers::leader_without_room;
    directed(Bug::Broker(InBroker::FullLeaderStays), schedule, &["leaders_have_room"]);
}

#[test]
fn a_leader_whose_topic_has_its_share_of_the_disk() {
    let schedule = directed::producers::leader_without_a_share;
    directed(Bug::Broker(InBroker::FullLeaderStays), schedule, &["leaders_have_room"]);
}

#[test]
fn an_undecided_batch_that_is_overtaken() {
    let schedule = directed::producers::batch_that_is_given_up;
    directed_on(ONE, Bug::Broker(InBroker::UndecidedOvertaken), schedule, &["no_duplicates"]);
}

#[test]
fn messages_that_an_old_leader_gives_away() {
    let schedule = directed::queues::leader_that_gives_away;
    directed(Bug::Broker(InBroker::GivenByOldLeader), schedule, &["done_is_not_delivered"]);
}
