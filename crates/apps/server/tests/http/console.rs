//! The console as a program without a browser sees it: sessions, forged forms, searches, and what needs attention.

use highwater_tests::http::{Answer, Http};
use highwater_tests::wait::until;
use serde_json::json;

use super::{BATCH, Fixture, PUBLISH, each};
use crate::users;

const DELETE: &str = "/console/topic/delete";

fn cookie(answer: &Answer) -> &str {
    answer.headers["set-cookie"].to_str().unwrap().split(';').next().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_form_needs_its_token_and_a_session_ends_with_its_password() {
    let fixture = Fixture::new().await;
    let (http, admin) = (fixture.http(), users::create(fixture.server.address()).await);
    assert_eq!(http.get("/console/nodes").await.headers["location"], "/console/login?next=%2Fconsole%2Fnodes");
    let page = http.get("/console/login").await;
    let token = cookie(&page).replace("highwater_form", "token");
    let log_in = async |fields: String| http.with("cookie", cookie(&page)).post("/console/login", fields).await;
    log_in("user=allowed&password=allowed".to_owned()).await.is(403);
    log_in(format!("{token}&user=allowed&password=wrong")).await.is(403);
    let session_of = async |user| {
        let answer = log_in(format!("{token}&user={user}&password={user}&next=//other.example")).await;
        assert_eq!(answer.headers["location"], "/console");
        format!("{}; {}", cookie(&page), cookie(&answer))
    };
    let (allowed, no_rule) = (session_of("allowed").await, session_of("no-rule").await);
    let (browser, form) = (http.with("cookie", &allowed), format!("topic=orders&confirmed=1&{token}"));
    browser.post(DELETE, "topic=orders&confirmed=1&token=guessed").await.is(403);
    browser.with("origin", "http://other.example").post(DELETE, &form).await.is(403);
    browser.post(PUBLISH, 1).await.is(401);
    http.with("cookie", &no_rule).post(DELETE, &form).await.is(403);
    let pages = ["messages?", "topic?", "queue?", "dead-letters?", "group?", "users?", "tokens?", "permissions?"];
    let of_message = ["message?partition=0&offset=0&", "message/value?partition=0&offset=0&"];
    for page in [&pages[..], &of_message, &["export?format=csv&", "dead-letters/export?format=csv&"]].concat() {
        http.with("cookie", &no_rule).get(&format!("/console/{page}topic=orders&group=billing")).await.is(403);
    }
    let mixed = format!("{}.{}", allowed.split_once('.').unwrap().0, no_rule.split_once('.').unwrap().1);
    http.with("cookie", mixed).get("/v1/topics").await.is(401);
    browser.get("/v1/topics/orders").await.is(200);
    browser.post(DELETE, &form).await.is(303);
    browser.get("/v1/topics/orders").await.is(404);
    admin.set_password("allowed", "another").await.unwrap();
    browser.get("/v1/topics").await.is(401);
}

async fn found(http: &Http, query: &str) -> Vec<usize> {
    found_at(http, &format!("/console/messages?topic=orders&{query}")).await
}

/// Follows the pages of a search to its end, and returns the numbers in the keys.
async fn found_at(http: &Http, first: &str) -> Vec<usize> {
    let (mut next, mut numbers) = (Some(first.to_owned()), Vec::new());
    while let Some(path) = next {
        let page = http.get(&path).await.text;
        numbers.extend(page.split("<code>key-").skip(1).map(|rest| rest[..3].parse::<usize>().unwrap()));
        let link = page.split('"').find(|text| text.contains("cursor=") && !text.contains("/export?"));
        next = link.map(|link| link.replace("&amp;", "&"));
    }
    numbers
}

#[tokio::test(flavor = "multi_thread")]
async fn the_pages_of_a_search_have_each_message_once() {
    let fixture = Fixture::new().await;
    let http = fixture.http();
    let message = |number: usize| {
        let (value, headers) =
            ("x".repeat(if number % 25 == 3 { 300_000 } else { 1 }), json!({"tens": format!("Ten-{}.", number / 10)}));
        json!({"key": format!("key-{number:03}"), "partition": u8::from(number >= 130), "value": value, "headers": headers})
    };
    http.post(BATCH, json!({"messages": (0..170).map(message).collect::<Vec<_>>()})).await.is(201);
    assert_eq!(found(&http, "partition=0").await, (0..130).rev().collect::<Vec<_>>());
    for (query, wanted) in [
        ("partition=", 0..170),
        ("from=start", 0..170),
        ("from=60", 60..130),
        ("search=tEN-1.", 10..20),
        ("from=end", 0..0),
    ] {
        let mut numbers = found(&http, query).await;
        numbers.sort_unstable();
        assert_eq!(numbers, wanted.collect::<Vec<_>>(), "{query}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_search_finds_text_however_json_has_escaped_it() {
    let fixture = Fixture::new().await;
    let http = fixture.http();
    for value in [r#"{"name": "M\u00fcller", "url": "a\/b"}"#, r#"{"body": "{\"name\": \"M\\u00fcller\"}"}"#, "{}"] {
        http.post(PUBLISH, value).await.is(201);
    }
    for (search, count) in [("M%C3%9CLLER", 2), ("a/b", 1), ("%22name%22:", 2), ("u00fc", 2), ("Muller", 0)] {
        let page = http.get(&format!("/console/messages?topic=orders&search={search}")).await.text;
        assert!(page.contains(&format!("Found {count} in 3")), "{search}: {page}");
        assert_eq!(page.contains("&quot;Müller&quot;"), count > 0, "{search}: {page}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn due_messages_need_a_worker_and_delayed_ones_do_not() {
    const QUEUE: &str = "/v1/queues/orders/stock";
    let fixture = Fixture::new().await;
    let http = fixture.http();
    let needs_worker = async || http.get("/console").await.text.contains("has no workers for 2 waiting messages");
    http.post(BATCH, json!({"messages": [{"value": 1, "headers": {"delay": "1h"}}]})).await.is(201);
    http.put(QUEUE, "").await.is(201);
    until("the delay is known", async || http.get("/v1/queues").await.is(200)["queues"][0]["delayed"] == 1).await;
    assert!(!http.get("/console").await.text.contains("has no workers"));
    http.post(BATCH, json!({"messages": [{"value": 2}, {"value": 3}]})).await.is(201);
    until("the overview names the queue", needs_worker).await;
    let mut leases = Vec::new();
    for _ in 0..2 {
        let received = http.post(&format!("{QUEUE}/receive"), json!({"wait": "20s"})).await.is(200);
        leases.push(received["messages"][0]["lease"].clone());
    }
    http.post(&format!("{QUEUE}/settle"), json!({"release": leases})).await.is(200);
    assert!(!http.get("/console").await.text.contains("has no workers"));
    let counts = http.get(QUEUE).await.is(200);
    assert_eq!(["waiting", "due", "delayed", "workers"].map(|name| counts[name].clone()), [3, 2, 1, 1]);
    let metrics = super::monitoring::page(&fixture).await;
    let most = |name: &str| metrics.iter().filter(|(key, _)| key.starts_with(name)).map(|it| *it.1).fold(0.0, f64::max);
    assert_eq!([most("highwater_queue_workers"), most("highwater_queue_messages_delayed")], [1.0, 1.0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_pages_of_a_search_have_each_dead_letter_once() {
    const QUEUE: &str = "/v1/queues/orders/stock";
    let fixture = Fixture::new().await;
    let http = fixture.http();
    let message = |number: usize| json!({"key": format!("key-{number:03}"), "partition": number % 2, "value": "Lost"});
    http.post(BATCH, json!({"messages": (0..120).map(message).collect::<Vec<_>>()})).await.is(201);
    until("all are dead", async || {
        let received = http.post(&format!("{QUEUE}/receive"), json!({"max": 120})).await.is(200);
        http.post(&format!("{QUEUE}/settle"), json!({"reject": each(&received["messages"], "lease")})).await;
        http.get(QUEUE).await.is(200)["dead"] == 120
    })
    .await;
    let mut numbers = found_at(&http, "/console/dead-letters?topic=orders&group=stock&search=lost").await;
    numbers.sort_unstable();
    assert_eq!(numbers, (0..120).collect::<Vec<_>>());
}
