//! Rules about the names that users know, RabbitMQ's permissions, tags and limits, and the encodings of feature level 22.

use highwater_metadata::queue_names::of_queue;
use highwater_metadata::{
    Access, AccountCommand, Command, MetadataRecord, Permission, Scope, SetUserMode, Thing, User,
};
use highwater_routing::limit::{Limit, Limited};
use highwater_routing::table::{Table, Value};
use highwater_routing::topology::{Change, Policy, QueueKind, Request};
use highwater_types::Operation::{self, All, Alter, AlterConfigs, Create, Delete, Describe, Read, Write};
use highwater_types::{AccessRule, FeatureLevel, ResourceKind};

use crate::topology::{Cluster, declare, durable, queue, topic};

fn rule(operation: Operation, name: &str) -> AccessRule {
    AccessRule::allow("app", operation, ResourceKind::Topic, name)
}

fn add(rule: AccessRule) -> Command {
    Command::AddRules { rules: vec![rule] }
}

fn user(mode: SetUserMode) -> Command {
    Command::SetUser { user: User { name: "app".into(), ..User::default() }, mode, node_secret: "s".into() }
}

fn tag(name: &str) -> Command {
    Command::SetRoles { name: "app".into(), roles: vec![format!("rabbitmq.{name}")] }
}

fn scope(vhost: &str) -> Scope {
    Scope { user: "app".into(), vhost: vhost.into(), exchange: None }
}

fn permit(scope: Scope, pattern: &str) -> Command {
    let [configure, write, read] = [pattern; 3].map(str::to_owned);
    Command::Account(AccountCommand::Permit(Permission { scope, configure, write, read }))
}

fn stream(name: &str) -> Command {
    let Command::CreateTopic(mut create) = topic(&of_queue("/", name), 1) else { panic!() };
    create.settings.push(("stream.name".into(), name.into()));
    Command::CreateTopic(create)
}

fn policy(name: &str, pattern: &str) -> Policy {
    let definition = Table::from([("max-length", Value::I64(1))]);
    Policy { name: name.into(), pattern: pattern.into(), definition, ..Policy::default() }
}

fn set_policy(vhost: &str, policy: Policy) -> Command {
    Command::Topology(Request::SetPolicy { vhost: vhost.into(), policy })
}

impl Cluster {
    fn with_app(level: FeatureLevel, commands: impl IntoIterator<Item = Command>) -> Self {
        let mut cluster = Self::at(level);
        let vhosts = ["shop", "shop.eu", "/prod"].map(|name| Command::Topology(Request::CreateVhost(name.into())));
        for command in vhosts.into_iter().chain([user(SetUserMode::CreateOrdinary)]).chain(commands) {
            cluster.run(command).unwrap();
        }
        cluster
    }

    fn may(&self, access: &Access<'_>) -> bool {
        self.image.allows("app", None, access)
    }

    fn may_write(&self, thing: Thing, vhost: &str, name: &str) -> bool {
        self.may(&Access::within(Write, thing, vhost, name))
    }
}

fn after(commands: impl IntoIterator<Item = Command>) -> Cluster {
    Cluster::with_app(FeatureLevel::PERMISSIONS, commands)
}

/// Checks that a rule with this name is enough for an access, and that its denial holds.
#[track_caller]
fn decides(name: &str, existing: &[Command], access: &Access<'_>) {
    let mut cluster = after(existing.iter().cloned().chain([add(rule(All, name))]));
    assert!(cluster.may(access), "allow {name}: {access:?}");
    cluster.run(Command::AddRules { rules: vec![rule(All, "*"), rule(All, name).denied()] }).unwrap();
    assert!(!cluster.may(access), "deny {name}: {access:?}");
}

