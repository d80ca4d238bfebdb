//! Tests of queues: workers, failures and dead messages, and the calls of operators.

mod client;
mod failures;
mod missing_partitions;
mod operators;
mod retention;
mod sharing;
mod sizes;
