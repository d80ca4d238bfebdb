//! Gives the entries of one stream their ids. It takes all jobs that have arrived, and does not wait for their batches before
//! the next ones.

use std::time::Duration;

use bytes::Bytes;
use highwater_api_core::{ApiError, Result};
use highwater_api_log::appender::{Shape, Writer};
use highwater_api_log::local_replica::LocalReplica;
use highwater_api_log::stream_topics::Foreign;
use highwater_broker::partition::{Acks, AppendError, AppendTicket, Conditions, IdempotencyKey, Room};
use highwater_groups::queue::erased::Erasure;
use highwater_types::{ErrorCode, RecordId, Term, Timestamp};
use ring::digest::{SHA256, digest};
use tokio::time::timeout;

use super::batches::{Batches, Slot};
use super::order::{Decided, Last};
use super::{Job, Work};
use crate::RedisService;
use crate::streams::leader::{ADDED_NOTE, Log, erase};
use crate::streams::{LastId, NewEntry, Refused};

/// The size at which a batch is closed. A reader of one entry passes over all before it in its batch.
const BATCH_BYTES: usize = 64 << 10;
/// What a record takes in a batch beside its value, at most.
const RECORD_BYTES: usize = 256;
/// The time without jobs after which the task ends.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);
/// That time while it has the ids of entries with keys.
const IDLE_TIMEOUT_WITH_KEYS: Duration = Duration::from_secs(300);
/// The longest wait for the records in the log to be committed.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// What is known about the end of the log.
struct Known {
    term: Term,
    last: Last,
    /// Its guard keeps a batch from overtaking one that has found no space.
    room: Room,
}

pub(super) struct StreamWriter {
    service: RedisService,
    known: Option<Known>,
    /// The term and the time of the last batch of another protocol. Its sender waits for it, so it may still be on its way.
    foreign: Option<(Term, u64)>,
    batches: Batches,
}

impl Writer for StreamWriter {
    type Job = Job;

    async fn write(&mut self, jobs: Vec<Job>) {
        let Some(replica) = jobs.last().map(|job| job.replica.clone()) else { return };
        // One failed attempt to read the end of the log stands for the whole round.
        let mut state = Ok(());
        for Job { work, .. } in jobs {
            if state.is_ok() {
                state = self.ensure_known(&replica).await;
            }
            match (work, &state) {
                (Work::Entries(additions, reply), Ok(())) => {
                    let slots = self.add_all(&replica, &additions.entries).await;
                    self.batches.answer_after_all((reply, slots));
                }
                (Work::Foreign(foreign, reply), Ok(())) => drop(reply.send(self.pass_on(&replica, *foreign).await)),
                (Work::SetLast(last, reply), Ok(())) => drop(reply.send(Box::pin(self.set_last(&replica, last)).await)),
                (Work::Entries(_, reply), Err(error)) => drop(reply.send(Err(error.clone()))),
                (Work::Foreign(_, reply), Err(error)) => drop(reply.send(Err(error.clone()))),
                (Work::SetLast(_, reply), Err(error)) => drop(reply.send(Err(error.clone()))),
            }
        }
        self.submit(&replica, None).await;
    }

    fn has_in_flight(&self) -> bool {
        self.batches.appender.has_in_flight()
    }

    async fn answer_oldest(&mut self) {
        let is_stored = self.batches.answer_oldest().await;
        if !is_stored {
            self.known = None;
        }
    }

    fn idle_timeout(&self) -> Duration {
        if self.batches.remembers_keys() { IDLE_TIMEOUT_WITH_KEYS } else { IDLE_TIMEOUT }
    }
}

impl StreamWriter {
    pub(super) fn new(service: RedisService) -> Self {
        Self { service, known: None, foreign: None, batches: Batches::default() }
    }

    async fn ensure_known(&mut self, replica: &LocalReplica) -> Result<()> {
        match &self.known {
            Some(known) if known.term == replica.handle.leadership().term => Ok(()),
            _ => Box::pin(self.read_end(replica)).await.map(drop),
        }
    }

    /// Waits for the outcomes of all batches, and reads the last id from the log.
    async fn read_end(&mut self, replica: &LocalReplica) -> Result<RecordId> {
        self.submit(replica, None).await;
        self.known = None;
        while self.has_in_flight() {
            self.answer_oldest().await;
        }
        let handle = &replica.handle;
        let term = handle.leadership().term;
        replica.check_leader()?;
        let mut committed = handle.committed();
        let log_end = handle.watermarks().log_end;
        let is_committed =
            timeout(COMMIT_TIMEOUT, committed.wait_for(|end| *end >= log_end)).await.is_ok_and(|it| it.is_ok());
        if !is_committed {
            return Err(AppendError::NotLeader { leader: None }.into());
        }
        let foreign = self.foreign.filter(|(its, _)| *its == term).map(|(_, ms)| RecordId { ms, sequence: u64::MAX });
        let last = Log::of_stream(handle).last_id(true).await?;
        let floor = last.max(foreign.unwrap_or_default());
        let room = Room { is_move: false, guard: Some(Default::default()) };
        self.known = Some(Known { term, last: Last::Known(floor), room });
        Ok(last)
    }