#[test]
fn a_rule_about_a_known_name_holds_for_its_topic() {
    for (name, vhost, queue) in [
        ("billing:*", "/", "billing:invoices"),
        ("/billing:*", "/", "billing:invoices"),
        ("größe 1", "/", "größe 1"),
        ("a%2A%09", "/", "a*\t"),
        ("%2Fjobs/*", "/", "/jobs/a"),
        ("a%3Aexchange", "/", "a:exchange"),
        ("amq.shop.a:b", "shop", "a:b"),
        ("amq./prod.*", "/prod", "jobs"),
        ("amq.shop%2Eeu.jobs", "shop.eu", "jobs"),
    ] {
        let topic = of_queue(vhost, queue);
        decides(name, &[], &Access::within(Read, Thing::Queue, vhost, queue));
        decides(name, &[declare(vhost, durable(queue), false)], &Access::topic(Read, &topic));
        let denied = after([add(rule(All, "*")), add(rule(All, name).denied())]);
        assert!(!denied.may(&Access::topic(Create, &topic)), "{name}");
        assert!(!denied.may(&Access { is_prefix: true, ..Access::topic(Read, &topic[..topic.len() - 2]) }), "{name}");
        assert!(denied.may(&Access::topic(Read, "billing_invoices")), "{name}");
    }
    for (name, stored) in [("pay:cards", "pay:cards"), ("a b%", "a%20b%25"), ("later", "later values"), ("%FF", "%FF")]
    {
        decides(name, &[stream(stored)], &Access::topic(Delete, &of_queue("/", stored)));
    }
    decides("later", &[stream("later values")], &Access::within(Read, Thing::Queue, "/", "later values"));
    decides("A:B:exchange", &[], &Access::within(Write, Thing::Exchange, "/", "A:B"));
    decides("alerts:%FF:channel", &[], &Access::channel(Write, b"alerts:\xff"));
    decides("alerts:*", &[], &Access::channels(Read, b"alerts:ops"));
    let group = AccessRule { resource: ResourceKind::Group, ..rule(Read, "a b") };
    assert!(after([add(group)]).may(&Access::group(Read, "a%20b")));
}

#[test]
fn a_key_that_only_looks_as_if_it_had_a_database_needs_no_escape() {
    for number in ["0", "01", "16", "2024"] {
        let stored = format!("db{number}%2Esales");
        let topic = of_queue("/", &stored);
        for name in [format!("db{number}.sales"), format!("db{number}.*"), stored.clone()] {
            decides(&name, &[stream(&stored)], &Access::topic(Read, &topic));
        }
    }
    let cluster = after([stream("db15%2Esales"), add(rule(All, "db15.sales"))]);
    assert!(!cluster.may(&Access::topic(Read, &of_queue("/", "db15%2Esales"))), "that is a key of database 15");
}

#[test]
fn an_escape_allows_only_the_character_that_it_stands_for() {
    let cluster = after([add(rule(All, "a%2A"))]);
    assert!(cluster.may_write(Thing::Queue, "/", "a*"));
    assert!(!cluster.may_write(Thing::Queue, "/", "a%2A"));
    decides("a%252A", &[], &Access::within(Write, Thing::Queue, "/", "a%2A"));
}

#[test]
fn no_name_passes_for_another_by_spelling_out_its_escapes() {
    let of_stream =
        |stored: &'static str| (stream(stored), Access::new(Read, ResourceKind::Topic, of_queue("/", stored)));
    let of_vhost = |vhost: &str| (stream("other"), Access::within(Read, Thing::Queue, vhost, "q"));
    let of_channel = |name: &[u8]| (stream("other"), Access::channel(Read, name));
    let things = [
        ("db1%2Ex", of_stream("db1%2Ex")),
        ("db1%252Ex", of_stream("db1%252Ex")),
        ("db16.x", of_stream("db16%2Ex")),
        ("db16%252Ex", of_stream("db16%252Ex")),
        ("%FF", of_stream("%FF")),
        ("%25FF", of_stream("%25FF")),
        ("a%0Ab", of_stream("a%0Ab")),
        ("a%250Ab", of_stream("a%250Ab")),
        ("%", of_stream("%25")),
        ("amq.shop%2Eeu.*", of_vhost("shop.eu")),
        ("amq.shop%252Eeu.*", of_vhost("shop%2Eeu")),
        ("%FE:channel", of_channel(b"\xfe")),
        ("%25FE:channel", of_channel(b"%FE")),
    ];
    let (empty_key, to_empty_key) = of_stream("%");
    for (name, (_, own)) in &things {
        let early_denial = after([add(rule(All, "*")), add(rule(All, name).denied())]);
        assert!(!early_denial.may(own), "deny {name} before it exists");
        assert!(!after([empty_key.clone(), add(rule(All, name))]).may(&to_empty_key), "allow {name}");
        for (other, (created, access)) in &things {
            let allowed = after([created.clone(), add(rule(All, name))]);
            assert_eq!(allowed.may(access), name == other, "allow {name}: {access:?}");
            let denied = after([created.clone(), add(rule(All, "*")), add(rule(All, name).denied())]);
            assert_eq!(denied.may(access), name != other, "deny {name}: {access:?}");
        }
    }
    let group = AccessRule { resource: ResourceKind::Group, ..rule(Read, "aA") };
    assert!(!after([add(group)]).may(&Access::group(Read, "a%41")));
}

