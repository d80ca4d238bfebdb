//! RabbitMQ's permissions: regular expressions for what a user may do in a virtual host, or with the routing keys of one
//! exchange. Needs feature level 22.
//!
//! Invariant: a permission is deleted with its user and with its virtual host.

use std::fmt;
use std::sync::Arc;

use highwater_routing::limit::{Limit, Limited};
use highwater_routing::name_pattern::names_of;
use highwater_routing::pattern::{Matching, Pattern, PatternError, escape};
use highwater_types::{Operation, message, oneof};
use rpds::RedBlackTreeMapSync as Map;

use crate::queue_names;

/// The most memory of all permissions of a cluster, which is enough for about 25,000 usual ones.
pub const PERMISSIONS_BYTES_MAX: usize = 32 << 20;

/// Whose permission it is, and where it applies.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Scope {
    pub user: String,
    pub vhost: String,
    /// Set for a topic permission, which restricts the routing keys of this exchange and allows nothing.
    pub exchange: Option<String>,
}

message! { Scope { user = 1, vhost = 2, exchange = 3 } }

impl Scope {
    /// Returns the name of the virtual host or of the exchange among topics.
    fn place(&self) -> String {
        match &self.exchange {
            Some(exchange) => queue_names::of_exchange(&self.vhost, exchange),
            None => queue_names::of_vhost(&self.vhost),
        }
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "user={:?} vhost={:?}", self.user, self.vhost)?;
        self.exchange.iter().try_for_each(|exchange| write!(f, " exchange={exchange:?}"))
    }
}

/// An expression may match any part of a name. An empty one stands for `^$`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Permission {
    pub scope: Scope,
    /// Empty in a topic permission.
    pub configure: String,
    pub write: String,
    pub read: String,
}

message! { Permission { scope = 1, configure = 2, write = 3, read = 4 } }

impl Permission {
    /// Returns the expressions with their names.
    pub fn patterns(&self) -> [(&'static str, &str); 3] {
        [("configure", &self.configure), ("write", &self.write), ("read", &self.read)]
    }
}

/// A change of what RabbitMQ keeps about a user beside its password and its tags.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AccountCommand {
    Permit(Permission),
    Revoke(Scope),
    /// Sets a limit, or removes it.
    Limit {
        of: Limited,
        limit: Limit,
        value: Option<u64>,
    },
}

oneof! { AccountCommand { Permit(permission) = 1, Revoke(scope) = 2, Limit { of = 1, limit = 2, value = 3 } = 3 } }

/// One compiled expression of a permission.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Expression {
    pattern: Pattern,
    /// Prefixes of which it is known that every name with them matches.
    prefixes: Vec<String>,
    /// False if it is one of the usual ways to allow nothing.
    pub(crate) is_of_use: bool,
}

impl Expression {
    pub(crate) fn new(text: &str, scope: &Scope) -> Result<Self, PatternError> {
        let text = match text {
            "" => "^$".to_owned(),
            _ if scope.exchange.is_none() => text.to_owned(),
            _ => text.replace("{username}", &escape(&scope.user)).replace("{vhost}", &escape(&scope.vhost)),
        };
        let pattern = Pattern::compile(&text, Matching::AnyPart)?;
        let prefixes = names_of(&text).into_iter().flatten().filter(|it| it.is_prefix).map(|it| it.text).collect();
        Ok(Self { pattern, prefixes, is_of_use: text != "^$" })
    }

    pub(crate) fn matches(&self, name: &str) -> bool {
        // A routing key can be empty, and `.+` has the empty prefix.
        (!name.is_empty() && self.matches_all_with(name)) || self.pattern.is_match(name)
    }

    pub(crate) fn matches_all_with(&self, prefix: &str) -> bool {
        self.prefixes.iter().any(|it| prefix.starts_with(it))
    }

