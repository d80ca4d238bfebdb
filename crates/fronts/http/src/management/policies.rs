//! Policies and operator policies.

use axum::response::Response;
use highwater_definitions::policy_json;
use highwater_proto::v1;
use highwater_service::management::missing;

use super::{Request, done};
use crate::problem::Result;

async fn all(request: &Request, vhost: Option<String>, is_operator: bool) -> Result<impl Iterator<Item = v1::Policy>> {
    let mut listed = request.client.list_policies(v1::ListPoliciesRequest { vhost }).await?;
    listed.policies.retain(|it| request.reach.has(&it.vhost));
    Ok(listed.policies.into_iter().filter(move |policy| policy.operator == is_operator))
}

pub(super) async fn list(request: &Request, vhost: Option<String>, is_operator: bool) -> Result<Response> {
    request.many(all(request, vhost, is_operator).await?.map(|policy| policy_json(&policy)).collect())
}

pub(super) async fn get(request: &Request, vhost: &str, name: &str, is_operator: bool) -> Result<Response> {
    let found = all(request, Some(vhost.to_owned()), is_operator).await?.find(|policy| policy.name == name);
    request.one(policy_json(&found.ok_or_else(|| missing("policy", name, vhost))?))
}

pub(super) async fn put(request: &Request, vhost: &str, name: &str, is_operator: bool) -> Result<Response> {
    let policy = request.fields()?.policy(vhost, name, is_operator)?;
    Ok(done(request.client.set_policy(policy).await?.created))
}

pub(super) async fn delete(request: &Request, vhost: &str, name: &str, operator: bool) -> Result<Response> {
    let (vhost, name) = (vhost.to_owned(), name.to_owned());
    request.client.remove_policy(v1::RemovePolicyRequest { vhost, name, operator }).await?;
    Ok(done(false))
}
