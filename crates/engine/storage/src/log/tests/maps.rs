//! Test of a log with more segments than the limit of memory maps.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use highwater_types::Offset;
use highwater_types::batch::BatchHeader;

use crate::disk::os::OsDisk;
use crate::log::map_cache::MAPS_MAX;
use crate::testing::{NOW, batch, data_dir, entry};
use crate::{DataDirOptions, EntryKind, LogKey, LogOptions};

const SEGMENTS: usize = 3 * MAPS_MAX;

#[test]
fn a_log_of_many_segments_is_read_with_few_maps() {
    let dir = tempfile::tempdir().unwrap();
    let data = data_dir(Arc::new(OsDisk::new()), dir.path(), DataDirOptions::default()).unwrap();
    let options = LogOptions { segment_bytes_max: 4096, allocate_bytes_min: 4096, ..LogOptions::default() };
    let (log, _) = data.open_log(LogKey::new([1; 16], 1), options).unwrap();
    for index in 0..SEGMENTS as u64 {
        log.append(&[entry(1, index, EntryKind::Data, batch([(1, vec![b'v'; 3000])]))], NOW, None).unwrap();
    }
    let end = log.state().log_end;
    for _ in 0..2 {
        let mut from = Offset::ZERO;
        while from < end {
            let read = log.read_batches(from, end, 1).unwrap();
            assert_eq!(BatchHeader::read(&read.batches[0]).unwrap().base_offset, from);
            from = read.next_offset;
        }
        // The cache belongs to the whole process: the thread of another test may still be releasing maps of this log.
        let is_released = (0..100_000).any(|_| {
            std::thread::yield_now();
            maps_in(dir.path()) <= MAPS_MAX
        });
        assert!(is_released, "{} maps of {SEGMENTS} segments", maps_in(dir.path()));
    }
}

/// Counts by name, because a line may come twice while other tests map files.
fn maps_in(folder: &Path) -> usize {
    let (maps, folder) = (std::fs::read_to_string("/proc/self/maps").unwrap(), folder.to_str().unwrap());
    maps.lines().filter_map(|line| Some(&line[line.find(folder)?..])).collect::<BTreeSet<_>>().len()
}
