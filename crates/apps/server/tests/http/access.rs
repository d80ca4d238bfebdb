//! Who is let in, and who may do what.

use std::time::{Duration, Instant};

use highwater_client::{AccessRule, Operation, QuotaEntity, QuotaKind, ResourceKind};
use highwater_server::Server;
use highwater_tests::http::Http;
use serde_json::{Value, json};

use super::{Fixture, PUBLISH, event_lines};
use crate::config::config;
use crate::users::{self, GROUP, TOPIC, USERS};

/// The operations for every user: what they list is only what the user may see.
const FOR_EVERYBODY: [&str; 9] = [
    "find_queue",
    "find_message",
    "list_calls",
    "list_connections",
    "list_topics",
    "list_queues",
    "list_schedules",
    "list_groups",
    "specification",
];

/// Returns a body that gets as far as the check of permissions.
fn body_of(operation: &str) -> Value {
    match operation {
        "create_topic" | "make_call" => json!({"name": TOPIC}),
        "publish_batch" => json!({"messages": [{}]}),
        "settle" => json!({"ack": ["AA.dw"]}),
        "commit_offsets" => json!({"topic": TOPIC, "partition": 0, "offset": 0}),
        "seek_group" => json!({"topic": TOPIC, "to": "start"}),
        "set_history" => json!({"keep": "1d"}),
        "advance_clock" => json!({"by": "1s"}),
        "reschedule_job" => json!({"at": "now"}),
        "replay" => json!({"from": "start"}),
        "set_schedule" => json!({"every": "1d"}),
        "set_webhook" => json!({"topic": TOPIC, "group": GROUP, "url": "none"}),
        _ => json!({}),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_operation_needs_a_permission_unless_it_is_for_everybody() {
    let fixture = Fixture::new().await;
    let (http, mut count) = (fixture.http(), 0);
    let specification = http.get("/v1/openapi.json").await.is(200);
    users::create(fixture.server.address()).await;
    for (path, operations) in specification["paths"].as_object().unwrap() {
        let names = [
            ("{topic}", TOPIC),
            ("{group}", GROUP),
            ("{partition}", "0"),
            ("{offset}", "0"),
            ("{name}", "n"),
            ("{tenant}", "t"),
            ("{id}", "1-0"),
            ("{call}", "DescribeTopic"),
        ];
        let path = names.iter().fold(path.clone(), |path, (name, value)| path.replace(name, value));
        for (method, operation) in operations.as_object().unwrap() {
            let (method, id) = (method.to_uppercase(), operation["operationId"].as_str().unwrap());
            let status = async |http: &Http| http.open(&method, &path, body_of(id).to_string().into()).await.status();
            assert_eq!(status(&http).await, 401, "{id} by nobody");
            for (user, is_allowed) in USERS {
                let found = status(&http.as_user(user)).await;
                assert_eq!(found == 403, !is_allowed && !FOR_EVERYBODY.contains(&id), "{id} by '{user}': {found}");
                assert_ne!(found, 401, "{id} by '{user}'");
            }
            count += 1;
        }
    }
    assert!(count > 25);
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_hide_what_a_user_may_not_see_and_streams_end_with_their_permission() {
    let fixture = Fixture::new().await;
    let http = fixture.http();
    http.post("/v1/groups/billing/seek", body_of("seek_group")).await.is(200);
    http.put("/v1/queues/orders/billing", "").await.is(201);
    let admin = users::create(fixture.server.address()).await;
    for path in ["/v1/topics", "/v1/queues", "/v1/groups", "/console/topics", "/console/queues", "/console/groups"] {
        for (user, is_allowed) in USERS {
            let list = http.as_user(user).get(path).await;
            assert_eq!(
                (list.status, list.text.contains(TOPIC) || list.text.contains(GROUP)),
                (200, is_allowed),
                "{path} for {user}"
            );
        }
    }
    for (user, is_allowed) in USERS {
        http.as_user(user).get("/v1/queues/billing").await.is(if is_allowed { 200 } else { 404 });
        let searched = http.as_user(user).get("/v1/messages/m-1").await.is(200);
        assert_eq!(searched["topics_searched"] != 0, is_allowed, "{user}");
        let listed = http.as_user(user).get("/v1/connections").await.is(200);
        assert!(
            is_allowed || listed["connections"].as_array().unwrap().iter().all(|it| it["user"] == user),
            "{listed}"
        );
    }
    let http = http.as_user("allowed");
    let events = http.open("GET", "/v1/topics/orders/events", ().into()).await;
    let (read, received, denied) = tokio::join!(
        http.get("/v1/topics/orders/0/messages?wait=30s"),
        http.post("/v1/queues/orders/billing/receive", json!({"wait": "30s"})),
        admin.add_rules(vec![AccessRule::allow("allowed", Operation::Read, ResourceKind::Topic, TOPIC).denied()]),
    );
    assert_eq!((read.status, received.status, denied.is_ok()), (403, 403, true));
    assert!(event_lines(&Http::finish(events).await.text, "data")[0].contains("permission-denied"));
}

#[tokio::test(flavor = "multi_thread")]
async fn quotas_slow_a_client_down() {
    let fixture = Fixture::new().await;
    let admin = users::create(fixture.server.address()).await;
    let entity = QuotaEntity { user: Some("allowed".to_owned()), ..Default::default() };
    admin
        .alter_quota(entity, [QuotaKind::ProducerByteRate, QuotaKind::ConsumerByteRate].map(|kind| (kind, Some(1_000))))
        .await
        .unwrap();
    let (http, started) = (fixture.http().as_user("allowed"), Instant::now());
    http.post(PUBLISH, json!("x".repeat(2_000))).await.is(201);
    http.get("/v1/topics/orders/0/messages").await.is(200);
    assert!(started.elapsed() >= Duration::from_secs(2), "a second for each direction");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_has_no_more_than_a_second_of_the_quota() {
    let fixture = Fixture::new().await;
    let (admin, http) = (users::create(fixture.server.address()).await, fixture.http().as_user("allowed"));
    for _ in 0..40 {
        http.post(PUBLISH, json!("x".repeat(10_000))).await.is(201);
    }
    let entity = QuotaEntity { user: Some("allowed".to_owned()), ..Default::default() };
    admin.alter_quota(entity, [(QuotaKind::ConsumerByteRate, Some(25_000))]).await.unwrap();
    let page = http.get("/v1/topics/orders/0/messages").await.is(200);
    assert_eq!(page["messages"].as_array().unwrap().len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_of_other_sites_cannot_act() {
    let fixture = Fixture::with(&[("http.hosts", "broker.example")]).await;
    let http = fixture.http();
    for (name, value, status) in [
        ("origin", "https://other.example", 403),
        ("origin", "http://127.0.0.1:1", 403),
        ("origin", "null", 403),
        ("sec-fetch-site", "same-site", 403),
        ("host", "rebound.example", 421),
        ("host", "broker.example", 201),
        ("origin", &format!("http://{}", fixture.server.address_of("http").unwrap()), 201),
    ] {
        http.with(name, value).post(PUBLISH, 1).await.is(status);
    }
    http.with("content-type", "text/plain").post("/v1/topics", json!({"name": "new"})).await.is(415);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_port_that_is_open_for_metrics_is_not_open_for_the_rest() {
    for (setting, statuses) in [("http.allow_insecure_network", [200, 401, 303]), ("http.allow_insecure_api", [200; 3])]
    {
        let data = tempfile::tempdir().unwrap();
        let mut config = config(&data, &[("http.listen", "0.0.0.0:0"), (setting, "true")]);
        // The settings are those of an open address, without opening one.
        config.http.listen = Some(([127, 0, 0, 1], 0).into());
        let fixture = Fixture::of(Server::start(config).await.unwrap(), data).await;
        for (path, status) in ["/metrics", "/v1/topics", "/console"].into_iter().zip(statuses) {
            fixture.http().get(path).await.is(status);
            fixture.http().as_user("invented").get(path).await.is(status);
        }
    }
}
