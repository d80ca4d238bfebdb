//! One partition of a copier: its state, and how its copy begins, grows and ends.

use std::sync::Arc;

use highwater_api_core::{ApiError, Budget};
use highwater_broker::partition::{Acks, Conditions, PartitionHandle, Position};
use highwater_groups::queue::QueuesImage;
use highwater_metadata::Topic;
use highwater_metadata::mirror::{CopyEnd, Stage};
use highwater_types::batch::ValidBatch;
use highwater_types::{Offset, OffsetRange, Term, TopicPartition};
use tokio::time::Instant;

use super::Copier;
use super::absent::erase_at_end;
use super::identity::Identity;
use super::queues::Held;
use crate::translate::{Cursor, Rules};
use crate::uptime::Uptime;
use crate::{MirrorService, Place, SourceResult, Trouble};

pub(super) struct Part {
    pub(super) handle: PartitionHandle,
    pub(super) term: Term,
    pub(super) topic: Arc<Topic>,
    pub(super) stage: Stage,
    pub(super) terms: Terms,
    /// See [`Key`](super::Key).
    pub(super) number: u64,
    pub(super) step: Step,
    pub(super) retry_at: Instant,
    /// The address of its leader at the source.
    pub(super) route: Option<(String, Place)>,
    /// When it last had its turn. Those that have waited longest are fetched first.
    pub(super) served: u64,
    pub(super) identity: Identity,
    /// On a standby: true while the queues are being changed, the revision that they have, and when to ask again.
    pub(super) is_adopting: bool,
    pub(super) revision: Option<u64>,
    pub(super) queues_due: Instant,
    /// When they last changed at the source, or had a lease there.
    pub(super) queues_changed_at: Instant,
    pub(super) held: Option<Held>,
}

pub(super) enum Step {
    New,
    /// It waits for the newest metadata.
    Confirming,
    /// The end of its log has to be read.
    Unprepared,
    Idle(Box<Cursor>),
    Fetching,
    /// An operation may write to it.
    Busy,
    Closed,
}

/// What follows from the settings of a topic.
#[derive(Clone, Copy, Default)]
pub(super) struct Terms {
    pub(super) rules: Rules,
    /// True if the source deletes only records that its clients have finished, so that a copy need not have them.
    pub(super) may_skip: bool,
    /// True if a record that the source has removed may have caused others, which a standby needs in its place.
    pub(super) is_removed_after_use: bool,
    /// True if the source frees the records of messages that have left its queues, and saves the unfinished ones among them.
    pub(super) is_freed_by_queues: bool,
    /// False if the copy has a retention of its own.
    pub(super) follows_start: bool,
    /// For how long the source keeps tombstones, if it compacts.
    pub(super) tombstone_ms: Option<u64>,
}

impl Part {
    pub(super) fn new(handle: PartitionHandle, term: Term, topic: &Arc<Topic>, number: u64, now: Instant) -> Self {
        Self {
            handle,
            term,
            topic: Arc::clone(topic),
            stage: Stage::Paused,
            terms: Terms::of(topic),
            number,
            step: Step::New,
            retry_at: now,
            route: None,
            served: 0,
            identity: Identity::default(),
            is_adopting: false,
            revision: None,
            queues_due: now,
            queues_changed_at: now,
            held: None,
        }
    }

    pub(super) fn update(&mut self, topic: &Arc<Topic>) {
        if !Arc::ptr_eq(&self.topic, topic) {
            self.topic = Arc::clone(topic);
            self.terms = Terms::of(topic);
        }
        let stage = topic.mirrored.as_ref().map_or(Stage::Open, |copy| copy.stage);
        // The source may have lost records during a pause.
        if stage.copies() && !self.stage.copies() && matches!(self.step, Step::Idle(_)) {
            (self.step, self.route) = (Step::Unprepared, None);
        }
        if !stage.copies() {
            self.held = None;
        }
        self.stage = stage;
    }
}

