//! The limits of users and virtual hosts.

use axum::response::Response;
use highwater_definitions::{limits_json, no_limit};
use highwater_routing::limit::Limited;
use highwater_web::problem::Result;
use serde_json::json;

use super::{Request, done};

pub(super) async fn of_users(request: &Request, name: Option<&str>) -> Result<Response> {
    let mut users = request.client.user_limits();
    users.retain(|(user, _)| name.is_none_or(|name| name == user));
    request.many(users.iter().map(|(user, limits)| json!({"user": user, "value": limits_json(limits)})).collect()).await
}

pub(super) async fn of_vhosts(request: &Request, name: Option<&str>) -> Result<Response> {
    let mut listed = Vec::new();
    for vhost in name.map_or_else(|| request.client.virtual_hosts(), |name| vec![name.to_owned()]) {
        let limits = request.client.managed_host(&vhost)?.settings().limits;
        if !limits.is_empty() && request.reach.has(&vhost) {
            listed.push(json!({"vhost": vhost, "value": limits_json(&limits)}));
        }
    }
    request.many(listed).await
}

pub(super) async fn put(request: &Request, of: Limited, name: &str) -> Result<Response> {
    let change = request.fields()?.limit(of, name, "value")?;
    request.client.set_limit(change).await?;
    Ok(done(false))
}

pub(super) async fn delete(request: &Request, of: Limited, name: &str) -> Result<Response> {
    request.client.set_limit(no_limit(of, name)?).await?;
    Ok(done(false))
}
