//! A panic while the writer of a log is locked.

use std::panic::{AssertUnwindSafe, catch_unwind};

use super::damage::{append, open, read_all};
use crate::disk::sim::{CrashMode, SimDisk};
use crate::locks::lock;

#[test]
fn a_writer_that_is_half_changed_does_not_record_the_end_of_its_log() {
    let disk = SimDisk::new(1);
    let running = open(&disk).unwrap();
    append(&running, 0..45);
    let entries = read_all(&running.log).unwrap();
    let interrupted = catch_unwind(AssertUnwindSafe(|| {
        let mut writer = lock(&running.log.inner.writer);
        writer.active = None;
        panic!("as planned");
    }));
    assert!(interrupted.is_err());
    running.log.close().unwrap();
    assert!(running.log.poisoned().is_none(), "the other logs go on");
    disk.crash(CrashMode::LosePending);
    let reopened = open(&disk.reboot()).unwrap();
    assert!(!reopened.report.was_clean);
    assert_eq!(read_all(&reopened.log).unwrap(), entries);
}
