//! Who may use a route of the management API, as far as that is known before its body is read.
//!
//! Tags and permissions confine a user who has nothing else, as in RabbitMQ. For a user with rules, those decide.
//!
//! Never: allows anything. Each operation still checks its own permissions.

use std::collections::BTreeSet;

use highwater_api_core::{ApiError, Result};
use highwater_api_topology::Intent;
use highwater_metadata::user::{ADMINISTRATOR, MANAGEMENT, MONITORING, POLICYMAKER};
use highwater_metadata::{Access, MetadataImage, User, queue_names};
use highwater_types::{ErrorCode, Operation};

use super::permission_rules::has_only_account;
use super::printable;
use crate::AmqpService;

/// The tag that a route needs. Each includes `Management`, and `Administrator` includes all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Tag {
    #[default]
    Management,
    Policymaker,
    Monitoring,
    Administrator,
}

impl Tag {
    const fn name(self) -> &'static str {
        match self {
            Self::Management => MANAGEMENT,
            Self::Policymaker => POLICYMAKER,
            Self::Monitoring => MONITORING,
            Self::Administrator => ADMINISTRATOR,
        }
    }

    fn is_of(self, user: &User) -> bool {
        if self == Self::Management { user.is_manager() } else { user.tags().any(|tag| tag == self.name()) }
    }
}

/// What follows from the method and the path of a request.
#[derive(Debug, Default)]
pub struct Demand<'a> {
    pub tag: Tag,
    /// The virtual host for which the user needs a permission.
    pub vhost: Option<&'a str>,
    pub intent: Option<Intent<'a>>,
    /// The action in the audit, if the body is going to alter the cluster.
    pub alteration: Option<&'static str>,
}

/// The virtual hosts whose contents the answer to a request may have.
#[derive(Debug, Default)]
pub struct Reach(Option<BTreeSet<String>>);

impl Reach {
    pub fn has(&self, vhost: &str) -> bool {
        self.0.as_ref().is_none_or(|vhosts| vhosts.contains(vhost))
    }

    fn of(image: &MetadataImage, user: &User, demand: &Demand<'_>) -> Self {
        // Unlike in RabbitMQ, a monitor needs no permissions, because those of release 0.4.0 have none.
        if Tag::Monitoring.is_of(user) {
            return Self(None);
        }
        let mut vhosts = demand.vhost.map_or_else(|| image.topology().vhosts().collect(), |vhost| vec![vhost]);
        vhosts.retain(|vhost| image.has_permission_at(&user.name, &queue_names::of_vhost(vhost)));
        Self(Some(vhosts.into_iter().map(str::to_owned).collect()))
    }
}

impl AmqpService {
    /// `path` is for the audit of a refusal.
    pub fn check_manager(&self, demand: &Demand<'_>, path: &str) -> Result<Reach> {
        let reach = self.check_tags(demand, path)?;
        if let Some(action) = demand.alteration {
            self.check_about(action, &Access::cluster(Operation::Alter), &|| path.to_owned())?;
        }
        if let Some((vhost, intent)) = demand.vhost.zip(demand.intent.as_ref()) {
            self.managed_host(vhost)?.check_intent(intent)?;
        }
        Ok(reach)
    }

    /// Returns whether the client's user has a tag for the management API.
    pub fn is_manager(&self) -> bool {
        let image = self.router.image();
        self.login().name().and_then(|name| image.user(name)).is_some_and(|user| user.is_manager())
    }

    fn check_tags(&self, demand: &Demand<'_>, path: &str) -> Result<Reach> {
        let image = self.router.image();
        let user = self.login().name().and_then(|name| image.user(name));
        let Some(user) = user.filter(|user| !user.is_admin && has_only_account(&image, user, self.address())) else {
            return Ok(Reach(None));
        };
        let reach = Reach::of(&image, user, demand);
        let text = if !demand.tag.is_of(user) {
            let tag = demand.tag.name();
            format!("Not {tag} user: give the user '{}' the tag '{tag}'", user.name)
        } else if let Some(vhost) = demand.vhost.filter(|vhost| !reach.has(vhost)) {
            format!("user '{}' has no permission for vhost '{vhost}'; give it one, which may be empty", user.name)
        } else {
            return Ok(reach);
        };
        self.audit_refusal("management_api", &Access::cluster(Operation::Describe), &|| path.to_owned());
        Err(ApiError::new(ErrorCode::PermissionDenied, printable(&text)))
    }
}