    fn bytes(&self) -> usize {
        self.pattern.bytes() + self.prefixes.iter().map(|it| size_of::<String>() + it.len()).sum::<usize>()
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Compiled {
    permission: Permission,
    expressions: [Expression; 3],
}

impl Compiled {
    /// Returns the expressions of which one has to match for an operation.
    pub(crate) fn of(&self, operation: Operation) -> &[Expression] {
        use Operation::{AlterConfigs, Create, Delete, Describe, DescribeConfigs, Read, Write};
        let [configure, write, read] = self.expressions.each_ref().map(std::slice::from_ref);
        match operation {
            Create | Delete | AlterConfigs | DescribeConfigs => configure,
            Write => write,
            Read => read,
            Describe => &self.expressions,
            _ => &[],
        }
    }

    fn bytes(&self) -> usize {
        let texts: usize = self.permission.patterns().iter().map(|(_, text)| text.len()).sum();
        let names = 2 * self.permission.scope.to_string().len();
        size_of::<Self>() + texts + names + self.expressions.iter().map(Expression::bytes).sum::<usize>()
    }
}

/// The permissions of a cluster. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Permissions {
    /// By user, and by [`Scope::place`]. No inner map is empty.
    by_user: Map<String, Map<String, Arc<Compiled>>>,
    bytes: usize,
}

impl Permissions {
    /// Returns all, sorted by user.
    pub fn iter(&self) -> impl Iterator<Item = &Permission> {
        self.by_user.values().flat_map(|own| own.values()).map(|it| &it.permission)
    }

    pub fn get(&self, scope: &Scope) -> Option<&Permission> {
        Some(&self.at(&scope.user, &scope.place())?.permission)
    }

    pub fn has_user(&self, user: &str) -> bool {
        self.by_user.contains_key(user)
    }

    /// Returns the check of the routing keys with which a user publishes or binds, if it has a topic permission. `exchange`
    /// is the name among topics.
    pub fn key_check(&self, user: &str, exchange: &str, operation: Operation) -> Option<impl Fn(&str) -> bool> {
        let expressions = self.at(user, exchange)?.of(operation);
        Some(move |key: &str| expressions.iter().any(|it| it.matches(key)))
    }

    /// Returns whether a user may do an operation to something.
    pub(crate) fn allow_somewhere(&self, user: &str, operation: Operation) -> bool {
        let own = self.by_user.get(user).into_iter().flat_map(|own| own.values());
        own.filter(|it| it.permission.scope.exchange.is_none()).flat_map(|it| it.of(operation)).any(|it| it.is_of_use)
    }

    pub(crate) fn at(&self, user: &str, place: &str) -> Option<&Arc<Compiled>> {
        self.by_user.get(user)?.get(place)
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// An expression that only a later release can read matches nothing.
    pub(crate) fn set(&mut self, permission: &Permission) {
        let scope = &permission.scope;
        self.remove(scope);
        let expressions = permission.patterns().map(|(_, text)| Expression::new(text, scope).unwrap_or_default());
        let compiled = Compiled { permission: permission.clone(), expressions };
        self.bytes += compiled.bytes();
        let own = self.by_user.get(&scope.user).cloned().unwrap_or_default();
        self.by_user.insert_mut(scope.user.clone(), own.insert(scope.place(), Arc::new(compiled)));
    }

    pub(crate) fn remove(&mut self, scope: &Scope) {
        let Some(own) = self.by_user.get_mut(&scope.user) else { return };
        let place = scope.place();
        self.bytes -= own.get(&place).map_or(0, |it| it.bytes());
        own.remove_mut(&place);
        if own.is_empty() {
            self.by_user.remove_mut(&scope.user);
        }
    }

    pub(crate) fn remove_all(&mut self, is_gone: impl Fn(&Scope) -> bool) {
        for permission in self.clone().iter().filter(|it| is_gone(&it.scope)) {
            self.remove(&permission.scope);
        }
    }
}
