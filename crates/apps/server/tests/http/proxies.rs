//! What a node takes from the headers of a proxy, path prefixes, and pages of other origins.

use std::time::{Duration, Instant};

use highwater_client::{AccessRule, Operation, ResourceKind};
use highwater_tests::http::Answer;
use highwater_tests::issuer::{AUDIENCE, Issuer};
use serde_json::json;

use super::{Fixture, PUBLISH};
use crate::users;

fn header<'a>(answer: &'a Answer, name: &str) -> &'a str {
    answer.headers.get(name).map_or("", |value| value.to_str().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_trusted_proxy_names_the_client() {
    for (proxies, is_trusted) in [("127.0.0.1", true), ("192.0.2.0/24", false)] {
        let fixture = Fixture::with(&[("auth.trusted_proxies", proxies)]).await;
        let rule = AccessRule::allow("no-rule", Operation::Write, ResourceKind::Topic, "orders");
        users::create(fixture.server.address())
            .await
            .add_rules(vec![AccessRule { host: "192.0.2.1".to_owned(), ..rule }])
            .await
            .unwrap();
        let from = |client| fixture.http().with("x-forwarded-for", client).with("x-forwarded-proto", "https");
        from("192.0.2.1").as_user("no-rule").post(PUBLISH, 1).await.is(if is_trusted { 201 } else { 403 });
        from("192.0.2.1, 192.0.2.2").as_user("no-rule").post(PUBLISH, 1).await.is(403);
        let page = from("192.0.2.1").with("x-forwarded-prefix", "/broker").get("/console/login").await;
        assert_eq!(header(&page, "set-cookie").ends_with("; Path=/broker; Secure"), is_trusted);
        assert_eq!(page.text.contains(r#" action="/broker/console/login""#), is_trusted);
        let forged = from("192.0.2.1").with("x-forwarded-prefix", "//other.example").get("/console/login").await;
        forged.is(if is_trusted { 400 } else { 200 });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_valid_token_does_not_wait_for_the_failures_of_others() {
    let issuer = Issuer::start();
    let fixture = Fixture::empty(&[("auth.oidc_issuer", &issuer.address), ("auth.oidc_audience", AUDIENCE)]).await;
    let with = |claims| fixture.http().with("authorization", format!("Bearer {}", issuer.token(&claims)));
    let (valid, expired) = (with(json!({})), with(json!({"exp": 1})));
    let mut quickest = Duration::MAX;
    // The best of three, because the machine may be busy. After these failures, the pause would be 3.2 s.
    for _ in 0..3 {
        let failures = futures_util::future::join_all((0..6).map(|_| expired.get("/v1/topics"))).await;
        assert!(failures.iter().all(|failure| failure.status == 401));
        let started = Instant::now();
        valid.get("/v1/topics").await.is(200);
        quickest = quickest.min(started.elapsed());
        if quickest < Duration::from_secs(3) {
            return;
        }
    }
    panic!("a valid token took {quickest:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_whose_keys_cannot_be_fetched_is_not_called_invalid() {
    let issuer = Issuer::start();
    let keys = format!("{}/private/keys", issuer.address);
    let settings =
        [("auth.oidc_issuer", &*issuer.address), ("auth.oidc_audience", AUDIENCE), ("auth.oidc_jwks", &keys)];
    let http = Fixture::empty(&settings).await;
    let refused =
        http.http().with("authorization", format!("Bearer {}", issuer.token(&json!({})))).get("/v1/topics").await;
    assert_eq!(refused.is(503)["retryable"], true);
}

#[tokio::test(flavor = "multi_thread")]
async fn answers_lead_to_the_prefix_and_users_text_stays() {
    let fixture = Fixture::with(&[("http.path_prefix", "/broker/")]).await;
    let http = fixture.http();
    for prefix in ["", "/broker"] {
        assert_eq!(header(&http.get(&format!("{prefix}/")).await, "location"), "/broker/console");
        http.get(&format!("{prefix}/readyz")).await.is(200);
    }
    let job =
        http.with("content-type", "text/plain").post("/broker/v1/queues/orders/mail/jobs", r#"a href="/x""#).await;
    assert_eq!(job.is(202)["location"], header(&job, "location"));
    assert!(header(&job, "location").starts_with("/broker/v1/jobs/"));
    http.get(header(&job, "location")).await.is(200);
    assert_eq!(http.get("/broker/v1/openapi.json").await.is(200)["servers"][0]["url"], "/broker");
    let page = http.get("/broker/console/messages?topic=orders").await.text;
    assert!(page.contains("a href=&quot;/x&quot;"), "{page}");
    assert_eq!(page.matches("=\"/").count(), page.matches("=\"/broker/").count(), "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_listed_origins_use_the_api() {
    let fixture = Fixture::with(&[("http.allowed_origins", "https://shop.example:443/")]).await;
    users::create(fixture.server.address()).await;
    for (origin, granted, statuses) in
        [("https://shop.example", "https://shop.example", [204, 201, 401]), ("https://shop.example.evil", "", [403; 3])]
    {
        let page = fixture.http().with("origin", origin).with("sec-fetch-site", "cross-site");
        let asking =
            page.with("access-control-request-method", "POST").with("access-control-request-headers", "authorization");
        let answers = [
            asking.send("OPTIONS", PUBLISH, ()).await,
            page.as_user("allowed").post(PUBLISH, 1).await,
            page.post(PUBLISH, 1).await,
        ];
        for (answer, status) in answers.iter().zip(statuses) {
            assert_eq!((answer.status, header(answer, "access-control-allow-origin")), (status, granted));
        }
        assert_eq!(header(&answers[0], "access-control-allow-headers").is_empty(), granted.is_empty());
        let form = page.as_user("allowed").post("/console/topic/delete", "topic=orders").await;
        assert_eq!(
            (form.status, header(&form, "access-control-allow-origin")),
            (403, ""),
            "the console is for nobody else"
        );
    }
}