#[test]
fn an_expression_of_rabbitmq_sees_a_percent_sign_as_it_is() {
    let opens = |pattern: &str, stored: &str| {
        after([stream(stored), permit(scope("/"), pattern)]).may(&Access::topic(Read, &of_queue("/", stored)))
    };
    assert!(opens("^r%FF$", "r%25FF"));
    assert!(!opens("^r%FF$", "r%FF"));
    assert!(!opens("^db1%2Ex$", "db1%2Ex"));
    assert!(opens("^r.*", "r%FF"));
    assert!(opens(".*", "%"), "the empty key");
    assert!(!opens("", "%"));
}

#[test]
fn a_rule_that_can_never_match_is_refused() {
    let mut cluster = after([]);
    cluster.refuses(add(rule(Read, "*.dlq")), "only at the end");
    cluster
        .refuses(add(AccessRule { resource: ResourceKind::Group, ..rule(Write, "a") }), "does not have that operation");
    cluster.refuses(add(AccessRule { user: "role:".into(), ..rule(Read, "a") }), "no role");
    cluster.refuses(add(AccessRule { user: "role:*".into(), ..rule(Read, "a") }), "no wildcard");
    for name in ["w%2Ex", "pay%2e*", "a%2Db", "/%41*", "amq.shop.a%2Eb", "amq.shop%2eeu.a", "db1%2Ea%2Eb"] {
        cluster.refuses(add(rule(Read, name)), "as they are");
    }
    cluster.refuses(add(rule(Read, "db1%2En:channel")), "as they are");
    cluster.refuses(add(rule(Read, "a%C2*")), "within a character");
    for name in ["amq./.orders", "amq.%2F.orders", "amq./.*"] {
        cluster.refuses(add(rule(Read, name)), "have no prefix");
    }
    for name in ["db1%2Ex", "/db1%2E*", "amq.shop%2E*", "w%252Ex", "100%", "a%C2", "a%C2%85*", "a%FF*"] {
        cluster.run(add(rule(Read, name))).unwrap();
    }
    cluster.refuses(add(rule(Read, "highwater:orders:0")), "the rules of its topic");
    cluster.refuses(add(AccessRule { host: "::ffff:10.0.0.1".into(), ..rule(Read, "a") }), "no client");
}

#[test]
fn earlier_rules_allow_what_they_did_and_no_more() {
    let names = [&of_queue("/", "a:b"), "pay_*", "orders:exchange", "/jobs*", "amq.shop.*"];
    let cluster = Cluster::with_app(FeatureLevel::NINETEEN, names.map(|name| add(rule(All, name))));
    for name in ["a:b", "pay:cards", "jobs:1"] {
        assert!(cluster.may_write(Thing::Queue, "/", name), "{name}");
    }
    for (vhost, name) in [("/", "orders:exchange"), ("/", "/jobs"), ("shop.eu", "a")] {
        assert!(!cluster.may_write(Thing::Queue, vhost, name), "{name}");
    }
    assert!(cluster.may(&Access::whole_vhost(AlterConfigs, Thing::Policies, "shop")));
}

#[test]
fn a_permission_in_either_form_needs_a_tag_for_policies() {
    for (vhost, entry, all) in [("/", "amq..", "/*"), ("shop", "amq.shop.", "amq.shop.*")] {
        let mut rules = vec![rule(Describe, entry)];
        rules.extend([Create, Delete, AlterConfigs, Write, Read].map(|operation| rule(operation, all)));
        for permission in [Command::AddRules { rules }, permit(scope(vhost), ".*")] {
            let mut cluster = after([permission, tag("management")]);
            let policies = |vhost| Access::whole_vhost(AlterConfigs, Thing::Policies, vhost);
            assert!(cluster.may(&Access::topic(AlterConfigs, &of_queue(vhost, "jobs"))));
            assert!(cluster.may(&Access::whole_vhost(Read, Thing::Queue, vhost)));
            assert!(cluster.may(&Access::cluster(Operation::IdempotentWrite)));
            assert!(!cluster.may(&policies(vhost)));
            cluster.run(tag("policymaker")).unwrap();
            assert!(cluster.may(&policies(vhost)) && !cluster.may(&policies("/prod")));
        }
    }
}

