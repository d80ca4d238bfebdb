//! Gives the partitions of a restored topic the same queue groups, with the newest settings that each has stored.
//!
//! Partitions are stored at different moments, so a new group may be in only some of them. The first partition decides
//! whether a group exists, and a worker would create it there with the default settings.

use std::collections::BTreeMap;

use highwater_groups::queue::{
    Change, GroupId, Pause, PausedBy, Queue, QueueConfig, QueueRecord, QueuesImage, TenantChange, TenantLimits,
};
use highwater_tier::Manifest;
use highwater_types::Offset;
use highwater_types::wire::DecodeError;

use crate::partition::restored;

/// The queue groups of a topic, each as the first partition that has it has stored it.
#[derive(Debug, Default)]
pub(crate) struct QueueGroups(BTreeMap<GroupId, GroupSetup>);

/// What a queue group has apart from its messages.
#[derive(Debug)]
struct GroupSetup {
    config: QueueConfig,
    pause: Option<Pause>,
    tenant_limits: Option<Change>,
}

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

    /// Returns the records that give the `stored` queues of a partition the settings of its `newer` outline, and the groups
    /// that they lack. Those begin at `start`, its first record, so they miss no message.
    pub(crate) fn records_for(
        &self,
        stored: &QueuesImage,
        newer: Option<&QueuesImage>,
        start: Offset,
    ) -> Vec<QueueRecord> {
        let none = QueuesImage::default();
        let newer = newer.unwrap_or(&none);
        let mut records = Vec::new();
        for (group, queue) in newer.queues() {
            // The stored queue belongs to a deleted group with the same name.
            let is_another = newer.deleted_by(group) > stored.revision();
            let cleared =
                stored.queue(group).map(|old| if is_another { Change::Deleted } else { reset_of_limits(old) });
            records.extend(cleared.map(|change| QueueRecord { group: group.clone(), change }));
            records.extend(GroupSetup::of(queue).records(group, start));
        }
        for (group, setup) in &self.0 {
            if stored.queue(group).is_none() && newer.queue(group).is_none() {
                records.extend(setup.records(group, start));
            }
        }
        records
    }
}

impl GroupSetup {
    fn of(queue: &Queue) -> Self {
        Self { config: *queue.config(), pause: queue.pause().cloned(), tenant_limits: queue.copy_of_tenant_limits() }
    }

    /// Returns the records that create such a group, or change one into it.
    fn records(&self, group: &GroupId, start: Offset) -> Vec<QueueRecord> {
        let configured = Change::Configured { config: Box::new(self.config), start };
        let paused = Change::Paused { pause: self.pause.clone() };
        let changes = [configured, paused].into_iter().chain(self.tenant_limits.clone());
        changes.map(|change| QueueRecord { group: group.clone(), change }).collect()
    }
}

/// Returns the change that removes the limits of all single tenants.
fn reset_of_limits(queue: &Queue) -> Change {
    let reset =
        |tenant: &String| TenantChange { tenant: tenant.clone(), resets: true, limits: TenantLimits::default() };
    Change::TenantsLimited { changes: queue.tenant_limits().keys().map(reset).collect() }
}
