//! What each route demands of its user. The tags are those that RabbitMQ 4.2 asks for.

use highwater_routing::topology::Destination;
use highwater_service::management::{Demand, Intent, Tag};

use super::exchanges::name_of;

pub(super) fn of<'a>(method: &str, path: &[&'a str]) -> Demand<'a> {
    Demand { tag: tag(path), vhost: vhost(path), intent: intent(method, path), alteration: alteration(method, path) }
}

fn tag(path: &[&str]) -> Tag {
    match path {
        ["users" | "permissions" | "topic-permissions" | "definitions", ..]
        | ["vhosts", _]
        | ["vhosts", _, "permissions" | "topic-permissions"]
        | ["operator-policies" | "user-limits" | "vhost-limits" | "feature-flags", _, _] => Tag::Administrator,
        ["nodes", ..] => Tag::Monitoring,
        ["policies", _, _] | ["parameters" | "global-parameters", ..] => Tag::Policymaker,
        _ => Tag::Management,
    }
}

fn vhost<'a>(path: &[&'a str]) -> Option<&'a str> {
    match *path {
        ["queues", "detailed"] => None,
        ["queues" | "exchanges" | "bindings" | "policies" | "operator-policies", vhost, ..]
        | ["vhosts" | "vhost-limits" | "aliveness-test", vhost, ..]
        | ["parameters", _, vhost, ..] => Some(vhost),
        _ => None,
    }
}

fn intent<'a>(method: &str, path: &[&'a str]) -> Option<Intent<'a>> {
    Some(match (method, path) {
        ("PUT", ["policies", _, name]) => Intent::SetPolicy(name),
        ("PUT", ["queues", _, name]) => Intent::DeclareQueue(name),
        ("PUT", ["exchanges", _, name]) => Intent::DeclareExchange(name_of(name)),
        ("POST", ["exchanges", _, name, "publish"]) => Intent::Publish(name_of(name)),
        ("POST", ["queues", _, name, "get"]) => Intent::Get(name),
        ("POST", ["bindings", _, "e", source, "q", name]) => {
            Intent::Bind(name_of(source), Destination::Queue((*name).to_owned()))
        }
        ("POST", ["bindings", _, "e", source, "e", name]) => {
            Intent::Bind(name_of(source), Destination::Exchange(name_of(name).to_owned()))
        }
        _ => return None,
    })
}

fn alteration(method: &str, path: &[&str]) -> Option<&'static str> {
    Some(match (method, path) {
        ("PUT", ["users", _]) => "put_user",
        ("PUT", ["permissions" | "topic-permissions", _, _]) => "set_permissions",
        ("PUT", ["user-limits" | "vhost-limits", _, _]) => "set_limit",
        ("PUT", ["vhosts", _]) => "create_virtual_host",
        ("PUT", ["operator-policies", _, _]) => "set_policy",
        ("POST", ["definitions", ..]) => "import_definitions",
        _ => return None,
    })
}
