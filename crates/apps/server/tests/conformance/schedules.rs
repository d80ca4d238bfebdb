//! Schedules store each occurrence exactly once, whatever happens to their leaders.

use std::collections::BTreeMap;

use highwater_notation::text::parse_time;
use highwater_proto::v1;
use highwater_tests::Dice;
use highwater_tests::wait::until;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::cluster::{Cluster, pass_seconds, seeds, simulate, simulate_seed};
use super::conditions::create_users;
use super::drivers::{self, Outcome, QUEUE, Scene};
use super::machine::Power;
use super::random::cause_faults;

async fn set(cluster: &Cluster, name: &str, schedule: Value) -> Value {
    cluster.ask(&format!("PUT /v1/schedules/{QUEUE}/{name}"), schedule).await
}

async fn show(cluster: &Cluster, name: &str) -> Value {
    cluster.ask(&format!("GET /v1/schedules/{QUEUE}/{name}"), Value::Null).await
}

async fn steer(cluster: &Cluster, name: &str, verb: &str) {
    cluster.ask(&format!("POST /v1/schedules/{QUEUE}/{name}/{verb}"), json!({})).await;
}

fn second_of(time: &Value) -> i64 {
    parse_time(time.as_str().unwrap()).unwrap().as_ms() / 1_000
}

/// Returns the planned seconds of the stored messages of each schedule, with their offsets.
async fn stored(cluster: &Cluster) -> BTreeMap<String, Vec<(i64, u64)>> {
    let mut all = BTreeMap::<String, Vec<_>>::new();
    let mut from = 0;
    loop {
        let page = cluster.ask(&format!("GET /v1/topics/{QUEUE}/0/messages?from={from}"), Value::Null).await;
        let messages = page["messages"].as_array().unwrap();
        if messages.is_empty() {
            return all;
        }
        for message in messages {
            let offset = message["offset"].as_u64().unwrap();
            from = offset + 1;
            if let Some(name) = message["headers"]["highwater-schedule"].as_str() {
                let planned = second_of(&message["headers"]["highwater-planned-at"]);
                all.entry(name.to_owned()).or_default().push((planned, offset));
            }
        }
    }
}

/// Pauses a schedule, and checks that the log has each of its occurrences once, as its status says.
async fn assert_each_once(cluster: &Cluster, name: &str, first: i64, interval: usize) -> usize {
    steer(cluster, name, "pause").await;
    pass_seconds(3).await;
    let (planned, offsets): (Vec<i64>, Vec<u64>) = stored(cluster).await.remove(name).unwrap().into_iter().unzip();
    assert_eq!(planned, (first..).step_by(interval).take(planned.len()).collect::<Vec<_>>(), "{name}");
    let status = show(cluster, name).await;
    assert_eq!((&status["stored"], &status["missed"]), (&json!(planned.len()), &json!(0)), "{status}");
    assert_eq!(status["runs"][0]["offset"], json!(offsets.last()), "{status}");
    planned.len()
}

pub(super) async fn a_schedule_skips_occurrences_while_its_job_runs(scene: &Scene) {
    let (cluster, mut client) = (&scene.cluster, scene.client("one"));
    set(cluster, "tick", json!({"every": "1s", "skip_overlap": true, "message": {"value": "job"}})).await;
    let running = client.next().await;
    assert_eq!(running.body, "job");
    until("occurrences are skipped", async || show(cluster, "tick").await["skipped"].as_u64() >= Some(2)).await;
    assert_eq!(show(cluster, "tick").await["stored"], 1);
    assert_eq!(client.settle(&running, true).await, Outcome::Done);
    assert_eq!(client.next().await.body, "job");
}

/// Cuts the power of the leader while its batch is on the way, which is in the first milliseconds of a second.
async fn fail_during_rounds(cluster: &Cluster) {
    let mut dice = Dice::new(cluster.seed).fork(107);
    for _ in 0..4 {
        until("there is a leader", async || cluster.leader(QUEUE).is_some()).await;
        pass_seconds(2).await;
        let now_ms = cluster.admin(0, async |admin| admin.clock().now().as_ms()).await;
        sleep(std::time::Duration::from_millis(1_000 - now_ms.unsigned_abs() % 1_000) + dice.millis(0, 30)).await;
        let everyone = dice.percent(25);
        let leader = cluster.leader(QUEUE);
        (0..3).filter(|node| everyone || leader == Some(*node)).for_each(|node| cluster.set(node, Power::Off));
        sleep(dice.millis(500, 4_000)).await;
        cluster.mend().await;
    }
}

#[test]
fn random_faults_lose_and_repeat_no_occurrence() {
    for seed in seeds(3) {
        simulate_seed(seed, 3, async |cluster| {
            Scene::new(cluster, drivers::http::new).await;
            let mut firsts = Vec::new();
            for interval in 1..=3 {
                let created = set(cluster, &interval.to_string(), json!({"every": format!("{interval}s")})).await;
                firsts.push((interval, second_of(&created["next"][0])));
            }
            cause_faults(cluster).await;
            fail_during_rounds(cluster).await;
            pass_seconds(5).await;
            for (interval, first) in firsts {
                assert!(assert_each_once(cluster, &interval.to_string(), first, interval).await * interval > 25);
            }
        });
    }
}

