//! Virtual hosts, and their definitions.

use axum::response::Response;
use highwater_definitions::SkippedDefinitions;
use highwater_proto::v1;
use serde_json::{Value, json};

use super::{Request, done, reply};
use crate::problem::{Problem, Result};

fn shown(name: &str) -> Value {
    json!({
        "name": name, "description": "", "tags": [], "default_queue_type": "classic", "tracing": false,
        "metadata": {"description": "", "tags": [], "default_queue_type": "classic"},
    })
}

pub(super) async fn list(request: &Request) -> Result<Response> {
    let listed = request.client.list_virtual_hosts(v1::ListVirtualHostsRequest {}).await?;
    request.many(listed.virtual_hosts.iter().map(|host| shown(&host.name)).collect())
}

pub(super) async fn get(request: &Request, name: &str) -> Result<Response> {
    request.client.managed_host(name)?;
    request.one(shown(name))
}

pub(super) async fn put(request: &Request, name: &str) -> Result<Response> {
    let mut skipped = SkippedDefinitions::default();
    skipped.add_vhost(name, &request.fields()?);
    let change = request.client.declare_virtual_host(v1::DeclareVirtualHostRequest { name: name.to_owned() }).await?;
    Ok(done_except(change.changed, &skipped.into_list()))
}

pub(super) async fn delete(request: &Request, name: &str) -> Result<Response> {
    request.client.remove_virtual_host(v1::RemoveVirtualHostRequest { name: name.to_owned() }).await?;
    Ok(done(false))
}

pub(super) async fn export(request: &Request, vhost: Option<String>) -> Result<Response> {
    Ok(reply(highwater_definitions::export(&request.client, v1::ExportDefinitionsRequest { vhost }).await?.json))
}

pub(super) async fn import(request: &Request, vhost: Option<String>) -> Result<Response> {
    if request.body.starts_with(b"--") {
        return Err(Problem::invalid("send the file as the body, not as a form: curl --json @definitions.json"));
    }
    let import =
        v1::ImportDefinitionsRequest { json: request.body.clone(), vhost, validate_only: request.flag("dry_run")? };
    Ok(done_except(false, &highwater_definitions::import(&request.client, import).await?.skipped))
}

/// Answers a change. RabbitMQ's 204 has no room for what was left out, so that takes a 200.
fn done_except(is_created: bool, skipped: &[v1::SkippedDefinition]) -> Response {
    let skipped: Vec<_> = skipped.iter().map(|it| json!({"what": it.what, "advice": it.advice})).collect();
    if skipped.is_empty() { done(is_created) } else { reply(json!({"skipped": skipped})) }
}
