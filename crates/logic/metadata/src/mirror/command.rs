//! The commands about a mirror: those of operators, and what the nodes report from its source.

use std::collections::BTreeMap;

use highwater_types::{AccessRule, Offset, TopicId, TopicName, codes, message, oneof};

use super::{CopyEnd, Mirror, MirrorConfig, TakenGroup};
use crate::MetadataRecord;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MirrorCommand {
    Create(Box<Mirror>),
    Configure(Box<MirrorConfig>),
    /// Removes the mirror. Topics that are not open prevent that, unless they are deleted with it.
    Remove {
        deletes_topics: bool,
    },
    Steer(Steering),
    /// Creates the copy of a topic, or gives it the partitions and settings of the source.
    Follow(SourceTopic),
    /// Deletes the copy of a queue or stream that the source of a standby has deleted.
    Discard {
        topic: TopicId,
    },
    /// Stops copying a topic.
    Fail {
        topic: TopicId,
        reason: String,
        /// True if it can go on without some records.
        is_skippable: bool,
    },
    NoteMissedTombstones {
        topic: TopicId,
    },
    /// Ends a promotion, if exactly these topics wait for it.
    Close {
        topics: Vec<TopicId>,
    },
    /// Opens topics whose leaders have stopped copying.
    Open {
        ends: BTreeMap<TopicId, Vec<CopyEnd>>,
    },
    /// Replaces the rules that the mirror has added.
    SetRules {
        rules: Vec<AccessRule>,
    },
    /// Changes the definitions of a standby.
    Define {
        records: Vec<MetadataRecord>,
    },
    /// Replaces the known groups of the source, and applies the changes of their settings. Needs feature level 23.
    SetGroups {
        groups: BTreeMap<String, TakenGroup>,
    },
    /// Says whether the queue of a share group stays as an operator has set it. Needs feature level 23.
    KeepQueue {
        topic: TopicId,
        group: String,
        is_kept: bool,
    },
}

oneof! {
    MirrorCommand {
        Create(mirror) = 1,
        Configure(config) = 2,
        Remove { deletes_topics = 1 } = 3,
        Steer(steering) = 4,
        Follow(topic) = 5,
        Discard { topic = 1 } = 6,
        Fail { topic = 1, reason = 2, is_skippable = 3 } = 7,
        NoteMissedTombstones { topic = 1 } = 8,
        Close { topics = 1 } = 9,
        Open { ends = 1 } = 10,
        SetRules { rules = 1 } = 11,
        Define { records = 1 } = 12,
        SetGroups { groups = 1 } = 13,
        KeepQueue { topic = 1, group = 2, is_kept = 3 } = 14,
    }
}

/// What an operator wants of some topics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Steering {
    pub action: Action,
    /// An empty list stands for the whole mirror.
    pub topics: Vec<TopicName>,
    /// True to go on although records or tombstones are missing.
    pub accepts_loss: bool,
}

message! { Steering { action = 1, topics = 2, accepts_loss = 3 } }

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Pause,
    /// Also retries a topic that has failed, and cancels a promotion.
    Resume,
    Promote,
    FailOver,
    /// Cancels a promotion, and changes nothing else.
    Cancel,
}

codes! { Action { Pause = 0, Resume = 1, Promote = 2, FailOver = 3, Cancel = 4 } }

/// A topic as the source has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceTopic {
    pub name: TopicName,
    pub id: Option<TopicId>,
    pub partitions: u32,
    /// Those of its settings that can be taken over.
    pub settings: BTreeMap<String, String>,
    /// For a topic that is not copied yet: where its partitions begin, if that is known.
    pub starts: Vec<Offset>,
}

message! { SourceTopic { name = 1, id = 2, partitions = 3, settings = 4, starts = 5 } }
