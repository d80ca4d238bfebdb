//! Counts the unfinished messages that compaction takes from queue groups.
//!
//! Invariant: a record supersedes an unfinished message on no replica before a leader has committed the count. So a change of
//! leader neither misses a message nor counts it twice.

use highwater_groups::deletion::Cause;
use highwater_groups::queue::{Change, QueueRecord, record};
use highwater_storage::{EntryKind, LogError, Rewritable};
use highwater_types::{FeatureLevel, Offset, Term};

use super::pass::Pass;
use crate::partition::PartitionHandle;
use crate::planted::{Bug, is_planted};
use crate::runtime::blocking;

/// How far the queue groups let a pass go.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reach {
    /// Records from here on supersede nothing yet.
    pub(super) end: Offset,
    /// Set if this replica has to count first, as the leader of this term.
    pub(super) counts_in: Option<Term>,
}

impl PartitionHandle {
    pub(super) fn reach_of_pass(&self, segments: &[Rewritable], compacted_below: Offset) -> Reach {
        let queues = self.queues.image();
        let unfinished_from = queues.held_from(Cause::Freeing);
        let ends = segments.iter().map(|segment| segment.sealed.next_offset);
        let whole = Reach { end: queues.held_from(Cause::Superseded), counts_in: None };
        // The source of a standby counts for its queues.
        let can_count = self.replica().feature_level() >= FeatureLevel::DELETION_RULE && queues.source_end().is_none();
        if !can_count || ends.clone().all(|end| end <= unfinished_from) || is_planted(Bug::CompactionNotCounted) {
            return whole;
        }
        let counted_below = queues.compaction_counted_below();
        if ends.clone().all(|end| end <= counted_below) {
            return whole;
        }
        let leadership = self.leadership();
        // A leader first removes what is counted already, or it would count that again.
        if leadership.serves_writes && compacted_below >= counted_below {
            return Reach { counts_in: Some(leadership.term), ..whole };
        }
        let finished_end = ends.filter(|end| *end <= unfinished_from).max().unwrap_or_default();
        Reach { end: whole.end.min(counted_below.max(finished_end)), counts_in: None }
    }

    /// Commits the numbers of unfinished messages that a pass is about to remove. Returns the pass if it may go on.
    pub(super) async fn count_superseded(&self, mut pass: Pass, term: Term) -> Result<Option<Pass>, LogError> {
        let queues = self.queues.image();
        let counting = blocking(move || (pass.count_superseded(&queues), pass));
        let (counts, pass) = counting.await.map_err(|_| LogError::Closed)?;
        let below = pass.compacted_below;
        let record = |(group, messages)| QueueRecord { group, change: Change::Compacted { below, messages } };
        let records: Vec<_> = counts?.into_iter().map(record).collect();
        // They concern no lease, so they need not pass through the task of the queues.
        let stored = self.own_entries.commit(&self.reader, term, EntryKind::GroupDelta, record::encode(&records));
        if let Err(error) = stored.await {
            tracing::debug!(partition = self.replica().group(), %error, "compaction waits until its counts are stored");
            return Ok(None);
        }
        Ok(Some(pass))
    }
}
