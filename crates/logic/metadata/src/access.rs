//! Permissions: what the rules of a cluster allow.
//!
//! Invariants: without a rule or a permission, nothing is allowed. A rule that denies counts more than all that allows.

mod accounts;
mod names;

use std::borrow::Cow;
use std::cell::LazyCell;
use std::net::IpAddr;

use highwater_routing::topology::DEFAULT_VHOST;
use highwater_types::access::{ANY, CLUSTER_NAME, ROLE_PREFIX};
use highwater_types::{AccessRule, Operation, ResourceKind};

pub use self::accounts::{entry_rule, monitoring_rules};
pub(crate) use self::names::prefix_in_default_vhost;
use self::names::{OtherNames, concerns, covers};
use crate::image::MetadataImage;
use crate::known_names;
use crate::queue_names::{self, OF_CHANNEL, OF_EXCHANGE};

/// The most rules of a cluster.
pub const RULES_MAX: usize = 10_000;

/// What the name of a resource stands for. Rules look only at names, while RabbitMQ's permissions and tags also look at this.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Thing {
    /// The resource itself.
    Plain,
    Queue,
    /// A queue that gets a message through the default exchange.
    QueueByDefaultExchange,
    Exchange,
    Channel,
    /// A virtual host that is opened.
    Vhost,
    /// The policies of a virtual host.
    Policies,
    /// A queue or a topic from which a binding is removed. That needs the permission to write, but writes nothing.
    Unbound,
    /// The users, rules and definitions of the cluster.
    Accounts,
}

/// Something that a client wants to do.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Access<'a> {
    pub operation: Operation,
    pub resource: ResourceKind,
    /// The name of the resource.
    pub name: Cow<'a, str>,
    /// `true` if the client wants to do it to every resource whose name begins with `name`.
    pub is_prefix: bool,
    /// The name that the client knows, if that is no valid name of a topic and `name` is made from it. It has
    /// the form of [`known_names`].
    pub known: Option<Cow<'a, str>>,
    pub thing: Thing,
}

impl<'a> Access<'a> {
    pub fn new(operation: Operation, resource: ResourceKind, name: impl Into<Cow<'a, str>>) -> Self {
        Self { operation, resource, name: name.into(), is_prefix: false, known: None, thing: Thing::Plain }
    }

    pub fn topic(operation: Operation, name: &'a str) -> Self {
        Self::new(operation, ResourceKind::Topic, name)
    }

    /// Returns the access to a consumer group or a queue group.
    pub fn group(operation: Operation, name: &'a str) -> Self {
        Self::new(operation, ResourceKind::Group, name)
    }

    /// Returns the access to the transactional id of a producer.
    pub fn transactional_id(operation: Operation, name: &'a str) -> Self {
        Self::new(operation, ResourceKind::TransactionalId, name)
    }

    /// Returns the access to the cluster as a whole.
    pub fn cluster(operation: Operation) -> Self {
        Self::new(operation, ResourceKind::Cluster, CLUSTER_NAME)
    }

    /// Returns what it takes to see the users, rules and definitions of the cluster.
    pub fn accounts() -> Self {
        Self { thing: Thing::Accounts, ..Self::cluster(Operation::Describe) }
    }

    /// Returns the access to a queue, an exchange or a channel; with an empty name, that to the virtual host.
    pub fn within(operation: Operation, thing: Thing, vhost: &str, name: &str) -> Self {
        let suffix = match thing {
            Thing::Exchange => OF_EXCHANGE,
            Thing::Channel => OF_CHANNEL,
            _ => "",
        };
        let topic = queue_names::of_queue(vhost, name);
        let known = queue_names::is_rewritten(&topic).then(|| (known_names::of_queue(vhost, name) + suffix).into());
        Self { known, thing, ..Self::new(operation, ResourceKind::Topic, topic + suffix) }
    }

    /// Returns the access to all queues and exchanges of a virtual host.
    pub fn whole_vhost(operation: Operation, thing: Thing, vhost: &str) -> Self {
        let name = queue_names::whole_vhost(vhost).into();
        Self { name, is_prefix: true, ..Self::within(operation, thing, vhost, "") }
    }

    /// Returns the access to a channel. No topic has such a name, and a rule for a prefix covers both.
    pub fn channel(operation: Operation, name: &[u8]) -> Self {
        let text = String::from_utf8_lossy(name);
        let mut access = Self::within(operation, Thing::Channel, DEFAULT_VHOST, &text);
        if let Cow::Owned(_) = text {
            access.known = Some((known_names::of_bytes(name) + OF_CHANNEL).into());
        }
        access
    }

