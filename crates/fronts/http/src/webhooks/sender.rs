//! Makes the calls of all webhooks of a node, over shared connections.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_net::{HttpClient, HttpOptions, is_without_tls, system_authorities};
use highwater_notation::text::exact_duration;
use highwater_proto::v1;
use highwater_runtime as runtime;
use highwater_runtime::clock::Clock;
use highwater_service::webhooks::{Webhook, WebhookCaller};
use http_body_util::{BodyExt as _, Limited};
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::timeout;

use super::Destinations;
use super::history::History;
use super::request::Call;
use super::response::Response;

/// The most calls with messages of all webhooks of a node at the same time; each takes an open file.
const CALLS_MAX: usize = 512;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Shorter than the five seconds after which many servers close an idle connection, which would fail an attempt.
const IDLE_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The body of an answer is read within these limits: for the reason of a failure, and to use the connection again.
const ANSWER_BYTES_MAX: usize = 64 << 10;
const ANSWER_TIMEOUT: Duration = Duration::from_millis(200);

type Failure = Box<dyn Error + Send + Sync>;

#[derive(Debug)]
pub(super) struct Sender {
    destinations: Destinations,
    clock: Clock,
    /// Made for the first call, because the authorities of the system take time and memory.
    connections: OnceCell<HttpClient>,
    /// A call with a message takes a turn first. A test call does not, so that it also works on a busy node.
    pub(super) turns: Semaphore,
    pub(super) history: History,
}

impl Sender {
    pub(super) fn new(destinations: Destinations, clock: Clock) -> Self {
        let (turns, history) = (Semaphore::new(CALLS_MAX), History::default());
        Self { destinations, clock, connections: OnceCell::new(), turns, history }
    }

    /// Makes a call and adds it to the history. Returns it with the pause that the receiver asked for, or 0.
    /// Dropping the future closes the connection.
    pub(super) async fn send(&self, call: &Call<'_>) -> (v1::WebhookCall, u64) {
        let entry = self.history.begin(call, &self.clock);
        match self.exchange(call).await {
            Ok(Response { status, error, retry_after_ms }) => (entry.end(Some(status), error), retry_after_ms),
            Err(error) => {
                let causes = std::iter::successors(Some(&*error as &dyn Error), |error| (*error).source());
                let cause = match is_without_tls(&*error) {
                    true => "the server does not answer with TLS; check the scheme and the port of the URL".to_owned(),
                    false => causes.last().map(ToString::to_string).unwrap_or_default(),
                };
                (entry.end(None, Some(format!("the call failed: {cause}"))), 0)
            }
        }
    }

    async fn exchange(&self, call: &Call<'_>) -> Result<Response, Failure> {
        let connections = self.connections.get_or_try_init(|| connections(self.destinations.clone())).await?;
        let request = call.request(self.destinations.parse(&call.webhook.url)?, &self.clock)?;
        let limit = Duration::from_millis(call.timeout_ms);
        let Ok(answer) = timeout(limit, connections.request(request)).await else {
            let is_cut = call.timeout_ms < call.webhook.timeout_ms;
            let why = if is_cut { ", which is all that the max-lease of the queue group allows" } else { "" };
            return Err(format!("no answer within {}{why}", exact_duration(limit)).into());
        };
        let (head, body) = answer?.into_parts();
        let body = timeout(ANSWER_TIMEOUT, Limited::new(body, ANSWER_BYTES_MAX).collect()).await;
        let body = body.ok().and_then(Result::ok).unwrap_or_default().to_bytes();
        Ok(Response::of(&head, &body, call.webhook, self.clock.real().now))
    }
}

impl WebhookCaller for Sender {
    fn check_url(&self, url: &str) -> Result<(), String> {
        self.destinations.parse(url).map(drop)
    }

    fn last_calls(&self, name: &str) -> Vec<v1::WebhookCall> {
        self.history.of(name)
    }

    fn test<'a>(&'a self, webhook: &'a Webhook) -> BoxFuture<'a, v1::WebhookCall> {
        let id = format!("test_{}", self.clock.unique_id().simple());
        Box::pin(async move { self.send(&Call { webhook, id, message: None, timeout_ms: webhook.timeout_ms }).await.0 })
    }
}

async fn connections(destinations: Destinations) -> Result<HttpClient, Failure> {
    let options = HttpOptions {
        connect_timeout: CONNECT_TIMEOUT,
        idle_timeout: IDLE_TIMEOUT,
        filter: Some(Arc::new(destinations)),
        ..HttpOptions::default()
    };
    Ok(HttpClient::new(runtime::blocking(system_authorities).await?, options)?)
}
