//! Measures how long a log of many GiB takes to open, after a clean close and without one.
//!
//! `cargo run --release -p highwater-storage --example open_bench -- DIR [GIB] [ENTRY_BYTES]`
//!
//! Creates a folder in DIR and removes it afterwards. The defaults are 10 for GIB and 1024 for ENTRY_BYTES.
#![allow(clippy::print_stdout, clippy::unwrap_used, clippy::expect_used, clippy::disallowed_methods)] // a tool

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use highwater_storage::disk::os::OsDisk;
use highwater_storage::testing::{self, NOW, batch, entry};
use highwater_storage::{DataDir, DataDirOptions, EntryKind, LogKey, LogOptions};
use highwater_types::Offset;

const KEY: LogKey = LogKey::new([3; 16], 0);

fn main() {
    let mut arguments = std::env::args().skip(1);
    let dir = PathBuf::from(arguments.next().expect("a directory")).join("open-bench");
    let gib: u64 = arguments.next().map_or(10, |gib| gib.parse().expect("GiB"));
    let entry_bytes: usize = arguments.next().map_or(1024, |bytes| bytes.parse().expect("bytes"));
    fill(&dir, gib << 30, entry_bytes);
    for case in ["not closed", "closed"] {
        let data_dir = data_dir(&dir);
        let started = Instant::now();
        let (log, report) = data_dir.open_log(KEY, LogOptions::default()).unwrap();
        let opened = started.elapsed();
        let end = log.state().log_end;
        let started = Instant::now();
        let middle = Offset::new(end.get() / 2).unwrap();
        assert!(!log.read_batches(middle, end, 1).unwrap().batches.is_empty());
        let read = started.elapsed();
        println!(
            "{case}: opened in {opened:?} (scanned {} bytes), a batch in the middle in {read:?}",
            report.scanned_bytes
        );
        log.close().unwrap();
    }
    std::fs::remove_dir_all(&dir).unwrap();
}

fn data_dir(dir: &Path) -> DataDir {
    testing::data_dir(Arc::new(OsDisk::new()), dir, DataDirOptions::default()).unwrap()
}

/// Fills the log and prints the append speed after each tenth.
#[allow(clippy::cast_precision_loss)]
fn fill(dir: &Path, total_bytes: u64, entry_bytes: usize) {
    let data_dir = data_dir(dir);
    let (log, _) = data_dir.open_log(KEY, LogOptions::default()).unwrap();
    let payload = batch([(1, vec![b'x'; entry_bytes - 80])]);
    let count = ((256 << 10) / payload.len()).clamp(1, 256) as u64;
    let (mut index, tenth) = (0, total_bytes / 10);
    for _ in 0..10 {
        let started = Instant::now();
        let mut bytes = 0;
        while bytes < tenth {
            let data = |index| entry(1, index, EntryKind::Data, payload.clone());
            log.append(&(index..index + count).map(data).collect::<Vec<_>>(), NOW, None).unwrap();
            index += count;
            bytes += count * payload.len() as u64;
        }
        data_dir.flusher().run_round();
        println!("{index} entries, {:.0} MB/s", tenth as f64 / 1e6 / started.elapsed().as_secs_f64());
    }
}