    /// Returns the access to all channels with a prefix.
    pub fn channels(operation: Operation, prefix: &[u8]) -> Self {
        let name = queue_names::of_prefix(&String::from_utf8_lossy(prefix));
        let known = Some(known_names::of_bytes(prefix).into());
        Self { is_prefix: true, known, thing: Thing::Channel, ..Self::new(operation, ResourceKind::Topic, name) }
    }

    /// Returns the name of the resource as the client knows it.
    pub fn shown_name(&self) -> Cow<'_, str> {
        self.known.as_deref().map_or(Cow::Borrowed(&self.name), known_names::plain)
    }

    /// Returns the same access, independent of the request that it was read from.
    pub fn into_owned(self) -> Access<'static> {
        let known = self.known.map(|known| Cow::Owned(known.into_owned()));
        Access { name: Cow::Owned(self.name.into_owned()), known, ..self }
    }
}

impl MetadataImage {
    /// Returns whether a user may do something: as an administrator, or by the rules. Only an external user, whom a
    /// certificate or an identity provider names, needs no account.
    pub fn permits(&self, name: &str, is_external: bool, from: Option<IpAddr>, access: &Access<'_>) -> bool {
        match self.user(name) {
            Some(user) => user.is_admin || self.allows(name, from, access),
            None => is_external && self.allows(name, from, access),
        }
    }

    /// Returns whether the rules allow something to a user at this address.
    pub fn allows(&self, user: &str, from: Option<IpAddr>, access: &Access<'_>) -> bool {
        if self.denial_of_queue(user, from, access).is_some() {
            return false;
        }
        if self.has_permission(user, from, access) {
            return self.access_to_records(access).is_none_or(|of_topic| self.has_permission(user, from, &of_topic));
        }
        // As in Kafka, some operations follow from others on other resources.
        match (access.operation, access.resource) {
            (Operation::Create, ResourceKind::Topic) => {
                self.has_permission(user, from, &Access::cluster(Operation::Create))
            }
            (Operation::IdempotentWrite, ResourceKind::Cluster) => self.may_write_anywhere(user, from),
            _ => false,
        }
    }

