//! Policies and operator policies.

use axum::response::Response;
use highwater_definitions::policy_json;
use highwater_proto::v1;
use highwater_service::management::missing;
use highwater_web::problem::Result;

use super::listing::Listing;
use super::{Request, done};

pub(super) async fn list(request: &Request, vhost: Option<String>, is_operator: bool) -> Result<Response> {
    let mut policies = request.client.list_policies(v1::ListPoliciesRequest { vhost }).await?.policies;
    policies.retain(|it| it.operator == is_operator && request.reach.has(&it.vhost));
    let listing = Listing::select(request, &mut policies, |policy| &policy.name)?;
    listing.answer(&policies, &policy_json).await
}

pub(super) async fn get(request: &Request, vhost: &str, name: &str, is_operator: bool) -> Result<Response> {
    let host = request.client.managed_host(vhost)?;
    if !request.reach.has(vhost) {
        return Err(missing("policy", name, vhost).into());
    }
    request.one(policy_json(&host.find_policy(name, is_operator)?))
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
