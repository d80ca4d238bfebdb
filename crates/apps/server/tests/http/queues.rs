//! Workers, dead letters and jobs.

use std::time::{Duration, Instant};

use highwater_client::MessageOutcome;
use highwater_tests::http::Http;
use highwater_tests::wait::until;
use serde_json::{Value, json};

use super::{BATCH, Fixture, each};

const QUEUE: &str = "/v1/queues/orders/a%2Fb";
const SETTLE: &str = "/v1/queues/orders/a%2Fb/settle";

async fn leases(http: &Http, max: usize) -> Value {
    each(&http.post(&format!("{QUEUE}/receive"), json!({"max": max, "wait": "20s"})).await.is(200)["messages"], "lease")
}

async fn submit(http: &Http) -> String {
    let answer = http.post(&format!("{QUEUE}/jobs"), 1).await;
    let location = answer.headers["location"].to_str().unwrap();
    assert_eq!(answer.is(202)["location"], location);
    location.to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_outcome_settles_its_message() {
    let fixture = Fixture::new().await;
    let http = fixture.http();
    http.post(BATCH, json!({"messages": vec![json!({"value": 1}); 5]})).await.is(201);
    let leases = leases(&http, 5).await;
    let outcomes = json!({
        "ack": [leases[0]], "release": [leases[1]], "fail": [{"lease": leases[2], "retry_after": "1h"}],
        "reject": [leases[3]], "extend": [{"lease": leases[4], "for": "1h"}],
    });
    assert_eq!(
        each(&http.post(SETTLE, outcomes).await.is(200)["results"], "outcome"),
        json!(["done", "released", "resting", "dead", "extended"])
    );
    let counts = http.get(QUEUE).await.is(200);
    assert_eq!(["acked", "waiting", "dead", "leased"].map(|name| counts[name].clone()), [1, 2, 1, 1]);
    assert_eq!(http.post(SETTLE, json!({"ack": [leases[1]]})).await.is(409)["type"], "/problems/lease-lost");
    http.post(SETTLE, json!({"ack": [leases[1], leases[4]]})).await.is(207);
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_letters_go_back_at_their_rate() {
    let fixture = Fixture::new().await;
    let http = fixture.http();
    http.post(BATCH, json!({"messages": vec![json!({"value": 1}); 4]})).await.is(201);
    http.post(SETTLE, json!({"reject": leases(&http, 4).await})).await.is(200);
    let moved = async |verb, body| http.post(&format!("{QUEUE}/dead/{verb}"), body).await.is(200)["messages"].clone();
    assert_eq!(moved("drop", json!({"dry_run": true})).await, 4);
    assert_eq!(moved("drop", json!({"offset": 2})).await, 1);
    let started = Instant::now();
    assert_eq!(moved("redrive", json!({"rate": 2})).await, 3);
    assert!(started.elapsed() >= Duration::from_secs(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_says_how_it_ended_and_keeps_its_result_for_its_time() {
    let fixture = Fixture::new().await;
    let http = fixture.http();
    let run = async |outcome: &str, mut details: Value| {
        let job = submit(&http).await;
        details["lease"] = leases(&http, 1).await[0].clone();
        let too_large = json!({"ack": [{"lease": details["lease"], "result": "x".repeat(70_000)}]});
        http.post(SETTLE, too_large).await.is(400);
        let waiting = format!("{job}?wait=30s");
        let (ended, _) = tokio::join!(http.get(&waiting), http.post(SETTLE, json!({outcome: [details]})));
        (job, ended.is(200))
    };
    let (kept, ended) = run("ack", json!({"result": "42"})).await;
    assert_eq!(ended, json!({"state": "done", "result": "42"}));
    let (brief, _) = run("ack", json!({"result": 42, "keep_for": "200ms"})).await;
    until("the result expires", async || http.get(&brief).await.is(200) == json!({"state": "done"})).await;
    let (_, dead) = run("reject", json!({"reason": "no paper"})).await;
    assert_eq!([&dead["state"], &dead["cause"], &dead["attempts"][0]["reason"]], ["dead", "rejected", "no paper"]);
    let fixture = fixture.again().await;
    assert_eq!(fixture.http().get(&kept).await.is(200), ended);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_in_rust_leaves_a_result() {
    let fixture = Fixture::new().await;
    let (http, job) = (fixture.http(), submit(&fixture.http()).await + "?wait=30s");
    let client = fixture.client().await;
    let handle =
        |_| async { MessageOutcome::AckWithResult { value: "[7]".into(), keep_for: Duration::from_secs(600) } };
    tokio::select! {
        ended = client.worker("orders", "a/b").run(handle) => panic!("{ended:?}"),
        job = http.get(&job) => assert_eq!(job.is(200), json!({"state": "done", "result": [7]})),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_poll_that_does_not_wait_finds_a_message_in_any_of_many_partitions() {
    let fixture = Fixture::new().await;
    let http = fixture.http();
    http.post("/v1/topics", json!({"name": "wide", "partitions": 50})).await.is(201);
    let poll = async || {
        let answer = http.post("/v1/queues/wide/g/receive", json!({"max": 10, "wait": "0s"})).await;
        each(&answer.is(200)["messages"], "partition")
    };
    assert_eq!(poll().await, json!([]));
    for partition in 0..50 {
        http.post("/v1/topics/wide/batch", json!({"messages": [{"value": 1, "partition": partition}]})).await.is(201);
        assert_eq!(poll().await, json!([partition]));
    }
    assert_eq!(http.get("/v1/queues/wide/g").await.is(200)["workers"], 1);
}
