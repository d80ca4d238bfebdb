//! The users against whose shares the groups of a coordinator count.

use std::collections::BTreeMap;
use std::sync::Arc;

use highwater_types::{UserName, message};

use super::GroupsImage;
use crate::consumer::GroupId;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Creators {
    by_group: BTreeMap<GroupId, UserName>,
}

message! { Creators { by_group = 1 } }

impl GroupsImage {
    /// Returns the creator of a consumer group or a share group, if it has one.
    pub fn creator(&self, group: &GroupId) -> Option<&UserName> {
        self.creators.by_group.get(group)
    }

    /// Returns whether a consumer group or a share group has this name.
    pub(crate) fn has(&self, group: &GroupId) -> bool {
        self.groups.contains_key(group) || self.share.has(group)
    }

    pub(super) fn set_creator(&mut self, group: &GroupId, user: &UserName) {
        if self.has(group) && self.creator(group).is_none() {
            Arc::make_mut(&mut self.creators).by_group.insert(group.clone(), Arc::clone(user));
        }
    }

    /// Forgets the creator of a group if that is gone.
    pub(super) fn forget_creator(&mut self, group: &GroupId) {
        if !self.has(group) && self.creator(group).is_some() {
            Arc::make_mut(&mut self.creators).by_group.remove(group);
        }
    }
}
