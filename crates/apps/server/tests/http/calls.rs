//! The calls of `highwater.v1` in JSON.

use highwater_tests::http::Http;
use serde_json::{Value, json};

use super::{Fixture, PUBLISH, each};

async fn call(http: &Http, name: &str, request: Value, status: u16) -> Value {
    http.post(&format!("/v1/calls/{name}"), request).await.is(status)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_takes_and_returns_the_fields_of_its_messages() {
    let fixture = Fixture::new().await;
    let http = fixture.http();
    let altered = call(&http, "AlterTopic", json!({"name": "orders", "partitions": 9}), 200).await;
    assert_eq!(altered["topic"]["partitions"].as_array().unwrap().len(), 9);
    http.post(PUBLISH, "17").await.is(201);
    let settings = json!({"attempts_max": 3, "leaseMs": "2000", "order": "QUEUE_ORDER_KEY"});
    let set = call(&http, "SetQueue", json!({"topic": "orders", "group": "mail", "settings": settings}), 200).await;
    assert_eq!(set["settings"]["lease_ms"], 2_000);
    assert_eq!(set["settings"]["order"], "QUEUE_ORDER_KEY");
    let peek = json!({"topic": "orders", "group": "mail", "with_records": true});
    let peeked = call(&http, "PeekQueue", peek, 200).await;
    assert_eq!(peeked["messages"][0]["offset"], 0);
    assert_eq!(peeked["has_more"], false);
    assert_eq!(each(&each(&peeked["messages"], "record"), "value"), json!(["MTc="]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mistake_changes_nothing() {
    let fixture = Fixture::new().await;
    let http = fixture.http();
    let misspelt = call(&http, "DeleteTopic", json!({"name": "orders", "dry_run": true}), 400).await;
    assert!(misspelt["detail"].as_str().unwrap().contains("dry_run"), "{misspelt}");
    call(&http, "DeleteTopic?validate_only=true", json!({"name": "orders"}), 400).await;
    call(&http, "DeleteTopic", json!({"name": 1}), 400).await;
    call(&http, "DeleteTopic", json!({"name": "missing"}), 404).await;
    for name in ["deletetopic", "Produce", "Work", "Store"] {
        assert_eq!(call(&http, name, json!({}), 404).await["type"], "/problems/unknown-call");
    }
    http.get("/v1/calls/DeleteTopic").await.is(405);
    http.get("/v1/topics/orders").await.is(200);
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_accepted_and_then_ignored() {
    let fixture = Fixture::new().await;
    let http = fixture.http();
    for (name, repeated) in [
        ("CreateTopic", r#"{"name":"new","validate_only":true,"validateOnly":false}"#),
        ("AlterTopic", r#"{"name":"orders","set":{"retention.ms":"1d","retention.ms":"1s"}}"#),
        ("SeekGroup", r#"{"group":"mail","targets":[{"topic":"other","topic":"orders"}]}"#),
    ] {
        let refusal = http.post(&format!("/v1/calls/{name}"), repeated).await.is(400);
        assert!(refusal["detail"].as_str().unwrap().contains("is given twice"), "{refusal}");
    }
    call(&http.with("idempotency-key", "1"), "ListTopics", json!({}), 400).await;

    let set = |attempts: u32| json!({"topic": "orders", "group": "mail", "if_missing": true, "settings": {"attempts_max": attempts}});
    call(&http, "SetQueue", set(3), 200).await;
    assert_eq!(call(&http, "SetQueue", set(9), 200).await["settings"]["attempts_max"], 3);
    call(&http, "DropDead", json!({"topic": "orders", "group": "mail", "filter": {"cause": 99}}), 400).await;
    let replay = json!({"topic": "orders", "group": "mail", "from": {"offset": 0}, "endings": [99]});
    assert!(call(&http, "Replay", replay, 400).await["detail"].as_str().unwrap().contains("99"));
    call(&http, "SetNodeState", json!({"node": 1, "state": 99}), 400).await;
    let health = http.post("/v1/calls/ClusterHealth", json!({"without_node": 9})).await;
    assert!(health.text.contains("has no node 9"), "{}", health.text);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_listed_call_answers_an_empty_request_or_refuses_it() {
    let fixture = Fixture::new().await;
    let http = fixture.http();
    let listed = http.get("/v1/calls").await.is(200);
    let calls = listed["calls"].as_array().unwrap();
    assert!(calls.len() > 100);
    for name in calls.iter().map(|call| call["name"].as_str().unwrap()) {
        let status = http.open("POST", &format!("/v1/calls/{name}"), "{}".into()).await.status();
        assert!(status.is_success() || status.is_client_error(), "{name}: {status}");
    }
}
