//! The decisions about share groups, on the leader of their coordinator.
//!
//! Invariants:
//! - The image in here runs ahead of the committed one by the records in flight.
//! - Every member has a session, and every session has a timer.
//! - A subscriber loses a partition only after another one has been told to fetch from it.

use std::collections::{BTreeMap, BTreeSet};

use highwater_types::{TopicId, TopicName};

use super::assignor::overlapping;
use super::image::Group;
use super::record::Change;
use super::{
    Answer, Assignment, Command, Description, Heartbeat, MEMBERS_MAX, Member, MemberDescription, Record, Request,
    ShareError, ShareImage,
};
use crate::consumer::{Context, GroupId, MemberId, Moment, limits};

type Key = (GroupId, MemberId);

#[derive(Debug)]
struct ShareMemberSession {
    deadline: Moment,
    /// The epoch and the partitions that this leader last told the member.
    told: Option<(i32, Assignment)>,
}

#[derive(Debug, Default)]
pub(crate) struct ShareSessions {
    image: ShareImage,
    sessions: BTreeMap<Key, ShareMemberSession>,
    timers: BTreeSet<(Moment, Key)>,
    records: Vec<Record>,
}

impl ShareSessions {
    /// Starts the session of every member in the image again.
    pub(crate) fn new(image: &ShareImage, now: Moment) -> Self {
        let mut sessions = Self { image: image.clone(), ..Self::default() };
        for (id, group) in image.groups.iter() {
            group.members.values().for_each(|member| sessions.renew(id, member, now, None));
        }
        sessions
    }

    pub(crate) fn has(&self, group: &GroupId) -> bool {
        self.image.has(group)
    }

    pub(crate) const fn image(&self) -> &ShareImage {
        &self.image
    }

    /// Returns the records of the decisions since the last call.
    pub(crate) fn take_records(&mut self) -> Vec<Record> {
        std::mem::take(&mut self.records)
    }

    pub(crate) fn remove_topic(&mut self, topic: TopicId) {
        self.image.remove_topic(topic);
    }

    pub(crate) fn next_deadline(&self) -> Option<Moment> {
        self.timers.first().map(|(due, _)| *due)
    }

    /// Removes a bounded number of the members whose sessions have ended.
    pub(crate) fn expire(&mut self, now: Moment) {
        let due = self.timers.iter().take_while(|(due, _)| *due <= now).take(limits::TICK_GROUPS_MAX);
        for key in due.map(|(_, key)| key.clone()).collect::<Vec<_>>() {
            self.remove(key);
        }
    }

    pub(crate) fn decide(&mut self, command: Command, context: &Context<'_>) -> Result<Answer, ShareError> {
        let Command::Group(id, request) = command else {
            return Ok(Answer::List(self.image.groups.iter().map(|(id, group)| (id.clone(), group.state())).collect()));
        };
        request.check()?;
        if request.creates_group() && !self.has(&id) {
            if self.image.groups.len() >= limits::COORDINATOR_GROUPS_MAX {
                return Err(ShareError::TooManyGroups);
            }
            self.record(&id, Change::TopicsAdded { topics: Vec::new() });
        }
        let group = self.group(&id)?;
        let change = match request {
            Request::Heartbeat(beat) => return self.heartbeat(&id, beat, context),
            Request::Describe => return Ok(Answer::Describe(self.describe(&id, group, context))),
            Request::Topics { must_be_empty } if !must_be_empty || group.members.is_empty() => {
                return Ok(Answer::Topics(group.topics.clone()));
            }
            Request::AddTopics(topics) if group.members.is_empty() => Change::TopicsAdded { topics },
            Request::RemoveTopics(topics) if group.members.is_empty() => Change::TopicsRemoved { topics },
            Request::Delete if group.members.is_empty() => Change::Deleted,
            _ => return Err(ShareError::NotEmpty(id)),
        };
        self.record(&id, change);
        Ok(Answer::Done)
    }

    fn heartbeat(&mut self, id: &GroupId, beat: Heartbeat, context: &Context<'_>) -> Result<Answer, ShareError> {
        let Heartbeat { member, epoch, rack, topics, client, session_timeout_ms } = beat;
        let group = self.group(id)?;
        let known = group.members.get(&member);
        match (known, epoch) {
            (None, Heartbeat::JOIN) if group.members.len() < MEMBERS_MAX => {}
            (None, Heartbeat::JOIN) => return Err(ShareError::GroupFull(id.clone())),
            (None, _) => return Err(ShareError::UnknownMember(id.clone(), member)),
            (Some(_), Heartbeat::LEAVE) => {
                self.remove((id.clone(), member));
                return Ok(Answer::Heartbeat { epoch, assignment: None });
            }
            (Some(_), _) if epoch > group.epoch => return Err(ShareError::FencedEpoch(id.clone(), epoch)),
            // An older epoch does no harm, because no partition belongs to one member alone.
            (Some(_), _) => {}
        }
        // Clients repeat their subscription when they may have missed an answer.
        let known_epoch = topics.is_none().then_some(epoch);
        let topics = topics.map(Vec::from_iter).or_else(|| Some(known?.topics.clone())).unwrap_or_default();
        let member =
            Member { id: member, rack: rack.or_else(|| known?.rack.clone()), client, session_timeout_ms, topics };
        if known != Some(&member) {
            self.record(id, Change::MemberSet(member.clone()));
        }
        self.tell(id, &member, known_epoch, context)
    }

