//! Tests of the client against a scripted server.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic, reason = "tests")]

mod broadcast;
mod connect;
mod consumer;
mod consumer_lifecycle;
mod group_admin;
mod guide;
mod handlers;
mod leaders;
mod produce;
mod queue_admin;
mod read;
mod scripted;
mod sink;
mod telemetry;
mod unknown_topic;
mod worker;
