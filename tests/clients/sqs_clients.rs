//! Amazon's SDKs against real nodes: the checks in `tests/sqs_clients`, which start the nodes themselves. If an SDK
//! cannot be installed, its tests print SKIPPED. `tests/sqs_clients/run` runs some of the checks by hand.
#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use std::io::Write as _;
use std::process::Command;

use highwater_tests::binary::highwater_binary;
use highwater_tests::compose::root;
use highwater_tests::examples::{Kit, installed_or_skip};

fn pytest(arguments: &[&str]) {
    pytest_in("sqs_clients", Kit::Sqs, arguments);
}

/// Runs the checks in a folder of `tests`, whose `test_javascript.py` needs the packages of a kit.
pub(crate) fn pytest_in(folder: &str, javascript: Kit, arguments: &[&str]) {
    run_pytest(folder, arguments, |command| {
        match installed_or_skip(javascript, env!("CARGO_TARGET_TMPDIR")) {
            Some(packages) => command.env("NODE_PATH", packages.join("node_modules")),
            None => command.arg("--ignore=test_javascript.py"),
        };
    });
}

/// Runs the checks in a folder of `tests`, with a command that the caller completes.
pub(crate) fn run_pytest(folder: &str, arguments: &[&str], complete: impl FnOnce(&mut Command)) {
    let Some(python) = installed_or_skip(Kit::Python, env!("CARGO_TARGET_TMPDIR")) else { return };
    let mut command = Command::new(python);
    command.args(["-B", "-m", "pytest"]).args(arguments).current_dir(root().join("tests").join(folder));
    complete(&mut command);
    let ran = command.env("HIGHWATER_BINARY", highwater_binary()).output().expect("python starts");
    let said = String::from_utf8_lossy(&ran.stdout) + String::from_utf8_lossy(&ran.stderr);
    assert!(ran.status.success(), "{}\n{said}", ran.status);
    let _ = writeln!(std::io::stdout(), "{folder}, {arguments:?}:\n{said}");
}

#[test]
fn the_sdks_work_with_one_node() {
    pytest(&["-m", "not own_nodes", "--nodes=1"]);
}

#[test]
fn the_sdks_work_with_three_nodes() {
    pytest(&["-m", "not own_nodes", "--nodes=3"]);
}

#[test]
fn the_sdks_work_with_logins_and_through_kills() {
    pytest(&["-m", "own_nodes"]);
}
