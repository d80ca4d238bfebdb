//! Passes commands on to the share groups, and keeps their names apart from those of consumer groups.

use super::Sessions;
use super::live::Phase;
use super::step::Step;
use crate::consumer::command::{CommitOffsets, SeekOffsets};
use crate::consumer::{Answer, Command, GroupId, GroupRecord, GroupsImage, Ticket};
use crate::share::{self, ShareError};

impl Sessions {
    pub(super) fn decide_share(
        &mut self,
        image: &GroupsImage,
        step: &mut Step<'_>,
        ticket: Ticket,
        command: share::Command,
    ) {
        let answer = match command {
            share::Command::Group(id, _) if !self.share.has(&id) && self.is_consumer_group(image, &id) => {
                Err(ShareError::IsConsumerGroup(id))
            }
            command => self.share.decide(command, step.context),
        };
        self.record_share(step);
        step.answer(ticket, Answer::Share(answer));
    }

    pub(super) fn expire_share_members(&mut self, step: &mut Step<'_>) {
        self.share.expire(step.now());
        self.record_share(step);
    }

    /// Returns the answer to a command that takes a share group for a consumer group.
    pub(super) fn refusal_of_share_group(&self, command: &Command) -> Option<Answer> {
        let (group, error): (_, fn(GroupId) -> ShareError) = match command {
            Command::Join(join) => (&join.group, ShareError::NotForConsumers),
            Command::CommitOffsets(CommitOffsets { group, .. })
            | Command::CommitInTransaction(CommitOffsets { group, .. }, _)
            | Command::SeekOffsets(SeekOffsets { group, .. })
            | Command::DescribeGroup { group }
            | Command::DeleteGroup { group } => (group, ShareError::IsShareGroup),
            Command::ConsumerHeartbeat(heartbeat) => (&heartbeat.group, ShareError::IsShareGroup),
            _ => return None,
        };
        self.share.has(group).then(|| Answer::Share(Err(error(group.clone()))))
    }

    fn is_consumer_group(&self, image: &GroupsImage, id: &GroupId) -> bool {
        let is_live = self.live.get(id).is_some_and(|live| live.phase != Phase::Dead);
        is_live || image.group(id).is_some() || image.unstable_offsets(id).next().is_some()
    }

    fn record_share(&mut self, step: &mut Step<'_>) {
        self.share.take_records().into_iter().for_each(|record| step.record(GroupRecord::Share(record)));
    }
}
