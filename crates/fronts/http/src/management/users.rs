//! Users and their permissions.

use axum::response::Response;
use highwater_service::management::{Permissions, TaggedUser, unknown};
use highwater_types::access::CLUSTER_NAME;
use highwater_types::{Operation, ResourceKind};
use serde_json::{Value, json};

use super::{Request, done};
use crate::problem::Result;

/// The hash of a password is never shown, but tools need its field.
fn shown(user: &TaggedUser) -> Value {
    json!({
        "name": user.name, "tags": user.tags, "password_hash": "", "hashing_algorithm": "rabbit_password_hashing_sha256",
        "limits": {},
    })
}

fn shown_permissions(Permissions { user, vhost, patterns: [configure, write, read] }: &Permissions) -> Value {
    json!({"user": user, "vhost": vhost, "configure": configure, "write": write, "read": read})
}

fn find(request: &Request, name: &str) -> Result<TaggedUser> {
    let found = request.client.tagged_users()?.into_iter().find(|user| user.name == name);
    Ok(found.ok_or_else(|| unknown(format!("no user '{name}'")))?)
}

pub(super) async fn whoami(request: &Request) -> Result<Response> {
    let allowed = request.client.allowed_operations(ResourceKind::Cluster, CLUSTER_NAME);
    let tag = if allowed.contains(&Operation::Alter) { "administrator" } else { "management" };
    let tags: Vec<_> =
        [tag.to_owned()].into_iter().chain(request.client.own_tags().into_iter().filter(|it| it != tag)).collect();
    request.one(json!({"name": request.client.user().unwrap_or("guest"), "tags": tags}))
}

pub(super) async fn list(request: &Request, is_without_permissions: bool) -> Result<Response> {
    let permitted = if is_without_permissions { request.client.permissions()? } else { Vec::new() };
    let mut users = request.client.tagged_users()?;
    users.retain(|user| permitted.iter().all(|it| it.user != user.name));
    request.many(users.iter().map(shown).collect())
}

pub(super) async fn get(request: &Request, name: &str) -> Result<Response> {
    request.one(shown(&find(request, name)?))
}

pub(super) async fn put(request: &Request, name: &str) -> Result<Response> {
    let user = request.fields()?.user(name)?;
    Ok(done(request.client.put_user(user).await?))
}

pub(super) async fn delete(request: &Request, name: &str) -> Result<Response> {
    request.client.remove_user_with_rules(name).await?;
    Ok(done(false))
}

/// Lists permissions, or shows the one entry that a virtual host and a user name.
pub(super) async fn permissions(request: &Request, vhost: Option<&str>, user: Option<&str>) -> Result<Response> {
    let mut all = request.client.permissions()?;
    vhost.map(|name| request.client.managed_host(name)).transpose()?;
    user.map(|name| find(request, name)).transpose()?;
    all.retain(|it| vhost.is_none_or(|name| name == it.vhost) && user.is_none_or(|name| name == it.user));
    let Some((vhost, user)) = vhost.zip(user) else { return request.many(all.iter().map(shown_permissions).collect()) };
    let found = all.first().ok_or_else(|| unknown(format!("no permissions of user '{user}' in vhost '{vhost}'")))?;
    request.one(shown_permissions(found))
}

pub(super) async fn permit(request: &Request, vhost: &str, user: &str) -> Result<Response> {
    let permissions = request.fields()?.permissions(user, vhost)?;
    Ok(done(request.client.set_permissions(permissions).await?))
}

pub(super) async fn revoke(request: &Request, vhost: &str, user: &str) -> Result<Response> {
    request.client.clear_permissions(user, vhost).await?;
    Ok(done(false))
}
