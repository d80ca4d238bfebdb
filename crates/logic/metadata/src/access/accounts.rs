//! What RabbitMQ's permissions and tags allow.

use highwater_routing::extensions::USER_TAG_PREFIX;
use highwater_routing::topology::DEFAULT_VHOST;
use highwater_types::Operation::{AlterConfigs, Create, Delete, Describe, DescribeConfigs};
use highwater_types::access::{ANY, CLUSTER_NAME, ROLE_PREFIX};
use highwater_types::{AccessRule, ResourceKind};

use super::names::OtherNames;
use super::{Access, Thing};
use crate::image::MetadataImage;
use crate::known_names;
use crate::queue_names::{self, DEFAULT_EXCHANGE, OF_CHANNEL, OF_EXCHANGE, is_of_default_vhost};
use crate::user::{MONITORING, POLICYMAKER};

/// Returns the rule that marks a permission which is stored as rules, as below feature level 22. It lets the user open the
/// virtual host with this prefix.
pub fn entry_rule(user: &str, prefix: &str) -> AccessRule {
    let name = if prefix.is_empty() { &queue_names::of_vhost("") } else { prefix };
    AccessRule::allow(user, Describe, ResourceKind::Topic, name)
}

/// Returns the rules that stand for the tag `monitoring`.
pub fn monitoring_rules() -> [AccessRule; 2] {
    let role = format!("{ROLE_PREFIX}{USER_TAG_PREFIX}{MONITORING}");
    let seen = [(ResourceKind::Cluster, CLUSTER_NAME), (ResourceKind::Topic, ANY)];
    seen.map(|(kind, name)| AccessRule::allow(&role, Describe, kind, name))
}

/// Returns the prefix of the one virtual host that an access is about.
fn vhost_prefix<'a>(access: &'a Access<'_>) -> Option<&'a str> {
    if is_of_default_vhost(&access.name, access.is_prefix) {
        return Some("");
    }
    access.name.strip_suffix(after_vhost(&access.name)?)
}

fn after_vhost(name: &str) -> Option<&str> {
    Some(queue_names::split_vhost(name)?.1)
}

impl MetadataImage {
    pub(super) fn permission_allows(&self, user: &str, access: &Access<'_>, names: &OtherNames<'_>) -> bool {
        let Some(prefix) = vhost_prefix(access) else { return false };
        let Some(permission) = self.permissions().at(user, prefix) else { return false };
        let name = match names.known.as_deref() {
            None if access.is_prefix && access.name == DEFAULT_VHOST => "",
            known => known.unwrap_or(&access.name),
        };
        let name = if prefix.is_empty() { name } else { after_vhost(name).unwrap_or(name) };
        // An expression cannot spell such an escape, so it has to cover all names with the same beginning.
        let beginning = known_names::before_escaped_byte(name);
        let name = &*known_names::plain(beginning.unwrap_or(name));
        permission.of(access.operation).iter().any(|expression| match access.thing {
            Thing::Vhost => true,
            Thing::Policies | Thing::Accounts => false,
            Thing::QueueByDefaultExchange if expression.matches(DEFAULT_EXCHANGE) => true,
            _ if access.is_prefix || beginning.is_some() => expression.matches_all_with(name),
            // The empty expression allows nothing, although it matches the empty key.
            Thing::Plain if name.is_empty() => expression.matches_all_with(name) && expression.matches(name),
            // A permission for the one queue `news` is none for the channel.
            Thing::Channel => expression.matches_all_with(name.strip_suffix(OF_CHANNEL).unwrap_or(name)),
            Thing::Exchange => expression.matches(name.strip_suffix(OF_EXCHANGE).unwrap_or(name)),
            Thing::Plain | Thing::Queue | Thing::QueueByDefaultExchange | Thing::Unbound => {
                !name.is_empty() && expression.matches(name)
            }
        })
    }

    /// A tag counts in each virtual host for which its user has a permission, whatever the expressions are.
    pub(super) fn tag_allows(&self, name: &str, access: &Access<'_>) -> bool {
        let is_tagged = self.user(name).is_some_and(|user| match (access.thing, access.operation) {
            (Thing::Policies, AlterConfigs) => user.tags().any(|tag| tag == POLICYMAKER),
            (Thing::Policies, DescribeConfigs) | (Thing::Queue | Thing::Exchange, Describe) => user.is_manager(),
            _ => false,
        });
        is_tagged && vhost_prefix(access).is_some_and(|prefix| self.has_permission_at(name, prefix))
    }

    /// Returns whether a user has a permission, in either form, for the virtual host with this prefix.
    pub fn has_permission_at(&self, user: &str, prefix: &str) -> bool {
        self.permissions().at(user, prefix).is_some() || self.rules().contains(&entry_rule(user, prefix))
    }

    /// Returns whether a rule only stands for a permission or a tag that does not extend to a thing.
    pub(super) fn falls_short(&self, rule: &AccessRule, thing: Thing) -> bool {
        match thing {
            Thing::Policies => self.stands_for_configure(rule),
            Thing::Accounts => monitoring_rules().contains(rule),
            _ => false,
        }
    }

    /// Returns whether a rule is one of those that stand for `configure` in a permission.
    fn stands_for_configure(&self, rule: &AccessRule) -> bool {
        let has = |operation| self.rules().contains(&AccessRule { operation, ..rule.clone() });
        let entry = entry_rule(&rule.user, rule.name.trim_start_matches(DEFAULT_VHOST));
        rule.is_prefix && rule.operation == AlterConfigs && has(Create) && has(Delete) && self.rules().contains(&entry)
    }
}
