//! The command line's part of the tier `clients`: tests that need shells, `script`, `groff` or `jq`.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::indexing_slicing, reason = "tests")]
#![allow(clippy::disallowed_methods, reason = "tests read files, and wait")]

#[allow(dead_code, reason = "other tests use the rest")]
#[path = "../process/fixture.rs"]
mod fixture;
mod jq;
mod shells;
mod terminal;
