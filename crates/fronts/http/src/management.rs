//! The routes of RabbitMQ's management API under `/api`, with its JSON and its statuses.
//!
//! Requests are as lenient as RabbitMQ's, because its tools send fields and parameters that mean nothing here.

mod bindings;
mod cluster;
mod connections;
mod demands;
mod exchanges;
mod health;
mod limits;
mod listing;
mod messages;
mod policies;
mod queues;
mod request;
mod users;
mod vhosts;

use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures_util::future::BoxFuture;
use highwater_definitions::Unsupported;
use highwater_routing::limit::Limited;
use highwater_service::ApiError;
use highwater_service::front::Stage;
use highwater_service::management::unknown;
use highwater_types::ErrorCode;
use highwater_web::problem::{Problem, Result};
use highwater_web::value;
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

use self::bindings::Ends;
use self::request::Request;

/// Answers a request that the gate has let in.
pub(crate) fn answer(head: Parts, body: Body, stage: Stage) -> BoxFuture<'static, Result<Response>> {
    Box::pin(async move {
        // Split first, because names contain slashes as `%2F`.
        let path = head.uri.path().trim_end_matches('/').split('/').skip(2);
        let path: Result<Vec<_>, _> = path.map(|segment| percent_decode_str(segment).decode_utf8()).collect();
        let path = path.map_err(|_| Problem::invalid("the path is not percent-encoded UTF-8"))?;
        let path: Vec<&str> = path.iter().map(AsRef::as_ref).collect();
        let request = Request::read(&head, body, &path, stage).await?;
        let method = if head.method == "HEAD" { "GET" } else { head.method.as_str() };
        if let Some(answer) = route(&request, method, &path) {
            return answer.await;
        }
        // A future does nothing until it is awaited.
        let methods = ["GET", "PUT", "POST", "DELETE"].into_iter();
        let allowed = methods.filter(|method| route(&request, method, &path).is_some()).collect::<Vec<_>>().join(", ");
        if allowed.is_empty() {
            return Err(no_such_path(path.first().unwrap_or(&"")).into());
        }
        let problem = Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method-not-allowed", format!("use {allowed}"));
        Ok(([(header::ALLOW, allowed)], refusal(problem)).into_response())
    })
}

type Answer<'a> = BoxFuture<'a, Result<Response>>;

