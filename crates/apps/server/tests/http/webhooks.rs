//! Webhooks, against a receiver on this machine.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use highwater_proto::v1;
use highwater_server::Server;
use highwater_tests::http::{Call, Http, Receiver};
use highwater_tests::wait::until;
use ring::hmac;
use serde_json::{Value, json};

use super::{Fixture, PUBLISH, each};
use crate::config::config;

const HOOK: &str = "/v1/webhooks/shop";
const QUEUE: &str = "/v1/queues/orders/shop";
const FIRST_JOB: &str = "/v1/jobs/orders/shop/0/0?wait=30s";
const LOOPBACK: [(&str, &str); 1] = [("http.webhook_networks", "127.0.0.1/32")];

/// Starts a node and a receiver, and returns them with the settings of a webhook between them.
async fn with_receiver() -> (Fixture, Http, Receiver, Value) {
    let (fixture, receiver) = (Fixture::with(&LOOPBACK).await, Receiver::start().await);
    let (http, url) = (fixture.http(), format!("http://127.0.0.1:{}/", receiver.port));
    (fixture, http, receiver, json!({"topic": "orders", "url": url, "timeout": "10m"}))
}

fn with(mut webhook: Value, field: &str, value: Value) -> Value {
    webhook[field] = value;
    webhook
}

fn signature(secret: &Value, call: &Call) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, &BASE64_STANDARD.decode(&secret.as_str().unwrap()[6..]).unwrap());
    let head = format!("{}.{}.", call.header("webhook-id"), call.header("webhook-timestamp"));
    format!("v1,{}", BASE64_STANDARD.encode(hmac::sign(&key, &[head.as_bytes(), &call.body].concat())))
}

