//! Queue groups: one command per message, retries, dead messages, redriving them, and the output of all of it.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::{Fixture, refused, until};

/// Starts a node with a topic of two partitions, a queue group, and `count` messages: `job 1`, `job 2` and so on.
fn with_jobs(count: u32, settings: &[&str]) -> Fixture {
    let fixture = Fixture::new();
    fixture.run(&["topic", "create", "jobs", "-p", "2"]).ok();
    fixture.run(&[&["queue", "set", "jobs", "--group", "g"], settings].concat()).ok();
    let jobs: String = (1..=count).map(|number| format!("{number}:job {number}\n")).collect();
    fixture.run_with(&["produce", "jobs", "-K", ":"], jobs.as_bytes()).ok();
    fixture
}

/// Runs a script for each message until none are left, and returns the printed lines.
fn work(fixture: &Fixture, options: &[&str], script: &str) -> Vec<String> {
    let line = [&["queue", "work", "jobs", "--group", "g", "--exit-when-empty"], options, &["--", "sh", "-c", script]];
    let mut printed: Vec<String> = fixture.text(&line.concat()).lines().map(str::to_owned).collect();
    printed.sort();
    printed
}

/// Returns the dead messages.
fn dead(fixture: &Fixture) -> Vec<Value> {
    let lines = fixture.text(&["dlq", "list", "jobs", "--group", "g", "-o", "json"]);
    lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

const FAIL_SEVENS: &str = r#"read job; case "$job" in *7) echo "no paper for $job" >&2; exit 1;; esac; echo "$job""#;

#[test]
fn a_command_runs_once_for_each_message() {
    let fixture = with_jobs(40, &[]);
    let script = r#"echo "$(cat) $HIGHWATER_TOPIC $HIGHWATER_KEY $HIGHWATER_ATTEMPT""#;
    let printed: BTreeSet<String> = work(&fixture, &["--parallel", "8"], script).into_iter().collect();
    let expected = (1..=40).map(|number| format!("job {number} jobs {number} 1")).collect();
    assert_eq!(printed, expected);
    assert!(work(&fixture, &[], "cat").is_empty(), "nothing is left");
}

#[test]
fn what_keeps_failing_is_dead_with_its_history_and_comes_back_when_it_is_redriven() {
    let fixture = with_jobs(20, &["--max-attempts", "3", "--backoff", "fixed:10ms"]);
    let done = work(&fixture, &["--parallel", "4", "--name", "w-1"], FAIL_SEVENS);
    assert_eq!(done.len(), 18);
    let dead = dead(&fixture);
    let keys: BTreeSet<&str> = dead.iter().map(|dead| dead["key"].as_str().unwrap()).collect();
    assert_eq!(keys, BTreeSet::from(["17", "7"]));
    for message in &dead {
        assert_eq!(message["cause"], "attempts");
        let attempts = message["attempts"].as_array().unwrap();
        assert_eq!(attempts.len(), 3);
        let reason = format!("no paper for job {}", message["key"].as_str().unwrap());
        assert!(attempts.iter().all(|attempt| attempt["worker"] == "w-1" && attempt["reason"] == reason.as_str()));
    }

    assert_eq!(fixture.json(&["dlq", "list"])["dead"], 2);
    let by_pattern = fixture.text(&["dlq", "drop", "jobs", "--group", "g", "--where", "pattern=no paper for job *"]);
    assert!(by_pattern.contains("would drop 2 messages"), "{by_pattern}");
    assert!(fixture.text(&["dlq", "list", "g", "--where", "reason~job 7"]).contains("no paper for job 7"));
    for (condition, count) in [("key=7 or key='17'", 2), ("reason~paper and not value~17", 1), ("cause!=attempts", 0)] {
        assert_eq!(fixture.json(&["dlq", "drop", "g", "--where", condition])["messages"], count, "{condition}");
    }

    let redrive = ["dlq", "redrive", "jobs", "--group", "g", "--where", "reason~no paper for job 7"];
    assert!(fixture.text(&redrive).contains("would redrive 1 message;"));
    assert!(work(&fixture, &[], "cat").is_empty(), "a dry run changes nothing");
    assert!(fixture.text(&[&redrive[..], &["--yes"]].concat()).contains("redriven 1 message"));
    assert_eq!(work(&fixture, &[], "cat; echo"), ["job 7"]);
    assert_eq!(fixture.json(&["dlq", "drop", "jobs", "--group", "g", "--yes"])["messages"], 1);
    assert!(fixture.text(&["dlq", "list", "jobs", "--group", "g"]).contains("there are no dead messages"));
    assert_eq!(fixture.text(&["dlq", "list"]), "there are no dead messages\n");
    let stream = fixture.text(&["consume", "jobs", "--exit-at-end"]);
    assert_eq!(stream.lines().count(), 20, "the stream still has all records");
}

#[test]
fn what_is_given_back_is_not_counted() {
    let fixture = with_jobs(1, &["--max-attempts", "1"]);
    let marker = fixture.path().join("given-back");
    let script = format!("test -e {path} || {{ touch {path}; exit 75; }}; cat; echo", path = marker.display());
    assert_eq!(work(&fixture, &[], &script), ["job 1"]);
}

#[test]
fn a_command_that_cannot_be_started_kills_no_message() {
    let fixture = with_jobs(3, &["--max-attempts", "1"]);
    let outcome = fixture.run(&["queue", "work", "jobs", "--group", "g", "--", "/nowhere/at/all"]);
    refused(&outcome, 2, &["/nowhere/at/all could not be started"]);
    assert_eq!(work(&fixture, &[], "cat; echo").len(), 3);
}

#[test]
fn a_message_that_kills_every_worker_that_has_it_is_dead_after_five() {
    let fixture = with_jobs(6, &[]);
    let script = r#"read job; case "$job" in *3) kill -9 $PPID;; esac; echo "$job""#;
    let work = ["queue", "work", "jobs", "--group", "g", "--exit-when-empty", "--", "sh", "-c", script];
    let (mut killed, mut done) = (0, BTreeSet::new());
    loop {
        let outcome = fixture.run(&work);
        let printed = String::from_utf8(outcome.stdout).unwrap();
        done.extend(printed.lines().filter(|job| *job != "job 3").map(str::to_owned));
        match outcome.code {
            None => killed += 1,
            code => break assert_eq!(code, Some(0), "{}", outcome.stderr),
        }
    }
    assert_eq!((killed, done.len()), (5, 5), "the other messages are processed meanwhile: {done:?}");
    let dead = dead(&fixture);
    assert_eq!((dead.len(), &dead[0]["key"], &dead[0]["cause"]), (1, &Value::from("3"), &Value::from("attempts")));
    let attempts = dead[0]["attempts"].as_array().unwrap();
    assert_eq!(attempts.len(), 5);
    assert!(attempts.iter().all(|attempt| attempt["reason"] == "the worker's connection ended"), "{attempts:?}");
}

#[test]
fn messages_are_looked_at_put_off_called_off_and_found() {
    let fixture = Fixture::new();
    fixture.topic("jobs");
    fixture.run(&["queue", "set", "jobs", "--group", "g"]).ok();
    fixture.run_with(&["produce", "jobs", "-k", "anna", "-H", "message-id=m-1", "-H", "delay=1h"], b"later\n").ok();
    fixture.produce("jobs", b"now\n");
    let states = || {
        let peeked = fixture.json(&["queue", "peek", "jobs", "--group", "g"]);
        let messages = peeked.as_array().unwrap().iter();
        messages.map(|message| message["state"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    // The group reads new messages in the background, a moment later.
    until("one message is delayed, and the other is ready", || states() == ["delayed", "ready"]);
    assert_eq!(work(&fixture, &[], "cat; echo"), ["now"], "the worker does not wait for delayed messages");

    let place = ["jobs", "--group", "g", "--partition", "0", "--offset", "0"];
    fixture.run(&[&["queue", "reschedule"], &place[..], &["--at", "now"]].concat()).ok();
    assert_eq!(work(&fixture, &[], "cat; echo"), ["later"]);
    for by in [["--partition", "0", "--offset", "0"].as_slice(), &["--key", "anna"], &["--id", "m-1"]] {
        let found = fixture.json(&[&["message", "where", "jobs"], by].concat());
        assert_eq!((&found[0]["offset"], &found[0]["groups"][0]["state"]), (&Value::from(0), &Value::from("done")));
    }
    let cancelled = fixture.run(&[&["queue", "cancel"], &place[..]].concat());
    assert_eq!(cancelled.code, Some(1), "it is done: {}", cancelled.stderr);
    assert_eq!(fixture.run(&["message", "where", "jobs", "--key", "nobody"]).code, Some(3));
}

#[test]
fn a_group_that_is_paused_hands_out_nothing() {
    let fixture = with_jobs(2, &[]);
    fixture.run(&["produce", "jobs", "later", "-H", "delay=1h"]).ok();
    let wanted =
        "QUEUE TOPIC KIND WAITING DELAYED LEASED DEAD WORKERS OLDEST STATE g jobs highwater 2 1 0 0 0 no-workers";
    until("the list has the counts", || {
        let list = fixture.text(&["queue", "list"]);
        let is_age = |word: &str| word.starts_with(|first: char| first.is_ascii_digit()) && word.ends_with('s');
        list.split_whitespace().filter(|word| !is_age(word)).eq(wanted.split(' '))
    });
    fixture.run(&["group", "pause", "g", "--topic", "jobs", "--reason", "lunch"]).ok();
    let stats = fixture.text(&["queue", "stats", "jobs", "--group", "g"]);
    assert!(stats.contains("paused manually") && stats.contains("(lunch)"), "{stats}");
    assert!(stats.contains("no worker is connected"), "{stats}");
    fixture.run(&["queue", "resume", "jobs", "--group", "g"]).ok();
    assert_eq!(work(&fixture, &[], "cat; echo").len(), 2);
}

#[test]
fn what_is_not_there_is_said_with_what_to_do() {
    let fixture = Fixture::new();
    fixture.topic("jobs");
    for (line, code, word) in [
        (&["queue", "stats", "jobs", "--group", "g"][..], 3, "highwater queue set jobs --group g"),
        (&["dlq", "list", "jobs", "--group", "g"], 3, "highwater queue set jobs --group g"),
        (&["queue", "set", "nowhere", "--group", "g"], 3, "topic create nowhere"),
        (&["queue", "work", "nowhere", "--group", "g", "--", "true"], 3, "topic create nowhere"),
        (&["message", "where", "nowhere", "--key", "k"], 3, "topic create nowhere"),
        (&["queue", "delete", "jobs", "--group", "g"], 2, "--yes"),
    ] {
        refused(&fixture.run(line), code, &[word]);
    }
}
