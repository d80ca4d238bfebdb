//! What every front with queues promises, checked on whole nodes with simulated disks, links and time.
//!
//! A new front needs a driver, and a line in the table below. `HIGHWATER_SEEDS` and `HIGHWATER_FIRST_SEED` select the seeds.

#![allow(clippy::print_stdout, reason = "a test that fails shows its seed and its faults")]

mod amqp_queues;
mod amqp_transactions;
mod attached_promises;
mod blocked_publishers;
mod carried;
mod client_ids;
mod cluster;
mod conditions;
mod consumer_members;
mod damage;
mod deletions;
mod deposed_leaders;
mod dormant;
mod drivers;
mod fairness;
mod full_disks;
mod health;
mod jobs;
mod machine;
mod many_streams;
mod operating;
mod panics;
mod planted_bugs;
mod policies;
mod promises;
mod queue_groups;
mod random;
mod random_deletions;
mod schedules;
mod seals;
mod selections;
mod shared_queues;
mod spans;
mod sqs_queues;
mod streams;
mod transfers;

/// Makes a test of each promise, with the sizes of its clusters, for each front.
macro_rules! table {
    (fronts { $($front:ident: $new:expr,)+ } promises $promises:tt) => {
        const FRONTS: &[drivers::NewDriver] = &[$($new),+];

        $(mod $front {
            table!($new, $promises);
        })+
    };
    ($new:expr, { $($module:ident::$promise:ident: $sizes:expr,)+ }) => {
        $(#[test]
        fn $promise() {
            use super::*;
            for size in $sizes {
                cluster::simulate(size, async |cluster| $module::$promise(&drivers::Scene::new(cluster, $new).await).await);
            }
        })+
    };
}

table! {
    fronts {
        amqp: drivers::amqp::new,
        amqp10: drivers::amqp10::new,
        grpc: drivers::grpc::new,
        http: drivers::http::new,
        lines: drivers::lines::new,
        redis: drivers::redis::new,
        share: drivers::share::new,
        sqs: drivers::sqs::new,
    }
    promises {
        promises::a_message_has_one_worker_and_ends_with_its_ack: [1, 3],
        promises::a_power_loss_keeps_messages_and_acks: [1, 3],
        promises::a_planned_change_of_leader_keeps_a_lease_or_refuses_its_ack: [3],
        promises::work_goes_on_beside_a_broken_link_or_a_frozen_leader: [3],
        promises::the_ack_of_a_lost_lease_is_not_confirmed: [3],
        promises::an_outcome_after_the_ack_of_another_worker_is_not_confirmed: [1],
        promises::an_unknown_outcome_is_no_refusal: [3],
        promises::a_jump_of_the_clock_takes_no_message: [1, 3],
        promises::acks_delete_nothing_that_another_group_has_not_finished: [1, 3],
        deletions::a_committed_offset_keeps_acked_messages_until_they_are_read: [3],
        promises::a_deleted_queue_is_gone: [1, 3],
        promises::a_limit_of_attempts_is_applied_or_refused: [1, 3],
        promises::a_purge_takes_what_waits: [1, 3],
        jobs::a_running_job_is_cancelled_without_a_retry: [1, 3],
        jobs::a_rate_holds_across_changes_of_leader: [3],
        jobs::a_queue_at_its_concurrency_says_so_and_is_not_stuck: [1, 3],
        jobs::a_tenant_at_its_limit_holds_up_no_other: [1, 3],
        jobs::a_newer_message_replaces_a_waiting_one_but_no_running_one: [1, 3],
        schedules::a_schedule_skips_occurrences_while_its_job_runs: [1, 3],
        conditions::a_full_disk_loses_nothing: [1, 3],
        full_disks::acks_purges_and_deletions_need_no_free_byte: [1, 3],
        damage::work_goes_on_up_to_a_damaged_message_and_health_names_it: [1],
        conditions::added_partitions_hide_nothing: [1, 3],
        conditions::compacted_records_are_passed_over: [1, 3],
        conditions::only_committed_transactions_are_delivered: [1, 3],
        conditions::messages_come_from_the_bucket: [1, 3],
        conditions::work_goes_on_across_the_gap_of_a_restore: [1],
        conditions::a_withdrawn_login_gets_and_changes_nothing: [1, 3],
        conditions::deliveries_stay_within_the_memory_of_their_user: [1, 3],
        conditions::metrics_count_messages: [1, 3],
        carried::carried_messages_keep_their_leases: [1, 3],
        carried::a_node_that_was_down_gets_carried_messages_and_delivers_them: [3],
        carried::carried_messages_survive_a_restore: [1],
        carried::delayed_messages_wait_on_disk_across_a_change_of_leader: [3],
        health::a_pause_is_a_notice_while_messages_and_workers_wait: [3],
        operating::a_replay_delivers_finished_messages_once_more: [1, 3],
        operating::a_replay_reads_the_bucket_and_leaves_other_groups_alone: [1],
        operating::a_replay_that_is_repeated_under_faults_misses_nothing: [3],
        operating::the_age_of_the_oldest_message_is_known: [3],
        random::random_faults_lose_and_repeat_nothing: [3],
    }
}
