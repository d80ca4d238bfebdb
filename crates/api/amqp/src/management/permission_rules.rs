//! RabbitMQ's permissions as rules about topics, which is how they are stored below feature level 22. Such rules stay in
//! force until their permission is set again.
//!
//! Nothing is stored beside the rules. They are recognized by their form, so other rules of the user are neither shown nor
//! changed: a prefix within the virtual host, or a name that is allowed both as a queue and as an exchange.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use highwater_api_core::{ApiError, Result};
use highwater_metadata::access::{entry_rule, monitoring_rules};
use highwater_metadata::queue_names::{self, DEFAULT_EXCHANGE, OF_EXCHANGE};
use highwater_metadata::{MetadataImage, Permission, Scope, User};
use highwater_routing::name_pattern::{Names, names_of, pattern_of};
use highwater_routing::topology::{DEFAULT_VHOST, RESERVED_PREFIX};
use highwater_types::Operation::{self, AlterConfigs, Create, Delete, Read, Write};
use highwater_types::access::ANY;
use highwater_types::{AccessRule, ResourceKind};

use super::printable;

/// The operations that `configure`, `write` and `read` stand for.
const OPERATIONS: [&[Operation]; 3] = [&[Create, Delete, AlterConfigs], &[Write], &[Read]];

/// A permission, and the rules that it consists of.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Stored {
    pub(super) permission: Permission,
    pub(super) rules: BTreeSet<AccessRule>,
}

fn rule(user: &str, operation: Operation, name: String, is_prefix: bool) -> AccessRule {
    AccessRule { name, is_prefix, ..AccessRule::allow(user, operation, ResourceKind::Topic, "") }
}

fn entry(scope: &Scope) -> AccessRule {
    entry_rule(&scope.user, &queue_names::of_vhost(&scope.vhost))
}

pub(super) fn rules_for(permission: &Permission) -> Result<BTreeSet<AccessRule>> {
    let scope = &permission.scope;
    let mut rules = BTreeSet::from([entry(scope)]);
    for (operations, (kind, pattern)) in OPERATIONS.into_iter().zip(permission.patterns()) {
        let refused = || {
            ApiError::invalid(printable(&format!(
                "the {kind} permission '{pattern}' needs feature level 22; upgrade all nodes"
            )))
        };
        for names in &names_of(pattern).ok_or_else(refused)? {
            for name in in_rules(&scope.vhost, names, operations).ok_or_else(refused)? {
                rules.extend(operations.iter().map(|it| rule(&scope.user, *it, name.clone(), names.is_prefix)));
            }
        }
    }
    Ok(rules)
}

fn in_rules(vhost: &str, Names { text, is_prefix }: &Names, operations: &[Operation]) -> Option<Vec<String>> {
    match is_prefix {
        true if queue_names::of_prefix(text) != *text => None,
        true => Some(vec![queue_names::whole_vhost(vhost) + text]),
        false if text == DEFAULT_EXCHANGE && operations.contains(&Write) => None,
        false => Some(vec![queue_names::of_queue(vhost, text), queue_names::of_exchange(vhost, text)]),
    }
}

/// The names of queues and exchanges, by the changed names that they have in rules.
type KnownNames<'a> = BTreeMap<String, &'a str>;

/// A changed name ends with a hash, so only the thing that has it can tell what it stands for.
pub(super) fn known_names(image: &MetadataImage) -> KnownNames<'_> {
    let of_exchanges = image.rules().iter().filter_map(|rule| rule.name.strip_suffix(OF_EXCHANGE));
    let changed: BTreeSet<&str> = of_exchanges.filter(|name| queue_names::is_rewritten(name)).collect();
    let mut known = KnownNames::new();
    if changed.is_empty() {
        return known;
    }
    let topology = image.topology();
    for vhost in topology.vhosts() {
        let names = topology.queues_in(vhost).map(|it| &it.name).chain(topology.exchanges(vhost).map(|it| &it.name));
        let pairs = names.map(|name| (queue_names::of_queue(vhost, name), name.as_str()));
        known.extend(pairs.filter(|(in_rule, _)| changed.contains(in_rule.as_str())));
    }
    known
}

/// Returns what some rules of a user amount to.
fn read_back(scope: &Scope, all: &BTreeSet<AccessRule>, known: &KnownNames<'_>) -> Option<Stored> {
    let mut rules = BTreeSet::from([all.get(&entry(scope))?.clone()]);
    let [configure, write, read] = OPERATIONS.map(|operations| {
        let mut names = BTreeSet::new();
        for rule in all.iter().filter(|rule| operations.contains(&rule.operation)) {
            if let Some(text) = name_within(&scope.vhost, rule, all) {
                let original = if rule.is_prefix { None } else { known.get(rule.name.trim_end_matches(OF_EXCHANGE)) };
                let text = original.copied().unwrap_or(text);
                rules.insert(rule.clone());
                names.insert(Names { text: text.to_owned(), is_prefix: rule.is_prefix });
            }
        }
        pattern_of(&names)
    });
    Some(Stored { permission: Permission { scope: scope.clone(), configure, write, read }, rules })
}

