//! The ways out after a loss that replicas cannot repair. Both work on the data directory of a stopped node.
//!
//! | files | |
//! |---|---|
//! | `logs` | continues logs without replicas past their damage |
//! | `survey`, `plan`, `cluster` | continues a cluster from the nodes that are left |
//! | `examine`, `scan`, `doubts`, `rebuild`, `metadata` | finds damage, and writes a log anew without it |
//!
//! Invariants:
//! - A dry run takes the same path as the change, without its writes.
//! - A log is only appended to, or replaced as a whole and kept in quarantine. So a run may be killed and repeated.
//! - A record keeps its offset. Where the end of a log is not known, a gap follows it.

mod cluster;
mod doubts;
mod error;
mod examine;
mod logs;
mod metadata;
mod plan;
mod rebuild;
mod scan;
mod survey;
#[cfg(test)]
mod tests;

use std::path::Path;
use std::sync::Arc;

use highwater_bucket::Bucket;
use highwater_metadata::{MetadataImage, Topic};
use highwater_storage::disk::Disk;
use highwater_storage::{DataDir, DataDirOptions, Identity, LogKey, OpenError};
use highwater_tier::{Manifest, Tier};
use highwater_types::{OffsetRange, Term, Timestamp};

pub use self::error::RecoverError;
pub(crate) use self::metadata::skip_producer_ids;
pub use self::plan::Plan;
pub(crate) use self::rebuild::gaps;
pub(crate) use self::scan::may_be_only_voter;
pub use self::survey::Survey;
use crate::controller::METADATA_LOG;
use crate::node::GroupName;
use crate::partition::partition_of;
use crate::raft::offline;

type Result<T> = std::result::Result<T, RecoverError>;

/// Whether a recovery is carried out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// It only reports.
    DryRun,
    /// It changes the data directory.
    Change,
}

#[derive(Debug)]
pub struct RecoverOptions {
    /// The length of the gap after a log whose end is not known.
    pub skip: u64,
    /// The node's bucket.
    pub bucket: Option<Bucket>,
    /// Set to continue tiered partitions without asking the bucket.
    pub ignores_bucket: bool,
    /// The current time.
    pub now: Timestamp,
}

/// What becomes of one log.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// The owner of the log.
    pub name: String,
    /// What is wrong with it.
    pub cause: String,
    /// False if it is left as it is.
    pub is_changed: bool,
    /// The offsets whose records are lost.
    pub lost: Vec<OffsetRange>,
    /// The gap after the last known record. Any records from its start on are lost.
    pub skipped: Option<OffsetRange>,
    /// Further consequences, as sentences.
    pub notes: Vec<String>,
}

/// The data directory of a node. No other process can use it at the same time.
#[derive(Debug)]
pub struct StoppedNode {
    data: DataDir,
    identity: Identity,
    options: RecoverOptions,
    /// The metadata as far as this node has it, whether committed or not.
    image: MetadataImage,
}

impl StoppedNode {
    /// Opens a data directory. Like a start, this completes what a crash has interrupted.
    ///
    /// # Errors
    /// When the directory is in use, has no node's data, or cannot be read.
    pub fn open(disk: Arc<dyn Disk>, path: &Path, options: RecoverOptions) -> Result<Self> {
        let data = DataDir::open(disk, path, DataDirOptions { may_create: false, ..DataDirOptions::default() })?;
        let identity = data.identity().ok_or_else(|| OpenError::NotThere(path.to_owned()))?;
        data.finish_replacements()?;
        let mut node = Self { data, identity, options, image: MetadataImage::default() };
        node.image = node.read_image()?;
        Ok(node)
    }

    /// Returns the newest manifest of a tiered partition.
    fn manifest(&self, group: Group<'_>) -> Result<Option<Manifest>> {
        if self.options.ignores_bucket || group.topic.is_none_or(|topic| topic.settings.tiering().is_none()) {
            return Ok(None);
        }
        let failed = |reason: String| RecoverError::Bucket { of: group.name(), reason };
        let bucket = self.options.bucket.clone().ok_or_else(|| failed("bucket.url is not set".to_owned()))?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let read = async {
            Tier::new(bucket, 0)
                .with_home(group.topic.map(Topic::home))
                .folder(partition_of(group.key))
                .newest_manifest()
                .await
        };
        runtime.map_err(|error| failed(error.to_string()))?.block_on(read).map_err(|error| failed(error.to_string()))
    }

    /// Names the log that a start has set aside, if the present one has not been filled in its place yet.
    fn note_about_quarantine(&self, key: LogKey) -> Result<Option<String>> {
        if !self.data.is_recovering(key) {
            return Ok(None);
        }
        Ok(self.data.last_quarantined(key)?.map(|copy| {
            format!(
                "the earlier log in {} may have more; to continue from that one, replace {} by it, and begin the recovery \
                 again",
                copy.display(),
                self.data.log_path(key).display()
            )
        }))
    }

    /// Returns a term that no replica of a log has seen, not even a lost one: terms count up from one, or from the minute of
    /// an earlier recovery.
    fn new_term(&self, key: LogKey, known: u64) -> Result<Term> {
        let minute = u64::try_from(self.options.now.as_ms() / 60_000).unwrap_or(0);
        Ok(Term::new(minute.max(offline::term(&self.data, key)?.get().max(known) + 1)))
    }
}

/// A Raft group, with its topic if it has one.
#[derive(Clone, Copy, Debug)]
struct Group<'a> {
    key: LogKey,
    topic: Option<&'a Topic>,
}

impl<'a> Group<'a> {
    const METADATA: Self = Self { key: METADATA_LOG, topic: None };

    fn of(key: LogKey, image: &'a MetadataImage) -> Self {
        Self { key, topic: image.topic_by_id(partition_of(key).topic).map(Arc::as_ref) }
    }

    fn has_records(self) -> bool {
        self.topic.is_some_and(|topic| !topic.is_internal())
    }

    fn name(self) -> String {
        match self.topic {
            Some(topic) => GroupName::Partition { topic: topic.name.clone(), id: partition_of(self.key) }.to_string(),
            None if self.key == METADATA_LOG => GroupName::Metadata.to_string(),
            None => format!("log {}", self.key),
        }
    }

    /// Says what it means that changes of its state are lost.
    fn state_loss(self) -> &'static str {
        match self.topic {
            None => "changes of topics, settings, users and rules may be undone; check them before clients connect",
            Some(_) if self.has_records() => "queue groups may get messages again, or have to be created again",
            Some(_) => "consumer groups may return to earlier offsets or lose them, and transactions may be aborted",
        }
    }
}
