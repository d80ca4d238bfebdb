//! The harness for tests with real processes: it starts, kills and restarts nodes, and runs the commands of the binary.
//!
//! Owns: starting `highwater dev` and waiting for `ready`, running commands to their end, test data, the history of
//! client events and its checker, clusters behind proxies, and the chaos runs.
//!
//! Never: kills a process that it did not start. Never: sleeps for a fixed time and hopes; it waits for a condition,
//! with a timeout.
#![allow(clippy::expect_used, clippy::panic, reason = "a harness fails by panicking, which fails the test")]
#![allow(clippy::disallowed_methods, reason = "test data and deadlines come from the machine itself")]

pub mod binary;
pub mod cached_disk;
pub mod calm;
pub mod certificates;
pub mod chaos;
pub mod cluster;
pub mod collector;
pub mod compose;
pub mod container;
pub mod deploy;
mod dice;
pub mod examples;
pub mod history;
pub mod http;
pub mod issuer;
pub mod kafka_clients;
pub mod node;
pub mod packages;
pub mod resp;
pub mod run;
mod skip;
pub mod text;
pub mod upgrade;
pub mod wait;

pub use dice::Dice;
pub use node::{Failed, Node};
pub use run::{Outcome, highwater};
pub use skip::skip;
pub use text::{line_start, text};
