//! The task of an appender. It takes all jobs that have arrived, and does not wait for their batches before the next ones.

use std::time::Duration;

use bytes::Bytes;
use highwater_broker::partition::{Acks, AppendError, AppendTicket, Conditions, IdempotencyKey, Room};
use highwater_groups::queue::erased::Erasure;
use highwater_runtime::gather;
use highwater_types::{ErrorCode, RecordId, Term, Timestamp, TopicId};
use ring::digest::{SHA256, digest};
use tokio::sync::mpsc;
use tokio::time::{sleep_until, timeout};

use super::batches::{Batches, Slot};
use super::order::{Decided, Last};
use super::{Foreign, JOBS_MAX, Job, Work};
use crate::local_replica::LocalReplica;
use crate::streams::leader::{ADDED_NOTE, Log, erase};
use crate::streams::{LastId, NewEntry, Refused};
use crate::{ApiError, Result, Service, locked};

/// The size at which a batch is closed. A reader of one entry passes over all before it in its batch.
const BATCH_BYTES: usize = 64 << 10;
/// What a record takes in a batch beside its value, at most.
const RECORD_BYTES: usize = 256;
/// The time without jobs after which the task ends; the second applies while it has the ids of entries with keys.
const IDLE_TIMEOUTS: [Duration; 2] = [Duration::from_secs(5), Duration::from_secs(300)];
/// The longest wait for the records in the log to be committed.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// What is known about the end of the log.
struct Known {
    term: Term,
    last: Last,
    /// Its guard keeps a batch from overtaking one that has found no space.
    room: Room,
}

struct Appender {
    service: Service,
    known: Option<Known>,
    /// The term and the time of the last batch of another protocol. Its sender waits for it, so it may still be on its way.
    foreign: Option<(Term, u64)>,
    batches: Batches,
}

pub(super) async fn run(service: Service, topic: TopicId, mut jobs: mpsc::Receiver<Job>) {
    let (mut stop, mut used_at) = (std::pin::pin!(service.shutdown.requested()), service.clock.instant());
    let (mut idle, mut taken) = (std::pin::pin!(sleep_until(used_at)), Vec::new());
    let mut appender = Appender { service, known: None, foreign: None, batches: Batches::default() };
    loop {
        let is_busy = appender.batches.has_in_flight();
        tokio::select! {
            biased;
            is_stored = appender.batches.settle_oldest(), if is_busy => appender.known.take_if(|_| !is_stored).map_or((), drop),
            _ = jobs.recv_many(&mut taken, JOBS_MAX) => {
                gather(&mut jobs, &mut taken, JOBS_MAX).await;
                appender.work(std::mem::take(&mut taken)).await;
                used_at = appender.service.clock.instant();
            }
            () = &mut idle, if !is_busy => {
                let [brief, long] = IDLE_TIMEOUTS;
                let due = used_at + if appender.batches.remembers_keys() { long } else { brief };
                if due <= idle.deadline() && appender.retire(topic, &jobs) {
                    return;
                }
                let next = due.max(idle.deadline() + brief);
                idle.as_mut().reset(next);
            }
            () = &mut stop, if !is_busy => return,
        }
    }
}

impl Appender {
    /// Gives up the queue unless a job is in it, or on its way there.
    fn retire(&self, topic: TopicId, jobs: &mpsc::Receiver<Job>) -> bool {
        let mut queues = locked(&self.service.appenders.queues);
        jobs.sender_strong_count() == 1 && jobs.is_empty() && queues.remove(&topic).is_some()
    }

    async fn work(&mut self, jobs: Vec<Job>) {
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
        while self.batches.has_in_flight() {
            self.batches.settle_oldest().await;
        }
        let (handle, term) = (&replica.handle, replica.handle.leadership().term);
        replica.check_leader()?;
        let (mut committed, log_end) = (handle.committed(), handle.watermarks().log_end);
        let is_committed =
            timeout(COMMIT_TIMEOUT, committed.wait_for(|end| *end >= log_end)).await.is_ok_and(|it| it.is_ok());
        if !is_committed {
            return Err(AppendError::NotLeader { leader: None }.into());
        }
        let foreign = self.foreign.filter(|(its, _)| *its == term).map(|(_, ms)| RecordId { ms, sequence: u64::MAX });
        let last = Log::of_stream(handle).last_id(true).await?;
        let (floor, room) =
            (last.max(foreign.unwrap_or_default()), Room { is_move: false, guard: Some(Default::default()) });
        self.known = Some(Known { term, last: Last::Known(floor), room });
        Ok(last)
    }

