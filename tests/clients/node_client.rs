//! The client for Node.js: its linter, its type checker, its tests against real nodes, its installation and its guide.
//! If its packages cannot be installed, the test prints SKIPPED.
#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use std::process::Command;

use highwater_tests::binary::highwater_binary;
use highwater_tests::compose::root;
use highwater_tests::examples::{Kit, installed_or_skip};

#[test]
fn the_node_client_passes_its_own_checks() {
    let Some(packages) = installed_or_skip(Kit::Node, env!("CARGO_TARGET_TMPDIR")) else { return };
    let mut check = Command::new(root().join("clients/node/check"));
    check.arg(packages).env("HIGHWATER_BINARY", highwater_binary());
    let status = check.status().expect("bash starts");
    assert!(status.success(), "clients/node/check: {status}");
}
