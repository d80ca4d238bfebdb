//! A worker with streams of gRPC. Credit cannot be taken back, so each message has a stream of its own.

use std::collections::BTreeMap;
use std::io;
use std::task::{Context, Poll};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use highwater_proto::v1::produce_service_client::ProduceServiceClient;
use highwater_proto::v1::queue_service_client::QueueServiceClient;
use highwater_proto::v1::work_request::Kind;
use highwater_proto::v1::work_response::Kind as Answer;
use highwater_proto::v1::{self, outcome};
use highwater_types::ErrorCode;
use hyper_util::rt::TokioIo;
use tokio::io::DuplexStream;
use tokio::sync::mpsc;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Channel, Endpoint, Uri};

use super::http::{GROUP, create_queue};
use super::{Cluster, Driver, Outcome, QUEUE, Taken};

struct Worker {
    cluster: Cluster,
    node: usize,
    name: String,
    held: BTreeMap<String, (Bytes, Work)>,
}

struct Work(mpsc::Sender<Kind>, tonic::Streaming<v1::WorkResponse>);

pub(in crate::conformance) fn new(cluster: Cluster, node: usize, name: &str) -> Box<dyn Driver> {
    Box::new(Worker { cluster, node, name: name.to_owned(), held: BTreeMap::new() })
}

struct Connected(Option<DuplexStream>);

impl tonic::codegen::Service<Uri> for Connected {
    type Response = TokioIo<DuplexStream>;
    type Error = io::Error;
    type Future = std::future::Ready<io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        std::future::ready(self.0.take().map(TokioIo::new).ok_or_else(|| io::ErrorKind::NotConnected.into()))
    }
}

pub(in crate::conformance) fn channel(cluster: &Cluster, node: usize) -> Channel {
    Endpoint::from_static("http://localhost").connect_with_connector_lazy(Connected(cluster.connect(node, "grpc")))
}

impl Worker {
    fn channel(&self) -> Channel {
        channel(&self.cluster, self.node)
    }

    fn request<T>(&self, message: T) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        if let Some(login) = self.cluster.authorization() {
            request.metadata_mut().insert("authorization", login.parse().unwrap());
        }
        request
    }
}

impl Work {
    async fn next(&mut self) -> Option<Answer> {
        self.1.message().await.ok()??.kind
    }
}

pub(super) fn outcome_of(error: Option<&v1::Error>) -> Outcome {
    match error {
        None => Outcome::Done,
        Some(error) if error.code == ErrorCode::OutcomeUnknown.number() => Outcome::Unknown,
        Some(_) => Outcome::Refused,
    }
}

pub(super) fn ack_or_fail(is_ack: bool) -> outcome::Kind {
    if is_ack { outcome::Kind::Ack(Default::default()) } else { outcome::Kind::Fail(Default::default()) }
}

#[async_trait(?Send)]
impl Driver for Worker {
    fn group(&self) -> &'static str {
        GROUP
    }

    async fn declare(&mut self) {
        create_queue(&self.cluster).await;
    }

    async fn publish(&mut self, body: &str) -> Outcome {
        let payload = Some(v1::produce_request::Payload::Batch(crate::batches::batch(&[body.as_bytes()])));
        let request =
            self.request(v1::ProduceRequest { topic: QUEUE.into(), partition: Some(0), payload, ..Default::default() });
        let Err(status) = ProduceServiceClient::new(self.channel()).produce(request).await else {
            return Outcome::Done;
        };
        let details = status.metadata().get_bin(highwater_proto::ERROR_METADATA_KEY);
        details
            .map_or(Outcome::Unknown, |it| outcome_of(Some(&prost::Message::decode(it.to_bytes().unwrap()).unwrap())))
    }

    async fn take(&mut self) -> Option<Taken> {
        let ((requests, outgoing), worker) = (mpsc::channel(4), self.name.clone());
        let open = v1::WorkOpen { topic: QUEUE.into(), group: GROUP.into(), worker, credit: 1, ..Default::default() };
        requests.send(Kind::Open(open)).await.ok()?;
        let request = self.request(ReceiverStream::new(outgoing).map(|kind| v1::WorkRequest { kind: Some(kind) }));
        let mut work = Work(requests, QueueServiceClient::new(self.channel()).work(request).await.ok()?.into_inner());
        work.next().await?;
        let early = tokio::time::timeout(Duration::from_millis(300), work.next()).await;
        work.0.send(Kind::Drain(Default::default())).await.ok()?;
        let Answer::Messages(mut answer) = (if let Ok(early) = early { early? } else { work.next().await? }) else {
            panic!("no messages")
        };
        let v1::QueueMessage { token, record, .. } = answer.messages.remove(0);
        let receipt = format!("{token:?}");
        self.held.insert(receipt.clone(), (token, work));
        Some(Taken { body: String::from_utf8(record?.value?.to_vec()).unwrap(), receipt })
    }

    async fn settle(&mut self, taken: &Taken, is_ack: bool) -> Outcome {
        let (token, mut work) = self.held.remove(&taken.receipt).unwrap();
        let outcomes = vec![v1::Outcome { token, kind: Some(ack_or_fail(is_ack)) }];
        let _broken = work.0.send(Kind::Settle(v1::SettleBatch { request: 1, outcomes })).await;
        let Some(Answer::Settled(answer)) = work.next().await else { return Outcome::Unknown };
        if answer.results[0].state() == v1::SettledState::AlreadyDone {
            return Outcome::Unknown;
        }
        outcome_of(answer.results[0].error.as_ref())
    }
}
