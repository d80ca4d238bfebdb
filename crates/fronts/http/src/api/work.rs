//! What workers do: receive messages of a queue group, and settle them.

use std::collections::BTreeMap;

use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use bytes::Bytes;
use highwater_proto::v1::{self, outcome::Kind};
use highwater_service::ApiError;
use highwater_web::client::Client;
use highwater_web::message::Message;
use highwater_web::problem::{Problem, Result};
use highwater_web::{body, value};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

use super::extract::{Json, Period, count, parse_json, wait_ms};
use super::queues::{Named, QueuePath};

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Receive {
    /// The maximum number of messages: 1 by default, up to 1,000.
    max: Option<u32>,
    /// How long to wait for the first message, up to `30s`.
    wait: Option<Period>,
    /// The name that operators see. By default the user name and the client's address.
    worker: Option<String>,
}

#[derive(Serialize, ToSchema)]
struct Received<'a> {
    messages: Vec<LeasedMessage<'a>>,
}

#[derive(Serialize, ToSchema)]
struct LeasedMessage<'a> {
    /// The token that settles the message, on any node.
    lease: String,
    /// The time after which the message goes to another worker.
    lease_ms: u64,
    /// Counted from 1.
    attempt: u32,
    #[serde(flatten)]
    message: Message<'a>,
}

/// Leases messages. Creates the queue group if it is missing.
#[utoipa::path(
    post, path = "/v1/queues/{topic}/{group}/receive", tag = "queues", params(QueuePath), request_body = Receive,
    responses((status = 200, description = "The messages; none if the wait ended first.", body = Received)),
)]
pub(super) async fn receive(client: Client, Named(queue): Named, Json(options): Json<Receive>) -> Result<Response> {
    let worker = options.worker.filter(|worker| !worker.is_empty()).unwrap_or_else(|| {
        let address = client.address().map(|address| address.to_canonical().to_string()).unwrap_or_default();
        format!("{}@{address}", client.user().unwrap_or("http"))
    });
    let holder = BASE64_URL_SAFE_NO_PAD.encode(&worker);
    let (messages_max, wait_ms_max) = (count(options.max, 1, 1_000)?, wait_ms(options.wait)?);
    let request = v1::ReceiveRequest {
        topic: queue.topic,
        group: queue.group,
        worker,
        messages_max,
        wait_ms_max,
        partition: None,
    };
    let answer = client.receive_messages(request).await?;
    let messages = answer.messages.iter().filter_map(|leased| {
        // Only its worker may settle a message, so the lease carries that name.
        let lease = format!("{}.{holder}", BASE64_URL_SAFE_NO_PAD.encode(&leased.token));
        let message = Message::new(leased.partition, leased.record.as_ref()?);
        Some(LeasedMessage { lease, lease_ms: leased.lease_ms, attempt: leased.attempt, message })
    });
    Ok(Json(Received { messages: messages.collect() }).into_response())
}

/// Returns the token and the worker of a lease.
fn parse_lease(lease: &str) -> Option<(Bytes, String)> {
    let (token, worker) = lease.split_once('.')?;
    let [token, worker] = [token, worker].map(|part| BASE64_URL_SAFE_NO_PAD.decode(part).ok());
    Some((token?.into(), String::from_utf8(worker?).ok()?))
}

/// The leases for each outcome.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Settle<'a> {
    /// Done. Takes `result`, `result_base64` and `keep_for`.
    #[serde(borrow, default)]
    #[schema(value_type = Vec<LeaseOrDetails>)]
    ack: Vec<&'a RawValue>,
    /// Back to the queue, without counting the attempt.
    #[serde(borrow, default)]
    #[schema(value_type = Vec<LeaseOrDetails>)]
    release: Vec<&'a RawValue>,
    /// The attempt counts, and the message is retried. Takes `reason` and `retry_after`.
    #[serde(borrow, default)]
    #[schema(value_type = Vec<LeaseOrDetails>)]
    fail: Vec<&'a RawValue>,
    /// Dead at once. Takes `reason`.
    #[serde(borrow, default)]
    #[schema(value_type = Vec<LeaseOrDetails>)]
    reject: Vec<&'a RawValue>,
    /// The worker needs more time. Needs `for`.
    #[serde(borrow, default)]
    #[schema(value_type = Vec<Details>)]
    extend: Vec<&'a RawValue>,
}

/// A lease alone, or with details.
#[derive(Deserialize, ToSchema)]
#[serde(untagged)]
#[expect(
    dead_code,
    reason = "only the specification uses it: serde cannot keep a result's JSON as it is in such an enum"
)]
enum LeaseOrDetails<'a> {
    Lease(String),
    #[serde(borrow)]
    Details(Details<'a>),
}

#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Details<'a> {
    lease: String,
    /// The result, which the job's status URL returns; at most 64 KiB.
    #[serde(borrow)]
    #[schema(value_type = Option<serde_json::Value>)]
    result: Option<&'a RawValue>,
    result_base64: Option<String>,
    /// How long the result is kept: `1h` by default, up to `7d`.
    keep_for: Option<Period>,
    reason: Option<String>,
    /// The delay before the next attempt, instead of the group's back-off.
    retry_after: Option<Period>,
    /// The new length of the lease, from now.
    #[serde(rename = "for")]
    length: Option<Period>,
}

