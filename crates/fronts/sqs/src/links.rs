//! The addresses in the messages of SNS, which an endpoint opens without a login.

use std::future::ready;

use futures_util::future::BoxFuture;
use highwater_service::Guest;
use highwater_service::front::Reply;
use http::request::Parts;
use http::{Method, StatusCode};

use crate::answer::{Answer, plain};
use crate::dialect::Dialect;
use crate::operations::sns::{Confirmations, certificate_name, name_of_certificate};
use crate::params::Params;
use crate::{Front, error, signature, tree};

const CONFIRM: &str = "ConfirmSubscription";
const UNSUBSCRIBE: &str = "Unsubscribe";

/// Returns `None` for any other request, which then needs a login.
pub(crate) fn answer(front: &Front, guest: &Guest, head: &Parts, base_url: &str) -> Option<BoxFuture<'static, Reply>> {
    if head.method != Method::GET {
        return None;
    }
    let endpoints = guest.endpoints().ok()?;
    if let Some(name) = certificate_name(head.uri.path()) {
        return Some(Box::pin(ready(match endpoints.signing_key().filter(|key| name_of_certificate(key) == name) {
            Some(key) => plain(StatusCode::OK, "text/plain", key.certificate.clone()),
            None => plain(StatusCode::NOT_FOUND, "text/plain", "this cluster has no such certificate\n".to_owned()),
        })));
    }
    let root = tree::of_query(&[head.uri.query()?.as_bytes()]).ok().filter(|_| !signature::is_claimed(head))?;
    let text = |name| Params { node: &root, is_json: false }.text(name).ok().flatten().map(str::to_owned);
    let (id, issuer) = (front.clock.unique_id(), front.issuer(base_url.to_owned()));
    let confirmations = Confirmations { endpoints, issuer, account: front.account.clone(), clock: front.clock.clone() };
    let (action, work): (_, BoxFuture<'static, _>) = match text("Action")?.as_str() {
        CONFIRM if text("AuthenticateOnUnsubscribe").is_none_or(|flag| !flag.eq_ignore_ascii_case("true")) => {
            let (topic, token) = (text("TopicArn").unwrap_or_default(), text("Token").unwrap_or_default());
            (CONFIRM, Box::pin(async move { confirmations.confirm(&topic, &token, None).await.map(Some) }))
        }
        UNSUBSCRIBE => {
            let subscription = confirmations.subscription(&text("SubscriptionArn")?)?;
            (UNSUBSCRIBE, Box::pin(async move { confirmations.leave(&subscription).await.map(|()| None) }))
        }
        _ => return None,
    };
    Some(Box::pin(async move {
        match work.await {
            Ok(arn) => {
                let mut out = Answer::to(Dialect::Sns, action);
                out.optional("SubscriptionArn", arn.as_deref());
                out.finish(action, id)
            }
            Err(error) => error::reply(Dialect::Sns, id, &error),
        }
    }))
}
