//! Stores the due occurrences of a partition that this node leads, in batches with the progress of their schedules.

use std::collections::BTreeMap;
use std::sync::Arc;

use highwater_api_core::{ApiError, Budget, Result, locked};
use highwater_api_log::local_replica::LocalReplica;
use highwater_api_log::produce::plain::batch_of;
use highwater_broker::partition::{Acks, Conditions, Receipts};
use highwater_groups::queue::notes::Notes;
use highwater_metadata::MetadataImage;
use highwater_metadata::schedule::Schedule;
use highwater_proto::v1;
use highwater_runtime::blocking;
use highwater_types::batch::HEADER_BYTES;
use highwater_types::{Term, Timestamp, TopicPartition};

use crate::agenda::Agenda;
use crate::progress::{self, Outcome, Progress};
use crate::{ScheduleService, message};

/// The most schedules and bytes of one batch.
const SCHEDULES_MAX: usize = 1_000;
const BYTES_MAX: usize = 1 << 20;

/// What a leader has read of its partition, in this order: the term in which it leads, the notes, and the metadata.
#[derive(Clone)]
pub(crate) struct Basis {
    pub(crate) replica: LocalReplica,
    pub(crate) term: Term,
    pub(crate) notes: Notes,
    image: Arc<MetadataImage>,
}

/// The messages of one batch, and the progress that they make.
#[derive(Default)]
struct Draft {
    records: Vec<v1::Record>,
    bytes: usize,
    receipts: Receipts,
    occurrences: BTreeMap<Outcome, u64>,
}

impl ScheduleService {
    /// Stores everything that is due, and returns the agenda for the next round.
    pub(crate) async fn run_round(&self, id: TopicPartition, mut known: Option<Agenda>) -> Result<Agenda> {
        self.router.wake(id).await;
        loop {
            let basis = self.read_basis(id)?;
            let source = basis.image.schedules().of_topic(&basis.replica.topic.name);
            let mut agenda = match known.filter(|agenda| agenda.is_current(source, self.clock.now())) {
                Some(agenda) => agenda,
                None => self.make_agenda(basis).await?,
            };
            let now = self.clock.now();
            if !agenda.has_due(now) {
                return Ok(agenda);
            }
            let basis = self.read_basis(id)?;
            let read = basis.clone();
            let drafted = blocking(move || Draft::of_due(&mut agenda, &read, now).map(|draft| (agenda, draft)));
            let (agenda, mut draft) = drafted.await.map_err(|_| ApiError::shutting_down())??;
            let occurrences = std::mem::take(&mut draft.occurrences);
            self.store(&basis, draft, now).await?;
            for (outcome, count) in occurrences {
                *locked(&self.state().occurrences).entry(outcome).or_default() += count;
            }
            known = Some(agenda);
        }
    }

    fn read_basis(&self, id: TopicPartition) -> Result<Basis> {
        let gone = || ApiError::invalid("the topic is deleted");
        let name = self.router.image().topic_by_id(id.topic).ok_or_else(gone)?.name.clone();
        let replica = LocalReplica::find(self, &name, id.partition)?;
        if replica.id() != id {
            return Err(gone());
        }
        let term = replica.handle.leadership().term;
        replica.check_leader()?;
        replica.check_writable()?;
        let notes = replica.handle.notes();
        Ok(Basis { replica, term, notes, image: self.router.image() })
    }

    async fn make_agenda(&self, basis: Basis) -> Result<Agenda> {
        // Old metadata would run a deleted schedule, or take the note of a new one for a leftover.
        self.as_node().confirm_topics().await?;
        let source = self.router.image().schedules().of_topic(&basis.replica.topic.name).cloned();
        let partition = basis.replica.partition;
        let notes = basis.notes.clone();
        let now = self.clock.now();
        let made = blocking(move || {
            Agenda::new(source, partition, &notes, now).map(|agenda| (agenda.leftovers(partition, &notes), agenda))
        });
        let (mut changes, agenda) = made.await.map_err(|_| ApiError::shutting_down())??;
        changes.extend(crate::copied::progress_in_log(&basis, &agenda).await?);
        for some in changes.chunks(SCHEDULES_MAX) {
            basis.replica.handle.write_notes_in(basis.term, some.to_vec()).await?;
        }
        Ok(agenda)
    }