#[test]
fn a_permission_matches_the_names_within_its_virtual_host() {
    for vhost in ["/", "shop", "shop.eu"] {
        let existing = declare(vhost, durable("A:secret"), false);
        let mut cluster = after([existing, permit(scope(vhost), r"^A.(?!secret$)|\.dead$|^amq\.default$")]);
        for thing in [Thing::Queue, Thing::Exchange] {
            let allowed = ["A:b", "jobs.dead", "A:secret", "jobs"].map(|name| cluster.may_write(thing, vhost, name));
            assert_eq!(allowed, [true, true, false, false], "{vhost}");
            assert!(!cluster.may_write(thing, "/prod", "jobs.dead"));
        }
        assert!(!cluster.may(&Access::topic(Read, &of_queue(vhost, "A:secret"))));
        assert!(!cluster.may(&Access::topic(Alter, &of_queue(vhost, "jobs.dead"))));
        assert!(!cluster.may(&Access::whole_vhost(Read, Thing::Queue, vhost)));
        assert!(cluster.may_write(Thing::QueueByDefaultExchange, vhost, "jobs"));
        cluster.run(add(rule(Write, &of_queue(vhost, "jobs")).denied())).unwrap();
        assert!(!cluster.may_write(Thing::QueueByDefaultExchange, vhost, "jobs"));
        cluster.refuses(permit(scope(vhost), r"(a)\1"), "backtracking");
    }
}

#[test]
fn what_older_nodes_would_pass_over_waits_for_the_level() {
    let mut cluster = Cluster::with_app(FeatureLevel::DELETION_RULE, [set_policy("/", policy("p", "^(?!a)"))]);
    for command in [permit(scope("/"), ".*"), add(rule(All, "a:*").denied()), set_policy("/", policy("p", r"\Qa\E"))] {
        cluster.refuses(command, "feature level 22");
    }
}

#[test]
fn a_stored_policy_keeps_a_pattern_that_a_new_one_cannot_have() {
    let mut cluster = after([]);
    let twice = policy("p", r"(.)\1");
    cluster.refuses(set_policy("/", twice.clone()), "backtracking");
    cluster.image.replay(&MetadataRecord::Topology(Change::PolicySet { vhost: "/".into(), policy: twice.clone() }));
    cluster.run(set_policy("/", Policy { priority: 1, ..twice })).unwrap();
    let is_governed = |name| cluster.image.topology().applied("/", name, Some(QueueKind::Classic)).policy.is_some();
    assert_eq!(["aa", "ab"].map(is_governed), [true, false]);
}

#[test]
fn the_patterns_of_one_virtual_host_leave_room_for_others() {
    let large = |vhost, number: u32| set_policy(vhost, policy(&number.to_string(), "(a{300}){100}"));
    let mut cluster = after((0..8).map(|number| large("shop", number)));
    cluster.refuses(large("shop", 8), "the patterns of this vhost");
    cluster.run(large("/", 8)).unwrap();
}

#[test]
fn permissions_and_limits_are_stored_and_go_with_their_owners() {
    let limit = |of, limit| Command::Account(AccountCommand::Limit { of, limit, value: Some(0) });
    let mut cluster = after([
        permit(scope("/"), ""),
        permit(scope("shop"), ".*"),
        permit(Scope { exchange: Some("amq.topic".into()), ..scope("/") }, "^{username}"),
        limit(Limited::User("app".into()), Limit::Channels),
        limit(Limited::Vhost("/".into()), Limit::Queues),
        user(SetUserMode::Replace),
    ]);
    assert_eq!(cluster.image.user("app").unwrap().limits[&Limit::Channels], 0);
    cluster.refuses(queue("jobs"), "queue limit");
    let image = cluster.image.to_bytes();
    for (command, left) in [
        (Command::Account(AccountCommand::Revoke(scope("/"))), 2),
        (Command::Topology(Request::DeleteVhost("shop".into())), 1),
        (Command::RemoveUser { name: "app".into() }, 0),
    ] {
        cluster.run(command).unwrap();
        assert_eq!(cluster.image.permissions().iter().count(), left);
    }
    cluster.check_formats(image, ("level22/all", include_str!("fixtures/level22/all.hex")));
}
