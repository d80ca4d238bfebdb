//! Gives the partitions of a restored topic the same queue groups.
//!
//! Partitions are stored at different moments, so a new group may be in only some of them. The first partition decides
//! whether a group exists, and a worker would create it there with the default settings.

use std::collections::BTreeMap;

use highwater_groups::queue::{GroupId, PausedBy, QueueRecord};
use highwater_tier::Manifest;
use highwater_types::LogIndex;
use highwater_types::wire::DecodeError;

use crate::partition::restored::{self, GroupSetup};

/// The queue groups of a topic, each as the first partition that has it has stored it.
#[derive(Debug, Default)]
pub(super) struct QueueGroups(BTreeMap<GroupId, GroupSetup>);

impl QueueGroups {
    pub(super) fn of<'a>(manifests: impl Iterator<Item = &'a Manifest>) -> Result<Self, DecodeError> {
        let mut groups = BTreeMap::new();
        for manifest in manifests {
            let image = restored::queues(manifest)?;
            // A share group has rules of its own for the partitions in which it has not begun.
            for (group, queue) in image.queues().filter(|(_, queue)| queue.config().share.is_none()) {
                let mut setup = GroupSetup::of(queue);
                // A breaker judges only the messages of its partition.
                setup.pause.take_if(|pause| pause.by == PausedBy::Breaker);
                groups.entry(group.clone()).or_insert(setup);
            }
        }
        Ok(Self(groups))
    }

    /// Adds the groups that a partition lacks. They begin at its first record, so they miss no message.
    pub(super) fn add_missing(&self, manifest: &mut Manifest) -> Result<(), DecodeError> {
        let mut image = restored::queues(manifest)?;
        let start = restored::records(manifest).start;
        let missing = self.0.iter().filter(|(group, _)| image.queue(group).is_none());
        let records: Vec<QueueRecord> = missing.flat_map(|(group, setup)| setup.records(group, start)).collect();
        if !records.is_empty() {
            let index = image.revision().unwrap_or(LogIndex::new(0)).next();
            image.replay_entry(index, &records);
            manifest.queues = image.to_bytes();
        }
        Ok(())
    }
}