impl<'a> Details<'a> {
    fn parse(json: &'a RawValue) -> serde_json::Result<Self> {
        match json.get().starts_with('"') {
            true => Ok(Self { lease: highwater_json::read(json.get())?, ..Self::default() }),
            false => highwater_json::read(json.get()),
        }
    }

    /// Returns the lease with its outcome. Refuses details that the outcome has no use for.
    fn into_outcome(mut self, name: &str, body: &Bytes) -> Result<(String, Kind)> {
        let kind = match name {
            "ack" => {
                let result = value::from_fields(body, self.result.take(), self.result_base64.take().as_deref())?;
                let keep_ms = self.keep_for.take().map_or(0, |keep_for| keep_for.ms().max(1));
                let result =
                    result.map(|(value, kind)| v1::MessageResult { value, content_type: kind.to_owned(), keep_ms });
                Kind::Ack(v1::Ack { result })
            }
            "release" => Kind::Release(v1::Release::default()),
            "fail" => Kind::Fail(v1::Fail {
                reason: self.reason.take().unwrap_or_default(),
                retry_after_ms: self.retry_after.take().map(Period::ms),
            }),
            "reject" => Kind::Reject(v1::Reject { reason: self.reason.take().unwrap_or_default() }),
            _ => {
                let length =
                    self.length.take().ok_or_else(|| Problem::invalid("'extend' needs 'for', such as \"1m\""))?;
                Kind::Extend(v1::Extend { lease_ms: length.ms() })
            }
        };
        let left = [
            ("result", self.result.is_some() || self.result_base64.is_some()),
            ("keep_for", self.keep_for.is_some()),
            ("reason", self.reason.is_some()),
            ("retry_after", self.retry_after.is_some()),
            ("for", self.length.is_some()),
        ];
        match left.into_iter().find(|(_, is_given)| *is_given) {
            Some((field, _)) => Err(Problem::invalid(format!("'{name}' takes no '{field}'"))),
            None => Ok((self.lease, kind)),
        }
    }
}

#[derive(Serialize, ToSchema)]
pub(super) struct SettleResults {
    /// One for each lease.
    results: Vec<Settled>,
}

#[derive(Serialize, ToSchema)]
struct Settled {
    lease: String,
    /// `done`, `released`, `resting` until its retry, `dead` or `extended`. Absent if there is an error.
    #[serde(skip_serializing_if = "Option::is_none")]
    outcome: Option<&'static str>,
    /// True if this ack has changed nothing, because an earlier request or another worker had finished the message.
    #[serde(skip_serializing_if = "Option::is_none")]
    already_done: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<Problem>,
}

impl Settled {
    fn new((lease, settled): (String, v1::Settled)) -> Self {
        let outcome = match settled.state() {
            v1::SettledState::Unspecified => None,
            v1::SettledState::Acked | v1::SettledState::AlreadyDone => Some("done"),
            v1::SettledState::Released => Some("released"),
            v1::SettledState::WillRetry => Some("resting"),
            v1::SettledState::Dead => Some("dead"),
            v1::SettledState::Extended => Some("extended"),
        };
        let already_done = (settled.state() == v1::SettledState::AlreadyDone).then_some(true);
        Self { lease, outcome, already_done, error: settled.error.map(|error| ApiError::from_message(error).into()) }
    }
}

/// Settles leased messages.
#[utoipa::path(
    post, path = "/v1/queues/{topic}/{group}/settle", tag = "queues", params(QueuePath), request_body = Settle,
    responses(
        (status = 200, description = "All messages are settled.", body = SettleResults),
        (status = 207, description = "Some messages failed.", body = SettleResults),
    ),
)]
pub(super) async fn settle(
    client: Client,
    Named(queue): Named,
    request: Request,
) -> Result<(StatusCode, Json<SettleResults>)> {
    let (head, body) = request.into_parts();
    let body = body::small(&client, body).await?;
    let Settle { ack, release, fail, reject, extend } = parse_json(&head, &body)?;
    let mut by_worker = BTreeMap::<String, (Vec<String>, Vec<v1::Outcome>)>::new();
    for (name, entries) in [("ack", ack), ("release", release), ("fail", fail), ("reject", reject), ("extend", extend)]
    {
        for entry in entries {
            let details =
                Details::parse(entry).map_err(|error| Problem::invalid(format!("invalid '{name}': {error}")))?;
            let (lease, kind) = details.into_outcome(name, &body)?;
            let unknown =
                || Problem::invalid(format!("{lease:?} is not a valid lease: use the one that came with the message"));
            let (token, worker) = parse_lease(&lease).ok_or_else(unknown)?;
            by_worker.entry(worker).or_default().extend([(lease, v1::Outcome { token, kind: Some(kind) })]);
        }
    }
    let mut results = Vec::new();
    for (worker, (leases, outcomes)) in by_worker {
        let request = v1::SettleRequest { topic: queue.topic.clone(), group: queue.group.clone(), worker, outcomes };
        results.extend(leases.into_iter().zip(client.settle_messages(request).await?.results).map(Settled::new));
    }
    let status = Problem::status_of_many(StatusCode::OK, results.iter().map(|result| result.error.as_ref()))?;
    Ok((status, Json(SettleResults { results })))
}