#[test]
fn a_full_disk_is_shown_and_delays_occurrences() {
    simulate(1, async |cluster| {
        Scene::new(cluster, drivers::http::new).await;
        let first = second_of(&set(cluster, "tick", json!({"every": "1s"})).await["next"][0]);
        cluster.machine(0).disk.fill();
        until("the problem is shown", async || show(cluster, "tick").await["problem"].to_string().contains("disk"))
            .await;
        pass_seconds(5).await;
        cluster.machine(0).disk.set_capacity(None);
        until("the problem is over", async || show(cluster, "tick").await["problem"].is_null()).await;
        let count = assert_each_once(cluster, "tick", first, 1).await;
        let (_, metrics) = cluster.http_text(0, "GET /metrics", "", &Value::Null).await.unwrap();
        assert!(
            count > 5 && metrics.contains(&format!("occurrences_total{{outcome=\"stored\"}} {count}\n")),
            "{metrics}"
        );
    });
}

#[test]
fn an_outage_is_caught_up_as_far_as_the_setting_says_and_retention_repeats_nothing() {
    simulate(1, async |cluster| {
        Scene::new(cluster, drivers::http::new).await;
        for catch_up in [0, 1, 3] {
            set(cluster, &catch_up.to_string(), json!({"every": "1h", "catch_up": catch_up})).await;
        }
        cluster.machine(0).clock_ahead_ms = 5 * 3_600_000 + 120_000;
        until("the occurrences are stored", async || show(cluster, "3").await["stored"] == 3).await;
        cluster.replica(0, QUEUE).unwrap().delete_below(highwater_types::Offset::new(4).unwrap()).await.unwrap();
        cluster.set(0, Power::Off);
        pass_seconds(1).await;
        cluster.mend().await;
        pass_seconds(5).await;
        for catch_up in [0, 1, 3] {
            let status = show(cluster, &catch_up.to_string()).await;
            assert_eq!((&status["stored"], &status["missed"]), (&json!(catch_up), &json!(5 - catch_up)), "{status}");
        }
        assert_eq!(cluster.replica(0, QUEUE).unwrap().watermarks().committed.get(), 4);
    });
}

#[test]
fn a_deployment_neither_moves_nor_resumes_a_schedule_and_a_deletion_leaves_no_note() {
    simulate(3, async |cluster| {
        Scene::new(cluster, drivers::http::new).await;
        let next = set(cluster, "tick", json!({"every": "10s"})).await["next"].clone();
        pass_seconds(3).await;
        assert_eq!(set(cluster, "tick", json!({"every": "10s", "message": {"value": "new"}})).await["next"], next);
        until("it has run", async || show(cluster, "tick").await["stored"] == 1).await;
        steer(cluster, "tick", "pause").await;
        assert_eq!(set(cluster, "tick", json!({"every": "10s"})).await["paused"], true);
        pass_seconds(25).await;
        steer(cluster, "tick", "resume").await;
        pass_seconds(5).await;
        assert_eq!(show(cluster, "tick").await["stored"], 1, "a pause is not caught up");
        cluster.ask(&format!("DELETE /v1/schedules/{QUEUE}/tick"), Value::Null).await;
        until("the note is removed", async || cluster.replica(2, QUEUE).unwrap().notes().bytes() == 0).await;
    });
}

#[test]
fn each_occurrence_needs_the_permission_of_the_owner() {
    simulate(3, async |cluster| {
        Scene::new(cluster, drivers::http::new).await;
        create_users(cluster).await;
        let [first, second] = ["first", "second"].map(|user| cluster.as_user(user));
        set(&first, "kept", json!({"every": "1s"})).await;
        set(&second, "tick", json!({"every": "1s"})).await;
        let request = v1::DeleteUserRequest { name: "second".into() };
        cluster.admin(0, async |admin| admin.delete_user(request).await).await.unwrap();
        until("occurrences are refused", async || show(&first, "tick").await["refused"].as_u64() >= Some(2)).await;
        let status = show(&first, "tick").await;
        assert!(status["problem"].to_string().contains("'second' may not write"), "{status}");
        let problems = async || {
            let health = cluster.admin(0, async |admin| admin.cluster_health(Default::default()).await).await;
            format!("{:?}", health.unwrap().problems)
        };
        let said = problems().await;
        assert!(said.contains(&format!("schedule 'tick' of topic '{QUEUE}' stores nothing: its owner")), "{said}");
        assert!(!said.contains("'kept'"), "{said}");
        assert!(show(&first, "kept").await["stored"].as_u64() >= Some(2), "the same batch has other schedules");
        assert_eq!(set(&first, "tick", json!({"every": "1s"})).await["owner"], "first");
        until("it runs again", async || show(&first, "tick").await["runs"][0]["outcome"] == "stored").await;
        assert!(!problems().await.contains("schedule"));
    });
}
