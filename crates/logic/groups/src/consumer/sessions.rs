//! Sessions: the state of a coordinator that only its leader has, beside the image: the waiting requests of members,
//! and the deadlines.
//!
//! Owns: the live consumer groups, which are those with members; a timer for each; the sweep that removes
//! expired data.
//!
//! Never: holds committed offsets, which are in the image alone. A consumer group without members needs no session.
//!
//! Invariants:
//! - Sessions decide on the newest state, so their membership runs ahead of the image by the records that are not
//!   committed yet. They are never rolled back in part: when a record cannot be committed,
//!   `Outbox::fail` discards them, and [`Sessions::new`] rebuilds them from the image.
//! - New sessions force a rebalance only in a consumer group that was in one because members left, or whose topics have
//!   another number of partitions since the server assigned them. The session timeout of every member starts again.
//! - A consumer group with members in the image is live. The image alone describes a group that is not live.
//! - Each live consumer group has one timer, at or before its earliest deadline. Heartbeats only postpone deadlines, so
//!   they leave the timer unchanged: now and then a group is examined too early and gets another timer.

mod accounts;
mod config;
mod expiry;
mod groups;
mod incremental;
mod join;
mod live;
mod member;
mod memory;
mod offsets;
mod rebalance;
mod share;
mod step;

use std::collections::{BTreeMap, BTreeSet};

use highwater_types::{TopicId, UserName};

use super::command::{Answer, Command, Context, Decision, JoinError, Reply};
use super::ids::{GenerationId, GroupId, Moment, Ticket};
use super::image::GroupsImage;
use super::limits;
use crate::share::ShareSessions;
use live::LiveGroup;
use step::Step;

pub use config::Config;

/// The state of a coordinator that only its leader has, beside the image.
#[derive(Debug, Default)]
pub struct Sessions {
    config: Config,
    live: BTreeMap<GroupId, LiveGroup>,
    timers: BTreeSet<(Moment, GroupId)>,
    /// New generations are above this one. It covers consumer groups that are no longer live and are not in the image:
    /// they are deleted, or their records are still in flight.
    floor: GenerationId,
    sweep_at: Moment,
    /// The last consumer group that the current sweep has examined.
    swept: Option<GroupId>,
    share: ShareSessions,
    accounts: accounts::Accounts,
}

impl Sessions {
    /// Creates sessions for all members in the image. The image must include everything that was committed before this
    /// leader took over.
    pub fn new(config: Config, image: &GroupsImage, context: &Context<'_>) -> Self {
        let now = context.now;
        let config = config.bounded();
        let sweep_at = now.plus_ms(config.sweep_interval_ms);
        let mut sessions = Self { config, sweep_at, share: ShareSessions::new(&image.share, now), ..Self::default() };
        for (id, group) in image.groups().filter(|(_, group)| !group.members.is_empty()) {
            sessions.live.insert(id.clone(), LiveGroup::restore(id.clone(), group, context));
            sessions.reschedule(id);
        }
        sessions
    }

    /// Decides the command of a user, unless it would exceed a share.
    pub fn decide_for(
        &mut self,
        user: Option<UserName>,
        image: &GroupsImage,
        ticket: Ticket,
        command: Command,
        context: &Context<'_>,
    ) -> Decision {
        match user.map_or(Ok(()), |user| self.charge(user, image, &command, context)) {
            Ok(()) => self.decide(image, ticket, command, context),
            Err(refusal) => {
                Decision { now: vec![Reply { to: ticket, answer: Answer::NoRoom(refusal) }], ..Decision::default() }
            }
        }
    }

