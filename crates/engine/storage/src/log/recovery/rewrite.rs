//! Makes durable what recovery has read, by writing it again (`docs/adr/011`). If the last process stopped because a
//! sync failed, the contents may exist only in the page cache, and another sync alone would not report that.
//!
//! ```text
//!   write entries, copy manifest and checkpoint ─► sync ─► rename the copies ─► sync the folders
//! ```
//!
//! Both syncs are shared with other logs that are being opened.

use std::path::PathBuf;

use super::Place;
use crate::error::{FileError, FileStep};
use crate::files;
use crate::flush::DirtyFile;
use crate::log::error::OpenLogError;
use crate::log::file_name::{CHECKPOINT, MANIFEST};
use crate::log::manifest::Manifest;
use crate::sealed_file::{self, FileKind};

/// The names of a log that has had fewer segments than this fit into the smallest block of a folder.
const SMALL_FOLDER_SEGMENTS: u64 = 8;

/// Syncs the `segment` whose entries were written again, and replaces the manifest and, if necessary, the checkpoint by
/// copies.
pub(super) fn make_durable(
    place: &Place<'_>,
    segment: Option<DirtyFile>,
    manifest: &Manifest,
    has_checkpoint: bool,
) -> Result<(), OpenLogError> {
    let disk = &**place.disk;
    let mut copies: Vec<(DirtyFile, PathBuf)> = Vec::new();
    let path = place.dir.join(MANIFEST);
    copies.extend(unless_full(place, || manifest.stage(disk, &path))?.map(|copy| (copy, path)));
    let path = place.dir.join(CHECKPOINT);
    // A checkpoint gets its name only after its contents are durable, so only the name is in doubt. In a small folder, the
    // replacement of the manifest writes all names again.
    let is_in_doubt = has_checkpoint && manifest.next_segment.get() > SMALL_FOLDER_SEGMENTS;
    // A damaged checkpoint is left unchanged; reading it reports the damage.
    if is_in_doubt && let Ok(Some(checkpoint)) = sealed_file::read(disk, &path, FileKind::Checkpoint) {
        let stage = || sealed_file::stage(disk, &path, FileKind::Checkpoint, checkpoint.version, &checkpoint.payload);
        copies.extend(unless_full(place, stage)?.map(|copy| (copy, path)));
    }
    let written: Vec<DirtyFile> = segment.into_iter().chain(copies.iter().map(|(copy, _)| copy.clone())).collect();
    place.flusher.sync_shared(&written, &[])?;
    for (copy, path) in &copies {
        unless_full(place, || disk.rename(&copy.path, path).map_err(FileError::io(FileStep::Rename, path)))?;
    }
    // A process may have created the log's folder and been killed before it synced the name.
    Ok(place.flusher.sync_shared(&[], &[place.dir, files::parent(place.dir)])?)
}

/// Runs a step, and skips it on a full disk: that must not prevent a log from opening, because space is freed by purging
/// logs. With the old manifest the next start finds a torn tail again, because no append continues in that segment.
fn unless_full<T>(place: &Place<'_>, step: impl Fn() -> Result<T, FileError>) -> Result<Option<T>, FileError> {
    match place.flusher.reserve.retry_when_full(step) {
        Err(error) if error.is_disk_full() => {
            tracing::debug!(%error, "the disk is full: a log file could not be rewritten");
            Ok(None)
        }
        done => done.map(Some),
    }
}
