//! Tests of the binary from a user's point of view: real processes, real files, real signals. One file per topic.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing, reason = "tests")]
#![allow(clippy::disallowed_methods, reason = "tests read files, and wait")]

mod bench;
mod connections;
mod crash;
mod data_dir;
mod disk_full;
mod exchanges;
mod inputs;
mod leases;
mod lifecycle;
mod main_job;
mod nodes;
mod operating;
mod profiles;
mod queues;
mod records;
mod schemas;
mod shells;
mod terminal;
mod topics;
mod transactions;
mod unreachable;
mod usage;
mod webhooks;
mod windows_files;

use std::io::Write as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use highwater_tests::{Node, Outcome};
use serde_json::Value;
use tempfile::TempDir;
use tokio::net::TcpSocket;

/// The binary that cargo built for these tests.
const BINARY: &str = env!("CARGO_BIN_EXE_highwater");

/// A running node, and its temporary data directory.
struct Fixture {
    node: Node,
    data: TempDir,
}

impl Fixture {
    /// Starts a node.
    fn new() -> Self {
        Self::with(&[])
    }

    /// Starts a node with additional arguments.
    fn with(arguments: &[&str]) -> Self {
        Self::on(tempfile::tempdir().unwrap(), arguments)
    }

    /// Starts a node on existing data.
    fn on(data: TempDir, arguments: &[&str]) -> Self {
        Self { node: Node::start_with(BINARY, data.path(), arguments), data }
    }

    /// Stops the node, which must end without an error. Returns its data directory and its standard error.
    #[track_caller]
    fn stop(self) -> (TempDir, String) {
        let (status, said) = self.node.stop();
        assert!(status.success(), "{status}: {said}");
        (self.data, said)
    }

    /// Kills the node and starts a new process on the same data.
    fn kill_and_restart(self) -> Self {
        self.kill_and_restart_with(&[])
    }

    /// Does the same, with additional arguments for the new process.
    fn kill_and_restart_with(self, arguments: &[&str]) -> Self {
        self.node.kill();
        Self::on(self.data, arguments)
    }

    /// Returns the address in the line of the banner that starts with `name`.
    fn address(&self, name: &str) -> String {
        let line = self.node.banner().iter().find_map(|line| line.trim().strip_prefix(name)).unwrap();
        line.split_whitespace().next().unwrap().to_owned()
    }

    /// Creates a topic with one partition.
    fn topic(&self, name: &str) {
        self.run(&["topic", "create", name]).ok();
    }

    /// Runs a subcommand against the node.
    fn run(&self, arguments: &[&str]) -> Outcome {
        self.run_with(arguments, b"")
    }

    /// Runs a subcommand with `stdin` as its input.
    fn run_with(&self, arguments: &[&str], stdin: &[u8]) -> Outcome {
        highwater_tests::highwater(BINARY, self.node.address(), arguments, stdin)
    }

    /// Starts a subcommand against the node, with pipes for its input and its output.
    fn spawn(&self, arguments: &[&str]) -> Child {
        let mut command = Command::new(BINARY);
        command.args(arguments).env("HIGHWATER_SERVER", self.node.address());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    }

    /// Runs a subcommand that must succeed, and returns its output.
    fn text(&self, arguments: &[&str]) -> String {
        self.run(arguments).ok().text().to_owned()
    }

    /// Runs a subcommand that must succeed, and returns its JSON.
    fn json(&self, arguments: &[&str]) -> Value {
        serde_json::from_str(&self.text(&[arguments, &["-o", "json"]].concat())).unwrap()
    }

    /// Writes the lines of `input` to a topic.
    fn produce(&self, topic: &str, input: &[u8]) {
        self.run_with(&["produce", topic], input).ok();
    }

    /// Returns the values of all records of a topic, each with a newline.
    fn read(&self, topic: &str) -> Vec<u8> {
        self.run(&["consume", topic, "--exit-at-end"]).ok().stdout
    }

    /// Returns the data directory of the node.
    fn path(&self) -> &Path {
        self.data.path()
    }
}

/// Returns the address of a port that belongs to this process, so that nobody else listens on it.
fn silent_address() -> &'static str {
    static HELD: OnceLock<(TcpSocket, String)> = OnceLock::new();
    let (_socket, address) = HELD.get_or_init(|| {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let address = socket.local_addr().unwrap().to_string();
        (socket, address)
    });
    address
}

/// Reports tests that cannot run here. Written directly to standard error, because the test runner captures `println`.
fn skipped(what: &str) {
    let _ = writeln!(std::io::stderr(), "SKIPPED: {what}");
}

/// Waits until `holds` returns `true`.
#[track_caller]
fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !holds() {
        assert!(Instant::now() < deadline, "not within a minute: {what}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Checks that a command failed with this exit code and a message that contains these words.
#[track_caller]
fn refused(outcome: &Outcome, code: i32, words: &[&str]) {
    assert_eq!(outcome.code, Some(code), "{}", outcome.stderr);
    for word in words {
        assert!(outcome.stderr.contains(word), "{word:?} is missing in: {}", outcome.stderr);
    }
    assert!(outcome.stderr.starts_with("error: "), "{}", outcome.stderr);
    assert!(outcome.stdout.is_empty(), "an error is not a result");
}

/// Checks that a node does not start, and ends with this exit code and such a message.
#[track_caller]
fn refused_start(data: &Path, arguments: &[&str], code: i32, words: &[&str]) {
    let failed = Node::try_start(BINARY, data, arguments).expect_err("the node started");
    refused(&Outcome { code: failed.status.code(), stdout: Vec::new(), stderr: failed.stderr }, code, words);
}

/// Compares long outputs, and prints only the part around the first difference.
#[track_caller]
fn assert_same(actual: &[u8], expected: &[u8]) {
    if actual == expected {
        return;
    }
    let at = actual.iter().zip(expected).position(|(a, b)| a != b).unwrap_or(actual.len().min(expected.len()));
    let near =
        |bytes: &[u8]| String::from_utf8_lossy(&bytes[at.saturating_sub(40)..bytes.len().min(at + 40)]).into_owned();
    panic!(
        "{} bytes instead of {}, different from byte {at} on:\n{:?}\n{:?}",
        actual.len(),
        expected.len(),
        near(actual),
        near(expected)
    );
}
