//! Decides whether a partition has room for another queue group.

use std::collections::BTreeMap;

use highwater_groups::queue::{Change, GroupId, QueueConfig, QueueRecord, Supply, TenantChange, tenant_limits};
use highwater_types::Offset;

use super::decider::{QueueGroups, State};
use super::error::QueueError;

/// The most queue groups of one topic; each of them reads the log separately.
const GROUPS_MAX: usize = 320;

/// The most of them that have the same creator, or none.
const GROUPS_SHARE: usize = 256;

impl QueueGroups {
    /// Returns the records that create a queue group; `None` if the group exists, which then stays unchanged.
    pub(super) fn create(
        &self,
        state: &State,
        group: &GroupId,
        config: QueueConfig,
        tenants: Vec<TenantChange>,
        start: Offset,
    ) -> Result<Option<Vec<QueueRecord>>, QueueError> {
        let image = self.image.lock();
        if image.queue(group).is_some() {
            return Ok(None);
        }
        let coming = state.creating.iter().filter(|(name, _)| *name != group && image.queue(name).is_none());
        let existing = image.queues().map(|(_, queue)| queue.config().creator);
        let creators: Vec<Option<u64>> = existing.chain(coming.map(|(_, creator)| *creator)).collect();
        let own = creators.iter().filter(|creator| **creator == config.creator).count();
        if own >= GROUPS_SHARE {
            return Err(QueueError::TooManyGroups { max: GROUPS_SHARE, whose: "for one user" });
        }
        if creators.len() >= GROUPS_MAX {
            return Err(QueueError::TooManyGroups { max: GROUPS_MAX, whose: "in all" });
        }
        // The limit of replicas bounds the first groups, without which a declared queue could take no message.
        if !creators.is_empty() && self.reader.memory.supply(config.creator) == Supply::Exhausted {
            return Err(QueueError::NoQueueMemory);
        }
        let refusal = |reason: String| QueueError::Config { reason };
        let created = QueueRecord::create(group.clone(), config, start).map_err(|error| refusal(error.to_string()))?;
        let mut records = vec![created];
        if !tenants.is_empty() {
            tenant_limits::check(&BTreeMap::new(), &tenants).map_err(|error| refusal(error.to_string()))?;
            records.push(QueueRecord { group: group.clone(), change: Change::TenantsLimited { changes: tenants } });
        }
        Ok(Some(records))
    }
}
