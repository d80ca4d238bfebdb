//! Tests of several nodes in one process, each with its own runtime, data directory and sockets: formation, failover,
//! restarts, and rejected requests.

mod absence;
mod addresses;
mod bucket;
mod catch_up;
mod clients;
mod compaction;
mod dead_node;
mod failover;
mod formation;
mod full_disk;
mod group_counts;
mod groups;
mod harness;
mod http;
mod leases;
mod links;
mod management;
mod operations;
mod producer_transactions;
mod queues;
mod records;
mod restart;
mod scrub;
mod sqs;
mod tiered;
mod transactions;
