//! A front that exists only here, and its driver. It shows that a protocol needs no line in the service.
//!
//! A connection has one request of four lines: the login, the worker, a verb and its argument. The answer is one line.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use base64::prelude::{BASE64_STANDARD, Engine};
use futures_util::future::BoxFuture;
use highwater_net::Port;
use highwater_proto::v1;
use highwater_service::front::{Connection, Front, Protocol, Throttling};
use highwater_service::queues::Terms;
use highwater_service::{Budget, Guest, Publish, Result};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::grpc::{ack_or_fail, outcome_of};
use super::http::{GROUP, create_queue};
use super::{Cluster, Driver, Outcome, QUEUE, Taken};

#[derive(Debug)]
pub(in crate::conformance) struct LinesFront;

impl Front for LinesFront {
    fn protocol(&self) -> &'static Protocol {
        &Protocol {
            port: Port::NODES,
            first_byte_timeout: Duration::MAX,
            login_timeout: None,
            throttling: Throttling::Delay,
            is_monitored: false,
        }
    }

    fn serve(self: Arc<Self>, Connection { mut stream, guest, .. }: Connection) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let mut request = String::new();
            stream.read_to_string(&mut request).await.unwrap();
            let lines = request.split('\n').collect::<Vec<_>>().try_into().unwrap();
            let line = answer(&guest, lines).await.unwrap_or_else(|error| told(Some(&error.to_message())));
            let _gone = stream.write_all(line.as_bytes()).await;
        })
    }
}

async fn answer(guest: &Guest, [login, name, verb, argument]: [&str; 4]) -> Result<String> {
    let session = guest.login_by_header(Some(login.as_bytes()).filter(|it| !it.is_empty())).await?;
    let client = session.request(Default::default()).await?;
    if verb == "send" {
        let messages = vec![(None, v1::Record { value: Some(argument.to_owned().into()), ..Default::default() })];
        let permit = client.budget(Budget::ProduceRequests).acquire(argument.len()).await?;
        return client
            .publish_one(Publish { topic: QUEUE.into(), messages, idempotency_key: String::new(), permit })
            .await
            .map(|_| told(None));
    }
    let worker = client.queue_worker(QUEUE, GROUP, name, Terms { lease_ms: Some(25_000), ..Terms::default() }).await?;
    if verb == "take" {
        let Some(message) = worker.receive(1, Duration::from_millis(200)).await?.messages.pop() else {
            return Ok(told(None));
        };
        let token = BASE64_STANDARD.encode(message.outcome(ack_or_fail(true)).token);
        return Ok(format!("{token} {}", String::from_utf8_lossy(message.record.0.value())));
    }
    let outcome =
        v1::Outcome { token: BASE64_STANDARD.decode(argument).unwrap().into(), kind: Some(ack_or_fail(verb == "ack")) };
    Ok(told(worker.settle(vec![outcome]).await[0].error.as_ref()))
}

fn told(error: Option<&v1::Error>) -> String {
    serde_json::to_string(&outcome_of(error)).unwrap()
}

struct Lines(Cluster, usize, String);

pub(in crate::conformance) fn new(cluster: Cluster, node: usize, name: &str) -> Box<dyn Driver> {
    Box::new(Lines(cluster, node, name.to_owned()))
}

impl Lines {
    async fn call(&self, verb: &str, argument: &str) -> Option<String> {
        let (mut stream, mut line) = (self.0.connect(self.1, "lines")?, String::new());
        stream
            .write_all([&self.0.authorization().unwrap_or_default(), &self.2, verb, argument].join("\n").as_bytes())
            .await
            .ok()?;
        stream.shutdown().await.ok()?;
        stream.read_to_string(&mut line).await.ok().map(|_| line)
    }

    async fn change(&self, verb: &str, argument: &str) -> Outcome {
        serde_json::from_str(&self.call(verb, argument).await.unwrap_or_default()).unwrap_or(Outcome::Unknown)
    }
}

#[async_trait(?Send)]
impl Driver for Lines {
    fn group(&self) -> &'static str {
        GROUP
    }

    fn may_repeat_acks(&self) -> bool {
        true
    }

    async fn declare(&mut self) {
        create_queue(&self.0).await;
    }

    async fn publish(&mut self, body: &str) -> Outcome {
        self.change("send", body).await
    }

    async fn take(&mut self) -> Option<Taken> {
        self.call("take", "")
            .await?
            .split_once(' ')
            .map(|(receipt, body)| Taken { body: body.into(), receipt: receipt.into() })
    }

    async fn settle(&mut self, taken: &Taken, is_ack: bool) -> Outcome {
        self.change(if is_ack { "ack" } else { "fail" }, &taken.receipt).await
    }
}