impl Terms {
    fn of(topic: &Topic) -> Self {
        let source = topic.mirrored.as_ref().map(|copy| copy.source_settings()).unwrap_or_default();
        let retention =
            |settings: &highwater_metadata::TopicSettings| (settings.retention_ms(), settings.retention_bytes());
        // Stream processors delete what they have read from the topics through which they regroup records.
        let is_purged = topic.name.as_str().ends_with("-repartition");
        let policy = topic.mirrored.as_ref().and_then(|copy| copy.settings.get("cleanup.policy"));
        let is_only_compacted = policy.is_some_and(|policy| !policy.contains("delete"));
        let is_unlimited = retention(&source) == (None, None);
        let is_removed_after_use = source.frees_records() || (is_unlimited && is_purged);
        Self {
            rules: Rules {
                source_removes: source.is_compacted() || source.frees_records(),
                copy_removes: topic.settings.frees_records(),
                is_stream: source.stream_name().is_some(),
                skips_unusable: false,
            },
            may_skip: is_removed_after_use || (is_unlimited && is_only_compacted),
            is_removed_after_use,
            is_freed_by_queues: source.is_freed_by_queues(),
            follows_start: retention(&source) == retention(&topic.settings),
            tombstone_ms: source.compaction().map(|policy| policy.tombstone_ms),
        }
    }
}

impl Copier {
    /// Reads the end of a partition's log, where its copy continues.
    pub(super) fn prepare(&mut self, id: TopicPartition) {
        let Some(part) = self.parts.get_mut(&id) else { return };
        let key = (id, part.number);
        let handle = part.handle.clone();
        let term = part.term;
        let created_at = part.topic.created_at;
        if let Some(gap) = last_gap(&handle, handle.watermarks().committed) {
            let copies = part.stage.copies();
            self.note(id, |progress| progress.copied = Some(gap.start));
            if copies {
                let cause = "a restore or a recovery of this cluster has skipped the offsets of the copy";
                self.stop(key, format!("{cause} from {} on", gap.start).into());
            }
            return;
        }
        part.step = Step::Busy;
        let is_standby = self.mirror.is_standby;
        let is_compacted = part.topic.settings.is_compacted();
        let is_stream = part.terms.rules.is_stream;
        let prepared = async move {
            if is_standby && handle.source_end().is_none() {
                handle.follow_queues(term, QueuesImage::default(), Offset::ZERO).await.map_err(ApiError::from)?;
            }
            if is_stream {
                settled_end(&handle)?;
                erase_at_end(&handle, term).await?;
            }
            cursor_at_end(&handle, is_compacted).await
        };
        self.start_on(key, prepared, move |copier, cursor: SourceResult<Cursor>| match cursor {
            Ok(cursor) if copier.part(key).is_some() => {
                // Until the source answers, the last record is all that tells how current the copy is.
                let past = |date| Uptime::of_past(date, &copier.service.clock);
                let records_at = cursor.check.as_ref().and_then(|last| past(last.timestamp)).or(past(created_at));
                copier.note(id, |progress| progress.begin(cursor.next, records_at));
                copier.part(key).into_iter().for_each(|part| part.step = Step::Idle(Box::new(cursor.clone())));
            }
            Ok(_) => {}
            Err(error) => copier.set_back(key, error),
        });
    }

    /// Ends the copy of a partition. A fetch that is under way is not waited for, because the source may be down.
    pub(super) fn close(&mut self, id: TopicPartition) {
        let Some(part) = self.parts.get_mut(&id) else { return };
        self.counter += 1;
        (part.step, part.number) = (Step::Busy, self.counter);
        let key = (id, part.number);
        let is_failover = part.topic.mirrored.as_ref().is_some_and(|copy| copy.is_failed_over);
        // The records of a sorted set are only its last additions, which mean nothing without the notes that a standby has.
        let keeps_records = self.mirror.is_standby || !part.topic.settings.stores_values();
        let closing = Closing { is_stream: part.terms.rules.is_stream, is_failover, keeps_records };
        let closed = close(self.service.clone(), part.handle.clone(), part.term, closing);
        self.start_on(key, closed, move |copier, end| match (end, copier.part(key)) {
            (Ok(end), Some(part)) => {
                part.step = Step::Closed;
                copier.note(id, |progress| {
                    (progress.copied, progress.end, progress.trouble) = (Some(end.copied), Some(end), None)
                });
            }
            (Ok(_), None) => {}
            (Err(error), _) => copier.set_back(key, error),
        });
    }
}

