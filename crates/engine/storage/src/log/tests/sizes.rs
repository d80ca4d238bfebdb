//! Tests of the estimates of how many bytes a part of a log takes.

use std::path::Path;
use std::sync::Arc;

use highwater_types::LogIndex;

use crate::disk::sim::SimDisk;
use crate::testing::{NOW, batch, data_dir, entry};
use crate::{DataDirOptions, EntryKind, LogKey, LogOptions};

const VALUE_BYTES: u64 = 10_000;

#[test]
fn the_bytes_of_entries_are_counted_across_segments() {
    let options = DataDirOptions { starts_flusher: false, ..DataDirOptions::default() };
    let data = data_dir(Arc::new(SimDisk::new(1)), Path::new("/data"), options).unwrap();
    let options = LogOptions { segment_bytes_max: 64 << 10, index_interval_bytes: 4096, ..LogOptions::default() };
    let log = data.open_log(LogKey::new([1; 16], 0), options).unwrap().0;
    for index in 0..20 {
        let value = vec![7; usize::try_from(VALUE_BYTES).unwrap()];
        log.append(&[entry(1, index, EntryKind::Data, batch([(0, value)]))], NOW, None).unwrap();
    }
    for from in 0..=20 {
        for below in from..=20 {
            let bytes = log.bytes_of_entries(LogIndex::new(from), LogIndex::new(below));
            assert_eq!(bytes / VALUE_BYTES, below - from, "{from}..{below}: {bytes} bytes");
        }
    }
}
