//! Exchanges.

use axum::response::Response;
use highwater_definitions::exchange_json;
use highwater_proto::v1;
use highwater_service::management::missing;
use serde_json::{Value, json};

use super::{Request, done, merged};
use crate::problem::Result;

/// Returns the name that a segment of a path stands for. That of the default exchange is empty.
pub(super) fn name_of(segment: &str) -> &str {
    if segment == "amq.default" { "" } else { segment }
}

fn shown(request: &Request, exchange: &v1::Exchange) -> Value {
    let policy =
        request.client.managed_host(&exchange.vhost).ok().and_then(|host| host.applied(&exchange.name, None).policy);
    merged([exchange_json(exchange)].into_iter().chain(policy.map(|policy| json!({"policy": policy.name}))))
}

pub(super) async fn all(request: &Request, vhost: Option<String>) -> Result<Vec<v1::Exchange>> {
    let mut listed = request.client.list_exchanges(v1::ListExchangesRequest { vhost }).await?.exchanges;
    listed.retain(|it| request.reach.has(&it.vhost));
    Ok(listed)
}

pub(super) async fn list(request: &Request, vhost: Option<String>) -> Result<Response> {
    request.many(all(request, vhost).await?.iter().map(|exchange| shown(request, exchange)).collect())
}

pub(super) async fn find(request: &Request, vhost: &str, name: &str) -> Result<v1::Exchange> {
    let listed = request.client.list_exchanges(v1::ListExchangesRequest { vhost: Some(vhost.to_owned()) }).await?;
    let found = listed.exchanges.into_iter().find(|exchange| exchange.name == name_of(name));
    Ok(found.ok_or_else(|| missing("exchange", name, vhost))?)
}

pub(super) async fn get(request: &Request, vhost: &str, name: &str) -> Result<Response> {
    request.one(shown(request, &find(request, vhost, name).await?))
}

pub(super) async fn put(request: &Request, vhost: &str, name: &str) -> Result<Response> {
    let exchange = request.fields()?.exchange(vhost, name_of(name))?;
    Ok(done(request.client.declare_exchange(exchange).await?.changed))
}

pub(super) async fn delete(request: &Request, vhost: &str, name: &str) -> Result<Response> {
    let (vhost, name, if_unused) = (vhost.to_owned(), name_of(name).to_owned(), request.flag("if-unused")?);
    request.client.remove_exchange(v1::RemoveExchangeRequest { vhost, name, if_unused }).await?;
    Ok(done(false))
}