    /// Decides a command against the committed image.
    pub fn decide(&mut self, image: &GroupsImage, ticket: Ticket, command: Command, context: &Context<'_>) -> Decision {
        let mut step = Step::new(self.config, context);
        if let Some(refusal) = self.refusal_of_share_group(&command) {
            step.answer(ticket, refusal);
            return step.decision;
        }
        match command {
            Command::Join(command) => self.join(image, &mut step, ticket, command),
            Command::Sync(command) => self.sync(&mut step, ticket, command),
            Command::Heartbeat { group, by } => self.heartbeat(&mut step, ticket, &group, &by),
            Command::ConsumerHeartbeat(command) => self.consumer_heartbeat(image, &mut step, ticket, command),
            Command::CheckEpoch { group, by } => {
                step.answer(ticket, Answer::Epoch(self.check_epoch(image, &group, &by)))
            }
            Command::Leave { group, members } => self.leave(&mut step, ticket, &group, members),
            Command::CommitOffsets(command) => self.commit(image, &mut step, ticket, command, None),
            Command::CommitInTransaction(command, within) => {
                self.commit(image, &mut step, ticket, command, Some(within))
            }
            Command::EndTransaction { transaction, is_commit } => {
                step.record(super::record::GroupRecord::TransactionEnded { transaction, is_commit });
                step.answer(ticket, Answer::Done);
            }
            Command::FetchOffsets { group, partitions } => {
                step.answer_now(ticket, Answer::Fetch(offsets::fetch(image, &group, partitions)));
            }
            Command::DescribeGroup { group } => {
                let description = self.describe(image, &group);
                step.answer(ticket, Answer::Describe(description));
            }
            Command::ListGroups { states } => step.answer(ticket, Answer::List(self.list(image, &states))),
            Command::DeleteGroup { group } => self.delete(image, &mut step, ticket, &group),
            Command::DeleteOffsets { group, partitions } => {
                self.delete_offsets(image, &mut step, ticket, &group, partitions);
            }
            Command::SeekOffsets(command) => self.seek(image, &mut step, ticket, command),
            Command::Share(command) => self.decide_share(image, &mut step, ticket, command),
            Command::TopicDeleted { topic } => {
                self.share.remove_topic(topic);
                step.record(super::record::GroupRecord::TopicDeleted { topic });
                self.rebalance_readers_of(&mut step, topic);
                step.answer(ticket, Answer::Done);
            }
            Command::TopicGrown { topic } => {
                self.rebalance_readers_of(&mut step, topic);
                step.answer(ticket, Answer::Done);
            }
            Command::FenceMember { group, member } => self.fence(&mut step, ticket, &group, &member),
        }
        step.decision
    }

    /// Handles the events that are due: ends sessions and join rounds, and removes expired data. One call handles a
    /// bounded number; when more are due, [`Sessions::next_deadline`] is not after `now`.
    pub fn tick(&mut self, image: &GroupsImage, context: &Context<'_>) -> Decision {
        let mut step = Step::new(self.config, context);
        self.expire_share_members(&mut step);
        for _ in 0..limits::TICK_GROUPS_MAX {
            let is_due = self.timers.first().is_some_and(|(due, _)| *due <= context.now);
            if !is_due || step.is_full() {
                break;
            }
            let Some((_, id)) = self.timers.pop_first() else { break };
            self.expire_group(image, &mut step, &id);
        }
        self.record_creators(image, &mut step);
        if self.sweep_at <= context.now && !step.is_full() {
            self.sweep(image, &mut step);
        }
        step.decision
    }

    /// Returns when [`Sessions::tick`] is due. A command may bring it forward.
    pub fn next_deadline(&self) -> Moment {
        let timers =
            [self.timers.first().map(|(due, _)| *due), self.share.next_deadline(), self.accounts.next_deadline()];
        timers.into_iter().flatten().fold(self.sweep_at, Moment::min)
    }

    /// Returns the tickets of all requests that wait in a join or a sync.
    pub(super) fn into_waiting(self) -> Vec<Ticket> {
        self.live.into_values().flat_map(LiveGroup::into_waiting).collect()
    }

    /// Returns a live consumer group, created from the image when it is not live yet.
    fn make_live(&mut self, image: &GroupsImage, id: &GroupId) -> &mut LiveGroup {
        let floor = self.floor;
        self.live.entry(id.clone()).or_insert_with(|| LiveGroup::load(id.clone(), image, floor))
    }

    /// Does the same for a member that joins, unless that creates one consumer group too many.
    fn make_live_within_cap(&mut self, image: &GroupsImage, id: &GroupId) -> Result<&mut LiveGroup, JoinError> {
        match self.knows(image, id) || self.live.len().max(image.len()) < limits::COORDINATOR_GROUPS_MAX {
            true => Ok(self.make_live(image, id)),
            false => Err(JoinError::TooManyGroups),
        }
    }

    fn knows(&self, image: &GroupsImage, id: &GroupId) -> bool {
        self.live.contains_key(id) || image.group(id).is_some()
    }

    /// Updates the timer of a consumer group.
    fn reschedule(&mut self, id: &GroupId) {
        let Some(group) = self.live.get_mut(id) else { return };
        let due = group.next_deadline();
        let was_due = std::mem::replace(&mut group.scheduled, due);
        if was_due != due {
            was_due.map(|was_due| self.timers.remove(&(was_due, id.clone())));
            self.timers.extend(due.map(|due| (due, id.clone())));
        }
    }

    /// Starts a rebalance in the consumer groups whose assignment depends on the number of partitions of a topic.
    fn rebalance_readers_of(&mut self, step: &mut Step<'_>, topic: TopicId) {
        let concerned = self.live.values().filter(|group| group.is_assigned_by_server_for(topic));
        for id in concerned.map(|group| group.id.clone()).collect::<Vec<_>>() {
            match self.live.get_mut(&id) {
                Some(group) if group.is_incremental() => group.incremental.note(incremental::Change::Topics),
                Some(group) => rebalance::begin(group, step),
                None => {}
            }
            self.reschedule(&id);
        }
    }
}