/// Returns the cursor that compares the last record of a copy with the source, and then continues it.
pub(super) async fn cursor_at_end(handle: &PartitionHandle, is_compacted: bool) -> SourceResult<Cursor> {
    let end = settled_end(handle)?;
    let last = handle.shift(end, -1, is_compacted).await.map_err(ApiError::from)?;
    let record = if last < end { handle.committed_record(last).await.map_err(ApiError::from)? } else { None };
    Ok(Cursor::at(end, record))
}

/// Returns the gap with which a log ends, if it does. A mirror itself writes one only when it opens the topic.
fn last_gap(handle: &PartitionHandle, end: Offset) -> Option<OffsetRange> {
    handle.gaps().last().copied().filter(|gap| gap.end == end)
}

/// Returns the end of the log, unless an earlier append is still undecided.
fn settled_end(handle: &PartitionHandle) -> SourceResult<Offset> {
    let marks = handle.watermarks();
    let waiting = || Trouble::Moved.with("the last batches have not reached a majority of the replicas here");
    (marks.committed == marks.log_end).then_some(marks.committed).ok_or_else(waiting)
}

/// How the copy of a partition ends.
struct Closing {
    is_stream: bool,
    is_failover: bool,
    keeps_records: bool,
}

/// Can be repeated by the next leader, with the same result.
async fn close(service: MirrorService, handle: PartitionHandle, term: Term, closing: Closing) -> SourceResult<CopyEnd> {
    let Closing { is_stream, is_failover, keeps_records } = closing;
    // A deposed leader would tell an old end.
    handle.resolve(Position::End).await.map_err(ApiError::from)?;
    let mut next = settled_end(&handle)?;
    if is_stream {
        erase_at_end(&handle, term).await?;
    }
    if !keeps_records {
        handle.delete_below(next).await.map_err(ApiError::from)?;
    }
    let source_end = handle.source_end();
    // The queues know messages up to the end of the source. Their offsets must not be given to other messages.
    while let Some(gap) = source_end
        .filter(|end| next < *end)
        .and_then(|end| ValidBatch::gap(OffsetRange::new(next, end), service.clock.now()))
    {
        next = store(&service, &handle, term, next, vec![gap]).await?;
    }
    let copied = last_gap(&handle, next).map_or(next, |gap| gap.start);
    if source_end.is_some() || is_failover {
        // The source may have delivered any of the messages. Even a quiet one has not stored which were given back.
        handle.release_queues(term, OffsetRange::new(copied, next), next).await.map_err(ApiError::from)?;
    }
    Ok(CopyEnd { copied, next })
}

/// Appends batches from an offset on, and returns the offset behind them. Each is decided or given up when this returns.
pub(super) async fn store(
    service: &MirrorService,
    handle: &PartitionHandle,
    term: Term,
    mut at: Offset,
    batches: Vec<ValidBatch>,
) -> SourceResult<Offset> {
    let budget = service.budget(Budget::ProduceRequests);
    let mut tickets = Vec::with_capacity(batches.len());
    let mut result = async {
        for batch in batches {
            let permit = budget.acquire(batch.bytes().len().min(budget.total())).await?;
            let conditions = Conditions { term: Some(term), at: Some(at), ..Conditions::default() };
            at = at.saturating_add(u64::from(batch.header().last_offset_delta) + 1);
            tickets.push(handle.append_from(conditions, batch, Acks::Quorum, Some(permit)).await?);
        }
        Ok::<_, ApiError>(at)
    }
    .await;
    for ticket in tickets {
        let outcome = ticket.await;
        result = result.and_then(|end| Ok(outcome.map(|_| end)?));
    }
    Ok(result?)
}
