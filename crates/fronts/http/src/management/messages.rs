//! Publishes and gets messages. Each request has a channel of its own, so it is checked like any client of AMQP.

use axum::response::Response;
use highwater_definitions::message_json;
use highwater_service::ApiError;
use highwater_service::messaging::{Channel, Confirmed, Event, Peer, Publish};
use highwater_types::ErrorCode;
use highwater_web::problem::{Problem, Result};
use serde_json::{Value, json};

use super::{Request, exchanges, reply};

/// An answer has fewer messages than were asked for when they have reached this size.
const GET_BYTES_MAX: usize = 4 << 20;

fn open_channel(request: &Request, vhost: &str) -> Result<Channel> {
    let peer = Peer { product: "management API".to_owned(), ..Peer::default() };
    Ok(request.client.managed_host(vhost)?.connect(peer).open_channel(1)?)
}

pub(super) async fn publish(request: &Request, vhost: &str, exchange: &str) -> Result<Response> {
    let mut channel = open_channel(request, vhost)?;
    request.client.admit_body(&request.body).await?;
    let message = request.fields()?.message(exchanges::name_of(exchange))?;
    channel.select_confirms()?;
    // The body of the request holds the permit.
    channel.publish(Publish { message, is_mandatory: true, ..Publish::default() }).await?;
    match channel.next_event().await {
        Event::Return(_) => Ok(reply(json!({"routed": false}))),
        Event::Confirm { outcome: Confirmed::Stored | Confirmed::Unrouted, .. } => Ok(reply(json!({"routed": true}))),
        Event::Failed(refusal) => Err(ApiError::new(ErrorCode::OutcomeUnknown, refusal.text).into()),
        _ => Err(Problem::invalid("Unable to publish message. Check queue limits. Other queues may have stored it.")),
    }
}

pub(super) async fn get(request: &Request, vhost: &str, queue: &str) -> Result<Response> {
    let (get, mut channel) = (request.fields()?.get()?, open_channel(request, vhost)?);
    // A commit tells whether the settlements are stored.
    channel.select_transactions()?;
    let (mut messages, mut bytes) = (Vec::new(), 0);
    while messages.len() < get.count as usize
        && bytes < GET_BYTES_MAX
        && let Some((delivery, left)) = channel.get(queue, true).await?
    {
        bytes += delivery.message.size();
        messages.push(message_json(&delivery, left, get));
    }
    channel.settle(0, true, get.settlement)?;
    channel.commit().await?;
    channel.close().await;
    Ok(reply(Value::Array(messages)))
}
