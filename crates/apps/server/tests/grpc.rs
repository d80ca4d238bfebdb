//! Tests of the gRPC front: a real server with real sockets and disks, and a client of generated code.

mod admin;
mod audit;
mod bad_batches;
mod bad_clients;
mod bad_frames;
mod groups;
pub(crate) mod harness;
mod lifecycle;
mod logins;
mod neighbours;
mod permissions;
mod produce;
mod queues;
pub(crate) mod raw;
mod read;
mod real_producer;
mod speed;
