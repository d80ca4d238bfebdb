//! Tests of which reads may wait for the disk. Each of them costs its reader a turn on a blocking thread.

use std::path::Path;
use std::sync::Arc;

use highwater_types::Offset;

use crate::disk::sim::SimDisk;
use crate::testing::{NOW, batch, data_dir, entry};
use crate::{DataDirOptions, EntryKind, LogKey, LogOptions};

#[test]
fn records_are_warm_if_this_process_has_added_them_to_a_segment_of_an_earlier_one() {
    let disk = SimDisk::new(1);
    for index in 0..2 {
        let options = DataDirOptions { starts_flusher: false, ..DataDirOptions::default() };
        let data = data_dir(Arc::new(disk.clone()), Path::new("/data"), options).unwrap();
        let log = data.open_log(LogKey::new([1; 16], 0), LogOptions::default()).unwrap().0;
        log.append(&[entry(1, index, EntryKind::Data, batch([(0, vec![7])]))], NOW, None).unwrap();
        assert_eq!([0, index].map(|offset| log.is_cold(Offset::ZERO.saturating_add(offset))), [index > 0, false]);
        log.close().unwrap();
    }
}
