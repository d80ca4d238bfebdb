//! Tests of changing options while the log is in use.

use highwater_types::Timestamp;

use super::damage::{append, open_with, read_all};
use crate::disk::sim::SimDisk;
use crate::log::LogOptions;

#[test]
fn the_size_and_the_age_of_segments_change_while_the_log_is_used() {
    let disk = SimDisk::new(6);
    let large = LogOptions { segment_bytes_max: 1 << 20, allocate_bytes_min: 512, ..LogOptions::default() };
    let running = open_with(&disk, large.clone()).unwrap();
    // Index of the last entry in a sealed segment.
    let sealed = || running.sealed_end().map(|boundary| boundary.id.index.get());
    let add = |range| {
        running.log.reserve(500).unwrap();
        append(&running, range);
    };
    add(0..40);
    assert_eq!(sealed(), None);
    running.log.set_options(LogOptions { segment_bytes_max: 1_024, ..large.clone() });
    (40..80).for_each(|index| add(index..index + 1));
    assert!(sealed().is_some_and(|last| last > 60), "{:?}", sealed());
    running.log.set_options(LogOptions { segment_age_ms_max: 10, ..large });
    add(80..81);
    running.log.maintain(Timestamp::from_ms(1_000_000)).unwrap();
    assert_eq!(sealed(), Some(80), "it is old");
    add(81..200);
    assert_eq!(sealed(), Some(80), "and the next one is large");
    assert_eq!(read_all(&running.log).unwrap().len(), 200);
}
