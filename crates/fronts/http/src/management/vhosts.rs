//! Virtual hosts, and their definitions.

use axum::response::Response;
use highwater_definitions::{Definitions as _, SkippedDefinitions, vhost_json};
use highwater_proto::v1;
use highwater_types::ErrorCode;
use highwater_web::problem::{Problem, Result};
use serde_json::{Value, json};

use super::{Request, done, reply, reply_text};

fn shown(request: &Request, name: &str) -> Result<Value> {
    Ok(vhost_json(name, &request.client.managed_host(name)?.settings()))
}

pub(super) async fn list(request: &Request) -> Result<Response> {
    let names = request.client.virtual_hosts().into_iter().filter(|name| request.reach.has(name));
    request.many(names.filter_map(|name| shown(request, &name).ok()).collect()).await
}

pub(super) async fn get(request: &Request, name: &str) -> Result<Response> {
    request.one(shown(request, name)?)
}

pub(super) async fn put(request: &Request, name: &str) -> Result<Response> {
    let (fields, mut skipped, client) = (request.fields()?, SkippedDefinitions::default(), &request.client);
    skipped.add_vhost(name, &fields, client.has_policies());
    let before = client.managed_host(name).map(|host| host.settings()).unwrap_or_default();
    let settings = fields.vhost_settings(before.clone())?;
    let change = client.declare_virtual_host(v1::DeclareVirtualHostRequest { name: name.to_owned() }).await?;
    if settings != before && client.has_policies() {
        client.managed_host(name)?.configure(settings).await?;
    }
    Ok(done_except(change.changed, &skipped.into_list()))
}

/// Also removes the permissions, which would otherwise apply to a later virtual host of this name.
pub(super) async fn delete(request: &Request, name: &str) -> Result<Response> {
    let permissions = request.client.permissions().unwrap_or_default();
    request.client.remove_virtual_host(v1::RemoveVirtualHostRequest { name: name.to_owned() }).await?;
    for entry in permissions.into_iter().filter(|entry| entry.scope.vhost == name) {
        match request.client.clear_permissions(entry.scope).await {
            // Only those that are stored as rules have outlived the virtual host.
            Err(error) if error.code == ErrorCode::UnknownResource => {}
            result => result?,
        }
    }
    Ok(done(false))
}

pub(super) async fn export(request: &Request, vhost: Option<String>) -> Result<Response> {
    Ok(reply_text(request.client.export_file(v1::ExportDefinitionsRequest { vhost }).await?.json))
}

pub(super) async fn import(request: &Request, vhost: Option<String>) -> Result<Response> {
    if request.body.starts_with(b"--") {
        return Err(Problem::invalid("send the file as the body, not as a form: curl --json @definitions.json"));
    }
    let import =
        v1::ImportDefinitionsRequest { json: request.body.clone(), vhost, validate_only: request.flag("dry_run")? };
    Ok(done_except(false, &request.client.import_file(import).await?.skipped))
}

/// Answers a change. RabbitMQ's 204 has no room for what was left out, so that takes a 200.
fn done_except(is_created: bool, skipped: &[v1::SkippedDefinition]) -> Response {
    let skipped: Vec<_> = skipped.iter().map(|it| json!({"what": it.what, "advice": it.advice})).collect();
    if skipped.is_empty() { done(is_created) } else { reply(json!({"skipped": skipped})) }
}
