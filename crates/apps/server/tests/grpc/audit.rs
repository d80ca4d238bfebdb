//! The audit tells changes apart, keeps no secrets, and goes on after events that it cannot store.

use highwater_client::{Admin, Client, NewTopic};
use highwater_proto::v1;
use highwater_tests::http::Http;
use highwater_tests::wait::until;
use prost::Message;
use serde_json::Value;

use super::harness::Fixture;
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
    assert!(resource.ends_with("xä… (4295 bytes)"), "{} bytes", resource.len());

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
