//! A live consumer group: its current members as the leader sees them, their waiting requests, and every deadline.
//!
//! Invariants:
//! - `statics` names exactly the members that have an instance id.
//! - A sync waits only while the consumer group is completing a rebalance, a join only while it is preparing one.
//! - The phase is empty or dead exactly when the consumer group has no members.

use std::collections::{BTreeMap, BTreeSet};

use highwater_types::{TopicId, TopicPartition};

use super::incremental::{self, Incremental};
use super::step::Step;
use crate::consumer::command::{
    Answer, Context, GroupState, Identity, JoinError, Joined, JoinedMember, MemberError, SyncError, Synced,
};
use crate::consumer::ids::{GenerationId, GroupId, InstanceId, MemberId, Moment, ProtocolName, ProtocolType, Ticket};
use crate::consumer::image::{Group, GroupsImage};
use crate::consumer::limits;
use crate::consumer::member::Member;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Empty,
    Preparing(JoinRound),
    Completing,
    Stable,
    /// The consumer group is deleted. It is kept until the image has caught up, so that its generation is not reused.
    Dead,
}

/// A join round, in which members join the next generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct JoinRound {
    /// The end of the round. Dynamic members that have not joined by then are removed.
    pub(super) deadline: Moment,
    /// Set while an empty consumer group waits for its first members.
    pub(super) delay: Option<InitialDelay>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct InitialDelay {
    pub(super) until: Moment,
    /// `true` if another member joined since the delay began. Then the delay starts again, up to the deadline of the
    /// round.
    pub(super) has_new: bool,
}

#[derive(Debug)]
pub(super) struct LiveMember {
    pub(super) member: Member,
    /// Numbers the members in the order in which they joined.
    pub(super) join_number: u64,
    /// `true` if a record names the member, so that its removal needs a record too.
    pub(super) is_recorded: bool,
    pub(super) session_deadline: Moment,
    pub(super) joining: Option<Ticket>,
    pub(super) syncing: Option<Ticket>,
    /// `true` if it has its assignment of this generation.
    pub(super) has_synced: bool,
    /// The time by which it must have released the partitions that are no longer assigned to it.
    pub(super) revocation_deadline: Option<Moment>,
    /// The partitions that an incremental group is going to give it, sorted.
    pub(super) target: Vec<TopicPartition>,
    /// The partitions that it read according to its last heartbeat, if that listed them.
    pub(super) reported: Option<Vec<TopicPartition>>,
}

impl LiveMember {
    /// Returns the partitions of its target that it still waits for.
    pub(super) fn missing(&self) -> impl Iterator<Item = TopicPartition> {
        self.target.iter().copied().filter(|at| self.member.may_read(at.topic) && !self.member.is_assigned(*at))
    }

    /// Returns when the member is removed unless it sends a request. A member that waits for an answer does not expire,
    /// except for a new one, whose wait is bounded.
    pub(super) fn deadline(&self) -> Option<Moment> {
        let is_waiting = self.syncing.is_some() || (self.joining.is_some() && self.is_recorded);
        let session = (!is_waiting).then_some(self.session_deadline);
        session.into_iter().chain(self.revocation_deadline).min()
    }

    /// Refuses its waiting requests.
    pub(super) fn refuse(&mut self, step: &mut Step<'_>, error: &MemberError) {
        if let Some(ticket) = self.joining.take() {
            step.answer(ticket, Answer::Join(Err(error.clone().into())));
        }
        if let Some(ticket) = self.syncing.take() {
            step.answer(ticket, Answer::Sync(Err(error.clone().into())));
        }
    }

    /// Restarts the session timeout after a request. A member that is in no generation yet waits for the server, and
    /// has a deadline of its own for that.
    pub(super) fn restart_session(&mut self, now: Moment) {
        if self.is_recorded {
            self.session_deadline = now.plus_ms(self.member.session_timeout_ms.into());
        }
    }

