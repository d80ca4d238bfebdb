//! The encoding of the image. Equal images have equal encodings.

use std::sync::Arc;

use bytes::Bytes;
use highwater_types::{TopicPartition, message, wire};

use super::{Group, GroupsImage};
use crate::consumer::columns::timed_offsets;
use crate::consumer::ids::GroupId;
use crate::consumer::offsets::CommittedOffset;
use crate::consumer::record::{DecodeError, FORMAT, Generation};

message! {
    GroupsImage { revision = 1, deleted_generation = 2, groups = 3 with groups, transactions = 4, share = 10, creators = 11 }
}

struct GroupState {
    generation: Generation,
    /// `true` if the consumer group ever had members. Then its generation says when the newest one started.
    had_members: bool,
    offsets: Vec<(TopicPartition, CommittedOffset)>,
}

message! { GroupState { generation = 1, had_members = 2, offsets = 3 with timed_offsets } }

impl GroupsImage {
    /// Encodes the image.
    pub fn to_bytes(&self) -> Bytes {
        wire::encode(FORMAT, self)
    }

    /// Decodes an image that [`GroupsImage::to_bytes`] encoded.
    ///
    /// # Errors
    /// [`DecodeError`] when this version does not understand every part.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        wire::decode(FORMAT, bytes)
    }
}

mod groups {
    use std::collections::BTreeMap;

    use highwater_types::wire::{Field, Fields, put};

    use super::{Arc, DecodeError, Group, GroupId, GroupState};

    type Groups = BTreeMap<GroupId, Arc<Group>>;

    pub(super) fn write(groups: &Groups, number: u32, out: &mut Vec<u8>) {
        groups.iter().for_each(|(id, group)| put(number, &GroupState::new(id, group), out));
    }

    pub(super) fn read(fields: &Fields<'_>, number: u32) -> Result<Groups, DecodeError> {
        Ok(Vec::read(fields, number)?.into_iter().map(GroupState::into_group).collect())
    }
}

impl GroupState {
    fn new(id: &GroupId, group: &Group) -> Self {
        let generation = Generation {
            group: id.clone(),
            generation: group.generation,
            protocol_type: group.protocol_type.clone(),
            protocol: group.protocol.clone(),
            leader: group.leader.clone(),
            is_assigned: group.is_assigned,
            started_at: group.started_at.unwrap_or_default(),
            members: group.members.clone(),
        };
        Self { generation, had_members: group.started_at.is_some(), offsets: group.offsets.iter().collect() }
    }

    fn into_group(self) -> (GroupId, Arc<Group>) {
        let mut group = Group::default();
        group.start(&self.generation);
        group.started_at = group.started_at.filter(|_| self.had_members);
        self.offsets.iter().for_each(|(at, committed)| group.offsets.set(*at, committed));
        (self.generation.group, Arc::new(group))
    }
}
