//! The users of an image, and the permissions that go with a user or a virtual host.

use std::sync::Arc;

use highwater_routing::topology::Change;

use super::MetadataImage;
use crate::permission::Permissions;
use crate::user::User;

impl MetadataImage {
    pub const fn permissions(&self) -> &Permissions {
        &self.permissions
    }

    pub(super) fn set_user(&mut self, user: &User) {
        Arc::make_mut(&mut self.users).insert(user.name.clone(), Arc::new(user.clone()));
        // The last administrator cannot be removed or demoted.
        self.has_admin |= user.is_admin;
    }

    pub(super) fn remove_user(&mut self, name: &str) {
        Arc::make_mut(&mut self.users).remove(name);
        self.permissions.remove_all(|scope| scope.user == name);
    }

    pub(super) fn change_topology(&mut self, change: &Change) {
        self.topology.apply(change);
        if let Change::VhostDeleted(name) = change {
            self.permissions.remove_all(|scope| scope.vhost == *name);
        }
    }
}
