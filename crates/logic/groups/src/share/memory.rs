//! The memory that share groups take, and the most that a command adds to it.

use highwater_types::TopicName;

use super::image::Group;
use super::{Command, Heartbeat, Request, ShareImage};
use crate::consumer::{Context, GroupId};
use crate::memory::{ITEM_BYTES, MEMBER_BYTES, TABLES_BYTES, items_bytes};

/// A partition that a member was told to fetch from.
const PARTITION_BYTES: usize = 16;

impl ShareImage {
    pub(crate) fn sizes<'a>(&'a self, context: &Context<'_>) -> impl Iterator<Item = (&'a GroupId, usize)> {
        let bytes = |group: &Group| {
            let members: usize = group.members.values().map(|member| member_bytes(&member.topics)).sum();
            TABLES_BYTES + group.topics.len() * ITEM_BYTES + members + topics_bytes(group.subscribers.keys(), context)
        };
        self.groups.iter().map(move |(id, group)| (id, bytes(group)))
    }

    pub(crate) fn growth<'c>(&self, command: &'c Command, context: &Context<'_>) -> Option<(&'c GroupId, usize)> {
        let Command::Group(id, request) = command else { return None };
        let group = self.groups.get(id);
        let bytes = match request {
            Request::AddTopics(topics) => {
                topics.iter().filter(|topic| group.is_none_or(|group| !group.topics.contains(topic))).count()
                    * ITEM_BYTES
            }
            Request::Heartbeat(Heartbeat { member, topics: Some(topics), epoch: Heartbeat::JOIN.., .. }) => {
                let had = group.and_then(|group| group.members.get(member)).map_or(0, |it| member_bytes(&it.topics));
                let added = topics.iter().filter(|name| group.is_none_or(|it| !it.subscribers.contains_key(*name)));
                member_bytes(topics).saturating_sub(had) + topics_bytes(added, context)
            }
            _ => return None,
        };
        Some((id, bytes + group.map_or(TABLES_BYTES, |_| 0)))
    }
}

fn member_bytes<'a>(topics: impl IntoIterator<Item = &'a TopicName>) -> usize {
    MEMBER_BYTES + items_bytes(topics.into_iter().map(|name| name.as_str().len()))
}

/// Returns the memory for the subscribers and the assignments of topics.
fn topics_bytes<'a>(names: impl Iterator<Item = &'a TopicName>, context: &Context<'_>) -> usize {
    let partitions = |name: &TopicName| (context.topic_id)(name.as_str()).map_or(0, context.partitions) as usize;
    names.map(|name| 2 * ITEM_BYTES + partitions(name) * PARTITION_BYTES).sum()
}