    /// Gives the member time to release the partitions that are no longer assigned to it.
    pub(super) fn await_revocation(&mut self, now: Moment) {
        let must_revoke = self.member.owned.iter().any(|at| !self.member.is_assigned(*at));
        self.revocation_deadline = must_revoke.then(|| now.plus_ms(self.member.rebalance_timeout_ms.into()));
    }
}

#[derive(Debug)]
pub(super) struct LiveGroup {
    pub(super) id: GroupId,
    pub(super) phase: Phase,
    pub(super) generation: GenerationId,
    /// The newest generation that was decided here; the image may not include it yet.
    pub(super) decided: Option<GenerationId>,
    pub(super) protocol_type: Option<ProtocolType>,
    pub(super) protocol: Option<ProtocolName>,
    pub(super) leader: Option<MemberId>,
    pub(super) members: BTreeMap<MemberId, LiveMember>,
    pub(super) statics: BTreeMap<InstanceId, MemberId>,
    /// The ids that are reserved for new members, with the time at which each reservation ends.
    pub(super) reserved: BTreeMap<MemberId, Moment>,
    /// The time at which members are removed that have not fetched their assignment.
    pub(super) sync_deadline: Option<Moment>,
    /// `true` if the consumer group exists according to the newest records.
    pub(super) is_recorded: bool,
    /// The time of its timer.
    pub(super) scheduled: Option<Moment>,
    /// The time to check whether an empty consumer group can be forgotten.
    pub(super) check_at: Moment,
    /// Has a meaning only while the consumer group is incremental.
    pub(super) incremental: Incremental,
    next_join_number: u64,
}

impl LiveGroup {
    /// Creates a consumer group without members from the image, or a new one. Its next generation is above `floor`.
    pub(super) fn load(id: GroupId, image: &GroupsImage, floor: GenerationId) -> Self {
        let (known, generation) = (image.group(&id), image.generation(&id).max(floor));
        let protocol_type = known.and_then(|group| group.protocol_type.clone());
        Self { is_recorded: known.is_some(), ..Self::new(id, generation, protocol_type) }
    }

    /// Creates a consumer group without members.
    pub(super) fn new(id: GroupId, generation: GenerationId, protocol_type: Option<ProtocolType>) -> Self {
        Self {
            id,
            phase: Phase::Empty,
            generation,
            decided: None,
            protocol_type,
            protocol: None,
            leader: None,
            members: BTreeMap::new(),
            statics: BTreeMap::new(),
            reserved: BTreeMap::new(),
            sync_deadline: None,
            is_recorded: false,
            scheduled: None,
            check_at: Moment::default(),
            incremental: Incremental::default(),
            next_join_number: 0,
        }
    }

    /// Creates the live state of a consumer group with members from the image, which lacks the volatile state of the
    /// previous leader.
    pub(super) fn restore(id: GroupId, group: &Group, context: &Context<'_>) -> Self {
        let now = context.now;
        let mut live = Self {
            phase: Phase::Stable,
            protocol: group.protocol.clone(),
            leader: group.leader.clone(),
            is_recorded: true,
            check_at: now,
            ..Self::new(id, group.generation, group.protocol_type.clone())
        };
        for member in &group.members {
            // The records do not say which members know their assignment. One that knows it would never ask again, so
            // all count as knowing it.
            let restored = live.add(member.clone(), now);
            (restored.is_recorded, restored.has_synced) = (true, group.is_assigned);
            restored.restart_session(now);
            restored.await_revocation(now);
        }
        let deadline = live.rebalance_deadline(now);
        let covers_all_partitions = !live.is_assigned_by_server() || live.covers_all_partitions(context);
        match (group.is_assigned, &group.leader) {
            _ if live.is_incremental() => incremental::resume(&mut live),
            (true, _) if covers_all_partitions => {}
            (false, Some(_)) => (live.phase, live.sync_deadline) = (Phase::Completing, Some(deadline)),
            // Without a leader and without assignments all members have to join again: some were removed, or the
            // generation was fenced.
            _ => live.phase = Phase::Preparing(JoinRound { deadline, delay: None }),
        }
        live
    }

