//! The console as a program without a browser sees it: sessions, forged forms, and the pages of a search.

use highwater_tests::http::{Answer, Http};
use serde_json::json;

use super::{BATCH, Fixture, PUBLISH};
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
    for page in
        ["messages?", "export?format=csv&", "topic?", "queue?", "dead-letters?", "group?", "users?", "permissions?"]
    {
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

/// Follows the pages of a search to its end, and returns the numbers in the keys.
async fn found(http: &Http, query: &str) -> Vec<usize> {
    let (mut next, mut numbers) = (Some(format!("/console/messages?topic=orders&{query}")), Vec::new());
    while let Some(path) = next {
        let page = http.get(&path).await.text;
        numbers.extend(page.split("<code>key-").skip(1).map(|rest| rest[..3].parse::<usize>().unwrap()));
        next =
            page.split('"').find(|text| text.starts_with("/console/messages?")).map(|link| link.replace("&amp;", "&"));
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
