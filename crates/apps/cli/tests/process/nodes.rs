//! The subcommands of `highwater cluster`, against three nodes in one process and a fourth node that joins.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

use serde_json::Value;

use crate::{BINARY, Fixture, refused, refused_start, until};

fn three() -> Fixture {
    Fixture::with(&["--nodes", "3"])
}

/// Returns the numbers from 0 up to `count`, one per line.
fn numbers(count: u32) -> String {
    (0..count).map(|number| format!("{number}\n")).collect()
}

fn status(fixture: &Fixture) -> Value {
    fixture.json(&["cluster", "status"])
}

fn partition(fixture: &Fixture, topic: &str, number: usize) -> Value {
    fixture.json(&["topic", "describe", topic])["partitions"][number].clone()
}

#[test]
fn three_nodes_in_one_process_are_a_cluster() {
    let fixture = three();
    let shown = status(&fixture);
    let nodes = shown["nodes"].as_array().unwrap();
    assert_eq!(nodes.len(), 3, "{shown}");
    assert!(nodes.iter().all(|node| node["state"] == "active" && node["fenced"] == false), "{shown}");
    assert!(nodes.iter().all(|node| node["version"].is_string() && node["metadata_voter"] == true), "{shown}");
    assert!(shown["controller"].is_u64(), "{shown}");
    let table = fixture.text(&["cluster", "status"]);
    assert!(table.contains("controller") && table.contains("NODE") && table.contains('*'), "{table}");

    fixture.run(&["topic", "create", "orders", "-p", "3", "-r", "3"]).ok();
    fixture.produce("orders", numbers(1_000).as_bytes());
    let read = fixture.text(&["consume", "orders", "--exit-at-end"]);
    let mut read: Vec<u32> = read.lines().map(|line| line.parse().unwrap()).collect();
    read.sort_unstable();
    assert!(read.into_iter().eq(0..1_000));
    until("all replicas are in sync", || {
        (0..3).all(|number| partition(&fixture, "orders", number)["in_sync"].as_array().unwrap().len() == 3)
    });
    let shown = partition(&fixture, "orders", 0);
    assert_eq!(shown["replicas"].as_array().unwrap().len(), 3);
    assert_eq!(shown["replica_status"].as_array().unwrap().len(), 3);
    assert!(shown["leader"].is_u64() && shown["lag_records"] == 0, "{shown}");
    let table = fixture.text(&["topic", "describe", "orders"]);
    assert!(table.contains("IN SYNC") && table.contains("LAG"), "{table}");

    let bench = fixture.json(&["bench", "produce", "--count", "2000", "--replicas", "3", "--partitions", "2"]);
    assert!(bench["records_per_s"].as_f64().unwrap() > 0.0, "{bench}");

    // The benchmark has waited only for a majority of its replicas.
    until("the cluster is healthy", || {
        let health = fixture.run(&["cluster", "health", "-o", "json"]);
        let shown: Value = serde_json::from_str(health.text()).unwrap();
        let problems = shown["problems"].as_array().unwrap();
        assert_eq!(health.code, Some(i32::from(!problems.is_empty())), "{}", health.stderr);
        // The disk of the machine that runs this test may be nearly full.
        problems.iter().all(|problem| problem["text"].as_str().unwrap().contains("disk"))
    });

    let (data, _said) = fixture.stop();
    refused_start(data.path(), &[], 2, &["3 nodes", "--nodes 3"]);
    refused_start(data.path(), &["--nodes", "3"], 2, &["look for each other"]);
}