    /// Starts the next generation.
    pub(super) fn advance(&mut self) {
        self.generation = self.generation.next();
        self.decided = Some(self.generation);
    }

    /// Returns whether the consumer group has no members and no reservations for new ones.
    pub(super) fn is_idle(&self) -> bool {
        matches!(self.phase, Phase::Empty | Phase::Dead) && self.reserved.is_empty()
    }

    /// Returns whether the image includes all decisions about the consumer group's members.
    pub(super) fn is_caught_up(&self, known: &Group) -> bool {
        known.members.is_empty() && self.decided.is_none_or(|decided| known.generation >= decided)
    }

    /// Adds a new member, which is in no generation yet.
    pub(super) fn add(&mut self, member: Member, now: Moment) -> &mut LiveMember {
        let (id, join_number) = (member.id.clone(), self.next_join_number);
        self.next_join_number += 1;
        self.statics.extend(member.instance.clone().map(|instance| (instance, id.clone())));
        self.members.entry(id).or_insert(LiveMember {
            member,
            join_number,
            is_recorded: false,
            session_deadline: now.plus_ms(limits::NEW_MEMBER_WAIT_MS),
            joining: None,
            syncing: None,
            has_synced: false,
            revocation_deadline: None,
            target: Vec::new(),
            reported: None,
        })
    }

    /// Removes a member and refuses its waiting requests.
    pub(super) fn remove(&mut self, id: &MemberId, step: &mut Step<'_>) -> Option<LiveMember> {
        let mut taken = self.members.remove(id)?;
        if let Some(instance) = &taken.member.instance {
            self.statics.remove(instance);
        }
        let unknown = self.unknown(Some(id), taken.member.instance.as_ref());
        taken.refuse(step, &unknown);
        Some(taken)
    }

    /// Checks that the consumer group has a member with this id, and that the instance id belongs to it.
    pub(super) fn identify(&self, member: &MemberId, instance: Option<&InstanceId>) -> Result<(), MemberError> {
        if let Some(instance) = instance {
            match self.statics.get(instance) {
                Some(current) if current == member => {}
                Some(_) => {
                    return Err(MemberError::FencedInstance { group: self.id.clone(), instance: instance.clone() });
                }
                None => return Err(self.unknown(Some(member), Some(instance))),
            }
        }
        match self.members.contains_key(member) {
            true => Ok(()),
            false => Err(self.unknown(Some(member), instance)),
        }
    }

    /// Returns the sender of a request after checking its identity and its generation.
    pub(super) fn member_of(&mut self, by: &Identity) -> Result<&mut LiveMember, MemberError> {
        self.identify(&by.member, by.instance.as_ref())?;
        let entry = self.members.get_mut(&by.member);
        let epoch = entry.as_ref().and_then(|entry| entry.member.progress.epoch);
        let (group, current, given) = (self.id.clone(), epoch.unwrap_or(self.generation), by.generation);
        match entry {
            Some(entry) if current == given => Ok(entry),
            Some(entry) if !entry.member.is_classic() => Err(match entry.member.progress.is_fenced {
                // librdkafka repeats a commit with a stale epoch until it succeeds, and does not join again before.
                true => super::member::unknown(&group, by),
                false => MemberError::StaleEpoch { group, current, given },
            }),
            _ => Err(MemberError::IllegalGeneration { group, current, given }),
        }
    }

    pub(super) fn unknown(&self, member: Option<&MemberId>, instance: Option<&InstanceId>) -> MemberError {
        MemberError::UnknownMember { group: self.id.clone(), member: member.cloned(), instance: instance.cloned() }
    }

    pub(super) fn has_members(&self) -> bool {
        !self.members.is_empty()
    }

    /// Returns whether the consumer group has members according to the newest record about them.
    pub(super) fn has_recorded_members(&self) -> bool {
        self.members.values().any(|member| member.is_recorded)
    }

    /// Returns whether the consumer group has members that follow the rules of `incremental`.
    pub(super) fn is_incremental(&self) -> bool {
        self.has_members() && self.protocol_type.as_ref().is_some_and(ProtocolType::is_incremental)
    }

