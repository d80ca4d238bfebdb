//! The state that users have in a cluster besides records: settings, the offsets of a consumer group, and the state of
//! a queue group. Created with one version of the binary, and read with another.

use std::path::Path;

use serde_json::{Value, json};

use crate::run::{Outcome, highwater};

const TOPIC: &str = "kept";
const READERS: &str = "readers";
const WORKERS: &str = "workers";
const RECORDS: usize = 100;
/// The number of records that the consumer group has read.
const READ: usize = 40;

/// Runs the commands of one binary against one cluster.
#[derive(Clone, Copy, Debug)]
pub struct Verbs<'a> {
    /// The path of the binary.
    pub binary: &'a Path,
    /// The addresses of the nodes, separated by commas.
    pub servers: &'a str,
}

impl Verbs<'_> {
    /// Creates a topic with settings, records, a consumer group that has read some of them, and a queue group in
    /// which some are done and some are dead.
    ///
    /// # Panics
    /// If a command fails.
    pub fn make(&self) {
        let create = ["topic", "create", TOPIC, "-p", "2", "-r", "3", "-c", "retention.ms=-1"];
        self.run(&[&create[..], &["-c", "max.message.bytes=100000"]].concat(), "");
        let lines: String = (0..RECORDS).map(|number| format!("{number}\n")).collect();
        self.run(&["produce", TOPIC], &lines);
        self.run(&["consume", TOPIC, "--group", READERS, "-n", &READ.to_string()], "");
        self.run(&["queue", "set", TOPIC, "-g", WORKERS, "--max-attempts", "2", "--backoff", "none"], "");
        let fail_some = "read value; test $((value % 10)) -ne 0";
        self.run(&["queue", "work", TOPIC, "-g", WORKERS, "--exit-when-empty", "--", "sh", "-c", fail_some], "");
    }

    /// Returns the visible part of this state, without values that differ between calls.
    ///
    /// # Panics
    /// If a command fails, or does not print JSON.
    #[must_use]
    pub fn look(&self) -> Value {
        let topic = self.json(&["topic", "describe", TOPIC, "-o", "json"]);
        let group = self.json(&["group", "describe", READERS, "-o", "json"]);
        let queue = self.json(&["queue", "stats", TOPIC, "-g", WORKERS, "-o", "json"]);
        let mut settings = each(&topic, "config", &["name", "value", "is_default"]);
        settings.retain(|setting| setting.last() == Some(&json!(false)));
        let dead = self.run(&["dlq", "list", TOPIC, "-g", WORKERS, "-o", "json"], "");
        let mut dead: Vec<Value> = dead.text().lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
        dead.sort_by_key(|dead| at(dead, "offset").as_u64());
        let counts = ["dead", "acked", "leased"].map(|key| at(&at(&queue, "total"), key));
        json!({
            "settings": settings,
            "ends": each(&topic, "partitions", &["partition", "log_start", "high_watermark"]),
            "offsets": each(&group, "partitions", &["topic", "partition", "current"]),
            "queue": counts,
            "attempts_max": at(&at(&queue, "settings"), "attempts_max"),
            "dead": rows(&dead, &["partition", "offset", "cause", "dead_at"]),
        })
    }

    fn json(&self, arguments: &[&str]) -> Value {
        serde_json::from_str(self.run(arguments, "").text()).expect("JSON")
    }

    fn run(&self, arguments: &[&str], stdin: &str) -> Outcome {
        highwater(&self.binary.to_string_lossy(), self.servers, arguments, stdin.as_bytes()).ok()
    }
}

/// Returns the value of a key in an object.
fn at(object: &Value, key: &str) -> Value {
    object.get(key).cloned().unwrap_or_default()
}

/// Returns some keys of each object in a list of an object.
fn each(object: &Value, list: &str, keys: &[&str]) -> Vec<Vec<Value>> {
    rows(at(object, list).as_array().map_or(&[], Vec::as_slice), keys)
}

fn rows(list: &[Value], keys: &[&str]) -> Vec<Vec<Value>> {
    list.iter().map(|row| keys.iter().map(|key| at(row, key)).collect()).collect()
}
