//! The clients for Rust, Python and Node.js under faults: the table of scenarios in `tests/client_scenarios`.

use highwater_tests::binary::example_binary;
use highwater_tests::examples::{Kit, installed_or_skip};

use crate::sqs_clients::run_pytest;

#[test]
fn every_client_passes_every_scenario() {
    let driver = format!("--rust-driver={}", example_binary("scenario_driver"));
    run_pytest("client_scenarios", &[&driver], |command| {
        if let Some(packages) = installed_or_skip(Kit::Node, env!("CARGO_TARGET_TMPDIR")) {
            command.arg(format!("--node-modules={}", packages.join("node_modules").display()));
        }
    });
}
