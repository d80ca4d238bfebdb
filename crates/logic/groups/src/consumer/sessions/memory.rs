//! The memory that the groups of a coordinator take, and the most that a command adds to it.

use std::collections::BTreeSet;

use highwater_types::{TopicId, TopicPartition};

use super::Sessions;
use super::live::LiveGroup;
use crate::consumer::command::{CommitOffsets, ConsumerHeartbeat, JoinGroup, SyncGroup};
use crate::consumer::{
    Assignment, Command, Context, GenerationId, GroupId, GroupsImage, InstanceId, Member, MemberId, OffsetTable,
    Protocol,
};
use crate::memory::{ITEM_BYTES, MEMBER_BYTES, OFFSET_BYTES, PARTITION_BYTES, TABLES_BYTES, items_bytes};

impl Sessions {
    /// Returns the sizes of the parts of all groups. A group may have several.
    pub(super) fn sizes<'a>(
        &'a self,
        image: &'a GroupsImage,
        context: &Context<'_>,
    ) -> impl Iterator<Item = (&'a GroupId, usize)> {
        let committed = image.groups().map(|(id, group)| (id, table_bytes(&group.offsets)));
        let pending = image.pending_offsets().map(|(id, offsets)| {
            (id, MEMBER_BYTES + offsets_growth(None, offsets.iter().map(|(at, it)| (*at, it.metadata.len()))))
        });
        let live = self.live.iter().map(|(id, group)| (id, live_bytes(group, context)));
        committed.chain(pending).chain(live).chain(self.share.image().sizes(context))
    }

    /// Returns the group that a command may create or enlarge, and by how much.
    pub(super) fn growth<'c>(
        &self,
        image: &GroupsImage,
        command: &'c Command,
        context: &Context<'_>,
    ) -> Option<(&'c GroupId, usize)> {
        let table = |group| image.group(group).map(|group| &group.offsets);
        let texts = |commit: &'c CommitOffsets| commit.offsets.iter().map(|(at, new)| (*at, new.metadata.len()));
        Some(match command {
            Command::Join(join) => (&join.group, self.join_growth(join, context)),
            Command::Sync(sync) => (&sync.group, sync_growth(self.live.get(&sync.group)?, sync)),
            Command::ConsumerHeartbeat(beat) => (&beat.group, self.heartbeat_growth(beat, context)?),
            Command::CommitOffsets(commit) => (&commit.group, offsets_growth(table(&commit.group), texts(commit))),
            Command::CommitInTransaction(commit, _) => {
                (&commit.group, MEMBER_BYTES + offsets_growth(None, texts(commit)))
            }
            Command::SeekOffsets(seek) => {
                (&seek.group, offsets_growth(table(&seek.group), seek.offsets.iter().map(|(at, _)| (*at, 0))))
            }
            Command::Share(command) => self.share.image().growth(command, context)?,
            _ => return None,
        })
    }

    fn join_growth(&self, join: &JoinGroup, context: &Context<'_>) -> usize {
        let (group, topics) = (self.live.get(&join.group), join.subscription.as_deref().unwrap_or_default());
        let known = group.and_then(|group| member_of(group, join.member.as_ref(), join.instance.as_ref()));
        let is_assigned = join.protocol_type.is_session() || group.is_some_and(LiveGroup::is_incremental);
        let bytes = MEMBER_BYTES + protocols_bytes(&join.protocols) + 2 * size_of_val(topics);
        bytes.saturating_sub(known.map_or(0, member_bytes))
            + group_growth(group, topics.iter().copied().filter(|_| is_assigned), context)
    }

    fn heartbeat_growth(&self, beat: &ConsumerHeartbeat, context: &Context<'_>) -> Option<usize> {
        let (group, changes) = (self.live.get(&beat.group), &beat.changes);
        let known = group.and_then(|group| member_of(group, beat.member.as_ref(), beat.instance.as_ref()));
        if beat.epoch < GenerationId::JOINING || (known.is_none() && beat.is_plain()) {
            return None;
        }
        let (names, had) = (changes.topics.as_deref().unwrap_or_default(), known.map(|known| &known.interest));
        let of_names = names_bytes(names).saturating_sub(had.map_or(0, |had| names_bytes(&had.topics)));
        let of_pattern = names_bytes(&changes.pattern).saturating_sub(had.map_or(0, |had| names_bytes(&had.pattern)));
        let topics = names.iter().filter_map(|name| (context.topic_id)(name)).chain(changes.matched.iter().copied());
        let added: Vec<_> = topics.filter(|topic| known.is_none_or(|known| !known.may_read(*topic))).collect();
        let of_member = known.map_or(MEMBER_BYTES, |_| 0) + of_names + of_pattern + 2 * size_of_val(added.as_slice());
        // A member may report any partitions as its own. Those that the server gave it are counted already.
        let given = known.map_or(0, |known| known.assignment.partitions().len() + known.owned.len());
        let reported = changes.owned.as_ref().map_or(0, Vec::len).saturating_sub(given) * size_of::<TopicPartition>();
        Some(of_member + reported + group_growth(group, added, context))
    }
}

