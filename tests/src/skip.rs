//! Reports a test of a tier that cannot run on this machine.
//!
//! Rust's test runners know no skip at run time, and count such a test as passed. So its name is also written to the file
//! in `HIGHWATER_SKIPPED`, from which `tests/run` corrects the count.

use std::fmt::Display;
use std::fs::File;
use std::io::Write as _;

/// Reports that the current test, or a part of it, is left out. Call it on the thread of the test.
///
/// # Panics
/// If the file cannot be written.
pub fn skip(what: &str, why: impl Display) {
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("unnamed");
    let why = why.to_string();
    let line = format!("SKIPPED: {test}: {what}: {}\n", why.lines().next().unwrap_or_default());
    // Written directly to standard error, because the test runner captures `println`.
    let _ = std::io::stderr().write_all(line.as_bytes());
    if let Some(path) = std::env::var_os("HIGHWATER_SKIPPED") {
        let mut file = File::options().append(true).create(true).open(path).expect("the list of skips can be opened");
        file.write_all(line.as_bytes()).expect("the list of skips can be written");
    }
}
