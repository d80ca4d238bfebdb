//! Measures what a thousand idle logs cost: the time to create, close and open them, and their memory.
//!
//! `cargo run --release -p highwater-storage --example idle_bench -- DIR [LOGS]`
#![allow(clippy::print_stdout, clippy::unwrap_used, clippy::expect_used, clippy::disallowed_methods)] // a tool

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use highwater_storage::disk::os::OsDisk;
use highwater_storage::testing::{NOW, data_dir, entry};
use highwater_storage::{DataDirOptions, EntryKind, Log, LogKey, LogOptions};

fn main() {
    let mut arguments = std::env::args().skip(1);
    let dir = PathBuf::from(arguments.next().expect("a directory")).join("idle-bench");
    let count: u32 = arguments.next().map_or(1000, |count| count.parse().expect("a number of logs"));
    for (case, index) in [("made", 0), ("opened after a clean close", 1), ("opened after none", 2)] {
        let data_dir = data_dir(Arc::new(OsDisk::new()), &dir, DataDirOptions::default()).unwrap();
        let open = |nth| data_dir.open_log(LogKey::new([3; 16], nth), LogOptions::default()).unwrap().0;
        let started = Instant::now();
        let logs: Vec<Log> = (0..count).map(open).collect();
        let opened = started.elapsed();
        let started = Instant::now();
        for log in &logs {
            log.append(&[entry(1, index, EntryKind::Metadata, "one small entry")], NOW, None).unwrap();
        }
        data_dir.flusher().run_round();
        println!(
            "{count} logs {case} in {opened:?}; one append each, durable in {:?}; {}",
            started.elapsed(),
            memory()
        );
        if index == 0 {
            let started = Instant::now();
            logs.iter().for_each(|log| log.close().unwrap());
            println!("closed in {:?}", started.elapsed());
        }
    }
    std::fs::remove_dir_all(&dir).unwrap();
}

/// Returns the resident memory as reported by Linux.
fn memory() -> String {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    status.lines().find(|line| line.starts_with("VmRSS")).unwrap_or_default().to_owned()
}
