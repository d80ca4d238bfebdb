//! Tells whether a log is damaged.

use std::fmt::Display;

use highwater_storage::{Log, LogKey, LogOptions, REPAIR_THE_LOG, REPLACE_THE_NODE};
use highwater_types::{EntryId, LogIndex};

use super::{Result, StoppedNode};
use crate::raft::{CheckpointError, offline};

/// The size of each read of a log.
const READ_BYTES: usize = 4 << 20;

/// How much of a log is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Depth {
    /// What a start checks.
    Start,
    AllEntries,
}

pub(super) enum Condition {
    /// The log, which is closed again.
    Intact(Log),
    /// The first damage.
    Damaged(String),
}

impl StoppedNode {
    pub(super) fn examine(&self, key: LogKey, depth: Depth) -> Result<Condition> {
        if !self.data.has_log(key)? {
            return Ok(damaged(&format_args!("{} is missing", self.data.log_path(key).display())));
        }
        let log = match self.data.open_log(key, LogOptions::default()) {
            Err(error) if error.is_damage() => return Ok(damaged(&error)),
            opened => opened?.0,
        };
        let checked = offline::check_checkpoint(&log);
        // A log that was put back from quarantine has this mark, and its damage may be anywhere.
        let is_trusted = depth == Depth::Start && !self.data.is_recovering(key);
        let is_covered = checked.and_then(|seen| Ok(is_trusted || read_all(&log, seen)?));
        log.close()?;
        Ok(match is_covered {
            Err(CheckpointError::Read(highwater_storage::ReadError::Corrupt(damage))) => damaged(&damage),
            Err(error) if error.is_damage() => damaged(&error),
            Err(error) => return Err(error.into()),
            Ok(false) => damaged(&format_args!("{} is missing or too old", log.checkpoint_path().display())),
            Ok(true) if self.data.is_marked_damaged(key) => damaged(&"the node has found damage in its log"),
            Ok(true) if log.state().last.is_none() => damaged(&"its log is empty"),
            Ok(true) => Condition::Intact(log),
        })
    }
}

/// Verifies each entry. Returns whether a state up to `seen` includes all that compaction has joined.
fn read_all(log: &Log, seen: Option<EntryId>) -> std::result::Result<bool, CheckpointError> {
    let after = |id: Option<EntryId>| id.map_or(LogIndex::new(0), |id| id.index.next());
    let (mut next, end) = (after(log.state().purged), after(log.state().last));
    while next < end {
        let entries = log.read_entries(next, end, READ_BYTES)?;
        if entries.iter().any(|entry| entry.joined().is_some_and(|run| run.last >= after(seen))) {
            return Ok(false);
        }
        next = entries.last().map_or(end, highwater_storage::Entry::next_index);
    }
    Ok(true)
}

/// Describes damage without the advice that has led the operator here.
fn damaged(damage: &dyn Display) -> Condition {
    let text = damage.to_string();
    let without_advice = text.trim_end_matches(REPLACE_THE_NODE).trim_end_matches(REPAIR_THE_LOG);
    Condition::Damaged(without_advice.trim_end_matches("; ").to_owned())
}
