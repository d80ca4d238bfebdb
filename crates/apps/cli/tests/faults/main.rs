//! The command line's part of the tier `faults`: tests that need root.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing, reason = "tests")]
#![allow(clippy::disallowed_methods, reason = "tests read files, and wait")]

mod disk_full;
#[allow(dead_code, reason = "other tests use the rest")]
#[path = "../process/fixture.rs"]
mod fixture;