    async fn store(&self, basis: &Basis, draft: Draft, now: Timestamp) -> Result<()> {
        let Basis { replica, term, .. } = basis;
        if draft.records.is_empty() {
            let notes = draft.receipts.notes.into_iter().map(|(key, value)| (key, Some(value))).collect();
            return Ok(replica.handle.write_notes_in(*term, notes).await?);
        }
        let permit = self.budget(Budget::ProduceRequests).acquire(draft.bytes).await?;
        let batch = batch_of(&draft.records, now)?;
        let conditions = Conditions { receipts: Some(Box::new(draft.receipts)), ..Conditions::default() };
        replica.append_if(self, batch, conditions, Acks::Quorum, permit).await?.await?;
        tracing::debug!(partition = %replica.id(), messages = draft.records.len(), "schedules have stored messages");
        Ok(())
    }
}

impl Draft {
    /// Decides about as many due occurrences as fit into a batch. The agenda then assumes that the batch is stored.
    fn of_due(agenda: &mut Agenda, basis: &Basis, now: Timestamp) -> Result<Self> {
        let bytes_max = basis.replica.message_bytes_max().min(BYTES_MAX).saturating_sub(HEADER_BYTES);
        let mut draft = Self::default();
        let mut advanced = Vec::new();
        while advanced.len() < SCHEDULES_MAX
            && let Some(schedule) = agenda.peek_due(now).cloned()
        {
            let record_bytes = message::bytes_of(&schedule);
            let room = bytes_max.saturating_sub(draft.bytes) / record_bytes;
            if room == 0 && !draft.records.is_empty() {
                break;
            }
            agenda.remove_first();
            let earlier_records = draft.records.len();
            let progress = draft.add(&schedule, basis, room, now)?;
            draft.bytes += (draft.records.len() - earlier_records) * record_bytes;
            advanced.push((schedule, progress));
        }
        // Only now, because one that is still due must not enter the batch twice.
        advanced.iter().try_for_each(|(schedule, progress)| agenda.add(schedule, progress, now))?;
        Ok(draft)
    }

    fn add(&mut self, schedule: &Schedule, basis: &Basis, room: usize, now: Timestamp) -> Result<Progress> {
        let mut progress = Progress::of(schedule, &basis.notes)?;
        let timetable = schedule.timetable().map_err(ApiError::invalid)?;
        let obstacle = obstacle(schedule, &progress, basis);
        let before = progress.totals();
        for planned in progress.select(schedule, &timetable, obstacle, now).into_iter().take(room) {
            progress.note_in_batch(planned, u32::try_from(self.records.len()).unwrap_or(u32::MAX), now);
            self.records.push(message::of_occurrence(schedule, planned));
        }
        for ((outcome, total), (_, earlier)) in progress.totals().into_iter().zip(before) {
            let occurrences = total - earlier;
            *self.occurrences.entry(outcome).or_default() += occurrences;
            if outcome == Outcome::Missed && occurrences > 0 {
                tracing::info!(topic = %schedule.topic, schedule = schedule.name, occurrences, "occurrences are missed");
            }
        }
        let key = progress::key_of(&schedule.name);
        self.receipts.expected.push((key.clone(), basis.notes.get(&key).cloned()));
        self.receipts.notes.push((key, progress.encode()));
        Ok(progress)
    }
}

/// Returns the outcome of all occurrences that are due now, if they cannot be stored.
fn obstacle(schedule: &Schedule, progress: &Progress, basis: &Basis) -> Option<Outcome> {
    if let Some(reason) = message::refusal(schedule, &basis.replica.topic, &basis.image) {
        if progress.runs.first().is_none_or(|last| last.outcome != Outcome::Refused) {
            tracing::warn!(topic = %schedule.topic, schedule = schedule.name, reason, "a schedule stores no messages");
        }
        return Some(Outcome::Refused);
    }
    if !schedule.skips_overlap {
        return None;
    }
    basis.replica.handle.is_unfinished(progress.last_offset?).then_some(Outcome::Skipped)
}
