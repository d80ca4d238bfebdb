//! Chaos tests: faults on real processes, and a check of the history that clients recorded. `HIGHWATER_CHAOS_SEED`
//! repeats a schedule. `HIGHWATER_CHAOS_SECONDS` sets the duration of the long run. `HIGHWATER_CHAOS_WITHOUT` excludes
//! classes of faults from it, by their names, separated by commas, and `HIGHWATER_CHAOS_ONLY` excludes all others.
#![allow(clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]

use std::path::{Path, PathBuf};
use std::time::Duration;

use highwater_tests::binary::highwater_binary;
use highwater_tests::chaos::{AmqpClient, Class, Plan, run};
use highwater_tests::examples::{Kit, installed_or_skip};
use highwater_tests::history::{Counts, judge, recorder};
use highwater_tests::kafka_clients::{Tool, installed};
use highwater_tests::skip;

/// Returns a number from the environment.
fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap_or_else(|_| panic!("{name} is not a number: {text:?}")))
}

fn seed() -> u64 {
    number("HIGHWATER_CHAOS_SEED").unwrap_or(7)
}

/// Returns the classes of faults that a variable names.
fn classes(name: &str) -> Option<Vec<Class>> {
    let class = |word: &str| {
        let found = Class::ALL.iter().find(|class| class.name() == word);
        *found.unwrap_or_else(|| panic!("{name} names no class of faults: {word:?}"))
    };
    std::env::var(name).ok().map(|text| text.split_terminator(',').map(class).collect())
}

/// Returns the Python that has librdkafka, if it can be installed.
fn librdkafka() -> Option<PathBuf> {
    let skipped = |why: &String| skip("librdkafka as a client", why);
    installed(Tool::Python, Path::new(env!("CARGO_TARGET_TMPDIR"))).inspect_err(skipped).ok()
}

/// Returns the client of one of the two versions of AMQP, if it can be installed.
fn amqp(choice: u64) -> Option<AmqpClient> {
    if choice.is_multiple_of(2) {
        installed_or_skip(Kit::Python, env!("CARGO_TARGET_TMPDIR")).map(AmqpClient::Pika)
    } else {
        installed_or_skip(Kit::Rhea, env!("CARGO_TARGET_TMPDIR")).map(AmqpClient::Rhea)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_that_is_killed_loses_nothing() {
    run(&highwater_binary(), Plan::one_node(seed())).await.assert_good();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_lose_nothing() {
    let seed = seed();
    run(&highwater_binary(), Plan { amqp: amqp(seed), has_redis: true, ..Plan::short(seed) }).await.assert_good();
}

/// `.config/nextest.toml` runs it alone: a wait for the CPU excuses a standstill, so beside other tests it would prove little.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_make_progress_while_links_fail() {
    let seed = seed();
    let plan = Plan { librdkafka: librdkafka(), amqp: amqp(!seed), has_redis: true, ..Plan::links(seed) };
    run(&highwater_binary(), plan).await.assert_good();
}

/// Run with `just chaos SECONDS SEED`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes as long as requested: just chaos"]
async fn three_nodes_at_length() {
    let seconds = number("HIGHWATER_CHAOS_SECONDS").unwrap_or(300);
    let seed = seed();
    let mut plan = Plan {
        librdkafka: librdkafka(),
        amqp: amqp(seed),
        has_redis: true,
        ..Plan::long(seed, Duration::from_secs(seconds))
    };
    let only = classes("HIGHWATER_CHAOS_ONLY").unwrap_or_else(|| Class::ALL.to_vec());
    let without = classes("HIGHWATER_CHAOS_WITHOUT").unwrap_or_default();
    plan.faults.retain(|class, _| only.contains(class) && !without.contains(class));
    run(&highwater_binary(), plan).await.assert_good();
}

/// Checks the history of a run that was aborted: `HIGHWATER_HISTORY` names the file; an incomplete last line must be
/// removed first.
#[test]
#[ignore = "needs the history of an earlier run, in the file that HIGHWATER_HISTORY names"]
fn a_history_is_judged_again() {
    let path = std::env::var("HIGHWATER_HISTORY").expect("HIGHWATER_HISTORY names the file");
    let report = judge(&recorder::read(Path::new(&path)), &Counts::new());
    println!("{}", report.text());
    assert!(report.findings.is_empty());
}
