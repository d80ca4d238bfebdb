//! RabbitMQ's permissions, which are three regular expressions for a user in a virtual host, as rules about topics.
//!
//! Nothing is stored beside the rules. They are recognized by their form, so other rules of the user are neither shown nor
//! changed: a prefix within the virtual host, or a name that is allowed both as a queue and as an exchange.

use std::collections::{BTreeMap, BTreeSet};

use highwater_metadata::queue_names;
use highwater_routing::name_pattern::{Names, names_of, pattern_of};
use highwater_routing::topology::{DEFAULT_VHOST, RESERVED_PREFIX};
use highwater_types::Operation::{self, AlterConfigs, Create, Delete, Describe, Read, Write};
use highwater_types::access::ANY;
use highwater_types::{AccessRule, FeatureLevel, ResourceKind};

use super::users::{check_not_any, no_user};
use super::{printable, unknown};
use crate::permissions::RuleFilter;
use crate::{ApiError, Result, Service};

/// The three permissions, with the operations that each stands for.
const KINDS: [(&str, &[Operation]); 3] =
    [("configure", &[Create, Delete, AlterConfigs]), ("write", &[Write]), ("read", &[Read])];
const EXCHANGE_SUFFIX: &str = ":exchange";
const DEFAULT_EXCHANGE: &str = "amq.default";

/// What a user may do in a virtual host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Permissions {
    pub user: String,
    pub vhost: String,
    /// The regular expressions for configuring, writing and reading.
    pub patterns: [String; 3],
}

fn rule(user: &str, operation: Operation, name: String, is_prefix: bool) -> AccessRule {
    AccessRule { name, is_prefix, ..AccessRule::allow(user, operation, ResourceKind::Topic, "") }
}

/// Returns the rule that lets a user open a virtual host. That for `/`, which everybody may open, only marks the entry.
fn entry(user: &str, vhost: &str) -> AccessRule {
    rule(user, Describe, queue_names::of_vhost(if vhost == DEFAULT_VHOST { "" } else { vhost }), false)
}

impl Permissions {
    fn rules(&self) -> Result<BTreeSet<AccessRule>> {
        let mut rules = BTreeSet::from([entry(&self.user, &self.vhost)]);
        for ((kind, operations), pattern) in KINDS.into_iter().zip(&self.patterns) {
            let refused = |why: &str| {
                ApiError::invalid(printable(&format!("no rule can express the {kind} permission '{pattern}': {why}")))
            };
            let all = names_of(pattern).ok_or_else(|| {
                refused(r"rules have names and prefixes; write it like ^(orders|invoices)$, ^orders\..* or .*")
            })?;
            for names in &all {
                for (name, is_prefix) in self.in_rules(names, operations).map_err(refused)? {
                    rules.extend(operations.iter().map(|it| rule(&self.user, *it, name.clone(), is_prefix)));
                }
            }
        }
        Ok(rules)
    }

    fn in_rules(&self, names: &Names, operations: &[Operation]) -> Result<Vec<(String, bool)>, &'static str> {
        let Names { text, is_prefix } = names;
        match is_prefix {
            true if !text.chars().all(|it| it.is_ascii_alphanumeric() || "._-".contains(it)) => {
                Err("a prefix can have letters, digits, '.', '_' and '-'")
            }
            true => Ok(vec![(queue_names::whole_vhost(&self.vhost) + text, true)]),
            false if text == DEFAULT_EXCHANGE && operations.contains(&Write) => {
                Err("the default exchange has no permission of its own; name the queues that the user writes to")
            }
            false => {
                Ok([queue_names::of_queue, queue_names::of_exchange].map(|of| (of(&self.vhost, text), false)).into())
            }
        }
    }

    /// Returns what some rules of a user amount to, and those of them that are part of it.
    fn of(user: &str, vhost: &str, all: &BTreeSet<AccessRule>) -> (Self, BTreeSet<AccessRule>) {
        let mut own = BTreeSet::from_iter(all.get(&entry(user, vhost)).cloned());
        let patterns = KINDS.map(|(_, operations)| {
            let mut names = BTreeSet::new();
            for rule in all.iter().filter(|rule| operations.contains(&rule.operation)) {
                if let Some(text) = name_within(vhost, rule, all) {
                    own.insert(rule.clone());
                    names.insert(Names { text: text.to_owned(), is_prefix: rule.is_prefix });
                }
            }
            pattern_of(&names)
        });
        (Self { user: user.to_owned(), vhost: vhost.to_owned(), patterns }, own)
    }
}

/// Returns the name or the prefix of a rule within a virtual host, if the rule has the form of a permission.
fn name_within<'a>(vhost: &str, rule: &'a AccessRule, all: &BTreeSet<AccessRule>) -> Option<&'a str> {
    if rule.is_prefix {
        return rule.name.strip_prefix(&queue_names::whole_vhost(vhost));
    }
    let queue = rule.name.strip_suffix(EXCHANGE_SUFFIX).unwrap_or(&rule.name);
    let has = |name: String| all.contains(&AccessRule { name, ..rule.clone() });
    let name = queue.strip_prefix(&queue_names::of_vhost(vhost))?;
    let is_of_other_vhost =
        vhost == DEFAULT_VHOST && name.starts_with(RESERVED_PREFIX) && !queue_names::is_of_default_vhost(name, false);
    (!is_of_other_vhost && has(queue.to_owned()) && has(format!("{queue}{EXCHANGE_SUFFIX}"))).then_some(name)
}

