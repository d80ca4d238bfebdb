//! The image: the committed state of the consumer groups of one coordinator. Every replica has it.
//!
//! Owns: consumer groups with members, generation, assignments and committed offsets; [`GroupsImage::replay`], its only
//! mutation; and (in `snapshot`) its encoding.
//!
//! Never: holds sessions, deadlines, or waiting requests.
//!
//! Invariants:
//! - `replay` is total: a record about a consumer group or a member that is gone changes nothing.
//! - The generation of a consumer group never decreases. Of all deleted groups one number is kept, above which the
//!   generations of new groups begin, so a group that reuses a name never reuses a generation.
//! - A cloned image never changes: consumer groups are behind `Arc`s and are copied on the first write, so a snapshot can
//!   be written while further records are replayed.

mod creators;
mod snapshot;
mod transactions;

use std::collections::BTreeMap;
use std::sync::Arc;

use highwater_types::{LogIndex, Timestamp, TopicId};

use super::ids::{GenerationId, GroupId, MemberId, ProtocolName, ProtocolType};
use super::member::{Assignment, Member};
use super::offsets::{CommittedOffset, OffsetTable};
use super::record::{Generation, GroupRecord};

/// The committed state of one consumer group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Group {
    /// The newest generation.
    pub generation: GenerationId,
    /// The type of its current or last members.
    pub protocol_type: Option<ProtocolType>,
    /// The protocol that its members agreed on.
    pub protocol: Option<ProtocolName>,
    /// The member that assigns.
    pub leader: Option<MemberId>,
    /// `true` if the assignments of this generation stand.
    pub is_assigned: bool,
    /// The start of this generation; `None` when the consumer group never had members.
    pub started_at: Option<Timestamp>,
    /// Its members, in the order in which they joined.
    pub members: Vec<Member>,
    /// Its committed offsets.
    pub offsets: OffsetTable,
}

impl Group {
    /// Returns since when it has been without members; `None` while it has members, and when it never had any.
    pub fn empty_since(&self) -> Option<Timestamp> {
        self.started_at.filter(|_| self.members.is_empty())
    }

    fn start(&mut self, started: &Generation) {
        self.generation = started.generation;
        self.protocol_type.clone_from(&started.protocol_type);
        self.protocol.clone_from(&started.protocol);
        self.leader.clone_from(&started.leader);
        self.is_assigned = started.is_assigned;
        self.started_at = Some(started.started_at);
        self.members.clone_from(&started.members);
    }

    fn assign(&mut self, assignments: &[(MemberId, bytes::Bytes)]) {
        let by_member: BTreeMap<_, _> = assignments.iter().map(|(member, bytes)| (member, bytes)).collect();
        for member in &mut self.members {
            let given = by_member.get(&member.id).map(|bytes| (*bytes).clone());
            member.assignment = Assignment::Opaque(given.unwrap_or_default());
        }
        self.is_assigned = true;
    }

    /// Removes members. The remaining ones have to rebalance; clearing the leader and the assignments tells the next
    /// leader so.
    fn remove_members(&mut self, members: &[MemberId]) {
        let before = self.members.len();
        self.members.retain(|member| !members.contains(&member.id));
        if self.members.len() < before {
            (self.leader, self.is_assigned) = (None, false);
        }
    }

    fn put(&mut self, new: &Member) {
        match self.members.iter_mut().find(|member| member.id == new.id) {
            Some(member) => member.clone_from(new),
            None => self.members.push(new.clone()),
        }
    }

    fn replace(&mut self, old: &MemberId, new: &Member) {
        // The new id matches as well, because a second replay finds the member already renamed.
        if let Some(member) = self.members.iter_mut().find(|member| member.id == *old || member.id == new.id) {
            member.clone_from(new);
            if self.leader.as_ref() == Some(old) {
                self.leader = Some(new.id.clone());
            }
        }
    }
}

/// The consumer groups of one coordinator. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupsImage {
    revision: Option<LogIndex>,
    deleted_generation: GenerationId,
    groups: BTreeMap<GroupId, Arc<Group>>,
    transactions: Arc<transactions::Transactions>,
    pub(super) share: crate::share::ShareImage,
    /// Has only groups that exist.
    creators: Arc<creators::Creators>,
}

impl GroupsImage {
    /// Returns the index of the last log entry that the image includes.
    pub fn revision(&self) -> Option<LogIndex> {
        self.revision
    }

    pub fn group(&self, group: &GroupId) -> Option<&Group> {
        self.groups.get(group).map(|group| &**group)
    }

