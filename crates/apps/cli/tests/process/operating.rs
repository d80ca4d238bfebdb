//! Queues under their own names: replay, the search for an id, connections, and exports that can be imported.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use highwater_tests::http::Http;
use serde_json::{Value, json};

use super::{Fixture, refused, until};

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// Returns the body of a page of the node.
pub(super) fn page(fixture: &Fixture, path: &str) -> String {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let answer = runtime.block_on(Http::new(fixture.address("HTTP")).get(path));
    assert_eq!(answer.status, 200, "{}", answer.text);
    answer.text
}

#[test]
fn a_queue_is_replayed_by_its_name_and_a_seek_is_refused() {
    let fixture = Fixture::new();
    let (run, json) = (|line| fixture.run(&words(line)), |line| fixture.json(&words(line)));
    let work = || run("queue work orders --group billing --exit-when-empty -- cat").ok().text().to_owned();
    fixture.topic("orders");
    fixture.produce("orders", b"{\"total\":5}\n{\"total\":50}\n{\"total\":500}\n");
    work();
    refused(&run("group seek billing --topic orders --to start"), 1, &["queue group", "queue replay"]);
    assert_eq!(json("queue replay billing --from @-1d --dry-run")["messages"], 3);
    assert_eq!(work(), "");
    refused(&run("queue replay billing --from @-1d --until @-2h"), 3, &["no message to replay"]);
    refused(&run("queue replay billing --from start --where total"), 2, &["--where"]);
    assert_eq!(json(r#"queue replay billing --from start --where .total!="50" --dry-run"#)["messages"], 2);
    assert_eq!(json("queue replay orders --from start --until 2 --where .total>9")["messages"], 1);
    assert_eq!(work().trim(), r#"{"total":50}"#);
    assert_eq!(run("consume orders --from 1 --until 2").ok().text(), "{\"total\":50}\n");

    run("queue set orders --group audit").ok();
    refused(&run("queue stats orders"), 2, &["billing", "audit", "--group"]);
    refused(&run("queue stats absent"), 3, &["absent"]);
}

#[test]
fn an_amqp_queue_has_its_own_name_and_its_history_is_an_option() {
    let fixture = Fixture::new();
    let (run, json) = (|line| fixture.run(&words(line)), |line| fixture.json(&words(line)));
    run("amqp declare mail:out").ok();
    run("exchange bind amq.fanout --queue mail:out").ok();
    refused(&run("queue replay mail:out --from start"), 1, &["--keep-history"]);
    run("queue set mail:out --keep-history 7d").ok();
    run("exchange publish amq.fanout hello -H id=task-7").ok();
    let listed = json("queue list");
    assert!(listed[0]["name"] == "mail:out" && listed[0]["kind"] == "amqp", "{listed}");
    assert!(run("queue stats mail:out").ok().text().contains("amq.fanout"));
    let found = run("message where --id task-7").ok().text().to_owned();
    assert!(found.contains("mail:out") && found.contains("ready"), "{found}");
    assert_eq!(run("message where --id absent").code, Some(3));
    run("queue purge mail:out --yes").ok();
    refused(&run("queue replay mail:out --from start"), 3, &["--include"]);
    assert_eq!(json("queue replay mail:out --from start --include cancelled")["messages"], 1);
}

#[test]
fn a_connection_is_listed_and_closed() {
    let fixture = Fixture::new();
    let mut stream = TcpStream::connect(fixture.address("Kafka")).unwrap();
    // A connection is listed from its first byte on.
    stream.write_all(&[0]).unwrap();
    let address = stream.local_addr().unwrap().to_string();
    let listed = || {
        let all = fixture.json(&words("connection list"));
        all.as_array().unwrap().iter().find(|it| it["address"] == address).cloned()
    };
    until("it is listed", || listed().is_some());
    let connection = listed().unwrap();
    assert_eq!(connection["protocol"], "kafka");
    let close = ["connection", "close", connection["id"].as_str().unwrap()];
    fixture.run(&close).ok();
    assert_eq!(stream.read(&mut [0]).unwrap_or(0), 0);
    until("it is not listed", || listed().is_none());
    assert_eq!(fixture.run(&close).code, Some(3));
}

#[test]
fn the_exports_of_the_console_are_imported_unchanged_and_in_order() {
    let fixture = Fixture::new();
    let records = |topic| -> Vec<Value> {
        let lines = fixture.text(&["consume", topic, "--exit-at-end", "-o", "json"]);
        let record = |line: &str| {
            let mut record: Value = serde_json::from_str(line).unwrap();
            record["topic"] = json!(null);
            record
        };
        lines.lines().map(record).collect()
    };
    fixture.topic("orders");
    fixture
        .run(&["produce", "orders", "-k", "=k", "-H", "a=\"b\"", "created", "=1+1", "two\nlines, \"quoted\"", ""])
        .ok();
    fixture.produce("orders", b"\xff\x00\n{ \"a\": 1.10 }\n");
    fixture.run(&words("produce orders -k gone --tombstone")).ok();
    for (format, option) in [("jsonl", "--from-json"), ("csv", "--from-csv")] {
        let export = page(&fixture, &format!("/console/export?format={format}&topic=orders"));
        fixture.topic(format);
        fixture.run_with(&["produce", format, option], export.as_bytes()).ok();
        assert_eq!(records(format), records("orders"), "{export}");
    }
}

#[test]
fn an_import_warns_of_records_that_expire_on_arrival() {
    let fixture = Fixture::new();
    let old = br#"{"value": "order", "time": "2020-01-01T00:00:00Z"}"#;
    fixture.run(&words("amqp declare jobs --argument x-message-ttl=3600000")).ok();
    assert!(fixture.run_with(&words("produce jobs --from-json"), old).ok().stderr.contains("--new-time"));
    assert!(!fixture.run_with(&words("produce jobs --from-json --new-time"), old).ok().stderr.contains("warning"));
    until("only the second waits", || page(&fixture, "/v1/queues/jobs").contains("\"due\":1,"));
}

#[test]
fn consume_between_two_times_compares_each_timestamp() {
    let fixture = Fixture::new();
    fixture.run(&words("topic create readings -p 1 -c retention.ms=-1")).ok();
    let record = |day| format!(r#"{{"time":"2026-01-0{day}T08:00:00Z","key":"k","value":"{day}"}}"#);
    fixture.run_with(&words("produce readings --from-json"), [3, 9, 1, 4, 8].map(record).join("\n").as_bytes()).ok();
    let consume = words("consume readings --offset @2026-01-02 --until @2026-01-05");
    assert_eq!(fixture.text(&consume), "3\n4\n");
    assert_eq!(fixture.text(&[&consume[..], &["--latest-by-key"]].concat()), "4\n");
}
