//! Starting and stopping a node: the banner, signals, the port, the precedence of settings, retention.

use std::io::Write as _;
use std::net::TcpListener;
use std::time::{Duration, Instant};

use highwater_tests::Node;
use serde_json::Value;

use crate::connections::get;
use crate::{BINARY, Fixture, assert_same, refused, refused_start};

#[test]
fn the_banner_says_where_how_durable_and_what_next() {
    let fixture = Fixture::new();
    let banner = fixture.node.banner().join("\n");
    let data = fixture.path().to_string_lossy().into_owned();
    for words in [fixture.node.address(), "acknowledged = fsynced", &data, "topic create", "produce", "consume"] {
        assert!(banner.contains(words), "{words:?} is missing in:\n{banner}");
    }
    for command in banner.lines().filter(|line| line.contains("topic create")) {
        assert!(command.contains(fixture.node.address()), "the command works when copied: {command}");
    }
}

#[test]
fn a_node_that_is_asked_to_stop_does_so_in_order() {
    let fixture = Fixture::new();
    fixture.topic("t");
    let input = highwater_tests::text(20_000);
    fixture.produce("t", &input);
    let (data, _said) = fixture.stop();
    let fixture = Fixture::on(data, &[]);
    assert_same(&fixture.read("t"), &input);
}

#[test]
fn a_taken_port_is_named() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap().to_string();
    let data = tempfile::tempdir().unwrap();
    let setting = format!("grpc.listen={address}");
    // The harness passes port 0; a later flag for the same setting overrides it.
    refused_start(data.path(), &["--set", &setting], 1, &[&address, "--listen"]);
}

#[test]
fn metrics_and_health_are_where_the_banner_says() {
    let fixture = Fixture::new();
    let address = fixture.address("HTTP ");
    let answer = get(&address, "/readyz");
    assert!(answer.starts_with("HTTP/1.1 200 ") && answer.ends_with("\r\n\r\nready\n"), "{answer}");

    let data = tempfile::tempdir().unwrap();
    let setting = format!("http.listen={address}");
    refused_start(data.path(), &["--set", &setting], 1, &[&address, "--http-listen"]);
}

#[test]
fn wrong_settings_are_refused_before_anything_is_touched() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    for (setting, words) in [("limits.connections=0", "limits.connections"), ("log.segments=1", "log.segments")] {
        refused_start(&data, &["--set", setting], 2, &[words, "--set"]);
    }
    assert!(!data.exists(), "no data directory was created");
}

#[test]
fn settings_are_shown_with_where_they_come_from() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("node.toml");
    std::fs::write(&file, "[limits]\nconnections = 12\n").unwrap();
    let file = file.to_string_lossy().into_owned();
    let arguments = ["config", "--config", &file, "--data", "elsewhere", "-o", "json"];
    let outcome = highwater_tests::highwater(BINARY, "127.0.0.1:1", &arguments, b"").ok();
    let rows: Vec<Value> = serde_json::from_str(outcome.text()).unwrap();
    let row = |key: &str| rows.iter().find(|row| row["key"] == key).unwrap().clone();
    assert!(row("limits.connections")["source"].as_str().unwrap().ends_with("node.toml"));
    assert!(row("data.dir")["value"].as_str().unwrap().contains("elsewhere"));
    assert_eq!(row("data.dir")["source"], "flag --data");
    assert_eq!(row("grpc.listen")["source"], "default");
}

#[test]
fn the_sample_configuration_starts_a_server() {
    let sample = highwater_tests::highwater(BINARY, "127.0.0.1:1", &["config", "--sample"], b"").ok();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("node.toml");
    std::fs::write(&file, &sample.stdout).unwrap();
    let node = Node::start_server(BINARY, &folder.path().join("data"), &["--config", &file.to_string_lossy()]);
    let listed = highwater_tests::highwater(BINARY, node.address(), &["topic", "list"], b"").ok();
    assert!(listed.text().starts_with("TOPIC"));
    let (status, said) = node.stop();
    assert!(status.success(), "{said}");
}

#[test]
fn retention_by_bytes_lets_old_segments_go_and_says_where_the_log_starts() {
    retention("retention.bytes=2097152");
}

#[test]
fn retention_by_time_lets_old_segments_go_and_says_where_the_log_starts() {
    retention("retention.ms=1000");
}

/// Fills a topic with small segments, and waits until retention has moved the start of its log.
fn retention(setting: &str) {
    let fixture = Fixture::new();
    fixture.run(&["topic", "create", "t", "-c", "segment.bytes=1048576", "-c", setting]).ok();
    let input = highwater_tests::text(200_000);
    fixture.produce("t", &input);
    let deadline = Instant::now() + Duration::from_secs(60);
    let current_start = || {
        let shown = fixture.json(&["topic", "describe", "t"]);
        assert_eq!(shown["partitions"][0]["high_watermark"], 200_000, "the end does not move");
        shown["partitions"][0]["log_start"].as_u64().unwrap()
    };
    let (log_start, gone, kept) = loop {
        let start = current_start();
        if start > 0 {
            let gone = fixture.run(&["consume", "t", "--offset", "0", "--exit-at-end"]);
            let kept = fixture.run(&["consume", "t", "--exit-at-end"]);
            // Retention works in several steps, and a step may overtake a reader.
            if current_start() == start {
                break (start, gone, kept.ok().stdout);
            }
        }
        assert!(Instant::now() < deadline, "the start of the log does not settle above 0: {start}");
        std::thread::sleep(Duration::from_millis(100));
    };
    assert_same(&kept, &input[highwater_tests::line_start(&input, log_start)..]);
    // A deleted offset is an error, and not replaced by another. The error names the valid range.
    refused(&gone, 3, &[&log_start.to_string(), "200000"]);
}

#[test]
fn a_producer_goes_on_when_its_node_is_restarted() {
    let fixture = Fixture::new();
    fixture.topic("t");
    let mut producer = fixture.spawn(&["produce", "t"]);
    let mut pipe = producer.stdin.take().unwrap();
    pipe.write_all(b"before\n").unwrap();
    // Wait for the first record: before it is stored, the producer may not be connected, and a first connection is not
    // retried.
    assert_eq!(fixture.text(&["consume", "t", "--offset", "start", "-n", "1"]), "before\n");
    let setting = format!("grpc.listen={}", fixture.node.address());
    // The open stream does not delay the stop.
    let (data, _said) = fixture.stop();
    pipe.write_all(b"meanwhile\n").unwrap();
    let fixture = Fixture::on(data, &["--set", &setting]);
    pipe.write_all(b"after\n").unwrap();
    drop(pipe);
    assert!(producer.wait().unwrap().success());
    assert_eq!(fixture.read("t"), b"before\nmeanwhile\nafter\n");
}
