//! Tests of real nodes on simulated machines: one seed, one thread, virtual time. See `docs/internals/simulation.md`.
//!
//! `HIGHWATER_SEEDS=N` runs N seeds, starting with `HIGHWATER_FIRST_SEED`; `HIGHWATER_SEED=N` runs one and prints its
//! trace.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]
#![allow(
    clippy::cast_possible_truncation,
    clippy::print_stderr,
    clippy::type_complexity,
    missing_docs,
    unreachable_pub,
    dead_code
)]

mod directed;
mod faults;
mod front;
mod history;
mod host;
mod links;
mod network;
mod panics;
mod peers;
mod power_loss;
mod trace;
mod transactions;
mod translation;
mod watchdog;
mod workload;
mod world;

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use faults::Kind;
use world::{Plan, Report, World, run, run_life};

const ONE: Plan = Plan { nodes: 1, faults: Kind::OF_ONE, has_groups: true, faults_ms: 15_000, bug: None, shows: false };
/// The only copy is damaged: the node may refuse to start with it, but must never serve damaged data.
const DAMAGED: Plan = Plan { faults: Kind::DAMAGE, ..ONE };

const THREE: Plan =
    Plan { nodes: 3, faults: Kind::OF_THREE, has_groups: true, faults_ms: 12_000, bug: None, shows: false };

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap_or_else(|_| panic!("{name} is not a number: {text}")))
}

/// Returns whether to print the trace.
fn shows() -> bool {
    number("HIGHWATER_SEED").is_some()
}