    /// Stops at the first entry that fails, so that no later one is stored without it.
    async fn add_all(&mut self, replica: &LocalReplica, entries: &[NewEntry]) -> Vec<Slot> {
        let (now, log_end) = (self.service.clock.now(), replica.handle.watermarks().log_end);
        let (bytes_max, mut slots) = (replica.message_bytes_max().min(BATCH_BYTES), Vec::with_capacity(entries.len()));
        for entry in entries {
            if entry.key.is_some() || self.batches.open_bytes() + entry.value.len() + RECORD_BYTES > bytes_max {
                self.submit(replica, None).await;
            }
            let decide = |known: &mut Option<Known>| {
                known.as_mut().map_or(Decided::Undecided, |it| it.last.decide(entry.id, now, log_end))
            };
            let decided = match decide(&mut self.known) {
                Decided::Undecided => Box::pin(self.read_end(replica)).await.map(|_| decide(&mut self.known)),
                decided => Ok(decided),
            };
            let has_room = entry.value.len() + RECORD_BYTES <= replica.message_bytes_max();
            match decided.and_then(|decided| {
                if has_room { self.batches.add(entry, decided, now) } else { Err(too_large(replica, entry)) }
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
        // No idempotency key of another protocol begins with this byte.
        let key = key.and_then(|key| digest(&SHA256, &[b"\xFE", &key[..]].concat()).as_ref().first_chunk().copied());
        let (service, known) = (&self.service, self.known.as_ref());
        let submit = |bytes| async move {
            let Known { term, room, .. } = known.ok_or(AppendError::NotLeader { leader: None })?;
            let batch = service.intake.check(bytes, replica.message_bytes_max(), None).await?;
            let (key, room, term) = (key.map(IdempotencyKey::brief), room.clone(), Some(*term));
            Ok(replica
                .handle
                .append_from(Conditions { key, room, term, ..Conditions::default() }, batch, Acks::Quorum, None)
                .await?)
        };
        self.batches.close(submit).await;
    }

    async fn pass_on(&mut self, replica: &LocalReplica, foreign: Foreign) -> Result<(AppendTicket, Timestamp)> {
        self.submit(replica, None).await;
        let (now, log_end) = (self.service.clock.now(), replica.handle.watermarks().log_end);
        let Known { term, last, .. } = self.known.as_mut().ok_or(AppendError::NotLeader { leader: None })?;
        let Some(ms) = last.stamp(now, log_end) else {
            let text =
                format!("the ids of stream '{}' are beyond every timestamp; add entries with ids", replica.topic.name);
            return Err(ApiError::new(ErrorCode::InvalidTimestamp, text));
        };
        self.foreign = Some((*term, ms));
        let (Foreign { batch, conditions, acks, permit }, at) = (foreign, Timestamp::from_ms(ms.cast_signed()));
        let conditions = Conditions { term: Some(*term), ..conditions };
        Ok((replica.handle.append_from(conditions, batch.stamped(at), acks, Some(permit)).await?, at))
    }

    async fn set_last(&mut self, replica: &LocalReplica, wanted: LastId) -> Result<Option<Refused>> {
        let (log, LastId { id, entries_added, deleted_id }) = (Log::of_stream(&replica.handle), wanted);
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
    let (bytes, max, topic) = (entry.value.len(), replica.message_bytes_max() - RECORD_BYTES, &replica.topic.name);
    let text =
        format!("the entry has {bytes} bytes, and topic '{topic}' takes {max}; see its setting max.message.bytes");
    ApiError::new(ErrorCode::BatchTooLarge, text)
}
