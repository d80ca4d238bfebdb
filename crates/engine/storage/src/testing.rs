//! Set-up that tests, benchmarks and fuzz targets share: open logs, entries, batches, and changed files.
//!
//! Never: used by the product.
#![allow(clippy::expect_used, clippy::missing_panics_doc)] // a failed test panics

use std::error::Error;
use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use highwater_types::batch::{BatchBuilder, Compression, NO_HEADERS};
use highwater_types::{ClusterId, EntryId, NodeId, NodeUuid, Offset, Timestamp};

use crate::disk::Disk;
use crate::disk::sim::CrashMode;
use crate::{
    AppendError, Appended, Background, Boundary, DataDir, DataDirOptions, EntryKind, Flusher, Identity, Log, LogKey,
    LogOptions, NewEntry, OpenLogError, RecoveryReport, RetentionPolicy, SyncFilesystem,
};

pub use crate::codec::{checksum, put_checksum};

/// Time of appends for which the time does not matter.
pub const NOW: Timestamp = Timestamp::from_ms(0);

/// An open log without a data directory. Flush rounds and background work run only when the test starts them.
pub struct TestLog {
    pub log: Log,
    pub flusher: Arc<Flusher>,
    /// Its background work.
    pub background: Arc<Background>,
    /// Findings from opening the log.
    pub report: RecoveryReport,
}

impl TestLog {
    /// Opens the log in `dir`, and creates an empty one if there is none.
    ///
    /// # Errors
    /// See [`Log::open`].
    pub fn open(disk: Arc<dyn Disk>, dir: &Path, key: LogKey, options: LogOptions) -> Result<Self, OpenLogError> {
        let flusher = Arc::new(Flusher::new(Arc::clone(&disk), dir, SyncFilesystem::Never, Arc::default()));
        let background = Arc::default();
        let (log, report) = Log::open(&disk, dir, key, options, &flusher, &background)?;
        Ok(Self { log, flusher, background, report })
    }

    /// Appends entries at [`NOW`].
    ///
    /// # Errors
    /// See [`Log::append`].
    pub fn append(&self, entries: &[NewEntry]) -> Result<Appended, AppendError> {
        self.log.append(entries, NOW, None)
    }

    /// Returns the end of the sealed segments; `None` if there are none.
    pub fn sealed_end(&self) -> Option<Boundary> {
        let nothing_stays = RetentionPolicy { age_ms_max: None, bytes_max: Some(0) };
        self.log.retention_boundary(&nothing_stays, NOW, Offset::MAX)
    }
}

/// Runs a test with a power cut at each call that can change the disk, in every mode and with `seeds` seeds. `run` gets
/// the mode, the seed and the number of the call. It returns whether the power was cut: a run that ends earlier is the
/// last one.
pub fn with_every_crash(seeds: u64, mut run: impl FnMut(CrashMode, u64, u64) -> bool) {
    for mode in CrashMode::ALL {
        for seed in 0..seeds {
            let mut nth = 1;
            while run(mode, seed, nth) {
                nth += 1;
            }
        }
    }
}

/// Opens a data directory that belongs to node 1.
///
/// # Errors
/// When the directory cannot be opened, or its identity cannot be written.
pub fn data_dir(disk: Arc<dyn Disk>, path: &Path, options: DataDirOptions) -> Result<DataDir, Box<dyn Error>> {
    let data_dir = DataDir::open(disk, path, options)?;
    data_dir.set_identity(identity(1))?;
    Ok(data_dir)
}

pub fn identity(node: u64) -> Identity {
    Identity { cluster: ClusterId::from_bytes([1; 16]), node: NodeId::new(node), uuid: NodeUuid::from_bytes([2; 16]) }
}

/// Returns an entry to append.
pub fn entry(term: u64, index: u64, kind: EntryKind, payload: impl Into<Bytes>) -> NewEntry {
    NewEntry { id: EntryId::new(term, index), kind, payload: payload.into(), expected_base_offset: None }
}

/// Builds a batch of records without keys. Each is given by its timestamp in milliseconds and its value.
pub fn batch(records: impl IntoIterator<Item = (i64, Vec<u8>)>) -> Bytes {
    let mut builder = BatchBuilder::new(Compression::None);
    for (ms, value) in records {
        builder.append(Timestamp::from_ms(ms), None, Some(&value), NO_HEADERS).expect("a record");
    }
    builder.finish().expect("a batch")
}

/// Makes a file or a header claim another format version. Its checksum is at `checksum_at` and covers all other bytes.
pub fn claim_version(bytes: &mut [u8], version: u8, checksum_at: usize) {
    bytes.get_mut(8).into_iter().for_each(|place| *place = version);
    put_checksum(bytes, checksum_at).expect("a checksum");
}

/// Reads a whole file.
pub fn read_file(disk: &dyn Disk, path: &Path) -> Vec<u8> {
    let file = disk.open_read_only(path).expect("open");
    let mut bytes = vec![0; usize::try_from(file.size().expect("size")).expect("small")];
    assert_eq!(file.read_at(0, &mut bytes).expect("read"), bytes.len());
    bytes
}

/// Creates a file with these contents, which are not durable yet.
pub fn write_file(disk: &dyn Disk, path: &Path, bytes: &[u8]) {
    let file = disk.create(path).expect("create");
    file.write_at(0, &mut [IoSlice::new(bytes)]).expect("write");
}

/// Replaces a file by a changed copy.
pub fn edit_file(disk: &dyn Disk, path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = read_file(disk, path);
    change(&mut bytes);
    disk.remove(path).expect("remove");
    write_file(disk, path, &bytes);
}
