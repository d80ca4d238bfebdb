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
    service: ScheduleService,
}

/// The messages of one batch, and the progress that they make.
#[derive(Default)]
struct Draft {
    records: Vec<v1::Record>,
    bytes: usize,
    receipts: Receipts,
    occurrences: BTreeMap<Outcome, u64>,
}

/// How far a batch takes a schedule.
struct Advance {
    progress: Progress,
    /// True if an occurrence has to wait for the quota of the owner.
    is_over_quota: bool,
}

impl ScheduleService {
    /// Stores everything that is due at `now`, and returns the agenda for the next round. This service must have been created
    /// after that time.
    pub(crate) async fn run_round(
        &self,
        id: TopicPartition,
        mut known: Option<Agenda>,
        now: Timestamp,
    ) -> Result<Agenda> {
        // A node that was frozen or is cut off would otherwise go on with a schedule that was deleted, or has lost its right.
        self.confirm_topics().await?;
        self.router.wake(id).await;
        loop {
            let basis = self.read_basis(id)?;
            let source = basis.image.schedules().of_topic(&basis.replica.topic.name);
            let mut agenda = match known.filter(|agenda| agenda.is_current(source, self.clock.now())) {
                Some(agenda) => agenda,
                None => self.make_agenda(basis, now).await?,
            };
            if !agenda.has_due(now) {
                agenda.end_round();
                return Ok(agenda);
            }
            let basis = self.read_basis(id)?;
            let read = basis.clone();
            let drafted = blocking(move || Draft::of_due(&mut agenda, &read, now).map(|draft| (agenda, draft)));
            let (agenda, mut draft) = drafted.await.map_err(|_| ApiError::shutting_down())??;
            let occurrences = std::mem::take(&mut draft.occurrences);
            self.store(&basis, draft).await?;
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
        Ok(Basis { replica, term, notes, image: self.router.image(), service: self.clone() })
    }

    async fn make_agenda(&self, basis: Basis, now: Timestamp) -> Result<Agenda> {
        // Old metadata would run a deleted schedule, or take the note of a new one for a leftover.
        self.as_node().confirm_topics().await?;
        let source = self.router.image().schedules().of_topic(&basis.replica.topic.name).cloned();
        let partition = basis.replica.partition;
        let notes = basis.notes.clone();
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

    async fn store(&self, basis: &Basis, draft: Draft) -> Result<()> {
        let Basis { replica, term, .. } = basis;
        if draft.receipts.notes.is_empty() {
            return Ok(());
        }
        if draft.records.is_empty() {
            let notes = draft.receipts.notes.into_iter().map(|(key, value)| (key, Some(value))).collect();
            return Ok(replica.handle.write_notes_in(*term, notes).await?);
        }
        let permit = self.budget(Budget::ProduceRequests).acquire(draft.bytes).await?;
        let batch = batch_of(&draft.records, self.clock.now())?;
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
            let advance = draft.add(&schedule, basis, room, now)?;
            draft.bytes += (draft.records.len() - earlier_records) * record_bytes;
            advanced.push((schedule, advance));
        }
        // Only now, because one that is still due must not enter the batch twice.
        for (schedule, Advance { progress, is_over_quota }) in &advanced {
            if *is_over_quota {
                agenda.set_aside(schedule, progress, now)?;
            } else {
                agenda.add(schedule, progress, now)?;
            }
        }
        Ok(draft)
    }

    fn add(&mut self, schedule: &Schedule, basis: &Basis, room: usize, now: Timestamp) -> Result<Advance> {
        let before = Progress::of(schedule, &basis.notes)?;
        let mut progress = before.clone();
        let Some(timetable) = progress.timetable(schedule)? else {
            return Ok(Advance { progress, is_over_quota: false });
        };
        let obstacle = obstacle(schedule, &progress, basis);
        let mut is_over_quota = false;
        for planned in progress.select(schedule, &timetable, obstacle, now).into_iter().take(room) {
            is_over_quota = !charge_owner(schedule, &basis.service);
            if is_over_quota {
                break;
            }
            progress.note_in_batch(planned, u32::try_from(self.records.len()).unwrap_or(u32::MAX), now);
            self.records.push(message::of_occurrence(schedule, planned));
        }
        if progress != before {
            self.count(schedule, &before, &progress);
            let key = progress::key_of(&schedule.name);
            self.receipts.expected.push((key.clone(), basis.notes.get(&key).cloned()));
            self.receipts.notes.push((key, progress.encode()));
        }
        progress.follow(schedule)?;
        Ok(Advance { progress, is_over_quota })
    }

    fn count(&mut self, schedule: &Schedule, before: &Progress, after: &Progress) {
        for ((outcome, total), (_, earlier)) in after.totals().into_iter().zip(before.totals()) {
            let occurrences = total - earlier;
            *self.occurrences.entry(outcome).or_default() += occurrences;
            if outcome == Outcome::Missed && occurrences > 0 {
                tracing::info!(topic = %schedule.topic, schedule = schedule.name, occurrences, "occurrences are missed");
            }
        }
    }
}

/// Counts one message against the quota of the owner. Returns false if it has to wait.
fn charge_owner(schedule: &Schedule, service: &ScheduleService) -> bool {
    schedule.owner.as_ref().is_none_or(|owner| service.try_charge_user(&owner.user, &|| message::bytes_of(schedule)))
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