    pub(super) fn is_assigned_by_server(&self) -> bool {
        self.protocol_type.as_ref().is_some_and(ProtocolType::is_session)
    }

    /// Returns whether the server's current assignments depend on a topic.
    pub(super) fn is_assigned_by_server_for(&self, topic: TopicId) -> bool {
        let is_read = || self.members.values().any(|member| member.member.may_read(topic));
        self.phase == Phase::Stable && (self.is_assigned_by_server() || self.is_incremental()) && is_read()
    }

    /// Returns whether the server has assigned as many partitions as the topics have now.
    fn covers_all_partitions(&self, context: &Context<'_>) -> bool {
        let members = || self.members.values().map(|entry| &entry.member);
        let owned: BTreeSet<_> = members().flat_map(Member::may_own).collect();
        let read: BTreeSet<_> = members().filter_map(|member| member.subscription.as_ref()).flatten().collect();
        let count = |topic: &TopicId| usize::try_from((context.partitions)(*topic)).unwrap_or(usize::MAX);
        owned.len() == read.into_iter().fold(0, |sum: usize, topic| sum.saturating_add(count(topic)))
    }

    /// Returns when a round that starts now ends: the member with the longest rebalance timeout decides.
    pub(super) fn rebalance_deadline(&self, now: Moment) -> Moment {
        let timeouts = self.members.values().map(|member| member.member.rebalance_timeout_ms);
        now.plus_ms(timeouts.max().unwrap_or(0).into())
    }

    pub(super) fn next_deadline(&self) -> Option<Moment> {
        let of_phase = match self.phase {
            Phase::Preparing(JoinRound { deadline, delay }) => Some(delay.map_or(deadline, |delay| delay.until)),
            Phase::Empty | Phase::Dead => self.reserved.is_empty().then_some(self.check_at),
            Phase::Stable if self.is_incremental() => self.incremental.deadline(),
            Phase::Completing | Phase::Stable => None,
        };
        let of_members = self.members.values().filter_map(LiveMember::deadline);
        let reserved = self.reserved.values().copied();
        of_phase.into_iter().chain(self.sync_deadline).chain(of_members).chain(reserved).min()
    }

    pub(super) fn state(&self) -> GroupState {
        match self.phase {
            Phase::Empty => GroupState::Empty,
            Phase::Preparing(_) => GroupState::PreparingRebalance,
            Phase::Completing => GroupState::CompletingRebalance,
            Phase::Stable if self.is_incremental() => incremental::state(self),
            Phase::Stable => GroupState::Stable,
            Phase::Dead => GroupState::Dead,
        }
    }

    /// Returns the answer to a member that has joined the current generation.
    pub(super) fn joined(&self, member: &MemberId) -> Joined {
        let leads = self.leader.as_ref() == Some(member);
        Joined {
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            member: member.clone(),
            skip_assignment: false,
            members: if leads { self.joined_members() } else { Vec::new() },
        }
    }

    pub(super) fn joined_members(&self) -> Vec<JoinedMember> {
        let metadata = |member: &Member| self.protocol.as_ref().map(|name| member.metadata(name)).unwrap_or_default();
        let joined = |LiveMember { member, .. }: &LiveMember| JoinedMember {
            id: member.id.clone(),
            instance: member.instance.clone(),
            metadata: metadata(member),
        };
        self.members.values().map(joined).collect()
    }

    /// Returns the answer to a member that fetches its assignment.
    pub(super) fn synced(&self, member: &LiveMember) -> Synced {
        Synced {
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            assignment: member.member.assignment.clone(),
        }
    }

    pub(super) fn rebalancing(&self) -> SyncError {
        SyncError::RebalanceInProgress(self.id.clone())
    }

    pub(super) fn superseded(&self) -> JoinError {
        JoinError::Superseded(self.id.clone())
    }

    pub(super) fn into_waiting(self) -> impl Iterator<Item = Ticket> {
        self.members.into_values().flat_map(|member| member.joining.into_iter().chain(member.syncing))
    }
}
