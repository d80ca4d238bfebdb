//! What the planner has to know beyond the image: the nodes' disks, the sizes and the load of partitions, and how long each
//! node has been up or down.

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_types::{NodeId, TopicPartition};

use crate::image::MetadataImage;

/// A disk is relieved while its node's logs take more than this part of the space that they can have, in percent.
const FILLING_PERCENT: u64 = 80;
/// A balance or a relief fills no disk beyond this. The distance keeps a partition from being moved on at once.
const BALANCE_PERCENT: u64 = 70;
/// The same for a repair, because a missing replica is worse than a disk that needs relief.
const REPAIR_PERCENT: u64 = 90;

/// The weight of a partition includes what it will write in so many seconds.
const LOAD_SECONDS: u64 = 3_600;

/// The measurements for one plan. The default knows nothing, and so limits nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Survey {
    pub disks: BTreeMap<NodeId, Disk>,
    pub partitions: BTreeMap<TopicPartition, Usage>,
    /// For how long each node has been fenced, or has not been.
    pub ages: BTreeMap<NodeId, Duration>,
    /// True if the nodes run different versions.
    pub is_upgrading: bool,
}

impl Survey {
    pub fn usage(&self, partition: TopicPartition) -> Usage {
        self.partitions.get(&partition).copied().unwrap_or_default()
    }

    /// Returns the bytes that a node can take beside the replicas that it holds or is to hold, if its disk is known.
    pub fn room_of(&self, node: NodeId, image: &MetadataImage) -> Option<u64> {
        let disk = self.disks.get(&node)?;
        let held = image.partitions().filter(|(_, _, assignment)| assignment.holds(node));
        let bytes = held.map(|(partition, ..)| self.usage(partition).bytes).fold(0, u64::saturating_add);
        Some(disk.capacity_bytes.saturating_sub(bytes))
    }
}

/// The disk of a node. Other programs may use it too, so its own size says little.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Disk {
    /// The size of the node's logs.
    pub stored_bytes: u64,
    /// The size that they can reach before the node refuses records. Moves do not change it.
    pub capacity_bytes: u64,
}

/// How much room a disk has left, the most first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiskState {
    #[default]
    Roomy,
    Filling,
    Full,
}

impl Disk {
    /// A disk about which nothing is known.
    pub(super) const UNLIMITED: Self = Self { stored_bytes: 0, capacity_bytes: u64::MAX };

    /// `floor_bytes` is the free space below which the node refuses records.
    pub const fn new(stored_bytes: u64, free_bytes: u64, floor_bytes: u64) -> Self {
        Self { stored_bytes, capacity_bytes: stored_bytes.saturating_add(free_bytes).saturating_sub(floor_bytes) }
    }

    pub const fn state(self) -> DiskState {
        if self.stored_bytes >= self.capacity_bytes {
            DiskState::Full
        } else if self.stored_bytes > self.filling_bytes() {
            DiskState::Filling
        } else {
            DiskState::Roomy
        }
    }

    pub(super) const fn filling_bytes(self) -> u64 {
        self.capacity_bytes / 100 * FILLING_PERCENT
    }

    pub(super) const fn balance_bytes_max(self) -> u64 {
        self.capacity_bytes / 100 * BALANCE_PERCENT
    }

    pub(super) const fn repair_bytes_max(self) -> u64 {
        self.capacity_bytes / 100 * REPAIR_PERCENT
    }
}

/// What one replica of a partition takes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    pub bytes: u64,
    pub bytes_per_second: u64,
}

impl Usage {
    /// Returns its size and its load as one number.
    pub(super) const fn weight(self) -> u64 {
        self.bytes.saturating_add(self.bytes_per_second.saturating_mul(LOAD_SECONDS))
    }
}
