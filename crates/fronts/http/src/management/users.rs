//! Users and their permissions.

use axum::response::Response;
use highwater_definitions::limits_json;
use highwater_service::management::{Permission, Scope, TaggedUser, unknown};
use highwater_types::access::CLUSTER_NAME;
use highwater_types::{Operation, ResourceKind};
use highwater_web::problem::Result;
use serde_json::{Value, json};

use super::{Request, done};

/// The hash of a password is never shown, but tools need its field.
fn shown(user: &TaggedUser) -> Value {
    json!({
        "name": user.name, "tags": user.tags, "password_hash": "", "hashing_algorithm": "rabbit_password_hashing_sha256",
        "limits": limits_json(&user.limits),
    })
}

fn shown_permission(Permission { scope, configure, write, read }: &Permission) -> Value {
    let Scope { user, vhost, exchange } = scope;
    match exchange {
        Some(exchange) => json!({"user": user, "vhost": vhost, "exchange": exchange, "write": write, "read": read}),
        None => json!({"user": user, "vhost": vhost, "configure": configure, "write": write, "read": read}),
    }
}

fn scope(vhost: &str, user: &str, exchange: Option<String>) -> Scope {
    Scope { user: user.to_owned(), vhost: vhost.to_owned(), exchange }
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
    let permitted = if is_without_permissions { selected(request, None, None, false)? } else { Vec::new() };
    let mut users = request.client.tagged_users()?;
    users.retain(|user| permitted.iter().all(|it| it.scope.user != user.name));
    request.many(users.iter().map(shown).collect()).await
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

/// Returns permissions or topic permissions. Fails if both a virtual host and a user are named, and have none.
fn selected(
    request: &Request,
    vhost: Option<&str>,
    user: Option<&str>,
    is_for_topics: bool,
) -> Result<Vec<Permission>> {
    let mut all = request.client.permissions()?;
    vhost.map(|name| request.client.managed_host(name)).transpose()?;
    user.map(|name| find(request, name)).transpose()?;
    all.retain(|it| it.scope.exchange.is_some() == is_for_topics);
    all.retain(|it| vhost.is_none_or(|name| name == it.scope.vhost) && user.is_none_or(|name| name == it.scope.user));
    match vhost.zip(user) {
        Some((vhost, user)) if all.is_empty() => {
            Err(unknown(format!("no permissions of user '{user}' in vhost '{vhost}'")).into())
        }
        _ => Ok(all),
    }
}

/// Lists permissions, or shows the one entry that a virtual host and a user name.
pub(super) async fn permissions(request: &Request, vhost: Option<&str>, user: Option<&str>) -> Result<Response> {
    match selected(request, vhost, user, false)?.as_slice() {
        [only] if vhost.is_some() && user.is_some() => request.one(shown_permission(only)),
        all => request.many(all.iter().map(shown_permission).collect()).await,
    }
}

pub(super) async fn permit(request: &Request, vhost: &str, user: &str) -> Result<Response> {
    let permission = request.fields()?.permission(scope(vhost, user, None))?;
    Ok(done(request.client.set_permissions(permission).await?))
}

pub(super) async fn revoke(request: &Request, vhost: &str, user: &str) -> Result<Response> {
    request.client.clear_permissions(scope(vhost, user, None)).await?;
    Ok(done(false))
}

pub(super) async fn topic_permissions(request: &Request, vhost: Option<&str>, user: Option<&str>) -> Result<Response> {
    request.many(selected(request, vhost, user, true)?.iter().map(shown_permission).collect()).await
}

/// Sets a topic permission.
pub(super) async fn restrict(request: &Request, vhost: &str, user: &str) -> Result<Response> {
    let fields = request.fields()?;
    let permission = fields.permission(scope(vhost, user, Some(fields.permitted_exchange()?)))?;
    Ok(done(request.client.set_permissions(permission).await?))
}

/// Deletes the topic permission for one exchange, or those for all.
pub(super) async fn lift(request: &Request, vhost: &str, user: &str, exchange: Option<&str>) -> Result<Response> {
    let scopes = match exchange {
        Some(exchange) => vec![scope(vhost, user, Some(exchange.to_owned()))],
        None => selected(request, Some(vhost), Some(user), true)?.into_iter().map(|it| it.scope).collect(),
    };
    for scope in scopes {
        request.client.clear_permissions(scope).await?;
    }
    Ok(done(false))
}
