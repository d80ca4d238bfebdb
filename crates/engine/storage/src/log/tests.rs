//! Tests of the log as a whole. The tests of its parts are next to the code.

use std::path::Path;
use std::sync::Arc;

mod checkpoints;
mod cold;
mod damage;
mod deferred_sync;
mod full_disk;
mod joined;
mod maps;
mod model;
mod open_files;
mod options;
mod panics;
mod pool;
mod recycle;
mod release;
mod repair;
mod rewrite;
mod sizes;
mod threads;

use super::{LogOptions, conformance};
use crate::disk::Disk;
use crate::disk::os::OsDisk;
use crate::disk::sim::SimDisk;

/// Returns options that make a log use many segments and index points.
fn small_segments() -> LogOptions {
    LogOptions {
        segment_bytes_max: 2048,
        segment_age_ms_max: 1000,
        index_interval_bytes: 200,
        allocate_bytes_min: 512,
        allocate_bytes_max: 1024,
        zero_after_rounds: 3,
        deferred_sync: None,
    }
}

#[test]
fn the_log_keeps_its_promises_on_the_operating_systems_disk() {
    let dir = tempfile::tempdir().unwrap();
    let disk: Arc<dyn Disk> = Arc::new(OsDisk::new());
    conformance::check(&disk, dir.path());
}

#[test]
fn the_log_keeps_its_promises_on_the_simulated_disk() {
    let disk: Arc<dyn Disk> = Arc::new(SimDisk::new(1));
    disk.create_dir_all(Path::new("/data")).unwrap();
    conformance::check(&disk, Path::new("/data"));
}
