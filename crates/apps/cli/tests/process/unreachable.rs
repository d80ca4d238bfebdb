//! The command line when it cannot reach every node, as on the host of containers whose nodes advertise addresses that
//! only work between containers.

use std::path::Path;
use std::time::{Duration, Instant};

use highwater_tests::cluster::{Block, Cluster, End};
use highwater_tests::{Outcome, highwater};

use crate::{BINARY, assert_same};

/// Runs a subcommand while this process keeps forwarding the network traffic.
fn run(cluster: &Cluster, arguments: &[&str], stdin: &[u8]) -> Outcome {
    let began = Instant::now();
    let outcome = tokio::task::block_in_place(|| highwater(BINARY, cluster.address(1), arguments, stdin));
    assert!(began.elapsed() < Duration::from_secs(30), "{arguments:?} took {:?}: {}", began.elapsed(), outcome.stderr);
    outcome
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_that_answers_is_enough_for_every_verb() {
    let mut cluster = Cluster::new(Path::new(BINARY), 3, &[]).await;
    cluster.start().await;
    run(&cluster, &["topic", "create", "t", "-p", "3", "-r", "3"], b"").ok();
    // Each node leads one partition; choose one whose leader is not the reachable node.
    let described = run(&cluster, &["topic", "describe", "t", "-o", "json"], b"").ok();
    let topic: serde_json::Value = serde_json::from_str(described.text()).unwrap();
    let partitions = topic["partitions"].as_array().unwrap();
    let elsewhere = partitions.iter().find(|partition| partition["leader"] != 1).unwrap()["partition"].to_string();
    for node in [2, 3] {
        cluster.network().cut(End::Client, End::Node(node), Block::Reset);
    }
    let input = highwater_tests::text(2_000);
    let produced = run(&cluster, &["produce", "t", "--partition", &elsewhere], &input).ok();
    let said = "cannot be reached from here";
    assert_eq!(produced.stderr.matches(said).count(), 1, "the remark is printed once: {}", produced.stderr);
    assert!(produced.stderr.contains(cluster.address(1)), "{}", produced.stderr);

    let sorted = |bytes: &[u8]| {
        let mut lines: Vec<Vec<u8>> = bytes.split_inclusive(|byte| *byte == b'\n').map(<[u8]>::to_vec).collect();
        lines.sort_unstable();
        lines.concat()
    };
    for group in [["--exit-at-end"].as_slice(), &["--exit-at-end", "--group", "g"]] {
        let read = run(&cluster, &[&["consume", "t"], group].concat(), b"").ok();
        assert_same(&sorted(&read.stdout), &sorted(&input));
    }
    run(&cluster, &["queue", "set", "t", "--group", "q", "--from", "end"], b"").ok();
    run(&cluster, &["produce", "t"], b"one job\n").ok();
    let work = ["queue", "work", "t", "--group", "q", "--exit-when-empty", "--", "cat"];
    assert_eq!(run(&cluster, &work, b"").ok().text(), "one job");
    run(&cluster, &["topic", "alter", "t", "-c", "retention.ms=3600000"], b"").ok();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_waited_for_is_said_at_once() {
    // A former follower knows that the leader is gone; a former leader does not know immediately that it is alone.
    for has_led in [false, true] {
        let mut cluster = Cluster::new(Path::new(BINARY), 3, &[]).await;
        cluster.start().await;
        run(&cluster, &["topic", "create", "t", "-p", "1", "-r", "3"], b"").ok();
        run(&cluster, &["queue", "set", "t", "--group", "q"], b"").ok();
        let described = run(&cluster, &["topic", "describe", "t", "-o", "json"], b"").ok();
        let leads = |node: &u64| described.text().contains(&format!(r#""leader":{node},"#));
        let left = (1..=3).find(|node| leads(node) == has_led).unwrap();
        for node in (1..=3).filter(|node| *node != left) {
            cluster.kill(node);
        }
        let work = ["queue", "work", "t", "--group", "q", "--", "cat"];
        for waiting in [["produce", "t", "value"].as_slice(), &["consume", "t", "--offset", "end"], &work] {
            let said = tokio::task::block_in_place(|| first_words(cluster.address(left), waiting));
            let is_told = said.contains("waiting for") && said.contains(cluster.address(left));
            assert!(is_told, "{waiting:?}, has led: {has_led}: {said:?}");
        }
    }
}

/// Returns the first line on standard error of a subcommand that does not end. It appears within two seconds; the
/// longer timeout is for busy machines.
fn first_words(server: &str, arguments: &[&str]) -> String {
    use std::io::{BufRead as _, BufReader};
    use std::process::{Command, Stdio};
    let mut command = Command::new(BINARY);
    command.args(arguments).env("HIGHWATER_SERVER", server).stdin(Stdio::null()).stderr(Stdio::piped());
    let mut child = command.stdout(Stdio::null()).spawn().unwrap();
    let stderr = BufReader::new(child.stderr.take().unwrap());
    let (tell, told) = std::sync::mpsc::sync_channel(1);
    let reading = std::thread::spawn(move || stderr.lines().take(1).for_each(|line| drop(tell.send(line.unwrap()))));
    let said = told.recv_timeout(Duration::from_secs(15)).unwrap_or_default();
    child.kill().unwrap();
    child.wait().unwrap();
    reading.join().unwrap();
    said
}