    /// Answers the heartbeat of a member that stays.
    fn tell(
        &mut self,
        id: &GroupId,
        member: &Member,
        known_epoch: Option<i32>,
        context: &Context<'_>,
    ) -> Result<Answer, ShareError> {
        let group = self.group(id)?;
        let (assignment, told) = (self.assign(id, group, member, context), self.told(id, &member.id));
        let is_known = told.is_some_and(|(epoch, told)| Some(*epoch) == known_epoch && *told == assignment);
        // Other partitions come with another epoch, so that the next heartbeat shows whether they have arrived.
        let needs_epoch = told.is_some_and(|(epoch, told)| *epoch == group.epoch && *told != assignment);
        let topics: Vec<TopicId> = assignment.keys().filter(|topic| !group.topics.contains(topic)).copied().collect();
        if needs_epoch || !topics.is_empty() {
            self.record(id, Change::TopicsAdded { topics });
        }
        let epoch = self.group(id)?.epoch;
        let answer = Answer::Heartbeat { epoch, assignment: (!is_known).then(|| assignment.clone()) };
        self.renew(id, member, context.now, Some((epoch, assignment)));
        Ok(answer)
    }

    /// Returns the partitions that are due to a member, and those that it keeps until another member has them.
    fn assign(&self, id: &GroupId, group: &Group, member: &Member, context: &Context<'_>) -> Assignment {
        let in_topic = |name: &TopicName| {
            let (topic, subscribers) = ((context.topic_id)(name.as_str())?, group.subscribers.get(name)?);
            let place = u32::try_from(subscribers.binary_search(&member.id).ok()?).ok()?;
            let (count, partitions) = (u32::try_from(subscribers.len()).ok()?, (context.partitions)(topic));
            let held_by = |member: &MemberId| self.told(id, member)?.1.get(&topic);
            let is_taken = |partition: &u32| {
                let next = overlapping(*partition, partitions, count).filter_map(|at| subscribers.get(at as usize));
                next.filter_map(held_by).any(|held| held.contains(partition))
            };
            let due = overlapping(place, count, partitions);
            let kept = held_by(&member.id).into_iter().flatten().filter(|one| !due.contains(one) && !is_taken(one));
            Some((topic, kept.copied().chain(due.clone()).collect()))
        };
        member.topics.iter().filter_map(in_topic).collect()
    }

    fn describe(&self, id: &GroupId, group: &Group, context: &Context<'_>) -> Description {
        let describe = |member: &Member| {
            let told = self.told(id, &member.id).cloned();
            let (epoch, assignment) = told.unwrap_or_else(|| (group.epoch, self.assign(id, group, member, context)));
            MemberDescription { member: member.clone(), epoch, assignment }
        };
        Description {
            state: group.state(),
            epoch: group.epoch,
            members: group.members.values().map(describe).collect(),
        }
    }

    fn group(&self, id: &GroupId) -> Result<&Group, ShareError> {
        self.image.groups.get(id).map(|group| &**group).ok_or_else(|| ShareError::NotFound(id.clone()))
    }

    fn told(&self, id: &GroupId, member: &MemberId) -> Option<&(i32, Assignment)> {
        self.sessions.get(&(id.clone(), member.clone()))?.told.as_ref()
    }

    fn record(&mut self, id: &GroupId, change: Change) {
        let epoch = self.group(id).map_or(0, |group| group.epoch.saturating_add(1));
        let record = Record { group: id.clone(), epoch, change };
        self.image.replay(&record);
        self.records.push(record);
    }

    fn renew(&mut self, id: &GroupId, member: &Member, now: Moment, told: Option<(i32, Assignment)>) {
        let (key, deadline) = ((id.clone(), member.id.clone()), now.plus_ms(member.session_timeout_ms.into()));
        self.end_session(&key);
        self.timers.insert((deadline, key.clone()));
        self.sessions.insert(key, ShareMemberSession { deadline, told });
    }

    fn remove(&mut self, key: Key) {
        self.end_session(&key);
        self.record(&key.0, Change::MemberRemoved { member: key.1 });
    }

    fn end_session(&mut self, key: &Key) {
        if let Some((key, session)) = self.sessions.remove_entry(key) {
            self.timers.remove(&(session.deadline, key));
        }
    }
}
