//! A job is for one queue group, says truthfully how it ended, and outlives retention.

use std::num::NonZeroU32;

use highwater_client::{DeadFilter, OnExpiry, QueueSettings, QueueStart};
use highwater_tests::http::Http;
use highwater_tests::wait::until;
use highwater_types::{Offset, PartitionId, Timestamp};
use serde_json::{Value, json};

use super::{BATCH, Fixture, PUBLISH, each};

const QUEUE: &str = "/v1/queues/orders/pdf";

async fn submit(http: &Http, options: &str) -> String {
    let answer = http.post(&format!("{QUEUE}/jobs?partition=0&{options}"), "1").await.is(202);
    answer["location"].as_str().unwrap().to_owned()
}

async fn receive(http: &Http, queue: &str, max: usize) -> Value {
    http.post(&format!("{queue}/receive"), json!({"max": max, "wait": "20s"})).await.is(200)["messages"].clone()
}

async fn settle(http: &Http, outcome: &str, messages: &Value) {
    http.post(&format!("{QUEUE}/settle"), json!({outcome: each(messages, "lease")})).await.is(200);
}

async fn state(http: &Http, job: &str) -> Value {
    http.get(job).await.is(200)["state"].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_id_of_its_topic_tells_a_job_from_one_in_a_new_topic() {
    let fixture = Fixture::new().await;
    let http = fixture.http();
    let admin = fixture.client().await.admin();
    let address =
        |job: Value| format!("{}?topic_id={}", job["location"].as_str().unwrap(), job["topic_id"].as_str().unwrap());
    let jobs = format!("{QUEUE}/jobs?partition=0");
    let old = address(http.post(&jobs, "1").await.is(202));
    assert_eq!(state(&http, &old).await, "waiting");
    admin.delete_topic("orders").await.unwrap();
    http.post("/v1/topics", json!({"name": "orders"})).await.is(201);
    let new = address(http.post(&jobs, "2").await.is(202));
    assert_eq!(state(&http, &new).await, "waiting");
    http.get(&old).await.is(404);
    http.get(&format!("{new}x")).await.is(400);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_acked_job_is_done() {
    let fixture = Fixture::new().await;
    let (http, admin) = (fixture.http(), fixture.client().await.admin());
    let settings = QueueSettings::new().on_expiry(OnExpiry::Drop);
    admin.set_queue("orders", "pdf", settings, QueueStart::Kept).await.unwrap();
    let acked = submit(&http, "").await;
    settle(&http, "ack", &receive(&http, QUEUE, 1).await).await;
    let dropped = submit(&http, "").await;
    settle(&http, "reject", &receive(&http, QUEUE, 1).await).await;
    http.post(&format!("{QUEUE}/dead/drop"), json!({})).await.is(200);
    let expired = submit(&http, "ttl=1").await;
    assert_eq!(state(&http, &format!("{expired}?wait=30s")).await, "expired");
    let cancelled = submit(&http, "delay=1h").await;
    assert_eq!(
        http.post(&format!("{QUEUE}/purge?dry_run=true"), "").await.is(200),
        json!({"messages": 1, "dry_run": true})
    );
    assert_eq!(state(&http, &cancelled).await, "waiting");
    assert_eq!(http.post(&format!("{QUEUE}/purge"), "").await.is(200)["messages"], 1);

    let fixture = fixture.again().await;
    for (job, wanted) in [(acked, "done"), (dropped, "dropped"), (expired, "expired"), (cancelled, "cancelled")] {
        assert_eq!(state(&fixture.http(), &job).await, wanted);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_is_for_its_queue_and_a_message_is_for_all() {
    let fixture = Fixture::new().await;
    let (http, other) = (fixture.http(), "/v1/queues/orders/mail");
    http.put(other, json!({})).await.is(201);
    let job = submit(&http, "").await;
    http.post(PUBLISH, 2).await.is(201);
    // A job of another topic that was copied here with its headers.
    http.post(&format!("{PUBLISH}&header=highwater-queue=drafts/pdf"), 3).await.is(201);
    assert_eq!(each(&receive(&http, other, 9).await, "offset"), json!([1, 2]));
    assert_eq!(each(&receive(&http, QUEUE, 9).await, "offset"), json!([0, 1, 2]));
    assert_eq!(state(&http, &format!("{}?wait=30s", job.replace("pdf", "mail"))).await, "skipped");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delayed_job_outlives_the_segments_around_it() {
    let fixture = Fixture::with_topic(&[("segment.bytes", "1MiB"), ("retention.ms", "1")]).await;
    let http = fixture.http();
    let job = submit(&http, "delay=30d").await;
    fixture.fill(30, 100_000).await;
    while http.get(QUEUE).await.is(200)["acked"] != 30 {
        settle(&http, "ack", &receive(&http, QUEUE, 30).await).await;
    }
    fixture.until_the_log_begins_later().await;

    let fixture = fixture.again().await;
    let (http, admin) = (fixture.http(), fixture.client().await.admin());
    assert!(http.get(&job).await.is(200)["not_before"].is_string());
    let (partition, now) = (PartitionId::new(0), Timestamp::from_ms(0));
    admin.reschedule("orders", "pdf", partition, Offset::ZERO, now).await.unwrap();
    assert_eq!(each(&receive(&http, QUEUE, 9).await, "offset"), json!([0]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backlog_holds_back_retention_by_age_but_not_by_size() {
    let fixture = Fixture::with_topic(&[("segment.bytes", "1MiB"), ("retention.ms", "1")]).await;
    let http = fixture.http();
    http.put(QUEUE, json!({})).await.is(201);
    // More than a queue group copies.
    fixture.fill(130, 100_000).await;
    let start = fixture.until_the_log_begins_later().await;
    assert_eq!(http.get(QUEUE).await.is(200)["waiting"], 130);
    assert!(start < 100, "the log begins at {start}");

    fixture.retain_one_mib().await;
    until("the job is deleted", async || state(&http, "/v1/jobs/orders/pdf/0/100").await == "trimmed").await;
    assert_eq!(state(&http, "/v1/jobs/orders/pdf/0/0").await, "waiting", "its copy stays");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_urgent_job_passes_the_backlog_also_after_a_restart() {
    let fixture = Fixture::new().await;
    let http = fixture.http();
    for _ in 0..60 {
        http.post(BATCH, json!({"messages": vec![json!({"value": 1, "partition": 0}); 1_000]})).await.is(201);
    }
    let is_next = async |http: &Http, offset: u64| {
        submit(http, "priority=9").await;
        // Others are delivered until the backlog is indexed.
        for _ in 0..1_000 {
            let messages = receive(http, QUEUE, 1).await;
            settle(http, "ack", &messages).await;
            if messages[0]["offset"] == offset {
                return true;
            }
        }
        false
    };
    assert!(is_next(&http, 60_000).await);
    let fixture = fixture.again().await;
    assert!(is_next(&fixture.http(), 60_001).await);
}

#[tokio::test]
async fn a_worker_that_polls_gets_messages_of_every_partition_during_a_backlog() {
    let fixture = Fixture::new().await;
    let http = fixture.http();
    for partition in [0, 1] {
        http.post(BATCH, json!({"messages": vec![json!({"value": 1, "partition": partition}); 100]})).await.is(201);
    }
    let mut counts = [0; 2];
    for _ in 0..100 {
        counts[usize::from(receive(&http, QUEUE, 1).await[0]["partition"] == 1)] += 1;
    }
    // A fair choice fails this less than once in a trillion runs.
    assert!(counts.iter().all(|count| *count >= 12), "{counts:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_that_dies_again_is_redriven_once_and_delays_no_other() {
    let fixture = Fixture::new().await;
    let (http, admin) = (fixture.http(), fixture.client().await.admin());
    for _ in 0..4 {
        submit(&http, "").await;
    }
    settle(&http, "reject", &receive(&http, QUEUE, 4).await).await;
    let mut pass = admin.redrive_pass("orders", "pdf", &DeadFilter::new()).unwrap();
    let mut redriven = Vec::new();
    while pass.next_step(NonZeroU32::MIN).await.unwrap().is_some_and(|messages| messages > 0) {
        let messages = receive(&http, QUEUE, 4).await;
        settle(&http, "reject", &messages).await;
        redriven.push(messages[0]["offset"].clone());
        assert!(redriven.len() <= 4, "{redriven:?}");
    }
    assert_eq!(redriven, [0, 1, 2, 3]);
}