impl Service {
    /// Returns the rules that may be part of permissions, by user.
    fn candidate_rules(&self, user: Option<&str>) -> BTreeMap<String, BTreeSet<AccessRule>> {
        let filter = RuleFilter {
            user: user.map(str::to_owned),
            resource: Some(ResourceKind::Topic),
            host: Some(ANY.to_owned()),
            is_denied: Some(false),
            ..RuleFilter::default()
        };
        let (image, mut by_user) = (self.router.image(), BTreeMap::<_, BTreeSet<_>>::new());
        for rule in self.rules(&filter).into_iter().filter(|rule| image.user(&rule.user).is_some()) {
            by_user.entry(rule.user.clone()).or_default().insert(rule);
        }
        by_user
    }

    /// Returns the permissions of all users in all virtual hosts.
    pub(crate) fn permissions(&self) -> Vec<Permissions> {
        let (image, mut found) = (self.router.image(), Vec::new());
        for (user, rules) in self.candidate_rules(None) {
            let entered = image.topology().vhosts().filter(|vhost| rules.contains(&entry(&user, vhost)));
            found.extend(entered.map(|vhost| Permissions::of(&user, vhost, &rules).0));
        }
        found
    }

    /// Replaces the permissions of a user in a virtual host, and returns whether there were none.
    pub(crate) async fn set_permissions(&self, permissions: Permissions) -> Result<bool> {
        self.require(FeatureLevel::SEVENTEEN, "a permission of RabbitMQ")?;
        let (Permissions { user, vhost, .. }, image) = (&permissions, self.router.image());
        check_not_any(user)?;
        if image.user(user).is_none() || !image.topology().has_vhost(vhost) {
            let text = format!("vhost_or_user_not_found: create the user '{user}' and the vhost '{vhost}' first");
            return Err(ApiError::invalid(printable(&text)));
        }
        let (wanted, old) = (permissions.rules()?, self.rules_of_permissions(user, vhost));
        // In this order, so that a permission which stays is never missing in between.
        self.add_rules(wanted.difference(&old).cloned().collect()).await?;
        self.remove_access_rules(old.difference(&wanted).cloned().collect()).await?;
        self.controller.until_applied_everywhere().await;
        Ok(!old.contains(&entry(user, vhost)))
    }

    pub(crate) async fn clear_permissions(&self, user: &str, vhost: &str) -> Result<()> {
        check_not_any(user)?;
        self.router.image().user(user).ok_or_else(|| no_user(user))?;
        let old = self.rules_of_permissions(user, vhost);
        if !old.contains(&entry(user, vhost)) {
            return Err(unknown(format!("no permissions of user '{user}' in vhost '{vhost}'")));
        }
        self.remove_access_rules(old.into_iter().collect()).await?;
        self.controller.until_applied_everywhere().await;
        Ok(())
    }

    fn rules_of_permissions(&self, user: &str, vhost: &str) -> BTreeSet<AccessRule> {
        Permissions::of(user, vhost, &self.candidate_rules(Some(user)).remove(user).unwrap_or_default()).1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn permissions(vhost: &str, patterns: [&str; 3]) -> Permissions {
        Permissions { user: "anna".into(), vhost: vhost.into(), patterns: patterns.map(str::to_owned) }
    }

    #[test]
    fn permissions_are_read_back_from_their_rules_and_leave_other_rules_alone() {
        let patterns = [[".*", ".*", ".*"], ["", r"^amq\.gen.*|^orders$", r"^amq\.topic$|^shop\..*"], ["", "", ""]];
        for (default, shop) in patterns.into_iter().flat_map(|one| patterns.map(|other| (one, other))) {
            let (default, shop) = (permissions("/", default), permissions("shop", shop));
            let mut all: BTreeSet<_> = default.rules().unwrap().into_iter().chain(shop.rules().unwrap()).collect();
            all.extend(
                ["events", "logs.*", "*"].map(|name| AccessRule::allow("anna", Read, ResourceKind::Topic, name)),
            );
            for expected in [default, shop] {
                assert_eq!(
                    Permissions::of("anna", &expected.vhost, &all),
                    (expected.clone(), expected.rules().unwrap())
                );
            }
        }
    }

    #[test]
    fn an_expression_that_no_rule_can_express_is_refused_by_name() {
        for pattern in ["orders", r".*\.dead$", "^(?!admin).*", "^a b.*", r"^amq\.default$", "("] {
            let error = permissions("/", ["", pattern, ""]).rules().unwrap_err().message;
            assert!(error.contains(&format!("write permission '{pattern}'")), "{error}");
        }
    }
}
