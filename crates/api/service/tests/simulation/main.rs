//! Tests of real nodes on simulated machines: one seed, one thread, virtual time. See `docs/internals/simulation.md`.
//!
//! `HIGHWATER_SEEDS=N` runs N seeds, starting with `HIGHWATER_FIRST_SEED`; `HIGHWATER_SEED=N` runs one and prints its
//! trace. `HIGHWATER_THOROUGH=1` runs as many as CI does.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]
#![allow(
    clippy::cast_possible_truncation,
    clippy::print_stderr,
    clippy::type_complexity,
    missing_docs,
    unreachable_pub,
    dead_code
)]

mod bucket;
mod carried;
mod directed;
mod faults;
mod front;
mod half_created;
mod history;
mod host;
mod links;
mod lost_write;
mod many_elections;
mod membership;
mod mirror;
mod network;
mod panics;
mod peers;
mod power_loss;
mod restore;
mod shortage;
mod tiered;
mod trace;
mod transactions;
mod translation;
mod tunnels;
mod watchdog;
mod workload;
mod world;

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use faults::Kind;
use world::{Plan, Report, World, run, run_life};

const ONE: Plan = Plan { nodes: 1, faults: Kind::OF_ONE, has_groups: true, faults_ms: 15_000, bug: None, shows: false };
/// The only copy is damaged: the node may refuse to start or to read it, but must never serve damaged data.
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
    assert_same_runs(ONE, 1..=share_of(2));
}

#[test]
fn the_same_seed_gives_the_same_run_of_a_cluster() {
    assert_same_runs(THREE, 1..=1);
}

#[test]
fn a_node_alone() {
    sweep("a node alone", ONE, 20);
}

/// In CI, these are enough seeds for every class of faults to happen; `just simulate` runs more.
#[test]
fn three_nodes() {
    sweep("three nodes", THREE, 20);
}

#[test]
fn three_nodes_with_transactions_and_compaction() {
    run_seeds(THREE, transactions::live, 3);
}

#[test]
fn unfinished_messages_are_carried_under_faults() {
    for plan in [ONE, THREE] {
        // A node that has started with a slow clock keeps that time for minutes, and rightly delivers no delayed message.
        let faults = Vec::from_iter(plan.faults.iter().copied().filter(|kind| *kind != Kind::ClockJump)).leak();
        run_seeds(Plan { faults, ..plan }, carried::live, 3);
    }
}

#[test]
fn three_nodes_with_broken_links() {
    run_seeds(THREE, links::random, 2);
}

#[test]
fn a_node_that_was_frozen_knows_the_topics_of_that_time() {
    run_seeds(THREE, links::return_from_a_freeze, 1);
}

#[test]
fn many_elections_end_and_depose_no_healthy_leader() {
    run_seeds(THREE, many_elections::after_a_kill, 1);
}

#[test]
fn nodes_join_fail_and_leave_while_partitions_sleep() {
    run_seeds(Plan { nodes: membership::MACHINES, ..THREE }, membership::random, 2);
}

#[test]
fn a_leader_hands_over_when_a_move_takes_its_replica() {
    run_seeds(Plan { nodes: 5, ..THREE }, directed::moves::off_the_leader, 4);
}

#[test]
fn a_replica_that_was_away_deletes_nothing_by_the_old_settings() {
    run_seeds(Plan { nodes: 5, ..THREE }, directed::moves::old_metadata::retention_is_raised, 4);
    run_seeds(Plan { nodes: 5, ..THREE }, directed::moves::old_metadata::compaction_is_turned_off, 4);
}

#[test]
fn a_node_that_applies_no_metadata_refuses_clients() {
    run_seeds(Plan { nodes: 5, ..THREE }, directed::moves::old_metadata::disk_takes_no_metadata, 1);
}