fn route<'a>(request: &'a Request, method: &str, path: &[&'a str]) -> Option<Answer<'a>> {
    [of_cluster, of_clients, of_access, of_declarations].into_iter().find_map(|route| route(request, method, path))
}

fn of_cluster<'a>(request: &'a Request, method: &str, path: &[&'a str]) -> Option<Answer<'a>> {
    let scope = path.get(1).map(|vhost| (*vhost).to_owned());
    Some(match (method, path) {
        ("GET", ["overview"]) => Box::pin(cluster::overview(request)),
        ("GET", ["cluster-name"]) => Box::pin(cluster::name(request)),
        ("GET", ["nodes"] | ["nodes", _]) => Box::pin(cluster::nodes(request, scope)),
        ("GET", ["feature-flags"]) => Box::pin(cluster::feature_flags(request)),
        ("PUT", ["feature-flags", name, "enable"]) => Box::pin(cluster::enable(name)),
        ("GET", ["health", "checks", "alarms"]) => Box::pin(health::alarms(request, false)),
        ("GET", ["health", "checks", "local-alarms"]) => Box::pin(health::alarms(request, true)),
        ("GET", ["health", "checks", "node-is-quorum-critical"]) => Box::pin(health::quorum_critical(request)),
        ("GET", ["health", "checks", "port-listener", port]) => Box::pin(health::port(request, port)),
        ("GET", ["health", "checks", "protocol-listener", names]) => Box::pin(health::protocols(request, names)),
        (
            "GET",
            ["health", "checks", "ready-to-serve-clients" | "is-in-service" | "virtual-hosts"]
            | ["healthchecks", "node"],
        ) => Box::pin(health::ready(request, None)),
        ("GET", ["aliveness-test", vhost]) => Box::pin(health::ready(request, Some(vhost))),
        ("GET", ["definitions"] | ["definitions", _]) => Box::pin(vhosts::export(request, scope)),
        ("POST", ["definitions"] | ["definitions", _]) => Box::pin(vhosts::import(request, scope)),
        // Tools list these on their way, and there are none.
        (
            "GET",
            ["parameters" | "global-parameters" | "deprecated-features"]
            | ["parameters", _]
            | ["parameters", _, _]
            | ["deprecated-features", "used"],
        ) => Box::pin(request.many(Vec::new())),
        _ => return None,
    })
}

fn of_clients<'a>(request: &'a Request, method: &str, path: &[&'a str]) -> Option<Answer<'a>> {
    let scope = path.get(1).map(|vhost| (*vhost).to_owned());
    Some(match (method, path) {
        ("GET", ["connections"] | ["vhosts", _, "connections"]) => Box::pin(connections::list(request, scope, None)),
        ("GET", ["connections", "username", user]) => Box::pin(connections::list(request, None, Some(user))),
        ("DELETE", ["connections", "username", user]) => Box::pin(connections::close_of(request, user)),
        ("GET", ["connections", name]) => Box::pin(connections::get(request, name)),
        ("DELETE", ["connections", name]) => Box::pin(connections::close(request, name)),
        ("GET", ["connections", name, "channels"]) => Box::pin(connections::channels_of(request, name)),
        ("GET", ["channels"] | ["vhosts", _, "channels"]) => Box::pin(connections::channels(request, scope)),
        ("GET", ["channels", name]) => Box::pin(connections::channel(request, name)),
        ("GET", ["consumers"] | ["consumers", _]) => Box::pin(connections::consumers(request, scope)),
        ("POST", ["exchanges", vhost, name, "publish"]) => Box::pin(messages::publish(request, vhost, name)),
        ("POST", ["queues", vhost, name, "get"]) => Box::pin(messages::get(request, vhost, name)),
        _ => return None,
    })
}

fn of_access<'a>(request: &'a Request, method: &str, path: &[&'a str]) -> Option<Answer<'a>> {
    Some(match (method, path) {
        ("GET", ["whoami"]) => Box::pin(users::whoami(request)),
        ("GET", ["users"]) => Box::pin(users::list(request, false)),
        ("GET", ["users", "without-permissions"]) => Box::pin(users::list(request, true)),
        ("GET", ["users", name]) => Box::pin(users::get(request, name)),
        ("PUT", ["users", name]) => Box::pin(users::put(request, name)),
        ("DELETE", ["users", name]) => Box::pin(users::delete(request, name)),
        ("GET", ["permissions"]) => Box::pin(users::permissions(request, None, None)),
        ("GET", ["users", user, "permissions"]) => Box::pin(users::permissions(request, None, Some(user))),
        ("GET", ["vhosts", vhost, "permissions"]) => Box::pin(users::permissions(request, Some(vhost), None)),
        ("GET", ["permissions", vhost, user]) => Box::pin(users::permissions(request, Some(vhost), Some(user))),
        ("PUT", ["permissions", vhost, user]) => Box::pin(users::permit(request, vhost, user)),
        ("DELETE", ["permissions", vhost, user]) => Box::pin(users::revoke(request, vhost, user)),

        ("GET", ["topic-permissions"]) => Box::pin(users::topic_permissions(request, None, None)),
        ("GET", ["users", user, "topic-permissions"]) => Box::pin(users::topic_permissions(request, None, Some(user))),
        ("GET", ["vhosts", vhost, "topic-permissions"]) => {
            Box::pin(users::topic_permissions(request, Some(vhost), None))
        }
        ("GET", ["topic-permissions", vhost, user]) => {
            Box::pin(users::topic_permissions(request, Some(vhost), Some(user)))
        }
        ("PUT", ["topic-permissions", vhost, user]) => Box::pin(users::restrict(request, vhost, user)),
        ("DELETE", ["topic-permissions", vhost, user] | ["topic-permissions", vhost, user, _]) => {
            Box::pin(users::lift(request, vhost, user, path.get(3).copied()))
        }

        ("GET", ["user-limits"] | ["user-limits", _]) => Box::pin(limits::of_users(request, path.get(1).copied())),
        ("GET", ["vhost-limits"] | ["vhost-limits", _]) => Box::pin(limits::of_vhosts(request, path.get(1).copied())),
        ("PUT" | "DELETE", [section @ ("user-limits" | "vhost-limits"), holder, name]) => {
            let holder = (*holder).to_owned();
            let of = if *section == "user-limits" { Limited::User(holder) } else { Limited::Vhost(holder) };
            if method == "PUT" {
                Box::pin(limits::put(request, of, name))
            } else {
                Box::pin(limits::delete(request, of, name))
            }
        }
        _ => return None,
    })
}

fn of_declarations<'a>(request: &'a Request, method: &str, path: &[&'a str]) -> Option<Answer<'a>> {
    let scope = path.get(1).map(|vhost| (*vhost).to_owned());
    Some(match (method, path) {
        ("GET", ["vhosts"]) => Box::pin(vhosts::list(request)),
        ("GET", ["vhosts", name]) => Box::pin(vhosts::get(request, name)),
        ("PUT", ["vhosts", name]) => Box::pin(vhosts::put(request, name)),
        ("DELETE", ["vhosts", name]) => Box::pin(vhosts::delete(request, name)),

        (_, [section @ ("policies" | "operator-policies"), rest @ ..]) => {
            let is_operator = *section != "policies";
            match (method, rest) {
                ("GET", [] | [_]) => Box::pin(policies::list(request, scope, is_operator)),
                ("GET", [vhost, name]) => Box::pin(policies::get(request, vhost, name, is_operator)),
                ("PUT", [vhost, name]) => Box::pin(policies::put(request, vhost, name, is_operator)),
                ("DELETE", [vhost, name]) => Box::pin(policies::delete(request, vhost, name, is_operator)),
                _ => return None,
            }
        }

        ("GET", ["queues", "detailed"]) if request.client.managed_host("detailed").is_err() => {
            Box::pin(queues::list(request, None))
        }
        ("GET", ["queues"] | ["queues", _]) => Box::pin(queues::list(request, scope)),
        ("GET", ["queues", vhost, name]) => Box::pin(queues::get(request, vhost, name)),
        ("PUT", ["queues", vhost, name]) => Box::pin(queues::put(request, vhost, name)),
        ("DELETE", ["queues", vhost, name]) => Box::pin(queues::delete(request, vhost, name)),
        ("DELETE", ["queues", vhost, name, "contents"]) => Box::pin(queues::purge(request, vhost, name)),
        ("GET", ["queues", vhost, name, "bindings"]) => Box::pin(bindings::of_queue(request, vhost, name)),

        ("GET", ["exchanges"] | ["exchanges", _]) => Box::pin(exchanges::list(request, scope)),
        ("GET", ["exchanges", vhost, name]) => Box::pin(exchanges::get(request, vhost, name)),
        ("PUT", ["exchanges", vhost, name]) => Box::pin(exchanges::put(request, vhost, name)),
        ("DELETE", ["exchanges", vhost, name]) => Box::pin(exchanges::delete(request, vhost, name)),
        ("GET", ["exchanges", vhost, name, "bindings", end @ ("source" | "destination")]) => {
            Box::pin(bindings::of_exchange(request, vhost, name, *end == "source"))
        }

        ("GET", ["bindings"] | ["bindings", _]) => Box::pin(bindings::list(request, scope)),
        (_, ["bindings", vhost, "e", source, kind @ ("q" | "e"), destination, key @ ..]) => {
            let ends = Ends::new(vhost, source, *kind == "q", destination);
            match (method, key) {
                ("GET", []) => Box::pin(ends.list(request)),
                ("POST", []) => Box::pin(ends.post(request)),
                ("GET", [key]) => Box::pin(ends.get(request, key)),
                ("DELETE", [key]) => Box::pin(ends.delete(request, key)),
                _ => return None,
            }
        }
        _ => return None,
    })
}

fn no_such_path(section: &str) -> ApiError {
    match Unsupported::of_section(&section.replace('-', "_")) {
        Some(part) if section.ends_with("parameters") => {
            ApiError::new(ErrorCode::Unsupported, format!("/api/{section} is not served: {}", part.advice))
        }
        _ => unknown("this route of RabbitMQ's management API is not served; docs/protocols/rabbitmq.md lists all"),
    }
}

/// Answers with an error in RabbitMQ's form, which has 401 also for a missing permission.
pub(crate) fn refusal(problem: Problem) -> Response {
    let kind = problem.kind.trim_start_matches("/problems/").replace('-', "_");
    let (status, error) = match problem.status() {
        _ if kind == "permission_denied" => (StatusCode::UNAUTHORIZED, "not_authorised"),
        status @ StatusCode::UNAUTHORIZED => (status, "not_authorized"),
        status @ StatusCode::NOT_FOUND => (status, "Object Not Found"),
        status if kind == "invalid_request" => (status, "bad_request"),
        status => (status, kind.as_str()),
    };
    // Tools compare the reason of a 404.
    let body = match status {
        StatusCode::NOT_FOUND => json!({"error": error, "reason": "Not Found", "detail": problem.detail}),
        _ => json!({"error": error, "reason": problem.detail}),
    };
    (status, problem.with_body(value::JSON, &body.to_string())).into_response()
}

fn reply(json: impl ToString) -> Response {
    reply_text(json.to_string())
}

fn reply_text(mut json: String) -> Response {
    // The budget for answers counts only the length.
    json.shrink_to_fit();
    ([(header::CONTENT_TYPE, value::JSON)], json).into_response()
}

/// Answers a change.
fn done(is_created: bool) -> Response {
    if is_created { StatusCode::CREATED } else { StatusCode::NO_CONTENT }.into_response()
}

/// Returns the fields of several objects in one.
fn merged(parts: impl IntoIterator<Item = Value>) -> Value {
    Value::Object(parts.into_iter().filter_map(|mut part| part.as_object_mut().map(std::mem::take)).flatten().collect())
}

fn node_name(node: u64) -> String {
    highwater_routing::node_name::node_name(highwater_types::NodeId::new(node))
}
