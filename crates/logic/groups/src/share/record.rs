//! The records of share groups.

use std::fmt;

use highwater_types::{TopicId, TopicName, message, oneof};

use crate::consumer::ids::checked_text;
use crate::consumer::record::Words;
use crate::consumer::{Client, GroupId, MemberId, limits};

checked_text! {
    /// The rack that a member reports, for display.
    Rack, "rack", 1..=limits::CLIENT_TEXT_BYTES_MAX
}

/// A member of a share group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The id that its client has chosen.
    pub id: MemberId,
    pub rack: Option<Rack>,
    pub client: Client,
    /// The time without a heartbeat after which it is removed, in milliseconds.
    pub session_timeout_ms: u32,
    /// The topics that it subscribes to, sorted. They need not exist.
    pub topics: Vec<TopicName>,
}

message! { Member { id = 1, rack = 2, client, session_timeout_ms = 5, topics = 6 } }

/// A change of a share group. The first one creates the group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub(crate) group: GroupId,
    /// The epoch of the group after the change.
    pub(super) epoch: i32,
    pub(super) change: Change,
}

message! { Record { group = 1, epoch = 2, change = 3 } }

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Change {
    MemberSet(Member),
    MemberRemoved {
        member: MemberId,
    },
    /// The group may have queues in these topics. Without topics, only the epoch changes.
    TopicsAdded {
        topics: Vec<TopicId>,
    },
    TopicsRemoved {
        topics: Vec<TopicId>,
    },
    Deleted,
}

oneof! {
    Change {
        MemberSet(member) = 1,
        MemberRemoved { member = 1 } = 2,
        TopicsAdded { topics = 1 } = 3,
        TopicsRemoved { topics = 1 } = 4,
        Deleted {} = 5,
    }
}

impl Record {
    /// Returns the size of the encoded record, in bytes.
    pub fn weight_bytes(&self) -> usize {
        let mut bytes = Vec::new();
        highwater_types::wire::Value::encode(self, &mut bytes);
        bytes.len()
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "share group={} epoch={} ", self.group, self.epoch)?;
        match &self.change {
            Change::MemberSet(member) => write!(f, "member-set {}{}", member.id, Words(&member.topics)),
            Change::MemberRemoved { member } => write!(f, "member-removed {member}"),
            Change::TopicsAdded { topics } => write!(f, "topics-added{}", Words(topics)),
            Change::TopicsRemoved { topics } => write!(f, "topics-removed{}", Words(topics)),
            Change::Deleted => f.write_str("deleted"),
        }
    }
}
