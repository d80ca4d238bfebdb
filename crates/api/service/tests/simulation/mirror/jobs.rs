//! The queue of the source's partitions, and the answers that a standby gets about it.

use bytes::Bytes;
use highwater_groups::queue::{Change, DeathCause, GroupId, Queue, QueueRecord, QueuesImage};
use highwater_types::{LogIndex, Offset, OffsetRange, Timestamp, message, wire};

use super::source::Log;
use crate::host::START_MS;

const FORMAT: u8 = 1;

#[derive(Debug)]
pub struct Jobs {
    image: QueuesImage,
    revision: u64,
    /// The offsets of the finished jobs in the order of their ends, each with true if it has died.
    pub finished: Vec<(Offset, bool)>,
}

struct Request {
    queues: Vec<Known>,
}

message! { Request { queues = 3 } }

struct Known {
    partition: u32,
    revision: Option<u64>,
}

message! { Known { partition = 2, revision = 3 } }

struct Answer {
    queues: Vec<State>,
}

message! { Answer { queues = 2 } }

struct State {
    is_led: bool,
    revision: u64,
    image: Option<Bytes>,
    log_start: Offset,
    end: Offset,
}

message! { State { is_led = 1, revision = 2, image = 3, log_start = 4, end = 5 } }

pub fn group() -> GroupId {
    GroupId::new("workers").unwrap()
}

/// Returns `None` for a job that is not finished, and true for one that has died.
pub fn outcome(queue: &Queue, offset: Offset) -> Option<bool> {
    let is_dead = queue.entry(offset).is_some_and(|entry| entry.is_dead());
    (is_dead || queue.is_done(offset)).then_some(is_dead)
}

impl Default for Jobs {
    fn default() -> Self {
        let mut jobs = Self { image: QueuesImage::default(), revision: 0, finished: Vec::new() };
        jobs.apply(Change::Configured { config: Box::default(), start: Offset::ZERO });
        jobs
    }
}

impl Jobs {
    fn apply(&mut self, change: Change) {
        self.revision += 1;
        self.image.replay_entry(LogIndex::new(self.revision), &[QueueRecord { group: group(), change }]);
    }

    pub fn queue(&self) -> &Queue {
        self.image.queue(&group()).unwrap()
    }

    pub fn retry(&mut self, offset: Offset) {
        self.apply(Change::Rescheduled { offset, deliver_at: Timestamp::from_ms(START_MS) });
    }

    pub fn finish(&mut self, offset: Offset, dies: bool) {
        if outcome(self.queue(), offset).is_none() {
            let (cause, at) = (DeathCause::Rejected, Timestamp::from_ms(START_MS));
            self.finished.push((offset, dies));
            self.apply(match dies {
                true => Change::Died { offset, attempts: 1, cause, at, attempt: None },
                false => Change::Acked { ranges: vec![OffsetRange::new(offset, offset.saturating_add(1))] },
            });
        }
    }
}

pub fn answer(request: &[u8], logs: &[Log], leads: impl Fn(&Log) -> bool) -> Bytes {
    let state = |Known { partition, revision: known }| {
        let log = &logs[partition as usize];
        let Jobs { image, revision, .. } = &log.jobs;
        let image = (known != Some(*revision)).then(|| image.to_bytes());
        State { is_led: leads(log), revision: *revision, image, log_start: log.deleted_below, end: log.end }
    };
    let request: Request = wire::decode(FORMAT, request).unwrap();
    wire::encode(FORMAT, &Answer { queues: request.queues.into_iter().map(state).collect() })
}
