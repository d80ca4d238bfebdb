//! One step: collects the records and answers of a command or a tick into a decision.

use highwater_types::{Offset, Timestamp};

use crate::consumer::ids::{GroupId, Moment, Ticket};
use crate::queue::command::{Answer, Context, Decision, Reply};
use crate::queue::config::QueueConfig;
use crate::queue::entry::{Attempt, DeathCause, DropCause};
use crate::queue::image::Queue;
use crate::queue::ranges::from_sorted;
use crate::queue::record::{Change, QueueRecord};

/// The committed queue and the current time.
#[derive(Clone, Copy)]
pub(super) struct View<'a> {
    pub(super) queue: &'a Queue,
    pub(super) context: &'a Context,
}

impl View<'_> {
    pub(super) fn config(&self) -> &QueueConfig {
        self.queue.config()
    }

    pub(super) fn now(&self) -> Moment {
        self.context.now
    }

    pub(super) fn wall(&self) -> Timestamp {
        self.context.wall
    }
}

pub(super) struct Step<'a> {
    pub(super) view: View<'a>,
    group: GroupId,
    decision: Decision,
    /// The acked messages. All acks of the step share one record.
    pub(super) acked: Vec<Offset>,
    /// The messages that are done without an ack, with one record for each cause.
    dropped: Vec<(DropCause, Vec<Offset>)>,
    /// True if every answer has to wait for the records in flight.
    pub(super) holds_answers: bool,
}

impl<'a> Step<'a> {
    pub(super) fn new(group: &GroupId, queue: &'a Queue, context: &'a Context) -> Self {
        Self {
            view: View { queue, context },
            group: group.clone(),
            decision: Decision::default(),
            acked: Vec::new(),
            dropped: Vec::new(),
            holds_answers: false,
        }
    }

    /// Adds a record.
    pub(super) fn record(&mut self, change: Change) {
        self.decision.records.push(QueueRecord { group: self.group.clone(), change });
    }

    /// Records that a message has died of an attempt.
    pub(super) fn record_death(&mut self, offset: Offset, attempts: u32, cause: DeathCause, attempt: Attempt) {
        let is_first = self.view.queue.entry(offset).is_none_or(|entry| !entry.is_redriven);
        let attempt = Some(self.view.affordable(attempt, is_first));
        self.record(Change::Died { offset, attempts, cause, at: self.view.wall(), attempt });
    }

    pub(super) const fn has_records(&self) -> bool {
        !self.decision.records.is_empty()
    }

    /// Records that a message is done without an ack.
    pub(super) fn drop_message(&mut self, cause: DropCause, offset: Offset) {
        match self.dropped.iter_mut().find(|(known, _)| *known == cause) {
            Some((_, offsets)) => offsets.push(offset),
            None => self.dropped.push((cause, vec![offset])),
        }
    }

    /// Adds an answer that waits until the records are committed.
    pub(super) fn answer(&mut self, to: Ticket, answer: Answer) {
        self.decision.then.push(Reply { to, answer });
    }

    /// Adds an answer to send at once, because no record in flight can change it.
    pub(super) fn answer_now(&mut self, to: Ticket, answer: Answer) {
        let replies = if self.holds_answers { &mut self.decision.then } else { &mut self.decision.now };
        replies.push(Reply { to, answer });
    }

    pub(super) fn finish(mut self) -> Decision {
        let mut acked = std::mem::take(&mut self.acked);
        if !acked.is_empty() {
            acked.sort_unstable();
            self.record(Change::Acked { ranges: from_sorted(acked) });
        }
        for (cause, mut offsets) in std::mem::take(&mut self.dropped) {
            offsets.sort_unstable();
            self.record(Change::Dropped { cause, ranges: from_sorted(offsets) });
        }
        self.decision
    }
}
