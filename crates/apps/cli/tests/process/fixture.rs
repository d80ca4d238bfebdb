//! A node and the commands that run against it. The tests of the tiers compile this file too.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use highwater_tests::{Node, Outcome};
use serde_json::Value;
use tempfile::TempDir;

/// The binary that cargo built for these tests.
pub(crate) const BINARY: &str = env!("CARGO_BIN_EXE_highwater");

/// A running node, and its temporary data directory.
pub(crate) struct Fixture {
    pub(crate) node: Node,
    pub(crate) data: TempDir,
}

impl Fixture {
    /// Starts a node.
    pub(crate) fn new() -> Self {
        Self::with(&[])
    }

    /// Starts a node with additional arguments.
    pub(crate) fn with(arguments: &[&str]) -> Self {
        Self::on(tempfile::tempdir().unwrap(), arguments)
    }

    /// Starts a node on existing data.
    pub(crate) fn on(data: TempDir, arguments: &[&str]) -> Self {
        Self { node: Node::start_with(BINARY, data.path(), arguments), data }
    }

    /// Stops the node, which must end without an error. Returns its data directory and its standard error.
    #[track_caller]
    pub(crate) fn stop(self) -> (TempDir, String) {
        let (status, said) = self.node.stop();
        assert!(status.success(), "{status}: {said}");
        (self.data, said)
    }

    /// Kills the node and starts a new process on the same data.
    pub(crate) fn kill_and_restart(self) -> Self {
        self.kill_and_restart_with(&[])
    }

    /// Does the same, with additional arguments for the new process.
    pub(crate) fn kill_and_restart_with(self, arguments: &[&str]) -> Self {
        self.node.kill();
        Self::on(self.data, arguments)
    }

    /// Returns the address in the line of the banner that starts with `name`.
    pub(crate) fn address(&self, name: &str) -> String {
        let line = self.node.banner().iter().find_map(|line| line.trim().strip_prefix(name)).unwrap();
        line.split_whitespace().next().unwrap().to_owned()
    }

    /// Creates a topic with one partition.
    pub(crate) fn topic(&self, name: &str) {
        self.run(&["topic", "create", name]).ok();
    }

    /// Runs a subcommand against the node.
    pub(crate) fn run(&self, arguments: &[&str]) -> Outcome {
        self.run_with(arguments, b"")
    }

    /// Runs a subcommand with `stdin` as its input.
    pub(crate) fn run_with(&self, arguments: &[&str], stdin: &[u8]) -> Outcome {
        highwater_tests::highwater(BINARY, self.node.address(), arguments, stdin)
    }

    /// Starts a subcommand against the node, with pipes for its input and its output.
    pub(crate) fn spawn(&self, arguments: &[&str]) -> Child {
        let mut command = Command::new(BINARY);
        command.args(arguments).env("HIGHWATER_SERVER", self.node.address());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    }

    /// Runs a subcommand that must succeed, and returns its output.
    pub(crate) fn text(&self, arguments: &[&str]) -> String {
        self.run(arguments).ok().text().to_owned()
    }

    /// Runs a subcommand that must succeed, and returns its JSON.
    pub(crate) fn json(&self, arguments: &[&str]) -> Value {
        serde_json::from_str(&self.text(&[arguments, &["-o", "json"]].concat())).unwrap()
    }

    /// Writes the lines of `input` to a topic.
    pub(crate) fn produce(&self, topic: &str, input: &[u8]) {
        self.run_with(&["produce", topic], input).ok();
    }

    /// Returns the values of all records of a topic, each with a newline.
    pub(crate) fn read(&self, topic: &str) -> Vec<u8> {
        self.run(&["consume", topic, "--exit-at-end"]).ok().stdout
    }

    /// Returns the data directory of the node.
    pub(crate) fn path(&self) -> &Path {
        self.data.path()
    }
}

/// Waits until `holds` returns `true`.
#[track_caller]
pub(crate) fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !holds() {
        assert!(Instant::now() < deadline, "not within a minute: {what}");
        std::thread::sleep(Duration::from_millis(100));
    }
}
