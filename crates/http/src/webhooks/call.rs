//! One call of a webhook, and the outcome that its answer means for the message.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use axum::http::{HeaderValue, Request, header};
use bytes::Bytes;
use highwater_proto::v1::{self, outcome::Kind};
use highwater_runtime as runtime;
use highwater_service::TRACEPARENT;
use highwater_service::webhooks::Webhook;
use highwater_types::Timestamp;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use rustls::{ClientConfig, RootCertStore};
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::timeout;

use super::{Destinations, signature};
use crate::value::{self, CONTENT_TYPE, Value};

/// The most calls of all webhooks of a node at the same time; each takes an open file.
const CALLS_MAX: usize = 512;
/// Shorter than the five seconds after which many servers close an idle connection, which would fail an attempt.
const IDLE_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The body of an answer is read within these limits: for the reason of a failure, and to use the connection again.
const ANSWER_BYTES_MAX: usize = 64 << 10;
const ANSWER_TIMEOUT: Duration = Duration::from_millis(200);
/// The longest pause that a receiver can ask for.
const RETRY_AFTER_SECONDS_MAX: u64 = 60 * 60;

type Failure = Box<dyn Error + Send + Sync>;
type Connections = Client<HttpsConnector<HttpConnector<Destinations>>, Full<Bytes>>;

pub(super) struct Call<'a> {
    pub(super) webhook: &'a Webhook,
    /// The same for each attempt of a message.
    pub(super) id: String,
    pub(super) now: Timestamp,
    pub(super) partition: u32,
    pub(super) attempt: u32,
    pub(super) record: v1::Record,
    /// The longest wait for the answer.
    pub(super) limit: Duration,
    /// The longest wait for a turn among the calls of the node.
    pub(super) patience: Duration,
}

pub(super) struct Sender {
    destinations: Destinations,
    /// Made for the first call, because the authorities of the system take time and memory.
    connections: OnceCell<Connections>,
    turns: Semaphore,
}

impl Sender {
    pub(super) fn new(destinations: Destinations) -> Self {
        Self { destinations, connections: OnceCell::new(), turns: Semaphore::new(CALLS_MAX) }
    }

    pub(super) async fn send(&self, call: Call<'_>) -> Kind {
        let Ok(_turn) = timeout(call.patience, self.turns.acquire()).await else {
            return Kind::Release(v1::Release::default());
        };
        self.exchange(call).await.unwrap_or_else(|error| {
            let causes = std::iter::successors(Some(&*error as &dyn Error), |error| (*error).source());
            let reason = causes.last().map(|cause| format!("the call failed: {cause}")).unwrap_or_default();
            Kind::Fail(v1::Fail { reason, retry_after_ms: None })
        })
    }

    async fn exchange(&self, call: Call<'_>) -> Result<Kind, Failure> {
        let connections = self.connections.get_or_try_init(|| connections(self.destinations.clone())).await?;
        let answer = timeout(call.limit, connections.request(self.request(&call)?)).await;
        let (head, body) = answer.map_err(|_| format!("no answer within {:?}", call.limit))??.into_parts();
        let body = timeout(ANSWER_TIMEOUT, Limited::new(body, ANSWER_BYTES_MAX).collect()).await;
        if head.status.is_success() {
            return Ok(Kind::Ack(v1::Ack::default()));
        }
        let body = body.ok().and_then(Result::ok).unwrap_or_default().to_bytes();
        let reason = match String::from_utf8_lossy(&body).trim() {
            "" => format!("HTTP {}", head.status),
            text => format!("HTTP {}: {text:.200}", head.status),
        };
        let seconds = head.headers.get(header::RETRY_AFTER).and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
        Ok(Kind::Fail(v1::Fail {
            reason,
            retry_after_ms: seconds.map(|seconds| seconds.min(RETRY_AFTER_SECONDS_MAX) * 1_000),
        }))
    }

    fn request(&self, call: &Call<'_>) -> Result<Request<Full<Bytes>>, Failure> {
        let Call { webhook, id, record, .. } = call;
        let (body, seconds) = (record.value.clone().unwrap_or_default(), call.now.as_ms() / 1_000);
        let stored = |name| HeaderValue::from_str(value::header(record, name)?).ok();
        let found = || HeaderValue::from_static(Value::new(&body, "").content_type());
        let mut request = Request::post(self.destinations.parse(&webhook.url)?)
            .header(header::USER_AGENT, concat!("Highwater/", env!("CARGO_PKG_VERSION")))
            .header(CONTENT_TYPE, stored(CONTENT_TYPE).unwrap_or_else(found))
            .header("webhook-id", id)
            .header("webhook-timestamp", seconds)
            .header("webhook-signature", signature::sign(&webhook.secret, id, seconds, &body))
            .header("highwater-topic", webhook.topic.as_str())
            .header("highwater-partition", call.partition)
            .header("highwater-offset", record.offset)
            .header("highwater-attempt", call.attempt);
        if let Some(key) = &record.key {
            request = request.header("highwater-key", percent_encode(key, NON_ALPHANUMERIC).to_string());
        }
        if let Some(trace) = stored(TRACEPARENT) {
            request = request.header(TRACEPARENT, trace);
        }
        Ok(request.body(Full::new(body))?)
    }
}

#[allow(deprecated, reason = "the provider with post-quantum algorithms needs CMake and minutes of compiling C")]
async fn connections(destinations: Destinations) -> Result<Connections, Failure> {
    let mut authorities = RootCertStore::empty();
    authorities.add_parsable_certificates(runtime::blocking(rustls_native_certs::load_native_certs).await?.certs);
    let tls = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let tls = tls.with_safe_default_protocol_versions()?.with_root_certificates(authorities).with_no_client_auth();
    let mut plain = HttpConnector::new_with_resolver(destinations);
    plain.enforce_http(false);
    plain.set_nodelay(true);
    let connector =
        HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http().enable_http1().wrap_connector(plain);
    Ok(Client::builder(TokioExecutor::new())
        .pool_timer(TokioTimer::new())
        .pool_idle_timeout(IDLE_TIMEOUT)
        .build(connector))
}
