//! Locates the binary under test, and has Cargo bring it up to date.
//!
//! Only the tiers need this. `tests/run` builds the binary beforehand, and names it in `HIGHWATER_BINARY`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

/// Returns the path of `highwater`, and builds it first if it is missing or out of date. `HIGHWATER_BINARY` overrides
/// the path.
///
/// # Panics
/// If the build fails.
#[must_use]
pub fn highwater_binary() -> PathBuf {
    static BINARY: LazyLock<PathBuf> =
        LazyLock::new(|| std::env::var_os("HIGHWATER_BINARY").map_or_else(build, PathBuf::from));
    BINARY.clone()
}

/// Builds an example of the workspace, and returns the path of its program.
///
/// # Panics
/// If the build fails.
#[must_use]
pub fn example_binary(name: &str) -> String {
    let profile = run_cargo(&["build", "--example", name]);
    format!("{}/examples/{name}", profile.display())
}

fn build() -> PathBuf {
    // The tests of the command line need the binary, so Cargo builds it with them.
    run_cargo(&["test", "--test", "process", "--no-run"]).join("highwater")
}

/// Builds with the profile and the features of this test, and returns the folder of that profile.
fn run_cargo(arguments: &[&str]) -> PathBuf {
    // The test binary is in `PROFILE/deps`.
    let test = std::env::current_exe().expect("a process knows its file");
    let profile = test.parent().and_then(|deps| deps.parent()).expect("a test lies in the folder of its profile");
    let mut build = Command::new(env!("CARGO"));
    build.args(arguments).args(["--quiet", "--locked", "--workspace"]);
    if let Some(name) = profile.file_name().filter(|name| *name != "debug") {
        build.arg("--profile").arg(name);
    }
    // Cargo has set these for this test. Build scripts that watch them would run again.
    let of_test = |name: &String| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
    for name in std::env::vars_os().filter_map(|(name, _)| name.into_string().ok()).filter(of_test) {
        build.env_remove(name);
    }
    let built = build.current_dir(env!("CARGO_MANIFEST_DIR")).status().expect("cargo runs");
    assert!(built.success(), "the binary was not built: {built}");
    profile.to_owned()
}

/// Writes a shell script that can be run at once.
///
/// Another process writes it. If this one did, a child that another test starts meanwhile would inherit the open file, and
/// Linux does not run a file that is open for writing.
///
/// # Panics
/// If it cannot be written.
pub fn write_script(path: &Path, commands: &str) {
    let write = r#"printf '#!/bin/sh\n%s\n' "$1" >"$2" && chmod 755 "$2""#;
    let written = Command::new("sh").args(["-c", write, "sh", commands]).arg(path).status();
    assert!(written.is_ok_and(|status| status.success()), "cannot write {}", path.display());
}