fn assert_same_runs(plan: Plan, seeds: std::ops::RangeInclusive<u64>) {
    for seed in seeds {
        let (one, other) = (run(seed, plan), run(seed, plan));
        assert!(one.lines.len() > 100, "seed {seed}: only {} lines of trace", one.lines.len());
        assert_eq!(one.lines.len(), other.lines.len(), "seed {seed}");
        let parted = one.lines.iter().zip(&other.lines).position(|(one, other)| one != other);
        assert_eq!(parted, None, "seed {seed}: the runs differ from this line of the trace on");
        assert_eq!(one.fingerprint, other.fingerprint);
        assert_eq!((one.virtual_ms, &one.counts, &one.fired), (other.virtual_ms, &other.counts, &other.fired));
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    assert_same_runs(ONE, 1..=2);
}

#[test]
fn the_same_seed_gives_the_same_run_of_a_cluster() {
    assert_same_runs(THREE, 1..=1);
}

#[test]
fn a_node_alone() {
    sweep("a node alone", ONE, 20);
}

/// Enough seeds for every class of faults to happen; `just simulate` runs more.
#[test]
fn three_nodes() {
    sweep("three nodes", THREE, 20);
}

#[test]
fn three_nodes_with_transactions_and_compaction() {
    run_seeds(THREE, transactions::live, 3);
}

#[test]
fn three_nodes_with_broken_links() {
    run_seeds(THREE, links::random, 2);
}

#[test]
fn readers_start_at_the_end_while_transactions_overlap() {
    run_seeds(THREE, transactions::starts::live, 2);
}

#[test]
fn deferred_syncs_under_any_faults() {
    run_seeds(ONE, power_loss::random_faults, 3);
    run_seeds(THREE, power_loss::random_faults, 3);
}

#[test]
fn deferred_syncs_under_many_power_losses() {
    let faults = &[Kind::PowerLoss, Kind::PowerLossInACall, Kind::PowerLossOfAll, Kind::Kill, Kind::Isolate];
    run_seeds(Plan { faults, ..THREE }, power_loss::random_faults, 3);
}

#[test]
fn a_majority_that_lost_power_goes_on_after_a_minute() {
    run_seeds(THREE, power_loss::all_and_one_is_late, 1);
}

#[test]
fn a_deferred_sync_comes_in_time() {
    run_seeds(ONE, power_loss::synced_in_time, 3);
}

/// Runs a schedule with `count` seeds, or with those that the environment names.
fn run_seeds(plan: Plan, schedule: fn(&mut World), count: u64) {
    let first = number("HIGHWATER_SEED").or(number("HIGHWATER_FIRST_SEED")).unwrap_or(1);
    for seed in first..first + if shows() { 1 } else { number("HIGHWATER_SEEDS").unwrap_or(count) } {
        let report = run_life(seed, Plan { shows: shows(), ..plan }, schedule);
        assert!(report.violations.is_empty(), "HIGHWATER_SEED={seed}: {:#?}", report.violations);
    }
}

/// A follower that has no space for an append must keep running.
#[test]
fn full_disks_end_no_node() {
    sweep("full disks", Plan { faults: &[Kind::FullDisk], has_groups: false, ..THREE }, 4);
}

/// A node that shuts down in order must not report commits in progress as having had no effect.
#[test]
fn what_a_stopping_coordinator_says_holds() {
    for seed in 1..=5 {
        let report = run_life(seed, Plan { shows: shows(), ..ONE }, directed::stopped_while_committing);
        assert!(report.violations.is_empty(), "seed {seed}: {:#?}", report.violations);
        assert!(report.counts.contains_key("offsets returned"), "seed {seed}: the result could not be fetched");
    }
}

/// A back-off is stored with a date, which may come from a wrong clock. The next leader must not rely on the date.
#[test]
fn a_rest_lasts_as_long_as_was_meant() {
    for seed in 1..=3 {
        let report = run_life(seed, Plan { shows: shows(), ..THREE }, directed::queues::rest_by_a_wrong_clock);
        assert!(report.violations.is_empty(), "seed {seed}: {:#?}", report.violations);
        assert!(report.counts.contains_key("leases"), "seed {seed}: no message was leased");
    }
}

#[test]
fn a_node_whose_only_copy_is_damaged() {
    // Many runs end early because the node refuses to start, so it takes this many until some include the deletion of a
    // topic.
    sweep("damage to the only copy", DAMAGED, 32);
}

#[cfg(debug_assertions)]
mod planted_bugs_are_caught {
    use highwater_broker::planted::Bug as InBroker;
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
        let clean = run(seed, plan);
        assert!(clean.violations.is_empty(), "seed {seed}, without the bug: {:#?}", clean.violations);
    }

    /// Returns the seed that caught the bug.
    fn caught_in(run: impl Fn(u64, Plan) -> Report, bug: Bug, plan: Plan, invariants: &[&str]) -> u64 {
        let caught = (1..=50).find_map(|seed| {
            let report = run(seed, Plan { bug: Some(bug), ..plan });
            report.violations.into_iter().next().map(|violation| (seed, violation))
        });
        let Some((seed, violation)) = caught else { panic!("{bug:?} was planted, but 50 seeds did not catch it") };
        eprintln!("{bug:?} is caught by seed {seed}: {violation:?}");
        assert!(invariants.contains(&violation.invariant), "caught for another reason: {violation:?}");
        seed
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
        for seed in 1..=3 {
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
        for schedule in [back_to_a_node_that_was_down, back_to_a_node_that_was_cut_off, back_to_a_node_that_was_paused]
        {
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
    fn a_stale_end_after_a_pause() {
        directed(Bug::Broker(InBroker::StaleEnd), directed::leader_that_was_held, &["no_stale_end"]);
    }

    #[test]
    fn a_leader_whose_disk_is_full() {
        let schedule = directed::producers::leader_without_room;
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
}

/// The events that must occur in a set of runs, and those with groups and queues.
const EVENTS: [&str; 6] =
    ["records acknowledged", "records read", "ends returned", "topics created", "topics deleted", "assignments"];
const EVENTS_OF_GROUPS: [&str; 16] = [
    "joins of members",
    "released partitions",
    "offsets set back",
    "commits accepted",
    "commits rejected",
    "commits with an unknown result",
    "offsets returned",
    "leases",
    "messages settled",
    "tokens rejected",
    "messages settled with an unknown result",
    "deaths of messages",
    "redrives",
    "messages cancelled",
    "messages rescheduled",
    "pauses of queues",
];

/// Runs many seeds on two threads, and reports those that fail.
fn sweep(what: &str, plan: Plan, count: u64) {
    if let Some(seed) = number("HIGHWATER_SEED") {
        let report = run(seed, Plan { shows: true, ..plan });
        eprintln!("{what}, seed {seed}: {:?}, {:?}", report.counts, report.fired);
        assert!(report.violations.is_empty(), "{:#?}", report.violations);
        return;
    }
    let first = number("HIGHWATER_FIRST_SEED").unwrap_or(1);
    let count = number("HIGHWATER_SEEDS").unwrap_or(count);
    let (next, reports) = (AtomicU64::new(first), Mutex::new(Vec::<(u64, Report)>::new()));
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= first + count {
                        return;
                    }
                    let report = run(seed, plan);
                    if let Some(violation) = report.violations.first() {
                        eprintln!("{what}: seed {seed} fails: {violation:?}");
                    }
                    reports.lock().unwrap().push((seed, report));
                }
            });
        }
    });
    let reports = reports.into_inner().unwrap();
    let sum = |of: &dyn Fn(&Report) -> u64| reports.iter().map(|(_, report)| of(report)).sum::<u64>();
    let (virtual_s, false_alarms) = (sum(&|report| report.virtual_ms) / 1_000, sum(&|report| report.false_alarms));
    eprintln!("{what}: {count} seeds, {virtual_s} s of virtual time, {false_alarms} false alarms");
    let events = EVENTS.iter().chain(EVENTS_OF_GROUPS.iter().filter(|_| plan.has_groups));
    let events = events.map(|name| (sum(&|report| report.counts.get(*name).copied().unwrap_or(0)), (*name).to_owned()));
    let faults = plan
        .faults
        .iter()
        .map(|kind| (sum(&|report| report.fired.get(kind).copied().unwrap_or(0)), format!("faults: {kind:?}")));
    for (total, name) in events.chain(faults) {
        eprintln!("  {total} {name}");
        assert!(total > 0 || count < 20, "{name}: none occurred, so the runs prove nothing about them");
    }
    let mut failed: Vec<u64> =
        reports.iter().filter(|(_, report)| !report.violations.is_empty()).map(|(seed, _)| *seed).collect();
    failed.sort_unstable();
    assert!(failed.is_empty(), "{what}: these seeds fail: {failed:?}; run one with HIGHWATER_SEED=N");
}