    /// Stops at the first entry that fails, so that no later one is stored without it.
    async fn add_all(&mut self, replica: &LocalReplica, entries: &[NewEntry]) -> Vec<Slot> {
        let now = self.service.clock.now();
        let log_end = replica.handle.watermarks().log_end;
        let bytes_max = replica.message_bytes_max().min(BATCH_BYTES);
        let mut slots = Vec::with_capacity(entries.len());
        for entry in entries {
            // A key belongs to a whole batch.
            let shape = Shape { bytes: entry.value.len() + RECORD_BYTES, is_alone: entry.key.is_some() };
            if !self.batches.appender.has_room(shape, bytes_max) {
                self.submit(replica, None).await;
            }
            let decide = |known: &mut Option<Known>| {
                known.as_mut().map_or(Decided::Undecided, |it| it.last.decide(entry.id, now, log_end))
            };
            let decided = match decide(&mut self.known) {
                Decided::Undecided => Box::pin(self.read_end(replica)).await.map(|_| decide(&mut self.known)),
                decided => Ok(decided),
            };
            let has_room = shape.bytes <= replica.message_bytes_max();
            match decided.and_then(|decided| {
                if has_room { self.batches.add(entry, shape, decided, now) } else { Err(too_large(replica, entry)) }
            }) {
                Ok(slot) => slots.push(slot),
                Err(error) => {
                    slots.push(Slot::failed(error));
                    // Its id is not taken.
                    self.submit(replica, None).await;
                    self.known = None;
                    break;
                }
            }
            if entry.key.is_some() {
                self.submit(replica, entry.key.as_ref()).await;
            }
        }
        slots
    }

    /// Queues the open batch, if there is one.
    async fn submit(&mut self, replica: &LocalReplica, key: Option<&Bytes>) {
        let Some((built, batch)) = self.batches.appender.close() else { return };
        // No idempotency key of another protocol begins with this byte.
        let key = key.and_then(|key| digest(&SHA256, &[b"\xFE", &key[..]].concat()).as_ref().first_chunk().copied());
        let queued = async {
            let known = self.known.as_ref().ok_or(AppendError::NotLeader { leader: None })?;
            let checked = built?.within(replica.message_bytes_max())?;
            let conditions = Conditions {
                key: key.map(IdempotencyKey::brief),
                room: known.room.clone(),
                term: Some(known.term),
                ..Conditions::default()
            };
            Ok(replica.handle.append_from(conditions, checked, Acks::Quorum, None).await?.into())
        };
        let pending = queued.await;
        self.batches.appender.track(batch, pending);
    }

    async fn pass_on(&mut self, replica: &LocalReplica, foreign: Foreign) -> Result<(AppendTicket, Timestamp)> {
        self.submit(replica, None).await;
        let now = self.service.clock.now();
        let log_end = replica.handle.watermarks().log_end;
        let Known { term, last, .. } = self.known.as_mut().ok_or(AppendError::NotLeader { leader: None })?;
        let Some(ms) = last.stamp(now, log_end) else {
            let text =
                format!("the ids of stream '{}' are beyond every timestamp; add entries with ids", replica.topic.name);
            return Err(ApiError::new(ErrorCode::InvalidTimestamp, text));
        };
        self.foreign = Some((*term, ms));
        let Foreign { batch, conditions, acks, permit } = foreign;
        let at = Timestamp::from_ms(ms.cast_signed());
        let conditions = Conditions { term: Some(*term), ..conditions };
        Ok((replica.handle.append_from(conditions, batch.stamped(at), acks, Some(permit)).await?, at))
    }

    async fn set_last(&mut self, replica: &LocalReplica, wanted: LastId) -> Result<Option<Refused>> {
        let LastId { id, entries_added, deleted_id } = wanted;
        let log = Log::of_stream(&replica.handle);
        let last = self.read_end(replica).await?;
        let refusals = [
            (id < log.partition.erased().deleted_id(), Refused::BelowDeleted),
            (id < last, Refused::NotAbove),
            (entries_added.is_some_and(|added| added < log.length()), Refused::BelowLength),
        ];
        if let Some((_, refusal)) = refusals.into_iter().find(|(applies, _)| *applies) {
            return Ok(Some(refusal));
        }
        self.known = None;
        erase(log, Erasure { last_id: id, deleted_id, ..Erasure::default() }).await?;
        if let Some(added) = entries_added {
            let difference = Bytes::copy_from_slice(&added.wrapping_sub(log.partition.written_count()).to_be_bytes());
            log.partition
                .write_notes(Vec::new(), vec![(Bytes::from_static(ADDED_NOTE), Some(difference))], false)
                .await?;
        }
        Ok(None)
    }
}

fn too_large(replica: &LocalReplica, entry: &NewEntry) -> ApiError {
    let bytes = entry.value.len();
    let max = replica.message_bytes_max() - RECORD_BYTES;
    let topic = &replica.topic.name;
    let text =
        format!("the entry has {bytes} bytes, and topic '{topic}' takes {max}; see its setting max.message.bytes");
    ApiError::new(ErrorCode::BatchTooLarge, text)
}