/// Waits until a message is in back-off, and returns the whole pause, less the time that has passed.
async fn pause_ms(fixture: &Fixture, offset: i64) -> u64 {
    let (topic, group) = ("orders".to_owned(), "shop".to_owned());
    let (request, mut left_ms) = (v1::DescribeMessageRequest { topic, group, offset, ..Default::default() }, 0);
    until("the message is in back-off", async || {
        let status = fixture.queues().describe_message(request.clone()).await.unwrap().into_inner().status.unwrap();
        left_ms = status.left_ms;
        status.state() == v1::MessageState::Resting
    })
    .await;
    left_ms
}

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
async fn a_receiver_without_tls_is_named_as_the_reason() {
    let (_fixture, http, receiver, webhook) = with_receiver().await;
    http.put(QUEUE, json!({"max_attempts": 1})).await.is(201);
    http.put(HOOK, with(webhook, "url", format!("https://127.0.0.1:{}/", receiver.port).into())).await.is(201);
    http.post(PUBLISH, 1).await.is(201);
    let reasons = each(&http.get(FIRST_JOB).await.is(200)["attempts"], "reason").to_string();
    assert!(reasons.contains("does not answer with TLS"), "{reasons}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_webhook_calls_its_new_address_and_an_outage_trips_the_breaker() {
    let (fixture, mut old, mut new) =
        (Fixture::with(&LOOPBACK).await, Receiver::start().await, Receiver::start().await);
    let (http, to) = (fixture.http(), |port| json!({"topic": "orders", "url": format!("http://127.0.0.1:{port}/")}));
    http.put(QUEUE, json!({"backoff": {"first": "500ms", "max": "1m"}})).await.is(201);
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

#[tokio::test(flavor = "multi_thread")]
async fn a_new_webhook_reports_its_backlog_and_retries_for_three_days() {
    let (fixture, http, _receiver, webhook) = with_receiver().await;
    http.post(super::BATCH, json!({"messages": [{"partition": 0}, {"partition": 1}, {"partition": 1}]})).await.is(201);
    let made = http.put(HOOK, &webhook).await.is(201);
    assert!(made["backlog"] == 3 && made["notice"].as_str().unwrap().contains("from_end"), "{made}");
    let from_end = with(webhook.clone(), "from_end", json!(true));
    let late = http.put("/v1/webhooks/late", &from_end).await.is(201);
    assert_eq!((&late["backlog"], late.get("notice")), (&json!(0), None));
    let second = http.put("/v1/webhooks/second", with(from_end, "group", json!("shop"))).await.is(201);
    assert!(second["notice"].as_str().unwrap().contains("does not move an existing group"), "{second}");

    http.put("/v1/queues/orders/own", json!({"max_attempts": 2})).await.is(201);
    http.put("/v1/webhooks/own", &webhook).await.is(201);
    for (name, attempts, hours) in [("shop", 25, 72), ("own", 2, 0)] {
        let described = fixture.admin().describe_webhook(v1::DescribeWebhookRequest { name: name.to_owned() }).await;
        let queue = described.unwrap().into_inner().queue.unwrap();
        assert_eq!((queue.attempts_max, queue.retry_period_ms / 3_600_000), (attempts, hours));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_after_only_lengthens_the_pause_and_jitter_spreads_it() {
    let (fixture, http, mut receiver, webhook) = with_receiver().await;
    http.put(QUEUE, json!({"backoff": {"first": "100m", "max": "100m"}})).await.is(201);
    http.put(HOOK, webhook).await.is(201);
    let (backoff, week) = (90..=120, 7 * 24 * 60 - 10..=7 * 24 * 60);
    let cases = [
        ("60000", 990..=1_200),
        ("Tue, 31 Dec 2999 23:59:59 GMT", week.clone()),
        ("99999999999999999999999", week),
        ("Sun, 06 Nov 1994 08:49:37 GMT", backoff.clone()),
        ("soon", backoff.clone()),
    ];
    let mut pauses = Vec::new();
    for (offset, (asked, minutes)) in (0..).zip(cases.into_iter().chain(std::iter::repeat_n(("0", backoff), 10))) {
        http.post(PUBLISH, 1).await.is(201);
        receiver.call().await.defer(asked);
        let pause = pause_ms(&fixture, offset).await / 60_000;
        assert!(minutes.contains(&pause), "Retry-After: {asked} gave {pause} minutes");
        pauses.push(pause);
    }
    assert!(pauses[3..].iter().any(|pause| *pause != pauses[3]), "no jitter: {pauses:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_outlasts_the_lease_and_is_cancelled_when_the_lease_is_lost() {
    let (fixture, http, mut receiver, webhook) = with_receiver().await;
    http.put(HOOK, &webhook).await.is(201);
    http.post(PUBLISH, 1).await.is(201);
    let call = receiver.call().await;
    let (topic, group) = ("orders".to_owned(), "shop".to_owned());
    let request = v1::DescribeMessageRequest { topic: topic.clone(), group: group.clone(), ..Default::default() };
    until("the lease is extended", async || {
        let status = fixture.queues().describe_message(request.clone()).await.unwrap().into_inner().status.unwrap();
        status.held_ms + status.left_ms > 30_500
    })
    .await;

    let settings = Some(v1::QueueSettings { lease_total_ms_max: Some(60_000), ..Default::default() });
    let mut shorter = v1::SetQueueRequest { topic, group, settings, ..Default::default() };
    let refused = fixture.queues().set_queue(shorter.clone()).await.unwrap_err();
    assert!(refused.message().contains("at least 750000 ms"), "{refused}");
    shorter.group = "brief".to_owned();
    fixture.queues().set_queue(shorter).await.unwrap();
    assert!(http.put("/v1/webhooks/brief", webhook).await.is(400).to_string().contains("max-lease"));

    assert!(http.send("DELETE", QUEUE, ()).await.is(400).to_string().contains("delete the webhook first"));
    let first = v1::DeleteQueueRequest { topic: "orders".into(), group: "shop".into(), partition: Some(0) };
    fixture.queues().delete_queue(first).await.unwrap();
    call.cancelled().await;
    let calls = format!("{HOOK}/calls");
    until("the call is listed", async || http.get(&calls).await.text.contains("was cancelled")).await;
    receiver.call().await.answer(200);
    let described = fixture.admin().describe_webhook(v1::DescribeWebhookRequest { name: "shop".to_owned() }).await;
    assert_eq!(described.unwrap().into_inner().queue.unwrap().attempts_max, 25, "the group is a webhook's again");
}

#[tokio::test(flavor = "multi_thread")]
async fn headers_are_forwarded_and_a_tombstone_differs_from_an_empty_value() {
    let (_fixture, http, mut receiver, webhook) = with_receiver().await;
    http.put(HOOK, webhook).await.is(201);
    let headers = "header=ce_type=order.paid&header=Host=a&header=host=b&header=x%20y=%20%C3%A9%0A100%25";
    http.post(&format!("{PUBLISH}&{headers}&header=large={}", "x".repeat(7_000)), 1).await.is(201);
    let call = receiver.call().await;
    assert_eq!(call.all("highwater-header-ce_type"), ["order.paid"]);
    assert_eq!(call.all("highwater-header-host"), ["a", "b"]);
    assert_eq!(call.all("highwater-header-x%20y"), ["%20%C3%A9%0A100%25"]);
    assert_eq!(call.all("highwater-headers-omitted"), ["1"]);
    for (value, tombstone) in [(Value::Null, "true"), (json!(""), "")] {
        http.post(super::BATCH, json!({"messages": [{"key": "k", "value": value}]})).await.is(201);
        let call = receiver.call().await;
        assert_eq!((call.header("highwater-tombstone"), call.all("content-length")), (tombstone, vec!["0"]));
        call.answer(200);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn secret_headers_are_sent_and_never_shown_or_moved() {
    let fixture = Fixture::with(&[LOOPBACK[0], ("auth.audit_topic", "audit")]).await;
    let mut receiver = Receiver::start().await;
    let to = |port: u16| json!({"topic": "orders", "url": format!("http://127.0.0.1:{port}/")});
    let (http, webhook) = (fixture.http(), to(receiver.port));
    // The test's receiver has this word in every answer, like one that quotes a refused token.
    let headers = json!({"Authorization": "Bearer said"});
    for bad in [json!({"Host": "said"}), json!({"a b": "said"}), json!({"a": "said\n"}), json!({"a": "1", "A": "2"})] {
        let refused = http.put(HOOK, with(webhook.clone(), "headers", bad)).await;
        assert!(refused.status == 400 && !refused.text.contains("said"), "{}", refused.text);
    }
    http.get(QUEUE).await.is(404);
    let made = http.put(HOOK, with(webhook.clone(), "headers", headers)).await.is(201);
    assert_eq!(made["header_names"], json!(["authorization"]));
    http.put(HOOK, &webhook).await.is(200);
    assert!(http.put(HOOK, to(1)).await.is(400).to_string().contains("give the headers again"));

    http.post(PUBLISH, 1).await.is(201);
    let call = receiver.call().await;
    assert_eq!(call.all("authorization"), ["Bearer said"]);
    call.answer(401);
    let calls = format!("{HOOK}/calls");
    until("the call is listed", async || http.get(&calls).await.text.contains("[hidden] the receiver")).await;
    http.post(&format!("{HOOK}/rotate"), "").await.is(200);
    let audit = "/v1/topics/audit/0/messages";
    until("the audit is written", async || http.get(audit).await.text.contains("rotate_webhook_secret")).await;
    for path in [HOOK, "/v1/webhooks", &calls, audit, "/console/webhooks", "/console/webhook?name=shop"] {
        let shown = http.get(path).await;
        assert!(shown.status == 200 && !shown.text.contains("said") && !shown.text.contains("whsec_"), "{path}");
    }
    assert!(!http.get(audit).await.text.contains("list_webhook"), "reading is no change");
    assert_eq!(http.put(HOOK, with(webhook, "headers", json!({}))).await.is(200)["header_names"], json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn both_secrets_sign_during_the_overlap() {
    let (_fixture, http, mut receiver, webhook) = with_receiver().await;
    let (first, rotate) = (http.put(HOOK, &webhook).await.is(201), format!("{HOOK}/rotate"));
    let mut next_call = async || {
        http.post(super::BATCH, json!({"messages": [{"value_base64": "/wA="}]})).await.is(201);
        receiver.call().await
    };
    let _in_progress = next_call().await;
    let second = http.post(&rotate, "").await.is(200);
    assert_eq!(http.put(HOOK, webhook).await.is(200)["overlap_until"], second["overlap_until"].as_str().unwrap());
    let call = next_call().await;
    let both = [signature(&second["secret"], &call), signature(&first["secret"], &call)];
    assert_eq!(call.header("webhook-signature"), both.join(" "));

    http.post(&rotate, json!({"overlap": "31d"})).await.is(400);
    http.post("/v1/webhooks/none/rotate", "").await.is(404);
    let own = json!(format!("whsec_{}", BASE64_STANDARD.encode([1; 24])));
    let third = http.post(&rotate, json!({"overlap": "0s", "secret": own})).await.is(200);
    assert_eq!((third.get("secret"), third.get("overlap_until")), (None, None));
    let call = next_call().await;
    assert_eq!(call.header("webhook-signature"), signature(&own, &call));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stop_cancels_the_calls_and_keeps_headers_and_overlaps() {
    let (fixture, http, mut receiver, webhook) = with_receiver().await;
    http.put(HOOK, with(webhook, "headers", json!({"x-api-key": "key"}))).await.is(201);
    http.post(&format!("{HOOK}/rotate"), "").await.is(200);
    // The lease of the cancelled call outlasts the restart.
    http.put(QUEUE, json!({"lease": "5s"})).await.is(204);
    http.post(PUBLISH, 1).await.is(201);
    let (call, Fixture { server, data, .. }) = (receiver.call().await, fixture);
    server.shutdown().await.unwrap();
    call.cancelled().await;
    let _server = Server::start(config(&data, &LOOPBACK)).await.unwrap();
    let call = receiver.call().await;
    assert_eq!((call.header("x-api-key"), call.header("webhook-signature").split(' ').count()), ("key", 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_console_shows_the_address_and_the_calls_and_makes_a_test_call() {
    let (_fixture, http, mut receiver, webhook) = with_receiver().await;
    assert!(http.get("/console/webhooks").await.text.contains("There are no webhooks yet"));
    http.get("/console/webhook?name=shop").await.is(404);
    let made = http.put(HOOK, &webhook).await.is(201);
    assert!(http.get("/console/webhooks").await.text.contains(r#"href="/console/webhook?name=shop""#));
    let page = http.get("/console/webhook?name=shop").await;
    assert!(page.text.contains(webhook["url"].as_str().unwrap()) && page.text.contains("No calls yet"));
    let cookie = page.headers["set-cookie"].to_str().unwrap().split(';').next().unwrap();
    let (browser, form) =
        (http.with("cookie", cookie), format!("name=shop&{}", cookie.replace("highwater_form", "token")));
    for (status, shown) in [(204, 303), (503, 424)] {
        let answer = async {
            let call = receiver.call().await;
            assert_eq!((call.header("highwater-test"), call.header("highwater-offset")), ("true", ""));
            assert_eq!(call.header("webhook-signature"), signature(&made["secret"], &call));
            call.answer(status);
        };
        tokio::join!(browser.post("/console/webhook/test", &form), answer).0.is(shown);
    }
    let page = http.get("/console/webhook?name=shop").await.text;
    let [failed, delivered] = ["HTTP 503 Service Unavailable: said", "HTTP 204"].map(|text| page.find(text).unwrap());
    assert!(failed < delivered, "the newest call comes first");
    assert!(browser.post("/console/webhook/delete", &form).await.text.contains("Delete the webhook?"));
    browser.post("/console/webhook/delete", format!("{form}&confirmed=1")).await.is(303);
    http.get(HOOK).await.is(404);
}

#[tokio::test(flavor = "multi_thread")]
async fn options_that_would_be_capped_or_ignored_are_refused() {
    let (fixture, http, _receiver, webhook) = with_receiver().await;
    http.put(HOOK, with(webhook.clone(), "url", json!("http://127.0.0.1:80800/"))).await.is(400);
    http.put(HOOK, with(webhook, "timeout", json!("16m"))).await.is(400);
    http.post(PUBLISH, 1).await.is(201);
    let received = http.post(&format!("{QUEUE}/receive"), json!({"wait": "30s"})).await.is(200);
    let (lease, settle) = (&received["messages"][0]["lease"], format!("{QUEUE}/settle"));
    http.post(&settle, json!({"fail": [{"lease": lease, "retry_after": "8d"}]})).await.is(400);
    http.post(&settle, json!({"fail": [{"lease": lease, "retry_after": "7d"}]})).await.is(200);
    for (order, on_expiry) in [(9, 0), (0, 9)] {
        let (topic, group) = ("orders".to_owned(), "shop".to_owned());
        let settings = Some(v1::QueueSettings { order, on_expiry, ..Default::default() });
        fixture
            .queues()
            .set_queue(v1::SetQueueRequest { topic, group, settings, ..Default::default() })
            .await
            .unwrap_err();
    }
    http.post(super::BATCH, json!({"messages": vec![json!({"key": "k"}); 1_001]})).await.is(201);
    let locate = v1::LocateRequest { topic: "orders".to_owned(), key: Some("k".into()), ..Default::default() };
    let refused = fixture.queues().locate(v1::LocateRequest { messages_max: 2_000, ..locate }).await.unwrap_err();
    assert!(refused.message().contains("limit of 1000"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_receiver_that_quotes_the_url_does_not_give_it_away() {
    let (_fixture, http, mut receiver, webhook) = with_receiver().await;
    // Both words are in every answer of the test's receiver.
    let url = format!("http://127.0.0.1:{}/in?said&key=r%65ceiver", receiver.port);
    http.put(HOOK, with(webhook, "url", json!(url))).await.is(201);
    http.post(PUBLISH, 1).await.is(201);
    receiver.call().await.answer(404);
    let calls = format!("{HOOK}/calls");
    until("the call is listed", async || http.get(&calls).await.text.contains("[hidden] the [hidden]")).await;
    assert!(!http.get("/console/webhooks").await.text.contains("said"));
}