    /// Returns what it also takes to read from an attached queue or to write to it, because its messages are the records
    /// of a topic with rules of its own.
    pub fn access_to_records(&self, access: &Access<'_>) -> Option<Access<'_>> {
        let moves_records = matches!(access.operation, Operation::Read | Operation::Write);
        if !moves_records
            || access.resource != ResourceKind::Topic
            || access.is_prefix
            || access.thing == Thing::Unbound
        {
            return None;
        }
        let topic = self.topology().queue(DEFAULT_VHOST, &access.name)?.attached_to()?;
        Some(Access::topic(access.operation, topic))
    }

    /// Returns the access to an attached queue that a rule denies, given the same access to the queue's group. The
    /// protocols that name the topic and the group would otherwise lead around that rule.
    pub fn denial_of_queue<'a>(&self, user: &str, from: Option<IpAddr>, access: &'a Access<'_>) -> Option<Access<'a>> {
        if access.resource != ResourceKind::Group || access.is_prefix {
            return None;
        }
        self.topology().queue(DEFAULT_VHOST, &access.name)?.attached_to()?;
        let of_queue = Access::topic(access.operation, &access.name);
        self.denies(user, from, &of_queue).then_some(of_queue)
    }

    /// Returns whether a rule denies something that needs no rule to be allowed.
    pub fn denies(&self, user: &str, from: Option<IpAddr>, access: &Access<'_>) -> bool {
        let names = LazyCell::new(|| OtherNames::of(self, access));
        let mut denials = self.rules_for(user, from).filter(|rule| is_denial(rule, access));
        denials.any(|rule| concerns(rule, access) || names.are_concerned(rule, access))
    }

    /// Returns whether a user is an administrator, or has a rule that allows something about some topic.
    pub fn has_use_for_topics(&self, user: &str, from: Option<IpAddr>) -> bool {
        let only_opens_vhost =
            |rule: &AccessRule| rule.operation == Operation::Describe && !rule.is_prefix && rule.name.ends_with('.');
        let is_of_use = |rule: &AccessRule| !rule.is_denied && rule.resource == ResourceKind::Topic;
        self.user(user).is_some_and(|user| user.is_admin)
            || self.permissions().allow_somewhere(user, Operation::Describe)
            || self.rules_for(user, from).any(|rule| is_of_use(rule) && !only_opens_vhost(rule))
    }

    fn has_permission(&self, user: &str, from: Option<IpAddr>, access: &Access<'_>) -> bool {
        // Most checks end without looking these up.
        let names = LazyCell::new(|| OtherNames::of(self, access));
        let mut is_allowed = false;
        for rule in self.rules_for(user, from).filter(|rule| rule.resource == access.resource) {
            if is_denial(rule, access) && (concerns(rule, access) || names.are_concerned(rule, access)) {
                return false;
            }
            if !is_allowed && !rule.is_denied && allows(rule.operation, access.operation) {
                let is_covered = covers(rule, &access.name, access.is_prefix) || names.are_covered(rule, access);
                is_allowed = is_covered && !self.falls_short(rule, access.thing);
            }
        }
        if is_allowed || access.resource != ResourceKind::Topic {
            return is_allowed;
        }
        self.permission_allows(user, access, &names) || self.tag_allows(user, access)
    }

    /// Returns whether there may be a topic to which the user may write.
    fn may_write_anywhere(&self, user: &str, from: Option<IpAddr>) -> bool {
        let of_topics = || self.rules_for(user, from).filter(|rule| rule.resource == ResourceKind::Topic);
        let is_denied = |allowed: &AccessRule| {
            let mut denials = of_topics().filter(|rule| rule.is_denied && denies(rule.operation, Operation::Write));
            denials.any(|rule| covers(rule, &allowed.name, allowed.is_prefix))
        };
        let mut allowed = of_topics().filter(|rule| !rule.is_denied && allows(rule.operation, Operation::Write));
        allowed.any(|rule| !is_denied(rule)) || self.permissions().allow_somewhere(user, Operation::Write)
    }

    /// Returns the rules about a user at this address: by name, by role, and those about everybody.
    pub fn rules_for(&self, user: &str, from: Option<IpAddr>) -> impl Iterator<Item = &AccessRule> {
        let roles = self.user(user).map_or(&[][..], |user| &user.roles);
        let roles = roles.iter().map(|role| format!("{ROLE_PREFIX}{role}"));
        let names = [user.to_owned(), ANY.to_owned()].into_iter().chain(roles);
        let is_at = move |rule: &&AccessRule| {
            rule.host == ANY || from.is_some_and(|from| rule.host.parse() == Ok(from.to_canonical()))
        };
        names.flat_map(|name| self.rules_of(name)).filter(is_at)
    }

    /// Returns the rules that name a user, a role or `*`.
    pub fn rules_of(&self, user: String) -> impl Iterator<Item = &AccessRule> {
        // The first rule that a user can have.
        let first = AccessRule {
            user,
            resource: ResourceKind::Topic,
            name: String::new(),
            is_prefix: false,
            operation: Operation::All,
            host: String::new(),
            is_denied: false,
        };
        self.rules().range::<AccessRule, _>(&first..).take_while(move |rule| rule.user == first.user)
    }
}

fn is_denial(rule: &AccessRule, access: &Access<'_>) -> bool {
    rule.is_denied && rule.resource == access.resource && denies(rule.operation, access.operation)
}

fn denies(rule: Operation, operation: Operation) -> bool {
    rule == Operation::All || rule == operation
}

fn allows(rule: Operation, operation: Operation) -> bool {
    match operation {
        Operation::Describe => {
            matches!(rule, Operation::Read | Operation::Write | Operation::Delete | Operation::Alter)
                || denies(rule, operation)
        }
        Operation::DescribeConfigs => rule == Operation::AlterConfigs || denies(rule, operation),
        _ => denies(rule, operation),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::MetadataRecord;
    use crate::user::{User, Verifier};

    /// Returns an image with these rules, written as the command line does: `allow USER OPERATION KIND NAME`.
    fn image(rules: &[&str]) -> MetadataImage {
        let mut image = MetadataImage::default();
        for rule in rules {
            let words: Vec<&str> = rule.split(' ').collect();
            let [verb, user, operation, kind, name, rest @ ..] = &words[..] else { panic!("{rule}") };
            let prefix = name.strip_suffix('*').filter(|prefix| !prefix.is_empty());
            image.replay(&MetadataRecord::RuleAdded(AccessRule {
                user: (*user).to_owned(),
                resource: ResourceKind::from_name(kind).unwrap(),
                name: prefix.unwrap_or(name).to_owned(),
                is_prefix: prefix.is_some(),
                operation: Operation::from_name(operation).unwrap(),
                host: rest.first().unwrap_or(&ANY).to_string(),
                is_denied: *verb == "deny",
            }));
        }
        image
    }

    fn may(image: &MetadataImage, operation: Operation, topic: &str) -> bool {
        image.allows("billing", Some(IpAddr::from([10, 0, 0, 1])), &Access::topic(operation, topic))
    }

    #[test]
    fn nothing_is_allowed_without_a_rule_and_a_denial_wins() {
        use Operation::{Read, Write};
        let image = image(&["allow billing read topic orders.*", "deny * read topic orders.secret"]);
        assert!(may(&image, Read, "orders.eu") && !may(&image, Write, "orders.eu"));
        assert!(!may(&image, Read, "orders") && !may(&image, Read, "orders.secret"));
        assert!(!image.allows("other", None, &Access::topic(Read, "orders.eu")));
        assert!(!image.allows("bill", None, &Access::topic(Read, "orders.eu")), "a user is no prefix");
    }

    #[test]
    fn some_operations_imply_others_but_their_denials_do_not() {
        use Operation::{AlterConfigs, Create, Describe, DescribeConfigs, Read};
        let known =
            image(&["allow billing read topic a", "allow billing alter-configs topic a", "deny billing read topic a"]);
        assert!(may(&known, Describe, "a") && may(&known, DescribeConfigs, "a") && may(&known, AlterConfigs, "a"));
        assert!(!may(&known, Read, "a"));
        let creator = image(&["allow billing create cluster kafka-cluster"]);
        assert!(may(&creator, Create, "a") && !may(&creator, Describe, "a"));
        let all = image(&["allow billing all topic *"]);
        assert!(Operation::ALL.iter().all(|operation| may(&all, *operation, "a")));
    }

    #[test]
    fn a_rule_can_be_about_one_address() {
        let here = image(&["allow billing read topic a 10.0.0.1"]);
        let elsewhere = image(&["allow billing read topic a 10.0.0.2"]);
        assert!(may(&here, Operation::Read, "a") && !may(&elsewhere, Operation::Read, "a"));
        let mapped = Some("::ffff:10.0.0.1".parse().unwrap());
        assert!(here.allows("billing", mapped, &Access::topic(Operation::Read, "a")));
        assert!(!here.allows("billing", None, &Access::topic(Operation::Read, "a")));
    }

    #[test]
    fn all_topics_with_a_prefix_need_a_rule_about_all_of_them() {
        let every = |prefix| Access { is_prefix: true, ..Access::topic(Operation::Read, prefix) };
        let image = image(&["allow billing read topic orders.*", "deny billing read topic orders.eu.secret"]);
        for (prefix, is_allowed) in [("orders.us.", true), ("orders.", false), ("orders.eu", false), ("order", false)] {
            assert_eq!(image.allows("billing", None, &every(prefix)), is_allowed, "{prefix}");
        }
        assert!(!image.allows("billing", None, &every("")));
    }

    #[test]
    fn the_rules_of_a_role_are_about_its_users() {
        let rules = ["allow role:reader read topic a", "allow reader read topic b", "deny role:guest read topic a"];
        let with = |roles: &[&str]| {
            let mut image = image(&rules);
            let roles = roles.iter().map(|role| (*role).to_owned()).collect();
            let verifier = Verifier::default;
            let (name, password_id, is_admin) = ("billing".to_owned(), 1, false);
            let user =
                User { name, password_id, sha256: verifier(), sha512: verifier(), is_admin, roles, ..User::default() };
            image.replay(&MetadataRecord::UserSet(user));
            image
        };
        assert!(!may(&with(&[]), Operation::Read, "a"));
        assert!(may(&with(&["reader"]), Operation::Read, "a") && !may(&with(&["reader"]), Operation::Read, "b"));
        assert!(!may(&with(&["guest", "reader"]), Operation::Read, "a"), "a denial wins");
    }

    #[test]
    fn whoever_may_write_to_a_topic_may_have_a_producer_id() {
        let id = |rules: &[&str]| image(rules).allows("billing", None, &Access::cluster(Operation::IdempotentWrite));
        assert!(!id(&["allow billing read topic a"]));
        assert!(id(&["allow billing write topic a"]));
        assert!(!id(&["allow billing write topic a", "deny billing write topic a"]));
        assert!(id(&["allow billing write topic a.*", "deny billing write topic a.b"]));
        assert!(!id(&["allow billing write topic a.*", "deny billing all topic *"]));
    }
}
