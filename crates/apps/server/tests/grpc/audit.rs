//! The audit tells changes apart, keeps no secrets, cannot be forged, and goes on after events that it cannot store.

use highwater_client::{AccessRule, Admin, Client, NewTopic, Operation, ResourceKind};
use highwater_proto::v1::produce_service_client::ProduceServiceClient;
use highwater_proto::{PROXIED_METADATA_KEY, v1};
use highwater_server::Server;
use highwater_tests::http::Http;
use highwater_tests::wait::until;
use prost::Message;
use serde_json::{Value, json};

use super::harness::{Fixture, config};
use super::raw::{call_as, ended, framed};
use crate::users;

async fn audited() -> (Fixture, Admin) {
    let fixture = Fixture::with(&[("auth.audit_topic", "audit")]).await;
    let admin = users::create(fixture.server.address()).await;
    until("the audit has its topic", async || admin.describe_topic("audit").await.is_ok()).await;
    (fixture, admin)
}

async fn ask(fixture: &Fixture, user: &str, name: &str, request: impl Message) {
    let (sender, response) = call_as(&fixture.channel, &format!("/highwater.v1.{name}"), Some(user));
    sender.send(framed(&request.encode_to_vec())).await.unwrap();
    ended(response.await).await;
}

/// Creates a topic, and returns all events up to that of its creation.
async fn events_until_created(fixture: &Fixture, topic: &str) -> Vec<Value> {
    let client = Client::builder().servers([fixture.server.address().to_string()]).login("admin", "admin");
    let client = client.connect().await.unwrap();
    client.admin().create_topic(NewTopic::new(topic)).await.unwrap();
    let mut reader = client.reader().topic("audit").build().await.unwrap();
    let mut events: Vec<Value> = Vec::new();
    while events.last().is_none_or(|last| last["resource"] != format!("topic:{topic}")) {
        let record = reader.next_record().await.unwrap().unwrap();
        events.push(serde_json::from_slice(record.value.as_deref().unwrap()).unwrap());
    }
    events
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_stops_while_the_audit_writes_releases_its_data() {
    for _ in 0..5 {
        // The creation of the fixture's topic is the first event, for which the audit creates its own topic.
        Fixture::with(&[("auth.audit_topic", "audit")]).await.again().await.server.shutdown().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn seeks_and_previews_have_records_of_their_own() {
    let (fixture, _admin) = audited().await;
    for validate_only in [true, false] {
        let (topic, group) = ("orders".to_owned(), "g".to_owned());
        let to = Some(v1::seek_target::To::Shift(-5));
        let targets = vec![v1::SeekTarget { topic: topic.clone(), partition: Some(0), to }];
        let seek = v1::SeekGroupRequest { group: group.clone(), targets, force: false, validate_only };
        ask(&fixture, "admin", "GroupService/SeekGroup", seek).await;
        let drop = v1::MoveDeadRequest { topic, group, validate_only, ..Default::default() };
        ask(&fixture, "admin", "QueueService/DropDead", drop).await;
    }
    let events = events_until_created(&fixture, "last").await;
    let of_group = events.iter().filter(|event| event["resource"] == "group:g");
    let seen: Vec<_> = of_group.map(|event| ["action", "about"].map(|key| event[key].as_str().unwrap())).collect();
    let expected = [
        ["validate_seek_group", "topic:orders partition 0 by -5"],
        ["validate_drop_dead", "topic:orders"],
        ["seek_group", "topic:orders partition 0 by -5"],
        ["drop_dead", "topic:orders"],
    ];
    assert_eq!(seen, expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_attached_queue_is_created_without_a_deletion_and_refuses_in_the_name_of_its_topic() {
    let (fixture, admin) = audited().await;
    let arguments = json!({"x-highwater-topic": "orders"}).to_string();
    let declare = v1::DeclareNamedQueueRequest { vhost: "/".to_owned(), name: "billing".to_owned(), arguments };
    ask(&fixture, "admin", "RoutingService/DeclareNamedQueue", declare).await;
    let rules = [Operation::Describe, Operation::Write]
        .map(|operation| AccessRule::allow("no-rule", operation, ResourceKind::Topic, "billing"));
    admin.add_rules(rules.into()).await.unwrap();
    let publish =
        v1::PublishToExchangeRequest { vhost: "/".to_owned(), routing_key: "billing".to_owned(), ..Default::default() };
    ask(&fixture, "no-rule", "RoutingService/PublishToExchange", publish).await;
    let events = events_until_created(&fixture, "last").await;
    let of_action = |action: &str| {
        let events = events.iter().filter(|event| event["action"] == action);
        events.map(|event| ["operation", "resource"].map(|key| event[key].as_str().unwrap())).collect::<Vec<_>>()
    };
    assert_eq!(of_action("declare_queue"), [["create", "topic:billing"], ["alter", "topic:orders"]]);
    assert_eq!(of_action("publish"), [["write", "topic:orders"]]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_that_is_given_as_a_name_is_not_recorded() {
    let (fixture, admin) = audited().await;
    let token = admin.create_token("ci", "admin", None).await.unwrap();
    Http::new(fixture.server.address_of("http").unwrap()).as_user(&token).get("/v1/topics").await.is(401);
    let events = events_until_created(&fixture, "last").await;
    assert!(events.iter().any(|event| event["resource"] == "user:(a token)"));
    assert!(events.iter().all(|event| !event.to_string().contains(&token)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_event_holds_back_the_others_and_a_failure_is_reported() {
    let (fixture, admin) = audited().await;
    let refused = || v1::ProduceRequest { topic: "x".repeat(4_089) + &"ä".repeat(100), ..Default::default() };
    ask(&fixture, "no-rule", "ProduceService/Produce", refused()).await;
    let events = events_until_created(&fixture, "first").await;
    let resource = events[events.len() - 2]["resource"].as_str().unwrap();
    assert!(resource.contains("x… (199 bytes left out) …x"), "{} bytes", resource.len());

    let set = [("max.message.bytes".to_owned(), "1024".to_owned())].into_iter().collect();
    let small = v1::AlterTopicRequest { name: "audit".to_owned(), set, ..Default::default() };
    ask(&fixture, "admin", "AdminService/AlterTopic", small).await;
    ask(&fixture, "no-rule", "ProduceService/Produce", refused()).await;
    let is_reported =
        async || format!("{:?}", admin.cluster_health().await.unwrap()).contains("cannot write the audit log");
    until("health reports the audit", &is_reported).await;
    let events = events_until_created(&fixture, "second").await;
    assert_eq!(events[events.len() - 1]["skipped"], 1);
    until("the problem is over", async || !is_reported().await).await;
}

fn http_of(fixture: &Fixture, user: &str) -> Http {
    Http::new(fixture.server.address_of("http").unwrap()).as_user(user)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nobody_writes_the_audit_and_rules_about_topics_do_not_change_it() {
    let (fixture, admin) = audited().await;
    admin.create_user("app", "app").await.unwrap();
    admin.add_rules(vec![AccessRule::allow("app", Operation::All, ResourceKind::Topic, "*")]).await.unwrap();
    for user in ["app", "admin"] {
        let refusal = http_of(&fixture, user).post("/v1/topics/audit/messages", "{}").await.is(403);
        assert!(refusal.to_string().contains("only the cluster writes"), "{refusal}");
    }
    let app = http_of(&fixture, "app");
    app.get("/v1/topics/audit/0/messages").await.is(200);
    app.post("/v1/topics", json!({"name": "audit"})).await.is(403);
    app.send("DELETE", "/v1/topics/audit", "").await.is(403);
    let set = [("cleanup.policy".to_owned(), "compact".to_owned())].into();
    let compact = v1::AlterTopicRequest { name: "audit".to_owned(), set, ..Default::default() };
    ask(&fixture, "app", "AdminService/AlterTopic", compact).await;

    let events = events_until_created(&fixture, "last").await;
    let denied = events.iter().filter(|event| event["user"] == "app" && event["outcome"] == "denied");
    let operations: Vec<_> = denied.map(|event| event["operation"].as_str().unwrap()).collect();
    assert_eq!(operations, ["write", "create", "delete", "alter-configs"]);
    assert!(http_of(&fixture, "admin").send("DELETE", "/v1/topics/audit", "").await.status < 300);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_queue_that_is_older_than_the_audit_brings_no_messages_and_is_reported() {
    const BINDINGS: &str = "/api/bindings/%2F/e/amq.fanout/q/audit";
    let fixture = Fixture::empty(&[]).await;
    let http = http_of(&fixture, "guest");
    http.put("/api/queues/%2F/audit", json!({"durable": true})).await.is(201);
    http.post(BINDINGS, "{}").await.is(201);
    fixture.server.shutdown().await.unwrap();
    let server = Server::start(config(&fixture.data, &[("auth.audit_topic", "audit")])).await.unwrap();
    let fixture = Fixture::of(server, fixture.data).await;
    let admin = users::create(fixture.server.address()).await;

    let http = http_of(&fixture, "admin");
    let message = json!({"properties": {}, "routing_key": "", "payload": "forged", "payload_encoding": "string"});
    let refusal = http.post("/api/exchanges/%2F/amq.fanout/publish", message).await;
    assert!(refusal.text.contains("Unable to publish"), "{}", refusal.text);
    assert!(!http.get("/v1/topics/audit/0/messages").await.is(200).to_string().contains("forged"));
    assert!(format!("{:?}", admin.cluster_health().await.unwrap()).contains("'audit' belongs to a queue"));
    http.send("DELETE", &format!("{BINDINGS}/~"), "").await.is(204);
    assert!(http.post(BINDINGS, "{}").await.text.contains("only the cluster writes"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_without_a_login_cannot_write_the_audit_by_claiming_to_be_a_node() {
    let fixture = Fixture::with(&[("auth.audit_topic", "audit")]).await;
    let mut request = tonic::Request::new(v1::ProduceRequest { topic: "audit".to_owned(), ..Default::default() });
    request.metadata_mut().insert(PROXIED_METADATA_KEY, 1.into());
    let refusal = ProduceServiceClient::new(fixture.channel.clone()).produce(request).await.unwrap_err();
    assert!(refusal.message().contains("only the cluster writes"), "{refusal}");
}
