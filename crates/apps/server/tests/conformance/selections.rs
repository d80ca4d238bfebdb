//! Replays, searches and the commands for dead letters select the right messages.

use highwater_proto::v1;
use highwater_proto::v1::produce_service_client::ProduceServiceClient;
use highwater_tests::wait::until;
use highwater_types::Offset;
use serde_json::{Value, json};

use super::cluster::{Cluster, pass_seconds, simulate};
use super::drivers::grpc;
use super::machine::START_MS;

const QUEUE: &str = "/v1/queues/orders/billing";

/// Stores a record `{"age": AGE}` for each age in seconds, and gives all of them one outcome.
async fn settle_orders(cluster: &Cluster, ages: &[i64], outcome: &str) {
    cluster.ask("POST /v1/topics", json!({"name": "orders", "partitions": 1})).await;
    cluster.lead("orders", 0).await;
    let record = |age: &i64| v1::Record {
        key: Some(age.to_string().into()),
        value: Some(json!({"age": age}).to_string().into()),
        timestamp_ms: Some(START_MS - age * 1_000),
        ..Default::default()
    };
    let payload =
        v1::produce_request::Payload::Records(v1::PlainRecords { records: ages.iter().map(record).collect() });
    let request =
        v1::ProduceRequest { topic: "orders".into(), partition: Some(0), payload: Some(payload), ..Default::default() };
    ProduceServiceClient::new(grpc::channel(cluster, 0)).produce(request).await.unwrap();
    let received = cluster.ask(&format!("POST {QUEUE}/receive"), json!({"max": 100, "wait": "5s"})).await;
    let leases = Vec::from_iter(received["messages"].as_array().unwrap().iter().map(|message| &message["lease"]));
    assert_eq!(leases.len(), ages.len());
    cluster.ask(&format!("POST {QUEUE}/settle"), json!({outcome: leases})).await;
}

#[test]
fn a_replay_between_two_times_compares_each_timestamp_with_those_of_its_first_request() {
    simulate(3, async |cluster| {
        settle_orders(cluster, &[150, 0, 900, 190, 85, 150], "ack").await;
        let replay = async |request| cluster.ask(&format!("POST {QUEUE}/replay"), request).await;
        let first = replay(json!({"from": "-205s", "until": "-100s", "max": 1})).await;
        pass_seconds(20).await;
        replay(json!({"from": "-205s", "until": "-100s", "cursor": first["next"]})).await;
        let received = cluster.ask(&format!("POST {QUEUE}/receive"), json!({"max": 100, "wait": "5s"})).await;
        let offsets = received["messages"].as_array().unwrap().iter().map(|message| message["offset"].clone());
        assert_eq!(Value::from_iter(offsets), json!([0, 3, 5]));
    });
}

#[test]
fn a_condition_selects_dead_letters_over_http_or_is_refused() {
    simulate(3, async |cluster| {
        settle_orders(cluster, &[1, 2, 3, 4], "reject").await;
        let both = cluster.ask(&format!("GET {QUEUE}/dead?where=.age%3E1&where=.age%3C3"), Value::Null).await;
        assert!(both["dead"][0]["offset"] == 1 && both["dead"][1].is_null(), "{both}");
        let drop = format!("POST {QUEUE}/dead/drop");
        let (status, refusal) = cluster.http(2, &drop, "", &json!({"where": [".age!=1 or 2"]})).await.unwrap();
        assert!(status == 400 && refusal.to_string().contains("at character 9"), "{refusal}");
        let dropped = cluster.ask(&drop, json!({"where": ["cause=rejected and (.age>=4 or offset=0)"]})).await;
        assert_eq!(dropped["messages"], 2);
        let listed = cluster.ask(&format!("GET {QUEUE}/dead?where=not+key%3D2"), Value::Null).await;
        assert_eq!(Vec::from_iter(listed["dead"].as_array().unwrap().iter().map(|dead| &dead["offset"])), [2]);
    });
}

#[test]
fn a_search_finds_a_dead_letter_that_retention_has_left_only_with_its_queue() {
    simulate(1, async |cluster| {
        settle_orders(cluster, &[1, 2], "reject").await;
        cluster.configure("orders", &[("retention.ms", "10000"), ("segment.ms", "1000")]).await;
        let log_start = || cluster.replica(0, "orders").unwrap().watermarks().log_start;
        until("the records are deleted", async || log_start() > Offset::ZERO).await;
        let request = v1::LocateRequest { topic: "orders".into(), key: Some("2".into()), ..Default::default() };
        let found = cluster.admin(0, async |admin| admin.locate_messages(request).await).await.unwrap();
        assert_eq!(Vec::from_iter(found.messages.into_iter().map(|message| message.record.unwrap().offset)), [1]);
    });
}
