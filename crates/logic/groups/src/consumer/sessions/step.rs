//! One step: collects the records and answers of a command or a tick into a decision.

use highwater_types::Timestamp;

use super::config::Config;
use crate::consumer::command::{Answer, Context, Decision, Reply};
use crate::consumer::ids::{Moment, Ticket};
use crate::consumer::limits;
use crate::consumer::member::Member;
use crate::consumer::record::GroupRecord;

pub(super) struct Step<'a> {
    pub(super) config: Config,
    pub(super) context: &'a Context<'a>,
    pub(super) decision: Decision,
    records_bytes: usize,
}

impl<'a> Step<'a> {
    pub(super) fn new(config: Config, context: &'a Context<'a>) -> Self {
        Self { config, context, decision: Decision::default(), records_bytes: 0 }
    }

    pub(super) fn now(&self) -> Moment {
        self.context.now
    }

    pub(super) fn wall(&self) -> Timestamp {
        self.context.wall
    }

    /// Adds a record.
    pub(super) fn record(&mut self, record: GroupRecord) {
        self.records_bytes += match &record {
            GroupRecord::GenerationStarted(generation) => generation.members.iter().map(Member::record_bytes).sum(),
            GroupRecord::MembersRemoved { members, .. } => members.iter().map(|member| member.as_str().len()).sum(),
            GroupRecord::OffsetsExpired { partitions, .. } => partitions.len() * 8,
            GroupRecord::CreatorSet { group, user } => group.as_str().len() + user.len(),
            _ => 0,
        };
        self.decision.records.push(record);
    }

    /// Returns whether a tick has written enough records.
    pub(super) fn is_full(&self) -> bool {
        self.records_bytes > limits::TICK_BYTES_MAX
    }

    /// Adds an answer that waits until the records are committed.
    pub(super) fn answer(&mut self, to: Ticket, answer: Answer) {
        self.decision.then.push(Reply { to, answer });
    }

    /// Adds an answer to send at once, because it depends only on the request or on the committed image.
    pub(super) fn answer_now(&mut self, to: Ticket, answer: Answer) {
        self.decision.now.push(Reply { to, answer });
    }
}
