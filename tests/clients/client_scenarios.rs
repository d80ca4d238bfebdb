//! The clients for Rust, Python and Node.js under faults: the table of scenarios in `tests/client_scenarios`.

use highwater_tests::examples::{Kit, installed_or_skip};

use crate::sqs_clients::run_pytest;

const RUST_DRIVER: &str = concat!("--rust-driver=", env!("CARGO_BIN_EXE_scenario_driver"));

#[test]
fn every_client_passes_every_scenario() {
    run_pytest("client_scenarios", &[RUST_DRIVER], |command| {
        if let Some(packages) = installed_or_skip(Kit::Node, env!("CARGO_TARGET_TMPDIR")) {
            command.arg(format!("--node-modules={}", packages.join("node_modules").display()));
        }
    });
}
