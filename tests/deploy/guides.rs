//! Follows the tutorial, the page about Docker and the patterns of `docs/start`. The checks are in `guides/`.
#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use std::process::Command;

use highwater_tests::binary::{example_binary, highwater_binary};
use highwater_tests::compose::{available, image, root};
use highwater_tests::examples::{Kit, installed_or_skip};
use highwater_tests::skip;

/// Runs a file of checks, and reports those that it has skipped.
fn check(file: &str, variables: &[(&str, &str)]) {
    let tools = env!("CARGO_TARGET_TMPDIR");
    let Some(python) = installed_or_skip(Kit::Python, tools) else { return };
    let mut pytest = Command::new(python);
    pytest.args(["-B", "-m", "pytest", file]).current_dir(root().join("tests/deploy/guides"));
    pytest.env("HIGHWATER_BINARY", highwater_binary()).env("GUIDES_TOOLS", format!("{tools}/deploy"));
    let output = pytest.envs(variables.iter().copied()).output().expect("python starts");
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{report}\n{}", String::from_utf8_lossy(&output.stderr));
    for why in report.lines().filter_map(|line| line.strip_prefix("SKIPPED ")) {
        skip(file, why);
    }
}

#[test]
fn the_tutorial_and_the_page_about_docker_can_be_followed() {
    if let Err(why) = available() {
        return skip("the tutorial", why);
    }
    check("test_containers.py", &[("GUIDES_IMAGE", &image()), ("GUIDES_ORDERS", &example_binary("orders"))]);
}

#[test]
fn the_patterns_do_what_their_page_says() {
    check("test_patterns.py", &[]);
}

#[test]
fn the_pages_and_the_dockerfile_match_the_sources() {
    check("test_sources.py", &[]);
}
