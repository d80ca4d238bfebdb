//! The server's part of the tier `faults`: tests that need root. They share the harnesses of the other tests.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic, reason = "tests")]
#![allow(clippy::disallowed_methods, missing_docs, dead_code, reason = "tests read files, and wait")]
#![allow(
    clippy::cast_possible_truncation,
    clippy::cast_possible_wrap,
    clippy::cast_precision_loss,
    reason = "tests convert small numbers"
)]

#[path = "../amqp"]
mod amqp {
    pub(crate) mod harness;
}
#[path = "../config.rs"]
mod config;
mod disk_shares;
#[path = "../guards/harness.rs"]
mod guards;
#[path = "../kafka"]
mod kafka {
    pub(crate) mod harness;
    mod requests;
}
#[path = "../users.rs"]
mod users;
