//! Recognises the one kind of damage that no replica can notice (`docs/adr/052`): the newest entries of a log vanish without a
//! trace, as on a disk that confirms a sync and does not do it.

use std::path::Path;
use std::sync::Arc;

use highwater_broker::raft::open_log;
use highwater_storage::disk::sim::SimDisk;
use highwater_storage::{DataDir, DataDirOptions, LogKey, LogOptions};
use highwater_types::EntryId;

use crate::host::{self, DATA, Files};

/// Returns whether damage to this file has taken entries from a log, and leaves no sign of it for the next start.
pub fn leaves_no_trace(path: &Path, before: &Files, after: &Files) -> bool {
    let key = path.parent().and_then(Path::file_name).and_then(|name| name.to_str()?.parse().ok());
    let Some(key) = key else { return false };
    let Some((left, false)) = end_after_a_start(after, key) else { return false };
    end_after_a_start(before, key).is_some_and(|(had, _)| left < had)
}

/// Opens a copy of a log as its replica would. Returns its last entry, and whether the start has a reason to doubt it.
fn end_after_a_start(files: &Files, key: LogKey) -> Option<(Option<EntryId>, bool)> {
    let disk = SimDisk::new(0);
    host::write_files(&disk, files);
    let options = DataDirOptions { starts_flusher: false, ..DataDirOptions::default() };
    let data = DataDir::open(Arc::new(disk), Path::new(DATA), options).ok()?;
    let (log, report) = open_log(&data, key, &LogOptions::default(), "copy", true, &|| false).ok()?;
    Some((log.state().last, log.is_recovering() || report.torn_tail.is_some()))
}