fn member_of<'g>(group: &'g LiveGroup, id: Option<&MemberId>, instance: Option<&InstanceId>) -> Option<&'g Member> {
    let id = instance.and_then(|instance| group.statics.get(instance)).or(id)?;
    Some(&group.members.get(id)?.member)
}

fn members(group: &LiveGroup) -> impl Iterator<Item = &Member> {
    group.members.values().map(|entry| &entry.member)
}

fn live_bytes(group: &LiveGroup, context: &Context<'_>) -> usize {
    let is_assigned = group.is_assigned_by_server() || group.is_incremental();
    let topics: BTreeSet<_> = members(group).filter(|_| is_assigned).flat_map(Member::topics).copied().collect();
    let reported = group.members.values().filter_map(|entry| entry.reported.as_deref()).map(size_of_val);
    let of_members = members(group).map(|member| member_bytes(member) + assignment_bytes(member));
    group_growth(None, topics, context)
        + group.reserved.len() * MEMBER_BYTES
        + of_members.chain(reported).sum::<usize>()
}

/// Returns what a group needs, beside a member, so that the server can assign that member's topics.
fn group_growth(group: Option<&LiveGroup>, topics: impl IntoIterator<Item = TopicId>, context: &Context<'_>) -> usize {
    let is_new = |topic: &TopicId| group.is_none_or(|group| !members(group).any(|member| member.may_read(*topic)));
    let partitions: usize = topics.into_iter().filter(is_new).map(|topic| (context.partitions)(topic) as usize).sum();
    group.map_or(TABLES_BYTES, |_| 0) + partitions * PARTITION_BYTES
}

fn member_bytes(member: &Member) -> usize {
    let names = names_bytes(member.interest.topics.iter().chain(&member.interest.pattern));
    MEMBER_BYTES + protocols_bytes(&member.protocols) + 2 * size_of_val(member.topics()) + names
}

fn names_bytes<'a>(names: impl IntoIterator<Item = &'a String>) -> usize {
    items_bytes(names.into_iter().map(String::len))
}

fn protocols_bytes(protocols: &[Protocol]) -> usize {
    items_bytes(protocols.iter().map(|protocol| protocol.name.as_str().len() + protocol.metadata.len()))
}

fn assignment_bytes(member: &Member) -> usize {
    match &member.assignment {
        Assignment::Opaque(bytes) => 2 * bytes.len(),
        Assignment::Partitions(_) => 0,
    }
}

fn sync_growth(group: &LiveGroup, sync: &SyncGroup) -> usize {
    match sync.assignments.iter().map(|(_, bytes)| 2 * bytes.len()).sum::<usize>() {
        0 => 0,
        bytes => bytes.saturating_sub(members(group).map(assignment_bytes).sum()),
    }
}

fn table_bytes(table: &OffsetTable) -> usize {
    table.topics().len() * ITEM_BYTES + table.len() * OFFSET_BYTES + table.metadata_bytes()
}

/// Returns what offsets with texts of these lengths add to a table.
fn offsets_growth(table: Option<&OffsetTable>, offsets: impl Iterator<Item = (TopicPartition, usize)>) -> usize {
    let mut last_topic = None;
    let growth = |(at, text): (TopicPartition, usize)| match table.and_then(|table| table.get(at)) {
        Some(known) => text.saturating_sub(known.metadata.len()),
        None if last_topic.replace(at.topic) == Some(at.topic) => OFFSET_BYTES + text,
        None => ITEM_BYTES + OFFSET_BYTES + text,
    };
    offsets.map(growth).sum()
}
