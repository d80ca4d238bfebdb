//! Requests to the HTTP API of one node, on a connection that stays open.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::Request;
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use http_body_util::BodyExt as _;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::net::TcpStream;

use super::plain::{Attempt, Front, Job, MESSAGES_MAX, Results, decode_token};
use super::sticky::{Connection, Failure, in_time};
use super::{Addresses, JOBS, PERMANENT, Via};
use crate::history::Seen;
use crate::history::queue::{Cause, Lease, Outcome, Settled};

const JSON: &str = "application/json";

/// See the module's documentation.
pub(super) struct Http {
    address: String,
    sender: SendRequest<Body>,
}

#[derive(Deserialize)]
struct Problem {
    status: u16,
    detail: String,
    outcome: String,
}

impl Problem {
    fn failure(&self) -> Failure {
        let Self { status, detail, outcome } = self;
        Failure { is_refusal: outcome == "refused", code: None, text: format!("{status}, {outcome}: {detail}") }
    }
}

#[derive(Deserialize)]
struct SettleResults {
    results: Vec<SettleResult>,
}

#[derive(Deserialize)]
struct SettleResult {
    lease: String,
    outcome: Option<String>,
    error: Option<Problem>,
}

#[derive(Deserialize)]
struct Messages {
    messages: Vec<Message>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Message {
    partition: u32,
    offset: u64,
    value: Option<String>,
    lease: String,
    attempt: u32,
}

/// Returns the status of `/readyz`, if the node answers within two seconds.
pub(in crate::chaos) async fn readiness(address: &str) -> Option<u16> {
    let ask = async { Http::connect(address).await?.exchange("GET", "/readyz", &[], Vec::new()).await };
    let (status, _) = tokio::time::timeout(Duration::from_secs(2), ask).await.ok()?.ok()?;
    Some(status)
}

impl Connection for Http {
    async fn open(addresses: &Addresses) -> Result<Self, Failure> {
        Self::connect(&addresses.http).await
    }
}

impl Http {
    async fn connect(address: &str) -> Result<Self, Failure> {
        let stream = TcpStream::connect(address).await.map_err(Failure::unknown)?;
        stream.set_nodelay(true).map_err(Failure::unknown)?;
        let (sender, connection) = handshake(TokioIo::new(stream)).await.map_err(Failure::unknown)?;
        // The task ends when the sender is dropped.
        tokio::spawn(connection);
        Ok(Self { address: address.to_owned(), sender })
    }

    /// Sends a request, and returns the status and the body of the answer.
    pub(super) async fn exchange(
        &mut self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: Vec<u8>,
    ) -> Result<(u16, Bytes), Failure> {
        let request = Request::builder().method(method).uri(path).header("host", &self.address);
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let request = request.body(Body::from(body)).map_err(Failure::unknown)?;
        self.sender.ready().await.map_err(Failure::unknown)?;
        let (head, body) = self.sender.send_request(request).await.map_err(Failure::unknown)?.into_parts();
        Ok((head.status.as_u16(), body.collect().await.map_err(Failure::unknown)?.to_bytes()))
    }

    /// Calls the API.
    async fn call<T: DeserializeOwned>(
        &mut self,
        method: &str,
        path: &str,
        kind: &str,
        body: Vec<u8>,
    ) -> Result<T, Failure> {
        let (status, body) = in_time(self.exchange(method, path, &[("content-type", kind)], body)).await?;
        let strange = |error| Failure::unknown(format!("{status}: {error}: {}", String::from_utf8_lossy(&body)));
        if (200..300).contains(&status) {
            return serde_json::from_slice(&body).map_err(strange);
        }
        Err(serde_json::from_slice::<Problem>(&body).map_err(strange)?.failure())
    }

    async fn post_to_queue<T: DeserializeOwned>(&mut self, verb: &str, body: serde_json::Value) -> Result<T, Failure> {
        let path = format!("/v1/queues/{}/{}/{verb}", JOBS.name, Self::VIA.name());
        self.call("POST", &path, JSON, body.to_string().into_bytes()).await
    }
}

impl Front for Http {
    const VIA: Via = Via::Http;
    const CAN_PUBLISH: bool = false;

    async fn publish(&mut self, partition: u32, value: Vec<u8>) -> Result<u64, Failure> {
        let path = format!("/v1/topics/{}/messages?partition={partition}", PERMANENT.name);
        Ok(self.call::<Message>("POST", &path, "text/plain", value).await?.offset)
    }

    async fn read(&mut self, partition: u32, from: u64) -> Result<Vec<(u64, Seen)>, Failure> {
        let path = format!("/v1/topics/{}/{partition}/messages?from={from}&max=1000", PERMANENT.name);
        let Messages { messages } = self.call("GET", &path, JSON, Vec::new()).await?;
        let seen = |message: &Message| (message.offset, Seen::read(message.value.as_deref().map(str::as_bytes)));
        Ok(messages.iter().map(seen).collect())
    }

    async fn receive(&mut self) -> Result<Vec<Job>, Failure> {
        let options = json!({ "max": MESSAGES_MAX, "wait": "0s", "worker": "plain" });
        let Messages { messages } = self.post_to_queue("receive", options).await?;
        let job = |message: Message| {
            // A lease is the token and the name of the worker, with a dot between them.
            let token = message.lease.split('.').next().unwrap_or_default();
            let token = decode_token(&BASE64_URL_SAFE_NO_PAD.decode(token).map_err(Failure::unknown)?)?;
            let lease = Lease { token, attempt: message.attempt };
            Ok(Job { partition: message.partition, lease, token: message.lease.into() })
        };
        messages.into_iter().map(job).collect()
    }

    async fn settle(&mut self, attempts: &[Attempt]) -> Result<Results, Failure> {
        let mut outcomes: BTreeMap<&str, Vec<serde_json::Value>> = BTreeMap::new();
        for Attempt { job, outcome, .. } in attempts {
            let lease = String::from_utf8_lossy(&job.token);
            let (name, entry) = match outcome {
                Outcome::Ack => ("ack", json!(lease)),
                Outcome::Release => ("release", json!(lease)),
                Outcome::Fail => ("fail", json!(lease)),
                Outcome::Reject => ("reject", json!(lease)),
                Outcome::Extend(ms) => ("extend", json!({ "lease": lease, "for": format!("{ms}ms") })),
            };
            outcomes.entry(name).or_default().push(entry);
        }
        let SettleResults { results } = self.post_to_queue("settle", json!(outcomes)).await?;
        Ok(attempts.iter().map(|attempt| settled(&attempt.job, &results)).collect())
    }
}

/// Finds the result for a job.
fn settled(job: &Job, results: &[SettleResult]) -> Result<Settled, Failure> {
    let found = results.iter().find(|result| result.lease.as_bytes() == &job.token[..]);
    let result = found.ok_or_else(|| Failure::unknown("the answer lacks a lease"))?;
    match (result.outcome.as_deref(), &result.error) {
        (_, Some(problem)) => Err(problem.failure()),
        (Some("done"), _) => Ok(Settled::Acked),
        (Some("released"), _) => Ok(Settled::Released),
        (Some("resting"), _) => Ok(Settled::WillRetry(job.lease.attempt)),
        (Some("dead"), _) => Ok(Settled::Dead(Cause::Rejected)),
        (Some("extended"), _) => Ok(Settled::Extended),
        (other, _) => Err(Failure::unknown(format!("an unknown outcome: {other:?}"))),
    }
}
