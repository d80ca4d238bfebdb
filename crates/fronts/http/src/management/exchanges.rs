//! Exchanges.

use axum::response::Response;
use highwater_definitions::exchange_json;
use highwater_proto::v1;
use highwater_web::problem::Result;
use serde_json::{Value, json};

use super::listing::Listing;
use super::{Request, done, merged};

/// Returns the name that a segment of a path stands for. That of the default exchange is empty.
pub(super) fn name_of(segment: &str) -> &str {
    if segment == "amq.default" { "" } else { segment }
}

fn shown(request: &Request, exchange: &v1::Exchange) -> Value {
    let policy =
        request.client.managed_host(&exchange.vhost).ok().and_then(|host| host.applied(&exchange.name, None).policy);
    merged([exchange_json(exchange)].into_iter().chain(policy.map(|policy| json!({"policy": policy.name}))))
}

pub(super) async fn list(request: &Request, vhost: Option<String>) -> Result<Response> {
    let mut exchanges = request.client.list_exchanges(v1::ListExchangesRequest { vhost }).await?.exchanges;
    exchanges.retain(|it| request.reach.has(&it.vhost));
    let listing = Listing::select(request, &mut exchanges, |exchange| &exchange.name)?;
    listing.answer(&exchanges, &|exchange: &v1::Exchange| shown(request, exchange)).await
}

pub(super) fn find(request: &Request, vhost: &str, name: &str) -> Result<v1::Exchange> {
    Ok(request.client.managed_host(vhost)?.find_exchange(name_of(name))?)
}

pub(super) async fn get(request: &Request, vhost: &str, name: &str) -> Result<Response> {
    request.one(shown(request, &find(request, vhost, name)?))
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
