//! Packages of a release, installed like by a user: into a Debian system of their own, a Python environment, or a folder.
//!
//! Owns: packing the binary under test, or finding the files of a finished release in `HIGHWATER_RELEASE`, and the clean
//! system for `.deb` and `.rpm` packages.
//!
//! Never: installs anything on this machine.

mod format;
mod root;

use std::path::Path;
use std::process::Command;

pub use format::{Format, package};
pub use root::Root;

use crate::node::Node;
use crate::run::highwater;

/// Runs a program to its end, and returns its standard output.
///
/// # Errors
/// If it cannot be started or fails; the message is the last line that it printed.
pub fn run(command: &mut Command) -> Result<String, String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let output = command.output().map_err(|error| format!("{program}: {error}"))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let said = String::from_utf8_lossy(&output.stderr).into_owned() + &String::from_utf8_lossy(&output.stdout);
    Err(format!("{program}: {}", said.lines().rfind(|line| !line.trim().is_empty()).unwrap_or("failed")))
}

/// Follows the first steps of the README with an installed program, whose server is `node`.
///
/// # Panics
/// If a command fails, or the message does not come back.
pub fn first_message(program: &Path, node: &Node) {
    let run = |arguments: &[&str]| highwater(&program.to_string_lossy(), node.address(), arguments, b"").ok();
    run(&["health", "--wait", "1m"]);
    run(&["topic", "create", "hello"]);
    run(&["produce", "hello", "my first message"]);
    assert_eq!(run(&["consume", "hello", "--exit-at-end"]).text(), "my first message\n");
    let work = ["queue", "work", "hello", "--group", "billing", "--exit-when-empty", "--", "cat"];
    assert_eq!(run(&work).text(), "my first message");
    run(&["queue", "replay", "billing", "--from", "@-1h", "--where", "value~first"]);
    assert_eq!(run(&work).text(), "my first message");
}