    /// Returns the consumer groups, sorted by id.
    pub fn groups(&self) -> impl ExactSizeIterator<Item = (&GroupId, &Group)> {
        self.groups.iter().map(|(id, group)| (id, &**group))
    }

    /// Returns the consumer groups after one, or all of them, sorted by id.
    pub(crate) fn groups_after(&self, after: Option<&GroupId>) -> impl Iterator<Item = (&GroupId, &Group)> {
        use std::ops::Bound::{Excluded, Unbounded};
        let from = after.map_or(Unbounded, Excluded);
        self.groups.range::<GroupId, _>((from, Unbounded)).map(|(id, group)| (id, &**group))
    }

    pub fn len(&self) -> usize {
        self.groups.len()
    }

    /// Returns whether the image has no consumer groups.
    pub fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// Returns the generation of a consumer group, or the one above which its first generation would begin.
    pub fn generation(&self, group: &GroupId) -> GenerationId {
        let known = self.group(group).map(|group| group.generation);
        known.filter(|generation| *generation > GenerationId::default()).unwrap_or(self.deleted_generation)
    }

    /// Returns the image for a restored cluster, which has only some topics, and neither the members of consumer groups nor
    /// any transaction.
    #[must_use]
    pub fn restored(mut self, has_topic: impl Fn(TopicId) -> bool, now: Timestamp) -> Self {
        for group in self.groups.values_mut().map(Arc::make_mut) {
            for (at, committed) in std::mem::take(&mut group.offsets).iter().filter(|(at, _)| has_topic(at.topic)) {
                // The epoch may be lost, and the time without a cluster must not let the offset expire.
                group.offsets.set(at, &CommittedOffset { leader_epoch: None, committed_at: now, ..committed });
            }
            group.members.clear();
            (group.protocol, group.leader, group.is_assigned) = (None, None, true);
            group.started_at = group.started_at.map(|_| now);
        }
        Self { transactions: Arc::default(), ..self }
    }

    /// Replays one log entry. An entry that the image includes already changes nothing, so a snapshot may be newer than
    /// the place in the log from which replay continues. Returns whether the entry was new.
    pub fn replay_entry(&mut self, index: LogIndex, records: &[GroupRecord]) -> bool {
        if self.revision.is_some_and(|revision| index <= revision) {
            return false;
        }
        records.iter().for_each(|record| self.replay(record));
        self.revision = Some(index);
        true
    }

    /// Replays one record.
    pub fn replay(&mut self, record: &GroupRecord) {
        match record {
            GroupRecord::GenerationStarted(started) => {
                let group = self.group_or_new(&started.group);
                if group.generation <= started.generation {
                    group.start(started);
                }
            }
            GroupRecord::Assigned { group, generation, assignments } => self.change(group, |group| {
                if group.generation == *generation {
                    group.assign(assignments);
                }
            }),
            GroupRecord::GenerationRaised { group, generation, protocol } => self.change(group, |group| {
                if group.generation <= *generation {
                    (group.generation, group.protocol) = (*generation, protocol.clone());
                }
            }),
            GroupRecord::MemberChanged { group, member } => self.change(group, |group| group.put(member)),
            GroupRecord::MembersRemoved { group, members } => {
                self.change(group, |group| group.remove_members(members));
            }
            GroupRecord::MemberReplaced { group, old, member } => {
                self.change(group, |group| group.replace(old, member));
            }
            GroupRecord::OffsetsCommitted { group, offsets, .. } => {
                let group = self.group_or_new(group);
                offsets.iter().for_each(|(at, committed)| group.offsets.set(*at, committed));
            }
            GroupRecord::OffsetsBegun { group, offsets, .. } => {
                let group = self.group_or_new(group);
                for (at, begun) in offsets {
                    if !group.offsets.contains(*at) {
                        group.offsets.set(*at, begun);
                    }
                }
            }
            GroupRecord::OffsetsDeleted { group, partitions } => self.change(group, |group| {
                partitions.iter().for_each(|at| group.offsets.remove_if(*at, |_| true));
            }),
            GroupRecord::OffsetsExpired { group, committed_until, partitions } => self.change(group, |group| {
                partitions.iter().for_each(|at| group.offsets.remove_if(*at, |when| when <= *committed_until));
            }),
            GroupRecord::GroupDeleted { group } => self.remove(group),
            GroupRecord::GroupExpired { group } => {
                if self.group(group).is_some_and(|group| group.members.is_empty() && group.offsets.is_empty()) {
                    self.remove(group);
                }
            }
            GroupRecord::TopicDeleted { topic } => self.remove_topic(*topic),
            GroupRecord::CreatorSet { group, user } => self.set_creator(group, user),
            GroupRecord::Share(record) => self.replay_share(record),
            GroupRecord::TransactionChanged { id, status } => self.set_status(id, status.as_ref()),
            GroupRecord::OffsetsPending { group, offsets, transaction, .. } => {
                self.add_pending((transaction.clone(), group.clone()), offsets);
            }
            GroupRecord::TransactionEnded { transaction, is_commit } => self.end_pending(transaction, *is_commit),
        }
    }

