//! The deliverable messages of each tenant, by priority and offset.
//!
//! With many tenants each has only a few of them, and a search in a tree of all would miss the CPU's cache for every
//! message. So each tenant has a few places of its own, and only further messages go into a tree. The tenants share that
//! tree, because one for each would take several times the memory.

use std::cmp::Reverse;

use highwater_types::Offset;

use super::Head;
use crate::queue::ids::Priority;
use crate::queue::lease_table::chunked::ChunkedVec;
use crate::queue::lease_table::pages::OffsetSet;
use crate::queue::lease_table::slots::TenantIndex;

/// The number of messages that a tenant keeps outside the tree.
const OWN_PLACES: usize = 4;

#[derive(Debug, Default)]
pub(super) struct ByOffset {
    /// By the index of the tenant.
    own: ChunkedVec<Own>,
    shared: OffsetSet<(TenantIndex, Reverse<Priority>)>,
}

/// The places of one tenant, in no order. An array of pairs would take half as much memory again.
#[derive(Clone, Copy, Debug, Default)]
struct Own {
    /// `None` marks a free place.
    priorities: [Option<Priority>; OWN_PLACES],
    offsets: [Offset; OWN_PLACES],
    /// The number of its messages in the shared tree.
    shared: usize,
}

impl Own {
    fn places(&mut self) -> impl Iterator<Item = (&mut Option<Priority>, &mut Offset)> {
        self.priorities.iter_mut().zip(&mut self.offsets)
    }

    fn messages(&self) -> impl Iterator<Item = Head> {
        self.priorities.iter().zip(self.offsets).filter_map(|(priority, offset)| Some(((*priority)?, offset)))
    }
}

impl ByOffset {
    /// Inserts a message that is not in the set.
    pub(super) fn insert(&mut self, tenant: TenantIndex, priority: Priority, offset: Offset) {
        while self.own.len() <= tenant as usize {
            self.own.push(Own::default());
        }
        let Some(own) = self.own.get_mut(tenant as usize) else { return };
        if let Some(free) = own.places().find(|(priority, _)| priority.is_none()) {
            *free.0 = Some(priority);
            *free.1 = offset;
            return;
        }
        own.shared += 1;
        self.shared.insert((tenant, Reverse(priority)), offset);
    }

    /// Returns whether the set had the message.
    pub(super) fn remove(&mut self, tenant: TenantIndex, priority: Priority, offset: Offset) -> bool {
        let Some(own) = self.own.get_mut(tenant as usize) else { return false };
        if let Some((found, _)) = own.places().find(|place| *place.0 == Some(priority) && *place.1 == offset) {
            *found = None;
            return true;
        }
        let was_shared = self.shared.remove((tenant, Reverse(priority)), offset);
        own.shared -= usize::from(was_shared);
        was_shared
    }

    /// Returns the first message of a tenant with this priority or a lower one.
    #[inline]
    pub(super) fn first_from(&self, tenant: TenantIndex, highest: Priority) -> Option<Head> {
        let own = self.own.get(tenant as usize)?;
        let mut first = if own.shared > 0 { self.first_shared(tenant, highest) } else { None };
        for (priority, offset) in own.messages() {
            let is_first = first.is_none_or(|first| (Reverse(priority), offset) < (Reverse(first.0), first.1));
            if is_first && priority <= highest {
                first = Some((priority, offset));
            }
        }
        first
    }

    fn first_shared(&self, tenant: TenantIndex, highest: Priority) -> Option<Head> {
        let ((found, Reverse(priority)), offset) = self.shared.first_from((tenant, Reverse(highest)))?;
        (found == tenant).then_some((priority, offset))
    }

    pub(super) fn preload(&self, tenant: TenantIndex) {
        std::hint::black_box(self.own.get(tenant as usize).copied());
    }

    /// Frees the places of all tenants but the first `count`. They have no messages.
    pub(super) fn truncate(&mut self, count: usize) {
        self.own.truncate(count);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_agrees_with_a_tree(changes in prop::collection::vec((0..3_u32, 0..3_u8, 0..6_u64, any::<bool>()), 0..200)) {
            let mut set = ByOffset::default();
            let mut model = BTreeSet::new();
            for (tenant, level, offset, adds) in changes {
                let priority = Priority::of_level(level);
                let offset = Offset::new(offset).unwrap();
                let element = (tenant, Reverse(priority), offset);
                if !adds {
                    assert_eq!(set.remove(tenant, priority, offset), model.remove(&element));
                } else if model.insert(element) {
                    set.insert(tenant, priority, offset);
                }
                let first = model.range((tenant, Reverse(priority), Offset::ZERO)..).next();
                let first = first.filter(|first| first.0 == tenant).map(|(_, priority, offset)| (priority.0, *offset));
                assert_eq!(set.first_from(tenant, priority), first);
            }
        }
    }
}
