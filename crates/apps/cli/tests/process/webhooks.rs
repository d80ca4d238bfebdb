//! `highwater webhook`, against a receiver on this machine.

use highwater_tests::http::Receiver;
use serde_json::json;

use crate::{Fixture, refused};

#[test]
fn a_webhook_is_created_tested_rotated_and_deleted() {
    let (fixture, runtime) = (Fixture::new(), tokio::runtime::Runtime::new().unwrap());
    let mut receiver = runtime.block_on(Receiver::start());
    let url = format!("http://127.0.0.1:{}/", receiver.port);
    runtime.spawn(async move {
        loop {
            let call = receiver.call().await;
            let status = if call.header("authorization") == "Bearer a:b" { 200 } else { 401 };
            call.answer(status);
        }
    });
    let created = fixture.run(&["topic", "create", "orders", "-c", "preallocate=true"]).ok();
    assert!(created.stderr.contains("preallocate is stored for compatibility with Kafka, and has no effect"));
    fixture.produce("orders", b"1\n2\n");
    let create = ["webhook", "create", "shop", "--topic", "orders", "--url", &url];
    let with = |more: &[&str]| fixture.run(&[&create, more].concat());
    let said = with(&[]).ok().text().to_owned();
    for words in ["whsec_", "25 failed calls in about 3d", "will send 2 messages", "--from end"] {
        assert!(said.contains(words), "{words:?} is missing in: {said}");
    }
    refused(&with(&[]), 1, &["already exists"]);
    refused(&fixture.run(&["webhook", "test", "shop"]), 1, &["HTTP 401"]);
    fixture.run(&["queue", "pause", "orders", "--group", "shop"]).ok();

    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "\u{feff}Authorization: Bearer a:b\r\n").unwrap();
    with(&["--replace", "--timeout", "1m", "--header-file", file.path().to_str().unwrap()]).ok();
    assert!(fixture.text(&["webhook", "test", "shop"]).contains("HTTP 200"));
    let rotated = fixture.json(&["webhook", "rotate", "shop", "--overlap", "1h"]);
    assert!(rotated["secret"].as_str().unwrap().starts_with("whsec_") && rotated["overlap_until_ms"].is_i64());
    let shown = fixture.json(&["webhook", "show", "shop"]);
    assert_eq!([&shown["timeout_ms"], &shown["header_names"]], [&json!(60_000), &json!(["authorization"])]);
    let text = fixture.text(&["webhook", "show", "shop"]);
    assert!(text.contains("HTTP 401") && text.contains("signs until") && !text.contains("Bearer"), "{text}");
    assert_eq!(fixture.json(&["webhook", "list"])[0]["url"], url);

    refused(&fixture.run(&["webhook", "delete", "shop"]), 2, &["--yes"]);
    fixture.run(&["webhook", "delete", "shop", "--yes"]).ok();
    refused(&fixture.run(&["webhook", "show", "shop"]), 3, &["there is no webhook 'shop'"]);
    fixture.produce("orders", b"3\n");
    refused(&with(&["--from", "end"]), 1, &["cannot start at the end"]);
    assert!(with(&["--from", "end", "--group", "late"]).ok().text().contains("will send only new messages"));
}