#[test]
fn the_autopilot_relieves_a_full_disk() {
    run_seeds(Plan { nodes: 5, ..THREE }, directed::moves::off_a_full_disk, 2);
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

#[test]
fn a_follower_serves_nothing_from_a_log_that_a_snapshot_replaces() {
    run_seeds(THREE, tiered::snapshot::read_meanwhile, 3);
}

#[test]
fn three_nodes_with_a_bucket() {
    run_seeds(THREE, tiered::random_faults, 2);
}

#[test]
fn three_nodes_with_a_bucket_and_transactions() {
    run_seeds(THREE, tiered::with_transactions, 1);
}

#[test]
fn a_node_alone_with_a_bucket() {
    run_seeds(ONE, tiered::random_faults, 2);
    let [one, other] = [(); 2].map(|()| run_life(4, ONE, tiered::random_faults).fingerprint);
    assert_eq!(one, other, "the same seed gives the same run");
}

#[test]
fn the_bucket_has_no_position_without_the_records_before_it() {
    run_seeds(ONE, tiered::results::positions_follow_results, 1);
    run_seeds(THREE, tiered::results::positions_follow_results, 2);
}

#[test]
fn no_fault_of_the_bucket_stops_producers_and_health_names_each() {
    run_seeds(THREE, tiered::each_fault, 1);
}

#[test]
fn leaders_stop_at_each_request_to_the_bucket() {
    run_seeds(ONE, tiered::leaders_die, 1);
    run_seeds(THREE, tiered::leaders_die, 1);
    run_seeds(THREE, tiered::leaders_are_paused, 1);
}

#[test]
fn a_restore_that_is_interrupted_at_any_step_can_be_repeated() {
    run_seeds(ONE, restore::restore_is_interrupted, 2);
    run_seeds(THREE, restore::restore_is_interrupted, 1);
}

#[test]
fn a_restored_cluster_survives_a_crash_at_any_step_of_its_first_start() {
    run_seeds(ONE, restore::first_start_is_interrupted, 1);
    run_seeds(THREE, restore::first_start_is_interrupted, 1);
}

#[test]
fn a_mirror_is_promoted_after_faults_on_both_sides() {
    run_seeds(ONE, mirror::promoted::<false>, 2);
    run_seeds(THREE, mirror::promoted::<false>, 2);
}

#[test]
fn a_promotion_waits_for_a_group_without_a_coordinator() {
    run_seeds(ONE, mirror::promoted_without_a_coordinator::<true>, 1);
    run_seeds(ONE, mirror::promoted_without_a_coordinator::<false>, 1);
}

#[test]
fn a_mirror_fails_over_during_faults() {
    run_seeds(THREE, mirror::failed_over::<false>, 2);
}

#[test]
fn a_standby_keeps_the_ends_of_jobs_through_faults() {
    run_seeds(THREE, mirror::promoted::<true>, 1);
    run_seeds(THREE, mirror::failed_over::<true>, 2);
}

#[test]
fn a_standby_behind_a_slow_link_loses_no_old_job() {
    run_seeds(ONE, mirror::moves::failed_over, 2);
    run_seeds(THREE, mirror::moves::failed_over, 2);
}

#[test]
fn a_standby_deletes_no_record_before_it_has_the_results() {
    run_seeds(ONE, mirror::moves::deletions_follow_results, 1);
    run_seeds(THREE, mirror::moves::deletions_follow_results, 1);
}

/// Returns how many of a schedule's seeds to run: all in CI, and otherwise one of every four.
fn share_of(count: u64) -> u64 {
    if number("HIGHWATER_THOROUGH") == Some(1) { count } else { count.div_ceil(4) }
}

/// Returns the share of `count` seeds, or those that the environment names.
fn seeds(count: u64) -> std::ops::Range<u64> {
    let first = number("HIGHWATER_SEED").or(number("HIGHWATER_FIRST_SEED")).unwrap_or(1);
    first..first + if shows() { 1 } else { number("HIGHWATER_SEEDS").unwrap_or(share_of(count)) }
}

fn run_seeds(plan: Plan, schedule: fn(&mut World), count: u64) {
    for seed in seeds(count) {
        let report = run_life(seed, Plan { shows: shows(), ..plan }, schedule);
        assert!(report.violations.is_empty(), "HIGHWATER_SEED={seed}: {:#?}", report.violations);
    }
}

/// A follower that has no space for an append must keep running.
#[test]
fn full_disks_end_no_node() {
    sweep("full disks", Plan { faults: &[Kind::FullDisk], has_groups: false, ..THREE }, 4);
}

#[test]
fn a_disk_that_fills_again_and_again_ends_no_node() {
    run_seeds(ONE, tiered::full_disk::disks_stay_full, 3);
    run_seeds(THREE, tiered::full_disk::disks_stay_full, 1);
}

#[test]
fn a_node_starts_on_a_full_disk_with_a_topic_that_is_half_created() {
    run_seeds(ONE, half_created::on_a_full_disk, 10);
}

#[test]
fn all_nodes_know_while_one_is_short_of_memory() {
    run_seeds(THREE, shortage::comes_and_goes, 2);
}

/// A node that shuts down in order must not report commits in progress as having had no effect.
#[test]
fn what_a_stopping_coordinator_says_holds() {
    for seed in seeds(5) {
        let report = run_life(seed, Plan { shows: shows(), ..ONE }, directed::stopped_while_committing);
        assert!(report.violations.is_empty(), "seed {seed}: {:#?}", report.violations);
        assert!(report.counts.contains_key("offsets returned"), "seed {seed}: the result could not be fetched");
    }
}

/// A back-off is stored with a date, which may come from a wrong clock. The next leader must not rely on the date.
#[test]
fn a_rest_lasts_as_long_as_was_meant() {
    for seed in seeds(3) {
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
mod planted_bugs_are_caught;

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
    let std::ops::Range { start: first, end } = seeds(count);
    let count = end - first;
    let (next, reports) = (AtomicU64::new(first), Mutex::new(Vec::<(u64, Report)>::new()));
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= end {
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
    let virtual_s = sum(&|report| report.virtual_ms) / 1_000;
    eprintln!("{what}: {count} seeds, {virtual_s} s of virtual time");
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