/// Returns the name or the prefix of a rule within a virtual host, if the rule has the form of a permission.
fn name_within<'a>(vhost: &str, rule: &'a AccessRule, all: &BTreeSet<AccessRule>) -> Option<&'a str> {
    if rule.is_prefix {
        return rule.name.strip_prefix(&queue_names::whole_vhost(vhost));
    }
    let queue = rule.name.strip_suffix(OF_EXCHANGE).unwrap_or(&rule.name);
    let has = |name: String| all.contains(&AccessRule { name, ..rule.clone() });
    let name = queue.strip_prefix(&queue_names::of_vhost(vhost))?;
    let is_of_other_vhost =
        vhost == DEFAULT_VHOST && name.starts_with(RESERVED_PREFIX) && !queue_names::is_of_default_vhost(name, false);
    (!is_of_other_vhost && has(queue.to_owned()) && has(format!("{queue}{OF_EXCHANGE}"))).then_some(name)
}

/// Returns the rules of a user that may be part of permissions.
fn candidates(image: &MetadataImage, user: &str) -> BTreeSet<AccessRule> {
    let fits = |rule: &&AccessRule| rule.resource == ResourceKind::Topic && rule.host == ANY && !rule.is_denied;
    image.rules_of(user.to_owned()).filter(fits).cloned().collect()
}

pub(super) fn stored_in(image: &MetadataImage, scope: &Scope) -> Option<Stored> {
    if scope.exchange.is_some() { None } else { read_back(scope, &candidates(image, &scope.user), &KnownNames::new()) }
}

pub(super) fn stored_of(image: &MetadataImage, user: &str, known: &KnownNames<'_>) -> Vec<Stored> {
    let all = candidates(image, user);
    if all.is_empty() {
        return Vec::new();
    }
    let scope = |vhost: &str| Scope { user: user.to_owned(), vhost: vhost.to_owned(), exchange: None };
    image.topology().vhosts().filter_map(|vhost| read_back(&scope(vhost), &all, known)).collect()
}

/// Returns whether a user has tags or permissions, and no other rule allows it anything at this address.
pub(super) fn has_only_account(image: &MetadataImage, user: &User, from: Option<IpAddr>) -> bool {
    let stored = stored_of(image, &user.name, &KnownNames::new());
    if stored.is_empty() && !image.permissions().has_user(&user.name) && !user.is_manager() {
        return false;
    }
    let of_account: BTreeSet<_> = stored.into_iter().flat_map(|it| it.rules).chain(monitoring_rules()).collect();
    image.rules_for(&user.name, from).all(|rule| rule.is_denied || of_account.contains(rule))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn permissions(vhost: &str, patterns: [&str; 3]) -> Permission {
        let [configure, write, read] = patterns.map(str::to_owned);
        Permission { scope: Scope { user: "anna".into(), vhost: vhost.into(), exchange: None }, configure, write, read }
    }

    #[test]
    fn permissions_are_read_back_from_their_rules_and_leave_other_rules_alone() {
        let patterns = [[".*", ".*", ".*"], ["", r"^amq\.gen.*|^orders$", r"^amq\.topic$|^shop\..*"], ["", "", ""]];
        for (default, shop) in patterns.into_iter().flat_map(|one| patterns.map(|other| (one, other))) {
            let default = permissions("/", default);
            let shop = permissions("shop", shop);
            let mut all: BTreeSet<_> =
                rules_for(&default).unwrap().into_iter().chain(rules_for(&shop).unwrap()).collect();
            all.extend(
                ["events", "logs.*", "*"].map(|name| AccessRule::allow("anna", Read, ResourceKind::Topic, name)),
            );
            for expected in [default, shop] {
                let rules = rules_for(&expected).unwrap();
                assert_eq!(
                    read_back(&expected.scope, &all, &KnownNames::new()),
                    Some(Stored { permission: expected, rules })
                );
            }
        }
    }

    #[test]
    fn an_expression_that_no_rule_can_express_is_refused_by_name() {
        for pattern in ["orders", r".*\.dead$", "^(?!admin).*", "^a b.*", r"^amq\.default$", "("] {
            let error = rules_for(&permissions("/", ["", pattern, ""])).unwrap_err().message;
            assert!(error.contains(&format!("write permission '{pattern}'")), "{error}");
        }
    }
}
