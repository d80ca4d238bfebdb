//! Webhooks, against a receiver on this machine.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use highwater_tests::http::Receiver;
use highwater_tests::wait::until;
use ring::hmac;
use serde_json::json;

use super::{Fixture, PUBLISH, each};

const HOOK: &str = "/v1/webhooks/shop";
const QUEUE: &str = "/v1/queues/orders/shop";
const FIRST_JOB: &str = "/v1/jobs/orders/shop/0/0?wait=30s";
const LOOPBACK: [(&str, &str); 1] = [("http.webhook_networks", "127.0.0.1/32")];

#[tokio::test(flavor = "multi_thread")]
async fn calls_are_signed_retried_and_end_as_dead_letters() {
    let (fixture, mut receiver) = (Fixture::with(&LOOPBACK).await, Receiver::start().await);
    let (http, url) = (fixture.http(), format!("http://localhost:{}/", receiver.port));
    http.put(QUEUE, json!({"max_attempts": 3, "backoff": {"first": "10ms", "max": "10ms"}})).await.is(201);
    let made = http.put(HOOK, json!({"topic": "orders", "url": url, "timeout": "3s"})).await.is(201);
    let key =
        hmac::Key::new(hmac::HMAC_SHA256, &BASE64_STANDARD.decode(&made["secret"].as_str().unwrap()[6..]).unwrap());
    assert!(!http.get(HOOK).await.text.contains("secret"));
    http.post(&format!("{PUBLISH}&key=a%0Ab"), "[1]").await.is(201);
    receiver.call().await.answer(503);
    receiver.call().await.answer(307);
    let unanswered = receiver.call().await;
    let reasons = [
        "HTTP 503 Service Unavailable: said the receiver",
        "HTTP 307 Temporary Redirect: said the receiver",
        "the call failed: no answer within 3s",
    ];
    assert_eq!(each(&http.get(FIRST_JOB).await.is(200)["attempts"], "reason"), json!(reasons));

    http.post(&format!("{QUEUE}/dead/redrive"), "").await.is(200);
    let call = receiver.call().await;
    let signed = format!("{}.{}.[1]", unanswered.header("webhook-id"), call.header("webhook-timestamp"));
    assert_eq!(
        call.header("webhook-signature"),
        format!("v1,{}", BASE64_STANDARD.encode(hmac::sign(&key, signed.as_bytes())))
    );
    assert_eq!([call.header("content-type"), call.header("highwater-key")], ["application/json", "a%0Ab"]);
    assert_eq!(call.body, "[1]");
    call.answer(200);
    assert_eq!(http.get(FIRST_JOB).await.is(200)["state"], "done");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_webhook_calls_its_new_address_and_an_outage_trips_the_breaker() {
    let (fixture, mut old, mut new) =
        (Fixture::with(&LOOPBACK).await, Receiver::start().await, Receiver::start().await);
    let (http, to) = (fixture.http(), |port| json!({"topic": "orders", "url": format!("http://127.0.0.1:{port}/")}));
    http.put(HOOK, to(old.port)).await.is(201);
    http.post(PUBLISH, 1).await.is(201);
    let running = old.call().await;
    assert_eq!(http.put(HOOK, to(new.port)).await.is(200).get("secret"), None, "it keeps its secret");
    drop((running, old));
    new.call().await.answer(200);
    http.post(super::BATCH, json!({"messages": vec![json!({"partition": 0}); 150]})).await.is(201);
    tokio::select! {
        () = async { loop { new.call().await.answer(500) } } => {}
        () = until("the breaker trips", async || http.get(QUEUE).await.is(200)["paused"].is_string()) => {}
    }
    http.send("DELETE", "/v1/topics/orders", ()).await.is(204);
    http.get(HOOK).await.is(404);
}

#[tokio::test(flavor = "multi_thread")]
async fn this_machine_is_called_neither_by_address_nor_by_name_unless_allowed() {
    let (fixture, receiver) = (Fixture::new().await, Receiver::start().await);
    let to = |host| json!({"topic": "orders", "url": format!("http://{host}:{}/", receiver.port)});
    assert!(fixture.http().put(HOOK, to("127.0.0.1")).await.is(400).to_string().contains("http.webhook_networks"));
    fixture.http().put(QUEUE, json!({"max_attempts": 1})).await.is(201);
    fixture.http().put(HOOK, to("localhost")).await.is(201);
    let fixture = fixture.again().await;
    fixture.http().post(PUBLISH, 1).await.is(201);
    assert!(fixture.http().get(FIRST_JOB).await.text.contains("is a private address") && receiver.is_idle());
}