#[test]
fn leaders_go_where_they_are_told_and_nobody_notices() {
    let fixture = three();
    fixture.run(&["topic", "create", "orders", "-p", "3", "-r", "3"]).ok();
    let leader = partition(&fixture, "orders", 0)["leader"].as_u64().unwrap();
    let other = if leader == 2 { "3" } else { "2" };
    fixture.run(&["cluster", "transfer", "orders", "--partition", "0", "--to", other, "--wait=30s"]).ok();
    assert_eq!(partition(&fixture, "orders", 0)["leader"].to_string(), other);

    fixture.run(&["cluster", "drain", other, "--wait=30s"]).ok();
    let node = |shown: &Value| {
        let nodes = shown["nodes"].as_array().unwrap();
        nodes.iter().find(|node| node["node"] == other.parse::<u64>().unwrap()).unwrap().clone()
    };
    let shown = node(&status(&fixture));
    assert_eq!((&shown["leaders"], &shown["state"]), (&Value::from(0), &Value::from("draining")), "{shown}");
    fixture.produce("orders", b"one\ntwo\n");
    fixture.run(&["cluster", "drain", other, "--undo"]).ok();
    assert_eq!(node(&status(&fixture))["state"], "active");
}

#[test]
fn what_takes_something_away_wants_a_yes_and_what_cannot_be_is_refused() {
    let fixture = three();
    for (arguments, code, word) in [
        (&["cluster", "decommission", "3"][..], 2, "--yes"),
        (&["cluster", "replace", "3", "--by", "2"], 2, "--yes"),
        (&["cluster", "remove", "3"], 2, "--yes"),
        (&["cluster", "move", "orders"], 2, "--to"),
        (&["cluster", "drain", "9"], 1, "9"),
        (&["cluster", "remove", "3", "--yes"], 1, "3"),
        (&["cluster", "replace", "3", "--by", "9", "--yes"], 1, "9"),
        (&["cluster", "transfer", "absent", "--to", "1"], 3, "absent"),
    ] {
        refused(&fixture.run(arguments), code, &[word]);
    }
}

/// A node process that is killed at the end of the test.
struct Joined(Child);

impl Drop for Joined {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn join(fixture: &Fixture, data: &std::path::Path) -> Joined {
    let mut child = Command::new(BINARY)
        .args(["cluster", "join", "--server", fixture.node.address()])
        .args(
            ["--listen", "--http-listen", "--kafka-listen", "--amqp-listen", "--redis-listen", "--peer-listen"]
                .map(|flag| format!("{flag}=127.0.0.1:0")),
        )
        .arg("--data")
        .arg(data)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines().map_while(Result::ok);
    let is_ready = lines.into_iter().any(|line| line == "ready");
    assert!(is_ready, "the new node becomes ready");
    Joined(child)
}

#[test]
fn a_node_joins_takes_the_place_of_another_and_the_records_are_there() {
    let fixture = three();
    fixture.run(&["topic", "create", "orders", "-p", "2", "-r", "3"]).ok();
    fixture.produce("orders", numbers(500).as_bytes());
    let data = tempfile::tempdir().unwrap();
    let _fourth = join(&fixture, data.path());
    until("the fourth node answers", || {
        let shown = status(&fixture);
        let nodes = shown["nodes"].as_array().unwrap();
        nodes.iter().any(|node| node["node"] == 4 && node["fenced"] == false)
    });
    fixture.run(&["cluster", "replace", "3", "--by", "4", "--yes", "--wait=60s"]).ok();
    let shown = status(&fixture);
    let ids: Vec<_> = shown["nodes"].as_array().unwrap().iter().map(|node| node["node"].as_u64().unwrap()).collect();
    assert_eq!(ids, [1, 2, 4]);
    for number in 0..2 {
        let shown = partition(&fixture, "orders", number);
        let mut replicas: Vec<_> = shown["replicas"].as_array().unwrap().iter().map(Value::to_string).collect();
        replicas.sort_unstable();
        assert_eq!(replicas, ["1", "2", "4"]);
    }
    assert_eq!(fixture.text(&["consume", "orders", "--exit-at-end"]).lines().count(), 500);
}

#[test]
fn a_load_goes_on_with_a_node_away_and_tells_whose_cost_it_leaves_out() {
    let fixture = three();
    fixture.run(&["topic", "create", "orders", "-r", "3"]).ok();
    let data = tempfile::tempdir().unwrap();
    drop(join(&fixture, data.path()));
    let bench = fixture.run(&["bench", "produce", "--topic", "orders", "--count", "500"]);
    assert_eq!(bench.code, Some(0), "{}", bench.stderr);
    assert!(bench.stderr.contains("node 4 does not answer"), "{}", bench.stderr);
}
