//! The metadata of a topic.

use std::fmt;
use std::sync::Arc;

use highwater_types::{FeatureLevel, PartitionId, Timestamp, TopicId, TopicName, UserName, message};

use crate::assignment::{Assignment, count};
use crate::mirror::Mirrored;
use crate::restore::Origin;
use crate::settings::{Setting, SettingValue, TopicSettings, majority};

/// The topic whose partitions are the coordinators of consumer groups. It holds no records.
pub const GROUPS_TOPIC: &str = "__groups";

/// The prefix of names that are reserved for internal topics.
const RESERVED_PREFIX: &str = "__highwater";

/// The prefix of names that the first release treats as internal.
const PREFIX_OF_FIRST_RELEASE: &str = "__";

/// Returns whether a topic with this name is internal to the server.
pub fn is_internal(name: &TopicName) -> bool {
    is_internal_name(name.as_str())
}

pub(crate) fn is_internal_name(name: &str) -> bool {
    name == GROUPS_TOPIC || name.starts_with(RESERVED_PREFIX)
}

/// Returns the feature level from which every node knows that a topic with this name belongs to clients.
pub(crate) fn level_of(name: &TopicName) -> FeatureLevel {
    match name.as_str().starts_with(PREFIX_OF_FIRST_RELEASE) && !is_internal(name) {
        true => FeatureLevel::ONE,
        false => FeatureLevel::ZERO,
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    /// Its id. A later topic with the same name has another id.
    pub id: TopicId,
    pub name: TopicName,
    /// The time of its creation.
    pub created_at: Timestamp,
    /// The number of replicas of each partition that has no number of its own.
    pub replicas: u32,
    /// The assignments of its partitions, from partition 0 on.
    pub partitions: Vec<Assignment>,
    /// The settings that it overrides.
    pub settings: TopicSettings,
    /// Set if it was restored from the bucket.
    pub origin: Option<Arc<Origin>>,
    /// The user against whose share its replicas and its disk space count. Without one, it has a share of its own.
    pub creator: Option<UserName>,
    /// Set if a mirror copies it, or has copied it.
    pub mirrored: Option<Arc<Mirrored>>,
    /// The number of replicas that it would have got in a larger cluster, until it has them. From feature level 26 on.
    pub wanted_replicas: Option<u32>,
}

message! {
    Topic {
        id = 1, name = 2, created_at = 3, replicas = 4, partitions = 5, settings = 6, origin = 7, creator = 8, mirrored = 9,
        wanted_replicas = 10,
    }
}

/// Who gets one share of the replicas and of the disks.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TopicHolder {
    /// A user, for all topics that it has created.
    User(UserName),
    /// A topic without a creator.
    Topic(TopicName),
}

impl fmt::Display for TopicHolder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::User(name) => write!(f, "user '{name}'"),
            Self::Topic(name) => write!(f, "topic '{name}'"),
        }
    }
}

impl Topic {
    /// Returns against whose share the topic counts.
    pub fn holder(&self) -> TopicHolder {
        self.creator.clone().map_or_else(|| TopicHolder::Topic(self.name.clone()), TopicHolder::User)
    }

    /// Returns whether the topic is internal to the server, so that clients can neither write nor read it.
    pub fn is_internal(&self) -> bool {
        is_internal(&self.name)
    }

    /// Returns the id under which the bucket has its objects: the first one that it had.
    pub fn home(&self) -> TopicId {
        self.origin.as_ref().map_or(self.id, |origin| origin.home)
    }

    /// Returns the effective value of a setting.
    pub fn setting(&self, setting: Setting) -> SettingValue {
        match self.settings.get(setting) {
            SettingValue::Majority => SettingValue::Number(majority(self.replicas).into()),
            value => value,
        }
    }

    pub fn partition_count(&self) -> u32 {
        count(&self.partitions)
    }

    pub fn replicas_of(&self, partition: &Assignment) -> u32 {
        if partition.has_own_count { count(partition.target_replicas()) } else { self.replicas }
    }

    /// Returns that number for each partition.
    pub(crate) fn replica_counts(&self) -> impl Iterator<Item = u32> {
        self.partitions.iter().map(|partition| self.replicas_of(partition))
    }

    /// Gives all partitions the same number of replicas.
    pub(crate) fn set_replicas(&mut self, replicas: u32) {
        self.replicas = replicas;
        self.wanted_replicas = None;
        self.partitions.iter_mut().for_each(|partition| partition.has_own_count = false);
    }

    /// Raises the number of replicas towards the wanted one. Partitions with a number of their own keep it.
    pub(crate) fn grow_replicas(&mut self, replicas: u32) {
        self.replicas = replicas;
        self.wanted_replicas.take_if(|wanted| *wanted <= replicas);
    }

    pub fn partition(&self, partition: PartitionId) -> Option<&Assignment> {
        self.partitions.get(usize::try_from(partition.get()).ok()?)
    }

    pub fn numbered_partitions(&self) -> impl Iterator<Item = (PartitionId, &Assignment)> {
        (0..).map(PartitionId::new).zip(&self.partitions)
    }
}