    /// Returns a consumer group, created with generation 0 when it is missing. It does not start at `deleted_generation`:
    /// the deletion of another group may have raised that number after the first generation of this one was decided.
    /// `deleted_generation` counts where generations are decided, not where they are replayed.
    fn group_or_new(&mut self, group: &GroupId) -> &mut Group {
        Arc::make_mut(self.groups.entry(group.clone()).or_default())
    }

    fn change(&mut self, group: &GroupId, change: impl FnOnce(&mut Group)) {
        if let Some(group) = self.groups.get_mut(group) {
            change(Arc::make_mut(group));
        }
    }

    fn remove(&mut self, group: &GroupId) {
        if let Some(removed) = self.groups.remove(group) {
            self.deleted_generation = self.deleted_generation.max(removed.generation);
            self.forget_creator(group);
        }
    }

    fn replay_share(&mut self, record: &crate::share::Record) {
        self.share.replay(record);
        self.forget_creator(&record.group);
    }

    fn remove_topic(&mut self, topic: TopicId) {
        self.remove_pending_of(topic);
        self.share.remove_topic(topic);
        let holds = |group: &Group| group.offsets.topics().any(|(held, _)| held == topic);
        for group in self.groups.values_mut().filter(|group| holds(group)) {
            Arc::make_mut(group).offsets.remove_topic(topic);
        }
    }
}

#[cfg(test)]
mod tests {
    use highwater_types::{Offset, PartitionId, TopicPartition};

    use super::*;
    use crate::consumer::record::{decode, encode};

    fn started(group: &GroupId, generation: i32) -> GroupRecord {
        GroupRecord::GenerationStarted(Generation {
            group: group.clone(),
            generation: GenerationId::new(generation),
            protocol_type: None,
            protocol: None,
            leader: None,
            is_assigned: true,
            started_at: Timestamp::default(),
            members: Vec::new(),
        })
    }

    #[test]
    fn a_deleted_group_does_not_outrun_the_generation_of_another() {
        let (old, new) = (GroupId::new("old").unwrap(), GroupId::new("new").unwrap());
        let committed = GroupRecord::OffsetsCommitted {
            group: new.clone(),
            committed_at: Timestamp::default(),
            offsets: Vec::new(),
        };
        let mut image = GroupsImage::default();
        // The third record was decided before the second one was committed.
        for record in [started(&old, 6), GroupRecord::GroupDeleted { group: old.clone() }, committed, started(&new, 3)]
        {
            image.replay(&record);
        }
        assert_eq!(image.generation(&new), GenerationId::new(3));
        assert_eq!(image.generation(&old), GenerationId::new(6));
        // Within one consumer group the generation never decreases.
        image.replay(&started(&new, 2));
        assert_eq!(image.generation(&new), GenerationId::new(3));
    }

    #[test]
    fn where_reading_begins_does_not_undo_what_was_read() {
        let group = GroupId::new("readers").unwrap();
        let topic = TopicId::from_bytes([1; 16]);
        let at = |partition| TopicPartition { topic, partition: PartitionId::new(partition) };
        let committed = |offset| CommittedOffset { offset: Offset::new(offset).unwrap(), ..CommittedOffset::default() };
        let (committed_at, group_of) = (Timestamp::default(), || group.clone());
        let records = [
            GroupRecord::OffsetsCommitted { group: group_of(), committed_at, offsets: vec![(at(0), committed(7))] },
            // Decided before the record above was committed.
            GroupRecord::OffsetsBegun {
                group: group_of(),
                committed_at,
                offsets: vec![(at(0), committed(3)), (at(1), committed(4))],
            },
        ];
        let mut image = GroupsImage::default();
        let again = decode(&encode(&records)).unwrap();
        assert_eq!(again, records);
        again.iter().chain(&records).for_each(|record| image.replay(record));
        let offset = |partition| image.group(&group).unwrap().offsets.get(at(partition)).unwrap().offset.get();
        assert_eq!((offset(0), offset(1)), (7, 4));
    }
}
