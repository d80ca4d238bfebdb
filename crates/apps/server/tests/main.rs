//! Tests of whole nodes with real sockets and disks: each protocol, and several nodes that form a cluster.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic, reason = "tests")]
#![allow(clippy::disallowed_methods, missing_docs, dead_code, reason = "tests read files, and wait")]
#![allow(
    clippy::cast_possible_truncation,
    clippy::cast_possible_wrap,
    clippy::cast_precision_loss,
    reason = "tests convert small numbers"
)]

mod amqp;
mod batches;
mod clocks;
mod cluster;
mod config;
mod conformance;
mod grpc;
mod guards;
mod http;
mod kafka;
mod users;
