#![allow(clippy::unwrap_used, clippy::indexing_slicing, clippy::panic, clippy::expect_used)]
//! Runs openraft's own test suite on the log store and the state machine, and tests each rule whose violation loses
//! data.

mod admission;
mod bootstrap;
mod cluster;
mod damage;
mod follower_reads;
mod frozen;
mod full_disk;
mod joined;
mod members;
mod network;
mod replica;
mod restored;
mod rig;
mod sleep;
mod snapshot;
mod steady;
mod suite;
mod supervision;
mod traps;
